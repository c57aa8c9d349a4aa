/**
 * Goal: PUTs that continue after their segment's quorum hold a limited number of bytes, and never prevent another quorum.
 * Method: slow in-memory buckets run on the test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { limits } from "#core/model/limits.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { makeAddress, makeWorld, timed } from "./quorum-world.ts"

describe("late copies", () => {
  it.effect("are all kept if the agent's settings allow more bytes and PUTs", () =>
    Effect.gen(function* () {
      const segment = Buffer.alloc(2 * 1024 * 1024)
      const world = yield* makeWorld({
        storeOf: (bucket) => ({ bucket, put: () => Effect.void }) as unknown as ObjectStore,
        settings: { segmentsInFlight: 16, lateCopyBytes: 32 * segment.length }
      })
      world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      for (let count = 0; count < 32; count++) yield* world.store.write(yield* makeAddress, [segment])
      assert.include(world.status.buckets()[2], { unfinishedPuts: 32, lateBytes: 32 * segment.length })
    })
  )

  it.effect("hold a bounded number of bytes, and an evicted copy is recorded as missing", () =>
    Effect.gen(function* () {
      const megabytes = Buffer.alloc(8 * 1024 * 1024)
      const stored: ObjectStore["put"] = () => Effect.void
      const world = yield* makeWorld({
        storeOf: (bucket) => ({ bucket, put: stored }) as unknown as ObjectStore
      })
      for (const each of world.buckets.slice(1)) each.plan.add({ operation: "put", fault: { kind: "delay", ms: 20 } })
      world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      // All at once: none is late while the others are planned, so only abandoning can keep the bound.
      const writes = yield* Effect.forEach(
        Array.from({ length: 12 }),
        () => Effect.flatMap(makeAddress, (address) => world.store.write(address, [megabytes])),
        { concurrency: "unbounded" }
      ).pipe(Effect.forkChild({ startImmediately: true }))
      yield* TestClock.adjust(30)
      yield* Fiber.join(writes)
      const { counters } = world.status
      assert.isAtMost(counters.lateBytes, limits.lateCopyBytes)
      assert.strictEqual(counters.lateCopiesAbandoned, 12 - limits.lateCopyBytes / megabytes.length)
      assert.strictEqual(counters.buckets["b3"]!.missingCopies, counters.lateCopiesAbandoned)
      // From then on the bucket is skipped because of its bytes.
      yield* timed(
        Effect.flatMap(makeAddress, (address) => world.store.write(address, [megabytes])),
        30
      )
      assert.strictEqual(counters.buckets["b3"]!.putSkips, 1)
      yield* TestClock.adjust(limits.putStuckMs)
      assert.strictEqual(counters.lateBytes, 0)
      assert.strictEqual(counters.buckets["b3"]!.missingCopies, 13)
    })
  )

  it.effect("are evicted, oldest first, so that a new write reaches its quorum", () =>
    Effect.gen(function* () {
      const megabytes = Buffer.alloc(8 * 1024 * 1024)
      const world = yield* makeWorld()
      const [first, second, third] = world.buckets
      const write = Effect.flatMap(makeAddress, (address) => world.store.write(address, [megabytes]))
      // Each is late in turn, and none for long: just what busy agents see of buckets that are well.
      for (const late of [second!, second!, third!, third!]) {
        const recover = late.plan.add({ operation: "put", fault: { kind: "delay", ms: 2_000 } })
        assert.isTrue(Exit.isSuccess((yield* timed(write, 10)).exit))
        recover()
      }
      const { counters } = world.status
      assert.strictEqual(counters.lateBytes, limits.lateCopyBytes)
      first!.plan.add({ operation: "put", fault: { kind: "delay", ms: 50 } })
      const { exit, tookMs } = yield* timed(write, 100)
      assert.isTrue(Exit.isSuccess(exit))
      assert.isAtMost(tookMs, 50)
      assert.isAtMost(counters.lateBytes, limits.lateCopyBytes)
      yield* TestClock.adjust(2_000)
      for (const each of world.status.buckets()) assert.strictEqual(each.writes, "healthy")
    })
  )

  it.effect("do not prevent a quorum if one segment exceeds their whole limit", () =>
    Effect.gen(function* () {
      const large = Buffer.alloc(limits.lateCopyBytes + 1)
      const world = yield* makeWorld()
      const write = (bytes: Buffer) => Effect.flatMap(makeAddress, (address) => world.store.write(address, [bytes]))
      for (const each of world.buckets) each.plan.add({ operation: "put", fault: { kind: "delay", ms: 5 } })
      for (const late of world.buckets.slice(1)) {
        const recover = late.plan.add({ operation: "put", fault: { kind: "delay", ms: 2_000 } })
        yield* Effect.forkChild(write(large.subarray(0, 1_000)), { startImmediately: true })
        recover()
      }
      yield* TestClock.adjust(10)
      for (const each of world.status.buckets().slice(1)) assert.isAbove(each.lateBytes, 0)
      assert.isTrue(Exit.isSuccess((yield* timed(write(large), 10)).exit))
    })
  )
})
