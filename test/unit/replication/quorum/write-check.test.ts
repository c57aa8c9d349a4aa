/**
 * Goal: an agent knows within seconds whether its segments reach a quorum. An idle agent knows it within a minute, at the
 * cost of a few bytes. Method: a quorum of in-memory buckets with fault plans runs on the test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { quorumLimits } from "#replication/quorum/limits.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { make } from "#replication/quorum/write-check.ts"
import { type World, agentIn, makeAddress, makeWorld, peersOf, timed } from "./quorum-world.ts"

const KEY = "meridian-write-check/7"

const start = Effect.gen(function* () {
  const world = yield* makeWorld()
  const bucketSet = {
    name: QUORUM_SET,
    buckets: world.buckets.map(({ name }) => name),
    writes: 2,
    failureDomain: "region" as const
  }
  const puts = new Map<string, number>()
  const buckets = world.buckets.map(({ bucket }) => ({
    ...bucket,
    store: {
      ...bucket.store,
      put: (key: string, chunks: ReadonlyArray<Uint8Array>) => {
        puts.set(bucket.name, (puts.get(bucket.name) ?? 0) + 1)
        return bucket.store.put(key, chunks)
      }
    }
  }))
  const check = yield* make({ buckets, bucketSet: () => bucketSet }).pipe(
    Effect.provideService(QuorumStatus, world.status),
    Effect.provideService(PeerDirectory, peersOf(agentIn("r1", 7)))
  )
  return { world, check, puts }
})

const forbid = (world: World, ...indexes: ReadonlyArray<number>) => {
  const ends = indexes.map((index) =>
    world.buckets[index]!.plan.add({
      operation: "put",
      fault: { kind: "fail", when: "before", reason: "AccessDenied", outcome: "definite" }
    })
  )
  return () => ends.forEach((end) => end())
}

const write = (world: World) => Effect.flatMap(makeAddress, (address) => world.store.write(address, [Buffer.alloc(10)]))

describe("a write to a local set", () => {
  const writeLocally = (world: World) =>
    Effect.flatMap(makeAddress, (address) =>
      world.store.write({ ...address, bucketSet: "local=r1" }, [Buffer.alloc(10)])
    )

  it.effect("does not prove that the agent reaches a quorum", () =>
    Effect.gen(function* () {
      const { world, check } = yield* start
      forbid(world, 1, 2)
      yield* TestClock.adjust(70_000)
      yield* writeLocally(world)
      assert.deepStrictEqual([check.isWriting(), check.isWritable("local=r1")], [false, true])
    })
  )

  it.effect("does not cause a test write or fence the agent if it fails", () =>
    Effect.gen(function* () {
      const { world, check, puts } = yield* start
      forbid(world, 0)
      assert.isFalse(yield* Effect.isSuccess(writeLocally(world)))
      yield* TestClock.adjust(10_000)
      assert.deepStrictEqual([check.isWriting(), puts.size], [true, 0])
    })
  )
})

describe("an agent with nothing to write", () => {
  it.effect("detects within a minute that its writes are denied, and soon that they work again", () =>
    Effect.gen(function* () {
      const { world, check } = yield* start
      const allow = forbid(world, 0, 1)
      yield* TestClock.adjust(quorumLimits.writeCheckIdleMs + limits.writeCheckIntervalMs)
      assert.isFalse(check.isWriting())
      allow()
      yield* TestClock.adjust(quorumLimits.writeCheckRetryMs + limits.writeCheckIntervalMs)
      assert.isTrue(check.isWriting())
    })
  )

  it.effect("tolerates the failure of a bucket that the quorum does not need", () =>
    Effect.gen(function* () {
      const { world, check } = yield* start
      forbid(world, 2)
      for (let minute = 0; minute < 5; minute++) {
        yield* TestClock.adjust(60_000)
        assert.isTrue(check.isWriting())
      }
    })
  )

  it.effect("detects a full disk that the quorum does not need, and its recovery", () =>
    Effect.gen(function* () {
      const { world } = yield* start
      const remove = world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* TestClock.adjust(quorumLimits.writeCheckIdleMs + limits.writeCheckIntervalMs)
      const [, , full] = world.status.buckets()
      assert.strictEqual(full!.writes, "suspended")
      assert.include(full!.failure!.why, "StorageFull")
      remove()
      yield* TestClock.adjust(quorumLimits.writeCheckIdleMs + limits.writeCheckIntervalMs)
      assert.strictEqual(world.status.buckets()[2]!.writes, "healthy")
    })
  )

  it.effect("detects at once that its buckets do not respond", () =>
    Effect.gen(function* () {
      const { world, check } = yield* start
      for (const index of [0, 1]) world.buckets[index]!.plan.add({ fault: { kind: "hang", when: "before" } })
      // As its probes report.
      for (let probe = 0; probe < limits.bucketProbeFailuresMax; probe++) {
        for (const name of ["b1", "b2"]) world.status.probed(name, { kind: "failed", why: "no answer" })
      }
      yield* TestClock.adjust(limits.writeCheckIntervalMs + quorumLimits.writeCheckMs)
      assert.isFalse(check.isWriting())
    })
  )

  it.effect("writes one small object per minute, which replaces the previous one", () =>
    Effect.gen(function* () {
      const { world, puts } = yield* start
      yield* TestClock.adjust(600_000)
      assert.isAtMost(puts.get("b1")!, 10)
      const kept = yield* Effect.orDie(world.buckets[0]!.inner.list({ prefix: "", limit: 10 }))
      assert.deepStrictEqual(
        kept.map(({ key }) => key),
        [KEY]
      )
    })
  )

  it.effect("limits its unfinished test writes, however long they hang", () =>
    Effect.gen(function* () {
      const { world, check, puts } = yield* start
      for (const each of world.buckets) {
        each.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      }
      yield* TestClock.adjust(quorumLimits.writeCheckIdleMs + limits.putStuckMs - quorumLimits.writeCheckMs)
      assert.isFalse(check.isWriting())
      assert.isAtMost(puts.get("b1")!, limits.putStuckMs / limits.writeCheckHangMs)
    })
  )
})

describe("an agent that writes", () => {
  it.effect("makes no test write while its segments reach a quorum", () =>
    Effect.gen(function* () {
      const { world, check, puts } = yield* start
      for (let second = 0; second < 300; second++) {
        yield* Effect.orDie(write(world))
        yield* TestClock.adjust(1_000)
        assert.isTrue(check.isWriting())
      }
      assert.strictEqual(puts.size, 0)
    })
  )

  it.effect("makes no test write because a check falls into a short write after a pause", () =>
    Effect.gen(function* () {
      const { world, puts } = yield* start
      yield* TestClock.adjust(10 * limits.writeCheckIntervalMs - 50)
      for (const { plan } of world.buckets) plan.add({ operation: "put", fault: { kind: "delay", ms: 100 } })
      yield* Effect.forkChild(write(world), { startImmediately: true })
      yield* TestClock.adjust(3 * limits.writeCheckIntervalMs)
      assert.strictEqual(puts.size, 0)
    })
  )

  it.effect("does not rely on a bucket that accepts test writes while hung PUTs make segments skip it", () =>
    Effect.gen(function* () {
      const { world, check } = yield* start
      const endHang = world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      for (let count = 0; count < limits.putsInFlightPerBucket; count++) yield* Effect.orDie(write(world))
      endHang()
      forbid(world, 0)
      yield* TestClock.adjust(limits.bucketSlowMs + 1)
      assert.isFalse(yield* Effect.isSuccess(write(world)))
      yield* TestClock.adjust(quorumLimits.writeCheckMs)
      assert.deepStrictEqual([check.isWriting(), check.isWritable("local=r3")], [false, false])
      yield* TestClock.adjust(limits.putStuckMs)
      assert.isTrue(check.isWriting())
      assert.isTrue(yield* Effect.isSuccess(write(world)))
    })
  )

  it.effect("detects within seconds that its segments fail", () =>
    Effect.gen(function* () {
      const { world, check } = yield* start
      yield* Effect.orDie(write(world))
      for (const index of [0, 1]) {
        world.buckets[index]!.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      }
      const writing = yield* Effect.forkChild(timed(write(world), 0), { startImmediately: true })
      yield* TestClock.adjust(
        quorumLimits.writeCheckSuspectMs + quorumLimits.writeCheckMs + 2 * limits.writeCheckIntervalMs
      )
      assert.isFalse(check.isWriting())
      yield* Fiber.interrupt(writing)
    })
  )
})

describe("a request for a write check", () => {
  it.effect("starts a new test write, which concurrent requests share", () =>
    Effect.gen(function* () {
      const { world, check, puts } = yield* start
      yield* TestClock.adjust(quorumLimits.writeCheckFreshMs)
      for (const { plan } of world.buckets) plan.add({ fault: { kind: "delay", ms: 100 } })
      forbid(world, 0, 1)
      assert.isTrue(check.isWriting())
      const asking = yield* Effect.forkChild(
        Effect.all([check.ask, check.ask, check.ask], { concurrency: "unbounded" }),
        { startImmediately: true }
      )
      yield* TestClock.adjust(quorumLimits.writeCheckRetryMs - 1)
      const answers = yield* Fiber.join(asking)
      assert.deepStrictEqual(answers, [false, false, false])
      assert.strictEqual(puts.get("b1"), 1)
      assert.isFalse(check.isWriting())
    })
  )
})
