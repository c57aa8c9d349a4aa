/**
 * Writes the segment lists for one window, which is a range of log entries that the index flusher flushes together. The
 * lists contain every segment that the window's runs refer to, and the new segments of the rewrites that were sealed in
 * the window. There is one list for each combination of bucket set and creation period (docs/internals/decisions/0013).
 *
 * Invariant: once an `indexed` effect for seq S has been applied, the lists contain every segment that the entries up
 * to S refer to, except the segments of topics that were purged before that effect was appended. This holds for two
 * reasons:
 * - Lists are written before `indexed` is appended, from a log state that still has all of the window's runs except
 *   those of purged topics. The set of topics with runs in the window can only shrink. The first attempt to write a
 *   list therefore includes every segment that is still live when `indexed` is appended, and later attempts change
 *   nothing.
 * - The list in which a segment belongs depends only on the segment's creation time and the window. Every attempt
 *   therefore splits a window in the same way, so an agent can continue another agent's attempt without omitting a
 *   segment.
 *
 * A late write from a deposed sequencer is harmless, because at most it adds lists for deleted topics. Lists may always
 * contain segments of deleted topics, so the lists alone are never a reason to delete anything.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type SegmentList } from "#core/ports/metadata-store.ts"
import { type SegmentRef } from "#core/log/state/log-state.ts"
import { encodeSegmentList, listsBegin, periodOf } from "#core/log/format/segment-list.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { isOvertaken, type WindowParts } from "./window.ts"
import { makeSliceCounter } from "#core/log/slice-counter.ts"

type ListPlace = Pick<SegmentList, "bucketSet" | "periodMs">

/**
 * Returns an effect that writes the window's lists, and returns their number. If the effect fails or is interrupted,
 * running it again resumes after the last written list. It stops early if the window is overtaken.
 */
export const makeListsWriter = (parts: WindowParts): Effect.Effect<number, MetadataError> => {
  /** The last list that has definitely been written. */
  let last: ListPlace | undefined
  let written = 0
  const write = (batch: ReadonlyArray<SegmentList>): Effect.Effect<void, MetadataError> =>
    Effect.map(parts.store.writeSegmentLists(batch), () => {
      last = batch.at(-1)!
      written += batch.length
    })
  return Effect.gen(function* () {
    const segments = yield* inSlices(gatherSlices(parts))
    if (segments === "overtaken") return written
    const endsSlice = makeSliceCounter(logLimits.residentRunsPerSlice)
    let batch: Array<SegmentList> = []
    let bytes = 0
    for (const list of encodeLists(parts, segments, last)) {
      const isFull =
        batch.length === portLimits.segmentListsPerWrite ||
        bytes + list.list.length > logLimits.segmentListBytesPerWrite
      if (batch.length > 0 && isFull) {
        yield* write(batch)
        batch = []
        bytes = 0
      }
      batch.push(list)
      bytes += list.list.length
      if (endsSlice(list.segmentCount)) yield* Effect.yieldNow
    }
    if (batch.length > 0) yield* write(batch)
    return written
  })
}

/**
 * The segments by bucket set, period and id. The innermost map removes duplicates, because a segment has runs in many
 * partitions.
 */
type WindowSegments = Map<string, Map<number, Map<Uuid, SegmentRef>>>

/**
 * Collects the segments of the entries that are being flushed. The generator yields regularly, and the log state may
 * change at each yield. The runs of these entries stay in memory until the flush is complete. Segments of a topic that
 * is deleted meanwhile may or may not be listed.
 */
function* gatherSlices({ state, window }: WindowParts): Generator<void, WindowSegments | "overtaken"> {
  if (isOvertaken(state(), window)) return "overtaken"
  const segments: WindowSegments = new Map()
  for (const output of state().rewrites.unlisted) if (output.seq <= window.through) addSegment(segments, output)
  const endsSlice = makeSliceCounter(logLimits.residentRunsPerSlice)
  for (const topic of state().storedTopics()) {
    for (const partition of topic.partitions) {
      const runCount = partition.countThrough(window.through)
      // Iterate once more than there are runs, so that partitions without runs also count towards the next yield.
      for (let index = 0; index <= runCount; index += 1) {
        if (index < runCount) addSegment(segments, partition.run(index).segment)
        if (!endsSlice(1)) continue
        yield
        if (isOvertaken(state(), window)) return "overtaken"
      }
    }
  }
  return segments
}

const addSegment = (segments: WindowSegments, segment: SegmentRef): void => {
  const { bucketSet, createdAtMs, segmentId } = segment
  const ofSet = segments.get(bucketSet) ?? new Map<number, Map<Uuid, SegmentRef>>()
  if (ofSet.size === 0) segments.set(bucketSet, ofSet)
  const periodMs = periodOf(createdAtMs)
  const ofPeriod = ofSet.get(periodMs)
  if (ofPeriod === undefined) ofSet.set(periodMs, new Map([[segmentId, segment]]))
  else if (!ofPeriod.has(segmentId)) ofPeriod.set(segmentId, segment)
}

/**
 * Yields the lists after `last`, in order. The log's first window starts with a marker list, which shows that the
 * segment lists are complete from the start of the log.
 */
function* encodeLists(
  { shard, window: { after, through } }: WindowParts,
  segments: WindowSegments,
  last: ListPlace | undefined
): Generator<SegmentList> {
  if (after === 0 && last === undefined) yield listsBegin(shard)
  for (const [bucketSet, ofSet] of [...segments].sort(([left], [right]) => (left < right ? -1 : 1))) {
    for (const [periodMs, ofPeriod] of [...ofSet].sort(([left], [right]) => left - right)) {
      if (last !== undefined && !isAfter({ bucketSet, periodMs }, last)) continue
      yield encodeSegmentList({ shard, bucketSet, periodMs, throughSeq: through }, ofPeriod.values())
    }
  }
}

const isAfter = (place: ListPlace, other: ListPlace): boolean =>
  place.bucketSet === other.bucketSet ? place.periodMs > other.periodMs : place.bucketSet > other.bucketSet
