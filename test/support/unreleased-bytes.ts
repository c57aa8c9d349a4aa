import { bufferPool } from "#core/model/memory/buffer-pool.ts"

/**
 * Returns the size of all pooled buffers that were never released. Unlike `allocatedBytes`, it does not change when the
 * garbage collector finds a buffer that an earlier test in this process has left behind.
 */
export const unreleasedBytes = (): number => bufferPool.counters.allocatedBytes + bufferPool.counters.leakedBytes
