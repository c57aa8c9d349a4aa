/**
 * Decides which segments are live: a reader can reach them through a run in memory or in an index page, at or above a
 * log start offset. `markLive` scans the whole index. A recovery uses it. `markRanges`
 * reads only the pages that the summaries (summary.ts) list for the segments in question.
 *
 * Invariants:
 * - A segment only loses references, so a segment that is live at the end of a scan was live during the whole scan, at
 *   the same offset. If a scan finds no reference to a segment that it covers, the segment is garbage forever.
 * - The outputs of a rewrite are the exception, because they get their references later. They count as segments in
 *   memory, from before they enter a segment list until runs refer to them.
 * - Memory is scanned before the index pages, so a run that moves to a page meanwhile is seen in at least one of the
 *   two.
 */
import { Effect } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { gcLimits } from "./limits.ts"
import {
  type IndexSource,
  type OffsetRange,
  type PageVisitor,
  rangesPerWalk,
  type WalkError,
  walkPages
} from "./page-walk.ts"
import { type Coverage, offsetRangesIn, type StoredSummary } from "./summary.ts"
import { hullOf, rangeOfPeriod, type TimeRange } from "./time-range.ts"

export interface Marker extends Coverage {
  /** Removes the segments that may be live. All of the segments must be within the marker's coverage. */
  readonly removeLive: (segments: Map<Uuid, ListedSegment>) => Effect.Effect<void, WalkError>
  /** Visits each live run of the segments once. They must be within the coverage too. */
  readonly forEachRun: (
    segments: ReadonlyMap<Uuid, ListedSegment>,
    visit: (run: RunRef, partition: PartitionState) => void
  ) => Effect.Effect<void, WalkError>
}

const partitionsOf = (state: LogState): ReadonlyArray<PartitionState> =>
  state.storedTopics().flatMap((topic) => topic.partitions)

/** Scans the whole index. A segment may be visited several times. */
export const forEachLiveSegment = Effect.fnUntraced(function* (
  source: IndexSource,
  visit: (segmentId: Uuid) => void
): Effect.fn.Return<void, WalkError> {
  const { state } = source
  for (const segmentId of (yield* listResidentSegments(state)).segments.keys()) visit(segmentId)
  const pagedRangeOf = (partition: PartitionState) => ({
    partition,
    baseOffset: 0,
    nextOffset: partition.residentOffset
  })
  const ranges = partitionsOf(state).map(pagedRangeOf)
  yield* walkPages(source, ranges, { take: (runs) => runs.forEach(({ segment }) => visit(segment.segmentId)) })
})

export const markLive = Effect.fnUntraced(function* (
  source: IndexSource,
  salt: number
): Effect.fn.Return<LiveMarks, WalkError> {
  const liveBytes = sumOf(partitionsOf(source.state), ({ sizeBytes }) => sizeBytes)
  const marks = new LiveMarks(salt, liveBytes)
  yield* forEachLiveSegment(source, (segmentId) => marks.add(segmentId))
  return marks
})

/** `summaries` must have one summary for each group of partitions, none of which is ahead of the log state. */
export const markRanges = (source: IndexSource, summaries: ReadonlyArray<StoredSummary>): Marker => ({
  indexedSeq: Math.min(...summaries.map(({ indexedSeq }) => indexedSeq)),
  pendingFromMs: Math.min(...summaries.map(({ pendingFromMs }) => pendingFromMs)),
  removeLive: (segments) =>
    walkPagesOf(source, summaries, segments, {
      take: (runs) => runs.forEach(({ segment }) => segments.delete(segment.segmentId)),
      isDone: () => segments.size === 0
    }),
  forEachRun: (segments, visit) =>
    walkPagesOf(source, summaries, segments, {
      take: (runs, { partition }) => {
        for (const run of runs) if (segments.has(run.segment.segmentId)) visit(run, partition)
      }
    })
})

/** Walks the pages that may refer to the segments. */
const walkPagesOf = Effect.fnUntraced(function* (
  source: IndexSource,
  summaries: ReadonlyArray<StoredSummary>,
  segments: ReadonlyMap<Uuid, ListedSegment>,
  visitor: PageVisitor<OffsetRange>
): Effect.fn.Return<void, WalkError> {
  let created: TimeRange | undefined
  for (const { createdAtMs } of segments.values()) created = hullOf(created, rangeOfPeriod(periodOf(createdAtMs)))
  if (created === undefined) return
  let ranges: ReadonlyArray<OffsetRange> = []
  for (const summary of summaries) {
    ranges = ranges.concat(offsetRangesIn(source.state, summary, created))
    yield* Effect.yieldNow
    if (ranges.length < rangesPerWalk() && summary !== summaries.at(-1)) continue
    yield* walkPages(source, ranges, visitor)
    if (visitor.isDone?.() === true) return
    ranges = []
  }
})

const BITS_PER_SEGMENT = 4

/**
 * A Bloom filter that marks live segments in limited memory.
 *
 * Invariant: `mayBeLive` is always true for a marked segment. It may be true for an unmarked segment too, which then
 * survives this round of garbage collection. Each round uses a different salt, so the next round has different false
 * positives.
 */
export class LiveMarks {
  readonly #bytes: Uint8Array
  readonly #salt: number

  /** The filter grows with the live bytes, because a saturated filter would keep all garbage forever. */
  constructor(salt: number, liveBytes = 0) {
    const { gcMarkBits, gcMarkBitsMax, gcBytesPerMarkBit } = gcLimits
    const bits = Math.min(Math.max(gcMarkBits, liveBytes / gcBytesPerMarkBit), gcMarkBitsMax)
    this.#bytes = new Uint8Array(Math.ceil(bits / 8))
    this.#salt = salt
  }

  add(segmentId: Uuid): void {
    for (const bit of this.#bitsOf(segmentId)) this.#bytes[bit >>> 3]! |= 1 << (bit & 7)
  }

  mayBeLive(segmentId: Uuid): boolean {
    return this.#bitsOf(segmentId).every((bit) => (this.#bytes[bit >>> 3]! & (1 << (bit & 7))) !== 0)
  }

  #bitsOf(segmentId: Uuid): ReadonlyArray<number> {
    let first = this.#salt | 0
    let step = ~first
    for (let index = 0; index < segmentId.length; index += 1) {
      const code = segmentId.charCodeAt(index)
      first = Math.imul(first ^ code, 0x9e3779b1)
      first ^= first >>> 15
      step = Math.imul(step ^ code, 0x85ebca6b)
      step ^= step >>> 13
    }
    const bits: Array<number> = []
    for (let n = 0; n < BITS_PER_SEGMENT; n += 1) bits.push(((first + n * (step | 1)) >>> 0) % (this.#bytes.length * 8))
    return bits
  }
}
