/**
 * Records in the log the offset ranges that the source deleted before they were copied (missed-offsets.ts), and
 * classifies them as `lost` or `expired`.
 *
 * After an outage, many partitions find such ranges at the same time. All ranges that are waiting to be recorded are
 * therefore written together.
 */
import { Effect, Semaphore } from "effect"
import { fetchFirstTimestamp } from "#core/client/admin/list-offsets.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "../limits.ts"
import { type MissedKind, type MissedRange, missedConfigs, missedIn, withMissed } from "./missed-offsets.ts"
import { missedResource } from "../mirrors-in-log.ts"
import { changeConfigsWhile, isAnyMirrored } from "../precondition.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { effectiveConfigOf, sourcePlaceOf } from "../mirrored-topic.ts"

/** Returns true if the log now contains the range, or no longer needs it. */
export type NoteMissed = (range: MissedRange) => Effect.Effect<boolean>

export const makeMissedNoter = (log: CommitLog["Service"], mirror: string): NoteMissed => {
  const waiting = new Set<MissedRange>()
  const oneAtATime = Semaphore.makeUnsafe(1)
  const write: NoteMissed = Effect.fnUntraced(function* (range) {
    // Another call has already written this range to the log together with its own.
    if (!waiting.has(range)) return true
    const found = [...waiting]
    const isThere = (topicId: string) => log.state.topicById(topicId) !== undefined
    const isDue = isAnyMirrored(found.map(({ topicId }) => topicId))
    const { errorCode } = yield* changeConfigsWhile(log, isDue, missedResource(mirror), (current) =>
      missedConfigs(withMissed(missedIn(current), found, isThere))
    )
    if (errorCode === errorCodes.NONE) for (const each of found) waiting.delete(each)
    return errorCode === errorCodes.NONE
  })
  return (range) =>
    Effect.suspend(() => {
      waiting.add(range)
      return oneAtATime.withPermit(write(range))
    }).pipe(Effect.ensuring(Effect.sync(() => waiting.delete(range))))
}

/**
 * Classifies the deleted records as `lost`, or as `expired` if they would have expired in this cluster anyway. The
 * deleted records are at least as old as the first record that the source still has. If the source has no record, or
 * that record's time is unknown, the deleted records may have been recent, so they are `lost`.
 */
export const classifyMissed = ({ log, source }: OpenMirror, state: PartitionState): Effect.Effect<MissedKind> => {
  const { isDeletedFrom, retentionMs } = effectiveConfigOf(log.state, state.topic)
  if (!isDeletedFrom || retentionMs < 0) return Effect.succeed("lost")
  return Effect.match(fetchFirstTimestamp(source, sourcePlaceOf(state), mirrorLimits.mirrorQueryMs), {
    onFailure: () => "lost",
    onSuccess: (timeMs) => (timeMs !== undefined && timeMs < log.databaseMs() - retentionMs ? "expired" : "lost")
  })
}
