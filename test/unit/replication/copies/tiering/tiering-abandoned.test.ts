// Tiering passes a segment that an operator has given up. The test uses in-memory buckets on the test clock.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { begin, confirmNow, lay, LEAVES_MS, list, pass, startBench, zonesWith } from "./tiering-world.ts"

it.effect("tiering does not wait for an abandoned segment, and does not report it as lost", () =>
  Effect.gen(function* () {
    const bench = yield* startBench()
    const [lost, after] = [yield* lay(bench, []), yield* lay(bench)]
    bench.abandoned.add(lost.address.segmentId)
    yield* list(bench, [lost, after])
    yield* confirmNow(bench)
    yield* begin(bench)
    yield* pass(2 * LEAVES_MS)
    assert.strictEqual(yield* zonesWith(bench, after), 0)
    assert.lengthOf(bench.logs.events("Error"), 0)
  })
)
