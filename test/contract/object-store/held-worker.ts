/**
 * A directory bucket's thread that blocks every write, so that a test can act while a put is in progress. The write
 * continues when a call is abandoned, or when the test has created the object `k`.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { workerData } from "node:worker_threads"
import { blockingCalls } from "#backends/object/directory/call.ts"
import type { ThreadOptions } from "#backends/object/directory/messages.ts"

const options = workerData as ThreadOptions
const abandoned = new Int32Array(options.abandoned)
const { writev } = blockingCalls

const isReleased = (): boolean =>
  abandoned.some((_, slot) => Atomics.load(abandoned, slot) !== 0) || existsSync(join(options.bucket.directory, "k"))

Object.assign(blockingCalls, {
  writev: (...call: Parameters<typeof writev>) => {
    while (!isReleased()) Atomics.wait(abandoned, 0, 0, 1)
    return writev(...call)
  }
})

await import("#backends/object/directory/worker.ts")
