/**
 * Goal: a cluster with 1 KB/s in each of three regions costs at most $10 a month in bucket requests if its topic is inline,
 * and the archive adds at most $5.
 * Method: the test counts every request of three whole agents in simulated time, and prices it as S3 Standard does. Merging,
 * scrub and garbage collection start sooner and run more often than by default, so the result is an upper bound.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { LIST_PRICES } from "#reports/cost/prices.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../support/limits.ts"
import { REGIONAL } from "./cluster/bucket-plan.ts"
import { Cluster } from "./cluster/cluster.ts"
import { hostName, REGIONS } from "./cluster/regions.ts"
import { Process } from "./engine/process.ts"
import { World } from "./engine/world.ts"
import { SELDOM } from "./plan.ts"
import { SimClient } from "./workload/client.ts"
import { createTopicsRequest } from "./workload/topics.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"

const MINUTE_MS = 60_000
const MONTH_MS = 730 * 60 * MINUTE_MS
const [WARM_UP_MS, MEASURED_MS] = [8 * MINUTE_MS, 5 * MINUTE_MS]
const PARTITIONS = 12
const { put, get, list } = LIST_PRICES.s3
const PRICE_PER_THOUSAND = { put, replace: put, get, head: get, list, deleteMany: 0 }

/** Slower heartbeats and polls make no difference to the buckets, and save most of the CPU time. */
const SLOW_HEARTBEATS = {
  sequencerHeartbeatMs: 2_000,
  sequencerPingAfterMs: 5_000,
  sequencerSilentMs: 10_000,
  logUpdateStaleMs: 10_000,
  logPollUpdatedMs: 10_000,
  failoverCheckMs: 2_000,
  segmentBackPressureCheckMs: 5_000
}

/** The short `freeDelayMs` would otherwise cause ten times as many bases as the default does. */
const LIMITS = { ...SLOW_HEARTBEATS, orphanHorizonMs: 2.5 * MINUTE_MS, listsCheckMsMin: archiveLimits.baseIntervalMs }

const makeCluster = (world: World): Cluster =>
  new Cluster(world, {
    agentsPerRegion: [1, 1, 1],
    settings: {
      logPollIntervalMs: SLOW_HEARTBEATS.logPollUpdatedMs,
      mergeDelayMs: 2 * MINUTE_MS,
      freeDelayMs: 10_000,
      freeIntervalMs: 2 * MINUTE_MS
    },
    // Each window ends a pack early. Windows are as frequent as if each region sent ten requests a second.
    indexFlusher: { keepEntries: 100 },
    scrub: SELDOM,
    buckets: REGIONAL,
    laterBuckets: [],
    isLedAway: false,
    clockOf: () => ({ offsetMs: 0, rate: 1 }),
    isExpected: () => false
  })

/** Returns the live counts of requests, by operation and kind of object. */
const countRequests = ({ buckets }: Cluster): Map<string, number> => {
  const counts = new Map<string, number>()
  const count = (operation: string, key: string): void => {
    const segmentId = parseSegmentKey(key)?.segmentId
    const name = `${operation} ${segmentId !== undefined && isOutputId(segmentId) ? "merged" : key.split("/")[0]}`
    counts.set(name, (counts.get(name) ?? 0) + 1)
  }
  for (const bucket of buckets) {
    const storeOf = bucket.storeOf.bind(bucket)
    bucket.storeOf = (process) => {
      const store = storeOf(process)
      const counted = Object.keys(PRICE_PER_THOUSAND).map((operation) => [
        operation,
        (target, ...rest) =>
          Effect.suspend(() => {
            count(operation, target.prefix ?? [target].flat()[0])
            return store[operation](target, ...rest)
          })
      ])
      return { ...store, ...Object.fromEntries(counted) }
    }
  }
  return counts
}

const connect = ({ world, network }: Cluster, region: string): SimClient => {
  const process = new Process(world, { name: hostName(region, "producer", 1), region, generation: 1 })
  const agents = [hostName(region, "agent", 1)]
  return new SimClient({ process, network: network.layerOf(process), agents, requestTimeoutMs: 30_000 })
}

/** Produces 2 KB every 2 s, to each partition in turn. */
const trickle = Effect.fnUntraced(function* (client: SimClient) {
  for (let count = 0; ; count++) {
    const timestampMs = yield* Effect.clockWith((clock) => clock.currentTimeMillis)
    const records = buildBatch({ records: [{ key: null, value: Buffer.alloc(2_000) }], timestampMs })
    const topicData = [{ name: "trickle", partitionData: [{ index: count % PARTITIONS, records }] }]
    const produce = client.ask(Produce, 9, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData })
    yield* Effect.all([Effect.orDie(produce), Effect.sleep(2_000)], { concurrency: 2 })
  }
})

it.effect(
  "a trickle to an inline topic in three regions costs at most $10 a month in bucket requests, and $5 for the archive",
  () =>
    Effect.map(withLimits(LIMITS), () => {
      const world = new World({ seed: 1, trace: "none" })
      const cluster = makeCluster(world)
      const counts = countRequests(cluster)
      const states = () => cluster.agents.map(({ running }) => running?.log.state)
      cluster.start()
      world.runUntil(MINUTE_MS, () => states().every((state) => state?.formatLevel >= FEATURE_LEVELS.transactions))
      const clients = REGIONS.map((region) => connect(cluster, region))
      const topic = { name: "trickle", partitions: PARTITIONS, configs: { "meridian.inline": "true" } }
      clients[0].process.fork(Effect.orDie(clients[0].ask(CreateTopics, 7, createTopicsRequest([topic]))))
      world.runUntil(world.nowMs + 2_000)
      for (const client of clients) client.process.fork(trickle(client))
      world.runUntil(world.nowMs + WARM_UP_MS)
      counts.clear()
      world.runUntil(world.nowMs + MEASURED_MS)

      assert.isUndefined(world.failure)
      const records = states()[0]
        .topicByName("trickle")
        .partitions.reduce((sum, each) => sum + each.highWatermark, 0)
      assert.isAtLeast(records, (0.99 * REGIONS.length * (WARM_UP_MS + MEASURED_MS)) / 2_000)
      const dollars = Array.from(counts, ([name, count]) => {
        return [name, (count * PRICE_PER_THOUSAND[name.split(" ")[0]] * MONTH_MS) / MEASURED_MS / 1_000]
      })
      const sumOf = (isArchive: boolean): number =>
        dollars.reduce((sum, [name, each]) => sum + (name.endsWith(" meridian-archive") === isArchive ? each : 0), 0)
      const text = dollars.map(([name, each]) => `${name}: $${each.toFixed(2)}`).join(", ")
      assert.includeMembers([...counts.keys()], ["put merged", "list segments", "deleteMany segments"], text)
      assert.isAtMost(sumOf(false), 10, text)
      assert.closeTo(sumOf(true), 4.5, 0.5, text)
    }),
  120_000
)
