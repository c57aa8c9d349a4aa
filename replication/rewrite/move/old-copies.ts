/**
 * Ends a move when no segment of its old bucket sets holds a copy of the topic's records any more.
 *
 * Garbage collection deletes those segments, but only as a whole, and the index no longer refers to the old copies. One
 * leader therefore reads the footers of the old sets' segments, stored ones and garbage, in order of creation time. It
 * stops at the first segment that contains the topic, and continues there at the next check. The time that it has
 * reached is in the `progress` table.
 *
 * A segment that also holds live records of other topics becomes garbage after `makeSharedSegmentSearch` has found it.
 *
 * Invariants:
 * - A check starts only when all segments that may hold an old copy are in segment lists.
 * - A segment enters a garbage list before it leaves its segment list, so the segment lists are read first.
 * - A segment whose footer cannot be read counts as containing the topic.
 */
import { Array as Arr, Effect, Option } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type TopicMove, type SharedRange } from "#core/log/features/placement/topic-moves.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import {
  decodeList,
  garbageSetOf,
  listReader,
  readFirstPeriodMs
} from "#replication/garbage-collection/garbage-lists.ts"
import { type TimeRange } from "#replication/garbage-collection/time-range.ts"
import { allBucketsOf } from "#replication/quorum/expected-buckets.ts"
import { readFooter } from "#replication/copies/any-copy.ts"
import { rewriteLimits } from "../limits.ts"
import { type RewriteContext, runAll, type Step } from "../rewrite-context.ts"
import { leadersOf } from "../work-division.ts"
import { type OffsetRange, walkPages } from "#replication/garbage-collection/page-walk.ts"
import { forgetOldCopies } from "./old-copy-pages.ts"

/** Checks this leader's moves whose records are all in place. */
export const endCleanMoves = Effect.fnUntraced(function* (context: RewriteContext) {
  const { log } = context
  const copied = ownCopiedMoves(context)
  if (copied.length === 0) return
  const unlisted = [...(yield* listResidentSegments(log.state)).segments.values()]
  const listed = copied.filter(
    ({ sources, changedSeq }) =>
      !unlisted.some(({ bucketSet, seq }) => seq <= changedSeq && sources.includes(bucketSet))
  )
  yield* runAll(listed.map((move) => endIfClean(context, move)))
})

const endIfClean = Effect.fnUntraced(function* (context: RewriteContext, move: TopicMove) {
  for (const bucketSet of move.sources) if (!(yield* isClean(context, move, bucketSet))) return
  yield* forgetOldCopies(context.store, context.log.state, move)
  yield* context.log.submit({ kind: "end-move", topicId: move.topicId, changedSeq: move.changedSeq })
})

const isClean = Effect.fnUntraced(function* (context: RewriteContext, move: TopicMove, bucketSet: string) {
  const { store } = context
  const search = yield* openSearch(context, move, bucketSet)
  if (search === undefined) return true
  const { progressName: name, beforeMs: endMs } = search
  const turnEndMs = (yield* monotonicMs) + rewriteLimits.moveCheckTurnMs
  let checkedMs = search.fromMs
  while (checkedMs < endMs) {
    if ((yield* monotonicMs) > turnEndMs) return false
    const rest = { fromMs: checkedMs, beforeMs: endMs }
    const fromMs = Math.min(endMs, yield* readFirstPeriodMs({ store, shard: 0 }, listNamesOf(bucketSet), rest))
    const range = { fromMs, beforeMs: Math.min(fromMs + rewriteLimits.moveCheckedRangeMs, endMs) }
    checkedMs = fromMs === endMs ? endMs : yield* findFirstCopy(search, range)
    yield* store.noteProgress({ name, value: checkedMs })
    if (checkedMs < range.beforeMs) return false
  }
  return true
})

const listNamesOf = (bucketSet: string): ReadonlyArray<string> => [bucketSet, garbageSetOf(bucketSet)]

/** Returns the first period of the range that may have an old copy, or the end of the range. */
const findFirstCopy = Effect.fnUntraced(function* (search: Search, { fromMs, beforeMs }: TimeRange) {
  let foundMs = beforeMs
  for (const bucketSet of listNamesOf(search.bucketSet)) {
    if (foundMs === fromMs) break
    const readLists = listReader(search.store, { shard: 0, bucketSet, fromMs, beforeMs: foundMs })
    for (let lists = yield* readLists; lists.some(({ periodMs }) => periodMs < foundMs); lists = yield* readLists) {
      for (const list of lists) {
        if (list.periodMs < foundMs && (yield* mayHoldCopy(search, yield* decodeList(list)))) foundMs = list.periodMs
      }
    }
  }
  return foundMs
})

const mayHoldCopy = Effect.fnUntraced(function* (search: Search, segments: ReadonlyArray<ListedSegment>) {
  for (const some of Arr.chunksOf(segments, rewriteLimits.moveFootersAtOnce)) {
    const footers = yield* readFooters(search, some)
    if (footers.some((runs) => runs?.some((run) => run.topicId === search.topicId) ?? true)) return true
  }
  return false
})

/** The search for one topic's old copies in one bucket set. The time range has the segments that may still hold some. */
type Search = NonNullable<Effect.Success<ReturnType<typeof openSearch>>>

/** Returns copies of this leader's moves whose records are all in place. */
const ownCopiedMoves = (context: RewriteContext): ReadonlyArray<TopicMove> => {
  const { log, directory } = context
  const leaders = leadersOf(context)
  return Array.from(log.state.moves.values(), (move) => ({ ...move })).filter(
    ({ topicId, misplaced }) => misplaced.size === 0 && isOwner(directory.self, leaders, topicId)
  )
}

/** Returns undefined if the set's region has been evacuated or removed, so that its buckets have left the cluster. */
const openSearch = Effect.fnUntraced(function* (context: RewriteContext, move: TopicMove, bucketSet: string) {
  const { topicId, changedSeq, changedAtMs } = move
  const { store, log, directory } = context
  const set = context.bucketSets.get(bucketSet)
  if (set === undefined) return undefined
  const isNear = ({ region }: Bucket): number => Number(region === directory.self.region)
  const buckets = allBucketsOf(set)
    .flatMap((name) => context.buckets.get(name) ?? [])
    .sort((left, right) => isNear(right) - isNear(left))
  // A segment's creation time can differ from the log's time at its commit by up to the orphan horizon.
  const firstMs = (log.state.storedTopicById(topicId)?.createdAtMs ?? 0) - limits.orphanHorizonMs
  const beforeMs = periodOf(changedAtMs + limits.orphanHorizonMs) + limits.segmentListPeriodMs
  // This row of the `progress` table has the time up to which the old copies are known to be deleted.
  const progressName = `move/${topicId}/${changedSeq}/${bucketSet}`
  const fromMs = periodOf(Math.max(firstMs, yield* store.progress(progressName)))
  return { store, topicId, bucketSet, buckets, progressName, fromMs, beforeMs }
})

/**
 * Reads only the footers, because the records before them may be pinned to another region. The result is undefined for
 * a segment that has no valid footer, or is too slow.
 */
const readFooters = ({ bucketSet, buckets }: Search, segments: ReadonlyArray<ListedSegment>) => {
  const reads = segments.map((segment) => readFooter(buckets, segmentKey({ ...segment, bucketSet })))
  const timely = reads.map((read) =>
    Effect.map(Effect.timeoutOption(read, rewriteLimits.moveCheckTurnMs), Option.getOrUndefined)
  )
  return Effect.all(timely, { concurrency: "unbounded" })
}

/** Segments with old copies, and the partitions of other topics that were written to them. */
interface SharedSegments {
  readonly segmentIds: Set<Uuid>
  readonly partitions: Set<PartitionState>
}

/**
 * Finds the live records of other topics in the segments that hold a moved topic's old copies. A segment is deleted
 * only as a whole, so a topic with unlimited retention would keep those copies forever.
 *
 * 1. One leader reads the footers of the old bucket sets' stored segments, and notes those that contain the topic.
 * 2. It reads the index pages of the other partitions in those footers, to find their runs that are still there.
 * 3. It lists these ranges in the log. The planner of moves (move-kind.ts) then rewrites them.
 *
 * The search first waits for merging, which normally empties the segments. It keeps no progress, and is repeated until
 * the move has ended. Records that retention deletes within `rewriteLimits.moveRetentionWaitMs` are not rewritten.
 *
 * Returns a step that searches for those of this leader's moves that are due.
 */
export const makeSharedSegmentSearch = (context: RewriteContext): Step => {
  const searchedAtMs = new Map<Uuid, number>()
  return Effect.suspend(() => {
    const { log } = context
    const nowMs = log.nowMs()
    for (const topicId of searchedAtMs.keys())
      if (log.state.moves.get(topicId) === undefined) searchedAtMs.delete(topicId)
    const isDue = ({ topicId, changedAtMs }: TopicMove): boolean => {
      const lastMs = searchedAtMs.get(topicId) ?? -Infinity
      const firstMs = changedAtMs + rewriteLimits.moveSharedAfterMs
      return nowMs >= (lastMs < firstMs ? firstMs : lastMs + rewriteLimits.moveSharedAgainMs)
    }
    const searchMove = Effect.fnUntraced(function* (move: TopicMove) {
      for (const bucketSet of move.sources) yield* searchSet(context, move, bucketSet)
      searchedAtMs.set(move.topicId, nowMs)
    })
    return runAll(ownCopiedMoves(context).filter(isDue).map(searchMove))
  })
}

const searchSet = Effect.fnUntraced(function* (context: RewriteContext, move: TopicMove, bucketSet: string) {
  const search = yield* openSearch(context, move, bucketSet)
  if (search === undefined) return
  const { store, fromMs, beforeMs } = search
  const readLists = listReader(store, { shard: 0, bucketSet, fromMs, beforeMs })
  let shared: SharedSegments = { segmentIds: new Set(), partitions: new Set() }
  for (let lists = yield* readLists; lists.length > 0; lists = yield* readLists) {
    for (const list of lists) yield* addShared(context.log.state, search, yield* decodeList(list), shared)
    if (shared.segmentIds.size < rewriteLimits.moveSharedSegmentsMax) continue
    yield* listRanges(context, move, shared)
    shared = { segmentIds: new Set(), partitions: new Set() }
  }
  yield* listRanges(context, move, shared)
})

const addShared = Effect.fnUntraced(function* (
  state: LogState,
  search: Search,
  segments: ReadonlyArray<ListedSegment>,
  shared: SharedSegments
) {
  for (const some of Arr.chunksOf(segments, rewriteLimits.moveFootersAtOnce)) {
    for (const [{ segmentId }, runs = []] of Arr.zip(some, yield* readFooters(search, some))) {
      const others = runs.filter(({ topicId }) => topicId !== search.topicId)
      if (others.length === 0 || others.length === runs.length) continue
      shared.segmentIds.add(segmentId)
      for (const run of others) {
        const partition = state.topicById(run.topicId)?.partitions[run.partition]
        if (partition !== undefined) shared.partitions.add(partition)
      }
    }
  }
})

/** The walk through one partition's index. `position` is the byte position of the next run. */
interface Walk extends OffsetRange {
  /** Retention deletes the runs up to this timestamp soon enough. */
  readonly expiringMs: number
  position: number
  found?: SharedRange
}

const listRanges = Effect.fnUntraced(function* (
  { store, log }: RewriteContext,
  move: TopicMove,
  { segmentIds, partitions }: SharedSegments
) {
  const { state } = log
  const deadlineMs = move.changedAtMs + rewriteLimits.moveRetentionWaitMs
  const walks = Array.from(partitions, (partition): Walk => {
    const { isDeletedFrom, retentionMs } = effectiveTopicConfig(partition.topic.configs, state.configsOf(ALL_BROKERS))
    const expiringMs =
      isDeletedFrom && retentionMs >= 0 && log.nowMs() < deadlineMs ? deadlineMs - retentionMs : -Infinity
    const { residentOffset: nextOffset, logStartPosition: position } = partition
    return { partition, baseOffset: 0, nextOffset, expiringMs, position }
  })
  const take = (runs: ReadonlyArray<RunRef>, walk: Walk): void => runs.forEach((run) => addRun(walk, run, segmentIds))
  yield* walkPages({ store, state }, walks, { take })
  const found = walks.flatMap((walk) => walk.found ?? [])
  for (const ranges of Arr.chunksOf(found, rewriteLimits.moveSharedRangesPerCommand)) {
    yield* log.submit({ kind: "list-shared-ranges", ranges })
  }
  const topic = state.storedTopicById(move.topicId)?.name
  if (found.length > 0) yield* logEvent("move.shared_segments_found", { topic, partitions: found.length })
})

/** One range covers all shared runs of a partition, because a rewrite cannot skip the runs between them. */
const addRun = (walk: Walk, run: RunRef, segmentIds: ReadonlySet<Uuid>): void => {
  const { partition, position: basePosition } = walk
  walk.position += run.byteLength
  if (!segmentIds.has(run.segment.segmentId) || run.maxTimestampMs <= walk.expiringMs) return
  const { topicId } = partition.topic
  const first = { topicId, partition: partition.partition, baseOffset: run.baseOffset, basePosition }
  walk.found = { ...(walk.found ?? first), nextOffset: run.nextOffset, nextPosition: walk.position }
}
