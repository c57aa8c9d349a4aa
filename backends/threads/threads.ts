/** Gives an agent's adapters access to its thread pool, and runs the pool's periodic checks. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { Workers } from "#core/ports/workers.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { makeWorkers } from "./jobs.ts"
import { threadLimits } from "./limits.ts"
import { ThreadPool, type ThreadPoolOptions } from "./thread-pool.ts"

/** The agent's pool. Other commands, and tests by default, have none and do all work on the main thread. */
export const Threads = Context.Reference<ThreadPool | undefined>("meridian/backends/Threads", {
  defaultValue: () => undefined
})

/** Provides `Threads` and `Workers`. The threads stop when the layer closes. */
export const layer = (options: Omit<ThreadPoolOptions, "onLoss" | "onProgramChanged">): Layer.Layer<never> =>
  Layer.effectContext(
    Effect.gen(function* () {
      const fork = yield* FiberSet.makeRuntime()
      const pool = new ThreadPool({
        ...options,
        onLoss: (priority, why) => void fork(logEvent("agent.worker_thread_lost", { priority, why })),
        onProgramChanged: () => void fork(logEvent("agent.program_changed", {}))
      })
      const checks = setInterval(() => pool.check(), threadLimits.checkMs)
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          clearInterval(checks)
          pool.close()
        })
      )
      return Context.make(Threads, pool).pipe(Context.add(Workers, makeWorkers(pool)))
    })
  )
