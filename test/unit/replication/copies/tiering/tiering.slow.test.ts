/**
 * Goal: what may be referred to is in every bucket that a set moves to before anything of its time leaves the zones; what
 * cannot move holds that up, and nothing else; all of it survives agents that stop, sleep or work twice.
 * Method: three zones and a regional bucket in memory behind fault plans, segment lists in a memory database, the log state's
 * word in the test's hand, a clock that the test moves.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { listsBegin, periodOf } from "#core/log/format/segment-list.ts"
import { openLoss } from "#core/log/tail/log-history.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { tieringLimits } from "#replication/copies/limits.ts"
import { HOUR_MS, emptiedName, movedName } from "#replication/copies/tiering/tiering-plan.ts"
import { incarnationName } from "#replication/buckets/incarnation.ts"
import { noteSkipped } from "#replication/recovery/skipped-ranges.ts"
import { restoreGuardKey } from "#replication/copies/scrub/restore-guard.ts"
import { withLimits } from "../../../../support/limits.ts"
import {
  HOLD_MS,
  PERIOD_MS,
  LEAVES_MS,
  ZONES,
  REGIONAL,
  MOVED,
  SELF,
  OTHER,
  SET,
  startBench,
  startWithOne,
  begin,
  type Laid,
  lay,
  list,
  reside,
  pass,
  confirmNow,
  bucketOf,
  keysIn,
  isIn,
  zonesWith
} from "./tiering-world.ts"

describe("segments", () => {
  it.effect("go to the regional bucket when their time is closed, and leave the zones after the hold", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const listed = [yield* lay(bench), yield* lay(bench, ["b1", "b3"])]
      yield* pass(PERIOD_MS)
      const resident = yield* lay(bench)
      yield* list(bench, listed)
      reside(bench, resident)
      const { status } = yield* begin(bench)
      yield* pass(5_000)
      assert.deepStrictEqual(yield* keysIn(bench.world, REGIONAL), [], "nothing is closed")
      yield* confirmNow(bench)
      yield* pass(limits.tieringCheckMs)
      for (const each of [...listed, resident]) assert.isTrue(yield* isIn(bench, REGIONAL, each))
      assert.strictEqual(status.counters.copied[REGIONAL]!.copied, 3)
      assert.strictEqual(status.counters.copied[REGIONAL]!.copiedBytes, 3 * resident.bytes.length)
      assert.strictEqual(yield* zonesWith(bench, resident), 3)
      yield* pass(LEAVES_MS)
      for (const zone of ZONES) assert.deepStrictEqual(yield* keysIn(bench.world, zone), [])
      for (const each of [...listed, resident]) assert.isTrue(yield* isIn(bench, REGIONAL, each))
      assert.deepStrictEqual(status.counters.removed, { b1: 3, b2: 3, b3: 3 })
      assert.strictEqual(status.progress()[0]!.lagMs, 0)
    })
  )

  it.effect("leave a zone also where it began to count later, and never the bucket that they move to", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      // The log may still count the regional bucket, from before it became the one that segments move to.
      const bucketSets = new Map([[QUORUM_SET, { ...SET, buckets: ["b1", "b2", REGIONAL] }]])
      const { status } = yield* begin(bench, { bucketSets })
      bucketSets.set(QUORUM_SET, { ...SET, buckets: [...ZONES, REGIONAL] })
      const laid = yield* lay(bench)
      yield* list(bench, [laid])
      yield* confirmNow(bench)
      yield* pass(LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
      assert.isTrue(yield* isIn(bench, REGIONAL, laid))
      assert.deepStrictEqual(status.counters.removed, { b1: 1, b2: 1, b3: 1, [REGIONAL]: 0 })
    })
  )

  it.effect("that were never committed leave within an hour after the others, and are not copied", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const orphan = yield* lay(bench, ["b2"])
      const live = yield* lay(bench)
      yield* list(bench, [live])
      yield* confirmNow(bench)
      yield* begin(bench)
      yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs)
      assert.deepStrictEqual(yield* keysIn(bench.world, REGIONAL), [live.key])
      assert.strictEqual(yield* zonesWith(bench, orphan), 0)
    })
  )

  it.effect("that a recovery has left out stay in the zones for a later run", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const leftOut = yield* lay(bench, ["b2"])
      yield* pass(1)
      const orphan = yield* lay(bench, ["b2"])
      const { createdAtMs } = leftOut.address
      yield* openLoss(bench.world.metadata, 0)
      yield* noteSkipped(bench.world.metadata, 0, { fromMs: createdAtMs, untilMs: createdAtMs })
      yield* confirmNow(bench)
      yield* begin(bench)
      yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs + limits.zoneCheckMs)
      assert.deepStrictEqual([yield* zonesWith(bench, leftOut), yield* zonesWith(bench, orphan)], [1, 0])
    })
  )

  it.effect("that this log does not know stay while a bucket knows of a later log: they may be that one's", () =>
    Effect.gen(function* () {
      yield* withLimits({ zoneHoursMax: 2 })
      const bench = yield* startBench()
      const unknown = yield* lay(bench)
      const live = yield* lay(bench)
      yield* list(bench, [live])
      yield* confirmNow(bench)
      const restoreGuard = restoreGuardKey("0e".repeat(16), yield* Clock.currentTimeMillis)
      yield* bucketOf(bench.world, REGIONAL).inner.put(restoreGuard, [Buffer.from("{}")])
      yield* begin(bench)
      yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs)
      assert.strictEqual(yield* zonesWith(bench, live), 0)
      assert.strictEqual(yield* zonesWith(bench, unknown), 3)
      // However long that lasts: what stayed is checked again, also beyond the hours that always are.
      yield* pass((tieringLimits.zoneHoursMax + 2) * HOUR_MS, 20)
      yield* confirmNow(bench)
      yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs)
      assert.strictEqual(yield* zonesWith(bench, unknown), 3)
      yield* bucketOf(bench.world, REGIONAL).inner.deleteMany([restoreGuard])
      yield* pass(tieringLimits.zoneLeftoversMs + limits.zoneCheckMs)
      assert.strictEqual(yield* zonesWith(bench, unknown), 0)
    })
  )

  it.effect("stay where the lists begin later than the log", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne({ lists: "late" })
      yield* begin(bench)
      yield* pass(2 * LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      assert.strictEqual(yield* bench.world.metadata.progress(MOVED), 0)
      yield* bench.world.metadata.writeSegmentLists([listsBegin(0)])
      yield* pass(60_000)
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
      assert.isTrue(yield* isIn(bench, REGIONAL, laid))
    })
  )

  it.effect("of one period in several lists, and more than are copied in one batch, all move", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const laid: Array<Laid> = []
      for (let number = 0; number < tieringLimits.movesPerBatch + 5; number++) {
        const each = yield* lay(bench, ["b1"])
        laid.push(each)
        yield* list(bench, [each], number + 1)
        yield* pass(number % 3 === 0 ? PERIOD_MS : 1, 1)
      }
      yield* confirmNow(bench)
      const { status } = yield* begin(bench)
      yield* pass(5_000, 2_000)
      for (const each of laid) assert.isTrue(yield* isIn(bench, REGIONAL, each))
      assert.strictEqual(status.counters.copied[REGIONAL]!.copied, laid.length)
      assert.strictEqual(status.counters.copied[REGIONAL]!.found, 0)
      assert.strictEqual(yield* bench.world.metadata.progress(MOVED), periodOf(bench.throughMs + 1))
    })
  )
})

describe("nothing leaves the zones", () => {
  it.effect("while the regional bucket is away; then it catches up by itself", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne()
      const remove = bucketOf(bench.world, REGIONAL).plan.add({ fault: { kind: "bucket-vanished" } })
      const { status } = yield* begin(bench)
      yield* pass(2 * LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      assert.isAtMost(status.counters.copied[REGIONAL]!.failed, 60, "it is asked ever more seldom")
      remove()
      yield* pass(300_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, laid))
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
    })
  )

  it.effect("before a segment that no bucket has soundly; later ones are copied, and it is logged once", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const before = yield* lay(bench)
      yield* pass(2 * PERIOD_MS)
      const lost = yield* lay(bench, [])
      yield* pass(2 * PERIOD_MS)
      const after = yield* lay(bench)
      yield* list(bench, [before, lost, after])
      yield* confirmNow(bench)
      const { status } = yield* begin(bench)
      yield* pass(2 * LEAVES_MS)
      assert.isTrue(yield* isIn(bench, REGIONAL, after))
      assert.strictEqual(yield* zonesWith(bench, before), 0)
      assert.strictEqual(yield* zonesWith(bench, after), 3)
      assert.lengthOf(bench.logs.events("Error"), 1)
      assert.strictEqual(status.progress()[0]!.stuck, 1)
      yield* bucketOf(bench.world, "b2").inner.put(lost.key, [lost.bytes])
      yield* pass(limits.repairRowPauseMaxMs + 60_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, lost))
      assert.strictEqual(yield* zonesWith(bench, after), 0)
    })
  )

  it.effect("before a segment that is damaged wherever it is: nothing damaged is copied", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne({ present: ["b1", "b3"] })
      const bad = ["b1", "b3"].map((name) =>
        bucketOf(bench.world, name).plan.add({ operation: "get", fault: { kind: "corrupt", byteIndex: 200 } })
      )
      const { status } = yield* begin(bench)
      yield* pass(60_000)
      assert.isFalse(yield* isIn(bench, REGIONAL, laid))
      assert.lengthOf(bench.logs.events("Error"), 0, "it may be over soon")
      yield* pass(LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, laid), 2)
      assert.lengthOf(bench.logs.events("Error"), 1)
      assert.isAtLeast(status.counters.copied[REGIONAL]!.damaged, tieringLimits.moveDamagedLogged)
      for (const remove of bad) remove()
      yield* pass(limits.repairRowPauseMaxMs + 60_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, laid))
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
    })
  )

  it.effect("by the word of one of two buckets that a set moves to", () =>
    Effect.gen(function* () {
      const set = { ...SET, moves: { to: [REGIONAL, "b5"], holdMs: HOLD_MS } }
      const { bench, laid } = yield* startWithOne({ set })
      const remove = bucketOf(bench.world, "b5").plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* begin(bench, { set })
      yield* pass(2 * LEAVES_MS)
      assert.isTrue(yield* isIn(bench, REGIONAL, laid))
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      remove()
      yield* pass(300_000)
      assert.isTrue(yield* isIn(bench, "b5", laid))
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
    })
  )

  it.effect("that is younger than what moved, though its zone is old", () =>
    Effect.gen(function* () {
      const { bench, laid: old } = yield* startWithOne()
      yield* pass(2 * PERIOD_MS)
      const young = yield* lay(bench)
      yield* begin(bench)
      yield* pass(2 * LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, old), 0)
      assert.strictEqual(yield* zonesWith(bench, young), 3)
    })
  )
})

describe("a regional bucket", () => {
  it.effect("that lost a copy after it was noted gets it again before the last ones go", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const lost = yield* lay(bench)
      const other = yield* lay(bench)
      yield* list(bench, [lost, other])
      yield* confirmNow(bench)
      yield* begin(bench)
      yield* pass(60_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, lost))
      yield* bucketOf(bench.world, REGIONAL).inner.deleteMany([lost.key])
      yield* pass(LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, other), 0)
      assert.strictEqual(yield* zonesWith(bench, lost), 3)
      const rows = yield* bench.world.metadata.missingCopies({ limit: 10 })
      assert.deepStrictEqual(rows, [{ segmentId: lost.address.segmentId, objectKey: lost.key, bucket: REGIONAL }])
      // As repair does it.
      yield* bucketOf(bench.world, REGIONAL).inner.put(lost.key, [lost.bytes])
      yield* pass(tieringLimits.zoneLeftoversMs + limits.zoneCheckMs)
      assert.strictEqual(yield* zonesWith(bench, lost), 0)
    })
  )

  it.effect(
    "that has a copy as long as it should be, and is known to have it damaged, has none: the zones keep theirs",
    () =>
      Effect.gen(function* () {
        const bench = yield* startBench()
        const damaged = yield* lay(bench)
        const other = yield* lay(bench)
        yield* list(bench, [damaged, other])
        yield* confirmNow(bench)
        yield* begin(bench)
        yield* pass(60_000)
        assert.isTrue(yield* isIn(bench, REGIONAL, damaged))
        // As a reader reports it, while the bucket takes no puts.
        const row = { segmentId: damaged.address.segmentId, objectKey: damaged.key, bucket: REGIONAL }
        yield* bench.world.metadata.recordMissingCopies([{ ...row, isDamaged: true }])
        yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs)
        assert.strictEqual(yield* zonesWith(bench, other), 0)
        assert.strictEqual(yield* zonesWith(bench, damaged), 3)
        yield* bench.world.metadata.forgetMissingCopies([{ ...row, isDamaged: true }])
        yield* pass(tieringLimits.zoneLeftoversMs + limits.zoneCheckMs)
        assert.strictEqual(yield* zonesWith(bench, damaged), 0)
      })
  )

  it.effect("that is found to have a damaged copy while older ones leave the zones has none either", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const other = yield* lay(bench)
      yield* pass(2 * PERIOD_MS)
      const damaged = yield* lay(bench)
      yield* list(bench, [other, damaged])
      yield* confirmNow(bench)
      const { metadata } = bench.world
      const row = {
        segmentId: damaged.address.segmentId,
        objectKey: damaged.key,
        bucket: REGIONAL,
        isDamaged: true
      } as const
      // Readers have just turned to that bucket, and meet the damage.
      const noteProgress: typeof metadata.noteProgress = (note) => {
        const hasLeft = note.name === emptiedName(QUORUM_SET, "b1") && note.value > other.address.createdAtMs
        return Effect.andThen(metadata.recordMissingCopies(hasLeft ? [row] : []), metadata.noteProgress(note))
      }
      yield* begin({ ...bench, world: { ...bench.world, metadata: { ...metadata, noteProgress } } })
      yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs)
      assert.strictEqual(yield* zonesWith(bench, other), 0)
      assert.strictEqual(yield* zonesWith(bench, damaged), 3)
    })
  )

  it.effect("that was replaced under its name begins from nothing: no zone is emptied on its predecessor's note", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne()
      const { status } = yield* begin(bench)
      yield* pass(60_000)
      assert.isAbove(yield* bench.world.metadata.progress(MOVED), laid.address.createdAtMs)
      const incarnation = { id: "0c".repeat(16), emptySinceMs: yield* Clock.currentTimeMillis }
      bench.incarnations.set(REGIONAL, incarnation)
      const remove = bucketOf(bench.world, REGIONAL).plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* bucketOf(bench.world, REGIONAL).inner.deleteMany([laid.key])
      yield* pass(2 * LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      assert.strictEqual(status.progress()[0]!.movedMs, 0)
      remove()
      yield* pass(300_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, laid))
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
      const name = movedName(QUORUM_SET, incarnationName(REGIONAL, incarnation))
      assert.isAbove(yield* bench.world.metadata.progress(name), laid.address.createdAtMs)
    })
  )

  it.effect("that was replaced after the zones were emptied holds up nothing for what was lost with it", () =>
    Effect.gen(function* () {
      const { bench, laid: gone } = yield* startWithOne()
      yield* begin(bench)
      yield* pass(LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, gone), 0)
      yield* bucketOf(bench.world, REGIONAL).inner.deleteMany([gone.key])
      bench.incarnations.set(REGIONAL, { id: "0c".repeat(16), emptySinceMs: yield* Clock.currentTimeMillis })
      const later = yield* lay(bench)
      yield* list(bench, [later], 200)
      yield* confirmNow(bench)
      yield* pass(LEAVES_MS + 60_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, later))
      assert.strictEqual(yield* zonesWith(bench, later), 0)
      assert.lengthOf(bench.logs.events("Error"), 1)
    })
  )

  it.effect("that is an earlier one again holds up nothing for what was lost with the one in between", () =>
    Effect.gen(function* () {
      const { bench, laid: gone } = yield* startWithOne()
      yield* begin(bench)
      yield* pass(LEAVES_MS)
      assert.strictEqual(yield* zonesWith(bench, gone), 0)
      yield* bucketOf(bench.world, REGIONAL).inner.deleteMany([gone.key])
      // It lacked nothing when it was taken, long ago.
      bench.incarnations.set(REGIONAL, { id: "0d".repeat(16), emptySinceMs: 0 })
      const later = yield* lay(bench)
      yield* list(bench, [later], 200)
      yield* confirmNow(bench)
      yield* pass(LEAVES_MS + 60_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, later))
      assert.strictEqual(yield* zonesWith(bench, later), 0)
      assert.lengthOf(bench.logs.events("Error"), 1)
    })
  )
})

describe("tiering", () => {
  it.effect("that stops at any step is gone on with by the next", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const laid: Array<Laid> = []
      for (let number = 0; number < 6; number++) {
        laid.push(yield* lay(bench))
        yield* pass(PERIOD_MS / 2, 1)
      }
      yield* list(bench, laid)
      yield* confirmNow(bench)
      // Every put, delete and note of progress is cut off once, before or after it took effect.
      for (let number = 0; number < 40; number++) {
        const { stop } = yield* begin(bench)
        const remove = bucketOf(bench.world, number % 2 === 0 ? REGIONAL : "b2").plan.add({
          operation: number % 2 === 0 ? "put" : "delete",
          times: 1,
          fault: { kind: "hang", when: number % 4 < 2 ? "before" : "after" }
        })
        yield* pass(number < 20 ? 500 : 40_000, 10)
        yield* stop
        remove()
        for (const each of laid) {
          assert.isTrue((yield* isIn(bench, REGIONAL, each)) || (yield* zonesWith(bench, each)) === 3)
        }
      }
      yield* begin(bench)
      yield* pass(LEAVES_MS)
      for (const each of laid) assert.isTrue(yield* isIn(bench, REGIONAL, each))
      for (const zone of ZONES) assert.deepStrictEqual(yield* keysIn(bench.world, zone), [])
    })
  )

  it.effect("is done by one of the agents, and a second one does no harm", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne()
      const both = [SELF, OTHER]
      const one = yield* begin(bench, { members: both })
      const two = yield* begin(bench, { self: OTHER, members: both })
      yield* pass(LEAVES_MS)
      const copies = [one, two].map(({ status }) => status.counters.copied[REGIONAL]!.copied)
      assert.deepStrictEqual(
        copies.toSorted((left, right) => left - right),
        [0, 1]
      )
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
      const later = yield* lay(bench)
      yield* list(bench, [later], 200)
      yield* confirmNow(bench)
      // Each believes to be alone.
      yield* begin(bench)
      yield* begin(bench, { self: OTHER, members: [OTHER] })
      yield* pass(LEAVES_MS)
      assert.isTrue(yield* isIn(bench, REGIONAL, later))
      assert.strictEqual(yield* zonesWith(bench, later), 0)
    })
  )

  it.effect("finds what came back into a zone long after", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne()
      yield* begin(bench)
      yield* pass(LEAVES_MS + limits.zoneCheckMs)
      assert.isAbove(yield* bench.world.metadata.progress(emptiedName(QUORUM_SET, "b1")), laid.address.createdAtMs)
      yield* bucketOf(bench.world, "b1").inner.put(laid.key, [laid.bytes])
      yield* pass(tieringLimits.zoneLeftoversMs + limits.zoneCheckMs)
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
    })
  )

  it.effect("deletes nothing for the sake of a copy that is damaged in the middle", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const laid = yield* lay(bench)
      const bad = Buffer.from(laid.bytes)
      bad[100]! ^= 1
      yield* bucketOf(bench.world, REGIONAL).inner.put(laid.key, [bad])
      yield* list(bench, [laid])
      yield* confirmNow(bench)
      yield* begin(bench)
      yield* pass(LEAVES_MS + 60_000)
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      // No reader may ever come across it there: repair must learn of it.
      const row = { segmentId: laid.address.segmentId, objectKey: laid.key, bucket: REGIONAL }
      assert.deepStrictEqual(yield* bench.world.metadata.missingCopies({ limit: 10 }), [{ ...row, isDamaged: true }])
      yield* bucketOf(bench.world, REGIONAL).inner.deleteMany([laid.key])
      yield* bucketOf(bench.world, REGIONAL).inner.put(laid.key, [laid.bytes])
      yield* bench.world.metadata.forgetMissingCopies([{ ...row, isDamaged: true }])
      yield* pass(limits.repairRowPauseMaxMs + 60_000)
      assert.strictEqual(yield* zonesWith(bench, laid), 0)
    })
  )

  it.effect("deletes nothing by a log state that is behind: what that does not know may be referred to", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const laid = yield* lay(bench)
      yield* pass(HOLD_MS + 2 * limits.zoneGraceMs)
      // Another agent knows of it, has moved it, and noted that; then the bucket lost it.
      yield* bench.world.metadata.noteProgress({ name: MOVED, value: laid.address.createdAtMs + 2 * PERIOD_MS })
      yield* begin(bench)
      yield* pass(tieringLimits.zoneLeftoversMs)
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
      reside(bench, laid)
      yield* confirmNow(bench)
      yield* pass(limits.zoneCheckMs + 60_000)
      const rows = yield* bench.world.metadata.missingCopies({ limit: 10 })
      assert.deepStrictEqual(rows, [{ segmentId: laid.address.segmentId, objectKey: laid.key, bucket: REGIONAL }])
      assert.strictEqual(yield* zonesWith(bench, laid), 3)
    })
  )

  it.effect("says of each segment whether it has left", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const laid = yield* lay(bench)
      yield* list(bench, [laid])
      const { status } = yield* begin(bench)
      yield* pass(HOLD_MS + 1_000)
      assert.equal(status.stayIn("b1", laid.address), "leaving", "it is old, and has not moved")
      bench.throughMs = laid.address.createdAtMs + PERIOD_MS
      yield* pass(limits.tieringCheckMs)
      assert.equal(status.stayIn("b1", laid.address), "left")
      assert.equal(status.stayIn(REGIONAL, laid.address), "stays")
      const young = yield* lay(bench)
      assert.equal(status.stayIn("b1", young.address), "stays")
    })
  )
})
