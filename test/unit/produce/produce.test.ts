/**
 * Goal: what checking and compressing costs is bounded for each request, and nothing is refused for what others cost not.
 * Method: the handler over a log state, with a buffer that notes what it is handed.
 */
import { randomBytes } from "node:crypto"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { TestClock } from "effect/testing"
import { TopicTraffic } from "#core/agent/topic-traffic.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { produce } from "#core/agent/handlers/00-produce.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { ProducerAdmission } from "#core/produce/admission/producer-admission.ts"
import { type ProducedBatch } from "#core/produce/produced-batch.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { configLimits } from "#core/config/limits.ts"
import { limits } from "#core/model/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { codec, BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { CODEC_GZIP, CODEC_NONE, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { createTopicOf, stateWithTopic, NOW_MS, settle } from "../log/log-builders.ts"

const MiB = 1024 * 1024

/** Codecs in which the batches of one request were kept, and the errors that it was answered with. */
const send = (batches: ReadonlyArray<Buffer>, databaseMs = NOW_MS, isAdvertised = true) =>
  Effect.gen(function* () {
    const state = stateWithTopic()
    settle(state, [{ ...createTopicOf("small", 2, batches.length), configs: [["compression.type", "zstd"]] }])
    const kept: Array<SegmentBatch> = []
    const refused: Array<ProducedBatch> = []
    const services = {
      log: { state, databaseMs: () => databaseMs },
      cluster: { selfNodeId: 1, isAdvertised: () => isAdvertised, servesPinned: () => false },
      clock: yield* Clock.Clock,
      metrics: { counters: {} },
      producerAdmission: new ProducerAdmission(state, () => 0),
      traffic: new TopicTraffic(1, () => true),
      buffer: {
        isForwarded: () => false,
        append: (pending: ReadonlyArray<SegmentBatch>, resolved: (outcomes: unknown) => void) => {
          kept.push(...pending)
          resolved(pending.map(() => ({ result: "accepted", baseOffset: 0, appendTimeMs: -1 })))
        },
        refuse: (batch: ProducedBatch) => refused.push(batch)
      }
    } as unknown as AgentServices
    const context = {
      apiVersion: 9,
      park: () => {},
      client: UNKNOWN_CLIENT,
      takeBudget: () => () => {},
      order: { isFirst: true, leave: () => {} }
    } as unknown as RequestContext
    const partitionData = batches.map((records, index) => ({ index, records: records.subarray() }))
    const request = { acks: -1, topicData: [{ name: "small", topicId: UUID_ZERO, partitionData }] }
    const answer = yield* produce.make(services)(request as never, context)
    const { responses } = answer as ResponseInput<typeof Produce>
    return {
      codecs: kept.map(({ batch }) => codec(batch, 0)),
      errors: responses[0]!.partitionResponses.map(({ errorCode }) => errorCode),
      refused: refused.map(({ partition, summary }) => [partition, summary.producerId, summary.baseSequence])
    }
  })

describe("a topic with a compression of its own", () => {
  it.effect("takes what came in it, however much the records are without it", () =>
    Effect.gen(function* () {
      const batch = buildBatch({ codec: CODEC_ZSTD, records: [{ key: null, value: Buffer.alloc(20 * MiB) }] })
      assert.deepEqual(yield* send([batch]), { codecs: [CODEC_ZSTD], errors: [errorCodes.NONE], refused: [] })
    })
  )

  it.effect("compresses so much of a request, and keeps the rest as it came", () =>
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

  it.effect("also counts what is too large once it is compressed", () =>
    Effect.gen(function* () {
      // Random bytes only grow.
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

describe("a clock that is hours wrong", () => {
  const HOURS_MS = 3 * 3_600_000
  const sent = (timestampMs: number) => buildBatch({ records: [{ key: null, value: null, timestampMs }] })

  it.effect("refuses no record that the other one finds right", () =>
    Effect.gen(function* () {
      yield* TestClock.setTime(NOW_MS)
      assert.deepEqual((yield* send([sent(NOW_MS)], NOW_MS - HOURS_MS)).errors, [errorCodes.NONE])
      assert.deepEqual((yield* send([sent(NOW_MS + HOURS_MS)], NOW_MS + HOURS_MS)).errors, [errorCodes.NONE])
      assert.deepEqual((yield* send([sent(NOW_MS + HOURS_MS)])).errors, [errorCodes.INVALID_TIMESTAMP])
    })
  )
})

describe("batches that are longer than their topic takes", () => {
  it.effect("leave their share to the other partitions of the request", () =>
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
  it.effect("holds back what comes behind the batches that it refuses, until they are sent again", () =>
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
