/**
 * Goal: a segment of a set that moves is read from where it likely is by its age, from any other bucket where that one lacks
 * it, and what a bucket rightly lacks is not reported.
 * Method: three zones and a regional bucket in memory on a clock that the test moves; each bucket's reads are counted.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { limits } from "#core/model/limits.ts"
import { quorumLimits } from "#replication/quorum/limits.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type World, makeAddress, makeWorld, missingBuckets } from "./quorum-world.ts"

const HOLD_MS = 900_000
const ZONES = ["b1", "b2", "b3"]
const BYTES = Buffer.from("a whole segment")
const RANGE = { offset: 2, length: 5 }
const isSound = (bytes: Buffer): boolean => bytes.equals(BYTES.subarray(2, 7))

const makeZones = makeWorld({
  places: [...["z1", "z2", "z3"].map((zone) => ({ region: "r1", zone })), { region: "r1" }],
  set: { buckets: ZONES, failureDomain: "zone", moves: { to: ["b4"], holdMs: HOLD_MS } },
  zone: "z2"
})

/** Acknowledged by all zones when it was written. */
const lay = Effect.fnUntraced(function* (world: World, present: ReadonlyArray<string>) {
  const address = { ...(yield* makeAddress), ackedBuckets: ZONES }
  for (const { name, inner } of world.buckets)
    if (present.includes(name)) yield* inner.put(segmentKey(address), [BYTES])
  return address
})

/** Which buckets were asked, in the end with success; all that happens is immediate. */
const asked = Effect.fnUntraced(function* (world: World, address: Effect.Success<ReturnType<typeof lay>>) {
  const before = world.buckets.map(({ name }) => ({ ...world.status.counters.buckets[name]! }))
  yield* world.store.read(address, RANGE, isSound)
  return world.buckets.flatMap(({ name }, index) => {
    const { readsOk, readsNotFound } = world.status.counters.buckets[name]!
    if (readsOk > before[index]!.readsOk) return [`${name} has it`]
    return readsNotFound > before[index]!.readsNotFound ? [`${name} has not`] : []
  })
})

describe("a segment of a set that moves", () => {
  it.effect("is read from the own zone while it is young, and where it moved to when it is old", () =>
    Effect.gen(function* () {
      const world = yield* makeZones
      const address = yield* lay(world, [...ZONES, "b4"])
      yield* TestClock.adjust(HOLD_MS - 1)
      assert.deepStrictEqual(yield* asked(world, address), ["b2 has it"])
      yield* TestClock.adjust(1)
      assert.deepStrictEqual(yield* asked(world, address), ["b4 has it"])
    })
  )

  it.effect("that is old and has not moved is read in the zones, and nothing is reported", () =>
    Effect.gen(function* () {
      const world = yield* makeZones
      const address = yield* lay(world, ["b1", "b3"])
      yield* TestClock.adjust(HOLD_MS)
      assert.includeMembers([...(yield* asked(world, address))], ["b4 has not"])
      yield* TestClock.adjust(quorumLimits.missingCopiesRetryMs)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
    })
  )

  it.effect("that has moved early, by a reader's clock, is read where it moved to", () =>
    Effect.gen(function* () {
      const world = yield* makeZones
      const address = yield* lay(world, ["b4"])
      assert.include(yield* asked(world, address), "b4 has it")
    })
  )

  it.effect("that a zone lacks while it is young is reported", () =>
    Effect.gen(function* () {
      const world = yield* makeZones
      const address = yield* lay(world, ["b1"])
      assert.include(yield* asked(world, address), "b1 has it")
      yield* TestClock.adjust(quorumLimits.missingCopiesRetryMs)
      assert.include(yield* missingBuckets(world, address.segmentId), "b2")
    })
  )

  it.effect("that is nowhere long after it should have moved is reported where it moves to", () =>
    Effect.gen(function* () {
      const world = yield* makeZones
      const address = yield* lay(world, ["b1"])
      yield* TestClock.adjust(HOLD_MS + limits.moveOverdueMs)
      assert.include(yield* asked(world, address), "b1 has it")
      yield* TestClock.adjust(quorumLimits.missingCopiesRetryMs)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b4"])
    })
  )
})
