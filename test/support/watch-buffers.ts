/** Measures the leases of one test. The pool's own counters also include what other test files of the process leak. */
import { onTestFinished, vi } from "vitest"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"

/** Returns a function that sums the memory of the leases that were taken since this call and have not ended. */
export const watchLeases = (): (() => number) => {
  const spy = vi.spyOn(bufferPool, "lease")
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.results.reduce((bytes, { value }) => bytes + leasedBytesOf(value as Buffer), 0)
}

const leasedBytesOf = (lease: Buffer): number => {
  try {
    return isShared(lease) ? bufferPool.pinnedBytesOf(lease) : 0
  } catch {
    // The pool rejects a lease that has ended.
    return 0
  }
}
