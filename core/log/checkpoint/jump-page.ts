/**
 * Encodes and decodes the pages that hold the older jumps of an offset map (features/offset-maps) [pure]. They are
 * stored in the `index_pages` table under their own key (`jumpPageKeyOf`), with the page's number as the base offset.
 *
 * Invariants: every agent encodes the same page. A page ends with the first jump of the next page, so one page is
 * enough to translate an offset. A page that is damaged, or is stored under the wrong key, throws EntryError.
 *
 *     page  version u8 = 192 · topic id (16 bytes) · partition number of the key · page number
 *           · jumps (`jumpsField`) · crc u32 (big-endian, CRC-32C of all preceding bytes)
 */
import { jumpPageKeyOf } from "../state/generations.ts"
import {
  fullPagesOf,
  type Jumps,
  JUMPS_PER_PAGE,
  jumpsField,
  type OffsetMap
} from "../features/offset-maps/offset-maps.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { openPage, startPage } from "./index-page.ts"

/** No other kind of page has this version. */
const JUMP_PAGE_VERSION = 192

/** Encodes the page with this number, whose jumps must all be in the log state. */
const encodeJumpPage = ({ topicId, partition, nextPage, jumps }: OffsetMap, number: number): IndexPage => {
  const key = jumpPageKeyOf(topicId, partition)
  const first = (number - nextPage) * JUMPS_PER_PAGE
  const writer = startPage(JUMP_PAGE_VERSION, { ...key, baseOffset: number })
  jumpsField.write(writer, jumps.slice(2 * first, 2 * (first + JUMPS_PER_PAGE + 1)), new Map())
  const page = writer.sealed()
  return { ...key, baseOffset: number, nextOffset: number + 1, maxTimestampMs: -1, page }
}

/** Encodes all full pages of the jumps that are in the log state. */
export const encodeJumpPages = (map: OffsetMap): ReadonlyArray<IndexPage> =>
  Array.from({ length: fullPagesOf(map) }, (_, index) => encodeJumpPage(map, map.nextPage + index))

export const decodeJumpPage = (row: IndexPage): Jumps => {
  const reader = openPage(row, [JUMP_PAGE_VERSION])
  const jumps = jumpsField.read(reader, [])
  reader.finish()
  if (jumps.length !== 2 * (JUMPS_PER_PAGE + 1)) reader.fail(`it has ${jumps.length / 2} jumps`)
  return jumps
}
