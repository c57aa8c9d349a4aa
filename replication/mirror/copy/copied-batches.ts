/**
 * Builds the batches that a mirror writes [pure]: the source's records, unchanged, together with the offsets that they
 * occupy in the mirror partition.
 *
 * Several source batches are written as one unit. Gaps in the source's offsets are preserved. A consumer that fetches
 * an offset inside a gap receives the records after the gap.
 */
import { deriveCrcOfBatches } from "#core/records/crc32c-combine.ts"
import { storedTimestampOf } from "#core/model/stored-timestamp.ts"
import { type Uuid } from "#core/model/uuid.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildMarker, markerOf } from "#core/records/transaction-marker.ts"
import { buildEmptyBatch } from "#core/records/build-batch.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type BatchSummary, type TransactionStep } from "#core/segment/run-summary.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type Fetched } from "#core/client/reading/reader.ts"

export interface CopyPlace {
  readonly topicId: Uuid
  readonly partition: number
  /** The end offset that the mirror partition must have before this write. */
  readonly expectedOffset: number
}

export interface Copy {
  readonly batch: SegmentBatch
  /** The offset after the last batch. */
  readonly nextOffset: number
}

/** Complete batches of one partition, exactly as the source stores them. */
export type SourceBatches = Pick<Fetched, "fromOffset" | "batches">

/** Splits the batches at batch boundaries, without copying. Every piece except the last has at least `bytes` bytes. */
export const splitBatches = ({ fromOffset, batches }: SourceBatches, bytes: number): ReadonlyArray<SourceBatches> => {
  if (batches.length <= bytes) return [{ fromOffset, batches }]
  const pieces: Array<SourceBatches> = []
  let [start, offset] = [0, fromOffset]
  batchHeader.walkBatches(batches, (at, length) => {
    const end = at + length
    if (end - start < bytes && end < batches.length) return
    pieces.push({ fromOffset: offset, batches: batches.subarray(start, end) })
    start = end
    offset = batchHeader.nextOffset(batches, at)
  })
  return pieces
}

export const hasTransactions = (batches: Buffer): boolean => batchHeader.someBatch(batches, batchHeader.isTransactional)

/** The batches must be complete, valid and sorted by offset. The first batch must end after `expectedOffset`. */
export const buildCopy = ({ topicId, partition, expectedOffset }: CopyPlace, batches: Buffer): Copy => {
  const transactions: Array<TransactionStep> = []
  /**
   * The producers whose transaction is known to be open. Only the first batch of a transaction needs to be recorded.
   */
  const open = new Set<number>()
  let maxTimestampMs = -1
  let nextOffset = expectedOffset
  batchHeader.walkBatches(batches, (at) => {
    const baseOffset = batchHeader.baseOffset(batches, at)
    nextOffset = batchHeader.nextOffset(batches, at)
    maxTimestampMs = Math.max(maxTimestampMs, batchHeader.maxTimestamp(batches, at))
    if (!batchHeader.isTransactional(batches, at)) return
    const producerId = batchHeader.producerId(batches, at)
    if (!batchHeader.isControl(batches, at)) {
      // The source's log may start in the middle of a batch, and so may the mirror partition.
      const offset = Math.max(baseOffset, expectedOffset)
      if (!open.has(producerId)) transactions.push({ kind: "begun", producerId, offset })
      open.add(producerId)
      return
    }
    const kind = markerOf(batches, at)
    if (kind === undefined) return
    transactions.push({ kind, producerId, offset: baseOffset })
    open.delete(producerId)
  })
  const summary = anonymousSummaryOf(nextOffset - expectedOffset, maxTimestampMs)
  const copied = { expectedOffset, transactions }
  const crc = deriveCrcOfBatches(batches)
  return { batch: { topicId, partition, timestampType: "create", batch: batches, crc, summary, copied }, nextOffset }
}

/** Returns the summary of records that the log attributes to no producer. */
export const anonymousSummaryOf = (offsetCount: number, maxTimestampMs: number): BatchSummary => ({
  offsetCount,
  maxTimestampMs: storedTimestampOf(maxTimestampMs),
  producerId: -1,
  producerEpoch: -1,
  baseSequence: -1
})

/**
 * Builds a filler that occupies the offsets up to `nextOffset`, whose records the source has deleted. Without the
 * filler, the next record would get an offset that the source gave to another record. The filler is normally an empty
 * batch. Compaction leaves such batches too, so every consumer can handle them.
 *
 * `open` lists the producers whose transactions are open before the gap. Their markers may be among the deleted
 * records, and then nothing else would end those transactions, so the filler aborts them.
 */
export const buildGapFiller = (place: CopyPlace, nextOffset: number, open: ReadonlyArray<number>): Copy => {
  if (open.length === 0) return buildCopy(place, buildEmptyBatch({ baseOffset: nextOffset - 1 }))
  const marked = open.slice(0, nextOffset - place.expectedOffset)
  const { batch } = buildCopy(place, abortMarkers(marked, { baseOffset: nextOffset - marked.length, timestampMs: -1 }))
  // If there are more open transactions than offsets in the gap, some are aborted without a marker that consumers can
  // see. The log start offset soon moves past all of these transactions.
  const unmarked = open.slice(marked.length).map((producerId) => {
    return { kind: "aborted", producerId, offset: nextOffset - 1 } as const
  })
  const { expectedOffset, transactions } = batch.copied!
  return { batch: { ...batch, copied: { expectedOffset, transactions: [...transactions, ...unmarked] } }, nextOffset }
}

/** Builds the markers that abort a partition's open transactions at its end. Returns undefined if none is open. */
export const buildAborts = (state: PartitionState, timestampMs: number): SegmentBatch | undefined => {
  const producers = [...(state.transactions?.open.keys() ?? [])]
  if (producers.length === 0) return undefined
  const place = { topicId: state.topic.topicId, partition: state.partition, expectedOffset: state.highWatermark }
  return buildCopy(place, abortMarkers(producers, { baseOffset: state.highWatermark, timestampMs })).batch
}

/** Builds consecutive markers that abort the transactions of these producers. */
const abortMarkers = (
  producers: ReadonlyArray<number>,
  { baseOffset, timestampMs }: { readonly baseOffset: number; readonly timestampMs: number }
): Buffer =>
  Buffer.concat(
    producers.map((producerId, index) =>
      buildMarker({ outcome: "aborted", producerEpoch: 0, baseOffset: baseOffset + index, producerId, timestampMs })
    )
  )
