/**
 * The test clock for adapters that use `setTimeout` and `performance.now` instead of Effect's clock. Sockets, threads
 * and `until` keep working, but no timeout of the adapter fires unless the test calls `vi.advanceTimersByTime`.
 */
import { onTestFinished, vi } from "vitest"

/** Stops those clocks until the end of the current test. */
export const useManualTimers = (): void => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] })
  onTestFinished(() => void vi.useRealTimers())
}
