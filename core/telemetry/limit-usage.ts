/**
 * Collects how much of each limit in capacity-limits.ts an agent uses.
 *
 * A component registers a function that returns its current usage. The agent calls all of these functions once per
 * second, so that the status and the metrics only read stored numbers. A limit that has no reading is left out, and is
 * shown as unknown instead of 0.
 */
import { Context, Effect, type Scope } from "effect"
import { CAPACITY_LIMITS, type LimitName } from "./capacity-limits.ts"

/** Returns the used part of a limit, where 1 is the whole limit, or undefined if it is unknown. It must be quick. */
type ReadUsage = () => number | undefined

/** The number of samples in an average. */
const SAMPLES_AVERAGED = 60
/** A limit is saturated once `from` of these samples have had this usage, until fewer than `until` of them have it. */
const SATURATION = { usage: 0.9, from: 45, until: 30 }

export class LimitUsages {
  /** The limits that keep slowing clients. */
  readonly saturated = new Set<LimitName>()
  readonly #tracked = new Map<LimitName, { readonly read: ReadUsage; readonly samples: Array<number> }>()

  /** Returns a function that ends the tracking. */
  track(name: LimitName, read: ReadUsage): () => void {
    this.#tracked.set(name, { read, samples: [] })
    return () => void this.#tracked.delete(name)
  }

  sample(isSequencer: boolean): void {
    for (const [name, { read, samples }] of this.#tracked) {
      const { scope, slowsClients = false, isAveraged = slowsClients } = CAPACITY_LIMITS[name]
      const usage = scope === "agent" || isSequencer ? read() : undefined
      if (usage === undefined || !Number.isFinite(usage)) samples.length = 0
      else if (samples.push(usage) > (isAveraged ? SAMPLES_AVERAGED : 1)) samples.shift()
      const reached = slowsClients ? samples.filter((each) => each >= SATURATION.usage).length : 0
      if (reached >= SATURATION.from) this.saturated.add(name)
      else if (reached < SATURATION.until) this.saturated.delete(name)
    }
  }

  /** Returns the known usages by name. */
  ratios(): Readonly<Record<string, number>> {
    const known = [...this.#tracked].filter(([, { samples }]) => samples.length > 0)
    return Object.fromEntries(known.map(([name, { samples }]) => [name, roundedMeanOf(samples)]))
  }
}

const roundedMeanOf = (samples: ReadonlyArray<number>): number =>
  Math.round((1_000 * samples.reduce((sum, each) => sum + each, 0)) / samples.length) / 1_000

/** An agent's composition provides its own instance. Nothing samples the default instance. */
export const LimitUsage = Context.Reference<LimitUsages>("meridian/core/telemetry/LimitUsage", {
  defaultValue: () => new LimitUsages()
})

/** Reports the usage of a limit until the scope closes. */
export const trackLimit = Effect.fnUntraced(function* (
  name: LimitName,
  read: ReadUsage
): Effect.fn.Return<void, never, Scope.Scope> {
  const usages = yield* LimitUsage
  yield* Effect.acquireRelease(
    Effect.sync(() => usages.track(name, read)),
    (stop) => Effect.sync(stop)
  )
})
