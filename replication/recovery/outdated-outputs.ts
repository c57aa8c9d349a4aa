/**
 * Keeps a recovery from using outputs that the backup had already replaced. The search for the lost log's outputs also
 * finds those of the last minutes before the backup.
 *
 * Invariant: a recovery never brings back an aborted record that compaction has removed. The partition no longer lists
 * the record's transaction as aborted, so `read_committed` consumers would receive it.
 */
import { Effect } from "effect"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { frontierOf, LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { TransactionLog } from "#core/log/state/transaction-log.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import * as batchHeader from "#core/records/batch-header.ts"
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
  /** These offsets may be compacted, and the index pages that would show the age of their output are deleted. */
  readonly suspect: ReadonlyArray<OffsetRange>
}

interface IndexFindings {
  readonly partition: PartitionState
  /** The runs that are young enough to have replaced an output that the search finds, in ascending order. */
  readonly rewritten: ReadonlyArray<RewrittenRun>
  readonly pageless: ReadonlyArray<OffsetRange>
}

interface Parts {
  readonly store: Pick<MetadataStore["Service"], "progress" | "noteProgress">
  readonly state: Pick<LogState, "timeMs" | "rewrites">
}

const plannedOutputIdsOf = ({ rewrites }: Parts["state"]): ReadonlyArray<Uuid> =>
  rewrites.open.flatMap(({ plan }) => plan.outputs.map(({ segmentId }) => segmentId))

const plannedNoteOf = (segmentId: Uuid): string => `recovery/planned/${segmentId}`

/**
 * Records the outputs of the open plans, because the recovery drops those plans and may be interrupted. Each note holds
 * the log's time, which stands still until all ranges are rewritten.
 */
export const notePlannedOutputs = ({ store, state }: Parts): Effect.Effect<void, MetadataError> =>
  Effect.forEach(
    plannedOutputIdsOf(state),
    (segmentId) => store.noteProgress({ name: plannedNoteOf(segmentId), value: state.timeMs }),
    { discard: true }
  )

/** Returns undefined if the output is newer than the backup, or belongs to a plan that was open in the backup. */
export const findOutdated = Effect.fnUntraced(function* (
  { store, state }: Parts,
  { partition, rewritten, pageless }: IndexFindings,
  output: SegmentAddress
): Effect.fn.Return<Outdated | undefined, MetadataError> {
  if (output.createdAtMs > state.timeMs || plannedOutputIdsOf(state).includes(output.segmentId)) return undefined
  // A range that a move or a recovery has rewritten may have been compacted before.
  const compactedOffset = frontierOf(partition, LAST_MERGE_GENERATION + 1)
  const suspect = pageless
    .filter(({ baseOffset }) => baseOffset < compactedOffset)
    .map(({ baseOffset, nextOffset }) => ({ baseOffset, nextOffset: Math.min(nextOffset, compactedOffset) }))
  if (suspect.length > 0 && (yield* store.progress(plannedNoteOf(output.segmentId))) === state.timeMs) return undefined
  return { replaced: rewritten.filter(({ createdAtMs }) => createdAtMs > output.createdAtMs), suspect }
})

/** Returns the offsets of the run that a recovery may use. There are none unless `baseOffset` is below `nextOffset`. */
export const currentRangeOf = (run: OffsetRange, batches: Buffer, outdated: Outdated | undefined): OffsetRange => {
  const isInRun = (range: OffsetRange): boolean => overlap(range, run)
  const suspectEnd = outdated?.suspect.findLast(isInRun)?.nextOffset ?? 0
  const doubtful = suspectEnd > 0 ? firstDoubtfulOffsetOf(batches) : Infinity
  return {
    baseOffset: outdated?.replaced.findLast(isInRun)?.nextOffset ?? run.baseOffset,
    nextOffset: doubtful < suspectEnd ? doubtful : run.nextOffset
  }
}

/**
 * Returns the start of the first transaction that may have been aborted. That includes all transactions that are open at
 * an abort marker, because a mirror can abort more transactions than it has offsets for markers.
 */
const firstDoubtfulOffsetOf = (batches: Buffer): number => {
  const log = new TransactionLog()
  for (const batch of batchHeader.splitBatches(batches)) {
    const step = transactionStepOf(batch, 0)
    if (step?.kind === "aborted" && log.open.size > 0) break
    if (step !== undefined) log.apply(step)
  }
  return log.firstOpenOffset ?? Infinity
}
