// Inline topics are configured, written and read through Kafka's APIs. The tests run three agents in one process.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { connected, recordsOf } from "../connected-clients.ts"

const INLINE = { "meridian.inline": "true" }
const [TOPIC, BROKER] = [2, 4]

const started = Effect.gen(function* () {
  yield* steppedClock
  const database = { kind: "postgres", survives: "region", why: "PostgreSQL has no synchronous standby: add one" }
  const cluster = yield* startCluster({
    startsAtOldestFormat: true,
    databaseDurability: () => database
  })
  const clients = yield* Effect.forEach(cluster.agents, ({ port }) => connected(port))
  const segmentCount = () => cluster.agents.reduce((sum, { metrics }) => sum + metrics.counters.segmentsWritten, 0)
  return { ...cluster, database, clients, segmentCount }
})

const batchOf = (value: string, timestampMs = 1_000, producer = {}) =>
  buildBatch({ records: [{ key: null, value: Buffer.from(value) }], timestampMs, ...producer })

it.effect("meridian.inline is refused with the fix while it would be unsafe", () =>
  Effect.gen(function* () {
    const {
      clients: [client],
      database
    } = yield* started
    const create = async (configs) => {
      const listed = Object.entries(configs).map(([name, value]) => ({ name, value }))
      const topics = [{ name: "t", numPartitions: 1, replicationFactor: -1, assignments: [], configs: listed }]
      return (await client.request(CreateTopics, 7, { topics })).topics[0]
    }
    const set = async (resourceType, resourceName, name, value) => {
      const resources = [{ resourceType, resourceName, configs: [{ name, configOperation: 0, value }] }]
      return (await client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })).responses[0]
    }
    const assertRefused = ({ errorCode, errorMessage }, text) => {
      assert.strictEqual(errorCode, errorCodes.INVALID_CONFIG)
      assert.include(errorMessage, text)
    }
    yield* Effect.promise(async () => {
      const local = `local:${REGIONS[0]}`
      database.survives = "nothing"
      assertRefused(await create(INLINE), "no synchronous standby: add one")
      database.survives = "region"
      await set(BROKER, "", "meridian.default.placement", local)
      assertRefused(await create(INLINE), "set meridian.inline=false")
      assert.strictEqual((await create({ ...INLINE, "meridian.placement": "async" })).errorCode, errorCodes.NONE)
      assertRefused(await set(TOPIC, "t", "meridian.placement", local), "set meridian.inline=false")
      database.survives = "nothing"
      assert.strictEqual((await set(TOPIC, "t", "retention.ms", "1000")).errorCode, errorCodes.NONE)
    })
  })
)

it.effect("every region reads inline records without a segment, until the database becomes less durable", () =>
  Effect.gen(function* () {
    const { clients, agents, database, segmentCount } = yield* started
    yield* Effect.promise(async () => {
      await clients[0].createTopic("t", { configs: INLINE })
      for (const [index, client] of clients.entries()) {
        assert.strictEqual((await client.produce("t", batchOf(REGIONS[index], 1_000 * index))).baseOffset, index)
      }
      assert.strictEqual(segmentCount(), 0)
      assert.isAbove(agents[1].metrics.counters.inlineBytes, 0)
      database.survives = "nothing"
      await clients[1].produce("t", batchOf("segment", 9_000))
      assert.strictEqual(segmentCount(), 1)
      for (const client of clients) {
        assert.strictEqual((await client.listOffset("t", -1)).offset, 4)
        const values = recordsOf((await client.fetch("t", { offset: 1 })).records).map(({ value }) => value)
        assert.deepEqual(values, [REGIONS[1], REGIONS[2], "segment"])
        assert.include(await client.listOffset("t", 1_500), { offset: 2, timestamp: 2_000 })
      }
    })
  })
)

it.effect("pipelined batches keep their order and get no error when the sequencer declines some of them", () =>
  Effect.gen(function* () {
    yield* withLimits({ unpackedRecordBytesMax: 300, inlineCommitBatchesMax: 1 })
    const {
      clients: [, client],
      segmentCount
    } = yield* started
    yield* Effect.promise(async () => {
      await client.createTopic("t", { configs: INLINE })
      // The third batch does not fit, but the smaller batches after it would.
      const values = ["a", "b", "c".repeat(200), "d", "e"]
      const responses = await Promise.all(values.map((value) => client.produce("t", batchOf(value))))
      assert.deepEqual(
        responses.map(({ baseOffset }) => baseOffset),
        [0, 1, 2, 3, 4]
      )
      assert.isAbove(segmentCount(), 0)
      assert.deepEqual(
        recordsOf((await client.fetch("t")).records).map(({ value }) => value),
        values
      )
    })
  })
)
