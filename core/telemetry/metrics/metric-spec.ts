/** Definitions of metrics, for the tables in metrics.ts [pure]. */
import { type Attributes } from "@opentelemetry/api"
import { Record } from "effect"

export interface MetricSpec {
  readonly name: string
  /** A UCUM unit, as OpenTelemetry requires. */
  readonly unit: string
  readonly doc: string
}

export interface ObservedSpec extends MetricSpec {
  readonly kind: "counter" | "gauge"
  readonly attributes: ReadonlyArray<string>
}

export interface HistogramSpec extends MetricSpec {
  readonly boundaries: ReadonlyArray<number>
  readonly attributes: ReadonlyArray<string>
}

/**
 * Returns the histograms to export. A duration is exported in seconds, as Prometheus expects, and also under its older
 * name in milliseconds. Recorded values are multiplied by `perValue`.
 */
export const shownAs = (spec: HistogramSpec): ReadonlyArray<HistogramSpec & { readonly perValue: number }> => {
  if (spec.unit !== "ms") return [{ ...spec, perValue: 1 }]
  const name = spec.name.replace(/_ms$/, "_seconds")
  const boundaries = spec.boundaries.map((boundary) => boundary / 1_000)
  return [
    { ...spec, name, unit: "s", boundaries, perValue: 1 / 1_000 },
    { ...spec, doc: `The older name of ${name}, in milliseconds.`, perValue: 1 }
  ]
}

export const spec = (name: string, unit: string, doc: string): MetricSpec => ({ name, unit, doc })

type Unnamed = Omit<ObservedSpec, "name">

/** Gives each metric of a table its key as its name. */
export const named = <Name extends string>(table: Readonly<Record<Name, Unnamed>>): Record<Name, ObservedSpec> =>
  Record.map(table, (metric, name) => ({ ...metric, name }))

const observed =
  (kind: ObservedSpec["kind"]) =>
  (unit: string, doc: string, ...attributes: ReadonlyArray<string>): Unnamed => ({ kind, unit, doc, attributes })

export const counter = observed("counter")
export const gauge = observed("gauge")

export const histogram = (
  name: string,
  unit: string,
  doc: string,
  boundaries: ReadonlyArray<number>,
  ...attributes: ReadonlyArray<string>
): HistogramSpec => ({ name, unit, doc, boundaries, attributes })

export interface Observation {
  readonly value: number
  readonly attributes?: Attributes
}

/** Makes one observation for each value of a label, as in `byLabel("mode", { user: 3, system: 1 })`. */
export const byLabel = (label: string, values: Readonly<Record<string, number>>): ReadonlyArray<Observation> =>
  Object.entries(values).map(([name, value]) => ({ value, attributes: { [label]: name } }))

export interface SeriesRead {
  readonly spec: ObservedSpec
  readonly observations: ReadonlyArray<Observation>
}

/**
 * Holds metrics whose series appear and disappear with topics and groups. Each scrape reads them from scratch, so old
 * series vanish. An OpenTelemetry instrument would keep the last value of each series forever, and supports at most
 * 2,000 series.
 */
export class Series {
  private readonly readers = new Map<ObservedSpec, Set<() => Iterable<Observation>>>()

  /** Returns a function that removes the reader. */
  observe(spec: ObservedSpec, read: () => Iterable<Observation>): () => void {
    const readers = this.readers.getOrInsert(spec, new Set()).add(read)
    return () => void readers.delete(read)
  }

  collect(): ReadonlyArray<SeriesRead> {
    return [...this.readers].map(([spec, readers]) => ({
      spec,
      observations: [...readers].flatMap((read) => [...read()])
    }))
  }
}
