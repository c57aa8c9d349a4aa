/**
 * Lets any agent append its recent rows to the archive, without the database. An agent does so when the database does
 * not respond, and when it stops. A rebuild therefore has every row that a surviving agent has applied.
 *
 * The rules of log-writer.ts apply. Only the buckets can show where the archive ends, so the agent writes nothing if
 * they have no base of its timeline, or if they end with a row that its own rows do not follow.
 */
import { Effect, Latch, Schedule, type Scope } from "effect"
import { takeWhile } from "effect/Array"
import { chainAfter } from "#core/log/tail/row-chain.ts"
import { type LogRow, type MetadataError } from "#core/ports/metadata-store.ts"
import { type WriteHold } from "#core/ports/write-hold.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { withinStopTime } from "#core/runtime/stop-deadline.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type AgentAccess } from "./agent-access.ts"
import { type ArchiveUnavailable, failureTextOf } from "./archive-buckets.ts"
import { type Timeline } from "./key-shares.ts"
import { archiveLimits } from "./limits.ts"
import { writeLogObject } from "./log-objects.ts"
import { changesAccess, findArchiveEnd, groupIntoObjects } from "./log-writer.ts"
import { type ArchiveProgress } from "./progress.ts"
import { type RecentRows } from "./recent-rows.ts"
import { type TimelineAccess } from "./timelines.ts"

interface RescueParts extends AgentAccess {
  readonly recent: RecentRows
  readonly progress: ArchiveProgress
  readonly hold: WriteHold
  readonly writableTimeline: () => Timeline | undefined
  /** Whether this agent runs log-writer.ts, which drops the rows itself when it no longer needs them. */
  readonly hasWriter: () => boolean
}

/** The tasks are separate, so that a hanging database delays no rescue. `rowsAreKept` is for the agent's start. */
export const startRescue = Effect.fnUntraced(function* (
  parts: RescueParts
): Effect.fn.Return<{ readonly rowsAreKept: Effect.Effect<void> }, never, Scope.Scope> {
  const { state, progress } = parts
  const { progressPollMs: pauseMs, rescueAfterMs, retryMs } = archiveLimits
  const isUnreachable = Latch.makeUnsafe()
  let rescuedSeq = 0
  const rescueOnce = Effect.suspend(() => {
    const { seq } = state
    return seq > rescuedSeq ? Effect.map(rescue(parts), () => void (rescuedSeq = seq)) : Effect.void
  })
  // This repeats an earlier rescue, because another agent may have filled a gap since.
  yield* Effect.addFinalizer(() =>
    Effect.catch(withinStopTime(rescue(parts), archiveLimits.stopRescueMs), (error) =>
      logEvent("archive.rows_not_rescued", { appliedSeq: state.seq, why: failureTextOf(error) })
    )
  )
  const poll = Effect.catch(Effect.timeout(progress.refresh, rescueAfterMs), () => isUnreachable.open)
  yield* startBackgroundTask({ work: Effect.asVoid(poll), pauseMs })
  yield* startBackgroundTask({ work: Effect.ignore(updateRows(parts)), pauseMs, pausesFirst: true })
  const work = Effect.all([isUnreachable.await, isUnreachable.close, rescueOnce])
  yield* startBackgroundTask({ work, pauseMs, failureEvent: "archive.failed", fields: { task: "rescue" } })
  const keepRows = Effect.andThen(progress.refresh, updateRows(parts))
  return { rowsAreKept: Effect.ignore(Effect.retry(keepRows, Schedule.spaced(retryMs))) }
})

const updateRows = (parts: RescueParts): Effect.Effect<void, MetadataError> =>
  Effect.suspend(() => {
    const { tail, recent, progress } = parts
    if (!parts.hasWriter()) recent.dropThrough(progress.archivedSeq)
    // Until the timeline has a base, no row can be added to it.
    const isUseful = parts.writableTimeline() !== undefined && progress.archivedSeq > 0
    return isUseful ? recent.readEarlier(tail, progress.archivedSeq) : Effect.void
  })

/** An agent that holds its writes has acknowledged nothing, and its rows would reopen a closed archive. */
const rescue = (parts: RescueParts): Effect.Effect<void, ArchiveUnavailable> =>
  Effect.suspend(() => {
    const { state, recent, progress, hold } = parts
    const [timeline, rows] = [parts.writableTimeline(), recent.after(progress.archivedSeq)]
    if (timeline === undefined || rows.length === 0 || hold.isActive()) return Effect.void
    return appendRows({ ...parts, timeline }, rows, state.archive.isExposed)
  })

const appendRows = Effect.fnUntraced(function* (
  access: TimelineAccess,
  rows: ReadonlyArray<LogRow>,
  isExposed: boolean
) {
  const found = yield* findArchiveEnd(access)
  let { end } = found ?? {}
  const later = rows.filter(({ seq }) => seq > (end?.seq ?? 0))
  const chain = takeWhile(end ? chainAfter(end, later) : [], (row) => !(isExposed && changesAccess(row)))
  for (const some of groupIntoObjects(chain)) end = yield* writeLogObject(access, end!, some)
  const facts = { timeline: access.timeline.number, archivedSeq: end?.seq ?? 0, appliedSeq: rows.at(-1)?.seq }
  if (chain.length < later.length) yield* logEvent("archive.rows_not_rescued", facts)
  else if (chain.length > 0) yield* logEvent("archive.rows_rescued", facts)
})
