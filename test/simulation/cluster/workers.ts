/**
 * Simulates the worker threads of one agent (core/ports/workers.ts).
 *
 * A job runs after a random delay, so jobs complete in any order. As on a real thread, it gets a copy of its input in
 * which only pooled buffers are shared, and it cannot allocate pooled buffers itself. A lost job may never run, or may
 * run after its caller has seen `WorkerLost`.
 */
import { Effect, Exit } from "effect"
import { mapBuffers } from "#backends/threads/messages.ts"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { inlineWorkers, WorkerLost, type Workers } from "#core/ports/workers.ts"
import { type Process } from "../engine/process.ts"
import { streamOf } from "../engine/prng.ts"
import { type RandomFaults } from "../outside/random-faults.ts"

export type WorkerFault = "crash" | "hang"

const JOB_MS = [0.05, 30] as const
/** The time until the pool gives up on a hung thread, and the time after that until the thread wakes up. */
const HANG_MS = [100, 3_000] as const
/** This share of the jobs finds no thread, and runs on the main thread. */
const INLINE_SHARE = 0.1

/** Runs steps in the order of their calls. After a loss, all later steps fail too. */
type Thread = <Input, Output>(step: (input: Input) => Output, input: Input) => Effect.Effect<Output, WorkerLost>

export const workersOf = (process: Process, faults: RandomFaults<WorkerFault>): Workers => {
  const { world, name, generation } = process
  const random = streamOf(world.seed, `workers of ${name}/${generation}`)

  const openThread = (job: string): Thread => {
    let freeAtMs = 0
    let isLost = false
    return (step, input) =>
      Effect.callback((resume) => {
        const { copy, release } = send(input)
        const fault = isLost ? "crash" : faults.draw(random, { caller: name, operation: job })
        freeAtMs = Math.max(freeAtMs, world.nowMs) + random.magnitude(...(fault === "hang" ? HANG_MS : JOB_MS))
        if (fault === undefined) {
          world.at(freeAtMs, process, () => {
            const exit = runOnThread(() => step(copy))
            release()
            resume(exit)
          })
          return
        }
        isLost = true
        // A thread that still hangs ends with its process.
        process.onDeath(release)
        world.trace.add(name, () => `loses the thread of the job ${job}: ${fault}`)
        world.at(freeAtMs, process, () => resume(Effect.fail(new WorkerLost({ message: `simulated ${fault}` }))))
        world.at(freeAtMs + (fault === "hang" ? random.magnitude(...HANG_MS) : 0), process, () => {
          if (fault === "hang") runOnThread(() => step(copy))
          release()
        })
      })
  }

  return {
    run: (job, input) =>
      Effect.suspend(() => {
        const isInline = random.chance(INLINE_SHARE) || job.targetsOf?.(input).every(isShared) === false
        return isInline ? inlineWorkers.run(job, input) : openThread(job.name)(job.run, input)
      }),
    start: (job, setup) =>
      Effect.suspend(() => {
        if (random.chance(INLINE_SHARE)) return inlineWorkers.start(job, setup)
        const thread = openThread(job.name)
        let step: ReturnType<typeof job.start>
        const started = thread((copy) => void (step = job.start(copy)), setup)
        return Effect.as(started, (input) => thread((copy) => step(copy), input))
      })
  }
}

/** Copies the ordinary buffers in a message, and retains the pooled ones. */
const send = <Value>(value: Value): { readonly copy: Value; readonly release: () => void } => {
  const shared: Array<Uint8Array> = []
  const copy = mapBuffers(value, (view) => {
    if (!isShared(view)) return copyChunks([view])
    shared.push(view)
    return view
  })
  return { copy, release: bufferPool.hold(shared) }
}

const runOnThread = <Output>(compute: () => Output): Exit.Exit<Output> => {
  const { bytesMax } = bufferPool
  bufferPool.bytesMax = 0
  try {
    return Exit.succeed(
      mapBuffers(compute(), (view) => {
        if (isShared(view)) throw new Error("the output of a job must not contain a pooled buffer")
        return copyChunks([view])
      })
    )
  } catch (defect) {
    return Exit.die(defect)
  } finally {
    bufferPool.bytesMax = bytesMax
  }
}
