// Goal: tools that declare topics (Terraform, operators) find the replication factor that they declared, whoever lives.
// Method: agents of three regions in one process, and a fourth that ends.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { until, untilEffect } from "../../support/until.ts"
import { settingsOf, startAgent, startCluster } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected } from "../connected-clients.ts"

const declare = async (client: KafkaClient, name: string, replicationFactor: number): Promise<number> => {
  const topic = { name, numPartitions: 3, replicationFactor, assignments: [], configs: [] }
  const { topics } = await client.request(CreateTopics, 7, { topics: [topic], timeoutMs: 30_000, validateOnly: false })
  assert.strictEqual(topics[0]!.errorCode, 0)
  return topics[0]!.replicationFactor
}

/** Of each partition: replicas, those in sync, and those that are offline. Both APIs must say the same. */
const shown = async (client: KafkaClient, name: string): Promise<ReadonlyArray<ReadonlyArray<number>>> => {
  const { partitions } = await client.describe(name)
  const request = { topics: [{ name }], responsePartitionLimit: 100, cursor: null }
  const described = (await client.request(DescribeTopicPartitions, 0, request)).topics[0]!.partitions
  const countsOf = (all: typeof partitions | typeof described) =>
    all.map(({ replicaNodes, isrNodes, offlineReplicas }) => [
      new Set(replicaNodes).size,
      isrNodes.length,
      offlineReplicas.length
    ])
  assert.deepStrictEqual(countsOf(described), countsOf(partitions))
  return countsOf(partitions)
}

const all = (...counts: ReadonlyArray<number>) => [counts, counts, counts]

describe("the replicas of a topic", () => {
  it.live("are as many as it was declared with; when an agent ends, fewer of them are in sync", () =>
    Effect.gen(function* () {
      const { agents, metadata, stores } = yield* startCluster()
      const ending = yield* Scope.make()
      const settings = settingsOf({})
      const fourth = startAgent({ name: "ending", region: "eu-west-1", settings, metadata, stores })
      yield* Scope.provide(fourth, ending)
      const members = (count: number) =>
        untilEffect(`every agent knows ${count} members`, () =>
          agents.every(({ memberCount }) => memberCount() === count)
        )
      yield* members(4)
      const [east, west] = yield* Effect.forEach(agents, ({ port }) => connected(port))
      yield* Effect.promise(async () => {
        assert.strictEqual(await declare(east!, "four", 4), 4)
        assert.strictEqual(await declare(east!, "six", 6), 6)
        assert.strictEqual(await declare(east!, "default", -1), 1, "one in each zone of the region")
        for (const client of [east!, west!]) {
          // An agent is named when it has said where clients find it. That may be between the two requests of `shown`.
          await until(
            "four replicas are in sync",
            async () => (await client.describe("four")).partitions[0]!.isrNodes.length === 4
          )
          assert.deepStrictEqual(await shown(client, "four"), all(4, 4, 0))
          assert.deepStrictEqual(await shown(client, "six"), all(6, 4, 2))
          assert.deepStrictEqual(await shown(client, "default"), all(1, 1, 0))
        }
      })
      yield* Scope.close(ending, Exit.void)
      yield* members(3)
      yield* Effect.promise(async () => {
        for (const client of [east!, west!]) {
          assert.deepStrictEqual(await shown(client, "four"), all(4, 3, 1))
          assert.deepStrictEqual(await shown(client, "default"), all(1, 1, 0))
          const { brokers } = await client.request(Metadata, 12, { topics: [], allowAutoTopicCreation: false })
          assert.lengthOf(brokers, 1, "nobody is told an address of an agent that is gone")
        }
      })
    })
  )

  it.live("of a topic that is made without a number are default.replication.factor", () =>
    Effect.gen(function* () {
      const { agents } = yield* startCluster({ settings: { "default.replication.factor": 2 } })
      const client = yield* connected(agents[0]!.port)
      yield* Effect.promise(async () => {
        assert.strictEqual(await declare(client, "declared", -1), 2)
        const topics = [{ name: "by-a-question", topicId: UUID_ZERO }]
        await client.request(Metadata, 12, { topics, allowAutoTopicCreation: true })
        for (const name of ["declared", "by-a-question"]) {
          const partitions = (await client.describe(name)).partitions
          for (const { replicaNodes } of partitions) assert.lengthOf(replicaNodes, 2)
        }
      })
    })
  )
})
