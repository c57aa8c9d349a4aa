/**
 * Goal: a client of a cluster goes on by itself when brokers or a whole region vanish, loses and doubles nothing, and keeps the order.
 * Method: a cluster in memory that checks sequence numbers, with a test clock; conditions are waited for in its time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { AddressBook } from "#core/client/address-book.ts"
import { type Cluster, type ClusterError, makeCluster } from "#core/client/cluster.ts"
import { consume, eachRecord } from "#core/client/reading/consumer.ts"
import { clientLimits } from "#core/client/limits.ts"
import { makeProducer, type Producer } from "#core/client/producer.ts"
import { takeValidBatches } from "#core/client/reading/valid-batches.ts"
import { createTopic, deleteTopic, offsetAt } from "#core/client/admin/topics.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { advanceUntil } from "../../support/until.ts"
import { FakeCluster, TOPIC } from "./fake-cluster.ts"

const HOME = [1, 2]
const AWAY = [11, 12]

const clientOf = (bootstrap: ReadonlyArray<number>, requestTimeoutMs = 2_000) =>
  makeCluster({
    bootstrap: bootstrap.map((port) => ({ host: "broker", port })),
    clientId: "tester",
    requestTimeoutMs,
    metadataAgeMs: 5_000
  })

const valueOf = (number: number) => ({ key: null, value: Buffer.from(String(number)) })

const send = (producer: Producer, number: number, partition = 0) =>
  Effect.forkChild(producer.produce({ topic: TOPIC, partition, records: [valueOf(number)], timestampMs: 1 }), {
    startImmediately: true
  })

/** Runs the effect while time passes. */
const finished = Effect.fnUntraced(function* <A, E, R>(effect: Effect.Effect<A, E, R>) {
  const fiber = yield* Effect.forkChild(effect, { startImmediately: true })
  yield* advanceUntil("done", () => fiber.pollUnsafe() !== undefined, { withinMs: 300_000 })
  return yield* Fiber.join(fiber)
})

const numbersIn = (fake: FakeCluster, partition = 0): ReadonlyArray<number> => {
  const numbers: Array<number> = []
  const batches = fake.from(partition, 0)
  eachRecord({ fromOffset: 0, batches }, (record) => {
    numbers.push(Number(record.value()!.toString()))
  })
  return numbers
}

const readAll = Effect.fnUntraced(function* (cluster: Cluster, partitions: ReadonlyArray<number> = [0]) {
  const read = new Map(partitions.map((partition) => [partition, Array<number>()]))
  /** Partitions, as their batches came. */
  const order: Array<number> = []
  const errors: Array<ClusterError> = []
  const fiber = yield* Effect.forkScoped(
    consume(cluster, {
      topic: TOPIC,
      from: new Map(partitions.map((partition) => [partition, 0])),
      onFetched: (fetched) =>
        Effect.sync(() => {
          order.push(fetched.partition)
          eachRecord(fetched, (record) => read.get(fetched.partition)!.push(Number(record.value()!.toString())))
        }),
      onRetry: (error) => errors.push(error)
    })
  )
  return { read, order, fiber, errors }
})

const range = (count: number): ReadonlyArray<number> => Array.from({ length: count }, (_, index) => index)

describe("a region that vanishes", () => {
  const regions = (): FakeCluster => {
    const fake = new FakeCluster([...HOME, ...AWAY])
    // Agents name their own region, and one agent of the other.
    fake.placesAt = (port) =>
      HOME.includes(port) ? { brokers: [...HOME, 11], leaders: [1] } : { brokers: [...AWAY, 1], leaders: [11] }
    return fake
  }

  for (const how of ["down", "frozen"] as const) {
    it.effect(`(${how}) leaves its clients to the agent elsewhere that metadata named, and gets them back`, () => {
      const fake = regions()
      return Effect.gen(function* () {
        const writer = yield* clientOf(HOME)
        const producer = makeProducer(writer)
        const { read } = yield* readAll(yield* clientOf(HOME))
        yield* finished(Effect.flatMap(send(producer, 0), Fiber.join))
        yield* advanceUntil("read", () => read.get(0)!.length === 1)
        for (const port of HOME) fake.set(port, how)
        const next = yield* send(producer, 1)
        const pauseMs = yield* advanceUntil("acknowledged elsewhere", () => next.pollUnsafe() !== undefined)
        assert.isBelow(pauseMs, 5_000)
        yield* advanceUntil("read elsewhere", () => read.get(0)!.length === 2, { withinMs: 5_000 })
        for (const port of HOME) fake.set(port, "up")
        yield* advanceUntil("home again", () => writer.view()!.from.port === 1, { withinMs: 15_000 })
        fake.asked.length = 0
        yield* finished(Effect.flatMap(send(producer, 2), Fiber.join))
        assert.include(fake.asked, "1 Produce")
        yield* advanceUntil("all read", () => read.get(0)!.length === 3)
        assert.deepStrictEqual(read.get(0), [0, 1, 2])
      }).pipe(Effect.provide(fake.layer), Effect.scoped)
    })
  }

  it.effect("keeps its clients waiting where nobody elsewhere is known, and they go on when it is back", () => {
    const fake = regions()
    fake.placesAt = () => ({ brokers: HOME, leaders: [2] })
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]))
      yield* finished(Effect.flatMap(send(producer, 0), Fiber.join))
      for (const port of HOME) fake.set(port, "down")
      const next = yield* send(producer, 1)
      yield* TestClock.adjust(60_000)
      assert.isUndefined(next.pollUnsafe())
      fake.set(2, "up")
      yield* advanceUntil("acknowledged", () => next.pollUnsafe() !== undefined, { withinMs: 3_000 })
      assert.deepStrictEqual(numbersIn(fake), [0, 1])
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })
})

describe("a producer", () => {
  it.effect("writes a batch once whose answers were lost, and keeps the order of the calls", () => {
    const fake = new FakeCluster([1], 2)
    fake.answersToLose = 3
    fake.produceErrors.push(errorCodes.NOT_ENOUGH_REPLICAS, errorCodes.REQUEST_TIMED_OUT)
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]))
      const sent = []
      for (const number of range(20)) sent.push(yield* send(producer, number, number % 2))
      const offsets = yield* finished(Effect.forEach(sent, Fiber.join))
      assert.deepStrictEqual(
        offsets,
        range(20).map((number) => Math.floor(number / 2))
      )
      assert.deepStrictEqual(
        numbersIn(fake, 0),
        range(20).filter((number) => number % 2 === 0)
      )
      assert.deepStrictEqual(
        numbersIn(fake, 1),
        range(20).filter((number) => number % 2 === 1)
      )
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("tells of a batch that is given up whether it may be there, and goes on with the next", () => {
    const fake = new FakeCluster([1])
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]), { deliveryTimeoutMs: 3_000 })
      yield* finished(Effect.flatMap(send(producer, 0), Fiber.join))
      fake.answersToLose = Number.POSITIVE_INFINITY
      const lost = yield* finished(Effect.flatMap(send(producer, 1), (fiber) => Effect.flip(Fiber.join(fiber))))
      assert.include(lost, { reason: "GivenUp", outcome: "indefinite" })
      fake.answersToLose = 0
      fake.set(1, "down")
      const unsent = yield* finished(Effect.flatMap(send(producer, 2), (fiber) => Effect.flip(Fiber.join(fiber))))
      assert.include(unsent, { reason: "GivenUp", outcome: "definite" })
      fake.set(1, "up")
      yield* finished(Effect.flatMap(send(producer, 3), Fiber.join))
      assert.deepStrictEqual(numbersIn(fake), [0, 1, 3])
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("reports a refusal at once, and what waits beyond its bound", () => {
    const fake = new FakeCluster([1])
    fake.produceErrors.push(errorCodes.MESSAGE_TOO_LARGE)
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]))
      const refused = yield* finished(Effect.flatMap(send(producer, 0), (fiber) => Effect.flip(Fiber.join(fiber))))
      assert.include(refused, { reason: "Refused", outcome: "definite", cause: "MESSAGE_TOO_LARGE" })
      const sent = []
      for (const number of range(clientLimits.producerBatchesWaiting + 1)) sent.push(yield* send(producer, number))
      assert.include(yield* Effect.flip(Fiber.join(sent.pop()!)), { reason: "Overloaded", outcome: "definite" })
      yield* finished(Effect.forEach(sent, Fiber.join))
      assert.deepStrictEqual(numbersIn(fake), range(clientLimits.producerBatchesWaiting))
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("is told at once that it may not write to a topic", () => {
    const fake = new FakeCluster([1])
    fake.topicError = errorCodes.TOPIC_AUTHORIZATION_FAILED
    return Effect.gen(function* () {
      const sent = yield* send(makeProducer(yield* clientOf([1])), 0)
      yield* advanceUntil("refused", () => sent.pollUnsafe() !== undefined, { withinMs: 1_000 })
      const refused = yield* Effect.flip(Fiber.join(sent))
      assert.include(refused, { reason: "Refused", outcome: "definite", cause: "TOPIC_AUTHORIZATION_FAILED" })
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("finds the new leader of a partition", () => {
    const fake = new FakeCluster([1, 2, 3], 3)
    fake.refusesStrangers = true
    let leaders = [1, 2, 3]
    fake.placesAt = () => ({ brokers: [1, 2, 3], leaders })
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]))
      const { read } = yield* readAll(yield* clientOf([3]), [0, 1, 2])
      for (const partition of range(3)) yield* finished(Effect.flatMap(send(producer, 0, partition), Fiber.join))
      leaders = [2, 3, 1]
      for (const partition of range(3)) yield* finished(Effect.flatMap(send(producer, 1, partition), Fiber.join))
      yield* advanceUntil("all read", () => [...read.values()].every(({ length }) => length === 2))
      assert.deepStrictEqual(
        [...read.values()],
        [
          [0, 1],
          [0, 1],
          [0, 1]
        ]
      )
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })
})

describe("a consumer", () => {
  it.effect("reads what was written before and after it began, once and in order", () => {
    const fake = new FakeCluster([1, 2])
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]))
      for (const number of range(5)) yield* send(producer, number)
      yield* advanceUntil("written", () => fake.logs[0]!.nextOffset === 5)
      const { read, errors } = yield* readAll(yield* clientOf([1]))
      yield* advanceUntil("read", () => read.get(0)!.length === 5)
      for (const number of range(5)) yield* send(producer, number + 5)
      yield* advanceUntil("read", () => read.get(0)!.length === 10)
      assert.deepStrictEqual(read.get(0), range(10))
      assert.isEmpty(errors)
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("ends where its receiver dies, and does not go on behind what that has not taken", () => {
    const fake = new FakeCluster([1])
    return Effect.gen(function* () {
      const cluster = yield* clientOf([1])
      yield* finished(Effect.flatMap(send(makeProducer(cluster), 0), Fiber.join))
      const onFetched = () => Effect.die("a defect")
      const reading = consume(cluster, { topic: TOPIC, from: new Map([[0, 0]]), onFetched })
      const exit = yield* finished(Effect.exit(Effect.scoped(reading)))
      assert.deepStrictEqual(exit, Exit.die("a defect"))
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("asks for less where a broker is too slow for a large answer", () => {
    const fake = new FakeCluster([1])
    fake.fetchBytesMax = clientLimits.consumerPartitionBytesMin
    return Effect.gen(function* () {
      yield* finished(Effect.flatMap(send(makeProducer(yield* clientOf([1])), 0), Fiber.join))
      const { read } = yield* readAll(yield* clientOf([1]))
      yield* advanceUntil("read", () => read.get(0)!.length === 1, { withinMs: 10_000 })
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("ends with the defect of its receiver, and does not pass over the records", () => {
    const fake = new FakeCluster([1])
    return Effect.gen(function* () {
      yield* finished(Effect.flatMap(send(makeProducer(yield* clientOf([1])), 0), Fiber.join))
      const from = new Map([[0, 0]])
      const reading = consume(yield* clientOf([1]), { topic: TOPIC, from, onFetched: () => Effect.die("a bad record") })
      const fiber = yield* Effect.forkScoped(Effect.exit(reading))
      yield* advanceUntil("ended", () => fiber.pollUnsafe() !== undefined, { withinMs: 10_000 })
      assert.match(String(yield* Fiber.join(fiber)), /a bad record/)
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it.effect("reads every partition, though answers are full with the first", () => {
    const fake = new FakeCluster([1], 3)
    return Effect.gen(function* () {
      const producer = makeProducer(yield* clientOf([1]))
      for (const partition of range(3)) {
        for (const number of range(5)) yield* finished(Effect.flatMap(send(producer, number, partition), Fiber.join))
      }
      fake.isAnswerSmall = true
      const { order } = yield* readAll(yield* clientOf([1]), range(3))
      yield* advanceUntil("read", () => order.length === 15)
      assert.deepStrictEqual(order.slice(0, 6), [0, 1, 2, 0, 1, 2])
    }).pipe(Effect.provide(fake.layer), Effect.scoped)
  })

  it("takes no damaged batch, and none that is cut off", () => {
    const batch = (baseOffset: number) => buildBatch({ baseOffset, records: [valueOf(1), valueOf(2)] })
    const [first, second] = [batch(0), batch(2)]
    const both = Buffer.concat([first, second])
    assert.deepStrictEqual(takeValidBatches(both, 1), { batches: both, nextOffset: 4, leaderEpoch: -1 })
    for (let length = 0; length < second.length; length++) {
      const cut = Buffer.concat([first, second.subarray(0, length)])
      assert.deepStrictEqual(takeValidBatches(cut, 0), { batches: first, nextOffset: 2, leaderEpoch: -1 })
    }
    const damaged = Buffer.concat([first, second])
    damaged[damaged.length - 1]! ^= 1
    const { batches, nextOffset, problem } = takeValidBatches(damaged, 0)
    assert.deepStrictEqual([batches, nextOffset], [first, 2])
    assert.match(problem!, /offset 2 is damaged/)
  })
})

it.effect("all who wait for a broker that takes connections and answers nothing are told together", () => {
  const fake = new FakeCluster([1])
  fake.set(1, "frozen")
  return Effect.gen(function* () {
    const cluster = yield* clientOf([1])
    const ask = Effect.flip(cluster.request({ host: "broker", port: 1 }, { api: Metadata, body: { topics: [] } }))
    const asked: Array<Fiber.Fiber<unknown>> = []
    for (const _ of range(3)) asked.push(yield* Effect.forkChild(ask, { startImmediately: true }))
    yield* Fiber.interrupt(asked.shift()!)
    yield* TestClock.adjust(clientLimits.clientAttemptMs)
    for (const fiber of asked) assert.include(fiber.pollUnsafe(), { _tag: "Success" })
  }).pipe(Effect.provide(fake.layer), Effect.scoped)
})

it.effect("a question that comes while its scope ends does not wait forever", () => {
  const fake = new FakeCluster([1])
  return Effect.gen(function* () {
    const ending = Effect.gen(function* () {
      const cluster = yield* clientOf([1])
      const ask = cluster.request({ host: "broker", port: 1 }, { api: Metadata, body: { topics: [] } })
      yield* Effect.addFinalizer(() => Effect.exit(ask))
    })
    yield* finished(Effect.scoped(ending))
  }).pipe(Effect.provide(fake.layer))
})

it.effect("topics are made, measured and deleted", () => {
  const fake = new FakeCluster([1], 2)
  return Effect.gen(function* () {
    const cluster = yield* clientOf([9, 1])
    yield* finished(createTopic(cluster, { name: TOPIC, partitions: 2 }, 5_000))
    yield* finished(Effect.flatMap(send(makeProducer(cluster), 0, 1), Fiber.join))
    assert.strictEqual(yield* finished(offsetAt(cluster, { topic: TOPIC, partition: 1 }, "latest", 5_000)), 1)
    yield* finished(deleteTopic(cluster, TOPIC, 5_000))
    fake.set(1, "down")
    const error = yield* finished(Effect.flip(deleteTopic(cluster, TOPIC, 5_000)))
    assert.include(error, { reason: "GivenUp", outcome: "definite" })
  }).pipe(Effect.provide(fake.layer), Effect.scoped)
})

describe("the address book", () => {
  const at = (port: number) => ({ host: "broker", port })
  const portsOf = (book: AddressBook, nowMs: number) => book.inOrder(nowMs).map(({ port }) => port)

  it("begins with the bootstrap list, then the newest brokers; what failed comes last, and is never left out", () => {
    const book = new AddressBook({ bootstrap: [at(1), at(2)], addressesMax: 4, failureCacheMs: 100 })
    book.add([at(3), at(4)])
    book.add([at(5), at(1)])
    assert.deepStrictEqual(portsOf(book, 0), [1, 2, 5, 3, 4])
    book.failed(at(1), 0)
    book.failed(at(5), 10)
    assert.deepStrictEqual(portsOf(book, 50), [2, 3, 4, 1, 5])
    book.worked(at(1))
    assert.deepStrictEqual(portsOf(book, 50), [1, 2, 3, 4, 5])
    assert.deepStrictEqual(portsOf(book, 110), [1, 2, 5, 3, 4])
  })

  it("forgets the brokers that were named longest ago, never the bootstrap list", () => {
    const book = new AddressBook({ bootstrap: [at(1)], addressesMax: 2, failureCacheMs: 100 })
    for (const port of [2, 3, 4]) book.add([at(port)])
    assert.deepStrictEqual(portsOf(book, 0), [1, 4, 3])
  })
})
