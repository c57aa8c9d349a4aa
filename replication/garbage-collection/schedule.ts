/**
 * Schedules the sweeps that no summary causes. The leader of garbage collection does this in each round.
 *
 * - New segment lists need a sweep, because a segment may lose all its references before any summary has seen them.
 * - An audit sweeps all lists. It finds what the other tasks cannot know about: garbage lists that an older version or
 *   a recovery wrote or that arrived after their task was done, a late segment list of a deposed sequencer, and changes
 *   whose summary or task was lost.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { deleteLists, forEachListPage, garbageSetOf, readFirstPeriodMs } from "./garbage-lists.ts"
import { gcLimits } from "./limits.ts"
import { SUMMARIES } from "./summaries.ts"
import { ERASURE_TASKS, replaceTasks, type Task, type TaskQueue, TASKS, tasksFor, writeTasks } from "./tasks.ts"
import { ALL_TIME, type TimeRange } from "./time-range.ts"

interface ScheduleParts extends TaskQueue {
  readonly bucketSets: BucketSets
  readonly log: Pick<CommitLog["Service"], "state" | "databaseMs">
}

/**
 * Schedules the lists that were written since the previous call on any agent. The lists must be complete up to the
 * creation time `closedThroughMs`, at which the next call starts.
 */
export const scheduleNewLists = Effect.fnUntraced(function* (parts: ScheduleParts, closedThroughMs: number) {
  const { store, shard, log } = parts
  const name = `gc/listed/${shard}`
  const ranges = yield* findListedSince(parts, yield* store.progress(name))
  yield* writeTasks(parts, tasksFor(log.state, ranges, { kind: "changed", atMs: Math.ceil(log.databaseMs()) }))
  if (closedThroughMs > 0) yield* store.noteProgress({ name, value: closedThroughMs })
})

/** `previous` are the records of earlier audits. The first audit is urgent, because all garbage depends on it. */
export const scheduleAudit = Effect.fnUntraced(function* (parts: ScheduleParts, previous: ReadonlyArray<Task>) {
  const { state } = parts.log
  const nowMs = Math.ceil(parts.log.databaseMs())
  const atMs = nowMs + (previous.length === 0 ? 0 : gcLimits.gcAuditPatienceMs)
  const tasks = tasksFor(state, yield* findListedSince(parts, 0), { kind: "audit", atMs })
  // The last task has no end, because segments may date from a time when the database's clock was ahead.
  const endless = tasks.map((task) => (task === tasks.at(-1) ? { ...task, beforeMs: ALL_TIME.beforeMs } : task))
  yield* writeTasks(parts, endless)
  const audited: Task = { kind: "audited", atMs: nowMs, unitMs: 0, fromMs: 0, beforeMs: 0, seq: state.seq }
  yield* replaceTasks(parts, previous, [audited])
})

/** Returns the range from the first list after `sinceMs` to the present, or no range if there is no such list. */
export const findListedSince = Effect.fnUntraced(function* (
  { store, shard, bucketSets, log }: ScheduleParts,
  sinceMs: number
): Effect.fn.Return<ReadonlyArray<TimeRange>, MetadataError> {
  const names = [...bucketSets.values()].flatMap(({ name }) => [name, garbageSetOf(name)])
  const fromMs = yield* readFirstPeriodMs({ store, shard }, names, { fromMs: periodOf(sinceMs) })
  if (fromMs === Infinity) return []
  const latestMs = Math.max(fromMs, log.state.timeMs, Math.ceil(log.databaseMs()))
  return [{ fromMs, beforeMs: periodOf(latestMs) + limits.segmentListPeriodMs }]
})

/**
 * Deletes all summaries and tasks. A recovery must call it before it changes the log, because summaries describe
 * entries that the recovered log may not have. The agents then build new summaries, and start with an audit.
 */
export const resetCollection = ({ store, shard }: TaskQueue): Effect.Effect<void, MetadataError> =>
  Effect.forEach(
    [SUMMARIES, TASKS, ERASURE_TASKS],
    (bucketSet) => forEachListPage(store, { shard, bucketSet }, (rows) => deleteLists(store, rows)),
    { discard: true }
  )
