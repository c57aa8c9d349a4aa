/** Finds out which records of a mirror's source a partition already has, for carried-steps.ts. */
import { Effect } from "effect"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { isMirrored, promotionOf, shiftOf } from "#core/log/state/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { type LateRange, promotedTopicsOf } from "../mirror/carry-over/late-ranges.ts"
import { readLateRange } from "../mirror/carry-over/late-records.ts"
import { mirrorsOf } from "../mirror/mirrors-in-log.ts"
import { recordFingerprintOf } from "./batch-fingerprints.ts"
import { readRunBatches } from "./later-outputs.ts"
import { type Checking, type SequenceParts } from "./sequence-check.ts"

type ReaderParts = Pick<SequenceParts, "state" | "partsAt" | "buckets">

/** Returns the offset up to which the mirror had copied a promoted partition, or undefined for other partitions. */
export const copiedOffsetOf = (state: LogState, { topic, partition }: PartitionState): number | undefined =>
  mirrorsOf(state)
    .flatMap(({ document }) => promotedTopicsOf(state, document.name))
    .find((each) => each.topic === topic)?.promoted.copiedOffsets[partition]

/** Returns the shift of the partition's last copies, also after its promotion. */
export const lastShiftOf = (state: LogState, partition: PartitionState): number => {
  if (isMirrored(partition.topic)) return shiftOf(partition)
  const [promotion, index] = [promotionOf(state, partition.topic), partition.partition]
  if (promotion?.offsets[index] === undefined) return 0
  return promotion.offsets[index] - promotion.aborted[index]! - promotion.sourceOffsets[index]!
}

/** Returns the source offsets of the carried batches. It reads all that the partition has received since its promotion. */
export const readCarriedRanges = Effect.fnUntraced(function* (
  { state, partsAt, buckets }: ReaderParts,
  partition: PartitionState
): Checking<ReadonlyArray<LateRange>> {
  const ranges: Array<LateRange> = []
  let offset = Math.max(partition.logStartOffset, copiedOffsetOf(state, partition) ?? 0)
  while (offset < partition.highWatermark) {
    for (const { run, nextOffset } of yield* partsAt(partition, offset)) {
      const bytes = (run && (yield* readRunBatches(buckets, run))) ?? NO_BATCHES
      batchHeader.walkBatches(bytes, (at) => {
        const range = readLateRange(bytes, at)
        if (range !== undefined) ranges.push(range)
      })
      offset = nextOffset
    }
  }
  return ranges
})

/**
 * Returns the fingerprints of the copied records in the range, by source offset. A transaction's records count only if
 * its commit marker was copied too, because a promoted topic aborts all others.
 */
export const readCopiedRecords = Effect.fnUntraced(function* (
  { state, partsAt, buckets }: ReaderParts,
  partition: PartitionState,
  range: LateRange
): Checking<ReadonlyMap<number, string>> {
  const shift = lastShiftOf(state, partition)
  const endOffset = range.nextOffset + shift
  const committed = new Map<number, string>()
  const open = new Map<number, Map<number, string>>()
  const cursor = new RecordCursor()
  const addBatch = (bytes: Buffer, at: number): void => {
    const producerId = batchHeader.producerId(bytes, at)
    if (batchHeader.isControl(bytes, at)) {
      if (markerOf(bytes, at) === "committed") for (const entry of open.get(producerId) ?? []) committed.set(...entry)
      return void open.delete(producerId)
    }
    if (batchHeader.baseOffset(bytes, at) >= endOffset) return
    const records = batchHeader.isTransactional(bytes, at)
      ? (open.get(producerId) ?? new Map<number, string>())
      : committed
    if (records !== committed) open.set(producerId, records)
    for (cursor.open(bytes, at); cursor.next();) records.set(cursor.offset - shift, recordFingerprintOf(cursor))
  }
  for (let offset = Math.max(partition.logStartOffset, range.fromOffset + shift); offset < partition.highWatermark;) {
    for (const { run, nextOffset } of yield* partsAt(partition, offset)) {
      // The first copy of a new topic can be restored as a producer's batch (found-segment.ts).
      const copy = run?.isCopied === true || run?.baseOffset === 0 ? run : undefined
      if (offset >= endOffset && (open.size === 0 || copy === undefined)) return committed
      const bytes = (copy && (yield* readRunBatches(buckets, copy))) ?? NO_BATCHES
      batchHeader.walkBatches(bytes, (at) => addBatch(bytes, at))
      offset = nextOffset
    }
  }
  return committed
})

const NO_BATCHES = Buffer.alloc(0)
