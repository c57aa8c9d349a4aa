/** Proves that the archive would rebuild a database, by comparing a view of it with that database at the same row. */
import { Effect } from "effect"
import { checkpointSlices } from "#core/log/checkpoint/checkpoint.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { readPageRanges } from "#core/log/tail/bulk-pages.ts"
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type IndexPage, type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"
import { decodeList, forEachListPage } from "../garbage-collection/garbage-lists.ts"
import { forEachLiveSegment } from "../garbage-collection/mark.ts"
import { forEachPage } from "./layers.ts"
import { neededPagesOf } from "./page-ranges.ts"

export interface Database {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
}

export interface Comparison {
  /** The numbers of index pages and segment lists that were compared. */
  pages: number
  lists: number
  /** The first differences. */
  readonly differences: Array<string>
}

const DIFFERENCES_MAX = 20
/** Further unlisted segments are reported even if they are unused. */
const PURGED_SEGMENTS_MAX = 1_000_000

/**
 * The live database may change during the comparison, but its log state must not. A page that it has deleted since is
 * not compared, and a list that it has shortened must be contained in the rebuilt list.
 *
 * Below format level 4, a deletion purges its topic at once, even during an index flush. The live lists may then have its
 * segments, but a replay of that flush omits them. Lists do not name topics, so any segment of that flush is a
 * difference only if it is still in use.
 */
export const compareDatabases = Effect.fnUntraced(function* (
  live: Database,
  rebuilt: Database,
  bucketSets: ReadonlyArray<string>
): Effect.fn.Return<Comparison, MetadataError> {
  assert(live.state.seq === rebuilt.state.seq, "both log states must be at the same row")
  const result: Comparison = { pages: 0, lists: 0, differences: [] }
  const differs = (what: string): void =>
    void (result.differences.length < DIFFERENCES_MAX && result.differences.push(what))
  if (!(yield* encodeState(live)).equals(yield* encodeState(rebuilt))) differs("the log states differ")
  const comparePages = Effect.fnUntraced(function* (pages: ReadonlyArray<IndexPage>, range: PartitionRange) {
    if (pages.length === 0) return
    const { topicId, partition, baseOffset } = range
    const offsets = { fromOffset: Math.max(baseOffset, pages[0]!.baseOffset), toOffset: pages.at(-1)!.nextOffset }
    const query = { topicId, partition, ...offsets, pagesMax: Number.MAX_SAFE_INTEGER }
    const [copies] = yield* readPageRanges(rebuilt.store, [query])
    const byOffset = new Map(copies!.map((copy) => [copy.baseOffset, copy.page]))
    for (const page of pages) {
      const copy = byOffset.get(page.baseOffset)
      if (copy === undefined || Buffer.compare(copy, page.page) !== 0)
        differs(`index page ${topicId}/${partition}/${page.baseOffset} ${copy ? "differs" : "is missing"}`)
    }
    result.pages += pages.length
  })
  yield* forEachPage(live.store, neededPagesOf(live.state), comparePages)
  const purgeSeqs = new Set(live.state.deletedTopicIds.values())
  const flushSeqs = new Set<number>()
  const unlisted = new Map<Uuid, number>()
  const reportUnlisted = (segmentId: Uuid): void => differs(`segment ${segmentId} is in no list`)
  for (const bucketSet of bucketSets) {
    const compare = Effect.fnUntraced(function* (all: ReadonlyArray<SegmentList>) {
      const lists = all.filter(({ throughSeq }) => throughSeq <= live.state.indexedSeq)
      for (const [segmentId, throughSeq] of yield* findUnlisted(lists, rebuilt)) {
        if (unlisted.size < PURGED_SEGMENTS_MAX) unlisted.set(segmentId, throughSeq)
        else reportUnlisted(segmentId)
      }
      for (const { throughSeq } of lists) flushSeqs.add(throughSeq)
      result.lists += lists.length
    })
    yield* forEachListPage(live.store, { shard: live.state.shard, bucketSet }, compare)
  }
  const flushedAtPurge = lastBeforeEach(purgeSeqs, flushSeqs)
  const maybePurged = new Set<Uuid>()
  for (const [segmentId, throughSeq] of unlisted) {
    if (flushedAtPurge.has(throughSeq)) maybePurged.add(segmentId)
    else reportUnlisted(segmentId)
  }
  if (maybePurged.size === 0) return result
  yield* forEachLiveSegment(rebuilt, (segmentId) => {
    if (maybePurged.delete(segmentId)) reportUnlisted(segmentId)
  }).pipe(Effect.catchTag("IndexUnreadable", ({ message }) => Effect.sync(() => differs(message))))
  return result
})

/** The entry that completes a flush ends the next window, so a purge affects only the last window that ends before it. */
const lastBeforeEach = (purgeSeqs: ReadonlySet<number>, flushSeqs: ReadonlySet<number>): ReadonlySet<number> => {
  const seqs = Float64Array.from(new Set([...flushSeqs, ...purgeSeqs])).sort()
  return new Set(seqs.filter((_, index) => purgeSeqs.has(seqs[index + 1] ?? -1)))
}

const encodeState = ({ state }: Database): Effect.Effect<Buffer> =>
  Effect.map(inSlices(checkpointSlices(state)), ({ chunks }) => Buffer.concat(chunks))

/** Returns the segments of these lists that the database does not list, each with the seq of its list. */
const findUnlisted = Effect.fnUntraced(function* (lists: ReadonlyArray<SegmentList>, { store }: Database) {
  const unlisted = new Map<Uuid, number>()
  if (lists.length === 0) return unlisted
  for (const list of lists)
    for (const { segmentId } of yield* decodeList(list)) unlisted.set(segmentId, list.throughSeq)
  const { shard, bucketSet, periodMs: fromMs } = lists[0]!
  const remove = Effect.fnUntraced(function* (copies: ReadonlyArray<SegmentList>) {
    for (const copy of copies) for (const { segmentId } of yield* decodeList(copy)) unlisted.delete(segmentId)
  })
  yield* forEachListPage(store, { shard, bucketSet, fromMs, beforeMs: lists.at(-1)!.periodMs + 1 }, remove)
  return unlisted
})
