/**
 * Tracks the stale writes that the source still has (stale-writes.ts). The two clusters differ for as long as the log
 * has a note of such a write, so the note is removed when retention or compaction at the source has removed the write.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { missedOf, missedResource } from "../mirrors-in-log.ts"
import { missedConfigs, missedIn, type MissedRange } from "../copy/missed-offsets.ts"
import { hasDiverged, isTwoWay } from "../offsets/two-way-topics.ts"
import { isRunning, storeConfigsWhile } from "../precondition.ts"
import { readSourceOffset, readSourcePartition } from "../verify/verify.ts"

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
