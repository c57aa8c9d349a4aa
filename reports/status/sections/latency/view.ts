/** The time from reading a Produce request to responding, over the last few seconds [pure]. */
import { countText, plural } from "#core/model/text/formatting.ts"
import { type Column, type Content, NONE, UNKNOWN } from "../../cell.ts"
import { type Figure, inTerminal, note, onPage, type SectionView, table } from "../../view.ts"

export interface LatencyFields {
  readonly produceLatency: Latency & {
    /** The latency of each region's agents, including those of agent groups. */
    readonly regions: ReadonlyArray<RegionLatency>
    /** The number of agents that are not included, because they did not respond. */
    readonly agentsUnknown: number
  }
}

export interface Latency {
  /** Null if no agent has reported its latencies. */
  readonly requestsPerSecond: number | null
  /** The percentiles are up to 19 % too high. They are null if there was no request. */
  readonly p50Ms: number | null
  readonly p99Ms: number | null
}

interface RegionLatency extends Latency {
  readonly region: string
}

const LABEL = "produce latency"

export const section: SectionView<LatencyFields> = {
  title: "Produce latency by region",
  position: 90,
  view: ({ produceLatency: latency }) => {
    const { p50Ms, p99Ms, regions, agentsUnknown } = latency
    const unknown = agentsUnknown === 0 ? [] : [`unknown for ${plural(agentsUnknown, "agent")}`]
    const known = p50Ms === null ? [] : [`median ${p50Ms} ms, 99th percentile ${p99Ms} ms`]
    return [
      figureOf(latency),
      inTerminal(note(LABEL, ...known, ...unknown)),
      onPage(table(regions, { nameOf: ({ region }) => region, columns: COLUMNS })),
      onPage(note(undefined, ...unknown.map((text) => `The latency is ${text}.`)))
    ]
  }
}

const figureOf = ({ requestsPerSecond, p50Ms, p99Ms }: Latency): Figure => ({
  kind: "figure",
  label: "Produce latency",
  ...(p50Ms === null
    ? { value: NONE, unit: "", note: requestsPerSecond === null ? "unknown" : "no requests" }
    : { value: String(p50Ms), unit: "ms median", note: `p99 ${p99Ms} ms`, charted: p50Ms })
})

const percentileCell = ({ requestsPerSecond }: Latency, ms: number | null): Content => {
  if (requestsPerSecond === null) return UNKNOWN
  return ms === null ? NONE : `${ms} ms`
}

const COLUMNS: ReadonlyArray<Column<RegionLatency>> = [
  { head: "region", kind: "name", cell: ({ region }) => region },
  {
    head: "requests",
    kind: "number",
    isOptional: true,
    cell: ({ requestsPerSecond: rate }) => (rate === null ? UNKNOWN : `${countText(rate)}/s`)
  },
  { head: "median", kind: "number", cell: (row) => percentileCell(row, row.p50Ms) },
  { head: "99th percentile", kind: "number", cell: (row) => percentileCell(row, row.p99Ms) }
]
