/**
 * Goal: an agent's full walk goes through a bucket whenever it is due, whatever fails meanwhile.
 * Method: a log in a memory database, memory buckets behind fault plans, a clock that the test moves; the log's time goes with it.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { acceptLoss, openLoss } from "#core/log/tail/log-history.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { exchangedName } from "#replication/buckets/incarnation.ts"
import { restoreGuardKey } from "#replication/copies/scrub/restore-guard.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { RepairStatus } from "#replication/copies/repair/repairer.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { repairBudgetOf } from "#replication/copies/copy-engine.ts"
import * as BackgroundScrub from "#replication/copies/scrub/background-scrub.ts"
import { decodeWalk } from "#replication/copies/scrub/scrub-plan.ts"
import { noteSkipped } from "#replication/recovery/skipped-ranges.ts"
import { agentIn, makeWorld, peersOf } from "../../quorum/quorum-world.ts"
import { ScrubLog, listResidentSegments } from "./scrub-world.ts"

const SET: TopologyBucketSet = { name: QUORUM_SET, buckets: ["b1", "b2", "b3"], writes: 2, failureDomain: "region" }
const INTERVAL_MS = 24 * 3_600_000

const start = Effect.fnUntraced(function* (
  backlog = { rows: 0, waiting: 0 },
  change: Partial<BackgroundScrub.BackgroundScrubOptions> = {}
) {
  const world = yield* makeWorld()
  const log = new ScrubLog({ store: world.metadata, buckets: world.buckets.map(({ inner }) => inner), nowMs: 0 })
  const epoch = { value: 1 }
  yield* log.begin()
  const status = yield* BackgroundScrub.make({
    ...repairBudgetOf(defaultSettings),
    buckets: world.buckets.map(({ bucket }) => bucket),
    bucketSets: new Map([[QUORUM_SET, SET]]),
    region: "r1",
    zone: "r1",
    readPreference: ["r2", "r3"],
    shard: 0,
    getTimeoutMs: limits.getTimeoutMs,
    intervalMs: INTERVAL_MS,
    verifyIntervalMs: 3 * INTERVAL_MS,
    timeline: () => undefined,
    lookMs: scrubLimits.scrubScanMs,
    residents: Effect.sync(() => listResidentSegments(log.state)),
    nowMs: () => log.nowMs,
    isOurs: () => Effect.succeed(true),
    incarnationOf: () => ({ id: "", emptySinceMs: 0 }),
    exchangedAtMs: () => 0,
    deletesOrphans: false,
    orphanWaitMs: Infinity,
    epoch: () => epoch.value,
    seq: () => log.state.seq,
    ...change
  }).pipe(
    Effect.provideService(MetadataStore, world.metadata),
    Effect.provideService(QuorumStatus, world.status),
    Effect.provideService(PeerDirectory, peersOf(agentIn("r1"))),
    Effect.provideService(RepairStatus, {
      counters: {},
      backlogs: () => world.buckets.map(({ name }) => ({ bucket: name, oldestMs: undefined, ...backlog }))
    })
  )
  /** One check of the background scrub at a time. */
  const pass = Effect.fnUntraced(function* (ms: number) {
    for (let passedMs = 0; passedMs < ms; passedMs += scrubLimits.scrubScanMs) {
      log.nowMs += scrubLimits.scrubScanMs
      for (let step = 0; step < 20; step++) yield* TestClock.adjust(scrubLimits.scrubScanMs / 20)
    }
  })
  return { world, log, pass, epoch, status }
})

describe("a bucket that comes back empty", () => {
  it.effect("is reported as filling from the moment at which the agent notices it, until it is scrubbed", () =>
    Effect.gen(function* () {
      let exchangedAtMs = 0
      const { world, log, pass, status } = yield* start(undefined, {
        exchangedAtMs: (bucket) => (bucket === "b1" ? exchangedAtMs : 0)
      })
      const filling = () => SET.buckets.filter(status.isFilling)
      yield* pass(scrubLimits.scrubScanMs)
      assert.deepStrictEqual(filling(), [])
      exchangedAtMs = Infinity
      assert.deepStrictEqual(filling(), ["b1"])
      yield* pass(scrubLimits.scrubScanMs)
      assert.deepStrictEqual(filling(), ["b1"], "the database does not have the exchange yet")
      exchangedAtMs = log.nowMs + 1
      yield* world.metadata.noteProgress({ name: exchangedName("b1"), value: exchangedAtMs })
      assert.deepStrictEqual(filling(), ["b1"])
      yield* pass(3 * scrubLimits.scrubScanMs)
      assert.deepStrictEqual(filling(), [])
    })
  )
})

describe("an evacuated bucket", () => {
  it.effect("gets no restore guards, and is not searched for them", () =>
    Effect.gen(function* () {
      const set = { ...SET, buckets: ["b1", "b2"], leaving: ["b3"], evacuated: ["b3"] }
      const { world, pass, status } = yield* start(undefined, { bucketSets: new Map([[QUORUM_SET, set]]) })
      const { inner } = world.buckets[2]!
      yield* inner.put(restoreGuardKey("f".repeat(32), 1), [Buffer.from("{}")])
      yield* pass(2 * scrubLimits.restoreGuardMs)
      assert.isUndefined(status.laterLog())
      assert.lengthOf(yield* inner.list({ prefix: "", limit: 10 }), 1)
    })
  )
})

describe("a full walk that is due", () => {
  it.effect("is made up for where its bucket did not answer just then", () =>
    Effect.gen(function* () {
      const { world, log, pass } = yield* start()
      const [b1] = world.buckets
      const lost = yield* log.lay()
      yield* pass(2 * limits.orphanHorizonMs)
      yield* log.lay()
      yield* log.flushIndex()
      yield* log.flushIndex()
      yield* pass(4 * scrubLimits.orphanGraceMs)
      yield* b1!.inner.deleteMany([lost.key])
      log.nowMs += INTERVAL_MS
      b1!.plan.add({
        operation: "list",
        keyPrefix: "segments/",
        times: scrubLimits.scrubAttemptsMax,
        fault: { kind: "bucket-vanished" }
      })
      yield* pass(3 * scrubLimits.scrubScanMs)
      const rows = yield* world.metadata.missingCopies({ limit: 10 })
      assert.deepStrictEqual(
        rows.map(({ objectKey, bucket }) => ({ objectKey, bucket })),
        [{ objectKey: lost.key, bucket: "b1" }]
      )
    })
  )
})

describe("a bucket with more rows than repair should have to do", () => {
  const scrubbed = Effect.fnUntraced(function* (backlog: { readonly rows: number; readonly waiting: number }) {
    const { world, log, pass } = yield* start(backlog)
    yield* log.lay({ missing: ["b2"] })
    yield* pass(2 * limits.orphanHorizonMs)
    yield* log.lay()
    yield* log.flushIndex()
    yield* log.flushIndex()
    yield* pass(4 * scrubLimits.orphanGraceMs)
    return (yield* world.metadata.missingCopies({ limit: 10 })).length
  })
  const rows = scrubLimits.scrubBacklogRows

  it.effect("is not scrubbed, unless repair can do nothing about them", () =>
    Effect.gen(function* () {
      assert.strictEqual(yield* scrubbed({ rows, waiting: rows }), 0)
      assert.strictEqual(yield* scrubbed({ rows, waiting: 0 }), 1)
    })
  )
})

describe("latent damage", () => {
  const damaged = Effect.fnUntraced(function* (change: Partial<BackgroundScrub.BackgroundScrubOptions> = {}) {
    const started = yield* start(undefined, change)
    const { world, log, pass } = started
    const keys: Array<string> = []
    for (let index = 0; index < 12; index++) {
      log.nowMs += limits.segmentListPeriodMs
      keys.push((yield* log.lay()).key)
    }
    yield* pass(2 * limits.orphanHorizonMs)
    yield* log.lay()
    yield* log.flushIndex()
    yield* log.flushIndex()
    yield* pass(4 * scrubLimits.orphanGraceMs)
    const [own, other, valid] = world.buckets.map(({ inner }) => inner)
    for (const key of keys) {
      const bytes = Buffer.from((yield* valid!.get(key)).bytes)
      bytes[bytes.length >> 1]! ^= 1
      for (const store of [own!, other!]) yield* Effect.andThen(store.deleteMany([key]), store.put(key, [bytes]))
    }
    const isDamaged = (key: string) =>
      Effect.zipWith(own!.get(key), valid!.get(key), (left, right) => !left.bytes.equals(right.bytes))
    const countDamaged = Effect.map(Effect.filter(keys, isDamaged), ({ length }) => length)
    const nextWalk = Effect.suspend(() => ((log.nowMs += INTERVAL_MS), pass(2 * scrubLimits.scrubScanMs)))
    return { ...started, keys, countDamaged, nextWalk }
  })

  it.effect("is repaired within the interval, one part in each walk, and only the bucket's region looks for it", () =>
    Effect.gen(function* () {
      const { status, countDamaged, nextWalk } = yield* damaged()
      const counts = [yield* countDamaged]
      for (let walk = 0; walk < 3; walk++) counts.push(yield* Effect.andThen(nextWalk, countDamaged))
      assert.deepEqual([counts[0], new Set(counts).size, counts[3]], [12, 4, 0])
      assert.isAbove(status.counters.b1!.verifiedBytes, 0)
      assert.deepEqual([status.counters.b2!.verifiedBytes, status.verifiedAtMs("b2")], [0, undefined])
    })
  )

  it.effect("is sought in paced steps, whose progress is in the database", () =>
    Effect.gen(function* () {
      const { world, pass, countDamaged, nextWalk } = yield* damaged({
        bytesPerSecond: 8,
        verifyIntervalMs: INTERVAL_MS
      })
      const { walk } = BackgroundScrub.namesOf({ name: "b1" }, { id: "", emptySinceMs: 0 }, SET)
      yield* nextWalk
      yield* pass(8 * scrubLimits.scrubScanMs)
      assert.isAbove(yield* countDamaged, 0)
      assert.isBelow(yield* countDamaged, 12)
      assert.isAbove(decodeWalk(yield* world.metadata.progress(walk)).fromMs, 0)
    })
  )

  it.effect(
    "is still found behind a copy that every GET fails on, as with a bad sector, and so are missing copies",
    () =>
      Effect.gen(function* () {
        const { world, keys, countDamaged, nextWalk } = yield* damaged({ verifyIntervalMs: INTERVAL_MS })
        const { inner, plan } = world.buckets[0]!
        plan.add({ operation: "get", keyPrefix: keys[0], fault: { kind: "bucket-vanished" } })
        const lost = keys.pop()!
        yield* inner.deleteMany([lost])
        yield* nextWalk
        const rows = yield* world.metadata.missingCopies({ limit: 20 })
        assert.deepEqual([yield* countDamaged, rows.map(({ objectKey }) => objectKey)], [1, [lost]])
      })
  )

  it.effect("is not assumed while the whole bucket fails, and is found afterwards", () =>
    Effect.gen(function* () {
      let isDown = () => false
      const isOurs = () => Effect.sync(() => !isDown())
      const { world, status, pass, countDamaged, nextWalk } = yield* damaged({ verifyIntervalMs: INTERVAL_MS, isOurs })
      const { objects } = status.counters.b1!
      isDown = () => status.counters.b1!.objects > objects
      const remove = world.buckets[0]!.plan.add({ operation: "get", fault: { kind: "bucket-vanished" } })
      yield* nextWalk
      assert.deepEqual([isDown(), status.counters.b1!.damaged], [true, 0])
      isDown = () => false
      remove()
      yield* pass(4 * scrubLimits.scrubScanMs)
      assert.strictEqual(yield* countDamaged, 0)
    })
  )

  it.effect("does not delay a walk that was requested to restore missing copies", () =>
    Effect.gen(function* () {
      const { world, log, status, nextWalk } = yield* damaged()
      yield* world.metadata.noteProgress({ name: BackgroundScrub.WALK_REQUESTED, value: log.nowMs })
      const { objects } = status.counters.b1!
      yield* nextWalk
      assert.isAbove(status.counters.b1!.objects, objects)
      assert.strictEqual(status.counters.b1!.verifiedBytes, 0)
    })
  )
})

describe("an orphan from just before a change of the sequencer", () => {
  const isKept = Effect.fnUntraced(
    function* (timelineAfter: number, _isArchived: boolean, logBehindMs: number = 0, orphanWaitMs: number = Infinity) {
      yield* TestClock.setTime(logBehindMs)
      let timeline = 1
      const { world, log, pass, epoch } = yield* start(undefined, { timeline: () => timeline, orphanWaitMs })
      yield* pass(limits.orphanHorizonMs + 2 * scrubLimits.scrubScanMs)
      const { key } = yield* log.put()
      ;[epoch.value, timeline] = [2, timelineAfter]
      yield* pass(2 * limits.orphanHorizonMs)
      yield* log.lay()
      yield* log.flushIndex()
      yield* log.flushIndex()
      yield* pass(3 * scrubLimits.orphanGraceMs)
      return yield* Effect.isSuccess(world.buckets[0]!.inner.head(key))
    },
    (test, _timeline, isArchived) =>
      Effect.provideService(test, ArchiveWaits, { forChanges: Effect.void, forEntries: Effect.succeed(isArchived) })
  )

  it.effect("is deleted if the archive's timeline is unbroken", () =>
    Effect.map(isKept(1, true), (kept) => assert.isFalse(kept))
  )
  it.effect("is kept if it precedes the timeline by the agent's clock", () =>
    Effect.map(isKept(1, true, 3_600_000), (kept) => assert.isTrue(kept))
  )
  it.effect("is kept after a recovery", () => Effect.map(isKept(2, true), (kept) => assert.isTrue(kept)))
  it.effect(
    "is deleted after a recovery once the new timeline is old enough, because it may hold deleted records",
    () =>
      Effect.gen(function* () {
        assert.isTrue(yield* Effect.scoped(isKept(2, true, 0, 10 * limits.orphanHorizonMs)))
        assert.isFalse(yield* Effect.scoped(isKept(2, true, 0, limits.orphanHorizonMs)))
      })
  )
  it.effect("is kept until the archive has accepted the log", () =>
    Effect.map(isKept(1, false), (kept) => assert.isTrue(kept))
  )
})

describe("with scrub.delete.orphans", () => {
  it.effect("a segment in a skipped range is kept, and is not counted as an orphan", () =>
    Effect.gen(function* () {
      const { world, log, pass, status } = yield* start(undefined, { deletesOrphans: true })
      const laid = yield* Effect.forEach([9, 10, 20, 21], (createdAtMs) => log.put({ createdAtMs }))
      const losses = yield* openLoss(log.store, 0)
      yield* noteSkipped(log.store, 0, { fromMs: 10, untilMs: 20 })
      yield* acceptLoss(log.store, 0, losses)
      yield* pass(2 * limits.orphanHorizonMs)
      yield* log.lay()
      yield* log.flushIndex()
      yield* log.flushIndex()
      yield* pass(4 * scrubLimits.orphanGraceMs)
      const isThere = yield* Effect.forEach(laid, ({ key }) => Effect.isSuccess(world.buckets[0]!.inner.head(key)))
      assert.deepEqual(isThere, [false, true, true, false])
      assert.include(status.counters.b1, { kept: 2, orphans: 0, orphansDeleted: 2 })
    })
  )
})

describe("without the word of an operator", () => {
  it.effect("orphans go, but for those from around the beginning of an epoch, which a restored database may lack", () =>
    Effect.gen(function* () {
      const { world, log, pass, epoch } = yield* start()
      log.nowMs += 2 * limits.orphanHorizonMs
      yield* pass(scrubLimits.restoreGuardMs)
      const ofLostLog = yield* log.put()
      epoch.value += 1
      yield* pass(2 * scrubLimits.restoreGuardMs)
      log.nowMs += limits.orphanHorizonMs
      const orphan = yield* log.put()
      log.nowMs += 2 * limits.orphanHorizonMs
      yield* log.lay()
      yield* log.flushIndex()
      yield* log.flushIndex()
      yield* pass(3 * scrubLimits.orphanGraceMs)
      const isThere = ({ key }: { readonly key: string }) => Effect.isSuccess(world.buckets[0]!.inner.head(key))
      assert.deepEqual([yield* isThere(ofLostLog), yield* isThere(orphan)], [true, false])
    })
  )
})
