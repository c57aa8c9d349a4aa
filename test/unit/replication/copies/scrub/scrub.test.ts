/**
 * Goal: what is deleted was an orphan for the whole grace, and nothing else; what is damaged is replaced, whatever step a scrub
 * is cut off at; a bucket that is away does not stop the scrub of the others.
 * Method: a log in a memory database, memory buckets behind fault plans, a log's time that the test moves.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import * as faulty from "../../../../fakes/faulty-object-store.ts"
import * as memory from "#backends/object/memory.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type CopyEngineOptions, makeCopyEngine } from "#replication/copies/copy-engine.ts"
import { type ScrubSource, noteClosedThrough } from "#replication/copies/expected.ts"
import { type FullScrub, scrubAll } from "#replication/copies/scrub/full-scrub.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { NOW_MS, TOPIC } from "../../../log/log-builders.ts"
import { type LaidSegment, ScrubLog, listResidentSegments } from "./scrub-world.ts"
import { collectGarbage } from "../../../../support/collect-garbage.ts"

const NAMES = ["b1", "b2", "b3"] as const
const SET: TopologyBucketSet = { name: QUORUM_SET, buckets: NAMES, writes: 2, failureDomain: "region" }

const makeWorld = Effect.gen(function* () {
  const store = yield* memoryMetadata.make
  const stores = NAMES.map((bucket) => memory.make({ bucket }))
  const plans = NAMES.map(() => new faulty.FaultPlan())
  const log = new ScrubLog({ store, buckets: stores, nowMs: NOW_MS })
  yield* log.begin()
  const source: ScrubSource = {
    store,
    shard: 0,
    residents: Effect.sync(() => listResidentSegments(log.state)),
    nowMs: () => log.nowMs
  }
  const scrub = Effect.fnUntraced(function* (
    options: Partial<FullScrub & Pick<CopyEngineOptions, "quorum" | "region">> & { readonly isDeep?: boolean } = {}
  ) {
    const rate = new TokenBucket(1_000_000_000)
    const engine = yield* makeCopyEngine({
      buckets: NAMES.map((name, index) => ({
        name,
        region: name,
        zone: name,
        store: faulty.make(stores[index]!, plans[index]!)
      })),
      bucketSets: new Map([[QUORUM_SET, SET]]),
      region: options.region ?? "",
      zone: "",
      readPreference: [],
      store,
      quorum: options.quorum ?? { mayPut: () => true, tryPut: () => () => {} },
      getTimeoutMs: limits.getTimeoutMs,
      bytesPerSecond: 1_000_000_000,
      bytesInFlight: limits.repairBytesInFlight,
      pauseMaxMs: 1
    })
    return yield* scrubAll({
      source,
      engine,
      sets: [SET],
      repairs: "now",
      deepRate: options.isDeep === true ? rate : undefined,
      listRateOf: () => rate,
      nowMs: source.nowMs,
      isOurs: () => Effect.succeed(true),
      isOwnKey: () => false,
      deletesOrphansAfterMs: () => -1,
      isNewest: Effect.succeed(true),
      report: () => Effect.void,
      ...options
    })
  })
  /** The log's time goes on, with a segment that says so, and all before it goes to lists. */
  const later = Effect.fnUntraced(function* (ms: number) {
    log.nowMs += ms
    yield* log.lay()
    yield* log.flushIndex()
    yield* log.flushIndex()
  })
  /** Spans of the grace pass, each with its note. */
  const grace = Effect.gen(function* () {
    for (let span = 0; span < 3; span++) {
      yield* noteClosedThrough(source)
      log.nowMs += scrubLimits.orphanGraceMs
    }
  })
  const holds = ({ key, bytes }: LaidSegment, index: number) =>
    stores[index]!.get(key).pipe(
      Effect.map((answer) => answer.bytes.equals(bytes)),
      Effect.orElseSucceed(() => false)
    )
  const damage = Effect.fnUntraced(function* ({ key, bytes }: LaidSegment, index: number, kind: "cut" | "flipped") {
    const body = Buffer.from(kind === "cut" ? bytes.subarray(0, 300) : bytes)
    body[200]! ^= 1
    yield* stores[index]!.deleteMany([key])
    yield* stores[index]!.put(key, [body])
  })
  return { store, stores, plans, log, scrub, later, grace, holds, damage }
})

const HORIZON_MS = limits.orphanHorizonMs + 20_000

describe("what an agent finds", () => {
  it.effect("has a row also where the mark does not answer just then", () =>
    Effect.gen(function* () {
      const { store, log, scrub } = yield* makeWorld
      const { key, address } = yield* log.lay({ missing: ["b3"] })
      yield* scrub({ repairs: "recorded", isOurs: () => Effect.succeed(false) })
      const rows = yield* store.missingCopies({ limit: 10 })
      assert.deepStrictEqual(rows, [{ segmentId: address.segmentId, objectKey: key, bucket: "b3" }])
    })
  )
})

describe("an orphan", () => {
  it.effect("is deleted after horizon and grace, with its rows, and nothing else is", () =>
    Effect.gen(function* () {
      const { store, log, scrub, later, grace, holds } = yield* makeWorld
      const orphan = yield* log.put({ missing: ["b3"] })
      const { segmentId } = orphan.address
      yield* store.recordMissingCopies([{ segmentId, objectKey: orphan.key, bucket: "b3" }])
      const live = yield* log.lay()
      const deletedIn = (report: {
        readonly sets: ReadonlyArray<{
          readonly buckets: ReadonlyArray<{ readonly counters: { readonly orphansDeleted: number } }>
        }>
      }) => report.sets[0]!.buckets.map(({ counters }) => counters.orphansDeleted)
      assert.deepStrictEqual(deletedIn(yield* scrub()), [0, 0, 0], "it may still be committed")
      yield* later(HORIZON_MS)
      assert.deepStrictEqual(deletedIn(yield* scrub()), [0, 0, 0], "a reader may be behind")
      yield* grace
      assert.deepStrictEqual(deletedIn(yield* scrub({ repairs: "nothing" })), [0, 0, 0])
      const older = yield* scrub({ isNewest: Effect.succeed(false) })
      assert.deepStrictEqual(deletedIn(older), [0, 0, 0], "a bucket knows of a later log")
      assert.isTrue(yield* holds(orphan, 0))
      assert.deepStrictEqual(deletedIn(yield* scrub()), [1, 1, 0])
      assert.isFalse(yield* holds(orphan, 0))
      assert.isTrue(yield* holds(live, 0))
      assert.deepStrictEqual(yield* store.missingCopies({ limit: 10 }), [])
      assert.deepStrictEqual(deletedIn(yield* scrub()), [0, 0, 0])
    })
  )

  it.effect("is not looked for where the log began before lists, nor in a bucket that is not ours", () =>
    Effect.gen(function* () {
      for (const lists of ["without-lists", "with-lists"] as const) {
        const { log, scrub, grace, holds } = yield* makeWorld
        const orphan = yield* log.put()
        log.nowMs += HORIZON_MS
        yield* log.lay()
        yield* log.flushIndex(lists)
        yield* log.flushIndex(lists)
        yield* grace
        const isOurs = () => Effect.succeed(lists === "without-lists")
        assert.strictEqual((yield* scrub({ isOurs })).isListed, lists === "with-lists")
        assert.isTrue(yield* holds(orphan, 0))
      }
    })
  )

  it.effect("is looked for where nothing has left memory yet: then there need be no lists", () =>
    Effect.gen(function* () {
      const { log, scrub, grace, holds } = yield* makeWorld
      const orphan = yield* log.put()
      log.nowMs += HORIZON_MS
      const live = yield* log.lay()
      yield* grace
      assert.isTrue((yield* scrub()).isListed)
      assert.isFalse(yield* holds(orphan, 0))
      assert.isTrue(yield* holds(live, 0))
    })
  )

  it.effect("is what is left of a deleted topic only when its grace has passed after the deletion", () =>
    Effect.gen(function* () {
      const { log, scrub, grace, holds, store } = yield* makeWorld
      yield* log.flushIndex()
      const segment = yield* log.lay()
      log.nowMs += HORIZON_MS
      yield* noteClosedThrough({
        store,
        shard: 0,
        residents: Effect.sync(() => listResidentSegments(log.state)),
        nowMs: () => log.nowMs
      })
      yield* log.lay()
      yield* log.append([{ kind: "topic-deleted", topicId: TOPIC }])
      yield* scrub()
      assert.isTrue(yield* holds(segment, 0), "an agent that is behind still reads it")
      yield* grace
      yield* scrub()
      assert.isFalse(yield* holds(segment, 0))
    })
  )

  it.effect("that could not be deleted, or may have been, is deleted the next time", () =>
    Effect.gen(function* () {
      for (const when of ["before", "after"] as const) {
        const { log, plans, scrub, later, grace, holds } = yield* makeWorld
        const orphan = yield* log.put()
        yield* later(HORIZON_MS)
        yield* grace
        plans[0]!.add({ operation: "delete", times: 1, fault: { kind: "hang", when } })
        const cut = yield* Effect.forkChild(scrub(), { startImmediately: true })
        yield* TestClock.adjust(1_000)
        yield* Fiber.interrupt(cut)
        yield* scrub()
        for (const index of [0, 1, 2]) assert.isFalse(yield* holds(orphan, index))
      }
    })
  )
})

describe("a damaged copy", () => {
  it.effect("is replaced, cut copies always and changed ones by a deep scrub", () =>
    Effect.gen(function* () {
      const { log, scrub, holds, damage, store } = yield* makeWorld
      const [cut, flipped] = [yield* log.lay(), yield* log.lay()]
      yield* damage(cut, 1, "cut")
      yield* damage(flipped, 2, "flipped")
      const shallow = (yield* scrub()).sets[0]!
      assert.deepInclude(shallow.buckets[1]!.counters, { damaged: 1, repaired: 1 })
      assert.isTrue(yield* holds(cut, 1))
      assert.isFalse(yield* holds(flipped, 2))
      const deep = (yield* scrub({ isDeep: true })).sets[0]!
      assert.deepInclude(deep.buckets[2]!.counters, { damaged: 1, repaired: 1 })
      assert.deepInclude(deep, { segments: 2, whole: 2 })
      assert.isTrue(yield* holds(flipped, 2))
      assert.deepStrictEqual(yield* store.missingCopies({ limit: 10 }), [])
    })
  )

  it.effect("stays where no other copy is sound, and is reported", () =>
    Effect.gen(function* () {
      const { log, scrub, damage, stores } = yield* makeWorld
      const segment = yield* log.lay({ missing: ["b3"] })
      yield* damage(segment, 0, "flipped")
      yield* damage(segment, 1, "cut")
      const { segments, whole } = (yield* scrub({ isDeep: true })).sets[0]!
      assert.deepStrictEqual({ segments, whole }, { segments: 1, whole: 0 })
      for (const index of [0, 1]) assert.strictEqual((yield* stores[index]!.head(segment.key)).key, segment.key)
    })
  )

  it.effect("stays, with a row, where its bucket takes no puts just now", () =>
    Effect.gen(function* () {
      const { store, stores, log, scrub, damage, holds } = yield* makeWorld
      const cut = yield* log.lay()
      yield* damage(cut, 1, "cut")
      yield* scrub({ quorum: { mayPut: () => true, tryPut: () => undefined } })
      assert.isAbove((yield* stores[1]!.head(cut.key)).objectBytes, 0)
      const row = { segmentId: cut.address.segmentId, objectKey: cut.key, bucket: "b2" }
      assert.deepStrictEqual(yield* store.missingCopies({ limit: 10 }), [{ ...row, isDamaged: true }])
      yield* scrub()
      assert.isTrue(yield* holds(cut, 1))
    })
  )

  it.effect("does not stay in memory while the others are read", () =>
    Effect.gen(function* () {
      const { log, stores, scrub } = yield* makeWorld
      for (let index = 0; index < 8; index++) yield* log.lay()
      const inner = stores[0]!
      const given: Array<WeakRef<Buffer>> = []
      let heldMax = 0
      stores[0] = {
        ...inner,
        get: (key, range) =>
          Effect.promise(async () => {
            await new Promise((resolve) => setImmediate(resolve))
            collectGarbage()
            heldMax = Math.max(heldMax, given.filter((each) => each.deref() !== undefined).length)
            const bytes = Buffer.alloc(900, 1)
            given.push(new WeakRef(bytes))
            return { bytes, objectBytes: bytes.length }
          }).pipe(Effect.andThen((answer) => Effect.as(inner.get(key, range), answer)))
      }
      yield* scrub({ isDeep: true, repairs: "nothing" })
      assert.lengthOf(given, 8)
      assert.isAtMost(heldMax, 2 * limits.repairsPerBucket)
    })
  )

  it.effect("that came back so only once is not touched", () =>
    Effect.gen(function* () {
      const { log, plans, scrub } = yield* makeWorld
      yield* log.lay()
      plans[0]!.add({ operation: "get", times: 1, fault: { kind: "corrupt", byteIndex: 200 } })
      plans[0]!.add({ operation: "delete", fault: { kind: "bucket-vanished" } })
      const { buckets, whole } = (yield* scrub({ isDeep: true })).sets[0]!
      assert.strictEqual(whole, 1)
      assert.strictEqual(buckets[0]!.failure, undefined)
    })
  )

  it.effect("is never gone, and whole after the next scrub, wherever one was cut off", () =>
    Effect.gen(function* () {
      for (const when of ["before", "after"] as const) {
        const { log, plans, scrub, holds, damage, store, stores } = yield* makeWorld
        const segment = yield* log.lay()
        yield* damage(segment, 0, "cut")
        const damagedBytes = (yield* stores[0]!.head(segment.key)).objectBytes
        plans[0]!.add({ operation: "delete", fault: { kind: "bucket-vanished" } })
        plans[0]!.add({ operation: "put", times: 1, fault: { kind: "hang", when } })
        const cut = yield* Effect.forkChild(scrub(), { startImmediately: true })
        yield* TestClock.adjust(1_000)
        yield* Fiber.interrupt(cut)
        const { objectBytes } = yield* stores[0]!.head(segment.key)
        assert.strictEqual(objectBytes, when === "before" ? damagedBytes : segment.bytes.length)
        assert.lengthOf(yield* store.missingCopies({ limit: 10 }), 1)
        for (const index of [1, 2]) assert.isTrue(yield* holds(segment, index))
        assert.strictEqual((yield* scrub()).sets[0]!.whole, 1)
        assert.isTrue(yield* holds(segment, 0))
      }
    })
  )
})

describe("a list that is behind", () => {
  it.effect("costs reads of what it lacks, and changes nothing", () =>
    Effect.gen(function* () {
      const { log, scrub, holds, stores, plans, store } = yield* makeWorld
      const [old, gone] = [yield* log.lay(), yield* log.put()]
      const inner = stores[1]!
      const heads = yield* inner.list({ prefix: "", limit: portLimits.listKeysMax })
      const young = yield* log.lay()
      yield* inner.deleteMany([gone.key])
      stores[1] = {
        ...inner,
        list: ({ prefix, after = "", limit }) =>
          Effect.succeed(heads.filter(({ key }) => key.startsWith(prefix) && key > after).slice(0, limit))
      }
      for (const operation of ["put", "delete"] as const) {
        plans[1]!.add({ operation, fault: { kind: "bucket-vanished" } })
      }
      const report = (yield* scrub({ isDeep: true })).sets[0]!
      assert.deepInclude(report, { segments: 2, whole: 2 })
      assert.deepInclude(report.buckets[1]!.counters, { missing: 1, repaired: 1, repairedBytes: 0 })
      for (const segment of [old, young]) assert.isTrue(yield* holds(segment, 1))
      assert.deepStrictEqual(yield* store.missingCopies({ limit: 10 }), [])
    })
  )
})

describe("a bucket that is away", () => {
  it.effect("is skipped and named; the others are repaired", () =>
    Effect.gen(function* () {
      const { log, plans, scrub, holds } = yield* makeWorld
      const segment = yield* log.lay({ missing: ["b2"] })
      plans[0]!.add({ fault: { kind: "bucket-vanished" } })
      const scrubbing = yield* Effect.forkChild(scrub(), { startImmediately: true })
      yield* TestClock.adjust(10 * scrubLimits.scrubRetryMs)
      const { buckets, whole } = (yield* Fiber.join(scrubbing)).sets[0]!
      assert.include(buckets[0]!.failure, "b1")
      assert.strictEqual(whole, 0)
      assert.isTrue(yield* holds(segment, 1))
    })
  )
})

describe("a deep scrub of a local set", () => {
  it.effect("reads and repairs its copies only in the set's region, and records the defects elsewhere", () =>
    Effect.gen(function* () {
      const { log, scrub } = yield* makeWorld
      const sets = [{ ...SET, name: "local=here" }]
      const missing = yield* log.lay({ missing: ["b3"], bucketSet: "local=here" })
      const damaged = yield* log.lay({ bucketSet: "local=here" })
      yield* log.buckets[0].replace(damaged.key, [Buffer.alloc(damaged.bytes.length)])
      const repairedIn = (region: string) =>
        Effect.map(scrub({ sets, region, isDeep: true }), ({ sets: [{ buckets }] }) =>
          buckets.map(({ counters }) => `${counters.damaged} ${counters.missing} ${counters.repaired}`)
        )
      assert.deepStrictEqual(yield* repairedIn("there"), ["0 0 0", "0 0 0", "0 1 0"])
      const rows = yield* log.store.missingCopies({ limit: 10 })
      assert.deepStrictEqual(
        rows.map(({ objectKey }) => objectKey),
        [missing.key]
      )
      assert.deepStrictEqual(yield* repairedIn("here"), ["1 0 1", "0 0 0", "0 1 1"])
    })
  )
})
