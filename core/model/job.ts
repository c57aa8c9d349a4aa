/**
 * Defines computations that may run on a worker thread (core/ports/workers.ts) [pure].
 *
 * Inputs and outputs are plain data: objects, arrays, primitives and buffers. A pooled buffer in an input is shared
 * with the thread, and any other buffer is copied. An output must not contain views of pooled buffers, so a job returns
 * offsets instead. Expected errors are part of the output, because an exception is a defect.
 *
 * A job's module must not import Effect, which would triple the memory of every thread. bin/agent/worker.ts lists all
 * jobs.
 */

export interface Job<Input, Output> {
  readonly name: string
  readonly run: (input: Input) => Output
  /** Returns the buffers that the job writes to. Unless all of them are pooled, the job runs on the calling thread. */
  readonly targetsOf?: (input: Input) => ReadonlyArray<Uint8Array>
}

/** A job that keeps state between its steps. Neither `start` nor a step may keep a pooled buffer after it returns. */
export interface StatefulJob<Setup, Input, Output> {
  readonly name: string
  readonly start: (setup: Setup) => (input: Input) => Output
}

export type AnyJob = Job<never, unknown> | StatefulJob<never, never, unknown>
