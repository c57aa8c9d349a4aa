/** Runs jobs (core/model/job.ts) on a worker thread. jobs.ts is the main thread's side. */
import { assert } from "#core/model/assert.ts"
import type { AnyJob } from "#core/model/job.ts"
import type { ThreadService } from "./serve.ts"

export const JOB_SERVICE = "job"

/** Opens a job's channel. `input` is the setup if the job is stateful, and each later message is the input of a step. */
export interface JobRequest {
  readonly name: string
  readonly input: unknown
}

/** The thread sends one result for the request, and one for each step. */
export type JobResult = { readonly output: unknown; readonly busyMs: number } | { readonly defect: string }

export const makeJobService =
  (jobs: ReadonlyArray<AnyJob>): ThreadService<JobRequest, unknown, JobResult> =>
  ({ name, input }, channel) => {
    const job = jobs.find((each) => each.name === name)
    assert(job !== undefined, `the thread's program must list the job "${name}"`)
    let step: ((input: never) => unknown) | undefined
    if ("start" in job) channel.send(attempt(() => void (step = job.start(input as never))))
    else channel.send(attempt(() => job.run(input as never)))
    if (step === undefined) channel.end()
    return { onMessage: (next) => channel.send(attempt(() => step!(next as never))), onClose: channel.end }
  }

/** A defect in a job fails only that job, because the thread also serves other clients. */
const attempt = (compute: () => unknown): JobResult => {
  try {
    const startedMs = performance.now()
    return { output: compute(), busyMs: performance.now() - startedMs }
  } catch (error) {
    return { defect: error instanceof Error ? (error.stack ?? error.message) : String(error) }
  }
}
