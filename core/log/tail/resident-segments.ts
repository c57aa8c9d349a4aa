/**
 * Lists the segments that in-memory runs, sealed rewrites and deferred packs refer to. It also returns the
 * time up to which the segment lists in the database are complete.
 *
 * Every live segment is either in this function's result or in a segment list (segment-list.ts), and is in both while
 * its runs are being flushed. To find all live segments, read the log state first and the database second.
 */
import { Effect } from "effect"
import { assert } from "#core/model/assert.ts"
import { logLimits } from "../limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogState, type SegmentRef } from "#core/log/state/log-state.ts"
import { segmentsOfRewrites } from "../features/rewrites/rewrites.ts"
import { type Abandoned } from "../features/risks/segment-risks.ts"
import { type HeldPack } from "../features/inline/inline-runs.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { makeSliceCounter } from "#core/log/slice-counter.ts"

export interface ResidentSegments {
  /** The log state's seq when the scan started. */
  readonly seq: number
  /**
   * The segment lists in the database are complete up to this creation time: they contain every such segment that the
   * log refers to, now or later. A later commit of a segment that was created at or before this time is rejected as
   * `tooLate` (docs/internals/decisions/0014).
   */
  readonly closedThroughMs: number
  readonly segments: ReadonlyMap<Uuid, SegmentRef>
  /** True if no runs have left memory yet, so that `segments` contains all the live segments. */
  readonly isAll: boolean
  /** Runs and segment lists may still refer to an abandoned segment, but no bucket is expected to have it. */
  readonly abandoned: Abandoned
}

/** The period of a deferred pack stays open, so that scrub, tiering and garbage collection wait for its copies. */
const segmentOfPack = ({ bytes, ...pack }: HeldPack): SegmentRef => ({
  ...pack,
  ackedBuckets: [],
  segmentBytes: bytes.length,
  blockOffsets: [],
  appendTimeMs: pack.createdAtMs
})

/**
 * Scans the log state and yields regularly. The log state may change at each yield. The scan never yields within a
 * partition, because dropping a partition's oldest runs shifts the indexes of its other runs.
 */
export function* residentSegments(state: LogState): Generator<void, ResidentSegments> {
  const { seq } = state
  let closedThroughMs = state.segments.forgottenMs
  const segments = new Map<Uuid, SegmentRef>()
  for (const segment of [
    ...segmentsOfRewrites(state.rewrites),
    ...state.unpacked.deferred.values().map(segmentOfPack)
  ]) {
    segments.set(segment.segmentId, segment)
    closedThroughMs = Math.min(closedThroughMs, segment.createdAtMs - 1)
  }
  const endsSlice = makeSliceCounter(logLimits.residentRunsPerSlice)
  for (const topic of state.storedTopics()) {
    for (const partition of topic.partitions) {
      for (let index = 0; index < partition.runCount; index += 1) {
        const { segment } = partition.run(index)
        if (segment.inlineBytes !== undefined) continue
        if (!segments.has(segment.segmentId)) segments.set(segment.segmentId, segment)
        closedThroughMs = Math.min(closedThroughMs, segment.createdAtMs - 1)
      }
      if (endsSlice(1 + partition.runCount)) yield
    }
  }
  assert(closedThroughMs <= state.segments.forgottenMs, "the orphan horizon must not move back")
  return { seq, closedThroughMs, segments, isAll: state.indexedSeq === 0, abandoned: state.abandoned }
}

/** Lists the segments that in-memory runs refer to. */
export const listResidentSegments = (state: LogState): Effect.Effect<ResidentSegments> =>
  Effect.suspend(() => inSlices(residentSegments(state)))
