/**
 * A garbage list holds segments that were once live, that nothing refers to any more, and that are waiting to be
 * deleted.
 *
 * Garbage lists are stored as segment lists (core/log/format/segment-list.ts) under the bucket set name `garbage/SET`.
 * In a garbage list, the field `throughSeq` holds the time at which the garbage was found, by the database's clock.
 *
 * Invariant: a segment enters a garbage list before it leaves its segment list. A reader that reads the segment lists
 * first and the garbage lists second therefore finds the segment in one of them, until the segment is deleted.
 */
import { Effect } from "effect"
import { decodeSegmentList, encodeSegmentList, type ListedSegment } from "#core/log/format/segment-list.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { logLimits } from "#core/log/limits.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  MetadataError,
  type MetadataStore,
  type SegmentList,
  type SegmentListQuery,
  type ShrunkList
} from "#core/ports/metadata-store.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { gcLimits } from "./limits.ts"

type Store = MetadataStore["Service"]

/** The name cannot collide with a real bucket set, because those names contain no slash. */
export const garbageSetOf = (bucketSet: string): string => `garbage/${bucketSet}`

export const foundAtMsOf = (garbage: SegmentList): number => garbage.throughSeq

export interface ListRange {
  readonly shard: number
  readonly bucketSet: string
  readonly fromMs?: number
  readonly beforeMs?: number | undefined
  /** By default, the number of lists in a read depends on the length of the previous lists. */
  readonly listsPerRead?: number
}

/** Returns an effect that reads the range's next page of lists each time it runs. An empty page ends the range. */
export const listReader = (
  store: Store,
  { shard, bucketSet, fromMs = 0, beforeMs = Number.MAX_SAFE_INTEGER, listsPerRead }: ListRange
): Effect.Effect<ReadonlyArray<SegmentList>, MetadataError> => {
  let query: SegmentListQuery = { shard, bucketSet, fromMs, beforeMs, limit: listsPerRead ?? gcLimits.gcListsPerRead }
  return Effect.map(
    Effect.suspend(() => store.segmentLists(query)),
    (lists) => {
      const last = lists.at(-1)
      if (last === undefined) return lists
      const segments = sumOf(lists, ({ segmentCount }) => segmentCount)
      const fitting = Math.ceil((lists.length * gcLimits.gcSweepSegments) / Math.max(1, segments))
      const limit = listsPerRead ?? Math.min(fitting, portLimits.segmentListsPerRead)
      query = { ...query, limit, after: { periodMs: last.periodMs, throughSeq: last.throughSeq } }
      return lists
    }
  )
}

/** Returns the first period of the range in which one of the sets has a list, or Infinity if there is none. */
export const readFirstPeriodMs = Effect.fnUntraced(function* (
  { store, shard }: { readonly store: Store; readonly shard: number },
  bucketSets: ReadonlyArray<string>,
  range: Pick<ListRange, "fromMs" | "beforeMs"> = {}
): Effect.fn.Return<number, MetadataError> {
  const read = (bucketSet: string) => listReader(store, { ...range, shard, bucketSet, listsPerRead: 1 })
  return Math.min(...(yield* Effect.forEach(bucketSets, read)).flat().map(({ periodMs }) => periodMs))
})

/** Calls `take` with the lists in order, one page of lists at a time. `take` may shrink the lists. */
export const forEachListPage = Effect.fnUntraced(function* <E>(
  store: Store,
  range: ListRange,
  take: (lists: ReadonlyArray<SegmentList>) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | MetadataError> {
  const next = listReader(store, range)
  for (let lists = yield* next; lists.length > 0; lists = yield* next) yield* take(lists)
})

export const forEachList = (
  store: Store,
  range: ListRange,
  take: Parameters<typeof forEachDecoded>[1]
): Effect.Effect<void, MetadataError> => forEachListPage(store, range, (lists) => forEachDecoded(lists, take))

/**
 * Reads the lists of the range's first periods. After `segmentsMax` segments, it stops at the next period, whose start it
 * returns as `beforeMs`.
 */
export const readFirstPeriods = Effect.fnUntraced(function* <Range extends ListRange>(
  store: Store,
  range: Range,
  segmentsMax: number
) {
  const next = listReader(store, range)
  const lists: Array<SegmentList> = []
  let segments = 0
  for (let page = yield* next; page.length > 0; page = yield* next) {
    for (const list of page) {
      if (segments >= segmentsMax && list.periodMs > lists.at(-1)!.periodMs) return { lists, beforeMs: list.periodMs }
      lists.push(list)
      segments += list.segmentCount
    }
  }
  return { lists, beforeMs: range.beforeMs as Range["beforeMs"] }
})

/** Reads the ids of all segments in the garbage lists of the range's bucket set. */
export const readGarbageIds = Effect.fnUntraced(function* (
  store: Store,
  range: ListRange
): Effect.fn.Return<ReadonlySet<Uuid>, MetadataError> {
  const garbage = new Set<Uuid>()
  yield* forEachList(store, { ...range, bucketSet: garbageSetOf(range.bucketSet) }, (_, segments) => {
    for (const { segmentId } of segments) garbage.add(segmentId)
  })
  return garbage
})

/** Writes any number of lists with put-if-absent. */
export const writeLists = (store: Store, lists: ReadonlyArray<SegmentList>): Effect.Effect<void, MetadataError> =>
  inCalls(lists, (some) => store.writeSegmentLists(some))

/** Applies any number of changes. */
export const shrinkLists = (store: Store, changes: ReadonlyArray<ShrunkList>): Effect.Effect<void, MetadataError> =>
  inCalls(changes, (some) => store.shrinkSegmentLists(some))

/** Returns the change that reduces the list to the segments in `staying`, unless the list has changed since it was read. */
export const shrunkTo = (list: SegmentList, staying: ReadonlyArray<ListedSegment>): ShrunkList => ({
  ...encodeSegmentList(list, staying),
  countBefore: list.segmentCount
})

/** Deletes those of the lists that have not changed since they were read. */
export const deleteLists = (store: Store, lists: ReadonlyArray<SegmentList>): Effect.Effect<void, MetadataError> =>
  shrinkLists(
    store,
    lists.map((list) => shrunkTo(list, []))
  )

/** Divides the rows into calls of limited size, and makes several calls at once. */
const inCalls = <Row extends SegmentList>(
  rows: ReadonlyArray<Row>,
  call: (some: ReadonlyArray<Row>) => Effect.Effect<void, MetadataError>
): Effect.Effect<void, MetadataError> => {
  const bounds = { size: logLimits.segmentListBytesPerWrite, itemsMax: portLimits.segmentListsPerWrite }
  const calls = sizedGroupsOf(rows, ({ list }) => list.length, bounds)
  return Effect.forEach(calls, call, { concurrency: gcLimits.gcCallsInFlight, discard: true })
}

/** Decodes the lists, and lets other work run in between. */
export const forEachDecoded = Effect.fnUntraced(function* (
  lists: ReadonlyArray<SegmentList>,
  take: (list: SegmentList, segments: ReadonlyArray<ListedSegment>) => void
): Effect.fn.Return<void, MetadataError> {
  const yieldAfter = makeYielder(gcLimits.gcSliceItems)
  for (const list of lists) {
    take(list, yield* decodeList(list))
    yield* yieldAfter(list.segmentCount)
  }
})

/** Decodes a list. A damaged list is reported as a database error. */
export const decodeList = (list: SegmentList): Effect.Effect<ReadonlyArray<ListedSegment>, MetadataError> =>
  Effect.try({
    try: () => decodeSegmentList(list),
    catch: (error) => {
      if (!(error instanceof EntryError)) throw error
      const { bucketSet, periodMs, throughSeq } = list
      const cause = new Error(`the list of ${bucketSet} ${periodMs} ${throughSeq}: ${error.message}`)
      return new MetadataError({ reason: "Corrupt", outcome: "definite", operation: "segmentLists", cause })
    }
  })
