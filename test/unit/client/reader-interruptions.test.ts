/**
 * Goal: a reader marks the first batches after any time in which it could have missed that the topic was recreated.
 * Method: a cluster in memory with a test clock. Each batch has one record, so a delivery is described by its offsets.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Latch } from "effect"
import { TestClock } from "effect/testing"
import { makeCluster } from "#core/client/cluster.ts"
import { makeReader } from "#core/client/reading/reader.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { advanceUntil } from "../../support/until.ts"
import { FakeCluster, TOPIC } from "./fake-cluster.ts"

const INTERRUPTION_MS = 2_000
const PARTITION_BYTES_MAX = 16_384

/** Starts a reader that has received offset 0. While `receiver` is closed, its `onFetched` callback does not return. */
const startReading = Effect.fnUntraced(function* () {
  yield* withLimits({ readerInterruptionMs: INTERRUPTION_MS, consumerPartitionBytesMax: PARTITION_BYTES_MAX })
  const fake = new FakeCluster([1, 2], 2)
  fake.placesAt = () => ({ brokers: [1, 2], leaders: [1, 1] })
  const options = { bootstrap: [{ host: "broker", port: 2 }], clientId: "tester", requestTimeoutMs: 30_000 }
  const cluster = yield* Effect.provide(makeCluster(options), fake.layer)
  const receiver = Latch.makeUnsafe(true)
  const deliveries: Array<string> = []
  let [fetchedEnd, failures] = [0, 0]
  const reader = yield* makeReader(cluster, {
    onFetched: ({ fromOffset, nextOffset, isAfterInterruption }) => {
      deliveries.push(`${isAfterInterruption ? "interrupted, " : ""}${fromOffset} to ${nextOffset}`)
      return receiver.await
    },
    onEnds: ({ partition, highWatermark }) => void (partition === 0 && (fetchedEnd = highWatermark)),
    onProblem: () => Effect.void,
    onRetry: () => void failures++
  })
  const log = fake.logs[0]!
  const append = (bytes = 1): void =>
    fake.put(log, buildBatch({ baseOffset: log.nextOffset, records: [{ key: null, value: Buffer.alloc(bytes) }] }))
  const untilFetched = () => advanceUntil("the batch is fetched", () => fetchedEnd === log.nextOffset)
  const appendAndFetch = (bytes?: number) => Effect.suspend(() => (append(bytes), untilFetched()))
  const untilFailed = () => advanceUntil("a fetch fails", () => failures > 0)
  // Partition 1 stays empty. It keeps the broker responding while partition 0 is not fetched.
  for (const partition of [0, 1]) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
  yield* appendAndFetch()
  assert.deepEqual(deliveries.splice(0), ["interrupted, 0 to 1"])
  return { fake, log, receiver, deliveries, append, appendAndFetch, untilFailed }
})

it.effect("an idle partition is not interrupted", () =>
  Effect.gen(function* () {
    const { deliveries, appendAndFetch } = yield* startReading()
    for (let step = 0; step < 50; step++) yield* TestClock.adjust(INTERRUPTION_MS / 20)
    yield* appendAndFetch()
    assert.deepEqual(deliveries, ["1 to 2"])
  })
)

it.effect("an error of the partition interrupts it, and batches from before and after are delivered separately", () =>
  Effect.gen(function* () {
    const { log, receiver, deliveries, appendAndFetch, untilFailed } = yield* startReading()
    receiver.closeUnsafe()
    yield* Effect.andThen(appendAndFetch(), appendAndFetch())
    log.errorCode = errorCodes.UNKNOWN_TOPIC_OR_PARTITION
    yield* untilFailed()
    log.errorCode = errorCodes.NONE
    yield* Effect.andThen(appendAndFetch(), appendAndFetch())
    receiver.openUnsafe()
    yield* advanceUntil("all batches are delivered", () => deliveries.at(-1)!.endsWith("to 5"))
    assert.deepEqual(deliveries, ["1 to 2", "2 to 3", "interrupted, 3 to 5"])
  })
)

it.effect("a lost connection interrupts the broker's partitions", () =>
  Effect.gen(function* () {
    const { fake, deliveries, appendAndFetch, untilFailed } = yield* startReading()
    fake.set(1, "down")
    yield* untilFailed()
    fake.set(1, "up")
    yield* Effect.andThen(appendAndFetch(), appendAndFetch())
    assert.deepEqual(deliveries, ["interrupted, 1 to 2", "2 to 3"])
  })
)

it.effect("a long time between two responses interrupts the broker's partitions", () =>
  Effect.gen(function* () {
    const { fake, deliveries, append } = yield* startReading()
    // The fetch that is already waiting returns the first batch. The next fetch is slow, and returns the second.
    fake.isAnswerSmall = true
    fake.delaysMs.set("Fetch", INTERRUPTION_MS)
    append()
    append()
    yield* advanceUntil("both batches are delivered", () => deliveries.length === 2)
    assert.deepEqual(deliveries, ["1 to 2", "interrupted, 2 to 3"])
  })
)

it.effect.each([
  { waitMs: INTERRUPTION_MS / 2, expected: "2 to 3" },
  { waitMs: INTERRUPTION_MS, expected: "interrupted, 2 to 3" }
])("a partition that waits $waitMs ms for its receiver continues with: $expected", ({ waitMs, expected }) =>
  Effect.gen(function* () {
    const { receiver, deliveries, appendAndFetch } = yield* startReading()
    receiver.closeUnsafe()
    yield* appendAndFetch(PARTITION_BYTES_MAX)
    for (let step = 0; step < 20; step++) yield* TestClock.adjust(waitMs / 20)
    receiver.openUnsafe()
    yield* appendAndFetch()
    assert.deepEqual(deliveries, ["1 to 2", expected])
  })
)
