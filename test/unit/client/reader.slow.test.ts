/**
 * Goal: a reader hands over each batch of many topics once, as it is stored, whatever happens to brokers and to some of its partitions.
 * Method: a cluster in memory with a test clock; what brokers were asked is counted.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, type Scope } from "effect"
import { TestClock } from "effect/testing"
import { makeCluster } from "#core/client/cluster.ts"
import { clientLimits } from "#core/client/limits.ts"
import {
  type Fetched,
  makeReader,
  type PartitionEnds,
  type PartitionProblem,
  type ReaderOptions
} from "#core/client/reading/reader.ts"
import { type Connector } from "#core/ports/connector.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { advanceUntil } from "../../support/until.ts"
import { FakeCluster, TOPIC } from "./fake-cluster.ts"

const batchOf = (baseOffset: number, bytes = 4, leaderEpoch = -1): Buffer =>
  buildBatch({ baseOffset, leaderEpoch, records: [{ key: null, value: Buffer.alloc(bytes, baseOffset) }] })

const start = Effect.fnUntraced(function* (options: Partial<ReaderOptions> = {}) {
  const cluster = yield* makeCluster({
    bootstrap: [{ host: "broker", port: 1 }],
    clientId: "tester",
    requestTimeoutMs: 2_000,
    metadataAgeMs: 5_000
  })
  const fetched: Array<Fetched> = []
  const problems: Array<PartitionProblem> = []
  const ends: Array<PartitionEnds> = []
  const reader = yield* makeReader(cluster, {
    onFetched: (batches) => Effect.sync(() => void fetched.push(batches)),
    onProblem: (problem) => Effect.sync(() => void problems.push(problem)),
    onEnds: (told) => void ends.push(told),
    ...options
  })
  const bytesOf = (topic: string, partition: number): Buffer =>
    Buffer.concat(
      fetched.filter((of) => of.topic === topic && of.partition === partition).map(({ batches }) => batches)
    )
  return { reader, fetched, problems, ends, bytesOf }
})

const on = <A>(fake: FakeCluster, test: Effect.Effect<A, unknown, Connector | Scope.Scope>) =>
  Effect.scoped(Effect.provide(test, fake.layer))

const range = (count: number): ReadonlyArray<number> => Array.from({ length: count }, (_, index) => index)

for (const sessions of ["with", "without"] as const) {
  describe(`${sessions} fetch sessions`, () => {
    const clusterOf = (ports: ReadonlyArray<number>, partitions = 1): FakeCluster => {
      const fake = new FakeCluster(ports, partitions)
      fake.fetches.isOn = sessions === "with"
      return fake
    }

    it.effect("reads several topics from their leaders, and those that are added and removed meanwhile", () => {
      const fake = clusterOf([1, 2], 2)
      fake.refusesStrangers = true
      fake.placesAt = () => ({ brokers: [1, 2], leaders: [1, 2] })
      const others = fake.addTopic("payments", 2)
      for (const log of [...fake.logs, ...others]) for (const offset of range(3)) fake.put(log, batchOf(offset))
      return on(
        fake,
        Effect.gen(function* () {
          const { reader, bytesOf, fetched } = yield* start()
          for (const partition of range(2)) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
          yield* advanceUntil("read", () => range(2).every((partition) => bytesOf(TOPIC, partition).length > 0))
          reader.read({ topic: "payments", partition: 1, fromOffset: 1 })
          yield* advanceUntil("the new one is read", () => bytesOf("payments", 1).length > 0)
          assert.deepStrictEqual(bytesOf(TOPIC, 1), Buffer.concat(fake.logs[1]!.batches))
          assert.deepStrictEqual(bytesOf("payments", 1), Buffer.concat(others[1]!.batches.slice(1)))
          reader.stop(TOPIC, 0)
          const before = fetched.length
          for (const log of [...fake.logs, ...others]) fake.put(log, batchOf(3))
          yield* advanceUntil("the others go on", () => fetched.length === before + 2)
          yield* TestClock.adjust(2_000)
          const last = fetched.slice(before).map(({ topic, partition, fromOffset }) => [topic, partition, fromOffset])
          assert.sameDeepMembers(last, [
            [TOPIC, 1, 3],
            ["payments", 1, 3]
          ])
        })
      )
    })

    it.effect("does not ask for a partition whose receiver is behind, while the others go on", () => {
      const fake = clusterOf([1], 2)
      const half = clientLimits.consumerPartitionBytesMax / 2
      for (const offset of range(8)) fake.put(fake.logs[0]!, batchOf(offset, half))
      fake.isAnswerSmall = true
      return on(
        fake,
        Effect.gen(function* () {
          const gate = yield* Deferred.make<void>()
          const taken: Array<Fetched> = []
          const onFetched = (batches: Fetched) =>
            Effect.andThen(
              Effect.sync(() => void taken.push(batches)),
              batches.partition === 0 ? Deferred.await(gate) : Effect.void
            )
          const { reader, ends } = yield* start({ onFetched })
          for (const partition of range(2)) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
          yield* advanceUntil("the first is being taken", () => taken.length === 1)
          yield* TestClock.adjust(2_000)
          for (const offset of range(5)) {
            fake.put(fake.logs[1]!, batchOf(offset))
            yield* advanceUntil("the other is read", () => taken.at(-1)?.nextOffset === offset + 1, { withinMs: 1_000 })
          }
          assert.strictEqual(taken.filter(({ partition }) => partition === 0).length, 1)
          const asked = fake.fetches.named.length
          yield* TestClock.adjust(10_000)
          assert.isBelow(fake.fetches.named.length - asked, 40)
          yield* Deferred.succeed(gate, undefined)
          yield* advanceUntil(
            "all is read",
            () => taken.findLast(({ partition }) => partition === 0)?.nextOffset === 8,
            { withinMs: 1_000 }
          )
          const own = taken.filter(({ partition }) => partition === 0)
          assert.deepStrictEqual(Buffer.concat(own.map(({ batches }) => batches)), Buffer.concat(fake.logs[0]!.batches))
          assert.isBelow(own[1]!.batches.length, 3 * half, "it was read ahead by a bounded amount")
          assert.isAbove(ends.length, 0)
        })
      )
    })

    it.effect("tells of each partition's trouble, and reads the others", () => {
      const fake = clusterOf([1], 4)
      const [gone, refused, damaged, sound] = fake.logs
      Object.assign(gone!, { startOffset: 5, nextOffset: 9 })
      refused!.errorCode = errorCodes.TOPIC_AUTHORIZATION_FAILED
      const broken = batchOf(0)
      broken[broken.length - 1]! ^= 1
      fake.put(damaged!, broken)
      fake.put(sound!, batchOf(0))
      return on(
        fake,
        Effect.gen(function* () {
          const { reader, problems, bytesOf } = yield* start()
          for (const partition of range(4)) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
          reader.read({ topic: "nowhere", partition: 0, fromOffset: 0 })
          yield* advanceUntil("all are told", () => problems.length === 4)
          yield* TestClock.adjust(5_000)
          const told = problems.map(({ topic, partition, reason, isRetried }) => [topic, partition, reason, isRetried])
          assert.sameDeepMembers(told, [
            [TOPIC, 0, "OffsetOutOfRange", false],
            [TOPIC, 1, "Refused", false],
            [TOPIC, 2, "Damaged", true],
            ["nowhere", 0, "UnknownTopic", true]
          ])
          const { ends } = problems.find(({ partition, topic }) => partition === 0 && topic === TOPIC)!
          assert.deepStrictEqual(ends, { logStartOffset: 5, highWatermark: 9 })
          assert.deepStrictEqual(bytesOf(TOPIC, 3), sound!.batches[0]!)
          damaged!.batches[0] = batchOf(0)
          refused!.errorCode = 0
          fake.put(refused!, batchOf(0))
          reader.read({ topic: TOPIC, partition: 1, fromOffset: 0 })
          fake.put(fake.addTopic("nowhere", 1)[0]!, batchOf(0))
          yield* advanceUntil("all are mended", () =>
            [bytesOf(TOPIC, 1), bytesOf(TOPIC, 2), bytesOf("nowhere", 0)].every(({ length }) => length > 0)
          )
        })
      )
    })

    it.effect("goes on within ten seconds after all brokers were away, where it was", () => {
      const fake = clusterOf([1, 2, 3], 3)
      fake.refusesStrangers = true
      let leaders = [1, 2, 3]
      fake.placesAt = () => ({ brokers: [1, 2, 3], leaders })
      const put = (offset: number) => fake.logs.forEach((log) => fake.put(log, batchOf(offset)))
      const isRead = (fetched: ReadonlyArray<Fetched>, offset: number) =>
        range(3).every((partition) => fetched.some((of) => of.partition === partition && of.nextOffset === offset))
      put(0)
      return on(
        fake,
        Effect.gen(function* () {
          const { reader, fetched } = yield* start()
          for (const partition of range(3)) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
          yield* advanceUntil("read", () => isRead(fetched, 1))
          for (const [round, how] of (["down", "frozen"] as const).entries()) {
            for (const port of [1, 2, 3]) fake.set(port, how)
            yield* TestClock.adjust(60_000)
            fake.fetches.forget()
            leaders = [leaders[2]!, leaders[0]!, leaders[1]!]
            put(round + 1)
            for (const port of [1, 2, 3]) fake.set(port, "up")
            yield* advanceUntil(`read after all were ${how}`, () => isRead(fetched, round + 2), { withinMs: 10_000 })
          }
          assert.deepStrictEqual(
            fetched.map(({ partition, fromOffset }) => `${partition} from ${fromOffset}`).toSorted(),
            range(9).map((index) => `${Math.floor(index / 3)} from ${index % 3}`)
          )
        })
      )
    })
  })
}

it.effect("idle partitions cost nothing where the broker has sessions", () => {
  const fake = new FakeCluster([1], 1_000)
  fake.fetches.isOn = true
  return on(
    fake,
    Effect.gen(function* () {
      const { reader, fetched } = yield* start()
      for (const partition of range(1_000)) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
      yield* advanceUntil("all are asked for", () => fake.fetches.named.length > 1)
      yield* TestClock.adjust(10_000)
      assert.deepStrictEqual([...new Set(fake.fetches.named)], [1_000, 0])
      assert.isBelow(fake.fetches.named.length, 25)
      fake.put(fake.logs[700]!, batchOf(0))
      yield* advanceUntil("read", () => fetched.length === 1, { withinMs: 1_000 })
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual([...new Set(fake.fetches.named)], [1_000, 0, 1])
    })
  )
})

it.effect("stops where the source has lost what was read", () => {
  const fake = new FakeCluster([1])
  const log = fake.logs[0]!
  for (const offset of range(3)) fake.put(log, batchOf(offset, 4, 7))
  return on(
    fake,
    Effect.gen(function* () {
      const { reader, fetched, problems } = yield* start()
      reader.read({ topic: TOPIC, partition: 0, fromOffset: 0 })
      yield* advanceUntil("read", () => fetched.at(-1)?.nextOffset === 3)
      log.batches.splice(1)
      for (const offset of range(4)) fake.put(log, batchOf(offset + 1, 8, 8))
      log.parted = { epoch: 7, endOffset: 1 }
      yield* advanceUntil("told", () => problems.length > 0)
      yield* TestClock.adjust(5_000)
      assert.strictEqual(problems.length, 1)
      assert.include(problems[0], { reason: "Truncated", isRetried: false, offset: 3, endOffset: 1 })
      assert.strictEqual(fetched.at(-1)!.nextOffset, 3)
      reader.read({ topic: TOPIC, partition: 0, fromOffset: 1 })
      yield* advanceUntil("read anew", () => fetched.at(-1)!.nextOffset === 5)
    })
  )
})

it.effect("holds no more bytes for slow receivers than it may", () => {
  const fake = new FakeCluster([1], 100)
  const bytes = clientLimits.consumerPartitionBytesMin
  for (const log of fake.logs) for (const offset of range(4)) fake.put(log, batchOf(offset, bytes))
  fake.isAnswerSmall = true
  return on(
    fake,
    Effect.gen(function* () {
      const gate = yield* Deferred.make<void>()
      let held = 0
      let taken = 0
      const onFetched = ({ batches }: Fetched) =>
        Effect.andThen(
          Effect.sync(() => void (held += batches.length)),
          Effect.andThen(
            Deferred.await(gate),
            Effect.sync(() => void (taken += batches.length))
          )
        )
      const bytesHeldMax = 20 * bytes
      const { reader } = yield* start({ onFetched, bytesHeldMax })
      for (const partition of range(100)) reader.read({ topic: TOPIC, partition, fromOffset: 0 })
      yield* TestClock.adjust(5_000)
      assert.isAbove(held, bytesHeldMax / 4)
      assert.isAtMost(held, bytesHeldMax)
      yield* Deferred.succeed(gate, undefined)
      const all = fake.logs.reduce((sum, { batches }) => sum + Buffer.concat(batches).length, 0)
      yield* advanceUntil("all is taken", () => taken === all, { withinMs: 20_000 })
    })
  )
})

it.effect("ends with the defect of a receiver", () => {
  const fake = new FakeCluster([1])
  fake.put(fake.logs[0]!, batchOf(0))
  return on(
    fake,
    Effect.gen(function* () {
      const { reader } = yield* start({ onFetched: () => Effect.die("a bad receiver") })
      reader.read({ topic: TOPIC, partition: 0, fromOffset: 0 })
      const ended = yield* Effect.forkScoped(Effect.exit(reader.ended))
      yield* advanceUntil("ended", () => ended.pollUnsafe() !== undefined)
      assert.match(String(ended.pollUnsafe()), /a bad receiver/)
    })
  )
})
