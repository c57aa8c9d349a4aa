/**
 * Ends a move when no segment of its old bucket sets holds a copy of the topic's records any more.
 *
 * Garbage collection deletes those segments, but only as a whole, and the index no longer refers to the old copies. One
 * leader therefore reads the footers of the old sets' segments, stored ones and garbage, in order of creation time. It
 * stops at the first segment that contains the topic, and continues there at the next check. The time that it has
 * reached is in the `progress` table.
 *
 * Invariants:
 * - A check starts only when all segments that may hold an old copy are in segment lists.
 * - A segment enters a garbage list before it leaves its segment list, so the segment lists are read first.
 * - A segment whose footer cannot be read counts as containing the topic.
 * - Only footers are read, because the records before them may be pinned to another region.
 */
import { Array as Arr, Effect, Option } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type TopicMove } from "#core/log/state/topic-moves.ts"
import { listResidentSegments } from "#core/log/tail/list-resident-segments.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { SEGMENT_TRAILER_BYTES } from "#core/segment/segment-format.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { decodeList, garbageSetOf, listReader } from "../garbage-collection/garbage-lists.ts"
import { type TimeRange } from "../garbage-collection/time-range.ts"
import { allBucketsOf } from "../quorum/placement.ts"
import { readFooter } from "../recovery/later-outputs.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { type RewriteContext, runAll } from "../rewrite/rewrite-context.ts"
import { leadersOf } from "../rewrite/work-division.ts"

/** The search for one topic's old copies in one bucket set. */
interface Search extends Pick<RewriteContext, "store"> {
  readonly topicId: Uuid
  readonly bucketSet: string
  /** The set's buckets, starting with those in this region. */
  readonly buckets: ReadonlyArray<Bucket>
}

/** Checks this leader's moves whose records are all in place. */
export const endCleanMoves = Effect.fnUntraced(function* (context: RewriteContext) {
  const { log, directory } = context
  const leaders = leadersOf(context)
  const copied = Array.from(log.state.moves.values(), (move) => ({ ...move })).filter(
    ({ topicId, misplaced }) => misplaced.size === 0 && isOwner(directory.self, leaders, topicId)
  )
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
  yield* context.log.submit({ kind: "end-move", topicId: move.topicId, changedSeq: move.changedSeq })
})

const isClean = Effect.fnUntraced(function* (context: RewriteContext, move: TopicMove, bucketSet: string) {
  const { store, log, directory } = context
  const { topicId, changedSeq, changedAtMs } = move
  const set = context.bucketSets.get(bucketSet)
  // The region of this set has been evacuated or removed, so its buckets no longer belong to the cluster.
  if (set === undefined) return true
  const isNear = ({ region }: Bucket): number => Number(region === directory.self.region)
  const buckets = allBucketsOf(set).flatMap((name) => context.buckets.get(name) ?? [])
  const search = { store, topicId, bucketSet, buckets: buckets.sort((left, right) => isNear(right) - isNear(left)) }
  // A segment's creation time can differ from the log's time at its commit by up to the orphan horizon.
  const firstMs = (log.state.storedTopicById(topicId)?.createdAtMs ?? 0) - limits.orphanHorizonMs
  const endMs = periodOf(changedAtMs + limits.orphanHorizonMs) + limits.segmentListPeriodMs
  const name = `move/${topicId}/${changedSeq}/${bucketSet}`
  const turnEndMs = (yield* monotonicMs) + rewriteLimits.moveCheckTurnMs
  let checkedMs = periodOf(Math.max(firstMs, yield* store.progress(name)))
  while (checkedMs < endMs) {
    if ((yield* monotonicMs) > turnEndMs) return false
    const fromMs = yield* findFirstPeriod(search, { fromMs: checkedMs, beforeMs: endMs })
    const range = { fromMs, beforeMs: Math.min(fromMs + rewriteLimits.moveCheckedRangeMs, endMs) }
    checkedMs = fromMs === endMs ? endMs : yield* findFirstCopy(search, range)
    yield* store.noteProgress({ name, value: checkedMs })
    if (checkedMs < range.beforeMs) return false
  }
  return true
})

const listNamesOf = (bucketSet: string): ReadonlyArray<string> => [bucketSet, garbageSetOf(bucketSet)]

/** Returns the first period of the range that has any segment, or the end of the range. */
const findFirstPeriod = Effect.fnUntraced(function* ({ store, bucketSet }: Search, range: TimeRange) {
  const firsts = yield* Effect.forEach(listNamesOf(bucketSet), (name) =>
    listReader(store, { ...range, shard: 0, bucketSet: name, listsPerRead: 1 })
  )
  return Math.min(range.beforeMs, ...firsts.flat().map(({ periodMs }) => periodMs))
})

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
  const { topicId, bucketSet, buckets } = search
  const readRuns = (segment: ListedSegment) =>
    readFooter(buckets, segmentKey({ ...segment, bucketSet }), SEGMENT_TRAILER_BYTES).pipe(
      Effect.timeoutOption(rewriteLimits.moveCheckTurnMs),
      Effect.map(Option.getOrUndefined)
    )
  for (const some of Arr.chunksOf(segments, rewriteLimits.moveFootersAtOnce)) {
    const footers = yield* Effect.forEach(some, readRuns, { concurrency: "unbounded" })
    if (footers.some((runs) => runs?.some((run) => run.topicId === topicId) ?? true)) return true
  }
  return false
})
