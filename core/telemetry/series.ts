/**
 * Holds metrics whose series appear and disappear with topics and groups. Each scrape reads them from scratch, so old
 * series vanish. An OpenTelemetry instrument would keep the last value of each series forever, and supports at most
 * 2,000 series.
 */
import { type Observation, type ObservedSpec } from "./metrics/metric-spec.ts"

export interface SeriesRead {
  readonly spec: ObservedSpec
  readonly observations: ReadonlyArray<Observation>
}

export class Series {
  private readonly readers = new Map<ObservedSpec, Set<() => Iterable<Observation>>>()

  /** Returns a function that removes the reader. */
  observe(spec: ObservedSpec, read: () => Iterable<Observation>): () => void {
    const readers = this.readers.get(spec) ?? new Set()
    this.readers.set(spec, readers.add(read))
    return () => void readers.delete(read)
  }

  collect(): ReadonlyArray<SeriesRead> {
    return [...this.readers].map(([spec, readers]) => ({
      spec,
      observations: [...readers].flatMap((read) => [...read()])
    }))
  }
}
