/**
 * Encodes and decodes the pages that hold the older jumps of an offset map (features/offset-maps/offset-maps.ts) [pure]. They are
 * stored in the `index_pages` table under their own key (`jumpPageKeyOf`), with the page's number as the base offset.
 *
 * Invariants: every agent encodes the same page. A page ends with the first jump of the next page, so one page is
 * enough to translate an offset. A page that is damaged, or is stored under the wrong key, throws EntryError.
 *
 *     page  version u8 = 192 · topic id (16 bytes) · partition number of the key · page number
 *           · jumps (features/offset-maps/format.ts) · crc u32 (big-endian, CRC-32C of all preceding bytes)
 */
import { CRC_BYTES, EntryWriter, openSealed, seal } from "../format/entry-bytes.ts"
import { type Jumps, jumpsField } from "../features/offset-maps/format.ts"
import { jumpPageKeyOf } from "../state/generations.ts"
import { JUMPS_PER_PAGE, type OffsetMap } from "../features/offset-maps/offset-maps.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"

/** No other kind of page has this version. */
const JUMP_PAGE_VERSION = 192

/** Encodes the page with this number, whose jumps must all be in the log state. */
export const encodeJumpPage = ({ topicId, partition, nextPage, jumps }: OffsetMap, number: number): IndexPage => {
  const key = jumpPageKeyOf(topicId, partition)
  const first = (number - nextPage) * JUMPS_PER_PAGE
  const writer = new EntryWriter()
  writer.u8(JUMP_PAGE_VERSION)
  writer.uuid(topicId)
  writer.varint(key.partition)
  writer.varint(number)
  jumpsField.write(writer, jumps.slice(2 * first, 2 * (first + JUMPS_PER_PAGE + 1)), new Map())
  const page = Buffer.concat([writer.written(), Buffer.alloc(CRC_BYTES)])
  seal(page)
  return { ...key, baseOffset: number, nextOffset: number + 1, maxTimestampMs: -1, page }
}

export const decodeJumpPage = (row: IndexPage): Jumps => {
  const reader = openSealed(row.page, "index page", [JUMP_PAGE_VERSION])
  const [topicId, partition, number] = [reader.uuid("topic id"), reader.varint("partition"), reader.varint("number")]
  if (topicId !== row.topicId || partition !== row.partition || number !== row.baseOffset) {
    reader.fail(`this is page ${number} of partition ${partition} of topic ${topicId}`)
  }
  const jumps = jumpsField.read(reader, [])
  reader.finish()
  if (jumps.length !== 2 * (JUMPS_PER_PAGE + 1)) reader.fail(`it has ${jumps.length / 2} jumps`)
  return jumps
}
