/**
 * Ends a move when no segment of its old bucket sets holds a copy of the topic's records any more.
 *
 * Garbage collection deletes those segments, but only as a whole, and the index no longer refers to the old copies. One
 * leader therefore reads the footers of the old sets' segments, stored ones and garbage, in order of creation time. It
 * stops at the first segment that contains the topic, and continues there at the next check. The time that it has
 * reached is in the `progress` table.
 *
 * A segment that also holds live records of other topics becomes garbage after shared-segments.ts has found it.
 *
 * Invariants:
 * - A check starts only when all segments that may hold an old copy are in segment lists.
 * - A segment enters a garbage list before it leaves its segment list, so the segment lists are read first.
 * - A segment whose footer cannot be read counts as containing the topic.
 */
import { Array as Arr, Effect } from "effect"
import { type ListedSegment } from "#core/log/format/segment-list.ts"
import { type TopicMove } from "#core/log/features/placement/topic-moves.ts"
import { listResidentSegments } from "#core/log/tail/list-resident-segments.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { decodeList, garbageSetOf, listReader } from "../garbage-collection/garbage-lists.ts"
import { type TimeRange } from "../garbage-collection/time-range.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { type RewriteContext, runAll } from "../rewrite/rewrite-context.ts"
import { forgetOldCopies } from "./old-copy-pages.ts"
import { openSearch, ownCopiedMoves, readFooters, type Search } from "./old-copy-search.ts"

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
  for (const some of Arr.chunksOf(segments, rewriteLimits.moveFootersAtOnce)) {
    const footers = yield* readFooters(search, some)
    if (footers.some((runs) => runs?.some((run) => run.topicId === search.topicId) ?? true)) return true
  }
  return false
})
