/** Shows the progress of the steps of a rebuild. A short step prints nothing, so the report of a small cluster stays short. */
import { Effect } from "effect"
import { percentText } from "#core/model/text/formatting.ts"
import { recoveryLimits } from "#replication/recovery/limits.ts"
import { type Verdict } from "#replication/recovery/verdict.ts"

/** The line that states a verdict comes with that verdict. */
export type Report = (text: string, verdict?: Verdict) => Effect.Effect<void>

/** Reports the step at intervals for as long as it runs. `detail` describes how far it has come. */
export const step = <A, E, R>(
  report: Report,
  label: string,
  work: Effect.Effect<A, E, R>,
  detail?: () => string
): Effect.Effect<A, E, R> =>
  Effect.suspend(() => {
    let elapsedMs = 0
    const line = Effect.suspend(() => {
      elapsedMs += recoveryLimits.progressMs
      return report(`${label}: ${detail === undefined ? "" : `${detail()} `}after ${elapsedMs / 1_000} s\n`)
    })
    return Effect.raceFirst(work, Effect.forever(Effect.delay(line, recoveryLimits.progressMs)))
  })

/** A step that knows its size. The work calls `onProgress` after each part. */
export const countedStep = <A, E>(
  report: Report,
  label: string,
  work: (onProgress: (done: number, total: number) => void) => Effect.Effect<A, E>
): Effect.Effect<A, E> => {
  let ratio = 0
  const counting = work((done, total) => void (ratio = done / total))
  return step(report, label, counting, () => percentText(ratio))
}
