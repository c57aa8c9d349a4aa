// An async write returns when its own region has the segment, continues to its quorum, and slows down instead of dropping
// copies. The tests use in-memory buckets with fault plans, on the test clock. The writer is in region r1, with bucket b1.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { writeToRegion } from "#core/produce/async-path.ts"
import { limits } from "#core/model/limits.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { holds, makeAddress, makeWorld, missingBuckets, timed, type World } from "./quorum-world.ts"
import { unreleasedBytes } from "../../../support/unreleased-bytes.ts"

const BYTES = Buffer.alloc(1_000, 7)

const delay = ({ buckets }: World, ...delaysMs: ReadonlyArray<number>): void =>
  delaysMs.forEach((ms, index) => buckets[index].plan.add({ operation: "put", fault: { kind: "delay", ms } }))

const fill = ({ buckets }: World, ...indexes: ReadonlyArray<number>) =>
  indexes.map((index) => buckets[index].plan.add({ operation: "put", fault: { kind: "storage-full" } }))

const write = ({ store }: World, address: SegmentAddress, bytes: Buffer = BYTES) =>
  Effect.flatMap(Effect.scope, (scope) => writeToRegion({ store, scope }, address, [bytes]))

const start = Effect.fnUntraced(function* (world: World, bytes?: Buffer) {
  const address = yield* makeAddress
  const fiber = yield* Effect.forkChild(write(world, address, bytes), { startImmediately: true })
  return { address, fiber, result: () => fiber.pollUnsafe()?.value }
})

describe("an async write", () => {
  it.effect("returns at risk when its region has the segment, and then reports the quorum", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      delay(world, 10, 65, 80)
      const { result, address } = yield* start(world)
      yield* TestClock.adjust(10)
      assert.deepEqual([result().ackedBuckets, result().atRiskIn], [["b1"], "r1"])
      assert.deepEqual(yield* timed(result().quorum), { exit: Exit.succeed(["b1", "b2"]), tookMs: 55 })
      assert.isTrue(yield* holds(world.buckets[2], segmentKey(address), BYTES))
    })
  )

  it.effect("is an ordinary write if the quorum comes first, or if its region's bucket is down or absent", () =>
    Effect.gen(function* () {
      for (const own of ["slow", "full", "absent"]) {
        const world = yield* makeWorld(own === "absent" ? { region: "r4", zone: "r4" } : {})
        delay(world, own === "full" ? 1 : 500, 65, 80)
        if (own === "full") fill(world, 0)
        const { exit, tookMs } = yield* timed(write(world, yield* makeAddress))
        assert.deepEqual([exit, tookMs], [Exit.succeed({ ackedBuckets: ["b2", "b3"] }), 80], own)
      }
    })
  )

  it.effect("fails if only another region has the segment", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      fill(world, 0, 2)
      const { exit } = yield* timed(write(world, yield* makeAddress))
      assert.isTrue(Exit.isFailure(exit))
    })
  )

  it.effect("succeeds although the other regions fail first, and records no copies that might never be committed", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      delay(world, 100)
      fill(world, 1, 2)
      const address = yield* makeAddress
      const { exit, tookMs } = yield* timed(write(world, address))
      assert.deepEqual([exit.value.ackedBuckets, tookMs], [["b1"], 100])
      assert.isUndefined(yield* exit.value.quorum)
      assert.deepEqual(yield* missingBuckets(world, address.segmentId), [])
    })
  )

  it.effect("needs a majority of its region's zones", () =>
    Effect.gen(function* () {
      const places = ["r1a", "r1b", "r1c", "r2a", "r2b"].map((zone) => ({ region: zone.slice(0, 2), zone }))
      const world = yield* makeWorld({ places, set: { writes: 3, failureDomain: "zone" } })
      delay(world, 5, 10, 200, 65, 65)
      const { exit, tookMs } = yield* timed(write(world, yield* makeAddress))
      assert.deepEqual([exit.value.ackedBuckets, tookMs], [["b1", "b2"], 10])
    })
  )

  it.effect("uses a suspended bucket after it has returned, and still has its bytes then", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const [recover] = fill(world, 2)
      for (let count = 0; count < 3; count++) yield* world.store.write(yield* makeAddress, [BYTES])
      yield* TestClock.adjust(1)
      assert.strictEqual(world.status.buckets()[2].writes, "suspended")
      recover()
      delay(world, 10, 50)
      fill(world, 1)
      const allocatedBytes = unreleasedBytes()
      const pooled = bufferPool.allocate(100_000).fill(7)
      const { result, address } = yield* start(world, pooled)
      yield* TestClock.adjust(10)
      bufferPool.release(pooled)
      assert.lengthOf((yield* timed(result().quorum)).exit.value, 2)
      assert.isTrue(yield* holds(world.buckets[2], segmentKey(address), Buffer.alloc(100_000, 7)))
      assert.strictEqual(unreleasedBytes(), allocatedBytes)
    })
  )
})

describe("async writes whose copies are slow", () => {
  it.effect("wait for their quorum at the limit on bytes, and no copy is evicted before a quorum", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ settings: { lateCopyBytes: 2_500 } })
      delay(world, 10, 1_000, 1_000)
      const writes = yield* Effect.forEach([1, 2, 3], () => start(world))
      yield* TestClock.adjust(999)
      assert.deepEqual(
        writes.map(({ result }) => result()?.ackedBuckets),
        [["b1"], ["b1"], undefined]
      )
      assert.strictEqual(world.status.counters.lateCopiesAbandoned, 0)
      yield* TestClock.adjust(1)
      assert.notProperty(yield* Fiber.join(writes[2].fiber), "atRiskIn")
      assert.lengthOf(yield* writes[0].result().quorum, 2)
      const next = yield* start(world)
      yield* TestClock.adjust(10)
      assert.property(next.result(), "atRiskIn")
    })
  )

  it.effect("wait at the limit on PUTs, and leave the slots of other writes free", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ settings: { segmentsInFlight: 1 } })
      delay(world, 1, 1_000, 1_000)
      let early = 0
      for (let count = 0; count <= limits.putsInFlightPerBucket; count++) {
        const { result } = yield* start(world)
        yield* TestClock.adjust(1)
        if (result() !== undefined) early++
      }
      assert.strictEqual(early, limits.putsInFlightPerBucket)
      assert.isTrue(Exit.isSuccess((yield* timed(world.store.write(yield* makeAddress, [BYTES]))).exit))
    })
  )
})
