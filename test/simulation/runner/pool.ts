/**
 * Runs seeds in several processes, and reports each result as it arrives.
 *
 * If a worker dies, for example because it is out of memory, the run fails and reports the worker's seed.
 */
import { type ChildProcess, fork } from "node:child_process"
import { fileURLToPath } from "node:url"
import { NODE_FLAGS } from "./node-flags.ts"
import { type SeedReport } from "./report.ts"
// Import only the types. Loading the module would make this process respond to IPC messages as a worker.
import type { Job } from "./worker.ts"

export interface PoolOptions {
  readonly runs: ReadonlyArray<Job>
  readonly jobs: number
  /** Returns false to stop starting further seeds. */
  readonly onReport: (report: SeedReport) => boolean
}

const WORKER = fileURLToPath(new URL("worker.ts", import.meta.url))

/** Resolves when all seeds that were started have finished. */
export const runPool = async ({ runs, jobs, onReport }: PoolOptions): Promise<void> => {
  let next = 0
  let goesOn = true
  const take = (): Job | undefined => (goesOn ? runs[next++] : undefined)
  const report = (done: SeedReport): void => {
    if (goesOn) goesOn = onReport(done)
  }
  await Promise.all(Array.from({ length: jobs }, () => runWorker(take, report)))
}

const runWorker = (take: () => Job | undefined, report: (done: SeedReport) => void): Promise<void> =>
  new Promise((resolve, reject) => {
    let job = take()
    if (job === undefined) return resolve()
    // Do not inherit this process's flags, because a module that they preload may depend on its IPC channel.
    const worker: ChildProcess = fork(WORKER, {
      execArgv: [...NODE_FLAGS],
      stdio: ["ignore", "inherit", "inherit", "ipc"]
    })
    worker.once("error", reject)
    worker.once("exit", (code, signal) => {
      if (job === undefined) return resolve()
      reject(new Error(`a worker exited with ${signal ?? code} on seed ${job.seed} of ${job.scenario}`))
    })
    worker.on("message", (done: SeedReport) => {
      report(done)
      job = take()
      if (job === undefined) worker.disconnect()
      else worker.send(job)
    })
    worker.send(job)
  })
