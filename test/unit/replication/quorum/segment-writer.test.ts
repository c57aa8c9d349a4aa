/**
 * Goal: a segment is acknowledged as soon as two distinct regions have all of it, and never otherwise. The PUTs that
 * continue afterwards are limited and counted.
 * Method: in-memory buckets with fault plans run on the test clock, and the tests inspect their contents.
 */
import { assert, describe, it } from "@effect/vitest"
import { Cause, Clock, Effect, Exit, Fiber, Option, Result } from "effect"
import { TestClock } from "effect/testing"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import * as memory from "#backends/object/memory.ts"
import { limits } from "#core/model/limits.ts"
import { quorumLimits } from "#replication/quorum/limits.ts"
import { type ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"
import { QuorumNotReached } from "#core/ports/segment-store.ts"
import { LimitUsage, LimitUsages } from "#core/telemetry/limit-usage.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type World, type WorldBucket, holds, makeAddress, makeWorld, missingBuckets, timed } from "./quorum-world.ts"
import { watchBuffers } from "../../../support/watch-buffers.ts"

const CHUNKS = [Buffer.from("head"), Buffer.alloc(1_000, 7), Buffer.from("tail")]
const BYTES = Buffer.concat(CHUNKS)

const MODES = ["ok", "slow", "fail", "hang", "full", "lost"] as const
type Mode = (typeof MODES)[number]

interface Expected {
  readonly isStored: boolean
  /** When the copy ends, at the earliest and at the latest. */
  readonly fromMs: number
  readonly toMs: number
}

/** Puts the mode into force, and says what becomes of a copy. The buckets differ by a millisecond, so order shows. */
const setMode = ({ plan }: WorldBucket, mode: Mode, index: number): Expected => {
  const ms = 10 + index
  const retryMs = quorumLimits.putRetryDelayMs
  const put = "put" as const
  plan.add({ operation: put, fault: { kind: "delay", ms: mode === "slow" ? 1_000 + index : ms } })
  switch (mode) {
    case "ok":
      return { isStored: true, fromMs: ms, toMs: ms }
    case "slow":
      return { isStored: true, fromMs: 1_000 + index, toMs: 1_000 + index }
    case "fail":
      plan.add({
        operation: put,
        fault: { kind: "fail", when: "before", reason: "Unavailable", outcome: "definite" }
      })
      return { isStored: false, fromMs: 3 * ms + 1.5 * retryMs, toMs: 3 * ms + 4.5 * retryMs }
    case "hang":
      plan.add({ operation: put, fault: { kind: "hang", when: "before" } })
      return { isStored: false, fromMs: limits.putTimeoutMs, toMs: limits.putTimeoutMs }
    case "full":
      plan.add({ operation: put, fault: { kind: "storage-full" } })
      return { isStored: false, fromMs: ms, toMs: ms }
    case "lost":
      plan.add({ operation: put, times: 1, fault: { kind: "lose-reply" } })
      return { isStored: true, fromMs: 2 * ms + 0.5 * retryMs, toMs: 2 * ms + 1.5 * retryMs }
  }
}

/** Takes every object, and fails every put: as a directory does whose name is there but cannot be brought to disk. */
const neverSure = (bucket: string): ObjectStore => {
  const inner = memory.make({ bucket })
  const put: ObjectStore["put"] = (key, chunks) => {
    const outcome = { reason: "Unavailable", outcome: "indefinite", operation: "put" } as const
    const error = new ObjectStoreError({ ...outcome, bucket, key, cause: new Error("EIO") })
    return Effect.andThen(Effect.ignore(inner.put(key, chunks)), Effect.fail(error))
  }
  return { ...inner, put }
}

const startWrites = (world: World, count: number, chunks: ReadonlyArray<Uint8Array>) =>
  Effect.forEach(
    Array.from({ length: count }),
    () => Effect.flatMap(makeAddress, (address) => Effect.result(world.store.write(address, chunks))),
    { concurrency: "unbounded" }
  ).pipe(Effect.forkChild({ startImmediately: true }))

const second = (values: ReadonlyArray<number>): number => values.toSorted((left, right) => left - right)[1]!

describe("a write to three regions", () => {
  for (const first of MODES) {
    it.effect(`has the correct result if the first bucket is ${first}, for every state of the others`, () =>
      Effect.gen(function* () {
        for (const mode2 of MODES) {
          for (const mode3 of MODES) {
            const modes = [first, mode2, mode3]
            const name = modes.join(" ")
            const world = yield* makeWorld()
            const expected = world.buckets.map((each, index) => setMode(each, modes[index]!, index))
            const address = yield* makeAddress
            const { exit, tookMs } = yield* timed(world.store.write(address, CHUNKS))
            const stored: Array<string> = []
            for (const each of world.buckets) {
              if (yield* holds(each, segmentKey(address), BYTES)) stored.push(each.name)
            }
            const good = expected.filter((each) => each.isStored)
            const bad = expected.filter((each) => !each.isStored)
            assert.strictEqual(Exit.isSuccess(exit), good.length >= 2, name)
            const missing = yield* missingBuckets(world, address.segmentId)
            if (Exit.isSuccess(exit)) {
              assert.isAtLeast(exit.value.ackedBuckets.length, 2, name)
              for (const acked of exit.value.ackedBuckets) assert.include(stored, acked, name)
              assert.isAtLeast(tookMs, second(good.map((each) => each.fromMs)), name)
              assert.isAtMost(tookMs, second(good.map((each) => each.toMs)), name)
              // Late copies end or are recorded: every bucket has it or is on the list, and none is on both.
              assert.deepStrictEqual([...stored, ...missing].toSorted(), ["b1", "b2", "b3"], name)
            } else {
              assert.instanceOf(Option.getOrThrow(Cause.findErrorOption(exit.cause)), QuorumNotReached)
              assert.isAtMost(tookMs, second(bad.map((each) => each.toMs)), name)
              assert.deepStrictEqual(missing, [], name)
            }
            for (const each of world.status.buckets()) assert.strictEqual(each.unfinishedPuts, 0, name)
            assert.strictEqual(world.status.counters.lateBytes, 0, name)
          }
        }
      })
    )
  }

  it.effect.each([1, 2])("reports full PUT slots only if a quorum needs them (%i buckets hang)", (hanging) =>
    Effect.gen(function* () {
      const usages = new LimitUsages()
      const world = yield* Effect.provideService(makeWorld(), LimitUsage, usages)
      world.buckets.forEach((each, index) => setMode(each, index < hanging ? "hang" : "ok", index))
      yield* startWrites(world, limits.putsInFlightPerBucket, CHUNKS)
      yield* TestClock.adjust(100)
      usages.sample(false)
      assert.strictEqual(usages.ratios().bucket_puts, hanging - 1)
    })
  )

  it.effect.each(["slow", "hang"] as const)("retains pooled chunks until the last copy has ended (%s)", (third) =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      world.buckets.forEach((each, index) => setMode(each, index === 2 ? third : "ok", index))
      const allocatedBytes = watchBuffers()
      const body = bufferPool.allocate(10).fill(1)
      const writing = yield* Effect.forkChild(world.store.write(yield* makeAddress, [body]))
      yield* TestClock.adjust(20)
      assert.isTrue(Exit.isSuccess(yield* Fiber.await(writing)))
      bufferPool.release(body)
      assert.deepStrictEqual(body, Buffer.alloc(10, 1), "the third copy is still being written")
      yield* TestClock.adjust(limits.putStuckMs)
      assert.strictEqual(allocatedBytes(), 0)
    })
  )

  it.effect("lists each bucket's failure in its error", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      world.buckets.forEach((each, index) => setMode(each, (["ok", "full", "hang"] as const)[index]!, index))
      const address = yield* makeAddress
      const { exit, tookMs } = yield* timed(Effect.flip(world.store.write(address, CHUNKS)))
      assert.strictEqual(tookMs, limits.putTimeoutMs)
      const error = Exit.isSuccess(exit) ? exit.value : undefined
      assert.deepInclude(error, { needed: 2, acked: ["b1"] })
      assert.match(error!.failures.join("\n"), /^b2: .*StorageFull: .*\nb3: no response in 10000 ms$/)
    })
  )

  it.effect("is not acknowledged by two buckets of one region", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ places: [{ region: "r1" }, { region: "r1" }, { region: "r2" }] })
      world.buckets.forEach((each, index) => setMode(each, (["ok", "ok", "fail"] as const)[index]!, index))
      const { exit } = yield* timed(world.store.write(yield* makeAddress, CHUNKS))
      assert.isTrue(Exit.isFailure(exit))
    })
  )

  it.effect("counts zones where the set's failure domain is the zone", () =>
    Effect.gen(function* () {
      const places = ["az1", "az2", "az3"].map((zone) => ({ region: "r1", zone }))
      const world = yield* makeWorld({ places, set: { failureDomain: "zone" } })
      setMode(world.buckets[2]!, "hang", 2)
      const { exit } = yield* timed(world.store.write(yield* makeAddress, CHUNKS))
      assert.deepStrictEqual(Exit.isSuccess(exit) ? exit.value.ackedBuckets : [], ["b1", "b2"])
    })
  )

  it.effect("fails at once if its bucket set is unknown", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const address = { ...(yield* makeAddress), bucketSet: "local" }
      const error = yield* Effect.flip(world.store.write(address, CHUNKS))
      assert.match(error.message, /bucket set local is not in the topology/)
    })
  )
})

describe("an object that already exists", () => {
  it.effect("is no acknowledgement if this write has not created it", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const address = yield* makeAddress
      // The same bytes even: a fresh id must not be taken.
      yield* world.buckets[0]!.inner.put(segmentKey(address), CHUNKS)
      const { exit } = yield* timed(world.store.write(address, CHUNKS))
      assert.deepStrictEqual(Exit.isSuccess(exit) ? exit.value.ackedBuckets : [], ["b2", "b3"])
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b1"])
    })
  )

  it.effect("is an acknowledgement if the caller has tried to write the same segment before", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const address = yield* makeAddress
      for (const { inner } of world.buckets.slice(0, 2)) yield* inner.put(segmentKey(address), CHUNKS)
      const { exit } = yield* timed(world.store.write(address, CHUNKS, { mayExist: true }))
      assert.isTrue(Exit.isSuccess(exit))
    })
  )

  it.effect("is no acknowledgement if its size differs, even after a lost response", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const address = yield* makeAddress
      yield* world.buckets[0]!.inner.put(segmentKey(address), [Buffer.from("other")])
      world.buckets[0]!.plan.add({
        operation: "put",
        times: 1,
        fault: { kind: "fail", when: "before", reason: "Unavailable", outcome: "indefinite" }
      })
      yield* timed(world.store.write(address, CHUNKS))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b1"])
    })
  )

  it.effect("is an acknowledgement if a response was lost, and the retry finds it with the right size", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const address = yield* makeAddress
      world.buckets[0]!.plan.add({ operation: "put", times: 1, fault: { kind: "lose-reply" } })
      const { exit } = yield* timed(world.store.write(address, CHUNKS))
      assert.isTrue(Exit.isSuccess(exit))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
      assert.strictEqual(world.status.counters.buckets["b1"]!.putRetries, 1)
    })
  )

  it.effect(
    "is no acknowledgement where every put failed: it can be seen, but the store did not promise to keep it",
    () =>
      Effect.gen(function* () {
        const world = yield* makeWorld({
          storeOf: (name) => (name === "b1" ? neverSure(name) : memory.make({ bucket: name }))
        })
        const address = yield* makeAddress
        const { exit } = yield* timed(world.store.write(address, CHUNKS))
        assert.deepStrictEqual(Exit.isSuccess(exit) ? exit.value.ackedBuckets : [], ["b2", "b3"])
        assert.isTrue(yield* holds(world.buckets[0]!, segmentKey(address), BYTES))
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b1"])
      })
  )

  it.effect("is no acknowledgement while its size cannot be read", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const address = yield* makeAddress
      const [first] = world.buckets
      first!.plan.add({ operation: "put", times: 1, fault: { kind: "lose-reply" } })
      first!.plan.add({ operation: "head", fault: { kind: "bucket-vanished" } })
      yield* timed(world.store.write(address, CHUNKS))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b1"])
    })
  )
})

describe("a bucket that hangs", () => {
  it.effect("is reported as stalled before it is suspended, and until its PUTs end", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const status = () => world.status.buckets()[2]!
      world.buckets[2]!.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      yield* startWrites(world, limits.putsInFlightPerBucket, CHUNKS)
      yield* TestClock.adjust(limits.bucketSlowMs)
      assert.isFalse(status().isStalled)
      yield* TestClock.adjust(1)
      assert.include(status(), { writes: "healthy", isStalled: true })
      yield* TestClock.adjust(limits.putStuckMs)
      assert.isFalse(status().isStalled)
    })
  )

  it.effect("adds no latency, reaches its limit on PUTs once, and is used again after it recovers", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      const hanging = world.buckets[2]!
      const remove = hanging.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      for (let index = 0; index < 100; index++) {
        const { exit, tookMs } = yield* timed(world.store.write(yield* makeAddress, CHUNKS), 10)
        assert.isTrue(Exit.isSuccess(exit))
        assert.strictEqual(tookMs, 0)
        assert.isAtMost(world.status.buckets()[2]!.unfinishedPuts, limits.putsInFlightPerBucket)
      }
      assert.strictEqual(world.status.counters.buckets["b3"]!.putSkips, 100 - limits.putsInFlightPerBucket)
      yield* TestClock.adjust(limits.putTimeoutMs)
      assert.strictEqual(world.status.buckets()[2]!.writes, "suspended")
      assert.strictEqual(world.status.counters.buckets["b3"]!.missingCopies, 100)
      remove()
      let writes = 0
      while (world.status.buckets()[2]!.writes === "suspended" && writes < 200) {
        yield* timed(world.store.write(yield* makeAddress, CHUNKS), 1_000)
        writes++
      }
      assert.strictEqual(world.status.buckets()[2]!.writes, "healthy")
      const { exit } = yield* timed(world.store.write(yield* makeAddress, CHUNKS), 10)
      assert.isTrue(Exit.isSuccess(exit))
      assert.strictEqual(world.status.buckets()[2]!.unfinishedPuts, 0)
    })
  )

  it.effect(
    "keeps its slots also where the write fails at its deadline, until its puts end or are stuck too long",
    () =>
      Effect.gen(function* () {
        const puts = { begun: 0, interrupted: 0 }
        const hanging: ObjectStore["put"] = () =>
          Effect.callback(() => {
            puts.begun++
            return Effect.sync(() => puts.interrupted++)
          })
        const stored: ObjectStore["put"] = () => Effect.void
        const world = yield* makeWorld({
          storeOf: (bucket) => ({ bucket, put: bucket === "b1" ? stored : hanging }) as unknown as ObjectStore
        })
        const slots = 2 * limits.putsInFlightPerBucket
        const writing = yield* startWrites(world, limits.putsInFlightPerBucket + 4, CHUNKS)
        yield* TestClock.adjust(limits.putTimeoutMs)
        const [first] = yield* Fiber.join(writing)
        assert.deepStrictEqual(Result.isFailure(first!) && first.failure.failures, [
          "b2: no response in 10000 ms",
          "b3: no response in 10000 ms"
        ])
        assert.deepStrictEqual(puts, { begun: slots, interrupted: 0 })
        assert.strictEqual(world.status.buckets()[1]!.unfinishedPuts, limits.putsInFlightPerBucket)
        assert.strictEqual(world.status.counters.lateBytes, slots * BYTES.length)
        const { exit, tookMs } = yield* timed(world.store.write(yield* makeAddress, CHUNKS), 1)
        assert.isTrue(Exit.isFailure(exit))
        assert.strictEqual(tookMs, 0, "the buckets are skipped")
        assert.strictEqual(puts.begun, slots)
        yield* TestClock.adjust(limits.putStuckMs)
        assert.deepStrictEqual(puts, { begun: slots, interrupted: slots })
        assert.strictEqual(world.status.counters.lateBytes, 0)
        for (const each of world.status.buckets()) assert.strictEqual(each.unfinishedPuts, 0)
      })
  )

  it.effect(
    "is skipped because of the bytes of writes that failed at their deadline, and none of their puts gives way",
    () =>
      Effect.gen(function* () {
        const megabytes = Buffer.alloc(8 * 1024 * 1024)
        const world = yield* makeWorld()
        for (const each of world.buckets.slice(1))
          each.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
        const writes = 1 + limits.lateCopyBytes / megabytes.length
        const writing = yield* startWrites(world, writes, [megabytes])
        yield* TestClock.adjust(limits.putTimeoutMs)
        yield* Fiber.join(writing)
        const { counters } = world.status
        assert.strictEqual(counters.lateBytes, 2 * writes * megabytes.length)
        assert.strictEqual(world.status.buckets()[1]!.unfinishedPuts, writes)
        const error = yield* Effect.flip(world.store.write(yield* makeAddress, [megabytes]))
        assert.match(error.message, /b2: skipped: late copies hold \d+ bytes; b3: skipped: late copies/)
        assert.strictEqual(counters.lateCopiesAbandoned, 0)
        const stalls = () => world.status.buckets().map(({ isStalled }) => isStalled)
        assert.deepStrictEqual(stalls(), [false, true, true])
        yield* TestClock.adjust(limits.putStuckMs)
        assert.strictEqual(counters.lateBytes, 0)
        assert.deepStrictEqual(stalls(), [false, false, false])
      })
  )

  it.effect("gets copies as soon as it recovers, if its store releases interrupted PUTs", () =>
    Effect.gen(function* () {
      const megabytes = Buffer.alloc(8 * 1024 * 1024)
      const storeOf = (bucket: string): ObjectStore => ({ ...memory.make({ bucket }), interruptFrees: true })
      const world = yield* makeWorld({ storeOf })
      const back = world.buckets
        .slice(1)
        .map((each) => each.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } }))
      const writes = 2 + limits.lateCopyBytes / megabytes.length
      const writing = yield* startWrites(world, writes, [megabytes])
      yield* TestClock.adjust(limits.putTimeoutMs)
      yield* Fiber.join(writing)
      const { counters } = world.status
      assert.strictEqual(counters.writesFailed, writes)
      assert.strictEqual(counters.lateBytes, 0)
      for (const each of world.status.buckets()) assert.deepStrictEqual([each.lateBytes, each.unfinishedPuts], [0, 0])
      for (const heal of back) heal()
      const { exit } = yield* timed(world.store.write(yield* makeAddress, [megabytes]), 10)
      assert.isTrue(Exit.isSuccess(exit))
      // Their failures still count: only what they held is gone.
      assert.isAtLeast(counters.buckets["b2"]!.putFailures, writes)
    })
  )

  it.effect("is tried despite its suspension if the quorum needs it", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      for (const each of world.buckets.slice(1)) setMode(each, "full", 0)
      for (let index = 0; index < 3; index++)
        yield* timed(Effect.exit(world.store.write(yield* makeAddress, CHUNKS)), 100)
      assert.isFalse(world.status.isWritable("quorum"))
      for (const each of world.buckets) each.plan.clear()
      const { exit } = yield* timed(world.store.write(yield* makeAddress, CHUNKS), 10)
      assert.isTrue(Exit.isSuccess(exit))
      assert.isTrue(world.status.isWritable("quorum"))
    })
  )
})

describe("a write", () => {
  it.effect("whose caller is interrupted leaves its copies running", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      for (const each of world.buckets) each.plan.add({ operation: "put", fault: { kind: "delay", ms: 50 } })
      const address = yield* makeAddress
      const fiber = yield* Effect.forkChild(world.store.write(address, CHUNKS), { startImmediately: true })
      yield* Fiber.interrupt(fiber)
      yield* TestClock.adjust(100)
      for (const each of world.buckets) assert.isTrue(yield* holds(each, segmentKey(address), BYTES))
      assert.strictEqual(world.status.buckets()[0]!.unfinishedPuts, 0)
    })
  )

  it.effect("returns even if the layer closes before it or while it runs", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld()
      for (const each of world.buckets) each.plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      const address = yield* makeAddress
      const fiber = yield* Effect.forkChild(Effect.exit(world.store.write(address, CHUNKS)), { startImmediately: true })
      yield* world.close
      assert.isTrue(Exit.isFailure(yield* Fiber.join(fiber)))
      const { exit } = yield* timed(world.store.write(yield* makeAddress, CHUNKS))
      assert.isTrue(Exit.isFailure(exit))
    })
  )

  it.effect("depends only on the other buckets if one store throws", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({
        places: [{ region: "r1" }, { region: "r2" }],
        storeOf: (bucket) => ({ bucket, put: () => Effect.die("bug") }) as unknown as ObjectStore
      })
      const error = yield* Effect.flip(world.store.write(yield* makeAddress, CHUNKS))
      assert.match(error.message, /b1: .*bug/)
    })
  )
})

describe("missing copies", () => {
  it.effect.each(["Unavailable", "Misconfigured"] as const)(
    "are recorded when the database is no longer %s",
    (reason) =>
      Effect.gen(function* () {
        let isAway = true
        const world = yield* makeWorld({
          metadataFaults: ({ operation }) =>
            isAway && operation === "recordMissingCopies"
              ? { kind: "fail-before", reason, outcome: "definite" }
              : undefined
        })
        setMode(world.buckets[2]!, "full", 2)
        const address = yield* makeAddress
        const { exit } = yield* timed(world.store.write(address, CHUNKS), 60_000)
        assert.isTrue(Exit.isSuccess(exit))
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
        assert.strictEqual(world.status.counters.missingQueued, 1)
        isAway = false
        yield* TestClock.adjust(2 * quorumLimits.missingCopiesRetryMs)
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b3"])
        assert.strictEqual(world.status.counters.missingQueued, 0)
      })
  )

  it.effect("that do not fit into the queue are counted", () =>
    Effect.gen(function* () {
      const world = yield* makeWorld({ metadataFaults: () => ({ kind: "hang-before" }) })
      // Never acknowledging, so that every write reports it without being tried.
      world.buckets[2]!.plan.add({ fault: { kind: "bucket-vanished" } })
      const startedAtMs = yield* Clock.currentTimeMillis
      const writes = limits.missingCopiesQueue + limits.missingCopiesPerBatch + 100
      for (let index = 0; index < writes; index++) {
        yield* world.store.write(yield* makeAddress, [Buffer.from("x")])
        if (index === 10) yield* TestClock.adjust(1_000)
      }
      const { counters } = world.status
      assert.isAtMost(counters.missingQueued, limits.missingCopiesQueue + limits.missingCopiesPerBatch)
      assert.isAbove(counters.missingDropped, 0)
      assert.isAbove(yield* Clock.currentTimeMillis, startedAtMs)
    })
  )
})
