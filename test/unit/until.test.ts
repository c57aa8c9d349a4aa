/** The helpers that all tests wait with: they return the value, and a failure names what was awaited. */
import { assert, expect, it } from "@effect/vitest"
import { Cause, Clock, Effect } from "effect"
import { advanceUntil, until, untilEffect } from "../support/until.ts"

it("until returns the first value of its condition, even zero", async () => {
  const values = [false, undefined, null, 0, 1]
  assert.strictEqual(await until("a number", async () => values.shift()), 0)
})

it("until names what it waited for when the deadline passes", () =>
  expect(until("the agent is ready", 0, () => false)).rejects.toThrow("waiting until: the agent is ready"))

it.effect("untilEffect polls without moving the test clock", () =>
  Effect.gen(function* () {
    let checks = 0
    yield* untilEffect("a function holds", () => ++checks === 2)
    const counted = Effect.sync(() => ++checks > 3 && checks)
    assert.strictEqual(yield* untilEffect("an effect holds", counted), 4)
    assert.strictEqual(yield* Clock.currentTimeMillis, 0)
  })
)

it.effect("advanceUntil returns the test time that passed, and fails at its limit", () =>
  Effect.gen(function* () {
    const sleeper = yield* Effect.forkChild(Effect.sleep(500), { startImmediately: true })
    assert.strictEqual(yield* advanceUntil("it wakes up", () => sleeper.pollUnsafe() !== undefined), 500)
    const cause = yield* Effect.flip(Effect.sandbox(advanceUntil("never", () => false, { withinMs: 100 })))
    assert.include(Cause.pretty(cause), "100 ms of test time waiting until: never")
  })
)
