/**
 * Goal: quotas and limits hold for the principal that a client has proved to be, and for nobody else.
 * Method: three agents in one process, and clients with certificates.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import * as entropy from "#backends/entropy.ts"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { directLog } from "#core/log/upkeep/direct-log.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { until } from "../../support/until.ts"
import { startCluster, type TestAgent } from "../cluster.ts"
import { KafkaClient } from "../kafka-client.ts"

const BROKER = 4

const connectAs = async (user: string, agent: TestAgent): Promise<KafkaClient> => {
  await Effect.runPromise(agent.log.barrier)
  return await KafkaClient.connectTls(agent.ports.SSL!, TEST_AUTHORITY.identity(user))
}

const produce = async (client: KafkaClient, producerId: number) => {
  const batch = { records: [{ key: null, value: Buffer.alloc(1_000) }], timestampMs: Date.now() }
  const records = buildBatch({ ...batch, producerId, producerEpoch: 0, baseSequence: 0 })
  const topicData = [{ name: "t", partitionData: [{ index: 0, records }] }]
  const answer = await client.request(Produce, 9, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData })
  return { errorCode: answer.responses[0]!.partitionResponses[0]!.errorCode, isThrottled: answer.throttleTimeMs > 0 }
}

const quota = (names: Readonly<Record<string, string>>, value: number) => ({
  entity: Object.entries(names).map(([entityType, entityName]) => ({ entityType, entityName })),
  ops: [{ key: "producer_byte_rate", value, remove: false }]
})

const setUp = async (admin: KafkaClient): Promise<void> => {
  const topics = [{ name: "t", numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }]
  await admin.request(CreateTopics, 5, { topics, timeoutMs: 30_000, validateOnly: false })
  const configs = ["producers", "connections"].map((what) => ({
    name: `max.${what}.per.principal`,
    configOperation: 0,
    value: "1"
  }))
  const resources = [{ resourceType: BROKER, resourceName: "", configs }]
  const { responses } = await admin.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  assert.include(responses[0], { errorCode: errorCodes.NONE })
  const entries = [
    quota({ user: "CN=slow" }, 10),
    quota({ user: "CN=fast" }, 10),
    quota({ user: "CN=fast", "client-id": "test" }, 1e9)
  ]
  await admin.request(AlterClientQuotas, 1, { entries, validateOnly: false })
}

it.live("limits the producers, connections and bytes of each principal", () =>
  Effect.gen(function* () {
    const metadata = yield* makeMemoryMetadata
    // It raises the format level at once, for which agents would take seconds.
    yield* Effect.provide(
      directLog,
      Layer.provide(FollowedLog.layer({ shard: 0 }), [Layer.succeed(MetadataStore, metadata), entropy.layer])
    )
    const { agents } = yield* startCluster({
      metadata,
      protocols: ["SSL"],
      settings: { "ssl.client.auth": "required" }
    })
    const [east, west] = agents as [TestAgent, TestAgent]
    const served = { errorCode: errorCodes.NONE as number, isThrottled: false }
    yield* Effect.promise(async () => {
      await setUp(await KafkaClient.connect(east.port))
      const leaky = await connectAs("leaky", west)
      assert.deepEqual(await produce(leaky, 1), served)
      const elsewhere = await produce(await connectAs("leaky", east), 2)
      assert.strictEqual(elsewhere.errorCode, errorCodes.THROTTLING_QUOTA_EXCEEDED, "producers count for the cluster")

      const again = async () => await produce(await connectAs("leaky", west), 1)
      assert.instanceOf(await again().catch((error: unknown) => error), Error, "a second connection is closed")
      assert.deepEqual(await produce(await connectAs("fast", west), 3), served)
      assert.deepEqual(await produce(await connectAs("slow", west), 4), { ...served, isThrottled: true })
      assert.deepEqual(await produce(await KafkaClient.connect(east.port), 5), served)
      leaky.close()
      assert.deepEqual(await until("a new connection is admitted", () => again().catch(() => undefined)), served)
    })
  })
)
