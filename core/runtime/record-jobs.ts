/** Runs jobs that read stored or fetched batches, whose cost their size does not reveal. */
import { Effect } from "effect"
import { type Job } from "#core/model/job.ts"
import { type WorkerLost, Workers } from "#core/ports/workers.ts"
import { allowanceLeft, TOO_EXPENSIVE, withinAllowance } from "#core/records/compression.ts"
import { recordLimits } from "#core/records/limits.ts"

/**
 * Runs the job on this thread if it reads at most `recordLimits.mainThreadBytesMax`, and otherwise on a worker thread.
 * `inputBytes` is the size of the batches that the job parses. The job may run twice, so it must not change its input.
 */
export const runRecordJob = <Input, Output>(
  job: Job<Input, Output>,
  input: Input,
  inputBytes: number
): Effect.Effect<Output, WorkerLost> =>
  Effect.suspend(() => {
    const allowance = recordLimits.mainThreadBytesMax - inputBytes
    const run = (): Effect.Effect<Output> => {
      const output = job.run(input)
      const isShort = recordLimits.mainThreadBytesMax - allowanceLeft() <= recordLimits.expansionBytesMin
      return isShort ? Effect.succeed(output) : Effect.as(Effect.yieldNow, output)
    }
    const done = allowance < 0 ? TOO_EXPENSIVE : withinAllowance(allowance, run)
    if (done !== TOO_EXPENSIVE) return done
    // An agent without worker threads serves its clients between two jobs.
    return Effect.andThen(
      Effect.yieldNow,
      Workers.use((workers) => workers.run(job, input))
    )
  })
