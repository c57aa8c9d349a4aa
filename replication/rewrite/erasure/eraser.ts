/**
 * Meets the erasure deadline (docs/internals/decisions/0018). Garbage collection deletes a segment only as a whole, so the
 * eraser has the live runs rewritten out of every segment that has held dead bytes for too long.
 *
 * One leader works through a queue of time ranges, which are stored like the tasks of garbage collection:
 *
 * - `changed`: garbage collection has swept the range, because of a change that it saw at `atMs`.
 * - `garbage`: the range has had remnants since `atMs`. It is checked again when they are due, until they are gone.
 * - `audited`: all time has been scheduled once. A rebuilt database lacks this row.
 *
 * All progress is in the database, and two erasers only duplicate work.
 */
import { Clock, Effect } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { livePartOf } from "#replication/garbage-collection/extents.ts"
import { type Marker, markRanges } from "#replication/garbage-collection/mark.ts"
import { findListedSince } from "#replication/garbage-collection/schedule.ts"
import { type Group, readGroups } from "#replication/garbage-collection/summaries.ts"
import { decodeSummary } from "#replication/garbage-collection/summary.ts"
import {
  ERASURE_TASKS,
  firstChangeMsOf,
  readTasks,
  replaceTasks,
  type Task,
  type TaskQueue,
  tasksFor
} from "#replication/garbage-collection/tasks.ts"
import { joinRanges, type TimeRange } from "#replication/garbage-collection/time-range.ts"
import { type RewriteContext, runAll, type Step } from "../rewrite-context.ts"
import { leadersOf } from "../work-division.ts"
import { checkRange } from "./check.ts"
import { ERASED_THROUGH, ERASURE_BEGUN } from "./progress.ts"
import { ERASURE_FORMAT, type ErasureSchedule, erasureScheduleOf, type ErasureSettings } from "./schedule.ts"

/** What an agent keeps between rounds. A restart may lose all of it. */
export interface Eraser extends RewriteContext {
  readonly schedule: ErasureSchedule
  readonly queue: TaskQueue
  /** The time at which this agent last checked the ranges that were due. */
  checkedDueAtMs: number
  /** The last value of `ERASED_THROUGH` that this agent has read, or 0 if it is not the eraser. */
  erasedThroughMs: number
}

export const makeEraser = (context: RewriteContext, settings: ErasureSettings): Eraser => ({
  ...context,
  schedule: erasureScheduleOf(settings),
  queue: { store: context.store, shard: 0, queueName: ERASURE_TASKS },
  checkedDueAtMs: 0,
  erasedThroughMs: 0
})

export const startEraser = Effect.fnUntraced(function* (context: RewriteContext, settings: Settings) {
  if (!settings.freeEnabled) return
  const { log, directory } = context
  const eraser = makeEraser(context, settings)
  const work = Effect.suspend(() =>
    hasFeature(log.state, ERASURE_FORMAT) && isOwner(directory.self, leadersOf(context), "erasure")
      ? eraseOnce(eraser)
      : Effect.sync(() => void (eraser.erasedThroughMs = 0))
  )
  yield* startBackgroundTask({
    work,
    pausesFirst: true,
    pauseMs: settings.freeIntervalMs,
    failureEvent: "erasure.failed"
  })
  const { observe } = yield* Metrics
  yield* observe("meridian_erasure_deadline_seconds", () => [{ value: settings.erasureDeadlineMs / 1_000 }])
  yield* observe("meridian_erasure_age_seconds", () => [
    { value: eraser.erasedThroughMs === 0 ? 0 : Math.max(0, log.databaseMs() - eraser.erasedThroughMs) / 1_000 }
  ])
})

export const eraseOnce = Effect.fnUntraced(function* (eraser: Eraser) {
  const { log, store } = eraser
  // The stored time never decreases, so no single clock may advance it.
  const beganAtMs = Math.floor(Math.min(log.databaseMs(), yield* Clock.currentTimeMillis))
  eraser.erasedThroughMs = (yield* store.progress(ERASED_THROUGH)) || (yield* startDeadline(eraser, beganAtMs))
  yield* log.ownBarrier
  yield* passLogTime(eraser, beganAtMs)
  const groups = yield* readGroups({ store, shard: 0, log })
  yield* log.ownBarrier
  const summaries = groups.map(({ summary }) => summary)
  if (!summaries.every((summary) => summary !== undefined)) return
  const marker = markRanges({ store, state: log.state }, summaries)
  const checks = checkDue(eraser, marker, yield* readQueue(eraser))
  yield* runAll([checks, noteErased(eraser, groups, beganAtMs)], 1)
})

/** The deadline of all earlier deletions starts with the first round, even if that round cannot check anything. */
const startDeadline = Effect.fnUntraced(function* ({ store }: Eraser, value: number) {
  for (const name of [ERASURE_BEGUN, ERASED_THROUGH]) yield* store.noteProgress({ name, value })
  return value
})

/**
 * A segment becomes an orphan only when the log's time has passed its horizon, and that time advances only with entries.
 * An idle cluster therefore gets an entry that lists nothing.
 */
const passLogTime = ({ log, schedule }: Eraser, nowMs: number): Step =>
  nowMs - log.state.timeMs < Math.max(schedule.orphanWaitMs, limits.orphanHorizonMs, logLimits.timeNotedMs)
    ? Effect.void
    : Effect.asVoid(log.submit({ kind: "list-shared-ranges", ranges: [] }))

/** Returns the tasks. A new or rebuilt database first gets tasks for all of its segments. */
const readQueue = Effect.fnUntraced(function* (eraser: Eraser) {
  const { log, queue } = eraser
  const tasks = yield* readTasks(queue)
  if (tasks.some(({ kind }) => kind === "audited")) return tasks
  const atMs = eraser.erasedThroughMs
  const all = tasksFor(log.state, yield* findListedSince({ ...eraser, ...queue }, 0), { kind: "changed", atMs })
  yield* replaceTasks(queue, [], all)
  yield* replaceTasks(queue, [], [{ kind: "audited", atMs, unitMs: 0, fromMs: 0, beforeMs: 0, seq: log.state.seq }])
  return [...tasks, ...all]
})

const checkDue = Effect.fnUntraced(function* (eraser: Eraser, marker: Marker, tasks: ReadonlyArray<Task>) {
  const { log, schedule } = eraser
  const nowMs = log.databaseMs()
  const { changed = [], garbage: waiting = [] } = Object.groupBy(tasks, ({ kind }) => kind)
  const settled = changed.filter(
    ({ beforeMs }) => beforeMs <= Math.min(nowMs - schedule.settleMs, marker.pendingFromMs)
  )
  const isTimeForDue = Math.abs(nowMs - eraser.checkedDueAtMs) >= schedule.settleMs
  if (isTimeForDue) eraser.checkedDueAtMs = nowMs
  const due = isTimeForDue ? waiting.filter(({ atMs }) => schedule.dueAtMsOf(atMs) <= nowMs) : []
  const jobs = [...Map.groupBy([...settled, ...due], ({ unitMs }) => unitMs).values()].flatMap(joinRanges)
  const checks = jobs
    .toSorted((left, right) => left.fromMs - right.fromMs)
    .map((job) => runJob(eraser, marker, job, waiting))
  yield* runAll(checks, 1)
})

const runJob = Effect.fnUntraced(function* (
  eraser: Eraser,
  marker: Marker,
  job: TimeRange & { readonly parts: ReadonlyArray<Task> },
  waiting: ReadonlyArray<Task>
) {
  const { log, queue, bucketSets } = eraser
  const sinceMs = firstChangeMsOf(job.parts, Math.ceil(log.databaseMs()))
  const left: Array<Task> = []
  for (const { name: bucketSet } of bucketSets.values()) {
    for (const range of yield* checkRange({ ...eraser, marker, bucketSet, sinceMs }, job))
      left.push(...tasksFor(log.state, [range], { kind: "garbage", atMs: range.sinceMs }))
  }
  const inside = waiting.filter(({ fromMs, beforeMs }) => fromMs >= job.fromMs && beforeMs <= job.beforeMs)
  // Without the seq, a task that is found again replaces itself.
  const added = left.map((task) => ({ ...task, seq: 0 }))
  yield* replaceTasks(queue, [...new Set([...job.parts, ...inside])], added)
})

const earliestOf = (tasks: ReadonlyArray<Task>, latestMs: number): number =>
  tasks.reduce((ms, { kind, atMs }) => (kind === "audited" ? ms : Math.min(ms, atMs)), latestMs)

/**
 * Records the time of the oldest work that is left. A deletion passes from the summaries to the tasks of garbage
 * collection, and from there to the eraser's, so they are read in that order.
 */
const noteErased = Effect.fnUntraced(function* (eraser: Eraser, groups: ReadonlyArray<Group>, beganAtMs: number) {
  const { log, store, queue } = eraser
  let value = beganAtMs
  for (const group of groups) {
    if (isOutdated(log.state, group)) value = Math.min(value, ...group.rows.map(({ throughSeq }) => throughSeq))
    yield* Effect.yieldNow
  }
  value = earliestOf(yield* readTasks({ store, shard: 0 }), value)
  value = earliestOf(yield* readTasks(queue), value)
  yield* store.noteProgress({ name: ERASED_THROUGH, value })
  eraser.erasedThroughMs = Math.max(eraser.erasedThroughMs, value)
})

/** Returns whether records of the group were deleted or rewritten after its summary, whose version is its time. */
const isOutdated = (state: LogState, { summary }: Group): boolean =>
  decodeSummary(summary!).some(({ topicId, partition: index, extents }) => {
    const partition = state.storedTopicById(topicId)?.partitions[index]
    return partition === undefined || extents.some((extent) => livePartOf(partition, extent) !== extent)
  })
