// Goal: tools find Kafka's internal topics as on Kafka: there once groups are in use, never because they asked, closed to writers;
// and who reads committed offsets there is told that there are none, instead of hearing nothing.
// Method: three agents in one process. test/system compares tools with a real Kafka.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { withRegions } from "../connected-clients.ts"

const OFFSETS = "__consumer_offsets"
const TRANSACTIONS = "__transaction_state"
const batch = buildBatch({ records: [{ key: Buffer.from("k"), value: Buffer.from("v") }], timestampMs: Date.now() })

/** Asked as clients ask that may have topics created: name, error, internal, partitions. */
const told = async (client: KafkaClient, names: ReadonlyArray<string> | null) => {
  const topics = names === null ? null : names.map((name) => ({ name, topicId: UUID_ZERO }))
  const answer = await client.request(Metadata, 12, { topics, allowAutoTopicCreation: true })
  return answer.topics.map((topic) => [topic.name, topic.errorCode, topic.isInternal, topic.partitions.length])
}

describe("internal topics", () => {
  it.live("are not made by a question, but by the first group", () =>
    withRegions(async ([east, west]) => {
      const missing = errorCodes.UNKNOWN_TOPIC_OR_PARTITION
      assert.deepStrictEqual(await told(east, [OFFSETS, TRANSACTIONS]), [
        [OFFSETS, missing, true, 0],
        [TRANSACTIONS, missing, true, 0]
      ])
      assert.deepStrictEqual(await told(east, null), [])
      await east.request(FindCoordinator, 4, { keyType: 0, coordinatorKeys: ["g"] })
      assert.deepStrictEqual(await told(west, null), [[OFFSETS, 0, true, 50]])
      const request = { topics: [{ name: OFFSETS }], responsePartitionLimit: 100, cursor: null }
      const [described] = (await west.request(DescribeTopicPartitions, 0, request)).topics
      assert.deepInclude(described, { errorCode: 0, isInternal: true })
    })
  )

  it.live("take no records, and lose none by a request", () =>
    withRegions(async ([east]) => {
      await east.request(FindCoordinator, 4, { keyType: 0, coordinatorKeys: ["g"] })
      assert.strictEqual((await east.produce(OFFSETS, batch)).errorCode, errorCodes.INVALID_TOPIC_EXCEPTION)
      const topics = [{ name: OFFSETS, partitions: [{ partitionIndex: 0, offset: -1 }] }]
      const deleted = await east.request(DeleteRecords, 2, { topics, timeoutMs: 1_000 })
      assert.strictEqual(deleted.topics[0]!.partitions[0]!.errorCode, errorCodes.INVALID_TOPIC_EXCEPTION)
      const ofControllers = {
        name: "__cluster_metadata",
        numPartitions: 1,
        replicationFactor: 1,
        assignments: [],
        configs: []
      }
      const created = { topics: [ofControllers], timeoutMs: 1_000, validateOnly: false }
      assert.strictEqual(
        (await east.request(CreateTopics, 7, created)).topics[0]!.errorCode,
        errorCodes.INVALID_REQUEST
      )
    })
  )

  it.effect("refuse who reads committed offsets there, while their end can be asked for", () =>
    Effect.flatMap(steppedClock, (nowMs) =>
      withRegions(async ([east]) => {
        await east.request(FindCoordinator, 4, { keyType: 0, coordinatorKeys: ["g"] })
        assert.deepInclude(await east.listOffset(OFFSETS, -1), { errorCode: 0, offset: 0 })
        const startedMs = nowMs()
        const { errorCode } = await east.fetch(OFFSETS, { maxWaitMs: 20_000 })
        assert.strictEqual(errorCode, errorCodes.TOPIC_AUTHORIZATION_FAILED)
        assert.isBelow(nowMs() - startedMs, 10_000, "at once")
      })
    )
  )
})
