/** Goal: the work of validation and recompression is limited for each request, and no batch is refused for the work of others. */
import { randomBytes } from "node:crypto"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { produceLimits } from "#core/produce/limits.ts"
import { configLimits } from "#core/config/limits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { clientOfSoftware } from "#core/model/client-libraries.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { codec, BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { CODEC_GZIP, CODEC_NONE, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { NOW_MS } from "../log/log-builders.ts"
import { setUp } from "./handler-world.ts"

/** Sends one request to a topic with zstd. Returns the codecs of the appended batches, the errors and the lost batches. */
const send = Effect.fnUntraced(function* (batches: ReadonlyArray<Buffer>, databaseMs = NOW_MS, isAdvertised = true) {
  const world = yield* setUp([["compression.type", "zstd"]], batches.length)
  Object.assign(world.agent, { databaseMs, isAdvertised })
  const errors = yield* world.finish(yield* world.send(batches.map((batch) => batch.subarray())))
  const refused = world.lost.map(({ partition, summary }) => [partition, summary.producerId, summary.baseSequence])
  return { codecs: world.appended.map(({ batch }) => codec(batch, 0)), errors, refused }
})

it.effect("a connection may be moved for load until it has carried a batch without idempotence", () =>
  Effect.gen(function* () {
    const world = yield* setUp()
    const seen = []
    for (const producerId of [7, -1, 8]) {
      const producer = producerId < 0 ? {} : { producerId, producerEpoch: 0, baseSequence: 0 }
      yield* world.finish(yield* world.send([buildBatch({ ...producer, records: [{ key: null, value: null }] })]))
      seen.push(world.history.keepsOrderInMove)
    }
    assert.deepEqual(seen, [true, false, false])
  })
)

describe("a topic with its own codec", () => {
  it.effect("accepts a batch in that codec, however large its uncompressed records are", () =>
    Effect.gen(function* () {
      const batch = buildBatch({ codec: CODEC_ZSTD, records: [{ key: null, value: Buffer.alloc(20 * MiB) }] })
      assert.deepEqual(yield* send([batch]), { codecs: [CODEC_ZSTD], errors: [errorCodes.NONE], refused: [] })
    })
  )

  it.effect("recompresses a request up to the limit, and keeps the producer's codec for the rest", () =>
    Effect.gen(function* () {
      const batches = Array.from({ length: 40 }, (_, n) =>
        buildBatch({
          codec: n % 2 === 0 ? CODEC_NONE : CODEC_GZIP,
          records: [{ key: null, value: Buffer.alloc(1_000_000) }]
        })
      )
      const { codecs, errors } = yield* send(batches)
      assert.isTrue(errors.every((errorCode) => errorCode === errorCodes.NONE))
      const compressed = codecs.filter((each) => each === CODEC_ZSTD).length
      assert.strictEqual(compressed, Math.floor(produceLimits.requestBytesRecompressedMax / 1_000_100))
      assert.deepEqual(codecs.slice(-2), [CODEC_NONE, CODEC_GZIP])
    })
  )

  it.effect("counts a batch towards that limit even if the recompressed batch is too large", () =>
    Effect.gen(function* () {
      // Compression makes random bytes larger.
      const batch = buildBatch({ records: [{ key: null, value: randomBytes(configLimits.batchBytesMax - 80) }] })
      assert.isAtMost(batch.length, configLimits.batchBytesMax)
      const { errors } = yield* send(Array.from({ length: 12 }, () => batch))
      const refused = Math.floor(produceLimits.requestBytesRecompressedMax / (batch.length - BATCH_HEADER_BYTES))
      assert.deepEqual(
        errors,
        errors.map((_, index) => (index < refused ? errorCodes.MESSAGE_TOO_LARGE : errorCodes.NONE))
      )
    })
  )
})

describe("a clock that is wrong by hours", () => {
  const HOURS_MS = 3 * 3_600_000
  const sent = (timestampMs: number) => buildBatch({ records: [{ key: null, value: null, timestampMs }] })

  it.effect("rejects no timestamp that the other clock accepts", () =>
    Effect.gen(function* () {
      yield* TestClock.setTime(NOW_MS)
      assert.deepEqual((yield* send([sent(NOW_MS)], NOW_MS - HOURS_MS)).errors, [errorCodes.NONE])
      assert.deepEqual((yield* send([sent(NOW_MS + HOURS_MS)], NOW_MS + HOURS_MS)).errors, [errorCodes.NONE])
      assert.deepEqual((yield* send([sent(NOW_MS + HOURS_MS)])).errors, [errorCodes.INVALID_TIMESTAMP])
    })
  )
})

describe("batches that exceed max.message.bytes", () => {
  it.effect("do not use up the request's limit on uncompressed bytes", () =>
    Effect.gen(function* () {
      const long = buildBatch({ records: [{ key: null, value: Buffer.alloc(configLimits.batchBytesMax) }] })
      const count = produceLimits.requestBytesUncompressedMax / limits.batchBytesUncompressedMax
      const compressed = buildBatch({ codec: CODEC_ZSTD, records: [{ key: null, value: Buffer.alloc(1_000) }] })
      const { errors } = yield* send([...Array.from({ length: count }, () => long), compressed])
      assert.deepEqual(errors, [...Array.from({ length: count }, () => errorCodes.MESSAGE_TOO_LARGE), errorCodes.NONE])
    })
  )
})

describe("an agent that is fenced", () => {
  it.effect("marks the batches that it refuses as lost, so that later ones cannot overtake them", () =>
    Effect.gen(function* () {
      const batch = buildBatch({
        producerId: 7,
        producerEpoch: 0,
        baseSequence: 4,
        records: [{ key: null, value: null }]
      })
      const { errors, refused } = yield* send([batch], NOW_MS, false)
      assert.deepEqual(errors, [errorCodes.NOT_LEADER_OR_FOLLOWER])
      assert.deepEqual(refused, [[0, 7, 4]])
    })
  )
})

it.effect("closes the connection of a Java producer that comes from a cluster without topic ids", () =>
  Effect.gen(function* () {
    const world = yield* setUp()
    const batch = buildBatch({ records: [{ key: null, value: null }] })
    const client = clientOfSoftware("apache-kafka-java", "4.3.1")
    const send = (apiVersion: number) => Effect.flatMap(world.send([batch], -1, { client, apiVersion }), world.finish)
    assert.deepEqual(yield* send(9), [errorCodes.NONE])
    assert.property(yield* send(13), "hangup")
  })
)
