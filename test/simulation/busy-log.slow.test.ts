/**
 * Goal: on a busy log, a small write takes little longer than one commit of the database and the trip to the sequencer.
 * Method: in simulated time, four producers in each region write to an inline topic at random moments. The database
 * commits in 65 to 73 ms, and the other regions are 65 and 80 ms from the sequencer. The network loses no packets.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Random } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logLimits } from "#core/log/limits.ts"
import { withLimits } from "../support/limits.ts"
import { REGIONS } from "./cluster/regions.ts"
import { ScriptedCluster } from "./database-outage/scripted-cluster.ts"
import { type SimClient } from "./workload/client.ts"
import { createTopicsRequest } from "./workload/topics.ts"

const MEDIANS_MS_MAX = [85, 155, 175]
const MEASURED_MS = 12_000

const produce = Effect.fnUntraced(function* (client: SimClient, latenciesMs: Array<number>) {
  for (;;) {
    yield* Effect.sleep(yield* Random.nextBetween(0, 60))
    const timestampMs = yield* Effect.clockWith((clock) => clock.currentTimeMillis)
    const records = buildBatch({ records: [{ key: null, value: Buffer.alloc(1_000) }], timestampMs })
    const topicData = [{ name: "busy", partitionData: [{ index: 0, records }] }]
    const sentAtMs = yield* monotonicMs
    const { answer } = yield* client.ask(Produce, 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topicData
    })
    assert.equal(answer.responses[0]!.partitionResponses[0]!.errorCode, 0)
    latenciesMs.push((yield* monotonicMs) - sentAtMs)
  }
})

it.effect(
  "small writes on a busy log have a median of 85, 155 and 175 ms at most, and a p99 within 1.3 times that",
  () =>
    Effect.map(withLimits({ formatUpgradeDelayMs: 0 }), () => {
      const script = new ScriptedCluster(1, [1, 1, 1])
      script.cluster.links.resentChance = 0
      const admin = script.client(REGIONS[0])
      const topic = { name: "busy", partitions: 1, configs: { "meridian.inline": "true" } }
      script.complete(admin.process, admin.ask(CreateTopics, 7, createTopicsRequest([topic])))
      const latenciesMs = REGIONS.map((region) => {
        const ofRegion: Array<number> = []
        for (let count = 0; count < 4; count++) {
          const client = script.client(region)
          client.process.fork(Effect.orDie(produce(client, ofRegion)))
        }
        return ofRegion
      })
      script.run(2_000)
      const { state } = script.cluster.agents[0]!.running!.log
      const seqBefore = state.seq
      for (const ofRegion of latenciesMs) ofRegion.length = 0
      script.run(MEASURED_MS)

      for (const [index, ofRegion] of latenciesMs.entries()) {
        const sorted = ofRegion.toSorted((left, right) => left - right)
        const [medianMs, p99Ms] = [0.5, 0.99].map((share) => sorted[Math.floor(share * sorted.length)]!)
        assert.isAtMost(medianMs!, MEDIANS_MS_MAX[index]!, REGIONS[index])
        assert.isAtMost(p99Ms!, 1.3 * medianMs!, REGIONS[index])
      }
      assert.isAtMost(state.seq - seqBefore, MEASURED_MS / logLimits.pipelineIntervalMs + logLimits.pipelineBurstRows)
    }),
  120_000
)
