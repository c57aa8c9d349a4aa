// Goal: producer epochs, append times and the topic's codec apply in every region. The differential replay (test/compat)
// compares the other rules for batches, and the search by time, with a real Kafka.
// Method: three agents in one process, produced in one region and read in another.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE, CODEC_SNAPPY, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { batchesOf, recordsOf, withRegions } from "../connected-clients.ts"

const CODECS = { uncompressed: CODEC_NONE, gzip: CODEC_GZIP, snappy: CODEC_SNAPPY, lz4: CODEC_LZ4, zstd: CODEC_ZSTD }
const LATEST = -1
const MAX_TIMESTAMP = -3

const batchOf = (values: ReadonlyArray<string>, more: Partial<NewBatch> = {}): Buffer =>
  buildBatch({
    records: values.map((value) => ({ key: Buffer.from("k"), value: Buffer.from(value) })),
    timestampMs: Date.now(),
    ...more
  })

/** Everything in partition 0, as soon as it is there. */
const readAll = async (client: KafkaClient, topic: string): Promise<Buffer | null> => {
  await client.listOffset(topic, LATEST)
  const { errorCode, records } = await client.fetch(topic)
  assert.strictEqual(errorCode, errorCodes.NONE)
  return records
}

const valuesOf = async (client: KafkaClient, topic: string): Promise<ReadonlyArray<string>> =>
  recordsOf(await readAll(client, topic)).map(({ offset, value }) => `${offset}:${value}`)

describe("idempotent producers", () => {
  /** Answers of one record each, as `error` or `at offset`. */
  const sender =
    (client: KafkaClient, producerId: number) =>
    async (epoch: number, sequence: number, count = 1) => {
      const values = Array.from({ length: count }, (_, index) => `${epoch}/${sequence}+${index}`)
      const records = batchOf(values, { producerId, producerEpoch: epoch, baseSequence: sequence })
      const { errorCode, baseOffset } = await client.produce("t", records)
      return errorCode === errorCodes.NONE ? `at ${baseOffset}` : errorCode
    }

  it.live("a client that bumps its epoch by itself begins at 0, and its old epoch is fenced in every region", () =>
    withRegions(async ([east, west, eu]) => {
      await east.createTopic("t")
      assert.strictEqual(await sender(east, 7)(0, 0), "at 0")
      assert.strictEqual(await sender(east, 7)(0, 1), "at 1")
      assert.strictEqual(await sender(west, 7)(1, 2), errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER)
      assert.strictEqual(await sender(west, 7)(1, 0), "at 2")
      for (const client of [east, west, eu]) {
        assert.strictEqual(await sender(client, 7)(0, 2), errorCodes.INVALID_PRODUCER_EPOCH)
        assert.strictEqual(await sender(client, 7)(0, 1), errorCodes.INVALID_PRODUCER_EPOCH, "an old retry as well")
        assert.strictEqual(await sender(client, 7)(1, 0), "at 2", "a retry of the new epoch")
      }
      assert.deepStrictEqual(await valuesOf(eu, "t"), ["0:0/0+0", "1:0/1+0", "2:1/0+0"])
    })
  )

  it.live.each([
    { version: "2.2.0", first: errorCodes.NOT_ENOUGH_REPLICAS },
    { version: "2.3.0", first: errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER }
  ])("only librdkafka before 2.3 may retry once after each gap in its sequences (%o)", ({ version, first }) =>
    withRegions(async ([east]) => {
      await east.request(ApiVersions, 3, { clientSoftwareName: "librdkafka", clientSoftwareVersion: version })
      await east.createTopic("t")
      const send = sender(east, 7)
      const { OUT_OF_ORDER_SEQUENCE_NUMBER: fatal } = errorCodes
      assert.strictEqual(await send(0, 0), "at 0")
      assert.deepEqual([await send(0, 2), await send(0, 3)], [first, first], "two batches overtake another")
      assert.deepEqual([await send(0, 1), await send(0, 2)], ["at 1", "at 2"])
      assert.deepEqual([await send(0, 4), await send(0, 4)], [first, fatal], "a batch never arrives")
      assert.strictEqual(await send(0, 2, 2), fatal, "a batch overlaps the stored ones")
    })
  )
})

describe("timestamps", () => {
  it.effect("with LogAppendTime all records have the time that the answer tells, and are found by it", () =>
    Effect.flatMap(steppedClock, (nowMs) =>
      withRegions(async ([east, , eu]) => {
        await east.createTopic("t", { configs: { "message.timestamp.type": "LogAppendTime" } })
        const beforeMs = nowMs()
        const ancient = { timestampMs: 1_000 }
        const { errorCode, logAppendTimeMs } = await east.produce("t", batchOf(["a", "b"], ancient))
        assert.strictEqual(errorCode, errorCodes.NONE)
        assert.isAtLeast(logAppendTimeMs, beforeMs)
        assert.isAtMost(logAppendTimeMs, nowMs())
        const records = await readAll(eu, "t")
        const [batch] = batchesOf(records)
        assert.strictEqual(batchHeader.timestampType(batch!, 0), "append")
        assert.strictEqual(batchHeader.maxTimestamp(batch!, 0), logAppendTimeMs)
        assert.deepStrictEqual(
          recordsOf(records).map(({ timestampMs }) => timestampMs),
          [logAppendTimeMs, logAppendTimeMs]
        )
        const found = { errorCode: 0, offset: 0, timestamp: logAppendTimeMs }
        for (const timestamp of [0, 1_000, logAppendTimeMs, MAX_TIMESTAMP]) {
          assert.deepStrictEqual(await eu.listOffset("t", timestamp), found, String(timestamp))
        }
        const nothing = { errorCode: 0, offset: -1, timestamp: -1 }
        assert.deepStrictEqual(await eu.listOffset("t", logAppendTimeMs + 1), nothing)
      })
    )
  )

  it.live("a duplicate in a topic of LogAppendTime is answered with the time of the first", () =>
    withRegions(async ([east, , eu]) => {
      await east.createTopic("t", { configs: { "message.timestamp.type": "LogAppendTime" } })
      const batch = () => batchOf(["a"], { producerId: 7, producerEpoch: 0, baseSequence: 0 })
      const first = await east.produce("t", batch())
      const again = await eu.produce("t", batch())
      assert.deepInclude(again, { errorCode: 0, baseOffset: 0, logAppendTimeMs: first.logAppendTimeMs })
    })
  )
})

describe("what a topic accepts", () => {
  it.live("compression.type decides the codec of what is stored, whatever the client used", () =>
    withRegions(async ([east, , eu]) => {
      const values = ["a".repeat(1_000), "b".repeat(1_000), "c"]
      for (const [type, codec] of Object.entries(CODECS)) {
        await east.createTopic(type, { configs: { "compression.type": type } })
        for (const clientCodec of Object.values(CODECS)) {
          assert.strictEqual(
            (await east.produce(type, batchOf(values, { codec: clientCodec }))).errorCode,
            errorCodes.NONE
          )
        }
        const batches = batchesOf(await readAll(eu, type))
        assert.deepStrictEqual(
          batches.map((batch) => batchHeader.codec(batch, 0)),
          Array<number>(5).fill(codec),
          type
        )
        const seen = (await valuesOf(eu, type)).map((text) => text.slice(text.indexOf(":") + 1))
        assert.deepStrictEqual(seen, Array.from({ length: 5 }, () => values).flat())
      }
    })
  )
})
