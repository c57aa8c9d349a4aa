/**
 * Goal: the event loop's delay is how late timers ran, and nothing else. Method: this process's own loop, which is blocked once
 * for a known time.
 */
import { type ELDHistogram, monitorEventLoopDelay } from "node:perf_hooks"
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect } from "effect"
import { Metrics } from "#core/telemetry/metrics.ts"
import { observeProcess } from "../../../bin/agent/telemetry.ts"
import { untilEffect } from "../../support/until.ts"
import { observedMetrics } from "./observed-metrics.ts"

const BLOCKED_MS = 60
const SAMPLE_INTERVAL_MS = 20

describe("the event loop's delay", () => {
  it.effect("includes what blocked the loop, but not the interval between two samples", () =>
    Effect.gen(function* () {
      const { metrics, observed } = observedMetrics()
      using enable = vi.spyOn(Object.getPrototypeOf(monitorEventLoopDelay()), "enable")
      yield* Effect.provideService(observeProcess, Metrics, metrics)
      const delays = () => observed("eventLoopDelay").map(({ value }) => value)
      assert.deepStrictEqual(delays(), [0, 0, 0])
      const histogram = enable.mock.contexts[0] as ELDHistogram
      const nextSample = Effect.suspend(() => {
        const { count } = histogram
        return untilEffect("the event loop is sampled", () => histogram.count > count)
      })
      yield* nextSample
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BLOCKED_MS)
      yield* nextSample
      const longestGapMs = histogram.max / 1e6
      const [, , longest] = delays()
      assert.isAtLeast(longestGapMs, BLOCKED_MS)
      assert.strictEqual(longest, longestGapMs - SAMPLE_INTERVAL_MS)
    })
  )
})
