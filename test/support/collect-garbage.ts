/**
 * Forces a garbage collection, including finalization, for memory measurements and leak tests. It needs no Node.js
 * flag.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"

setFlagsFromString("--expose-gc")
export const collectGarbage = runInNewContext("gc") as () => void

/** V8 frees buffers some time after a garbage collection, so this repeats until the usage is stable. */
export async function usedBytes(): Promise<number> {
  let last = Number.POSITIVE_INFINITY
  for (let unchanged = 0; unchanged < 3;) {
    collectGarbage()
    await new Promise((resolve) => setTimeout(resolve, 20))
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    unchanged = Math.abs(last - heapUsed - arrayBuffers) < 2_000 ? unchanged + 1 : 0
    last = heapUsed + arrayBuffers
  }
  return last
}
