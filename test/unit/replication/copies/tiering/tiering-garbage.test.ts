/**
 * Goal: tiering neither waits for what freeing has taken, nor deletes it early.
 * Method: as tiering.slow.test.ts.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { garbageSetOf } from "#replication/garbage-collection/garbage-lists.ts"
import { tieringLimits } from "#replication/copies/limits.ts"
import {
  begin,
  confirmNow,
  type Laid,
  lay,
  LEAVES_MS,
  MOVED,
  pass,
  startBench,
  startWithOne,
  zonesWith
} from "./tiering-world.ts"

describe("garbage", () => {
  const keyOf = ({ listed }: Laid) => ({ shard: 0, periodMs: periodOf(listed.createdAtMs), throughSeq: 100 })

  it.effect("that was freed while it waited to be moved holds nothing up", () =>
    Effect.gen(function* () {
      const { bench, laid } = yield* startWithOne({ present: [] })
      const { metadata } = bench.world
      yield* begin(bench)
      yield* pass(2 * limits.tieringCheckMs)
      assert.isAtMost(yield* metadata.progress(MOVED), laid.address.createdAtMs)
      yield* metadata.shrinkSegmentLists([
        { ...encodeSegmentList({ ...keyOf(laid), bucketSet: QUORUM_SET }, []), countBefore: 1 }
      ])
      yield* pass(2 * limits.repairRowPauseMaxMs)
      assert.isAbove(yield* metadata.progress(MOVED), laid.address.createdAtMs)
    })
  )

  it.effect("that has not moved stays in the zones for its delay, while an orphan goes", () =>
    Effect.gen(function* () {
      const bench = yield* startBench()
      const [garbage, orphan] = [yield* lay(bench), yield* lay(bench)]
      const key = { ...keyOf(garbage), bucketSet: garbageSetOf(QUORUM_SET) }
      yield* bench.world.metadata.writeSegmentLists([encodeSegmentList(key, [garbage.listed])])
      yield* confirmNow(bench)
      yield* begin(bench)
      yield* pass(LEAVES_MS + tieringLimits.zoneLeftoversMs + limits.zoneCheckMs)
      assert.deepStrictEqual([yield* zonesWith(bench, garbage), yield* zonesWith(bench, orphan)], [3, 0])
    })
  )
})
