/**
 * Records in the log the offset ranges that the source deleted before they were copied (missed-offsets.ts), and
 * classifies them as `lost` or `expired`. The ranges of stale writes are recorded in the same way, and removed later.
 *
 * After an outage, many partitions find such ranges at the same time. All ranges that are waiting to be recorded are
 * therefore written together.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect, Semaphore } from "effect"
import * as batchHeader from "#core/records/batch-header.ts"
import { fetchFirstTimestamp } from "#core/client/admin/list-offsets.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type MissedKind, type MissedRange, missedConfigs, missedIn, withMissed } from "./missed-offsets.ts"
import { missedOf, missedResource } from "../mirrors-in-log.ts"
import { changeConfigsWhile, isAnyMirrored, isRunning, storeConfigsWhile } from "../precondition.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { effectiveConfigOf, sourcePlaceOf } from "../mirrored-topic.ts"
import { type Failure } from "../mirror-error.ts"
import { hasDiverged, isTwoWay } from "../offsets/two-way-topics.ts"
import { readSourceOffset, readSourcePartition } from "../verify/verify.ts"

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

/**
 * Removes the note of a stale write (forward/stale-writes.ts) when retention or compaction at the source has removed the
 * write. The two clusters differ for as long as the log has such a note.
 */
export const clearStaleNotes = Effect.fnUntraced(function* (mirror: OpenMirror): Effect.fn.Return<void, Failure> {
  const { log, document } = mirror
  const stale = missedOf(log.state, document.name).ranges.filter(({ kind }) => kind === "stale")
  const obsolete = yield* Effect.filter(stale, (range) => checkObsolete(mirror, range))
  if (obsolete.length === 0) return
  yield* storeConfigsWhile(log, isRunning(document), missedResource(document.name), (current) => {
    const { ranges, others } = missedIn(current)
    const kept = ranges.filter((range) => !obsolete.some((each) => isDeepStrictEqual(each, range)))
    return missedConfigs({ ranges: kept, others })
  })
})

const checkObsolete = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { topicId, partition, fromOffset, nextOffset }: MissedRange
): Effect.fn.Return<boolean, Failure> {
  const { log } = mirror
  const state = log.state.topicById(topicId)?.partitions[partition]
  // The source's copy no longer matters after the feed has ended.
  if (state === undefined || !(isMirrored(state.topic) || isTwoWay(log.state, state.topic))) return true
  if (hasDiverged(log.state, state)) return false
  const offset = Math.max(fromOffset, state.logStartOffset, yield* readSourceOffset(mirror, state, "earliest"))
  if (offset >= nextOffset) return true
  const read = yield* readSourcePartition(mirror, state, { offset, bytesMax: mirrorLimits.mirrorSampleBytes })
  let records = 0
  batchHeader.walkBatches(read.batches, (at) => {
    const lastOffset = read.localOffsetOf(batchHeader.nextOffset(read.batches, at) - 1) ?? Infinity
    if (lastOffset < nextOffset) records += batchHeader.recordCount(read.batches, at)
  })
  return records === 0 && read.nextOffset >= nextOffset
})
