/**
 * Goal: a copy that is missing gets there, whole and sound, and its row goes only then; what cannot be repaired stays; a
 * bucket that fails holds up its own copies only.
 * Method: memory buckets behind fault plans, rows in a memory database, a clock that the test moves. Each call of a bucket
 * is counted where its number matters.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { vi } from "vitest"
import { TestClock } from "effect/testing"
import { ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { repairLimits } from "#replication/copies/limits.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { LogCollector } from "../../../../support/log-collector.ts"
import { watchBuffers } from "../../../../support/watch-buffers.ts"
import { type World, agentIn, holds, makeAddress, missingBuckets, peersOf } from "../../quorum/quorum-world.ts"
import { bucketOf, lay, pass, start } from "./repair-world.ts"

describe("a copy that is missing", () => {
  it.effect("is read from another bucket and put, and its row goes", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { address, key, bytes } = yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      const status = yield* begin
      yield* pass(1_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
      const { copied, copiedBytes } = status.counters["b3"]!
      assert.deepStrictEqual({ copied, copiedBytes }, { copied: 1, copiedBytes: bytes.length })
      assert.deepStrictEqual(status.backlogs()[2], { bucket: "b3", rows: 0, waiting: 0, lost: [], oldestMs: undefined })
    })
  )

  it.effect("waits for an agent of its region if it belongs to a local set", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const remote = yield* lay(world, { present: ["b1"], missing: ["b2"], bucketSet: "local=r2" })
      const own = yield* lay(world, { present: ["b1"], missing: ["b3"], bucketSet: "local=r3" })
      const status = yield* begin
      yield* pass(1_000)
      assert.deepStrictEqual(yield* missingBuckets(world, remote.address.segmentId), ["b2"])
      assert.deepStrictEqual(yield* missingBuckets(world, own.address.segmentId), [])
      assert.strictEqual(status.backlogs()[1].waiting, 0, "the copy must not delay the scrub of other sets")
    })
  )

  it.effect("is held in a pooled buffer while it is written, and the buffer is released afterwards", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { key, bytes } = yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      bucketOf(world, "b3").plan.add({ operation: "put", times: 1, fault: { kind: "delay", ms: 1_000 } })
      const allocatedBytes = watchBuffers()
      yield* begin
      yield* pass(500)
      assert.isAtLeast(allocatedBytes(), bytes.length)
      yield* pass(2_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
      assert.strictEqual(allocatedBytes(), 0)
    })
  )

  it.effect("that is there, and is found to be damaged while it is looked for, is still known to be so", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start({ isOurs: false })
      const { address, key, wrong } = yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      // Of the right size, and with a sound footer: only these are checked.
      yield* bucketOf(world, "b3").inner.put(key, [wrong])
      bucketOf(world, "b3").plan.add({ operation: "get", times: 1, fault: { kind: "delay", ms: 1_000 } })
      const status = yield* begin
      yield* pass(500)
      const row = { segmentId: address.segmentId, objectKey: key, bucket: "b3", isDamaged: true as const }
      yield* world.metadata.recordMissingCopies([row])
      yield* pass(2_000)
      assert.strictEqual(status.counters["b3"]!.found, 1)
      assert.deepStrictEqual(yield* world.metadata.missingCopies({ limit: 10 }), [row])
    })
  )

  it.effect("that has come meanwhile is not copied again", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { address } = yield* lay(world, { present: ["b1", "b2", "b3"], missing: ["b3"] })
      const remove = bucketOf(world, "b1").plan.add({ fault: { kind: "bucket-vanished" } })
      const status = yield* begin
      yield* pass(1_000)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
      assert.strictEqual(status.counters["b3"]!.found, 1)
      remove()
    })
  )

  it.effect("is another agent's business where that one is of the bucket's region and this one is not", () =>
    Effect.gen(function* () {
      const other = agentIn("r2", 2)
      const { world, begin } = yield* start({ others: [other] })
      const { address } = yield* lay(world, { present: ["b1"], missing: ["b2", "b3"] })
      yield* begin
      yield* pass(60_000)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b2"])
    })
  )
})

describe("a copy that is missing where its segment has left", () => {
  it.effect("is not made: its row goes", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start({ stay: "left" })
      const { address, key, bytes } = yield* lay(world, { present: ["b1"], missing: ["b3"] })
      const status = yield* begin
      yield* pass(1_000)
      assert.isFalse(yield* holds(bucketOf(world, "b3"), key, bytes))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
      assert.strictEqual(status.counters["b3"]!.left, 1)
    })
  )
})

describe("a copy that is missing where its segment is leaving", () => {
  it.effect("is left to tiering, and is not reported as lost", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start({ stay: "leaving" })
      const { address } = yield* lay(world, { present: [], missing: ["b3"] })
      const status = yield* begin
      yield* pass(60_000)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b3"])
      assert.strictEqual(status.counters["b3"]!.noCopy, 0)
    })
  )
})

describe("damage", () => {
  it.effect("is never copied: the next bucket is asked", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      bucketOf(world, "b1").plan.add({ operation: "get", fault: { kind: "corrupt", byteIndex: 200 } })
      const { address, key, bytes } = yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      yield* begin
      yield* pass(1_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
    })
  )

  it.effect("in each place where it may be is found", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start({ places: [{ region: "r1" }, { region: "r3" }] })
      const { address, key, bytes } = yield* lay(world, { present: ["b1"], missing: ["b2"] })
      for (const byteIndex of [0, 5, 9, 1_500, bytes.length - 150, bytes.length - 60, bytes.length - 1]) {
        bucketOf(world, "b1").plan.add({ operation: "get", times: 1, fault: { kind: "corrupt", byteIndex } })
      }
      bucketOf(world, "b1").plan.add({ operation: "get", times: 1, fault: { kind: "truncate", bytes: 500 } })
      const status = yield* begin
      const counters = status.counters["b2"]!
      for (let waits = 0; counters.damaged < 8 && waits < 1_000; waits++) {
        assert.strictEqual(counters.copied, 0)
        yield* TestClock.adjust(repairLimits.repairCheckMs / 4)
      }
      assert.strictEqual(counters.damaged, 8)
      yield* pass(limits.repairRowPauseMaxMs + repairLimits.repairCheckMs)
      assert.isTrue(yield* holds(bucketOf(world, "b2"), key, bytes))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
    })
  )

  it.effect("in the target itself keeps the row where the log does not say what should be there", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { address, key, bytes } = yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      yield* bucketOf(world, "b3").inner.put(key, [bytes.subarray(0, 500)])
      const status = yield* begin
      yield* pass(1_000)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b3"])
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes.subarray(0, 500)))
      assert.strictEqual(status.counters["b3"]!.failed, 1)
    })
  )

  it.effect("in the target itself is replaced where it says so", () =>
    Effect.gen(function* () {
      const { world, begin, lay } = yield* startWithDamage()
      const { address, key, bytes } = yield* lay({ present: ["b1", "b2"], missing: ["b3"] })
      yield* bucketOf(world, "b3").inner.put(key, [bytes.subarray(0, 500)])
      const status = yield* begin
      yield* pass(5_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
      assert.strictEqual(status.counters["b3"]!.replaced, 1)
    })
  )
})

/** Referred to as soon as they are laid. */
const startWithDamage = Effect.fnUntraced(function* (options: Omit<Options, "referred"> = {}) {
  const referred: Array<{ readonly address: SegmentAddress; readonly bytes: Buffer }> = []
  const { world, begin } = yield* start({ ...options, referred })
  const logs = new LogCollector()
  const layReferred = (...args: Parameters<typeof lay> extends [World, ...infer Rest] ? Rest : never) =>
    Effect.tap(lay(world, ...args), (laid) => Effect.sync(() => referred.push(laid)))
  return { world, begin: Effect.provide(begin, logs.layer), lay: layReferred, logs }
})

describe("a damaged copy that a reader met", () => {
  it.effect("is replaced by a sound one, though size and footer are right; it is counted, and logged once", () =>
    Effect.gen(function* () {
      const { world, begin, lay, logs } = yield* startWithDamage()
      const both = [
        yield* lay({ present: ["b1", "b2"], missing: [], damaged: ["b3"] }),
        yield* lay({ present: ["b1", "b2"], missing: [], damaged: ["b3"] })
      ]
      const status = yield* begin
      yield* pass(5_000)
      for (const { address, key, bytes } of both) {
        assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
      }
      assert.strictEqual(status.counters["b3"]!.replaced, 2)
      assert.deepStrictEqual(logs.events(), ["repair.copies_replaced"])
    })
  )

  it.effect("is found by the read itself, which answers with sound bytes", () =>
    Effect.gen(function* () {
      const { world, begin, lay } = yield* startWithDamage({ region: "r3", zone: "r3" })
      const { address, key, bytes, wrong } = yield* lay({ present: ["b1", "b2"], missing: [] })
      yield* bucketOf(world, "b3").inner.put(key, [wrong])
      const range = { offset: 50, length: 200 }
      const sound = bytes.subarray(50, 250)
      const read = world.store.read({ ...address, ackedBuckets: ["b1", "b2", "b3"] }, range, (got) => got.equals(sound))
      assert.isTrue((yield* read).equals(sound))
      yield* pass(100)
      assert.deepStrictEqual(yield* world.metadata.missingCopies({ limit: 10 }), [
        { segmentId: address.segmentId, objectKey: key, bucket: "b3", isDamaged: true }
      ])
      yield* begin
      yield* pass(5_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
    })
  )

  it.effect("stays, with its row, where no other bucket has a sound one, or none at all", () =>
    Effect.gen(function* () {
      for (const damaged of [["b1", "b2", "b3"], ["b3"]]) {
        const { world, begin, lay, logs } = yield* startWithDamage()
        const { address, key, wrong } = yield* lay({ present: [], missing: [], damaged })
        const status = yield* begin
        yield* pass(60_000)
        assert.isTrue(yield* holds(bucketOf(world, "b3"), key, wrong))
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), damaged)
        assert.strictEqual(status.counters["b3"]!.replaced, 0)
        assert.lengthOf(
          logs.events().filter((event) => /^repair\.(no_intact_copy|only_copy_damaged)$/.test(event)),
          damaged.length
        )
      }
    })
  )

  it.effect("stays where the bucket is not this cluster's, or the log does not say what it should be", () =>
    Effect.gen(function* () {
      for (const refers of [true, false]) {
        const { world, begin, lay: layReferred } = yield* startWithDamage({ isOurs: !refers })
        const options = { present: ["b1", "b2"], missing: [], damaged: ["b3"] }
        const { address, key, wrong } = yield* refers ? layReferred(options) : lay(world, options)
        yield* begin
        yield* pass(60_000)
        assert.isTrue(yield* holds(bucketOf(world, "b3"), key, wrong))
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b3"])
      }
    })
  )

  it.effect("that comes again and again is replaced ever more seldom", () =>
    Effect.gen(function* () {
      const { world, begin, lay } = yield* startWithDamage()
      const { address, key, wrong } = yield* lay({ present: ["b1", "b2"], missing: [], damaged: ["b3"] })
      const status = yield* begin
      for (let second = 0; second < 600; second++) {
        yield* pass(1_000, 5)
        const { inner } = bucketOf(world, "b3")
        yield* inner.deleteMany([key])
        yield* inner.put(key, [wrong])
        const row = { segmentId: address.segmentId, objectKey: key, bucket: "b3", isDamaged: true } as const
        yield* world.metadata.recordMissingCopies([row])
      }
      assert.isAtLeast(status.counters["b3"]!.replaced, 3)
      assert.isAtMost(status.counters["b3"]!.replaced, 9)
    })
  )
})

describe("a segment that no bucket has", () => {
  it.effect("keeps its row unless it is an orphan, and is reported only if it may have been committed", () =>
    Effect.gen(function* () {
      for (const absence of ["lost", "uncommitted", "orphan"] as const) {
        const isOrphan = absence === "orphan"
        const logs = new LogCollector()
        const { world, begin } = yield* start({ absence })
        const { address } = yield* lay(world, { present: [], missing: ["b3"] })
        const status = yield* Effect.provide(begin, logs.layer)
        yield* pass(1_000)
        assert.deepStrictEqual(logs.events("Error"), absence === "lost" ? ["repair.segment_lost"] : [])
        assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), isOrphan ? [] : ["b3"])
        // It is there for operators to see, and does not stop the search for other copies.
        assert.deepInclude(status.backlogs()[2], { rows: isOrphan ? 0 : 1, waiting: 0 })
        assert.lengthOf(status.backlogs()[2]!.lost, absence === "lost" ? 1 : 0)
      }
    })
  )

  it.effect("is not counted any more when someone else forgot its row: other copies are still waited for", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { address } = yield* lay(world, { present: [], missing: ["b3"] })
      const status = yield* begin
      yield* pass(1_000)
      assert.deepInclude(status.backlogs()[2], { rows: 1, waiting: 0 })
      yield* world.metadata.forgetMissingCopies([{ segmentId: address.segmentId, bucket: "b3" }])
      bucketOf(world, "b3").plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      yield* pass(60_000)
      assert.deepInclude(status.backlogs()[2], { rows: 1, waiting: 1 })
    })
  )

  it.effect("loses its rows once it is abandoned, although the lost bucket never responds", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start({ isAbandoned: true })
      const { address } = yield* lay(world, { present: ["b1"], missing: ["b1", "b3"] })
      bucketOf(world, "b1").plan.add({ fault: { kind: "bucket-vanished" } })
      yield* begin
      yield* pass(1_000)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), [])
    })
  )

  it.effect("may be in a bucket that does not answer: that is no absence", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start({ absence: "orphan" })
      const remove = bucketOf(world, "b2").plan.add({ fault: { kind: "bucket-vanished" } })
      const { address, key, bytes } = yield* lay(world, { present: [], missing: ["b3"] })
      yield* bucketOf(world, "b2").inner.put(key, [bytes])
      const status = yield* begin
      yield* pass(20_000)
      assert.deepStrictEqual(yield* missingBuckets(world, address.segmentId), ["b3"])
      assert.strictEqual(status.counters["b3"]!.orphans, 0)
      remove()
      yield* pass(120_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
    })
  )
})

describe("a bucket that fails", () => {
  it.effect("holds up its own copies only, and is asked ever more seldom", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { plan } = bucketOf(world, "b2")
      const remove = plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      const laid = []
      for (let count = 0; count < 20; count++) {
        laid.push(yield* lay(world, { present: ["b1"], missing: ["b2", "b3"] }))
      }
      const status = yield* begin
      yield* pass(5_000, 1_000)
      for (const { key, bytes } of laid) assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
      yield* pass(600_000)
      assert.isAtMost(status.counters["b2"]!.writeFailures, 12 * limits.repairsPerBucket)
      assert.isAtLeast(status.counters["b2"]!.writeFailures, 2)
      assert.strictEqual(status.backlogs()[1]!.rows, 20)
      remove()
      yield* pass(2 * limits.repairRowPauseMaxMs)
      for (const { key, bytes } of laid) assert.isTrue(yield* holds(bucketOf(world, "b2"), key, bytes))
      assert.strictEqual(status.backlogs()[1]!.rows, 0)
    })
  )

  it.effect("and was full is tried again by repair, if nothing else writes to it", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const { plan } = bucketOf(world, "b3")
      const remove = plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* world.store.write(yield* makeAddress, [Buffer.from("x")])
      yield* pass(100)
      assert.strictEqual(world.status.buckets()[2]!.writes, "suspended")
      const { key, bytes } = yield* lay(world, { present: ["b1", "b2"], missing: ["b3"] })
      yield* begin
      yield* pass(60_000)
      remove()
      yield* pass(200_000)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), key, bytes))
      assert.strictEqual(world.status.buckets()[2]!.writes, "healthy")
    })
  )
})

describe("a large backlog", () => {
  const upgraded = (agent: AgentRecord) => ({
    ...agent,
    session: sessionWith(agent.session, { roles: ROLES, memoryBytes: 2 ** 30 })
  })

  it.effect("is read only in the agent's own range, and only for the bucket of its own region", () =>
    Effect.gen(function* () {
      const members = ["r3", "r3", "r3", "r3", "r1", "r2"].map((region, at) => upgraded(agentIn(region, at + 1)))
      const { world, begin } = yield* start({ peers: peersOf(members[1]!, members) })
      const rows = Array.from({ length: 4_096 }, (_, index) => {
        const segmentId = index.toString(16).padStart(3, "0").padEnd(32, "0")
        return { segmentId, objectKey: segmentKey({ segmentId, createdAtMs: 1, bucketSet: QUORUM_SET }), bucket: "b3" }
      })
      for (let at = 0; at < rows.length; at += 256) yield* world.metadata.recordMissingCopies(rows.slice(at, at + 256))
      bucketOf(world, "b3").plan.add({ operation: "get", fault: { kind: "hang", when: "before" } })
      const reads = vi.spyOn(world.metadata, "missingCopies")
      const status = yield* begin
      yield* pass(100)
      assert.strictEqual(status.backlogs()[2]!.rows, 1_024)
      assert.strictEqual(reads.mock.calls.length, Math.ceil(1_024 / repairLimits.repairRowsPerPage))
    })
  )

  it.effect("of small segments is copied faster than an agent's share of 144 segments per second arrives", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      for (let each = 0; each < 60; each++) yield* lay(world, { present: ["b1"], missing: ["b3"], size: 61 })
      for (const { plan } of world.buckets) {
        for (const operation of ["get", "head", "put"]) plan.add({ operation, fault: { kind: "delay", ms: 100 } })
      }
      const status = yield* begin
      yield* pass(2_000, 200)
      assert.isAbove(status.counters["b3"]!.copied / 2, 144 / 12)
    })
  )
})

describe("bounds", () => {
  it.effect("so many bytes a second, with a second's worth at once", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const size = 1024 * 1024
      const count = 30
      for (let each = 0; each < count; each++) yield* lay(world, { present: ["b1"], missing: ["b3"], size })
      const status = yield* begin
      const startedMs = yield* Clock.currentTimeMillis
      yield* pass(1_000, 500)
      const { copiedBytes } = status.counters["b3"]!
      assert.isAtMost(copiedBytes, 2.2 * limits.repairBytesPerSecond)
      assert.isAtLeast(copiedBytes, 1.5 * limits.repairBytesPerSecond)
      yield* pass(2_000, 500)
      assert.strictEqual(status.counters["b3"]!.copied, count)
      assert.isAtLeast((yield* Clock.currentTimeMillis) - startedMs, 3_000)
    })
  )

  it.effect("a segment that needs all of the memory has its turn, while another bucket has many small ones", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const large = yield* lay(world, { present: ["b1"], missing: ["b3"], size: limits.repairBytesInFlight / 2 })
      for (let count = 0; count < 100; count++) yield* lay(world, { present: ["b1"], missing: ["b2"] })
      bucketOf(world, "b2").plan.add({ operation: "put", fault: { kind: "delay", ms: 50 * limits.repairsPerBucket } })
      const status = yield* begin
      yield* pass(2_000, 1_000)
      assert.isAtMost(status.counters["b2"]!.copied, 50)
      assert.isTrue(yield* holds(bucketOf(world, "b3"), large.key, large.bytes))
    })
  )

  it.effect("more rows than a page are all counted before the first copy is made, and all seen to", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start()
      const count = repairLimits.repairRowsPerPage + 10
      for (let each = 0; each < count; each++) yield* lay(world, { present: ["b1"], missing: ["b3"], size: 61 })
      const remove = bucketOf(world, "b3").plan.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      const status = yield* begin
      yield* pass(100)
      assert.deepInclude(status.backlogs()[2], { rows: count, waiting: count })
      remove()
      yield* pass(600_000, 2_000)
      assert.strictEqual(status.counters["b3"]!.copied, count)
      assert.strictEqual((yield* world.metadata.missingCopies({ limit: 10 })).length, 0)
    })
  )
})
