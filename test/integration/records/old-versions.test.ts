/**
 * Goal: the request versions that Kafka 4.0 has removed work through every agent.
 * Method: three agents in one process. `npm run test:replay -- --old` compares the responses with those of Kafka 3.9.
 */
import { assert, it } from "@effect/vitest"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { until } from "../../support/until.ts"
import { withRegions } from "../connected-clients.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { produce } from "../requests.ts"

const name = "invoices"

const commit = async (client: KafkaClient, version: number, committedOffset: number): Promise<number> => {
  const partitions = [{ partitionIndex: 0, committedOffset, commitTimestamp: 1, committedMetadata: "" }]
  const { topics } = await client.request(OffsetCommit, version, { groupId: "billing", topics: [{ name, partitions }] })
  return topics[0]!.partitions[0]!.errorCode
}

const fetchOffset = async (client: KafkaClient, version: number) => {
  const body = { groupId: "billing", topics: [{ name, partitionIndexes: [0] }] }
  return (await client.request(OffsetFetch, version, body)).topics[0]!.partitions[0]!
}

const listOffsets = async (client: KafkaClient, timestamp: number, maxNumOffsets: number) => {
  const topics = [{ name, partitions: [{ partitionIndex: 0, timestamp, maxNumOffsets }] }]
  return (await client.request(ListOffsets, 0, { replicaId: -1, topics })).topics[0]!.partitions[0]!.oldStyleOffsets
}

it.live("an old client creates a topic, finds and commits offsets through any agent, and deletes the topic", () =>
  withRegions(async (clients) => {
    const [client] = clients
    const configs = [{ name: "retention.ms", value: "-1" }]
    const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs }]
    assert.equal((await client.request(CreateTopics, 0, { topics })).topics[0]!.errorCode, errorCodes.NONE)

    const resources = [{ resourceType: 2, resourceName: name, configurationKeys: ["retention.ms", "cleanup.policy"] }]
    const described = (await client.request(DescribeConfigs, 0, { resources })).results[0]!.configs
    assert.deepEqual(Object.fromEntries(described.map((config) => [config.name, config.isDefault])), {
      "retention.ms": false,
      "cleanup.policy": true
    })

    const records = [1_000, 2_000, 3_000].map((timestampMs) => ({ key: null, value: null, timestampMs }))
    await produce(client, name, { records })
    assert.deepEqual(await listOffsets(client, -1, 1), [3])
    assert.deepEqual(await listOffsets(client, -1, 9), [3, 0])
    assert.deepEqual(await listOffsets(client, -2, 9), [0])
    assert.deepEqual(await listOffsets(client, 1_500, 9), [1, 0])
    assert.deepEqual(await listOffsets(client, 3_001, 1), [3])
    assert.deepEqual(await listOffsets(client, -1, -1), [])

    for (const [offset, each] of clients.entries()) {
      await until("the coordinator is loaded", async () => (await commit(each, 1, offset)) === errorCodes.NONE)
      assert.equal((await fetchOffset(client, 1)).committedOffset, offset)
    }

    // Version 0 refers to offsets in ZooKeeper.
    assert.equal(await commit(client, 0, 0), errorCodes.UNSUPPORTED_VERSION)
    assert.include(await fetchOffset(client, 0), { errorCode: errorCodes.UNSUPPORTED_VERSION, committedOffset: -1 })
    assert.equal((await fetchOffset(client, 1)).committedOffset, 2)

    const { responses } = await client.request(DeleteTopics, 0, { topicNames: [name], timeoutMs: 5_000 })
    assert.equal(responses[0]!.errorCode, errorCodes.NONE)
  })
)
