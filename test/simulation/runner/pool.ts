/**
 * Runs many seeds in several processes and tells of each result as it comes.
 *
 * A worker that dies (out of memory, a crash of Node) is no result: the run fails, and says on which seed it was.
 */
import { type ChildProcess, fork } from "node:child_process"
import { fileURLToPath } from "node:url"
import { NODE_FLAGS } from "./node-flags.ts"
import { type SeedReport } from "./report.ts"
// Its types only: loaded, it would answer the messages of whatever process this is.
import type { Job } from "./worker.ts"

export interface PoolOptions {
  readonly runs: ReadonlyArray<Job>
  readonly jobs: number
  /** False: nothing more is begun. */
  readonly onReport: (report: SeedReport) => boolean
}

const WORKER = fileURLToPath(new URL("worker.ts", import.meta.url))

/** Ends when all that was begun has ended. */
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
    // Not this process's own flags: what is preloaded here may be about its own channel.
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
