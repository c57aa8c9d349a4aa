/** The tables of `produce-consume`, and its figures for the JSON output. Every figure is a median over the rounds. */
import { type Figures, printTable, rounded } from "../benchmark.ts"
import { cpuMsPerMegabyte, type Figure, medianOf, type Sample, type Selection } from "./measure.ts"
import { KAFKA } from "./sides.ts"

/** Each figure has a heading in the tables, and a number of decimal places. */
const FIGURES = {
  cpuMsPerMegabyte: ["CPU ms/MB", 2, cpuMsPerMegabyte],
  megabytesPerSecond: ["MB/s", 1, ({ megabytes, seconds }) => megabytes / seconds],
  mainThreadPercent: ["main %", 0, ({ mainThreadMs, cpuMs }) => (100 * mainThreadMs) / cpuMs],
  compilerMsPerMegabyte: ["JVM JIT", 2, ({ compilerMs, megabytes }) => compilerMs / megabytes],
  bucketMsPerMegabyte: ["S3 server", 2, ({ bucketMs, megabytes }) => bucketMs / megabytes],
  databaseMsPerMegabyte: ["PostgreSQL", 2, ({ databaseMs, megabytes }) => databaseMs / megabytes],
  clientMsPerMegabyte: ["clients", 2, ({ clientMs, megabytes }) => clientMs / megabytes],
  requestsPerMegabyte: ["requests/MB", 1, ({ requests, megabytes }) => requests / megabytes],
  faultsPerMegabyte: ["faults/MB", 0, ({ pageFaults, megabytes }) => pageFaults / megabytes]
} as const satisfies Record<string, readonly [heading: string, digits: number, figure: Figure]>

export const shown = (value: number, digits: number): string => (Number.isNaN(value) ? "" : value.toFixed(digits))

const labelOf = (row: Selection): string => `${row.case}, ${row.step}, ${row.side}`

const rowsOf = (samples: readonly Sample[]): Selection[] =>
  [...Map.groupBy(samples, labelOf).values()].map((own) => own[0]!).sort((a, b) => b.step.localeCompare(a.step))

export function printSamples(samples: readonly Sample[], rounds: number): void {
  const figures = Object.values(FIGURES)
  const cpuOf = (row: Selection): number => medianOf(samples, row, cpuMsPerMegabyte)
  console.log()
  printTable([
    [rounds === 1 ? "one round" : `medians of ${rounds} rounds`, "x Kafka", ...figures.map(([heading]) => heading)],
    ...rowsOf(samples).map((row) => [
      labelOf(row),
      shown(cpuOf(row) / cpuOf({ ...row, side: KAFKA }), 2),
      ...figures.map(([, digits, figure]) => shown(medianOf(samples, row, figure), digits))
    ])
  ])
}

/** Returns all figures under the labels of their rows. */
export const figuresOf = (samples: readonly Sample[]): Figures =>
  Object.fromEntries(
    rowsOf(samples).map((row) => [
      labelOf(row),
      Object.fromEntries(
        Object.entries(FIGURES).map(([name, [, , figure]]) => [name, rounded(medianOf(samples, row, figure))])
      )
    ])
  )
