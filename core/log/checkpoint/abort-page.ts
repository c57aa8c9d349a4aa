/**
 * Encodes and decodes abort pages [pure]. An abort page lists the aborted transactions of one partition whose markers
 * are in an offset range. The pages are stored in the `index_pages` table under their own key (`abortPageKeyOf`), so
 * merging and compaction do not rewrite them. They require format level 5.
 *
 * A transaction can start long before its marker, so a reader may need pages beyond the offsets that it reads. Each
 * page has a "stable offset", below which no transaction of a later page has records. A reader stops at the first page
 * whose stable offset is at or beyond the end of its range.
 *
 * Invariants: the pages of a partition have no gaps. The same sealed transactions produce the same pages on every
 * agent. A page that is damaged, or is stored under the wrong key, throws EntryError.
 *
 *     page  version u8 = 128 · topic id (16 bytes) · partition number of the key · base offset · stable offset
 *           · [transaction: producer id, marker offset - previous marker offset, marker offset - first offset]
 *           · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *
 * The first marker offset is relative to the base offset. Numbers without a size are varints (entry-bytes.ts).
 */
import { logLimits } from "../limits.ts"
import { type AbortIndex, AbortList } from "../state/transaction-log.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { type TopicPartition } from "../format/partition.ts"
import { openPage, startPage } from "./index-page.ts"

/** The versions of abort pages start at 128, so that neither kind of page can be decoded as the other. */
export const ABORT_PAGE_VERSION = 128

export interface AbortPage {
  readonly baseOffset: number
  readonly nextOffset: number
  readonly stableOffset: number
  readonly aborted: AbortList
  /** An estimate of the memory that the decoded page uses. */
  readonly memoryBytes: number
}

/** Encodes the page that starts with the sealed transaction at index `first`. */
export const encodeAbortPage = (
  key: TopicPartition,
  { resident, pagedOffset, sealedCount, sealedStableOffset }: AbortIndex,
  first: number
): { readonly page: IndexPage; readonly count: number } => {
  const { transactions } = resident
  const baseOffset = first === 0 ? pagedOffset : transactions[first - 1]!.lastOffset + 1
  const nextOffset = transactions[Math.min(first + logLimits.abortsPerPage, sealedCount) - 1]!.lastOffset + 1
  // A mirror can abort several transactions at one offset, and they must be in the same page.
  const end = resident.countBefore(nextOffset)
  const stableOffset = resident
    .overlapping({ fromOffset: nextOffset, endOffset: nextOffset })
    .reduce((lowest, { firstOffset }) => Math.min(lowest, firstOffset), Math.min(nextOffset, sealedStableOffset))

  const writer = startPage(ABORT_PAGE_VERSION, { ...key, baseOffset })
  writer.varint(stableOffset)
  writer.varint(end - first)
  let before = baseOffset
  for (const { producerId, firstOffset, lastOffset } of transactions.slice(first, end)) {
    writer.varint(producerId)
    writer.varint(lastOffset - before)
    writer.varint(lastOffset - firstOffset)
    before = lastOffset
  }
  const page = writer.sealed()
  return { page: { ...key, baseOffset, nextOffset, maxTimestampMs: -1, page }, count: end - first }
}

const PAGE_MEMORY_BYTES = 300
const TRANSACTION_MEMORY_BYTES = 80

/** Decodes a page. Throws EntryError unless the row holds exactly one valid page that matches the row's columns. */
export const decodeAbortPage = (row: IndexPage): AbortPage => {
  const reader = openPage(row, [ABORT_PAGE_VERSION])
  const { baseOffset } = row
  const stableOffset = reader.varint("stable offset")
  const count = reader.count("aborted transactions", 3)
  const aborted = new AbortList()
  let lastOffset = baseOffset
  for (let left = count; left > 0; left -= 1) {
    const producerId = reader.varint("transaction's producer id")
    lastOffset += reader.varint("transaction's marker offset")
    aborted.push({ producerId, firstOffset: lastOffset - reader.varint("transaction's length"), lastOffset })
  }
  reader.finish()
  if (count === 0 || lastOffset + 1 !== row.nextOffset) reader.fail(`its last marker is at offset ${lastOffset}`)
  const memoryBytes = PAGE_MEMORY_BYTES + count * TRANSACTION_MEMORY_BYTES
  return { baseOffset, nextOffset: row.nextOffset, stableOffset, aborted, memoryBytes }
}
