/**
 * Ends a move when no segment of its old bucket sets holds a copy of the topic's records any more.
 *
 * Garbage collection deletes those segments, but only as a whole, and the index no longer refers to the old copies. One
 * leader therefore reads the footers of the old sets' segments, stored ones and garbage, in order of creation time. It
 * stops at the first segment that contains the topic, and continues there at the next check. The time that it has
 * reached is in the `progress` table.
 *
 * A segment that also holds live records of other topics becomes garbage after the eraser has found it (../erasure).
 *
 * Invariants:
 * - A check starts only when all segments that may hold an old copy are in segment lists.
 * - A segment enters a garbage list before it leaves its segment list, so the segment lists are read first.
 * - A segment whose footer cannot be read counts as containing the topic.
 */
import { Array as Arr, Effect } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type TopicMove } from "#core/log/features/placement/topic-moves.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import {
  decodeList,
  garbageSetOf,
  listReader,
  readFirstPeriodMs
} from "#replication/garbage-collection/garbage-lists.ts"
import { type TimeRange } from "#replication/garbage-collection/time-range.ts"
import { rewriteLimits } from "../limits.ts"
import { readFooters } from "../read-footers.ts"
import { type RewriteContext, runAll } from "../rewrite-context.ts"
import { leadersOf } from "../work-division.ts"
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
  for (const some of Arr.chunksOf(segments, rewriteLimits.footersAtOnce)) {
    const footers = yield* readFooters(search, search.bucketSet, some)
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
  const { store, log } = context
  if (context.bucketSets.get(bucketSet) === undefined) return undefined
  // A segment's creation time can differ from the log's time at its commit by up to the orphan horizon.
  const firstMs = (log.state.storedTopicById(topicId)?.createdAtMs ?? 0) - limits.orphanHorizonMs
  const beforeMs = periodOf(changedAtMs + limits.orphanHorizonMs) + limits.segmentListPeriodMs
  // This row of the `progress` table has the time up to which the old copies are known to be deleted.
  const progressName = `move/${topicId}/${changedSeq}/${bucketSet}`
  const fromMs = periodOf(Math.max(firstMs, yield* store.progress(progressName)))
  return { ...context, topicId, bucketSet, progressName, fromMs, beforeMs }
})
