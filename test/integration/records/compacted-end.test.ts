// Goal: a consumer reaches the end of a compacted partition whose last record is gone, and a modern one does so by a record.
// Method: three agents in this process. Compaction removes a last record without a key, which leaves the same empty batch as
// the removal of a tombstone by an earlier version.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { untilEffect } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { flushAll, readyToRewrite } from "../rewritten-cluster.ts"

it.live("a compacted partition without a last record ends with a control record from Fetch v11 on", () =>
  Effect.gen(function* () {
    yield* withLimits({ rewriteCheckMs: 10 })
    const cluster = yield* startCluster({ isRewriting: true, settings: { "merge.delay.ms": 0 } })
    yield* readyToRewrite(cluster)
    const { log, port } = cluster.agents[0]!
    const client = yield* connected(port)
    const topicId = yield* Effect.promise(() => client.createTopic("t"))
    for (const key of [Buffer.from("a"), null]) {
      const batch = buildBatch({ records: [{ key, value: Buffer.from("1") }], timestampMs: Date.now() })
      yield* Effect.promise(() => client.produce("t", batch))
    }
    yield* flushAll(cluster)
    const configs = new Map(Object.entries({ "cleanup.policy": "compact", "max.compaction.lag.ms": "1" }))
    yield* changeConfigs({ log }, { type: "topic", name: topicId }, () => configs)
    yield* untilEffect("it is compacted", () => log.state.topicById(topicId)!.partitions[0]!.rewrittenRanges.length > 0)

    const lastBatchAt = async (version: number) => {
      const topics = [{ topic: "t", partitions: [{ partition: 0, fetchOffset: 1, partitionMaxBytes: 1_000 }] }]
      const body = { replicaId: -1, maxWaitMs: 0, minBytes: 1, topics, forgottenTopicsData: [] }
      const batch = (await client.request(Fetch, version, body)).responses[0]!.partitions[0]!.records!
      return [batchHeader.baseOffset(batch, 0), batchHeader.recordCount(batch, 0), batchHeader.isControl(batch, 0)]
    }
    assert.deepStrictEqual(yield* Effect.promise(() => lastBatchAt(11)), [1, 1, true])
    assert.deepStrictEqual(yield* Effect.promise(() => lastBatchAt(10)), [1, 0, false])
  })
)
