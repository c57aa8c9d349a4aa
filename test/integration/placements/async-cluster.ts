/** Three agents in one process on a stepped clock, with helpers that take us-west-2 down and abandon it. */
import { Effect } from "effect"
import * as entropies from "#backends/entropy.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { sessionWith } from "#core/model/agent-profile.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { abandonRegion } from "#replication/buckets/abandon-command.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { untilStepped } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { batchesOf, connected, recordsOf } from "../connected-clients.ts"
import * as batchHeader from "#core/records/batch-header.ts"

export const [EAST, WEST, EUROPE] = REGIONS

export const eventually = (what: string, condition: () => boolean) => untilStepped(what, Effect.sync(condition))

export const startAsyncCluster = Effect.fnUntraced(function* (options: Parameters<typeof startCluster>[0] = {}) {
  yield* withLimits({
    rewriteCheckMs: 50,
    rewritePatienceMs: 200,
    scrubRetryMs: 1,
    atRiskCheckMs: 50,
    atRiskDelayMs: 200
  })
  const nowMs = yield* steppedClock
  const cluster = yield* startCluster({
    ...options,
    settings: { "merge.delay.ms": 0, ...options.settings }
  })
  const { agents, faults, stores, metadata } = cluster
  yield* eventually("all agents know each other", () =>
    agents.every(({ memberCount }) => memberCount() === agents.length)
  )
  const [east, west] = yield* Effect.forEach(agents, ({ port }) => connected(port))
  const { log } = agents[0]
  const set = { name: QUORUM_SET, buckets: REGIONS, writes: 2, failureDomain: "region" }
  const bucketSets = new ActiveBucketSets({ buckets: stores, bucketSets: new Map([[QUORUM_SET, set]]) })
  bucketSets.follow(log.state)
  const entropy = yield* Effect.provide(Effect.service(Entropy), entropies.layer)
  const baseMs = nowMs()
  const catchUp = Effect.forEach(agents, (agent) => agent.log.barrier)

  /** Writes one record whose value is `value`, and whose timestamp is `value` milliseconds after `baseMs`. */
  const produce = (client, topic, value, partition = 0) => {
    const batch = buildBatch({
      records: [{ key: Buffer.from("k"), value: Buffer.from(`${value}`) }],
      timestampMs: baseMs + value
    })
    return Effect.tap(
      Effect.promise(() => client.produce(topic, batch, partition)),
      catchUp
    )
  }
  return {
    ...cluster,
    log,
    east,
    west,
    baseMs,
    catchUp,
    produce,
    create: (name, placement) =>
      Effect.tap(
        Effect.promise(() => east.createTopic(name, { partitions: 2, configs: { "meridian.placement": placement } })),
        catchUp
      ),
    /** Makes the other regions' buckets refuse segments while the effect runs. */
    isolated: (effect) =>
      Effect.acquireUseRelease(
        Effect.sync(() =>
          [EAST, EUROPE].map((region) =>
            faults.get(region).add({ operation: "put", keyPrefix: "segments/", fault: { kind: "storage-full" } })
          )
        ),
        () => effect,
        (removers) => Effect.sync(() => removers.forEach((remove) => remove()))
      ),
    /** Returns a function that brings the bucket back. */
    lose: (region) => faults.get(region).add({ fault: { kind: "bucket-vanished" } }),
    abandon: ({
      isDryRun = false,
      region = WEST,
      liveAgents = [],
      buckets = stores,
      regions = REGIONS,
      isOurs = true,
      setChanges,
      agentGroup,
      agentRegion = EAST
    } = {}) => {
      const session = sessionWith("0".repeat(32), { roles: ["serve"], memoryBytes: 0, agentGroup })
      const directory = { self: { session, region: agentRegion }, allAgents: () => liveAgents }
      const topology = { regions: regions.map((name) => ({ name })) }
      const sets = setChanges === undefined ? bucketSets : new Map([[QUORUM_SET, { ...set, ...setChanges }]])
      const access = { buckets, bucketSets: sets, isOurs: () => Effect.succeed(isOurs), getTimeoutMs: 1_000 }
      return Effect.tap(
        abandonRegion({ ...access, topology, log, store: metadata, directory, entropy }, { region, isDryRun }),
        catchUp
      )
    },
    /** Returns the error code, or else each batch as its value, `gap@OFFSET` or `control@OFFSET`. */
    read: (topic, offset = 0, partition = 0, client = east) =>
      Effect.promise(async () => {
        const { errorCode, records } = await client.fetch(topic, { offset, partition })
        return errorCode === 0 ? batchesOf(records).map(describeBatch) : errorCode
      })
  }
})

const describeBatch = (batch: Buffer): number | string => {
  const offset = batchHeader.baseOffset(batch, 0)
  if (batchHeader.isControl(batch, 0)) return `control@${offset}`
  return batchHeader.recordCount(batch, 0) === 0 ? `gap@${offset}` : Number(recordsOf(batch)[0].value)
}
