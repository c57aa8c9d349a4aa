// Goal: what a region reads costs one GET per block of its own bucket, however many agents and consumers read it, at the
// tail and later, and none of another region's.
// Method: nine agents in one process (cluster.ts), real sockets, buckets that count.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { consumeAll, createTopic, produceAll } from "../region-reads.ts"

/** A busy machine is no reason to ask a second bucket, or to read a block without its owner. */
const PATIENT = { "bucket.read.hedge.ms": 4_000 }
const PATIENT_PEERS = { peerBlockTimeoutMs: 600_000 }
const BATCHES = 40
const READERS_PER_AGENT = 3

const blocksOf = (state: PartitionState): number => {
  const segments = new Set<string>()
  for (let index = 0; index < state.runCount; index++) segments.add(state.run(index).segment.segmentId)
  // One partition is one run of a segment, and so one block.
  return segments.size
}

describe("a region of three agents with nine consumers", () => {
  it.live("reads every block from its own bucket once, unless one of its agents wrote the block", () =>
    Effect.gen(function* () {
      yield* withLimits(PATIENT_PEERS)
      const { agents, asked } = yield* startCluster({ agentsPerRegion: 3, settings: PATIENT, cachesWrites: true })
      yield* Effect.promise(() => createTopic(agents, "t"))
      const batches = Array.from({ length: BATCHES }, (_, index) =>
        buildBatch({ records: [{ key: null, value: Buffer.alloc(20_000, index) }], timestampMs: 1 })
      )
      const consumeEverywhere = () =>
        agents.flatMap((agent) => Array.from({ length: READERS_PER_AGENT }, () => consumeAll(agent, "t", BATCHES)))
      const atTheTail = consumeEverywhere()
      yield* Effect.promise(() => produceAll(agents[1]!, "t", batches))
      const read = yield* Effect.promise(() => Promise.all(atTheTail))
      yield* Effect.promise(() => Promise.all(consumeEverywhere()))
      const bytes = batches.reduce((sum, batch) => sum + batch.length, 0)
      assert.deepStrictEqual(
        read,
        read.map(() => bytes)
      )
      const blocks = blocksOf(agents[0]!.log.state.topics()[0]!.partitions[0]!)
      assert.isAtLeast(blocks, BATCHES / 2)
      for (const from of REGIONS) {
        const gets = REGIONS.map((bucket) => asked(from, bucket).get.requests)
        assert.deepStrictEqual(
          gets,
          REGIONS.map((bucket) => (bucket === from && from !== agents[1]!.region ? blocks : 0)),
          from
        )
      }
    }).pipe(Effect.provide(Logger.layer([])))
  )
})
