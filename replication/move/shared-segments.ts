/**
 * Finds the live records of other topics in the segments that hold a moved topic's old copies. A segment is deleted only
 * as a whole, so a topic with unlimited retention would keep those copies forever.
 *
 * 1. One leader reads the footers of the old bucket sets' stored segments, and notes those that contain the topic.
 * 2. It reads the index pages of the other partitions in those footers, to find their runs that are still there.
 * 3. It lists these ranges in the log. The planner of moves (move-kind.ts) then rewrites them.
 *
 * The search first waits for merging, which normally empties the segments. It keeps no progress, and is repeated until
 * the move has ended. Records that retention deletes within `rewriteLimits.moveRetentionWaitMs` are not rewritten.
 */
import { Array as Arr, Effect } from "effect"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type ListedSegment } from "#core/log/format/segment-list.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type SharedRange, type TopicMove } from "#core/log/features/placement/topic-moves.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { decodeList, listReader } from "../garbage-collection/garbage-lists.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { type RewriteContext, runAll, type Step } from "../rewrite/rewrite-context.ts"
import { walkPages } from "../garbage-collection/page-walk.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { openSearch, ownCopiedMoves, readFooters, type Search } from "./old-copies.ts"

/** Segments with old copies, and the partitions of other topics that were written to them. */
interface SharedSegments {
  readonly segmentIds: Set<Uuid>
  readonly partitions: Set<PartitionState>
}

/** Returns a step that searches for those of this leader's moves that are due. */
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
interface Walk {
  readonly partition: PartitionState
  readonly baseOffset: number
  readonly nextOffset: number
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
  const first = {
    topicId: partition.topic.topicId,
    partition: partition.partition,
    baseOffset: run.baseOffset,
    basePosition
  }
  walk.found = { ...(walk.found ?? first), nextOffset: run.nextOffset, nextPosition: walk.position }
}
