/**
 * Determines which segments should exist in a range of creation times, and up to which time all other segments are
 * orphans (docs/internals/decisions/0018). A creation time is closed when no segment of that time can be committed any more, and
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
import { type ResidentSegments } from "#core/log/tail/resident-segments.ts"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { decodeList, garbageSetOf, listReader } from "#replication/garbage-collection/garbage-lists.ts"
import { scrubLimits } from "./limits.ts"
import { type ExpectedSegment, type TimeRange, expectedSegments } from "./scrub-plan.ts"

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
  const lists = yield* readLists(store, shard, from)
  const found = yield* readLists(store, shard, {
    ...from,
    bucketSet: garbageSetOf(from.bucketSet),
    beforeMs: lists.beforeMs
  })
  const garbage = new Set(found.listed.map(({ segmentId }) => segmentId))
  const timeRange = { ...from, beforeMs: found.beforeMs }
  const listed = lists.listed.filter(({ createdAtMs }) => createdAtMs < (found.beforeMs ?? Infinity))
  for (const segment of residents.segments.values()) {
    const { bucketSet, createdAtMs } = segment
    if (bucketSet === timeRange.bucketSet && isWithin(timeRange, createdAtMs)) listed.push(segment)
  }
  const expected: Array<ExpectedSegment> = []
  for (const segment of expectedSegments(from.bucketSet, listed)) {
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
  const fromMs = periodOf(createdAtMs)
  const timeRange = { bucketSet, fromMs, beforeMs: fromMs + limits.segmentListPeriodMs }
  const { expected, garbage, orphansToMs } = yield* readExpectations(source, timeRange)
  const segment = expected.find(({ address }) => address.segmentId === segmentId)
  if (segment === undefined && garbage.has(segmentId)) return "orphan"
  return segment ?? (createdAtMs <= orphansToMs ? "orphan" : undefined)
})

/**
 * Decides whether a segment that no bucket has is an orphan. No grace period is needed for such a segment. `isSettled`
 * means that the segment cannot be committed in the future. That is also true of a segment that was committed and then
 * garbage collected.
 */
export const isProvenOrphan = Effect.fnUntraced(function* (
  source: ScrubSource,
  address: SegmentAddress,
  isSettled: boolean
): Effect.fn.Return<boolean, MetadataError | CommitLogError> {
  const segment = yield* lookUpSegment(source, address)
  if (segment !== undefined) return segment === "orphan"
  return isSettled && (yield* areListsComplete(source.store, source.shard))
})

const isWithin = ({ fromMs, beforeMs }: TimeRange, createdAtMs: number): boolean =>
  createdAtMs >= fromMs && (beforeMs === undefined || createdAtMs < beforeMs)

/** Returns whether segment lists have been written since the beginning of the log. */
export const areListsComplete = Effect.fnUntraced(function* (store: MetadataStore["Service"], shard: number) {
  const query = { shard, bucketSet: "", fromMs: 0, beforeMs: 1, limit: 1 }
  return (yield* store.segmentLists(query)).length > 0
})

/**
 * Reads the segment lists of the range. After `scrubLimits.scrubRangeSegments` segments, it stops at the next period,
 * whose start it returns as `beforeMs`.
 */
export const readLists = Effect.fnUntraced(function* (store: MetadataStore["Service"], shard: number, from: TimeRange) {
  const listed: Array<ListedSegment> = []
  let last: SegmentList | undefined
  const next = listReader(store, { ...from, shard, listsPerRead: portLimits.segmentListsPerRead })
  for (let lists = yield* next; lists.length > 0; lists = yield* next) {
    for (const list of lists) {
      const isFull = last !== undefined && listed.length >= scrubLimits.scrubRangeSegments
      if (isFull && list.periodMs > last!.periodMs) return { listed, beforeMs: list.periodMs }
      for (const segment of yield* decodeList(list)) listed.push(segment)
      last = list
    }
  }
  return { listed, beforeMs: from.beforeMs }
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
export const readClosedPastGrace = Effect.fnUntraced(function* ({
  store,
  shard,
  nowMs
}: Omit<ScrubSource, "residents">) {
  const span = spanOf(nowMs())
  if (span < 2) return -1
  // If the key was never written, the value is 0. That is safe, because no segment was created at time 0.
  const closedThroughMs = yield* store.progress(noteName(shard, span - 2))
  // The result is discarded if the span ended during the query, because the key may then have been reused for a newer
  // time.
  return spanOf(nowMs()) === span ? closedThroughMs : -1
})
