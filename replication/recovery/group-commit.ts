/**
 * Commits several consecutive segments in one log entry. Most segments need no special treatment, and an entry for each
 * of them would cost a recovery one round trip to the database per segment.
 *
 * The records get the same offsets as if each segment were committed alone. Each batch in the group continues a
 * sequence that the log already knows, so no other segment has to be committed first (commit-order.ts).
 */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { isMisplaced } from "#core/log/features/placement/topic-moves.ts"
import { logLimits } from "#core/log/limits.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogRecovery, type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { type CommitOrder, maySkipSequences } from "./commit-order.ts"
import { type EarlierAttempts } from "./earlier-attempts.ts"
import { weightOf, type FoundSegment } from "./found-segment.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { recoveryLimits } from "./limits.ts"
import { type FirstCopyParts, mayBeFirstCopy } from "./mirror-copies.ts"
import { noteAccepted, type SequenceParts } from "./sequence-check.ts"

interface GroupParts extends SequenceParts, FirstCopyParts {
  readonly state: MutableLogState
  readonly recovery: LogRecovery
  readonly order: CommitOrder<FoundSegment>
  readonly earlier: EarlierAttempts
}

/** Commits a group of the oldest due segments. Returns false if the oldest one must be committed alone, or if none is due. */
export const commitGroup = Effect.fnUntraced(function* (
  parts: GroupParts,
  addedBeforeMs: number
): Effect.fn.Return<boolean, RecoveryFailed> {
  const { recovery, order, retries, ledger } = parts
  const candidates = nextGroupOf(parts, addedBeforeMs)
  const count = candidates.length === 0 ? 0 : yield* recovery.commitAccepted(candidates)
  for (const segment of candidates.slice(0, count)) {
    order.remove(segment)
    retries.remove(segment)
    noteAccepted(parts, segment)
    ledger.restoredCompletely(segment)
  }
  return count > 0
})

const nextGroupOf = (parts: GroupParts, addedBeforeMs: number): ReadonlyArray<FoundSegment> => {
  const group: Array<FoundSegment> = []
  let batches = 0
  for (const segment of parts.order.due(addedBeforeMs)) {
    batches += weightOf(segment)
    const isFull = group.length === logLimits.commandsPerEntry || batches > recoveryLimits.recoveryGroupBatches
    const spanMs = segment.createdAtMs - (group[0] ?? segment).createdAtMs
    if (isFull || spanMs > recoveryLimits.recoveryGroupMs || !isOrdinary(parts, segment)) break
    if (parts.earlier.mayAffect(segment) || parts.order.hasCopiedRetry(segment)) break
    group.push(segment)
  }
  return group
}

/** Returns whether producers wrote the segment outside of transactions, and the log knows its partitions and the next sequence of each of its producers. */
const isOrdinary = (
  parts: GroupParts,
  { author, runs, stored, firstCrcs, lateRanges, replaced }: FoundSegment
): boolean =>
  author !== "mirror" &&
  lateRanges === undefined &&
  replaced === undefined &&
  runs.every(({ topicId, partition: index, batches }, run) => {
    const partition = parts.state.topicById(topicId)?.partitions[index]
    if (partition === undefined || isMirrored(partition.topic)) return false
    // The topic may have to be pinned first.
    const { bucketSet } = stored.address
    if (bucketSet !== QUORUM_SET && isMisplaced(bucketSet, partition.topic.configs)) return false
    if (author === "either" && mayBeFirstCopy(parts, partition, firstCrcs[run]!)) return false
    return batches.every(
      ({ producerId, producerEpoch, transaction }) =>
        producerId < 0 ||
        (transaction === undefined &&
          !maySkipSequences(partition, producerId) &&
          partition.expectedSequence(producerId, producerEpoch) !== undefined)
    )
  })
