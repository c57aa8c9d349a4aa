/**
 * The durable queue of garbage collection. A task is a range of creation times that needs a sweep (sweep.ts).
 *
 * Tasks are rows of `segment_lists` under the name `gc/tasks`. A row's key is a hash of its contents, so writing a task
 * is idempotent. A task is deleted after its sweep, and another agent continues with the remaining tasks after a crash.
 * Tasks decide only when a range is swept. A lost task delays deletions until the next audit, and cannot cause one.
 *
 *     task  version u8 = 1 · kind u8 · unit ms · from ms · before ms · at ms · seq
 *           · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *
 * Numbers without a size are varints (entry-bytes.ts).
 */
import { Effect } from "effect"
import { CRC_BYTES, EntryWriter, openSealed, unlessDamaged } from "#core/log/format/entry-bytes.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import { deleteLists, listReader, writeLists } from "./garbage-lists.ts"
import { gcLimits } from "./limits.ts"
import { type TimeRange } from "./time-range.ts"

export const TASKS = "gc/tasks"

/** The queue of the eraser (replication/rewrite/erasure/eraser.ts), which checks each range after its sweep. */
export const ERASURE_TASKS = "gc/erasure"

const TASK_VERSION = 1

/**
 * The order is part of the stored format. Tasks are read in this order.
 *
 * - `audited` has no time range. It records that an audit was scheduled at `atMs`.
 * - `changed`: segments of the range have lost references, or have entered the segment lists. This was seen at `atMs`.
 * - `audit`: the range must be checked although no change is known. The task should be done by `atMs`.
 * - `garbage`: the range has garbage lists with the timestamp `atMs`. The task is due after the deletion delay.
 */
const KINDS = ["audited", "changed", "audit", "garbage"] as const

export interface Task extends TimeRange {
  readonly kind: (typeof KINDS)[number]
  readonly atMs: number
  /** The start of the unit of time that contains the range. It determines the task's owner. */
  readonly unitMs: number
  /** The writer's seq. It distinguishes a task from an equal one whose sweep began before the writer's change. */
  readonly seq: number
}

export interface TaskQueue {
  readonly store: MetadataStore["Service"]
  readonly shard: number
  /** The default is `TASKS`. */
  readonly queueName?: string
}

export const dueAtMsOf = ({ kind, atMs }: Task, delayMs: number): number => atMs + (kind === "garbage" ? delayMs : 0)

/** Returns the time of the oldest `changed` task, or `nowMs` if that is earlier. */
export const firstChangeMsOf = (tasks: ReadonlyArray<Task>, nowMs: number): number =>
  tasks.reduce((ms, { kind, atMs }) => (kind === "changed" ? Math.min(ms, atMs) : ms), nowMs)

/** Cuts the ranges into tasks at the boundaries of units, so that several agents can sweep them. */
export const tasksFor = (
  state: Pick<LogState, "seq" | "segments">,
  ranges: ReadonlyArray<TimeRange>,
  { kind, atMs }: Pick<Task, "kind" | "atMs">
): ReadonlyArray<Task> => {
  const segmentsPerMs = state.segments.size / limits.orphanHorizonMs
  const tasks: Array<Task> = []
  for (const range of ranges) {
    const shortestMs = Math.max(gcLimits.gcUnitMsMin, (range.beforeMs - range.fromMs) / gcLimits.gcTasksPerRange)
    let lengthMs: number = gcLimits.gcUnitMsMax
    while (lengthMs / 4 >= shortestMs && lengthMs * segmentsPerMs > gcLimits.gcUnitSegments) lengthMs /= 4
    while (lengthMs < shortestMs) lengthMs *= 4
    lengthMs = Math.max(periodOf(lengthMs), limits.segmentListPeriodMs)
    for (let unitMs = range.fromMs - (range.fromMs % lengthMs); unitMs < range.beforeMs; unitMs += lengthMs) {
      const within = { fromMs: Math.max(range.fromMs, unitMs), beforeMs: Math.min(range.beforeMs, unitMs + lengthMs) }
      tasks.push({ ...within, kind, atMs, unitMs, seq: state.seq })
    }
  }
  return tasks
}

export const writeTasks = (queue: TaskQueue, tasks: ReadonlyArray<Task>): Effect.Effect<void, MetadataError> =>
  writeLists(queue.store, rowsOf(queue, tasks))

/** Writes the `added` tasks, and then deletes those `done` tasks that are not among them. */
export const replaceTasks = Effect.fnUntraced(function* (
  queue: TaskQueue,
  done: ReadonlyArray<Task>,
  added: ReadonlyArray<Task>
): Effect.fn.Return<void, MetadataError> {
  const rows = rowsOf(queue, added)
  const keys = new Set(rows.map(({ throughSeq }) => throughSeq))
  yield* writeLists(queue.store, rows)
  const replaced = rowsOf(queue, done).filter(({ throughSeq }) => !keys.has(throughSeq))
  yield* deleteLists(queue.store, replaced)
})

const rowsOf = (queue: TaskQueue, tasks: ReadonlyArray<Task>) => tasks.map((task) => rowOf(queue, task))

/** Reads the first `gcLimits.gcTasksMax` tasks. Rows that are damaged or have a newer format are skipped. */
export const readTasks = Effect.fnUntraced(function* ({ store, shard, queueName = TASKS }: TaskQueue) {
  const next = listReader(store, { shard, bucketSet: queueName })
  const tasks: Array<Task> = []
  for (let rows = yield* next; rows.length > 0; rows = yield* next) {
    tasks.push(...rows.flatMap((row) => unlessDamaged(() => decodeTask(row)) ?? []))
    if (tasks.length >= gcLimits.gcTasksMax) break
  }
  return tasks
})

const rowOf = (
  { shard, queueName = TASKS }: TaskQueue,
  { kind, unitMs, fromMs, beforeMs, atMs, seq }: Task
): SegmentList => {
  const writer = new EntryWriter()
  writer.u8(TASK_VERSION)
  writer.u8(KINDS.indexOf(kind))
  for (const field of [unitMs, fromMs, beforeMs, atMs, seq]) writer.varint(field)
  const list = writer.sealed()
  // The keys sort by kind, and those of garbage by age. If there are too many tasks to read, the unread ones can wait.
  const periodMs = KINDS.indexOf(kind) * limits.segmentListPeriodMs + (kind === "garbage" ? periodOf(atMs) : 0)
  const startPeriod = (fromMs / limits.segmentListPeriodMs) % 2 ** 20
  const throughSeq = 1 + startPeriod * 2 ** 32 + list.readUInt32BE(list.length - CRC_BYTES)
  return { shard, bucketSet: queueName, periodMs, throughSeq, segmentCount: 1, list }
}

const decodeTask = ({ list }: SegmentList): Task => {
  const reader = openSealed(list, "garbage collection task", [TASK_VERSION])
  const kind = KINDS[reader.u8("kind")] ?? reader.fail("its kind is unknown to this release")
  const range = { unitMs: reader.varint("unit"), fromMs: reader.varint("start"), beforeMs: reader.varint("end") }
  return { kind, ...range, atMs: reader.varint("time"), seq: reader.varint("seq") }
}
