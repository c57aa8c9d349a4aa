/**
 * Defines the expected copies: which segments should exist in a range of creation times (`readSegments`), whether a
 * bucket should have one of them (`stayOf`), and up to which time all other segments are orphans
 * (docs/internals/decisions/0018). A creation time is closed when no segment of that time can be committed any more, and
 * all its committed segments are in the segment lists.
 *
 * Invariants:
 * - The log state is read before the segment lists, so a segment whose runs move to index pages meanwhile is seen in at
 *   least one of the two.
 * - A range is known completely or not at all. A segment list that cannot be read is an error.
 * - A segment can be an orphan only if segment lists were written from the beginning of the log, and its creation time
 *   has been closed for `scrubLimits.orphanGraceMs`. The closed time is recorded in the database, so it survives
 *   restarts and also applies to commands.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type ResidentSegments } from "#core/log/tail/resident-segments.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import {
  decodeList,
  garbageSetOf,
  readFirstPeriodMs,
  readFirstPeriods
} from "#replication/garbage-collection/garbage-lists.ts"
import { bucketsOf, type Stay } from "#replication/quorum/expected-buckets.ts"
import { scrubLimits } from "./limits.ts"

/** A half-open range of creation times in one bucket set. It has no end if `beforeMs` is undefined. */
export interface TimeRange {
  readonly bucketSet: string
  readonly fromMs: number
  readonly beforeMs: number | undefined
}

export interface ExpectedSegment {
  readonly address: SegmentAddress
  readonly objectKey: string
  readonly segmentBytes: number
}

/** A segment that a run in memory refers to. */
export type ResidentSegment = ListedSegment & { readonly bucketSet: string }

export interface ScrubSource {
  readonly store: MetadataStore["Service"]
  readonly shard: number
  /** Reads the segments that the current log state holds in memory. */
  readonly residents: Effect.Effect<ResidentSegments, MetadataError | CommitLogError>
  /** Returns the log's time. */
  readonly nowMs: () => number
}

export interface Expectations {
  readonly timeRange: TimeRange
  readonly expected: ReadonlyArray<ExpectedSegment>
  /** The segments that garbage collection will delete, including the abandoned ones. They are neither expected nor orphans. */
  readonly garbage: ReadonlySet<Uuid>
  /**
   * `expected` contains every committed segment that was created up to this time, and this has been true for at least
   * `scrubLimits.orphanGraceMs`.
   */
  readonly closedThroughMs: number
  /**
   * True if every segment that ever left memory is in a segment list. Otherwise no segment is classified as an orphan.
   */
  readonly isListed: boolean
  /**
   * An unexpected segment that was created up to this time is an orphan. -1 means that orphans cannot be identified.
   */
  readonly orphansToMs: number
}

/**
 * Returns whether a segment stays in a bucket that was meant to have it. `movedMs` is the time before which all
 * tiering targets have the set's segments.
 */
export const stayOf = (
  set: TopologyBucketSet | undefined,
  bucket: string,
  { createdAtMs, nowMs, movedMs }: { readonly createdAtMs: number; readonly nowMs: number; readonly movedMs: number }
): Stay => {
  if (set?.leaving?.includes(bucket) === true) return "left"
  if (set === undefined || !set.buckets.includes(bucket) || shouldHave(set, bucket, createdAtMs, nowMs)) return "stays"
  return createdAtMs < movedMs ? "left" : "leaving"
}

export const shouldHave = (set: TopologyBucketSet, bucket: string, createdAtMs: number, nowMs: number): boolean =>
  bucketsOf(set, createdAtMs, nowMs).should.includes(bucket)

/**
 * Reads the segments of the range that may be referenced: those in the segment lists, and the `residents`, which the
 * caller must have read before. The returned range ends earlier if there are too many segments.
 */
export const readSegments = Effect.fnUntraced(function* (
  { store, shard }: Pick<ScrubSource, "store" | "shard">,
  residents: Iterable<ResidentSegment>,
  from: TimeRange
): Effect.fn.Return<Pick<Expectations, "timeRange" | "expected">, MetadataError> {
  const { listed, beforeMs } = yield* readLists(store, shard, from)
  const timeRange = { ...from, beforeMs }
  for (const segment of residents) {
    if (segment.bucketSet === from.bucketSet && isWithin(timeRange, segment.createdAtMs)) listed.push(segment)
  }
  return { timeRange, expected: expectedSegments(from.bucketSet, listed) }
})

/** Returns the segments without duplicates, sorted by key. */
export const expectedSegments = (
  bucketSet: string,
  segments: Iterable<ListedSegment>
): ReadonlyArray<ExpectedSegment> => {
  const byKey = new Map<string, ExpectedSegment>()
  for (const { segmentId, createdAtMs, segmentBytes } of segments) {
    const address = { segmentId, createdAtMs, bucketSet }
    const objectKey = segmentKey(address)
    byKey.set(objectKey, { address, objectKey, segmentBytes })
  }
  return [...byKey.values()].sort((left, right) => (left.objectKey < right.objectKey ? -1 : 1))
}

export const periodRangeOf = ({ bucketSet, createdAtMs }: Omit<SegmentAddress, "segmentId">): TimeRange => {
  const fromMs = periodOf(createdAtMs)
  return { bucketSet, fromMs, beforeMs: fromMs + limits.segmentListPeriodMs }
}

/**
 * Reads the expectations from `fromMs` to `beforeMs`. The returned range ends earlier if there are too many segments.
 */
export const readExpectations = Effect.fnUntraced(function* (
  source: ScrubSource,
  from: TimeRange
): Effect.fn.Return<Expectations, MetadataError | CommitLogError> {
  const { store, shard } = source
  const residents = yield* source.residents
  const closedThroughMs = Math.min(residents.closedThroughMs, yield* readClosedPastGrace(source))
  const isListed = residents.isAll || (yield* areListsComplete(store, shard))
  const all = yield* readSegments(source, residents.segments.values(), from)
  const found = yield* readLists(store, shard, { ...all.timeRange, bucketSet: garbageSetOf(from.bucketSet) })
  const garbage = new Set(found.listed.map(({ segmentId }) => segmentId))
  const timeRange = { ...from, beforeMs: found.beforeMs }
  const expected: Array<ExpectedSegment> = []
  for (const segment of all.expected.filter(({ address }) => isWithin(timeRange, address.createdAtMs))) {
    if (residents.abandoned.has(segment.address)) garbage.add(segment.address.segmentId)
    else expected.push(segment)
  }
  return { timeRange, expected, garbage, closedThroughMs, isListed, orphansToMs: isListed ? closedThroughMs : -1 }
})

/**
 * Looks up one segment. Returns `orphan` if nothing refers to it or ever will, and undefined if that cannot be
 * determined.
 */
export const lookUpSegment = Effect.fnUntraced(function* (
  source: ScrubSource,
  { segmentId, createdAtMs, bucketSet }: SegmentAddress
): Effect.fn.Return<ExpectedSegment | "orphan" | undefined, MetadataError | CommitLogError> {
  const { expected, garbage, orphansToMs } = yield* readExpectations(source, periodRangeOf({ bucketSet, createdAtMs }))
  const segment = expected.find(({ address }) => address.segmentId === segmentId)
  if (segment === undefined && garbage.has(segmentId)) return "orphan"
  return segment ?? (createdAtMs <= orphansToMs ? "orphan" : undefined)
})

const isWithin = ({ fromMs, beforeMs }: TimeRange, createdAtMs: number): boolean =>
  createdAtMs >= fromMs && (beforeMs === undefined || createdAtMs < beforeMs)

/** Returns whether segment lists have been written since the beginning of the log. */
export const areListsComplete = (store: MetadataStore["Service"], shard: number) =>
  Effect.map(readFirstPeriodMs({ store, shard }, [""], { beforeMs: 1 }), Number.isFinite)

/** Reads about `scrubLimits.scrubRangeSegments` listed segments, and returns where they end. */
const readLists = Effect.fnUntraced(function* (store: MetadataStore["Service"], shard: number, from: TimeRange) {
  const range = { ...from, shard, listsPerRead: portLimits.segmentListsPerRead }
  const { lists, beforeMs } = yield* readFirstPeriods(store, range, scrubLimits.scrubRangeSegments)
  return { listed: (yield* Effect.forEach(lists, decodeList)).flat(), beforeMs }
})

/**
 * The latest closed creation time (for which no segment can be committed any more) is recorded under four keys in
 * rotation. Time is divided into spans of `orphanGraceMs`, and each span writes to one key. The key from two spans ago
 * holds the time that was closed when that span ended. No agent writes to that key now, not even one whose clock is
 * slightly ahead.
 */
const SPANS = 4

const spanOf = (nowMs: number): number => Math.floor(nowMs / scrubLimits.orphanGraceMs)

const noteName = (shard: number, span: number): string => `scrub/settled/${shard}/${span % SPANS}`

/**
 * Records and returns the latest creation time for which no segment can be committed any more. The function must be
 * called periodically. It reads the log state before the clock.
 */
export const noteClosedThrough = Effect.fnUntraced(function* (source: ScrubSource) {
  const { closedThroughMs } = yield* source.residents
  if (closedThroughMs < 0) return closedThroughMs
  yield* source.store.noteProgress({ name: noteName(source.shard, spanOf(source.nowMs())), value: closedThroughMs })
  return closedThroughMs
})

/**
 * Returns the recorded creation time for which no segment could be committed for at least `scrubLimits.orphanGraceMs`,
 * or -1 if none is known.
 */
export const readClosedPastGrace = Effect.fnUntraced(function* (source: Omit<ScrubSource, "residents">) {
  const { store, shard, nowMs } = source
  const span = spanOf(nowMs())
  if (span < 2) return -1
  // If the key was never written, the value is 0. That is safe, because no segment was created at time 0.
  const closedThroughMs = yield* store.progress(noteName(shard, span - 2))
  // The result is discarded if the span ended during the query, because the key may then have been reused for a newer
  // time.
  return spanOf(nowMs()) === span ? closedThroughMs : -1
})
