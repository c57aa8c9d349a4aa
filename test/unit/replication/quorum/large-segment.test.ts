/**
 * Goal: what a store needs to carry many bytes does not count as silence: a large segment is written and read at a rate that
 * is fair to ordinary ones, and its buckets stay in the path.
 * Method: stores that take so long for each MiB, on a clock that the test moves.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { TestClock } from "effect/testing"
import { limits } from "#core/model/limits.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { makeAddress, makeWorld, timed } from "./quorum-world.ts"

const MIB = 1024 * 1024
const BYTES = Buffer.alloc(64 * MIB)
const MS_PER_MIB = 300

const slowStore = (bucket: string, msPerMib = MS_PER_MIB): ObjectStore => {
  const carried = (bytes: number) => Effect.sleep((bytes / MIB) * msPerMib)
  return {
    bucket,
    put: (_key: string, chunks: ReadonlyArray<Uint8Array>) =>
      carried(chunks.reduce((bytes, chunk) => bytes + chunk.length, 0)),
    get: (_key: string, { length }: { readonly length: number }) =>
      Effect.as(carried(length), { bytes: BYTES.subarray(0, length), objectBytes: BYTES.length })
  } as unknown as ObjectStore
}

describe("a segment of 64 MiB, on buckets that carry some 3 MiB a second", () => {
  it.effect("is written, also several in a row", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ storeOf: slowStore })
      for (let index = 0; index < 4; index++) {
        const { exit } = yield* timed(world.store.write(yield* makeAddress, [BYTES]))
        assert.isTrue(Exit.isSuccess(exit), String(exit))
      }
      for (const { writes, unfinishedPuts } of world.status.buckets()) {
        assert.deepStrictEqual({ writes, unfinishedPuts }, { writes: "healthy", unfinishedPuts: 0 })
      }
    })
  )

  it.effect("is given up before its puts are, however long buckets may take by the setting", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ storeOf: slowStore, settings: { putTimeoutMs: limits.putStuckMs - 1 } })
      for (const { plan } of world.buckets) plan.add({ fault: { kind: "hang", when: "before" } })
      const { tookMs } = yield* timed(Effect.flip(world.store.write(yield* makeAddress, [BYTES])))
      assert.strictEqual(tookMs, limits.putStuckMs - 1)
    })
  )

  it.effect("is read, where it is one partition's, and does not drive its bucket out", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ storeOf: slowStore })
      const address = { ...(yield* makeAddress), ackedBuckets: ["b1", "b2"] }
      for (let index = 0; index < 4; index++) {
        const { exit } = yield* timed(world.store.read(address, { offset: 0, length: BYTES.length }, () => true))
        assert.isTrue(Exit.isSuccess(exit), String(exit))
      }
      assert.strictEqual(world.status.buckets()[0]!.reads, "healthy")
    })
  )

  it.effect("is read from the local bucket alone, also where others are a little faster", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({
        storeOf: (name) => slowStore(name, name === "b1" ? MS_PER_MIB : MS_PER_MIB * 0.9)
      })
      const address = { ...(yield* makeAddress), ackedBuckets: ["b1", "b2"] }
      for (let index = 0; index < 4; index++) {
        yield* timed(world.store.read(address, { offset: 0, length: BYTES.length }, () => true))
      }
      assert.strictEqual(world.status.buckets()[0]!.reads, "healthy")
      const { hedgedReads, localReads } = world.status.counters
      assert.deepStrictEqual({ hedgedReads, localReads }, { hedgedReads: 0, localReads: 4 })
    })
  )

  it.effect("is read elsewhere as soon as small reads have found out that the local bucket hangs", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ storeOf: (name) => slowStore(name, 10) })
      const address = { ...(yield* makeAddress), ackedBuckets: ["b1", "b2"] }
      world.buckets[0]!.plan.add({ operation: "get", fault: { kind: "hang", when: "before" } })
      const read = (length: number) => world.store.read(address, { offset: 0, length }, () => true)
      const large = yield* Effect.forkChild(read(BYTES.length), { startImmediately: true })
      for (let index = 0; index < limits.bucketStrikesMax; index++) yield* timed(read(1), limits.readHedgeDelayMs + 1)
      yield* TestClock.adjust(limits.readHedgeDelayMaxMs + 640)
      assert.isDefined(large.pollUnsafe())
    })
  )
})
