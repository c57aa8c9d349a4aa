// Goal: records that have moved to two regions stay in both while they are merged or compacted.
// Method: one agent in this process, on three zones of one region whose segments move to a bucket in each of two regions.
// Tiering copies nothing here, so the other region has only what the rewrite itself has put there.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeDatabase } from "#backends/metadata/memory.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { FaultPlan, make as makeFaulty } from "../../fakes/faulty-object-store.ts"
import { withLimits } from "../../support/limits.ts"
import { untilEffect } from "../../support/until.ts"
import { settingsOf, startAgent } from "../cluster.ts"
import { connected, recordsOf } from "../connected-clients.ts"
import { flushAll } from "../rewritten-cluster.ts"

const ZONES = ["az4", "az5", "az6"]
const [HOME, OTHER] = ["us-east-1", "us-west-2"]
const KINDS = {
  merged: { configs: {}, mergeDelayMs: 1 },
  compacted: { configs: { "cleanup.policy": "compact", "max.compaction.lag.ms": "1" }, mergeDelayMs: 0 }
}

describe("records of a set with movesTo survive the loss of the zones' region", () => {
  for (const [kind, { configs, mergeDelayMs }] of Object.entries(KINDS)) {
    it.live(`right after they were ${kind}`, () =>
      Effect.gen(function* () {
        yield* withLimits({ rewriteCheckMs: 10, mergePeriodDelays: 1e14 })
        const { store: metadata } = yield* makeDatabase
        const homeFaults = new FaultPlan()
        const stores = [...ZONES, HOME, OTHER].map((name) => {
          const [region, plan] = name === OTHER ? [OTHER, new FaultPlan()] : [HOME, homeFaults]
          return { name, region, zone: name, store: makeFaulty(makeMemoryBucket({ bucket: name }), plan) }
        })
        const moves = { to: [HOME, OTHER], holdMs: 1_200_000 }
        const bucketSet = { buckets: ZONES, writes: 2, failureDomain: "zone", moves } as const
        const settings = settingsOf({ "merge.delay.ms": mergeDelayMs })
        const agent = yield* startAgent({
          name: "a",
          region: HOME,
          settings,
          metadata,
          stores,
          bucketSet,
          isRewriting: true
        })
        const { state } = agent.log
        const client = yield* connected(agent.port)
        yield* Effect.promise(async () => {
          await client.createTopic("t", { configs })
          for (const key of ["a", "b"]) {
            const record = { key: Buffer.from(key), value: Buffer.from(key) }
            await client.produce("t", buildBatch({ records: [record], timestampMs: Date.now() }))
          }
        })
        yield* flushAll({ agents: [agent], metadata })
        const partition = state.topicByName("t")!.partitions[0]!
        yield* untilEffect("both records are rewritten", () => partition.rewrittenRanges[0]?.nextOffset === 2)

        homeFaults.add({ fault: { kind: "bucket-vanished" } })
        const { errorCode, records } = yield* Effect.promise(() => client.fetch("t", { offset: 0 }))
        assert.deepStrictEqual([errorCode, recordsOf(records).map(({ value }) => String(value))], [0, ["a", "b"]])
      })
    )
  }
})
