/**
 * Keeps a recovery from using outputs that the backup had already replaced [pure]. The search for the lost log's outputs
 * also finds those of the last minutes before the backup.
 *
 * Invariant: a recovery never brings back an aborted record that compaction has removed. The partition has forgotten its
 * transaction, so `read_committed` consumers would receive it.
 */
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { TransactionLog } from "#core/log/state/transaction-log.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { isCompacted } from "../compaction/progress.ts"
import { transactionStepOf } from "./abort-pages.ts"
import { overlap } from "./index-walk.ts"

/** A run of the backup's index that a rewrite has written. */
export interface RewrittenRun extends OffsetRange {
  readonly createdAtMs: number
}

/** The offsets at which an output is outdated, or may be. */
export interface Outdated {
  /** The backup has a newer output for these offsets. */
  readonly replaced: ReadonlyArray<OffsetRange>
  /** These offsets are compacted, and the index pages that would show the age of their output are deleted. */
  readonly suspect: ReadonlyArray<OffsetRange>
}

export interface IndexFindings {
  readonly partition: PartitionState
  /** The runs that are young enough to have replaced an output that the search finds, in ascending order. */
  readonly rewritten: ReadonlyArray<RewrittenRun>
  readonly pageless: ReadonlyArray<OffsetRange>
}

/** Returns undefined if the output is current at all offsets of the partition. */
export const outdatedOf = (
  { timeMs, rewrites }: Pick<LogState, "timeMs" | "rewrites">,
  { partition, rewritten, pageless }: IndexFindings,
  output: SegmentAddress
): Outdated | undefined => {
  if (output.createdAtMs > timeMs) return undefined
  if (rewrites.open.some(({ plan }) => plan.outputs.some(({ segmentId }) => segmentId === output.segmentId)))
    return undefined
  const compactedOffset = partition.rewrittenRanges.findLast(isCompacted)?.nextOffset ?? 0
  return {
    replaced: rewritten.filter(({ createdAtMs }) => createdAtMs > output.createdAtMs),
    suspect: pageless.filter(({ baseOffset }) => baseOffset < compactedOffset)
  }
}

/** Returns the offsets of the run that a recovery may use. There are none unless `baseOffset` is below `nextOffset`. */
export const currentRangeOf = (run: OffsetRange, batches: Buffer, outdated: Outdated | undefined): OffsetRange => {
  const isInRun = (range: OffsetRange): boolean => overlap(range, run)
  return {
    baseOffset: outdated?.replaced.findLast(isInRun)?.nextOffset ?? run.baseOffset,
    nextOffset:
      (outdated?.suspect.some(isInRun) === true ? firstUncommittedOffsetOf(batches) : undefined) ?? run.nextOffset
  }
}

/** Returns the start of the first transaction that has no commit marker among the batches. */
const firstUncommittedOffsetOf = (batches: Buffer): number | undefined => {
  const log = new TransactionLog()
  batchHeader.walkBatches(batches, (at) => {
    const step = transactionStepOf(batches, at)
    if (step !== undefined) log.apply(step)
  })
  return log.aborted.reduce((first, { firstOffset }) => Math.min(first ?? Infinity, firstOffset), log.firstOpenOffset)
}
