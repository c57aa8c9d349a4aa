/**
 * Goal: a suspended bucket is used if a write cannot succeed without it, within the same limits as any bucket.
 * Method: in-memory buckets with fault plans run on the test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { limits } from "#core/model/limits.ts"
import { makeAddress, makeWorld, missingBuckets, timed } from "./quorum-world.ts"

const CHUNKS = [Buffer.from("head"), Buffer.alloc(1_000, 7), Buffer.from("tail")]

/** The second bucket was full for some writes: it takes puts again, and is suspended. */
const secondSuspended = Effect.gen(function* () {
  const world = yield* makeWorld()
  const remove = world.buckets[1]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
  for (let index = 0; index < 3; index++) yield* timed(world.store.write(yield* makeAddress, CHUNKS), 10)
  assert.strictEqual(world.status.buckets()[1]!.writes, "suspended")
  remove()
  return world
})

describe("a bucket that is suspended", () => {
  it.effect("is tried if another bucket fails during the write", () =>
    Effect.gen(function* () {
      const world = yield* secondSuspended
      const [, , third] = world.buckets
      third!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      const address = yield* makeAddress
      const { putSkips } = world.status.counters.buckets["b2"]!
      const { exit } = yield* timed(world.store.write(address, CHUNKS), 10)
      assert.deepStrictEqual(Exit.isSuccess(exit) ? exit.value.ackedBuckets : [], ["b1", "b2"])
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b3"])
      assert.strictEqual(world.status.counters.buckets["b2"]!.putSkips, putSkips)
      assert.strictEqual(world.status.buckets()[1]!.writes, "healthy")
    })
  )

  it.effect("counts as skipped only when the write has ended, so the counter never decreases", () =>
    Effect.gen(function* () {
      const world = yield* secondSuspended
      const skips = (name: string) => world.status.counters.buckets[name]!.putSkips
      const before = skips("b2")
      world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "delay", ms: 5 } })
      world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      const write = Effect.flatMap(makeAddress, (address) => world.store.write(address, CHUNKS))
      const callingIn = yield* Effect.forkChild(write, { startImmediately: true })
      assert.strictEqual(skips("b2"), before)
      yield* TestClock.adjust(5)
      yield* Fiber.join(callingIn)
      assert.strictEqual(skips("b2"), before)
      assert.strictEqual(skips("b3"), 0)
      yield* write
      assert.strictEqual(skips("b3"), 1)
    })
  )

  it.effect("keeps its limit on PUTs when many writes need it at once", () =>
    Effect.gen(function* () {
      const world = yield* secondSuspended
      const [, second, third] = world.buckets
      second!.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      third!.plan.add({ operation: "put", fault: { kind: "delay", ms: 5 } })
      third!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      const addresses = yield* Effect.all(Array.from({ length: limits.putsInFlightPerBucket + 4 }, () => makeAddress))
      const writes = yield* Effect.forEach(addresses, (address) =>
        Effect.forkChild(Effect.exit(world.store.write(address, CHUNKS)), { startImmediately: true })
      )
      yield* TestClock.adjust(100)
      assert.isAtMost(world.status.buckets()[1]!.unfinishedPuts, limits.putsInFlightPerBucket)
      const ended = writes.flatMap((fiber) => fiber.pollUnsafe() ?? [])
      assert.isAtLeast(ended.length, 4, "those for which there is no slot fail at once")
      yield* TestClock.adjust(limits.putTimeoutMs)
      for (const fiber of writes) assert.isTrue(Exit.isFailure(yield* Fiber.join(fiber)))
    })
  )

  it.effect("is not tried once the deadline has passed", () =>
    Effect.gen(function* () {
      const world = yield* secondSuspended
      const [first, , third] = world.buckets
      for (const each of [first!, third!]) each.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      const { exit, tookMs } = yield* timed(world.store.write(yield* makeAddress, CHUNKS))
      assert.isTrue(Exit.isFailure(exit))
      assert.strictEqual(tookMs, limits.putTimeoutMs)
      for (const each of world.status.buckets()) assert.strictEqual(each.unfinishedPuts, 0)
    })
  )
})
