/**
 * Starts the product's merge leader, planner and garbage collector on an agent, over buckets that only count bytes.
 *
 * Each of these tasks decides by itself whether its agent is responsible. The product's merge worker is omitted,
 * because merge-workers.ts takes its place.
 */
import { Effect, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { SegmentStore } from "#core/ports/segment-store.ts"
import { type BucketSets, type TopologyBucketSet } from "#regions/topology/topology.ts"
import * as GarbageCollector from "#replication/garbage-collection/collector.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import * as Rewriter from "#replication/rewrite/rewriter.ts"
import { unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { type Agent, BUCKET_SET, type Cluster } from "./cluster.ts"
import { BUCKET_TIME } from "./costs.ts"
import { type Region, REGIONS, roundTripMs } from "./regions.ts"
import { type SharedLog } from "./shared-log.ts"

export const startLeaders = (cluster: Cluster, log: SharedLog, agent: Agent): void => {
  const { settings } = cluster
  const buckets = REGIONS.map((region) => bucketOf(cluster, agent, region))
  const stores = { buckets, bucketSets: bucketSetsOf(cluster) }
  const tasks = Layer.mergeAll(
    Rewriter.layer({ ...stores, settings, makeWorker: () => Effect.void }),
    GarbageCollector.layer({
      ...stores,
      shard: 0,
      isOurs: () => Effect.succeed(true),
      isEnabled: true,
      intervalMs: settings.freeIntervalMs,
      delayMs: settings.freeDelayMs
    })
  )
  const services = Layer.mergeAll(
    Layer.succeed(CommitLog, log.logOf(agent)),
    Layer.succeed(MetadataStore, cluster.database.storeOf(agent, "leading")),
    Layer.succeed(Entropy, cluster),
    Layer.succeed(PeerDirectory, { self: agent, members: () => cluster.members } as PeerDirectory["Service"]),
    Layer.succeed(QuorumStatus, quorumOf(cluster)),
    Layer.succeed(SegmentStore, {} as SegmentStore["Service"]),
    unpublishedMetrics
  )
  agent.thread.fork("leading", Layer.launch(Layer.provide(tasks, services)))
}

const COMPLETE: TopologyBucketSet = { name: BUCKET_SET, buckets: REGIONS, writes: 2, failureDomain: "region" }
const EVACUATED = { ...COMPLETE, buckets: REGIONS.slice(1), leaving: [REGIONS[0]], evacuated: [REGIONS[0]] }

const bucketSetsOf = (cluster: Cluster): BucketSets => {
  const current = (): TopologyBucketSet => (cluster.isHomeEvacuated ? EVACUATED : COMPLETE)
  return { get: (name) => (name === BUCKET_SET ? current() : undefined), values: () => [current()] }
}

const quorumOf = (cluster: Cluster) =>
  ({
    buckets: () =>
      REGIONS.map((name) => {
        const writes = cluster.liveRegions.includes(name) ? "healthy" : "suspended"
        return { name, region: name, writes, unfinishedPuts: 0 }
      }),
    isWritable: () => true
  }) as unknown as QuorumStatus["Service"]

/** Returns a bucket with the two operations that garbage collection uses. */
const bucketOf = (cluster: Cluster, agent: Agent, region: Region): Bucket => {
  const request = <A>(operation: "list" | "delete", tookMs: number, respond: () => A) =>
    Effect.flatMap(Effect.sleep(tookMs + roundTripMs(agent.region, region)), () => {
      if (cluster.liveRegions.includes(region)) return Effect.sync(respond)
      const facts = { operation, bucket: region, key: "", cause: "the region is lost" }
      return Effect.fail(new ObjectStoreError({ reason: "Unavailable", outcome: "definite", ...facts }))
    })
  const store: Partial<ObjectStore> = {
    bucket: region,
    list: () => request("list", BUCKET_TIME.get.requestMs, () => []),
    deleteMany: (keys) =>
      request("delete", BUCKET_TIME.delete.requestMs, () => keys.forEach((key) => cluster.objects.delete(key)))
  }
  return { name: region, region, zone: region, store: store as ObjectStore }
}
