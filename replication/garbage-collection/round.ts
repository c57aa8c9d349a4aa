/**
 * The rounds of garbage collection. Each agent near the database runs incremental rounds:
 *
 * 1. It updates the summaries of its groups of partitions (summaries.ts). Where records were deleted or rewritten, the
 *    creation times of their segments become tasks (tasks.ts).
 * 2. It sweeps the time ranges of its tasks that are due (sweep.ts), oldest task first. The summaries of all groups
 *    show which index pages it has to read. New garbage becomes a task that is due after the deletion delay.
 *
 * All progress is in the database, and owners only divide the work. Any agent may take over any group or task at any
 * time, also while the previous owner is still working on it.
 */
import { Array as Arr, Effect, Result, Schema } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { isLocalSet } from "#core/model/topic-placement.ts"
import { type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type BucketSets, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { allBucketsOf, withoutEvacuated } from "#replication/quorum/expected-buckets.ts"
import { deleteKeys, withRetries } from "#replication/copies/present.ts"
import { laterLogText, readRestoreGuards } from "#replication/copies/scrub/restore-guard.ts"
import { forgetMissing } from "../copies/copy-engine.ts"
import { foundAtMsOf } from "./garbage-lists.ts"
import { gcLimits } from "./limits.ts"
import { type Marker, markRanges } from "./mark.ts"
import { ObsoletePages } from "./obsolete-pages.ts"
import { type WalkError } from "./page-walk.ts"
import { scheduleAudit, scheduleNewLists } from "./schedule.ts"
import { readGroups, updateGroups } from "./summaries.ts"
import { sweepRange } from "./sweep.ts"
import { ERASURE_FORMAT } from "../rewrite/erasure/schedule.ts"
import {
  dueAtMsOf,
  ERASURE_TASKS,
  firstChangeMsOf,
  readTasks,
  replaceTasks,
  type Task,
  tasksFor,
  writeTasks
} from "./tasks.ts"
import { ALL_TIME, hullOf, joinRanges, rangeOfPeriod, type TimeRange } from "./time-range.ts"
import { expiryTimeOf } from "#core/log/upkeep/clock-doubts.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

type RoundError = WalkError | DeleteError | CommitLogError

export interface RoundParts extends DeleterParts {
  readonly shard: number
  readonly log: Pick<CommitLog["Service"], "state" | "ownBarrier" | "databaseMs" | "steadyMs">
  readonly intervalMs: number
  /** The time between finding garbage and deleting it. */
  readonly delayMs: number
  /** Returns whether this agent is the owner of a part of the work (see `isOwner`). */
  readonly owns: (name: string, number?: number) => boolean
}

/** What an agent keeps between rounds. A restart may lose all of it. */
export class Collector {
  readonly parts: RoundParts
  /** Each segment counts once, however many copies it had. */
  readonly collected = { segments: 0, bytes: 0 }
  readonly waits = new Waits()
  readonly pages: ObsoletePages
  /** The `indexedSeq` up to which this agent has scheduled new segment lists. */
  scheduledSeq = 0
  /** This agent has done all its work that was due at this monotonic time. It is undefined if the agent has no share. */
  doneAtMs: number | undefined = undefined

  constructor(parts: RoundParts) {
    this.parts = parts
    this.pages = new ObsoletePages(parts)
  }
}

/** Agents of all versions use this name to choose the leader, so it must not change. */
const isLeader = ({ owns }: RoundParts): boolean => owns("freeing")

interface Round {
  readonly collector: Collector
  readonly marker: Marker
  /** The failure of a deletion. The round then deletes nothing more, but continues to find garbage. */
  held: DeleteError | undefined
  /** The failures of deletions in local sets, by set. Each stops only the deletions of its own set. */
  readonly heldLocally: Map<string, DeleteError>
}

/** Runs one round. Returns the pause before the next one, which is 0 if the round ran out of time. */
export const collectOnce = Effect.fnUntraced(function* (collector: Collector): Effect.fn.Return<number, RoundError> {
  const { parts, waits } = collector
  const { store, log } = parts
  collector.doneAtMs ??= yield* monotonicMs
  if (isLeader(parts)) yield* collector.pages.deleteDue()
  const beganAtMs = yield* monotonicMs
  const summaries = yield* recordChanges(collector)
  let tasks = yield* readTasks(parts)
  waits.beginRound(log, yield* monotonicMs)
  const audited = tasks.filter(({ kind }) => kind === "audited")
  if (isLeader(parts) && audited.every(({ atMs }) => waits.isOver(atMs, gcLimits.gcAuditMs))) {
    yield* scheduleAudit(parts, audited)
    tasks = yield* readTasks(parts)
  }
  const awaited = tasks.flatMap(({ kind, atMs }) => (kind === "garbage" || kind === "audited" ? atMs : []))
  yield* noteTimestamps(collector, awaited)
  // Until every group has a summary, nothing is known to be garbage.
  if (!summaries.every((summary) => summary !== undefined)) return parts.intervalMs
  // After this barrier, the log state includes every change for which a task was read.
  yield* log.ownBarrier
  const marker = markRanges({ store, state: log.state }, summaries)
  const round: Round = { collector, marker, held: undefined, heldLocally: new Map() }
  const endAtMs = (yield* monotonicMs) + Math.max(parts.intervalMs, gcLimits.gcRoundMs)
  const left = new Set(jobsOf(collector, tasks))
  let failure: RoundError | undefined
  const attempt = Effect.fnUntraced(function* (job: Job) {
    const isHeld = round.held !== undefined && job.parts.every(({ kind }) => kind === "garbage")
    if (isHeld || (yield* monotonicMs) > endAtMs) return
    const result = yield* Effect.result(runJob(round, job))
    if (Result.isSuccess(result)) return void left.delete(job)
    // A damaged page or list blocks only the time ranges that need it.
    const { failure: error } = result
    if (error._tag !== "IndexUnreadable" && !(error._tag === "MetadataError" && error.reason === "Corrupt"))
      return yield* error
    failure ??= error
  })
  yield* Effect.forEach([...left], attempt, { concurrency: gcLimits.gcSweepsAtOnce, discard: true })
  failure ??= round.held ?? round.heldLocally.values().next().value
  if (failure !== undefined) return yield* failure
  const [oldest] = left
  const lateMs = oldest === undefined ? -Infinity : log.databaseMs() - oldest.dueAtMs
  collector.doneAtMs = Math.min(beganAtMs, (yield* monotonicMs) - lateMs)
  return oldest === undefined ? parts.intervalMs : 0
})

/** Updates this agent's summaries, and stores the changes as tasks. Returns the summary of each group, if it has one. */
const recordChanges = Effect.fnUntraced(function* (collector: Collector) {
  const { parts } = collector
  const { log } = parts
  yield* log.ownBarrier
  const groups = yield* readGroups(parts)
  yield* log.ownBarrier
  const { indexedSeq } = log.state
  const { segments, closedThroughMs } = yield* listResidentSegments(log.state)
  const pendingFromMs = segments.values().reduce((ms, { createdAtMs }) => Math.min(ms, createdAtMs), ALL_TIME.beforeMs)
  if (isLeader(parts) && collector.scheduledSeq !== indexedSeq) {
    yield* scheduleNewLists(parts, closedThroughMs)
    collector.scheduledSeq = indexedSeq
  }
  const own = groups.filter(({ group }) => parts.owns("gc-group", group))
  yield* updateGroups(parts, own, { indexedSeq, pendingFromMs })
  return groups.map(({ summary }) => summary)
})

/** Tasks of one unit whose time ranges overlap. They are done with one sweep. */
interface Job extends TimeRange {
  readonly parts: ReadonlyArray<Task>
  /** The earliest time at which one of the tasks became due. */
  readonly dueAtMs: number
}

/** Returns this agent's jobs that are due, oldest first. */
const jobsOf = ({ parts: { owns, delayMs }, waits }: Collector, tasks: ReadonlyArray<Task>): ReadonlyArray<Job> => {
  const due = tasks.filter(({ kind, atMs }) => (kind === "garbage" ? waits.isOver(atMs, delayMs) : kind !== "audited"))
  return [...Map.groupBy(due, ({ unitMs }) => unitMs)]
    .flatMap(([unitMs, ofUnit]) => (owns(`gc-unit/${unitMs}`) ? joinRanges(ofUnit) : []))
    .map((job) => ({
      ...job,
      dueAtMs: job.parts.reduce((ms, task) => Math.min(ms, dueAtMsOf(task, delayMs)), Infinity)
    }))
    .sort((left, right) => left.dueAtMs - right.dueAtMs)
}

const runJob = Effect.fnUntraced(function* (round: Round, job: Job): Effect.fn.Return<void, RoundError> {
  const { collector, marker } = round
  const { parts } = collector
  const confirm = Effect.map(parts.log.ownBarrier, () => parts.log.databaseMs())
  const has = (kind: Task["kind"]): boolean => job.parts.some((task) => task.kind === kind)
  const schedule = (garbage: ReadonlyArray<SegmentList>) => scheduleDeletion(collector, garbage)
  const unfinished: Array<TimeRange> = []
  let hasDueLeft = false
  for (const set of parts.bucketSets.values()) {
    const onWaiting = has("audit") ? schedule : undefined
    const deleter = has("audit") || has("garbage") ? { ...deleterOf(round, set), onWaiting } : undefined
    const swept = yield* sweepRange<RoundError>(
      { ...parts, bucketSet: set.name, marker, confirm, onFound: schedule, deleter },
      job
    )
    if (swept.unfinished !== undefined) unfinished.push(swept.unfinished)
    hasDueLeft ||= swept.hasDueLeft
  }
  yield* scheduleErasureCheck(parts, job)
  const again = tasksFor(parts.log.state, unfinished, { kind: "changed", atMs: Math.ceil(parts.log.databaseMs()) })
  yield* replaceTasks(parts, hasDueLeft ? job.parts.filter(({ kind }) => kind === "changed") : job.parts, again)
})

/** The segments that have survived a sweep may have lost some of their runs. */
const scheduleErasureCheck = ({ store, shard, log }: RoundParts, job: Job): Effect.Effect<void, MetadataError> => {
  if (!hasFeature(log.state, ERASURE_FORMAT)) return Effect.void
  const nowMs = Math.ceil(log.databaseMs())
  const atMs = firstChangeMsOf(job.parts, nowMs)
  // The last range of an audit has no end.
  const range = { fromMs: job.fromMs, beforeMs: Math.min(job.beforeMs, rangeOfPeriod(periodOf(nowMs)).beforeMs) }
  const tasks = tasksFor(log.state, range.fromMs < range.beforeMs ? [range] : [], { kind: "changed", atMs })
  return writeTasks({ store, shard, queueName: ERASURE_TASKS }, tasks)
}

/** Stores a task for each timestamp of the garbage lists. */
const scheduleDeletion = Effect.fnUntraced(function* (collector: Collector, garbage: ReadonlyArray<SegmentList>) {
  const ranges = new Map<number, TimeRange>()
  for (const list of garbage) {
    ranges.set(foundAtMsOf(list), hullOf(ranges.get(foundAtMsOf(list)), rangeOfPeriod(list.periodMs)))
  }
  const { state } = collector.parts.log
  const tasks = [...ranges].flatMap(([atMs, range]) => tasksFor(state, [range], { kind: "garbage", atMs }))
  yield* writeTasks(collector.parts, tasks)
  yield* noteTimestamps(collector, [...ranges.keys()])
})

/** Starts the monotonic waits for timestamps that are in the database. */
const noteTimestamps = ({ waits }: Collector, timestamps: ReadonlyArray<number>): Effect.Effect<void> =>
  Effect.map(monotonicMs, (nowMs) => timestamps.forEach((timestampMs) => waits.see(timestampMs, nowMs)))

const deleterOf = (round: Round, set: TopologyBucketSet) => {
  const { parts, waits, collected } = round.collector
  return {
    isDue: (foundAtMs: number) => waits.isOver(foundAtMs, parts.delayMs),
    delete: Effect.fnUntraced(function* (segments: ReadonlyArray<ListedSegment>) {
      if (round.held !== undefined || round.heldLocally.has(set.name)) return false
      const result = yield* Effect.result(deleteSegments(parts, set, segments))
      if (Result.isFailure(result)) {
        if (!isLocalSet(set.name)) round.held = result.failure
        else round.heldLocally.set(set.name, result.failure)
        return false
      }
      collected.segments += segments.length
      collected.bytes += sumOf(segments, ({ segmentBytes }) => segmentBytes)
      return true
    })
  }
}

/**
 * Decides whether enough time has passed since a timestamp that is stored in the database.
 *
 * A clock error must not shorten a wait. A wait is therefore over only if the steady clock (log-clock.ts) shows
 * it, or if this process has known the timestamp for the whole wait, by its monotonic clock. The second rule applies
 * while the steady clock is unknown, and after the database's clock has been set back.
 */
export class Waits {
  /** The monotonic time at which each timestamp was first seen. */
  private seen = new Map<number, number>()
  private seenBefore = new Map<number, number>()
  private expiryMs = (_waitMs: number): number => -Infinity
  private roundMs = 0

  /** Fixes the time by which the round decides, and forgets the timestamps that the previous round did not see. */
  beginRound(log: Pick<CommitLog["Service"], "state" | "steadyMs">, monotonicMs: number): void {
    const steadyMs = log.steadyMs()
    this.expiryMs = (waitMs) => expiryTimeOf(log.state, steadyMs, waitMs)
    this.roundMs = monotonicMs
    // A round that failed before it saw anything does not restart the waits.
    if (this.seen.size === 0) return
    this.seenBefore = this.seen
    this.seen = new Map()
  }

  /** Records that the timestamp is in the database, or about to be written. */
  see(timestampMs: number, monotonicMs: number): void {
    this.seen.set(timestampMs, this.seenAtMs(timestampMs) ?? monotonicMs)
  }

  isOver(timestampMs: number, waitMs: number): boolean {
    if (timestampMs + waitMs <= this.expiryMs(waitMs)) return true
    return (this.seenAtMs(timestampMs) ?? Infinity) + waitMs <= this.roundMs
  }

  private seenAtMs(timestampMs: number): number | undefined {
    return this.seen.get(timestampMs) ?? this.seenBefore.get(timestampMs)
  }
}

class DeletionHeld extends Schema.TaggedError<DeletionHeld>()("DeletionHeld", { message: Schema.String }) {}

type DeleteError = MetadataError | ObjectStoreError | DeletionHeld

interface DeleterParts {
  readonly store: MetadataStore["Service"]
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
  readonly isOurs: (bucket: Bucket) => Effect.Effect<boolean>
}

/**
 * Deletes segments from all buckets of their set.
 *
 * Immediately before each batch of deletions, the agent checks that all buckets belong to this cluster, and that no
 * bucket's restore guard has recorded a later log than the database has. It also waits until the archive has the
 * entries that made the segments garbage. Evacuated buckets are neither queried nor changed.
 *
 * Succeeds only when every bucket of the set has confirmed all deletions.
 */
export const deleteSegments = Effect.fnUntraced(function* (
  parts: DeleterParts,
  set: TopologyBucketSet,
  segments: ReadonlyArray<ListedSegment>
): Effect.fn.Return<void, DeleteError> {
  for (const batch of Arr.chunksOf(segments, gcLimits.gcDeletesInFlight * portLimits.deleteKeysMax))
    yield* deleteBatch(parts, set, batch)
})

const deleteBatch = Effect.fnUntraced(function* (
  parts: DeleterParts,
  set: TopologyBucketSet,
  segments: ReadonlyArray<ListedSegment>
): Effect.fn.Return<void, DeleteError> {
  const { store, isOurs } = parts
  if (!(yield* (yield* ArchiveWaits).forEntries))
    return yield* new DeletionHeld({ message: "the archive is behind the log, and may still refer to the segments" })
  const sets = [...parts.bucketSets.values()]
  const buckets = withoutEvacuated(parts).filter(({ name }) => sets.some((each) => allBucketsOf(each).includes(name)))
  const { later } = yield* readRestoreGuards(store, buckets)
  if (later !== undefined) return yield* new DeletionHeld({ message: laterLogText(later) })
  const names = allBucketsOf(set)
  const keys = segments.map((segment) => segmentKey({ ...segment, bucketSet: set.name }))
  const deleteIn = Effect.fnUntraced(function* (name: string) {
    const bucket = buckets.find((each) => each.name === name)
    if (bucket === undefined || !(yield* isOurs(bucket))) {
      return yield* new DeletionHeld({ message: `bucket ${name} does not have this cluster's identity` })
    }
    yield* Effect.forEach(
      Arr.chunksOf(keys, portLimits.deleteKeysMax),
      (some) => withRetries(deleteKeys(bucket, some)),
      { concurrency: gcLimits.gcDeletesInFlight, discard: true }
    )
  })
  // The table of missing copies is usually empty, and one query then saves dozens of statements.
  if ((yield* store.missingCopies({ limit: 1 })).length > 0)
    yield* forgetMissing(store, segments, names, gcLimits.gcCallsInFlight)
  const inUse = names.filter((name) => set.evacuated?.includes(name) !== true)
  yield* Effect.forEach(inUse, deleteIn, { concurrency: "unbounded", discard: true })
})
