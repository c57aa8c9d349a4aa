/** Makes the segment lists and garbage lists in the database agree with the recovered log. */
import { Effect } from "effect"
import { encodeSegmentList, type ListedSegment } from "#core/log/format/segment-list.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import {
  decodeList,
  deleteLists,
  forEachList,
  forEachListPage,
  foundAtMsOf,
  garbageSetOf,
  shrinkLists,
  shrunkTo
} from "../garbage-collection/garbage-lists.ts"
import { markLive } from "../garbage-collection/mark.ts"
import { type IndexUnreadable } from "../garbage-collection/page-walk.ts"
import { type SalvageParts } from "./salvage-parts.ts"

type ListParts = Pick<SalvageParts, "store" | "state" | "bucketSets">

/**
 * Deletes the segment lists that belong to the lost log entries after a hole in the log.
 *
 * A segment list is written with put-if-absent, and its key contains the sequence number of a log entry. The recovered
 * log uses those numbers again. If a list of the lost log stayed, it could block the write of a new list, whose
 * segments would then look like orphans. A list that covers entries with unpacked runs belongs to the lost log too,
 * because it names a pack whose entry is lost, instead of the pack that the recovery will write.
 *
 * The log state must end at the hole, so the recovery must not have appended an entry yet.
 */
export const deleteLostLists = Effect.fnUntraced(function* (parts: ListParts): Effect.fn.Return<void, MetadataError> {
  const { store, state, bucketSets } = parts
  const isLost = ({ throughSeq }: SegmentList): boolean =>
    throughSeq > state.seq || throughSeq >= state.unpacked.firstSeq
  const deleteLost = (lists: ReadonlyArray<SegmentList>) => deleteLists(store, lists.filter(isLost))
  for (const { name: bucketSet } of bucketSets.values())
    yield* forEachListPage(store, { shard: state.shard, bucketSet }, deleteLost)
})

/**
 * Moves segments that are live again from the garbage lists back to the segment lists.
 *
 * If the database has lost only rows of the log, its garbage lists still reflect the deletions and merges in those
 * rows. The recovered log refers to some of the listed segments again. Garbage collection would not delete them, but
 * the scrub would never check or repair their copies, because it ignores garbage.
 *
 * Only the garbage that was found after `sinceMs` is checked. The index is read only if there is such garbage.
 */
export const relistLiveGarbage = Effect.fnUntraced(function* (
  { store, state, bucketSets }: ListParts,
  sinceMs: number
): Effect.fn.Return<void, MetadataError | IndexUnreadable> {
  const { shard } = state
  const markOnce = yield* Effect.cached(markLive({ store, state }, state.timeMs))
  const residents = (yield* listResidentSegments(state)).segments
  const relist = Effect.fnUntraced(function* (bucketSet: string, garbage: SegmentList) {
    if (foundAtMsOf(garbage) <= sinceMs) return
    const marks = yield* markOnce
    const { live = [], dead = [] } = Object.groupBy(yield* decodeList(garbage), ({ segmentId }) =>
      marks.mayBeLive(segmentId) ? "live" : "dead"
    )
    if (live.length === 0) return
    // A segment that is still in memory enters a segment list with the next index flush.
    const flushed = live.filter(({ segmentId }) => !residents.has(segmentId))
    yield* addToLists(store, { shard, bucketSet, periodMs: garbage.periodMs }, flushed)
    yield* shrinkLists(store, [shrunkTo(garbage, dead)])
  })
  for (const { name } of bucketSets.values()) {
    yield* forEachListPage(store, { shard, bucketSet: garbageSetOf(name) }, (lists) =>
      Effect.forEach(lists, (list) => relist(name, list), { discard: true })
    )
  }
})

/** Writes the segments that the period's lists lack into a new list, under the lowest row number that the period has not used. */
const addToLists = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  period: Pick<SegmentList, "shard" | "bucketSet" | "periodMs">,
  segments: ReadonlyArray<ListedSegment>
): Effect.fn.Return<void, MetadataError> {
  const unlisted = new Map(segments.map((segment) => [segment.segmentId, segment]))
  let throughSeq = 1
  yield* forEachList(store, { ...period, fromMs: period.periodMs, beforeMs: period.periodMs + 1 }, (list, listed) => {
    if (list.throughSeq === throughSeq) throughSeq += 1
    for (const { segmentId } of listed) unlisted.delete(segmentId)
  })
  if (unlisted.size === 0) return
  yield* store.writeSegmentLists([encodeSegmentList({ ...period, throughSeq }, [...unlisted.values()])])
})
