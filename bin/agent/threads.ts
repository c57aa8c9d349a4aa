/** Sizes an agent's worker threads and its buffer pool from the settings. */
import type * as Layer from "effect/Layer"
import * as Threads from "#backends/threads/threads.ts"
import { recordBytesOf } from "#core/config/memory-budgets.ts"
import type { Settings } from "#core/config/settings.ts"
import { backgroundThreadsOf } from "#core/config/thread-settings.ts"
import { bufferPool } from "#core/model/buffer-pool.ts"
import { threadProgram } from "../stores/thread-program.ts"

export const threadsLayer = ({ workerThreads }: Settings): Layer.Layer<never> =>
  Threads.layer({
    program: threadProgram("agent-worker").workerUrl ?? new URL("./worker.ts", import.meta.url),
    threadsMax: { foreground: workerThreads, background: backgroundThreadsOf(workerThreads) }
  })

export const configureBufferPool = (settings: Settings): void => {
  bufferPool.bytesMax = recordBytesOf(settings)
  bufferPool.isPoisoning = process.env["MERIDIAN_POISON_BUFFERS"] === "1"
}
