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
import { eachRecordInSlices } from "#core/records/record-slices.ts"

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
export function* compareBatches(
  { source, copy }: { readonly source: Buffer; readonly copy: Buffer },
  range: OffsetRange
): Generator<void, Comparison> {
  const [there, here] = [batchesIn(source, range), batchesIn(copy, range)]
  let [records, markers, bytes] = [0, 0, 0]
  for (const [baseOffset, batch] of there) {
    bytes += batch.length
    // The batch header up to and including the leader epoch is not compared, because each cluster has its own epochs.
    const content = batch.subarray(batchHeader.AT_MAGIC)
    if (here.get(baseOffset)?.subarray(batchHeader.AT_MAGIC).equals(content) !== true) continue
    if (batchHeader.isControl(batch, 0)) markers += 1
    else records += yield* countRecords(batch, range)
    there.delete(baseOffset)
    here.delete(baseOffset)
  }
  const copies = yield* digestsOf(here.values(), range)
  for (const [offset, digest] of yield* digestsOf(there.values(), range)) {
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
function* countRecords(batch: Buffer, range: OffsetRange): Generator<void, number> {
  const [baseOffset, count] = [batchHeader.baseOffset(batch, 0), batchHeader.recordCount(batch, 0)]
  const offsets = batchHeader.offsetCount(batch, 0)
  const within = Math.min(baseOffset + offsets, range.endOffset) - Math.max(baseOffset, range.offset)
  if (within === offsets) return count
  return count === offsets ? Math.max(0, within) : (yield* digestsOf([batch], range)).size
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
function* digestsOf(batches: Iterable<Buffer>, range: OffsetRange): Generator<void, Map<number, string>> {
  const digests = new Map<number, string>()
  yield* eachRecordInSlices(batches, (record) => {
    if (record.offset >= range.offset && record.offset < range.endOffset)
      digests.set(record.offset, digestOfRecord(record, record.timestamp))
  })
  return digests
}
