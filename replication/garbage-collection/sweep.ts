/**
 * Sweeps the segments of one bucket set that were created in a time range (docs/internals/decisions/0018). A sweep moves the
 * segments that are no longer live from the segment lists to garbage lists, and deletes the garbage that is due.
 *
 * Invariants:
 * - A segment is deleted only if two scans found no reference to it: the scan that first found it to be garbage, and
 *   the scan of this sweep. A sweep never deletes garbage that it has just found.
 * - After each scan, the log state is confirmed before anything is changed.
 * - A segment leaves its segment list only when it has been read back from a garbage list. It leaves its garbage list
 *   only when every bucket of its set has confirmed the deletion.
 *
 * Every step may be interrupted, repeated, or run by two agents at once.
 */
import { Effect } from "effect"
import { encodeSegmentList, type ListedSegment } from "#core/log/format/segment-list.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  type MetadataError,
  type MetadataStore,
  type SegmentList,
  type ShrunkList
} from "#core/ports/metadata-store.ts"
import {
  type ListRange,
  forEachDecoded,
  forEachListPage,
  foundAtMsOf,
  garbageSetOf,
  readFirstPeriods,
  shrinkLists,
  shrunkTo,
  writeLists
} from "./garbage-lists.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { gcLimits } from "./limits.ts"
import { type Marker } from "./mark.ts"
import { type WalkError } from "./page-walk.ts"
import { hullOf, rangeOfPeriod, type TimeRange } from "./time-range.ts"

export interface Sweep<E> {
  readonly store: MetadataStore["Service"]
  readonly shard: number
  readonly bucketSet: string
  readonly marker: Marker
  /** Confirms that the database has the log entries on which the marker relied, and returns the database's time. */
  readonly confirm: Effect.Effect<number, E>
  /** Receives each new garbage list before it is written. */
  readonly onFound?: (garbage: ReadonlyArray<SegmentList>) => Effect.Effect<void, E>
  /** Without this part, the sweep does not read the garbage lists. */
  readonly deleter?: Deleter<E> | undefined
}

export interface Deleter<E> {
  readonly isDue: (foundAtMs: number) => boolean
  /** Receives the garbage lists that are not due. */
  readonly onWaiting?: ((garbage: ReadonlyArray<SegmentList>) => Effect.Effect<void, E>) | undefined
  /** Deletes the segments from the buckets. Returns false if some of them may still exist. */
  readonly delete: (segments: ReadonlyArray<ListedSegment>) => Effect.Effect<boolean, E>
}

export interface Swept {
  /** The time range with listed segments that need another sweep, usually because the marker does not cover them yet. */
  unfinished: TimeRange | undefined
  /** True if some of the garbage that is due needs another sweep. */
  hasDueLeft: boolean
}

export const sweepRange = Effect.fnUntraced(function* <E>(
  sweep: Sweep<E>,
  range: TimeRange
): Effect.fn.Return<Swept, E | WalkError> {
  const { store, shard, bucketSet, deleter } = sweep
  const read = (some: ListRange & TimeRange) => readFirstPeriods(store, some, gcLimits.gcSweepSegments)
  const swept: Swept = { unfinished: undefined, hasDueLeft: false }
  for (let { fromMs } = range; fromMs < range.beforeMs;) {
    const listed = yield* read({ shard, bucketSet, fromMs, beforeMs: range.beforeMs })
    const ofGarbage = { shard, bucketSet: garbageSetOf(bucketSet), fromMs, beforeMs: listed.beforeMs }
    const { lists: garbage, beforeMs } = deleter === undefined ? { ...listed, lists: [] } : yield* read(ofGarbage)
    const { due = [], waiting = [] } = Object.groupBy(garbage, (list) =>
      deleter!.isDue(foundAtMsOf(list)) ? "due" : "waiting"
    )
    if (waiting.length > 0 && deleter?.onWaiting !== undefined) yield* deleter.onWaiting(waiting)
    yield* sweepBatch(sweep, { lists: listed.lists.filter(({ periodMs }) => periodMs < beforeMs), due }, swept)
    fromMs = beforeMs
  }
  return swept
})

interface Split {
  readonly list: SegmentList
  /** The list without the dead segments. */
  readonly shrunk: ShrunkList
  readonly dead: ReadonlyArray<ListedSegment>
}

const sweepBatch = Effect.fnUntraced(function* <E>(
  sweep: Sweep<E>,
  batch: { readonly lists: ReadonlyArray<SegmentList>; readonly due: ReadonlyArray<SegmentList> },
  swept: Swept
): Effect.fn.Return<void, E | WalkError> {
  const { store, marker, deleter } = sweep
  const postpone = ({ periodMs }: SegmentList): void => {
    swept.unfinished = hullOf(swept.unfinished, rangeOfPeriod(periodMs))
  }
  const decoded = new Map<SegmentList, ReadonlyArray<ListedSegment>>()
  const unreferenced = new Map<Uuid, ListedSegment>()
  /** Adds the segments that the marker covers to `unreferenced`. Returns false if it does not cover all of them. */
  const addCandidates = (list: SegmentList, segments: ReadonlyArray<ListedSegment>): boolean => {
    const covered = segments.filter(({ createdAtMs }) => createdAtMs < marker.pendingFromMs)
    decoded.set(list, segments)
    for (const segment of covered) unreferenced.set(segment.segmentId, segment)
    return covered.length === segments.length
  }
  const { indexed = [], later = [] } = Object.groupBy(batch.lists, ({ throughSeq }) =>
    throughSeq <= marker.indexedSeq ? "indexed" : "later"
  )
  later.forEach(postpone)
  yield* forEachDecoded(indexed, (list, segments) => {
    if (!addCandidates(list, segments)) postpone(list)
  })
  yield* forEachDecoded(batch.due, (list, segments) => {
    if (!addCandidates(list, segments)) swept.hasDueLeft = true
  })
  yield* marker.removeLive(unreferenced)
  if (unreferenced.size === 0) return
  const nowMs = yield* sweep.confirm
  const splitAll = (lists: ReadonlyArray<SegmentList>) => splitLists(lists, decoded, unreferenced)
  for (const { list } of yield* moveToGarbage(sweep, yield* splitAll(indexed), Math.ceil(nowMs))) postpone(list)
  const due = yield* splitAll(batch.due)
  if (due.length === 0) return
  if (yield* deleter!.delete(distinctDead(due))) yield* shrinkSplits(store, due)
  else swept.hasDueLeft = true
})

/** Returns the lists that contain unreferenced segments. */
const splitLists = Effect.fnUntraced(function* (
  lists: ReadonlyArray<SegmentList>,
  decoded: ReadonlyMap<SegmentList, ReadonlyArray<ListedSegment>>,
  unreferenced: ReadonlyMap<Uuid, ListedSegment>
): Effect.fn.Return<ReadonlyArray<Split>> {
  const splits: Array<Split> = []
  const yieldAfter = makeYielder(gcLimits.gcSliceItems)
  for (const list of lists) {
    const { staying = [], dead = [] } = Object.groupBy(decoded.get(list)!, ({ segmentId }) =>
      unreferenced.has(segmentId) ? "dead" : "staying"
    )
    if (dead.length > 0) splits.push({ list, shrunk: shrunkTo(list, staying), dead })
    yield* yieldAfter(list.segmentCount)
  }
  return splits
})

/**
 * Writes one garbage list for each period, and shrinks the segment lists. Returns the splits that could not be moved,
 * because their period already had a different garbage list with the same timestamp.
 */
const moveToGarbage = Effect.fnUntraced(function* <E>(
  { store, shard, bucketSet: name, onFound }: Sweep<E>,
  splits: ReadonlyArray<Split>,
  foundAtMs: number
): Effect.fn.Return<ReadonlyArray<Split>, E | MetadataError> {
  if (splits.length === 0) return []
  const bucketSet = garbageSetOf(name)
  const garbage = new Map<number, SegmentList>()
  const yieldAfter = makeYielder(gcLimits.gcSliceItems)
  for (const [periodMs, ofPeriod] of Map.groupBy(splits, ({ list }) => list.periodMs)) {
    const list = encodeSegmentList({ shard, bucketSet, periodMs, throughSeq: foundAtMs }, distinctDead(ofPeriod))
    garbage.set(periodMs, list)
    yield* yieldAfter(list.segmentCount)
  }
  if (onFound !== undefined) yield* onFound([...garbage.values()])
  yield* writeLists(store, [...garbage.values()])
  const stored = new Set<number>()
  const compare = ({ periodMs, list }: SegmentList): void => {
    const written = garbage.get(periodMs)
    if (written !== undefined && Buffer.compare(written.list, list) === 0) stored.add(periodMs)
  }
  const range = { shard, bucketSet, fromMs: splits[0]!.list.periodMs, beforeMs: splits.at(-1)!.list.periodMs + 1 }
  yield* forEachListPage(store, range, (lists) => Effect.sync(() => lists.forEach(compare)))
  const { moved = [], unmoved = [] } = Object.groupBy(splits, ({ list }) =>
    stored.has(list.periodMs) ? "moved" : "unmoved"
  )
  yield* shrinkSplits(store, moved)
  return unmoved
})

/** A pack can be in the lists of two windows. */
const distinctDead = (splits: ReadonlyArray<Split>): ReadonlyArray<ListedSegment> => [
  ...new Map(splits.flatMap(({ dead }) => dead).map((segment) => [segment.segmentId, segment])).values()
]

const shrinkSplits = (store: MetadataStore["Service"], splits: ReadonlyArray<Split>) =>
  shrinkLists(
    store,
    splits.map(({ shrunk }) => shrunk)
  )
