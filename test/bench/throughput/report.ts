/** The tables of `produce-consume`, and its figures for the JSON output. Every figure is a median over the rounds. */
import { exactMedian, type Figures, printTable, recordBytes, rounded } from "../benchmark.ts"
import { WORKING_TREE } from "./builds.ts"
import { type Plan } from "./cases.ts"
import {
  cpuMsPerMegabyte,
  cpuMsPerWireMegabyte,
  type Figure,
  mainThreadPercent,
  medianOf,
  megabytesPerSecond,
  type Sample,
  select,
  type Selection,
  type Step
} from "./measure.ts"

export const kafkaSide = (nodes: number): string => (nodes === 1 ? "Kafka, 1 node" : `Kafka, ${nodes} nodes`)

/** Each figure has a heading in the tables, and a number of decimal places. */
const FIGURES = {
  megabytesPerSecond: ["MB/s", 0, megabytesPerSecond],
  wireMegabytesPerSecond: ["wire MB/s", 0, ({ load }) => load.wireBytes / 1e6 / load.seconds],
  cpuMsPerMegabyte: ["CPU ms/MB", 2, cpuMsPerMegabyte],
  cpuMsPerWireMegabyte: ["CPU ms/wire MB", 2, cpuMsPerWireMegabyte],
  mainThreadPercent: ["main %", 0, mainThreadPercent],
  faultsPerWireMegabyte: ["faults/wire MB", 0, ({ pageFaults, load }) => (pageFaults * 1e6) / load.wireBytes],
  peakRssMiB: ["RSS MiB", 0, ({ peakRssMiB }) => peakRssMiB],
  bucketBytesPerWireByte: ["bucket/wire", 2, ({ bucketBytes = Number.NaN, load }) => bucketBytes / load.wireBytes],
  serverCores: ["server cores", 2, ({ cpuMs, load }) => cpuMs / 1_000 / load.seconds],
  clientCores: ["client cores", 2, ({ load }) => load.cpuSeconds / load.seconds],
  requestKiB: ["KiB/request", 0, ({ load }) => load.wireBytes / 1_024 / load.requests.count],
  requestMs: ["ms/request", 1, ({ load }) => load.requests.meanMs],
  requestsInFlight: ["in flight", 1, ({ load }) => load.requests.meanInFlight]
} as const satisfies Record<string, readonly [heading: string, digits: number, figure: Figure]>

type FigureName = keyof typeof FIGURES
type Column = readonly [heading: string, cell: (row: Selection) => string]

const LIMITS = ["serverCores", "clientCores", "requestKiB", "requestMs", "requestsInFlight"] as const

export const shown = (value: number, digits: number): string => (Number.isNaN(value) ? "" : value.toFixed(digits))

export function printComparison(samples: readonly Sample[], isShown: (row: Selection) => boolean): void {
  const ratio = (heading: string, figure: Figure): Column => [
    heading,
    (row) => shown(medianOf(samples, row, figure) / medianOf(samples, { ...row, side: kafkaSide(1) }, figure), 2)
  ]
  const rows = rowsOf(samples, ["produce", "consume"]).filter(isShown)
  print(samples, rows, [
    ...columnsOf(samples, ["megabytesPerSecond"]),
    rangeColumn(samples),
    ratio("x Kafka", megabytesPerSecond),
    ...columnsOf(samples, ["cpuMsPerMegabyte"]),
    ratio("x Kafka", cpuMsPerMegabyte),
    [
      "JVM JIT %",
      (row) => shown(medianOf(samples, row, ({ compilerMs, cpuMs }) => (100 * compilerMs) / cpuMs) || Number.NaN, 0)
    ],
    ...columnsOf(samples, ["faultsPerWireMegabyte", ...LIMITS])
  ])
}

export function printProduction(samples: readonly Sample[], steps: readonly Step[]): void {
  print(samples, rowsOf(samples, steps), columnsOf(samples, Object.keys(FIGURES) as FigureName[]))
}

function rowsOf(samples: readonly Sample[], steps: readonly Step[]): Selection[] {
  const ordered = steps.flatMap((step) => samples.filter((each) => each.step === step))
  return [...Map.groupBy(ordered, labelOf).values()].map((own) => own[0]!)
}

const labelOf = (row: Selection): string => `${row.case}, ${row.step}, ${row.side}`

const columnsOf = (samples: readonly Sample[], names: readonly FigureName[]): Column[] =>
  names.map((name) => {
    const [heading, digits, figure] = FIGURES[name]
    return [heading, (row) => shown(medianOf(samples, row, figure), digits)]
  })

const rangeColumn = (samples: readonly Sample[]): Column => [
  "range",
  (row) => {
    const rates = select(samples, row).map(megabytesPerSecond)
    return `${Math.min(...rates).toFixed(0)}-${Math.max(...rates).toFixed(0)}`
  }
]

function print(samples: readonly Sample[], rows: readonly Selection[], columns: readonly Column[]): void {
  const rounds = select(samples, rows[0]!).length
  console.log()
  printTable([
    [rounds === 1 ? "one round" : `medians of ${rounds} rounds`, ...columns.map(([heading]) => heading)],
    ...rows.map((row) => [labelOf(row), ...columns.map(([, cell]) => cell(row))])
  ])
}

/** Returns all figures under the labels of their rows. */
export function figuresOf(samples: readonly Sample[]): Figures {
  const rows = [...Map.groupBy(samples, labelOf)].map(([label, own]) => {
    const values = Object.entries(FIGURES).map(([name, [, , figure]]) => [name, exactMedian(own.map(figure))] as const)
    const measured = values.filter(([, value]) => !Number.isNaN(value))
    return [label, Object.fromEntries(measured.map(([name, value]) => [name, rounded(value)]))] as const
  })
  return Object.fromEntries(rows)
}

/** Returns the comparisons with Kafka under their released names, such as `produce-12-large-batches-1`. */
export function ratiosOf(samples: readonly Sample[], plan: Plan): Figures {
  const figures: Record<string, Figures> = {}
  for (const { name, partitions, batches } of plan.comparisons) {
    for (const nodes of plan.kafkaNodes) {
      for (const step of ["produce", "consume"] as const) {
        const rateOf = (side: string): number =>
          (medianOf(samples, { case: name, step, side }, megabytesPerSecond) * 1e6) / recordBytes
        const [kafka, meridian] = [rateOf(kafkaSide(nodes)), rateOf(WORKING_TREE)]
        if (Number.isNaN(kafka)) continue
        figures[`${step}-${partitions}-${batches}-${nodes}`] = {
          kafkaRecordsPerSecond: Math.round(kafka),
          meridianRecordsPerSecond: Math.round(meridian),
          ratio: rounded(meridian / kafka)
        }
      }
    }
  }
  return figures
}
