/**
 * Goal: repair does not report garbage as lost, and a real loss does not cause a search of the index for each segment.
 * Method: repair runs on memory buckets (repair-world.ts), with a substitute for the search.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { missingBuckets } from "../../quorum/quorum-world.ts"
import { lay, pass, start } from "./repair-world.ts"

it.effect("repair forgets a segment without a copy if the index does not refer to it", () =>
  Effect.gen(function* () {
    const { world, begin } = yield* start({ checkUnswept: () => Effect.succeed(true) })
    const { address } = yield* lay(world, { present: [], missing: ["b3"] })
    const status = yield* begin
    yield* pass(10_000)
    assert.isEmpty(yield* missingBuckets(world, address.segmentId))
    assert.isEmpty(status.backlogs().flatMap(({ lost }) => lost))
  })
)

it.effect("repair stops searching the index after it has found a lost segment", () =>
  Effect.gen(function* () {
    let searches = 0
    const checkUnswept = () => Effect.sync(() => searches++).pipe(Effect.as(false))
    const { world, begin } = yield* start({ checkUnswept })
    const status = yield* begin
    for (const count of [1, 2]) {
      yield* lay(world, { present: [], missing: ["b3"] })
      yield* pass(10_000)
      assert.strictEqual(status.backlogs().flatMap(({ lost }) => lost).length, count)
    }
    assert.strictEqual(searches, 1)
  })
)
