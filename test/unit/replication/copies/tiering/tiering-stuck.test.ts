/** A segment that tiering cannot copy is retried, holds back the progress, and takes only limited memory. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { withLimits } from "../../../../support/limits.ts"
import {
  begin,
  bucketOf,
  confirmNow,
  isIn,
  lay,
  list,
  MOVED,
  pass,
  PERIOD_MS,
  REGIONAL,
  startBench
} from "./tiering-world.ts"

describe("segments that are stuck", () => {
  it.effect("are retried with a growing backoff, and the oldest one holds back the progress", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const older = yield* lay(bench, [])
      yield* pass(2 * PERIOD_MS)
      const younger = yield* lay(bench, [])
      yield* list(bench, [older, younger])
      yield* confirmNow(bench)
      const { status } = yield* begin(bench)
      yield* pass(limits.repairRowPauseMaxMs)
      const attempts = status.counters.copied[REGIONAL]!.noCopy / 2
      assert.isAtLeast(attempts, 5)
      assert.isAtMost(attempts, 8)
      assert.strictEqual(yield* bench.world.metadata.progress(MOVED), periodOf(older.address.createdAtMs))
      yield* bucketOf(bench.world, "b1").inner.put(older.key, [older.bytes])
      yield* pass(limits.repairRowPauseMaxMs + limits.tieringCheckMs)
      assert.strictEqual(yield* bench.world.metadata.progress(MOVED), periodOf(younger.address.createdAtMs))
    })
  )

  it.effect("move soon after their target returns, however long it was down", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const segment = yield* lay(bench)
      yield* list(bench, [segment])
      yield* confirmNow(bench)
      const sources = ["b1", "b2", "b3"].map((name) => bucketOf(bench.world, name).plan)
      for (const plan of sources) plan.add({ fault: { kind: "bucket-vanished" } })
      const { status } = yield* begin(bench)
      yield* pass(3_000)
      assert.strictEqual(status.progress()[0]!.stuck, 1)
      for (const plan of sources) plan.clear()
      const target = bucketOf(bench.world, REGIONAL).plan
      target.add({ fault: { kind: "bucket-vanished" } })
      yield* pass(720_000)
      target.clear()
      yield* pass(75_000)
      assert.isTrue(yield* isIn(bench, REGIONAL, segment))
    })
  )

  it.effect("stop the copying at their limit, until one of them succeeds", () =>
    Effect.gen(function* () {
      yield* withLimits({ moveStuckMax: 2 })
      const bench = yield* startBench()
      const lost = [yield* lay(bench, []), yield* lay(bench, [])]
      const later = yield* lay(bench)
      yield* list(bench, [...lost, later])
      yield* confirmNow(bench)
      const { status } = yield* begin(bench)
      yield* pass(60_000)
      assert.strictEqual(status.progress()[0]!.stuck, 2)
      assert.isFalse(yield* isIn(bench, REGIONAL, later))
      yield* bucketOf(bench.world, "b1").inner.put(lost[0]!.key, [lost[0]!.bytes])
      yield* pass(120_000)
      assert.strictEqual(status.progress()[0]!.stuck, 1)
      assert.isTrue(yield* isIn(bench, REGIONAL, later))
    })
  )
})
