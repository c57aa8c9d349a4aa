/** Sizes an agent's worker threads and its buffer pool from the settings, and reports their usage. */
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import type * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import type { ThreadPool, ThreadUsage } from "#backends/threads/thread-pool.ts"
import * as Threads from "#backends/threads/threads.ts"
import { recordBytesOf } from "#core/config/memory-budgets.ts"
import type { Settings } from "#core/config/settings.ts"
import { backgroundThreadsOf } from "#core/config/thread-settings.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { observeAll } from "#core/telemetry/metrics.ts"
import { threadProgram } from "../stores/thread-program.ts"
import { byLabel } from "#core/telemetry/metrics/metric-spec.ts"

export const threadsLayer = ({ workerThreads }: Settings): Layer.Layer<never> =>
  Threads.layer({
    program: threadProgram("agent-worker").workerUrl ?? new URL("./worker.ts", import.meta.url),
    threadsMax: { foreground: workerThreads, background: backgroundThreadsOf(workerThreads) }
  })

export const observeThreads = Effect.fnUntraced(function* ({ workerThreads }: Settings) {
  const pool = yield* Threads.Threads
  if (pool === undefined) return
  const byPriority = (valueOf: (usage: ThreadUsage) => number) => () =>
    byLabel("priority", {
      foreground: valueOf(pool.usageOf("foreground")),
      background: valueOf(pool.usageOf("background"))
    })
  yield* observeAll({
    meridian_worker_threads: byPriority(({ threadCount }) => threadCount),
    meridian_worker_thread_busy_seconds: byPriority(({ busyMs }) => busyMs / 1_000),
    meridian_worker_threads_lost: byPriority(({ lostCount }) => lostCount)
  })
  yield* trackLimit("worker_threads", workerThreads === 0 ? () => 0 : makeBusyShare(pool, workerThreads))
})

/** Returns a function that reports which part of their capacity the foreground threads have used since its last call. */
const makeBusyShare = (pool: ThreadPool, threadsMax: number): (() => number) => {
  const read = () => ({ atMs: performance.now(), busyMs: pool.usageOf("foreground").busyMs })
  let last = read()
  return () => {
    const before = last
    last = read()
    return Math.min(1, (last.busyMs - before.busyMs) / (last.atMs - before.atMs) / threadsMax)
  }
}

export const configureBufferPool = (settings: Settings): Effect.Effect<void, never, Scope.Scope> =>
  Effect.suspend(() => {
    bufferPool.bytesMax = recordBytesOf(settings)
    bufferPool.isPoisoning = process.env["MERIDIAN_POISON_BUFFERS"] === "1"
    return bufferPool.isPoisoning ? watchBufferPool : Effect.void
  })

/** In the test mode, a use after release crashes the agent, because a retry would otherwise hide the bug. */
const watchBufferPool = Effect.gen(function* () {
  const fork = yield* FiberSet.makeRuntime()
  bufferPool.watcher = {
    onUseAfterRelease: (error) =>
      process.nextTick(() => {
        throw error
      }),
    onLeak: (origin) => void fork(logEvent("agent.buffer_leaked", { leasedBy: callersOf(origin) }))
  }
  yield* Effect.addFinalizer(() => Effect.sync(() => (bufferPool.watcher = undefined)))
})

/** Skips the stack's message and the pool's own two frames. */
const callersOf = (stack = ""): string =>
  stack
    .split(/\n\s+at /)
    .slice(3, 6)
    .join(" < ")

export const observeBufferPool = observeAll({
  meridian_buffer_pool_bytes: () =>
    byLabel("type", { leased: bufferPool.counters.allocatedBytes, resident: bufferPool.residentBytes }),
  meridian_buffer_pool_overflows: () => bufferPool.counters.overflows,
  meridian_buffer_pool_leaks: () => bufferPool.counters.leaks
})
