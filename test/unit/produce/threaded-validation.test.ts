/** Goal: validating on worker threads changes neither the order of batches nor their verdicts. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { CODEC_GZIP, CODEC_NONE, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { createTopicOf, NOW_MS, settle } from "../log/log-builders.ts"
import { setUp } from "./handler-world.ts"

const { NONE, MESSAGE_TOO_LARGE } = errorCodes

const batchOf = (valueBytes: number, codec = CODEC_GZIP): Buffer =>
  buildBatch({ codec, records: [{ key: null, value: Buffer.alloc(valueBytes), timestampMs: NOW_MS }] })

/** By default, every batch becomes a job of its own. */
const changeLimits = (change: Partial<Record<keyof typeof produceLimits, number>> = {}): void => {
  const before = { ...produceLimits }
  Object.assign(produceLimits, { offloadedBatchWorkMin: 1, offloadedRequestWorkMin: 1, validationJobWork: 1 }, change)
  onTestFinished(() => void Object.assign(produceLimits, before))
}

describe("a produce request", () => {
  it.effect("uses no thread if it is light, and several threads if it is large", () =>
    Effect.gen(function* () {
      const { send, jobs, appended } = yield* setUp()
      const large = Array.from({ length: 8 }, () => batchOf(MiB - KiB, CODEC_NONE))
      yield* send([batchOf(KiB), batchOf(64 * KiB, CODEC_NONE)])
      assert.deepStrictEqual([jobs.length, appended.length], [0, 2])
      changeLimits({ ...produceLimits, validationJobWork: 3 * MiB })
      yield* send(large)
      assert.strictEqual(jobs.length, 2)
    })
  )

  it.effect("leaves a small batch to a thread if it expands far, and accepts it", () =>
    Effect.gen(function* () {
      const { send, finish, jobs, appended } = yield* setUp()
      const batches = [batchOf(KiB, CODEC_ZSTD), batchOf(MiB, CODEC_ZSTD), batchOf(2 * KiB, CODEC_ZSTD)]
      const request = yield* send(batches)
      assert.deepStrictEqual([jobs.length, appended.length], [1, 0])
      assert.deepStrictEqual(yield* finish(request), [NONE, NONE, NONE])
      assert.deepStrictEqual(
        appended.map(({ batch }) => batch),
        batches
      )
    })
  )

  it.effect("ends each job after its share of work, and does not read the batches beyond the request's limit", () =>
    Effect.gen(function* () {
      changeLimits({ ...produceLimits, validationJobWork: MiB / 2, requestBytesUncompressedMax: 2.5 * MiB })
      const { send, finish, jobs } = yield* setUp()
      const errors = yield* finish(yield* send(Array.from({ length: 8 }, () => batchOf(MiB, CODEC_ZSTD))))
      assert.deepStrictEqual(errors, [NONE, NONE, ...Array.from({ length: 6 }, () => MESSAGE_TOO_LARGE)])
      assert.strictEqual(jobs.length, 3)
    })
  )

  it.effect("is appended in order with acks=0, even if its client leaves while a thread validates it", () =>
    Effect.gen(function* () {
      const { send, complete, appended } = yield* setUp()
      const batches = [batchOf(MiB, CODEC_ZSTD), batchOf(1)]
      const requests = yield* Effect.forEach(batches, (batch) => send([batch], 0))
      for (const request of requests) request.interruptUnsafe()
      yield* complete(0)
      assert.deepStrictEqual(
        appended.map(({ batch }) => batch),
        batches
      )
    })
  )

  it.effect("keeps the producer's codec if the topic's level would occupy a thread for seconds", () =>
    Effect.gen(function* () {
      const { send, finish, appended } = yield* setUp([
        ["compression.type", "gzip"],
        ["compression.gzip.level", "9"]
      ])
      yield* finish(yield* send([batchOf(KiB, CODEC_ZSTD), batchOf(2 * MiB, CODEC_ZSTD)]))
      assert.deepStrictEqual(
        appended.map(({ batch }) => batchHeader.codec(batch, 0)),
        [CODEC_GZIP, CODEC_ZSTD]
      )
    })
  )

  it.effect("is validated while earlier requests are, but its batches are appended after theirs", () =>
    Effect.gen(function* () {
      changeLimits()
      const { send, jobs, complete, appended, agent } = yield* setUp()
      const batches = [batchOf(1), batchOf(2), batchOf(3)]
      yield* send(batches.slice(0, 2))
      yield* send(batches.slice(2))
      assert.strictEqual(jobs.length, 3)
      yield* complete(2)
      yield* complete(1)
      assert.isEmpty(appended)
      yield* complete(0)
      assert.deepStrictEqual(
        appended.map(({ batch }) => batch),
        batches
      )
      assert.strictEqual(agent.threadMs, 3)
    })
  )

  it.effect("does not validate a batch again on the main thread", () =>
    Effect.gen(function* () {
      changeLimits()
      const { send, finish, appended } = yield* setUp()
      const batch = batchOf(KiB, CODEC_NONE)
      const crc = crc32c(batch)
      const request = yield* send([batch])
      batch[100] = 1
      assert.deepStrictEqual(yield* finish(request), [NONE])
      assert.strictEqual(appended[0]!.crc, crc, "the run's checksum exposes the later modification")
    })
  )

  it.effect("runs a lost job again, and corrects a wrong timestamp only after the job", () =>
    Effect.gen(function* () {
      changeLimits()
      const { send, lose, finish, appended } = yield* setUp()
      const batch = batchOf(1)
      batchHeader.writeInt64(batch, -1, batchHeader.AT_MAX_TIMESTAMP)
      batchHeader.writeCrc(batch, 0)
      const request = yield* send([batch])
      yield* lose(0)
      assert.strictEqual(batchHeader.maxTimestamp(batch, 0), -1)
      assert.deepStrictEqual(yield* finish(request), [NONE])
      assert.deepStrictEqual([appended[0]!.batch, appended[0]!.crc], [batchOf(1), crc32c(batchOf(1))])
    })
  )

  it.effect("closes the connection and appends nothing if a job is lost twice", () =>
    Effect.gen(function* () {
      changeLimits()
      const { send, lose, finish, appended } = yield* setUp()
      const request = yield* send([batchOf(1), batchOf(2)])
      yield* lose(0)
      yield* lose(2)
      assert.deepStrictEqual(yield* finish(request), { hangup: "its batches could not be validated: it crashed" })
      assert.isEmpty(appended)
    })
  )

  it.effect("is refused if the agent is fenced while the threads validate it", () =>
    Effect.gen(function* () {
      changeLimits()
      const { send, finish, agent } = yield* setUp()
      const request = yield* send([batchOf(1)])
      agent.isAdvertised = false
      assert.deepStrictEqual(yield* finish(request), [errorCodes.NOT_LEADER_OR_FOLLOWER])
    })
  )

  it.effect("follows the configs of a topic that is recreated while the threads validate it", () =>
    Effect.gen(function* () {
      changeLimits()
      const { send, finish, state } = yield* setUp()
      const request = yield* send([batchOf(1)])
      settle(state, [{ kind: "delete-topic", topicId: state.topicByName("events")!.topicId }])
      settle(state, [{ ...createTopicOf("events", 3, 1), configs: [["max.message.bytes", "10"]] }])
      assert.deepStrictEqual(yield* finish(request), [MESSAGE_TOO_LARGE])
    })
  )
})

describe("the limits of a request that is split into jobs", () => {
  it.effect.each([
    { kibs: [70, 1, 1, 1], errors: [NONE, NONE, NONE, NONE] },
    { kibs: [90, 15, 1, 1], errors: [NONE, MESSAGE_TOO_LARGE, MESSAGE_TOO_LARGE, MESSAGE_TOO_LARGE] },
    { kibs: [99, 4, 4, 4], errors: [NONE, MESSAGE_TOO_LARGE, MESSAGE_TOO_LARGE, MESSAGE_TOO_LARGE] }
  ])("apply to its uncompressed bytes in order: $kibs KiB", ({ kibs, errors }) =>
    Effect.gen(function* () {
      changeLimits({ requestBytesUncompressedMax: 100 * KiB })
      const { send, finish } = yield* setUp()
      assert.deepStrictEqual(yield* finish(yield* send(kibs.map((size) => batchOf(size * KiB)))), errors)
    })
  )

  it.effect("apply to its recompressed bytes in order", () =>
    Effect.gen(function* () {
      changeLimits({ requestBytesRecompressedMax: 25 * KiB, validationJobWork: MiB })
      const { send, finish, appended, jobs } = yield* setUp([["compression.type", "zstd"]])
      const codecs = [CODEC_GZIP, CODEC_ZSTD, CODEC_NONE, CODEC_GZIP]
      yield* finish(yield* send(codecs.map((codec) => batchOf(10 * KiB, codec))))
      assert.strictEqual(jobs.length, 2)
      assert.deepStrictEqual(
        appended.map(({ batch }) => batchHeader.codec(batch, 0)),
        [CODEC_ZSTD, CODEC_ZSTD, CODEC_ZSTD, CODEC_GZIP]
      )
    })
  )
})
