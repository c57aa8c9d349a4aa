/**
 * The last agent that stops completes the archive, and marks it as *closed* at the log's last row. A rebuild then knows
 * that nothing is missing, so it keeps open transactions, producers and reverse feeds as they are.
 *
 * An agent checks for other agents after it has left the cluster, so at least one of several agents that stop together
 * finds none. The last one to check has seen the final row, because every sequencer has stopped by then.
 */
import { Effect, Layer } from "effect"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { withinStopTime } from "#core/runtime/stop-deadline.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type AgentAccess, type ArchiveOptions, openAgentAccess, writerPartsOf } from "./agent-access.ts"
import { failureTextOf } from "./archive-buckets.ts"
import { writableTimelineOf } from "./archiver.ts"
import { BaseWriter } from "./base-writer.ts"
import { markClosed } from "./close-marks.ts"
import { type Timeline } from "./key-shares.ts"
import { archiveLimits } from "./limits.ts"
import { resumeArchive } from "./log-writer.ts"
import { RecentRows } from "./recent-rows.ts"
import { timelineIn } from "./timelines.ts"

/** This layer must stop after the agent's membership has ended, and before its log is closed. */
export const layer = (options: ArchiveOptions): Layer.Layer<never, never, FollowedLog | Entropy> =>
  Layer.effectDiscard(
    Effect.flatMap(openAgentAccess(options, true), (access) => Effect.addFinalizer(() => closeIfLast(access)))
  )

/** Returns whether it has closed the archive. While other agents are running, it costs one query. */
export const closeIfLast = Effect.fnUntraced(function* (access: AgentAccess): Effect.fn.Return<boolean> {
  const { store, tail, state, options } = access
  if (tail.ended !== undefined || timelineIn(state) === undefined) return false
  const isLast = Effect.flatMap(store.agents, ({ length }) =>
    Effect.as(length > 0 ? Effect.void : tail.ownBarrier, length === 0)
  )
  if (!(yield* Effect.orElseSucceed(withinStopTime(isLast, archiveLimits.stopDatabaseMs), () => false))) return false
  const timeline = writableTimelineOf(options, state)
  if (timeline === undefined) return false
  return yield* Effect.matchEffect(withinStopTime(close(access, timeline), archiveLimits.stopCloseMs), {
    onSuccess: (seq) => Effect.as(logEvent("archive.closed", { timeline: timeline.number, seq }), true),
    onFailure: (error) => Effect.as(logEvent("archive.close_failed", { why: failureTextOf(error) }), false)
  })
})

const close = Effect.fnUntraced(function* (access: AgentAccess, timeline: Timeline) {
  const parts = { ...access, ...writerPartsOf(access, timeline), recent: new RecentRows() }
  const { base, log } = yield* resumeArchive(parts)
  yield* log.flush
  if (log.needsBase) {
    const writer = new BaseWriter(parts)
    if (base !== undefined) yield* writer.adopt(base)
    log.noteBase(yield* writer.write(false))
  }
  yield* markClosed(parts, { seq: log.archivedSeq, closedAtMs: Math.ceil(access.logClock.nowMs()) })
  return log.archivedSeq
})
