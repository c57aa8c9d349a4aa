/** Decides from the measured PUT latencies whether a relayed PUT saves time [pure]. */
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type BucketStatus } from "#replication/quorum/quorum.ts"
import { relayLimits } from "./limits.ts"

type KnownBucket = Pick<BucketStatus, "name" | "region" | "writes" | "putMs">

export type MeasuredBucket = KnownBucket & { readonly putMs: number }

/**
 * Returns the set's bucket in the sequencer's region, if the command could be sent before that bucket's acknowledgement
 * arrives. That is the case if the rest of a quorum usually acknowledges earlier.
 */
export const bucketToRelay = (
  set: Pick<TopologyBucketSet, "buckets" | "writes" | "failureDomain">,
  buckets: ReadonlyArray<KnownBucket>,
  sequencerRegion: string
): MeasuredBucket | undefined => {
  if (set.failureDomain !== "region" || set.writes < 2) return undefined
  const usable = buckets.filter(
    (bucket): bucket is MeasuredBucket =>
      set.buckets.includes(bucket.name) && bucket.writes === "healthy" && bucket.putMs !== undefined
  )
  const target = usable.find(({ region }) => region === sequencerRegion)
  if (target === undefined) return undefined
  const faster = usable.filter(
    ({ region, putMs }) => region !== sequencerRegion && putMs + relayLimits.relaySavingMinMs <= target.putMs
  )
  return new Set(faster.map(({ region }) => region)).size >= set.writes - 1 ? target : undefined
}
