/**
 * Checks that records which only one region has still exist (docs/internals/decisions/0039).
 *
 * The sequencer cannot tell whether a bucket was lost or emptied. An agent therefore reads the header of each segment
 * at risk, and of the oldest segment in each local set. A header contains no records, so any region may read it.
 */
import { Effect } from "effect"
import { visitRuns } from "#core/fetch/run-lookup.ts"
import { type RunRef, type SegmentRef } from "#core/log/state/log-state.ts"
import { soleRegionOf } from "#core/log/features/risks/sole-copies.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { type SegmentStore } from "#core/ports/segment-store.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"
import { produceLimits } from "../limits.ts"

export interface ProbeServices extends SearchServices {
  readonly segments: Pick<SegmentStore["Service"], "read">
}

const HEADER = { offset: 0, length: SEGMENT_HEADER_BYTES }

/** Fails if a read fails. It skips abandoned segments, which the sequencer knows about. */
export const probeSoleCopies = Effect.fnUntraced(function* (
  { log: { state }, pages, segments }: ProbeServices,
  ranges: ReadonlyArray<PartitionRange>
) {
  const probed = new Map<string, SegmentRef>()
  const choose = ({ segment }: RunRef): void => {
    if (soleRegionOf(state, segment) === undefined || state.abandoned.has(segment)) return
    const key = state.atRisk.has(segment.segmentId) ? segment.segmentId : segment.bucketSet
    if (segment.createdAtMs < (probed.get(key)?.createdAtMs ?? Infinity)) probed.set(key, segment)
  }
  const search = (range: PartitionRange) => {
    const partition = state.topicById(range.topicId)?.partitions[range.partition]
    return partition === undefined ? Effect.void : visitRuns(pages, partition, range, choose)
  }
  const probe = (segment: SegmentRef) =>
    segments.read(segment, HEADER, () => true).pipe(Effect.map((bytes) => bufferPool.release(bytes)))
  const options = { concurrency: produceLimits.copyProbesAtOnce, discard: true }
  yield* Effect.forEach(ranges, search, options)
  yield* Effect.forEach(probed.values(), probe, options)
})
