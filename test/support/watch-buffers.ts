/** Measures the buffers of one test. The pool's own counters also include what other test files of the process leak. */
import { onTestFinished, vi } from "vitest"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"

/** Returns a function that sums the memory of the buffers that were allocated since this call and have not been released. */
export const watchBuffers = (): (() => number) => {
  const spy = vi.spyOn(bufferPool, "allocate")
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.results.reduce((bytes, { value }) => bytes + allocatedBytesOf(value as Buffer), 0)
}

const allocatedBytesOf = (pooled: Buffer): number => {
  try {
    return isShared(pooled) ? bufferPool.pinnedBytesOf(pooled) : 0
  } catch {
    // The pool rejects a buffer that has been released.
    return 0
  }
}
