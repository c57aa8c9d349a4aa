/**
 * Remembers how long an agent's latest commits and segment writes took. The forecast of a promotion uses these times
 * (replication/mirror/throughput). A mirror's own writes count too, so the times exist before any client has moved.
 */
import { Context } from "effect"
import { produceLimits } from "./limits.ts"

/** An inline write consists of this step. The step that writes and commits a segment has the name of its placement. */
export const COMMIT_STEP = "commit"
/** The renewal of the agent's membership is a write to the database, which even an idle agent makes. */
export const RENEWAL_STEP = "renewal"

export interface TimeRange {
  readonly lowMs: number
  readonly highMs: number
}

/** A range omits this share of the times at each end. */
const OUTLIERS = 0.2

export class RecentWriteTimes {
  readonly #byStep = new Map<string, { readonly timesMs: Array<number>; count: number }>()

  add(step: string, tookMs: number): void {
    let recent = this.#byStep.get(step)
    if (recent === undefined) this.#byStep.set(step, (recent = { timesMs: [], count: 0 }))
    recent.timesMs[recent.count++ % produceLimits.writeTimesKept] = tookMs
  }

  /** Returns the usual times of each step that has run often enough. */
  ranges(): Readonly<Record<string, TimeRange>> {
    const known = [...this.#byStep].filter(([, { count }]) => count * OUTLIERS >= 1)
    return Object.fromEntries(
      known.map(([step, { timesMs }]) => {
        const sorted = timesMs.toSorted((left, right) => left - right)
        const omitted = Math.floor(sorted.length * OUTLIERS)
        return [step, { lowMs: sorted[omitted]!, highMs: sorted.at(-1 - omitted)! }]
      })
    )
  }
}

/** An agent's composition provides its own instance. Nothing reads the default instance. */
export const WriteTimes = Context.Reference<RecentWriteTimes>("meridian/core/produce/WriteTimes", {
  defaultValue: () => new RecentWriteTimes()
})
