/**
 * Port: runs jobs (core/model/job.ts) outside the main thread. The product uses worker threads (backends/threads). By
 * default, a job runs at once on the calling thread.
 *
 * Contract:
 * - Jobs may complete in any order. The steps of one stateful job run in the order of their calls.
 * - The pooled buffers of an input stay retained until the thread has finished with them, even if the caller is
 *   interrupted. The caller must hold its own reference when the effect starts.
 * - Sending a job to a thread costs about 0.1 ms of CPU time, so callers do small pieces of work themselves.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"
import type { Job, StatefulJob } from "#core/model/job.ts"

/** The thread crashed or hung. The job may have written to a part of its targets, and a hung thread may continue to. */
export class WorkerLost extends Schema.TaggedError<WorkerLost>()("WorkerLost", { message: Schema.String }) {}

export interface Workers {
  /** If the job runs on another thread, `onBusy` receives the time that it took there. */
  readonly run: <Input, Output>(
    job: Job<Input, Output>,
    input: Input,
    onBusy?: (ms: number) => void
  ) => Effect.Effect<Output, WorkerLost>
  /** Starts a stateful job, which ends with the scope. Returns the function that runs one step. */
  readonly start: <Setup, Input, Output>(
    job: StatefulJob<Setup, Input, Output>,
    setup: Setup
  ) => Effect.Effect<(input: Input) => Effect.Effect<Output, WorkerLost>, WorkerLost, Scope.Scope>
}

export const inlineWorkers: Workers = {
  run: (job, input) => Effect.sync(() => job.run(input)),
  start: (job, setup) =>
    Effect.sync(() => {
      const step = job.start(setup)
      return (input) => Effect.sync(() => step(input))
    })
}

export const Workers = Context.Reference<Workers>("meridian/core/ports/Workers", { defaultValue: () => inlineWorkers })

/**
 * The priority of a fiber's jobs and bucket transfers. Background work has its own threads, which the operating system
 * runs only with the CPU time that clients leave.
 */
export type WorkPriority = "foreground" | "background"

export const WorkPriority = Context.Reference<WorkPriority>("meridian/core/ports/WorkPriority", {
  defaultValue: () => "foreground"
})

/** Runs the effect, and the fibers that it forks, with the priority of background work. */
export const inBackground = <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.provideService(effect, WorkPriority, "background")
