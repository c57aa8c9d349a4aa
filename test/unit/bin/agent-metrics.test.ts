/**
 * Goal: what an agent calls a counter never goes back: to whoever reads metrics that is a restart, and all of it is counted again.
 * Method: a quorum in memory whose local bucket is away, looked at while a block comes from another region, and after.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { RunReader } from "#core/fetch/run-reader.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { Metrics, type ObservedName } from "#core/telemetry/metrics.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { observeReads } from "../../../bin/agent/metrics.ts"
import { makeAddress, makeWorld } from "../replication/quorum/quorum-world.ts"
import { observedMetrics } from "./observed-metrics.ts"

describe("blocks by where they came from", () => {
  it.effect("are counted once they are here", () =>
    Effect.gen(function* () {
      const { metrics, observed } = observedMetrics()
      const world = yield* makeWorld()
      const counters = { cache: {}, peerReads: 0, peerReadBytes: 0 }
      yield* observeReads.pipe(
        Effect.provideService(Metrics, metrics),
        Effect.provideService(QuorumStatus, world.status),
        Effect.provideService(RunReader, { counters, cacheBytes: () => 0 } as unknown as RunReader["Service"])
      )
      const told = (name: ObservedName, from: string): number =>
        observed(name).find(({ attributes }) => attributes?.["from"] === from)!.value
      const address = { ...(yield* makeAddress), ackedBuckets: ["b2"] }
      yield* world.buckets[1]!.inner.put(segmentKey(address), [Buffer.alloc(100)])
      world.buckets[0]!.plan.add({ fault: { kind: "bucket-vanished" } })
      world.buckets[1]!.plan.add({ operation: "get", fault: { kind: "delay", ms: 50 } })
      const read = yield* Effect.forkChild(
        world.store.read(address, { offset: 0, length: 100 }, () => true),
        { startImmediately: true }
      )
      assert.strictEqual(told("meridian_blocks_read", "bucket"), 0)
      yield* TestClock.adjust(50)
      yield* Fiber.join(read)
      assert.deepStrictEqual(
        ["bucket", "remote_bucket"].map((from) => [
          told("meridian_blocks_read", from),
          told("meridian_block_bytes_read", from)
        ]),
        [
          [0, 0],
          [1, 100]
        ]
      )
    })
  )
})
