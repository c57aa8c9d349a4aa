/** Tests that a thread which waits for a CPU is not reported as one that has too much work. */
import { assert, it } from "vitest"
import { makeThreadUsage } from "../../../bin/agent/thread-usage.ts"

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
