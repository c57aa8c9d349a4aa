// Goal: what is changed while agents run holds on all of them, at once and without a restart: configs of topics, their defaults,
// and quotas of clients; and what several change at the same time is neither lost nor mixed.
// Method: three agents in one process, a client in each region. The differential replay (test/compat) compares the answers
// with a real Kafka's.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CODEC_ZSTD } from "#core/records/codec-id.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { startCluster } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected, withRegions } from "../connected-clients.ts"
import { fetchShare, startShareGroup } from "../share-requests.ts"

const TOPIC = 2
const BROKER = 4
const SET = 0
const DELETE = 1
const APPEND = 2

const batchOf = (bytes: number, key: string | null = null): Buffer =>
  buildBatch({
    records: [{ key: key === null ? null : Buffer.from(key), value: Buffer.alloc(bytes, 7) }],
    timestampMs: Date.now()
  })

const change = async (
  client: KafkaClient,
  resource: { readonly type: number; readonly name: string },
  ...configs: ReadonlyArray<readonly [operation: number, name: string, value?: string]>
): Promise<number> => {
  const { responses } = await client.request(IncrementalAlterConfigs, 1, {
    resources: [
      {
        resourceType: resource.type,
        resourceName: resource.name,
        configs: configs.map(([configOperation, name, value = null]) => ({ name, configOperation, value }))
      }
    ],
    validateOnly: false
  })
  return responses[0]!.errorCode
}

const valueOf = async (client: KafkaClient, topic: string, name: string): Promise<string | null | undefined> => {
  const resources = [{ resourceType: TOPIC, resourceName: topic, configurationKeys: [name] }]
  return (await client.request(DescribeConfigs, 4, { resources })).results[0]!.configs[0]?.value
}

it.effect("a topic can opt out of the validation of records", () =>
  Effect.gen(function* () {
    yield* steppedClock
    const { agents } = yield* startCluster({})
    const client = yield* connected(agents[0]!.port)
    const name = "meridian.record.validation.enable"
    const optOut = () => change(client, { type: TOPIC, name: "t" }, [SET, name, "false"])
    const undecodable = batchOf(100)
    undecodable.writeInt16BE(CODEC_ZSTD, batchHeader.AT_ATTRIBUTES)
    batchHeader.writeCrc(undecodable, 0)

    yield* Effect.promise(async () => {
      await client.createTopic("t")
      assert.isUndefined(await valueOf(client, "t", name))
      assert.strictEqual((await client.produce("t", undecodable)).errorCode, errorCodes.UNKNOWN_SERVER_ERROR)
      assert.strictEqual(await optOut(), errorCodes.NONE)
      assert.strictEqual(await valueOf(client, "t", name), "false")
      assert.strictEqual((await client.produce("t", undecodable)).errorCode, errorCodes.NONE)
      assert.strictEqual((await client.fetch("t")).records?.length, undecodable.length)
      assert.strictEqual((await client.listOffset("t", 0)).errorCode, errorCodes.KAFKA_STORAGE_ERROR)
      assert.strictEqual((await client.produce("t", batchOf(100))).baseOffset, 1)
    })
  })
)

describe("configs that are changed while agents run", () => {
  it.live("hold for the next record on every agent: sizes and keys", () =>
    withRegions(async (clients) => {
      const [east, west] = clients
      await east.createTopic("t")
      for (const client of clients) assert.strictEqual((await client.produce("t", batchOf(5_000))).errorCode, 0)
      const topic = { type: TOPIC, name: "t" }
      assert.strictEqual(
        await change(west, topic, [SET, "max.message.bytes", "1000"], [APPEND, "cleanup.policy", "compact"]),
        errorCodes.NONE
      )
      for (const client of clients) {
        assert.strictEqual(await valueOf(client, "t", "cleanup.policy"), "delete,compact")
        assert.strictEqual((await client.produce("t", batchOf(5_000, "k"))).errorCode, errorCodes.MESSAGE_TOO_LARGE)
        assert.strictEqual((await client.produce("t", batchOf(500))).errorCode, errorCodes.INVALID_RECORD)
        assert.strictEqual((await client.produce("t", batchOf(500, "k"))).errorCode, errorCodes.NONE)
      }
      assert.strictEqual(await change(east, topic, [DELETE, "max.message.bytes"]), errorCodes.NONE)
      for (const client of clients) {
        assert.strictEqual(await valueOf(client, "t", "max.message.bytes"), "1048588")
        assert.strictEqual((await client.produce("t", batchOf(5_000, "k"))).errorCode, errorCodes.NONE)
      }
    })
  )

  it.live("of all brokers are the defaults of topics that set nothing themselves", () =>
    withRegions(async (clients) => {
      const [east, west] = clients
      await east.createTopic("plain")
      await east.createTopic("own", { configs: { "max.message.bytes": "9000" } })
      assert.strictEqual(await change(west, { type: BROKER, name: "" }, [SET, "message.max.bytes", "1000"]), 0)
      for (const client of clients) {
        assert.strictEqual(await valueOf(client, "plain", "max.message.bytes"), "1000")
        assert.strictEqual((await client.produce("plain", batchOf(5_000))).errorCode, errorCodes.MESSAGE_TOO_LARGE)
        assert.strictEqual((await client.produce("own", batchOf(5_000))).errorCode, errorCodes.NONE)
      }
    })
  )

  it.live("by many at once all hold: nobody overwrites what another has changed", () =>
    withRegions(async (clients) => {
      await clients[0].createTopic("t")
      const names = ["retention.ms", "segment.ms", "flush.ms", "retention.bytes", "segment.bytes", "flush.messages"]
      const batchResults = await Promise.all(
        names.map((name, index) =>
          change(clients[index % clients.length]!, { type: TOPIC, name: "t" }, [SET, name, "1234567"])
        )
      )
      assert.deepStrictEqual(
        batchResults,
        names.map(() => errorCodes.NONE)
      )
      for (const name of names) assert.strictEqual(await valueOf(clients[1], "t", name), "1234567", name)
    })
  )

  it.live("are changed whole or not at all, and a resource that is named twice is refused twice", () =>
    withRegions(async ([east]) => {
      await east.createTopic("t", { configs: { "retention.ms": "5" } })
      const wrong = await change(east, { type: TOPIC, name: "t" }, [SET, "retention.ms", "6"], [SET, "segment.ms", "x"])
      assert.strictEqual(wrong, errorCodes.INVALID_CONFIG)
      const throttled = "leader.replication.throttled.replicas"
      const replicas = (first: number) => Array.from({ length: 4_000 }, (_, index) => `${first + index}:1`).join(",")
      assert.strictEqual(await change(east, { type: TOPIC, name: "t" }, [APPEND, throttled, replicas(0)]), 0)
      const tooLong = await change(east, { type: TOPIC, name: "t" }, [APPEND, throttled, replicas(4_000)])
      assert.strictEqual(tooLong, errorCodes.INVALID_CONFIG, "longer than an answer could tell it")
      const asked = { resourceType: TOPIC, resourceName: "t", configs: [{ name: "retention.ms", value: "7" }] }
      const { responses } = await east.request(AlterConfigs, 2, { resources: [asked, asked], validateOnly: false })
      assert.deepStrictEqual(
        responses.map(({ errorCode }) => errorCode),
        [errorCodes.INVALID_REQUEST, errorCodes.INVALID_REQUEST]
      )
      assert.strictEqual(await valueOf(east, "t", "retention.ms"), "5")
    })
  )
})

describe("quotas of clients", () => {
  const limit = async (client: KafkaClient, rates: Readonly<Record<string, number | null>>): Promise<void> => {
    const ops = Object.entries(rates).map(([key, value]) => ({ key, value: value ?? 0, remove: value === null }))
    const entity = [{ entityType: "client-id", entityName: null }]
    const { entries } = await client.request(AlterClientQuotas, 1, { entries: [{ entity, ops }], validateOnly: false })
    assert.deepInclude(entries[0]!, { errorCode: errorCodes.NONE })
  }

  it.effect("make every agent tell a client that exceeds them to wait, and read nothing of it meanwhile", () =>
    Effect.flatMap(steppedClock, (nowMs) =>
      withRegions(async (clients) => {
        const [east, , eu] = clients
        await east.createTopic("t")
        const produce = async (client: KafkaClient, bytes: number): Promise<number> => {
          const { responses, throttleTimeMs } = await client.request(Produce, 9, {
            transactionalId: null,
            acks: -1,
            timeoutMs: 30_000,
            topicData: [{ name: "t", partitionData: [{ index: 0, records: batchOf(bytes) }] }]
          })
          assert.strictEqual(responses[0]!.partitionResponses[0]!.errorCode, errorCodes.NONE)
          return throttleTimeMs
        }
        assert.strictEqual(await produce(eu, 100_000), 0)
        await limit(east, { producer_byte_rate: 10_000 })
        for (const client of clients) {
          await valueOf(client, "t", "retention.ms")
          const beganMs = nowMs()
          assert.strictEqual(await produce(client, 90_000), 0, "within the window")
          const throttleMs = await produce(client, 20_000)
          // Ten seconds' worth may come at once, and what passes meanwhile counts.
          assert.isAbove(throttleMs, 900 - (nowMs() - beganMs))
          assert.isBelow(throttleMs, 1_100)
          const startedMs = nowMs()
          await valueOf(client, "t", "retention.ms")
          assert.isAbove(nowMs() - startedMs, throttleMs - 50, "the connection waits")
        }
        await limit(eu, { producer_byte_rate: null })
        await valueOf(east, "t", "retention.ms")
        assert.strictEqual(await produce(east, 100_000), 0)
      })
    )
  )

  it.live("of consumers keep an answer within the window, and never keep it empty", () =>
    withRegions(async ([east, west]) => {
      await east.createTopic("t")
      for (let round = 0; round < 5; round++) await east.produce("t", batchOf(20_000))
      await limit(east, { consumer_byte_rate: 1_000 })
      const { responses, throttleTimeMs } = await east.request(Fetch, 12, {
        replicaId: -1,
        maxWaitMs: 0,
        minBytes: 1,
        topics: [{ topic: "t", partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 10_000_000 }] }],
        forgottenTopicsData: []
      })
      const { length } = responses[0]!.partitions[0]!.records!
      assert.isAbove(length, 20_000)
      assert.isBelow(length, 21_000, "one batch, although it is more than the window gives")
      assert.isAbove(throttleTimeMs, 10_000)

      const shared = await fetchShare(west, await startShareGroup(west, "t"))
      const { acquiredRecords } = shared.responses[0]!.partitions[0]!
      assert.deepStrictEqual(acquiredRecords, [{ firstOffset: 0, lastOffset: 0, deliveryCount: 1 }])
      assert.isAbove(shared.throttleTimeMs, 10_000, "the quota also applies to share consumers")
    })
  )
})

describe("producers of a partition", () => {
  it.live("are described by every agent, with their last sequence", () =>
    withRegions(async (clients) => {
      const [east] = clients
      await east.createTopic("t")
      const idempotent = buildBatch({
        records: [1, 2, 3].map((value) => ({ key: null, value: Buffer.from([value]) })),
        timestampMs: Date.now(),
        producerId: 77,
        producerEpoch: 2,
        baseSequence: 0
      })
      assert.strictEqual((await east.produce("t", idempotent)).errorCode, errorCodes.NONE)
      for (const client of clients) {
        const { topics } = await client.request(DescribeProducers, 0, {
          topics: [{ name: "t", partitionIndexes: [0] }]
        })
        const { activeProducers, errorCode } = topics[0]!.partitions[0]!
        assert.strictEqual(errorCode, errorCodes.NONE)
        assert.strictEqual(activeProducers.length, 1)
        assert.deepInclude(activeProducers[0]!, { producerId: 77, producerEpoch: 2, lastSequence: 2 })
      }
    })
  )
})
