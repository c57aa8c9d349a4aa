/**
 * Remembers where the records of a move came from, for as long as their old copies exist.
 *
 * A segment does not contain the offsets of its batches, and the index pages that a move supersedes are soon deleted.
 * Before the swap, the plan's input runs are therefore stored as index pages under separate keys (`oldCopyPageKeysOf`).
 * If the move's target is lost, `meridian region abandon` restores the records from those runs.
 *
 * Invariant: a run in these pages once held the offsets that it states. The pages keep no segment from garbage
 * collection, and they may have holes or overlap.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { oldCopyPageKeysOf } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { deletePagesBefore, readPageRanges, writePages } from "#core/log/tail/bulk-pages.ts"
import { isLocalSet } from "#core/model/topic-placement.ts"
import { type IndexPage, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { runsOfPage, walkPages } from "#replication/garbage-collection/page-walk.ts"
import { decodeIfValid, inputRangesOf } from "../stored-runs.ts"
import { type OffsetRange, type TopicPartition } from "#core/log/format/partition.ts"
import { type MoveVersion } from "#core/log/features/placement/topic-moves.ts"

type Store = MetadataStore["Service"]

/** Limits the pages of earlier moves that are in memory. */
const PARTITIONS_AT_ONCE = 256

/** Stores the inputs of a sealed move into a local set. Other sets survive the loss of a region. */
export const recordOldCopies = Effect.fnUntraced(function* (
  store: Store,
  state: LogState,
  { planId, plan }: OpenRewrite
): Effect.fn.Return<void, MetadataError> {
  if (!isLocalSet(plan.bucketSet)) return
  const inputs = inputRangesOf(state, plan).map((range) => ({ ...range, runs: new Array<RunRef>() }))
  const walk = walkPages({ store, state }, inputs, { take: (runs, input) => void input.runs.push(...runs) })
  // A damaged page must not prevent the swap that replaces it.
  yield* Effect.catchTag(walk, "IndexUnreadable", () => Effect.void)
  // If another leader has swapped the plan, the walk may have read its outputs.
  if (!state.rewrites.open.some((rewrite) => rewrite.planId === planId)) return
  const moved = inputs.flatMap(({ partition, runs }) => {
    const live = runs.filter(({ nextOffset }) => nextOffset > partition.logStartOffset)
    const keys = oldCopyPageKeysOf(partition.topic.topicId, partition.partition)
    return live.some(({ segment }) => segment.bucketSet !== plan.bucketSet) ? [{ keys, runs: live }] : []
  })
  for (const some of chunksOf(moved, PARTITIONS_AT_ONCE)) yield* storeRuns(store, some)
})

interface MovedRuns {
  readonly keys: ReadonlyArray<TopicPartition>
  readonly runs: ReadonlyArray<RunRef>
}

/**
 * Stores the runs of each partition under a key that no earlier move uses for these offsets. If all keys are in use,
 * the runs replace those of the oldest move.
 */
export const storeRuns = Effect.fnUntraced(function* (store: Store, moved: ReadonlyArray<MovedRuns>) {
  const ranges = moved.flatMap(({ keys, runs }) =>
    // The first page of a result may end before the range.
    keys.map((key) => ({ ...key, fromOffset: runs[0]!.baseOffset, toOffset: runs.at(-1)!.nextOffset, pagesMax: 2 }))
  )
  const lists = yield* readPageRanges(store, ranges)
  const overlaps = lists.map((list, index) => list.find(({ nextOffset }) => nextOffset > ranges[index]!.fromOffset))
  const pages: Array<IndexPage> = []
  for (const { keys, runs } of moved) {
    const { key, isInUse } = chooseKey({ keys, runs }, overlaps.splice(0, keys.length))
    if (isInUse) yield* removeRuns(store, key, { baseOffset: runs[0]!.baseOffset, nextOffset: runs.at(-1)!.nextOffset })
    pages.push(...pagesOf(key, runs))
  }
  yield* writePages(store, pages)
})

/**
 * The store deletes whole pages, so their runs outside the range are written again. They may be the only old runs of
 * their offsets.
 */
const removeRuns = Effect.fnUntraced(function* (
  store: Store,
  key: TopicPartition,
  { baseOffset, nextOffset }: OffsetRange
): Effect.fn.Return<void, MetadataError> {
  const edges = [baseOffset, nextOffset - 1].map((at) => ({ ...key, fromOffset: at, toOffset: at + 1, pagesMax: 1 }))
  const [first = [], last = []] = yield* readPageRanges(store, edges)
  const before = first.flatMap(runsOfPage).filter((run) => run.nextOffset <= baseOffset)
  const after = last.flatMap(runsOfPage).filter((run) => run.baseOffset >= nextOffset)
  yield* store.cutIndexPages({ ...key, offset: baseOffset, toOffset: nextOffset })
  yield* writePages(store, [...pagesOf(key, before), ...pagesOf(key, after)])
})

/** `overlaps` has the first page under each key that overlaps the runs. */
const chooseKey = ({ keys, runs }: MovedRuns, overlaps: ReadonlyArray<IndexPage | undefined>) => {
  // An earlier attempt at the same plan may have written some of the pages.
  const isOwn = (stored: IndexPage | undefined): boolean =>
    stored !== undefined && pagesOf(stored, runs).some(({ page }) => Buffer.compare(page, stored.page) === 0)
  // If retention has removed runs since that attempt, its pages have other bounds, and must be replaced.
  const isOutdated = (stored: IndexPage | undefined): boolean => {
    const all = stored === undefined ? [] : runsOfPage(stored)
    const { segment, baseOffset } = runs[0]!
    return all.some((run) => run.baseOffset === baseOffset && run.segment.segmentId === segment.segmentId)
  }
  if (overlaps.some(isOwn)) return { key: keys[overlaps.findIndex(isOwn)]!, isInUse: false }
  if (overlaps.some(isOutdated)) return { key: keys[overlaps.findIndex(isOutdated)]!, isInUse: true }
  if (overlaps.includes(undefined)) return { key: keys[overlaps.indexOf(undefined)]!, isInUse: false }
  const times = overlaps.map((stored) => decodeIfValid(stored!)?.runs.run(0).segment.createdAtMs ?? 0)
  return { key: keys[times.indexOf(Math.min(...times))]!, isInUse: true }
}

const pagesOf = ({ topicId, partition }: TopicPartition, runs: ReadonlyArray<RunRef>): Array<IndexPage> => {
  const all = { topicId, partition, position: 0, runCount: runs.length, run: (at: number) => runs[at]! }
  const pages: Array<IndexPage> = []
  for (let first = 0; first < runs.length;) {
    const { page, runCount } = encodeIndexPage(all, first)
    pages.push(page)
    first += runCount
  }
  return pages
}

/**
 * Returns the old runs within the offsets of one run, sorted by base offset, then the longest and newest first. An old run
 * may start before the run if those offsets are deleted, because a rewrite omits them.
 */
export const readOldRuns = Effect.fnUntraced(function* (
  store: Pick<Store, "readIndexPages">,
  { topic, partition, logStartOffset }: PartitionState,
  { baseOffset, nextOffset }: OffsetRange
): Effect.fn.Return<ReadonlyArray<RunRef>, MetadataError> {
  // Every page has an offset, so this limit omits none. The first page of a result may end before the range.
  const range = { fromOffset: baseOffset, toOffset: nextOffset, pagesMax: nextOffset - baseOffset + 1 }
  const ranges = oldCopyPageKeysOf(topic.topicId, partition).map((key) => ({ ...key, ...range }))
  return (yield* readPageRanges(store, ranges))
    .flat()
    .flatMap(runsOfPage)
    .filter((run) => run.nextOffset > baseOffset && run.nextOffset <= nextOffset)
    .filter((run) => run.baseOffset >= baseOffset || baseOffset <= logStartOffset)
    .sort(
      (left, right) =>
        left.baseOffset - right.baseOffset ||
        right.nextOffset - left.nextOffset ||
        right.segment.createdAtMs - left.segment.createdAtMs
    )
})

/** Deletes the pages of a move whose old copies are gone, unless the move has changed since that was checked. */
export const forgetOldCopies = (
  store: Store,
  state: LogState,
  { topicId, changedSeq }: MoveVersion
): Effect.Effect<void, MetadataError> => {
  if (state.moves.get(topicId)?.changedSeq !== changedSeq) return Effect.void
  const ends = state
    .storedTopicById(topicId)!
    .partitions.flatMap(({ partition, highWatermark: offset }) =>
      oldCopyPageKeysOf(topicId, partition).map((key) => ({ ...key, offset }))
    )
  return deletePagesBefore(store, ends)
}
