/** Checks merging with a bucket in a region without agents, and after a background agent has started in that region. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { make as instrument } from "#backends/object/instrumented.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { MiB } from "#core/model/byte-units.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { REGIONS, settingsOf, startAgent, type TestCluster } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { flushAll, merged, readyToRewrite } from "../rewritten-cluster.ts"

const [HOME, , FAR] = REGIONS
const LARGE_BYTES = MiB / 2

describe("merging with a bucket in a region without agents", () => {
  it.live("skips the large topic until a background agent merges it there without transfer", () =>
    Effect.gen(function* () {
      const quick = { rewriteCheckMs: 10, mergePeriodDelays: 1e14 }
      yield* withLimits({ ...quick, mergeTransferFloorBytesPerSecond: 0 })
      const metadata = yield* makeMemoryMetadata
      const stores = REGIONS.map((name) => ({
        name,
        region: name,
        zone: name,
        store: makeMemoryBucket({ bucket: name })
      }))
      const { store, counters: transferred } = instrument(stores[2]!.store)
      const shared = {
        metadata,
        settings: settingsOf({ "merge.delay.ms": 1 }),
        isRewriting: true,
        bucketsOnlyRegion: FAR
      }
      // A second agent in another region might learn of the background agent late, and would then do its work.
      const agents = [
        yield* startAgent({ ...shared, name: HOME, region: HOME, stores: stores.with(2, { ...stores[2]!, store }) })
      ]
      const cluster = { agents, metadata }
      yield* readyToRewrite(cluster as unknown as TestCluster)
      const client = yield* connected(agents[0]!.port)
      yield* Effect.promise(async () => {
        for (const [topic, bytes] of Object.entries({ large: LARGE_BYTES, small: 100 })) {
          await client.createTopic(topic, { partitions: 1 })
          await client.produce(topic, buildBatch({ records: [{ key: null, value: Buffer.alloc(bytes) }] }), 0)
        }
      })
      yield* flushAll(cluster)
      // Without the allowance, one plan would merge both topics.
      yield* merged(cluster, "small")
      const { state } = agents[0]!.log
      assert.isEmpty(state.topicByName("large")!.partitions[0]!.rewrittenRanges)
      assert.isEmpty(state.rewrites.open)

      yield* startAgent({ ...shared, name: FAR, region: FAR, stores, roles: ["background"] })
      yield* merged(cluster, "large")
      assert.closeTo(transferred.put.bytes, LARGE_BYTES, LARGE_BYTES / 10, "only the original segment was sent")
      assert.isBelow(transferred.get.bytes, LARGE_BYTES / 10)
    })
  )
})
