/**
 * Goal: the event loop's delay is how late timers ran, and nothing else, and a thread that waits for a CPU is not
 * reported as one that has too much work. Method: this process's own loop, which is blocked once for a known time, and
 * given readings of a thread's times.
 */
import { type ELDHistogram, monitorEventLoopDelay } from "node:perf_hooks"
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect } from "effect"
import { Metrics } from "#core/telemetry/metrics.ts"
import { makeThreadUsage, observeProcess } from "../../../bin/agent/telemetry.ts"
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
      const delays = () => observed("meridian_event_loop_delay_ms").map(({ value }) => value)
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

it.each([
  ["a starved machine", 990, 85, [0.085, 0.99]],
  ["a container that is limited to half a core", 1_000, 500, [0.5, 1]],
  ["a saturated thread", 1_000, 980, [0.98, 0.08]],
  ["a thread with spare time", 300, 300, [0.3, 0]]
])("the usage of the main thread names the cause on %s", (_case, busyMs, cpuMs, expected) => {
  const usages = ["running", "starved"].map((kind) => {
    const readings = [1, 2].map((seconds) => ({
      busyMs: 7 + seconds * busyMs,
      idleMs: seconds * (1_000 - busyMs),
      cpuMs: seconds * cpuMs
    }))
    return Number(makeThreadUsage(kind, () => readings.shift())().toFixed(3))
  })
  assert.deepEqual(usages, expected)
})
