/** kafkajs loses the response to a stored batch, and then sends the same sequences with the same or other records. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CompressionTypes, type Message, type Producer, type ProducerConfig } from "kafkajs"
import { onTestFinished } from "vitest"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { makeLossyClient } from "../../peers/lossy-kafkajs.ts"
import { until } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { connected, recordsOf } from "../connected-clients.ts"
import { configureTopic } from "../requests.ts"
import { flushAll, readyToRewrite } from "../rewritten-cluster.ts"

const topic = "orders"
const REFUSED = "The broker received an out of order sequence number"
/** The value is large enough for a frame from the buffer pool. */
const FIRST = { partition: 0, key: "key", value: "first".repeat(40_000) }

const setUp = Effect.fnUntraced(function* (isRewriting: boolean) {
  yield* withLimits({ rewriteCheckMs: 10 })
  const cluster = yield* startCluster({ isRewriting, settings: { "merge.delay.ms": 0 } })
  yield* readyToRewrite(cluster)
  const { port } = cluster.agents[0]!
  const client = yield* connected(port)
  yield* Effect.promise(() => client.createTopic(topic, { partitions: 2 }))
  const { kafka, loseNextResponse } = makeLossyClient(`127.0.0.1:${port}`)
  const connect = async (config?: ProducerConfig): Promise<Producer> => {
    const producer = kafka.producer({ idempotent: true, ...config })
    onTestFinished(() => producer.disconnect())
    await producer.connect()
    return producer
  }
  const stored = async (partition = 0) =>
    recordsOf((await client.fetch(topic, { partition })).records).map(({ value }) => value)
  return { cluster, client, connect, loseNextResponse, stored }
})

const withCluster = (test: (parts: Effect.Success<ReturnType<typeof setUp>>) => Promise<void>, isRewriting = false) =>
  Effect.flatMap(setUp(isRewriting), (parts) => Effect.promise(() => test(parts)))

/** Returns the offset, or the error's message. */
const send = (sender: Pick<Producer, "send">, ...messages: Array<Message>): Promise<number | string> =>
  sender.send({ topic, messages }).then(
    ([result]) => Number(result!.baseOffset),
    (error: Error) => error.message
  )

describe("another message with the same sequence", () => {
  it.live.each([false, true])("is refused after a retry in another partition (transaction: %s)", (isTransactional) =>
    withCluster(async ({ connect, loseNextResponse, stored }) => {
      const producer = await connect(isTransactional ? { transactionalId: "app" } : {})
      const sender = isTransactional ? await producer.transaction() : producer
      loseNextResponse()
      assert.equal(await send(sender, { value: "first" }), 0)
      assert.equal(await send(sender, { value: "second" }), REFUSED)
      assert.deepEqual([await stored(0), await stored(1)], [["first"], ["first"]])
    })
  )

  it.live("is refused after the client has given up, whichever part of it differs", () =>
    withCluster(async ({ connect, loseNextResponse }) => {
      const producer = await connect({ retry: { retries: 1 } })
      loseNextResponse(async () => loseNextResponse())
      assert.include(String(await send(producer, FIRST, FIRST)), "Closed connection")
      for (const change of [{ key: "other" }, { value: null }, { headers: { trace: "1" } }])
        assert.equal(await send(producer, FIRST, { ...FIRST, ...change }), REFUSED)
      assert.equal(await send(producer, { ...FIRST, value: "a shorter batch" }), REFUSED)
    })
  )
})

describe("a true retry", () => {
  it.live("succeeds with other timestamps, and is the only batch that causes a read", () =>
    withCluster(async ({ cluster, connect, loseNextResponse, stored }) => {
      const producer = await connect()
      const countReads = () => cluster.asked(REGIONS[0], REGIONS[0]).get.requests
      const before = countReads()
      assert.equal(await send(producer, FIRST), 0)
      assert.equal(countReads(), before)
      const message = { ...FIRST, timestamp: String(Date.now()) }
      loseNextResponse(async () => (message.timestamp = String(Number(message.timestamp) + 1)))
      await producer.send({ topic, messages: [message], compression: CompressionTypes.GZIP })
      assert.isAbove(countReads(), before)
      assert.lengthOf(await stored(), 2)
    })
  )

  it.live("succeeds once its original can be read again", () =>
    withCluster(async ({ cluster: { faults }, connect, loseNextResponse, stored }) => {
      let attempts = 0
      // kafkajs calls the partitioner in each attempt.
      const partitioner = (): number => {
        if (++attempts === 3) faults.forEach((plan) => plan.clear())
        return 0
      }
      const producer = await connect({ createPartitioner: () => partitioner, retry: { retries: 20 } })
      faults.forEach((plan) => plan.add({ operation: "get", fault: { kind: "bucket-vanished" } }))
      loseNextResponse()
      assert.equal(await send(producer, FIRST), 0)
      assert.isAtLeast(attempts, 3)
      assert.lengthOf(await stored(), 1)
    })
  )

  it.live("succeeds if its original is below the log start", () =>
    withCluster(async ({ client, connect, loseNextResponse }) => {
      const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset: 1 }] }]
      loseNextResponse(() => client.request(DeleteRecords, 2, { topics, timeoutMs: 30_000 }))
      assert.equal(await send(await connect(), FIRST), 0)
      assert.include(await client.fetch(topic, { offset: 1 }), { logStartOffset: 1, highWatermark: 1 })
    })
  )

  it.live.each([0, 1])("succeeds if compaction has left %i records of its original", (left) =>
    withCluster(async ({ cluster, client, connect, loseNextResponse, stored }) => {
      loseNextResponse(async () => {
        const records = [{ key: Buffer.from(FIRST.key), value: Buffer.from("newer") }]
        await client.produce(topic, buildBatch({ records, timestampMs: Date.now() }))
        await Effect.runPromise(flushAll(cluster))
        await configureTopic(client, topic, { "cleanup.policy": "compact", "max.compaction.lag.ms": 1 })
        await until("the partition is compacted", async () => (await stored()).length === left + 1)
      })
      assert.equal(await send(await connect(), FIRST, left === 0 ? FIRST : { ...FIRST, key: "other" }), 0)
      assert.lengthOf(await stored(), left + 1)
    }, true)
  )
})
