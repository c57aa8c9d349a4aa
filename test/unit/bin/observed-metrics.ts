/** A `Metrics` service that only keeps the registered observers, so that a test can read them by name. */
import { makeCounters, Metrics, type ObservedName } from "#core/telemetry/metrics.ts"
import { Effect } from "effect"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"

export const observedMetrics = () => {
  const readers = new Map<ObservedName, () => Iterable<Observation>>()
  const metrics = Metrics.of({
    counters: makeCounters(),
    record: {} as never,
    observe: (name, read) => Effect.sync(() => void readers.set(name, read))
  })
  return { metrics, observed: (name: ObservedName): ReadonlyArray<Observation> => [...readers.get(name)!()] }
}
