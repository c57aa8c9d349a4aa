/** Goal: what is remembered of many stays bounded, and is what was set last. */
import { assert, describe, it } from "vitest"
import { pauseAfter } from "#core/model/backoff.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"

describe("a bounded map", () => {
  it("forgets what was set longest ago", () => {
    const map = new BoundedMap<string, number>(2)
    map.set("a", 1).set("b", 2).set("a", 3).set("c", 4)
    assert.deepEqual(
      [...map],
      [
        ["a", 3],
        ["c", 4]
      ]
    )
  })
})

describe("a backoff", () => {
  it("doubles up to its longest pause, however many failures there were", () => {
    const pauses = [1, 2, 3, 4, 5_000].map((failures) => pauseAfter(failures, { firstMs: 10, maxMs: 50 }))
    assert.deepEqual(pauses, [10, 20, 40, 50, 50])
    assert.equal(pauseAfter(5_000, { firstMs: 0, maxMs: 50 }), 0)
  })
})

describe("a limiter of the log", () => {
  it("lets one event through in a while, which counts those that were left out", () => {
    const limiter = new LogLimiter({ pauseMs: 10, keysMax: 2 })
    const admitted = [0, 5, 9, 10, 30].map((nowMs) => limiter.admit("disk", nowMs)?.othersSinceLast)
    assert.deepEqual(admitted, [0, undefined, undefined, 2, 0])
    assert.isDefined(limiter.admit("net", 30), "each key has its own time")
  })

  it("can log a name once", () => {
    const limiter = new LogLimiter({ pauseMs: Infinity, keysMax: 2 })
    assert.deepEqual(
      [0, 1e12].map((nowMs) => limiter.admit("a", nowMs) !== undefined),
      [true, false]
    )
  })
})
