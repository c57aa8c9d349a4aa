/**
 * Measures the producers of source topics that no mirror copies yet, for the dry run of `meridian mirror apply`.
 *
 * The source's offsets give the exact number of records that each partition has received in the last seconds. One fetch
 * reads the first of those records, which show how the partition's rate is divided among producers. The sample has a
 * limit of bytes and of partitions, and the busiest partitions come first.
 */
import { Effect } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import { type FetchedOnce, fetchOnce } from "#core/client/reading/fetch-once.ts"
import { type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { namesText, placesOf, placeText } from "../mirrored-topic.ts"
import { type DirectLoad, DirectLoads } from "./direct-loads.ts"
import { type SourcePreview } from "../document/preview.ts"
import { findActivePartitions } from "../source/batch-sample.ts"
import { withSourceOffsets } from "../source/source-cluster.ts"

export interface Sample {
  /** A producer has one load for each of its partitions. */
  readonly loads: ReadonlyArray<DirectLoad>
  readonly gaps: ReadonlyArray<string>
}

export const sampleSource = Effect.fnUntraced(function* (
  { source, log }: OpenMirror,
  topics: SourcePreview["topics"]
): Effect.fn.Return<Sample, ClusterError> {
  const { mirrorLoadSampleMs, mirrorLoadSampleBytes, mirrorLoadSamplePartitions, mirrorRequestMs } = mirrorLimits
  const places = topics.flatMap(({ sourceTopic, partitions }) => placesOf(sourceTopic, partitions))
  const sinceMs = Math.floor(log.databaseMs() - mirrorLoadSampleMs)
  const ends = yield* withSourceOffsets(source, places, "latest", mirrorRequestMs)
  const active = yield* findActivePartitions(source, ends, sinceMs, mirrorRequestMs)
  const chosen = active.slice(0, mirrorLoadSamplePartitions)
  const partitionBytes = Math.floor(
    mirrorLoadSampleBytes / Math.max(mirrorLimits.mirrorLoadSampleShares, chosen.length)
  )
  const fetched =
    chosen.length === 0 ? [] : yield* fetchOnce(source, chosen, { partitionBytes, timeoutMs: mirrorRequestMs })
  const read = new Map(fetched.filter(({ batches }) => batches.length > 0).map((each) => [placeText(each), each]))
  const names = new Map(topics.map(({ sourceTopic, topic }) => [sourceTopic, topic]))
  const unread = new Set(active.flatMap((start) => (read.has(placeText(start)) ? [] : names.get(start.topic)!)))
  return {
    loads: chosen.flatMap((start) => {
      const sample = read.get(placeText(start))
      return sample ? loadsOfSample(log.state, { ...sample, topic: names.get(start.topic)! }, start.records) : []
    }),
    gaps: unread.size === 0 ? [] : [`the sample had no room for all partitions of ${namesText([...unread])}`]
  }
})

/** `records` is the number of records that the partition has received in `mirrorLoadSampleMs`. */
export const loadsOfSample = (issuer: Issuer, sample: FetchedOnce, records: number): ReadonlyArray<DirectLoad> => {
  const meters = new DirectLoads(issuer)
  meters.add({ topic: { name: sample.topic } }, sample.batches, 0)
  const scale = records / (sample.nextOffset - sample.offset)
  return meters.read(mirrorLimits.mirrorLoadSampleMs).loads.map(({ producerId, load }) => ({
    producerId,
    load: {
      ...load,
      requestsPerSecond: scale * load.requestsPerSecond,
      batchesPerSecond: scale * load.batchesPerSecond,
      recordsPerSecond: scale * load.recordsPerSecond,
      bytesPerSecond: scale * load.bytesPerSecond,
      partitionBytesPerSecond: scale * load.partitionBytesPerSecond
    }
  }))
}
