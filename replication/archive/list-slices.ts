/**
 * Copies the segment lists and garbage lists, in *slices* of creation time: whole days, then the whole hours of the
 * newest day, and then the time for which lists can still be added.
 *
 * A base reads only the slices that the previous base does not have. Garbage collection also changes older slices, so
 * those are checked twice within `storage.free.delay.ms`. An outdated slice lists garbage as live, like the lists of a
 * backup, and that garbage still exists.
 */
import { Effect } from "effect"
import { byteArray, list, number, record, text, type ValueOf } from "#core/log/format/field.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import { forEachListPage, garbageSetOf, readFirstPeriodMs } from "#replication/garbage-collection/garbage-lists.ts"
import { ALL_TIME, type TimeRange } from "../garbage-collection/time-range.ts"
import { type ArchiveUnavailable } from "./archive-buckets.ts"
import { PARTS, type Table, TableWriter, type WritePart } from "./parts.ts"

const SLICE = record({ fromMs: number("slice's start"), beforeMs: number("slice's end"), parts: PARTS })
export type Slice = ValueOf<typeof SLICE>
export const SLICES = list("slices", 3, SLICE)

export const LISTS: Table<SegmentList> = {
  rows: list(
    "segment lists",
    6,
    record<SegmentList>({
      shard: number("shard"),
      bucketSet: text("bucket set"),
      periodMs: number("period"),
      throughSeq: number("list's seq"),
      segmentCount: number("segment count"),
      list: byteArray("list")
    })
  ),
  bytesOf: (row) => row.list.length + 32
}

export interface SliceParts {
  readonly store: MetadataStore["Service"]
  readonly shard: number
  readonly bucketSets: ReadonlyArray<string>
  readonly writePart: WritePart
}

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** The lists must be complete up to `closedThroughMs` at the checkpoint, whose `indexedSeq` is given. */
export const writeSlices = Effect.fnUntraced(function* (
  parts: SliceParts,
  at: Pick<LogState, "indexedSeq"> & { readonly closedThroughMs: number },
  reusable: ReadonlyArray<Slice>
): Effect.fn.Return<ReadonlyArray<Slice>, MetadataError | ArchiveUnavailable> {
  const known = new Map(reusable.map((slice) => [slice.fromMs, slice]))
  const slices: Array<Slice> = []
  const oldestMs = yield* readFirstPeriodMs(parts, parts.bucketSets)
  for (const range of sliceRangesOf(oldestMs, at.closedThroughMs)) {
    const isOpen = range.beforeMs === ALL_TIME.beforeMs
    const slice = known.get(range.fromMs)
    if (!isOpen && slice?.beforeMs === range.beforeMs) slices.push(slice)
    else slices.push(yield* writeSlice(parts, range, at.indexedSeq))
  }
  return slices
})

export const sliceRangesOf = (oldestMs: number, closedThroughMs: number): ReadonlyArray<TimeRange> => {
  const starts = [0]
  for (let atMs = oldestMs - (oldestMs % HOUR_MS); ;) {
    const nextDayMs = atMs - (atMs % DAY_MS) + DAY_MS
    atMs = nextDayMs <= closedThroughMs ? nextDayMs : atMs + HOUR_MS
    if (!(atMs <= closedThroughMs)) break
    starts.push(atMs)
  }
  return starts.map((fromMs, index) => ({ fromMs, beforeMs: starts[index + 1] ?? ALL_TIME.beforeMs }))
}

/** The set without a name has the marker which shows that the lists are complete. */
const writeSlice = Effect.fnUntraced(function* (parts: SliceParts, range: TimeRange, indexedSeq: number) {
  const { store, shard, bucketSets, writePart } = parts
  const writer = new TableWriter(LISTS, writePart, range.beforeMs === ALL_TIME.beforeMs ? "transient" : "lasting")
  // A replay writes the lists of later windows itself.
  for (const bucketSet of ["", ...bucketSets]) {
    yield* forEachListPage(store, { ...range, shard, bucketSet }, (lists) =>
      writer.add(lists.filter(({ throughSeq }) => throughSeq <= indexedSeq))
    )
  }
  // A segment enters a garbage list before it leaves its segment list, so this order misses none.
  for (const bucketSet of bucketSets.map(garbageSetOf))
    yield* forEachListPage(store, { ...range, shard, bucketSet }, (lists) => writer.add(lists))
  return { ...range, parts: (yield* writer.finish()).map(({ part }) => part) }
})
