/**
 * Compares the batches of a source partition with those of its mirror partition [pure]. Every record of the source must
 * exist in the mirror.
 *
 * Most batches are identical byte for byte, including the checksum, and are not decoded. The other batches are compared
 * record by record, because equal records can be in different batches for two reasons. The source may have compacted a
 * batch since it was copied. And messages in old formats are not always converted into the same batches.
 */
import { isPlaceholder } from "#core/fetch/end-marker.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"

export interface OffsetRange {
  readonly offset: number
  readonly endOffset: number
}

export interface Comparison {
  /** The number of equal records within the range, not counting transaction markers. */
  readonly records: number
  /** The number of equal transaction markers. */
  readonly markers: number
  readonly bytes: number
  /** The number of records that exist only in the mirror. */
  readonly goneAtSource: number
  /** The number of records that were carried over. They have other offsets at the source, and are not compared. */
  readonly carried?: number
  /** The offset of the first record that differs or is missing in the mirror. */
  readonly differsAt: number | undefined
}

/** Throws RecordError if a batch that differs cannot be decoded. */
export const compareBatches = (
  { source, copy }: { readonly source: Buffer; readonly copy: Buffer },
  range: OffsetRange
): Comparison => {
  const [there, here] = [batchesIn(source, range), batchesIn(copy, range)]
  let [records, markers, bytes] = [0, 0, 0]
  for (const [baseOffset, batch] of there) {
    bytes += batch.length
    // The batch header up to and including the leader epoch is not compared, because each cluster has its own epochs.
    const content = batch.subarray(batchHeader.AT_MAGIC)
    if (here.get(baseOffset)?.subarray(batchHeader.AT_MAGIC).equals(content) !== true) continue
    if (batchHeader.isControl(batch, 0)) markers += 1
    else records += countRecords(batch, range)
    there.delete(baseOffset)
    here.delete(baseOffset)
  }
  const copies = digestsOf(here.values(), range)
  for (const [offset, digest] of digestsOf(there.values(), range)) {
    if (copies.get(offset) !== digest) return { records, markers, bytes, goneAtSource: 0, differsAt: offset }
    copies.delete(offset)
    records += 1
  }
  return { records, markers, bytes, goneAtSource: copies.size, differsAt: undefined }
}

/**
 * Counts the batch's records within the range, which may start inside the batch. A batch that is only partly within the
 * range is decoded only if compaction has left gaps in its offsets.
 */
const countRecords = (batch: Buffer, range: OffsetRange): number => {
  const [baseOffset, count] = [batchHeader.baseOffset(batch, 0), batchHeader.recordCount(batch, 0)]
  const offsets = batchHeader.offsetCount(batch, 0)
  const within = Math.min(baseOffset + offsets, range.endOffset) - Math.max(baseOffset, range.offset)
  if (within === offsets) return count
  return count === offsets ? Math.max(0, within) : digestsOf([batch], range).size
}

/** Returns the non-empty batches by base offset. An end marker is omitted, because it appears in only some responses. */
const batchesIn = (batches: Buffer, { endOffset }: OffsetRange): Map<number, Buffer> => {
  const found = new Map<number, Buffer>()
  batchHeader.walkBatches(batches, (at, bytes) => {
    const baseOffset = batchHeader.baseOffset(batches, at)
    if (baseOffset >= endOffset || batchHeader.recordCount(batches, at) === 0 || isPlaceholder(batches, at)) return
    found.set(baseOffset, batches.subarray(at, at + bytes))
  })
  return found
}

/** Returns a digest of each record, by offset. */
const digestsOf = (batches: Iterable<Buffer>, range: OffsetRange): Map<number, string> => {
  const digests = new Map<number, string>()
  const cursor = new RecordCursor()
  for (const batch of batches) {
    cursor.open(batch)
    while (cursor.next()) {
      if (cursor.offset < range.offset || cursor.offset >= range.endOffset) continue
      digests.set(cursor.offset, digestOfRecord(cursor, cursor.timestamp))
    }
  }
  return digests
}
