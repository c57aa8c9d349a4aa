/** Reads the headers of a few batches of a source partition, to find out which producers write to it. */
import { Effect } from "effect"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { offsetsSince, type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { isPlaceholder } from "#core/fetch/end-marker.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { mirrorLimits } from "../limits.ts"
import { fetchAt } from "./source-cluster.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"

export interface SampledBatch {
  readonly baseOffset: number
  readonly nextOffset: number
  /** The id is -1 for a producer that is not idempotent. */
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  /** The type of the transaction marker, or undefined for a batch of ordinary records. */
  readonly marker: "committed" | "aborted" | undefined
}

export const sampleBatches = Effect.fnUntraced(function* (
  source: Cluster,
  from: PartitionOffset
): Effect.fn.Return<ReadonlyArray<SampledBatch>, ClusterError> {
  const { batches } = yield* fetchAt(source, from, mirrorLimits.mirrorSampleBytes)
  const stored = batchHeader.splitBatches(batches).filter((batch) => !isPlaceholder(batch, 0))
  return stored.map((batch) => ({
    baseOffset: batchHeader.baseOffset(batch, 0),
    nextOffset: batchHeader.nextOffset(batch, 0),
    producerId: batchHeader.producerId(batch, 0),
    producerEpoch: batchHeader.producerEpoch(batch, 0),
    baseSequence: batchHeader.baseSequence(batch, 0),
    marker: batchHeader.isControl(batch, 0) ? markerOf(batch, 0) : undefined
  }))
})

/**
 * Adds the producers of the batches to `known`, and keeps the most recently added producer ids. The producer of an
 * abort marker is not added.
 */
export const withProducers = (
  known: ReadonlyArray<number>,
  batches: ReadonlyArray<SampledBatch>
): ReadonlyArray<number> => {
  const ids = batches.flatMap(({ producerId, marker }) => (marker === "aborted" ? [] : [producerId]))
  return [...new Set([...known, ...ids])].slice(-mirrorLimits.mirrorLateProducersShown)
}

/** Returns the partitions that have received records since `sinceMs`, each with the first such offset. The busiest come first. */
export const findActivePartitions = Effect.fnUntraced(function* (
  source: Cluster,
  ends: ReadonlyArray<PartitionOffset>,
  sinceMs: number,
  timeoutMs: number
) {
  const endOffsets = offsetsByPlace(ends)
  return (yield* offsetsSince(source, ends, sinceMs, timeoutMs))
    .map((first) => ({ ...first, records: (endOffsets.get(placeText(first)) ?? 0) - first.offset }))
    .filter(({ records }) => records > 0)
    .toSorted((left, right) => right.records - left.records)
})
