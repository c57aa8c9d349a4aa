/** Jobs that report where they run, or that misbehave. */
import { getPriority } from "node:os"
import { threadId } from "node:worker_threads"
import type { Job, StatefulJob } from "#core/model/job.ts"

export const describeThread: Job<void, { threadId: number; niceness: number }> = {
  name: "describe",
  run: () => ({ threadId, niceness: getPriority() })
}

export const reverse: Job<{ target: Buffer }, { threadId: number; copy: Buffer }> = {
  name: "reverse",
  targetsOf: ({ target }) => [target],
  run: ({ target }) => ({ threadId, copy: Buffer.from(target.reverse().toString()) })
}

export const fail: Job<void, never> = {
  name: "fail",
  run: () => {
    throw new Error("a defect")
  }
}

export const crash: Job<Buffer, never> = { name: "crash", run: () => process.exit(7) }

/** Blocks until the first byte of the buffer changes from 0. */
export const block: Job<Buffer, void> = {
  name: "block",
  run: (gate) => {
    while (Atomics.load(gate, 0) === 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
  }
}

export const sum: StatefulJob<number, number, number> = {
  name: "sum",
  start: (total) => (value) => (value < 0 ? process.exit(7) : (total += value))
}
