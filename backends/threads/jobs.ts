/** Implements core/ports/workers.ts with a thread pool. job-service.ts is the thread's side. */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import { isShared } from "#core/model/memory/buffer-pool.ts"
import type { Job, StatefulJob } from "#core/model/job.ts"
import { inlineWorkers, WorkerLost, type Workers, WorkPriority } from "#core/ports/workers.ts"
import { JOB_SERVICE, type JobRequest, type JobResult } from "./job-service.ts"
import type { ThreadPool } from "./thread-pool.ts"
import type { Channel, WorkerThread } from "./worker-thread.ts"

export const makeWorkers = (pool: ThreadPool): Workers => {
  const pick = (priority: WorkPriority): WorkerThread | undefined => pool.pick(JOB_SERVICE, priority)

  return {
    run: <Input, Output>(job: Job<Input, Output>, input: Input, onBusy?: (ms: number) => void) =>
      Effect.withFiber<Output, WorkerLost>((fiber) => {
        const isPortable = job.targetsOf?.(input).every(isShared) ?? true
        const thread = isPortable ? pick(fiber.getRef(WorkPriority)) : undefined
        if (thread === undefined) return inlineWorkers.run(job, input)
        return new JobChannel(thread, { name: job.name, input }, onBusy).first as Effect.Effect<Output, WorkerLost>
      }),
    start: Effect.fnUntraced(function* <Setup, Input, Output>(job: StatefulJob<Setup, Input, Output>, setup: Setup) {
      const priority = yield* WorkPriority
      const channel = yield* Effect.acquireRelease(
        Effect.sync(() => {
          const thread = pick(priority)
          return thread && new JobChannel(thread, { name: job.name, input: setup })
        }),
        (opened) => Effect.sync(() => opened?.close())
      )
      if (channel === undefined) return yield* inlineWorkers.start(job, setup)
      yield* channel.first
      return (input: Input) => Effect.suspend(() => channel.step(input)) as Effect.Effect<Output, WorkerLost>
    })
  }
}

interface Call {
  readonly result: Deferred.Deferred<unknown, WorkerLost>
  readonly release: () => void
}

/** Matches the results of one job's channel with its calls, which the thread completes in order. */
class JobChannel {
  /** The result of the request that opened the channel. */
  readonly first: Effect.Effect<unknown, WorkerLost>
  readonly #channel: Channel<unknown>
  readonly #calls: Array<Call> = []
  readonly #onBusy: ((ms: number) => void) | undefined
  #lost: WorkerLost | undefined

  constructor(thread: WorkerThread, body: JobRequest, onBusy?: (ms: number) => void) {
    this.#onBusy = onBusy
    this.#channel = thread.open<unknown, JobResult>(
      { service: JOB_SERVICE, body },
      { onMessage: (result) => this.#complete(result), onEnd: (loss) => this.#failAll(loss) }
    )
    this.first = this.#expect(() => {})
  }

  step(input: unknown): Effect.Effect<unknown, WorkerLost> {
    return this.#lost === undefined ? this.#expect(this.#channel.send(input)) : Effect.fail(this.#lost)
  }

  close(): void {
    this.#channel.close()
  }

  #expect(release: () => void): Effect.Effect<unknown, WorkerLost> {
    const result = Deferred.makeUnsafe<unknown, WorkerLost>()
    this.#calls.push({ result, release })
    return Deferred.await(result)
  }

  #complete(message: JobResult): void {
    const { result, release } = this.#calls.shift()!
    release()
    if ("defect" in message) return void Deferred.doneUnsafe(result, Effect.die(new Error(message.defect)))
    this.#onBusy?.(message.busyMs)
    Deferred.doneUnsafe(result, Effect.succeed(message.output))
  }

  #failAll(loss: string | undefined): void {
    if (loss === undefined) return
    this.#lost = new WorkerLost({ message: loss })
    for (const { result } of this.#calls.splice(0)) Deferred.doneUnsafe(result, Effect.fail(this.#lost))
  }
}
