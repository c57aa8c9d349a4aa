// Goal: a tool that assigns replicas sees its assignment in Metadata, in its order.
// Method: agents of three regions in one process. Each leads all partitions for the clients of its own region.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { assignedTopicIds } from "#core/log/features/topics/declared-replicas.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { AlterPartitionReassignments } from "#core/protocol/api/45-alter-partition-reassignments.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { withLimits } from "../../support/limits.ts"
import { startCluster } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected } from "../connected-clients.ts"

type Lists = ReadonlyArray<ReadonlyArray<number>>

const create = async (client: KafkaClient, name: string, lists: Lists): Promise<number> => {
  const assignments = lists.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds }))
  const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }]
  return (await client.request(CreateTopics, 7, { topics, timeoutMs: 30_000, validateOnly: false })).topics[0]!
    .errorCode
}

const shown = async (client: KafkaClient, name: string) => (await client.describe(name)).partitions

describe("a declared replica assignment", () => {
  it.live("is shown wherever it contains the client's leader, and the oldest gives way at the limit", () =>
    Effect.gen(function* () {
      yield* withLimits({ assignedTopicsMax: 2 })
      const { agents } = yield* startCluster()
      const [east, west] = yield* Effect.forEach(agents, ({ port }) => connected(port))
      yield* Effect.promise(async () => {
        await east!.createTopic("plain")
        const [eastId, westId] = [
          (await shown(east!, "plain"))[0]!.leaderId,
          (await shown(west!, "plain"))[0]!.leaderId
        ]
        const lists = [
          [westId, eastId],
          [99, eastId],
          [eastId, 98]
        ]
        assert.strictEqual(await create(east!, "t", lists.slice(0, 2)), 0)
        assert.lengthOf(await shown(east!, "t"), 2)
        const topics = [{ name: "t", count: 3, assignments: [{ brokerIds: lists[2]! }] }]
        await east!.request(CreatePartitions, 3, { topics, timeoutMs: 30_000, validateOnly: false })
        assert.notStrictEqual(await create(east!, "t", [[eastId]]), 0)

        const partitions = await shown(east!, "t")
        assert.deepStrictEqual(
          partitions.map(({ replicaNodes }) => replicaNodes),
          lists
        )
        assert.deepInclude(partitions[1], { leaderId: eastId, isrNodes: [eastId], offlineReplicas: [99] })
        await Effect.runPromise(agents[1]!.log.barrier)
        const [containing, other] = await shown(west!, "t")
        assert.deepInclude(containing, { leaderId: westId, replicaNodes: lists[0] })
        assert.deepStrictEqual([other!.leaderId, other!.replicaNodes[0]], [westId, westId])

        const reassign = async (replicas: ReadonlyArray<number>, allowReplicationFactorChange = true) => {
          const topics = [{ name: "t", partitions: [{ partitionIndex: 1, replicas }] }]
          const request = { topics, allowReplicationFactorChange, timeoutMs: 30_000 }
          return (await east!.request(AlterPartitionReassignments, 1, request)).responses[0]!.partitions[0]!.errorCode
        }
        assert.strictEqual(await reassign([westId, 97]), 0, "kminion's probe does this at every start")
        assert.strictEqual((await shown(east!, "t"))[1]!.replicaNodes[0], eastId)
        assert.strictEqual(await reassign([eastId], false), errorCodes.INVALID_REPLICATION_FACTOR)
        assert.strictEqual(await reassign([eastId]), 0)
        assert.deepStrictEqual(
          (await shown(east!, "t")).map(({ replicaNodes }) => replicaNodes),
          lists.with(1, [eastId])
        )

        const { state } = agents[0]!.log
        const idsOf = (...names: ReadonlyArray<string>) => names.map((name) => state.topicByName(name)!.topicId)
        assert.deepStrictEqual(assignedTopicIds(state), idsOf("t"))
        for (const name of ["u", "v"]) await create(east!, name, lists)
        assert.deepStrictEqual(assignedTopicIds(state), idsOf("u", "v"))
      })
    })
  )
})
