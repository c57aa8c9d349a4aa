/**
 * Goal: a repeated failure is logged once, and its end once; a short one is not logged.
 * Method: sequences of attempts at given times.
 */
import { assert, describe, it } from "vitest"
import { telemetryLimits } from "#core/telemetry/limits.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"

const { failureLogMs } = telemetryLimits

describe("PersistentFailure", () => {
  it("is logged once, when it has lasted, and its end once", () => {
    const failure = new PersistentFailure()
    const told = [0, 10, failureLogMs - 1, failureLogMs, failureLogMs + 1, 60_000].map((ms) => failure.failed(ms))
    assert.deepEqual(told, [undefined, undefined, undefined, failureLogMs, undefined, undefined])
    assert.equal(failure.ended(61_000), 61_000)
    assert.isUndefined(failure.ended(62_000))
  })

  it("is not logged where it is over soon, however often that happens", () => {
    const failure = new PersistentFailure()
    for (let round = 0; round < 100; round++) {
      assert.isUndefined(failure.failed(round * failureLogMs))
      assert.isUndefined(failure.ended(round * failureLogMs + 1))
    }
  })

  it("is logged again the next time", () => {
    const failure = new PersistentFailure()
    failure.failed(0)
    failure.failed(failureLogMs)
    failure.ended(failureLogMs)
    failure.failed(5_000_000)
    assert.equal(failure.failed(5_000_000 + failureLogMs), failureLogMs)
  })
})
