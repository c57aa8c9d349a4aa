/**
 * The performance targets that this benchmark can check. Each is a ratio within one run, and a median over the cases.
 */
import { exactMedian, type Figures, printTable, rounded } from "../benchmark.ts"
import { WORKING_TREE } from "./builds.ts"
import { type Case, type Plan } from "./cases.ts"
import {
  cpuMsPerMegabyte,
  type Figure,
  mainThreadPercent,
  medianOf,
  megabytesPerSecond,
  type Sample,
  type Selection,
  type Step
} from "./measure.ts"
import { kafkaSide, shown } from "./report.ts"

interface Target {
  readonly name: string
  readonly bound: readonly ["at least" | "at most", number]
  readonly cases: readonly Case[]
  readonly step: Step
  readonly figure: Figure
  /**
   * Selects the baseline row, whose figure divides the working tree's. Without it, the bound applies to the figure
   * itself.
   */
  readonly beside?: (row: Selection) => Selection
}

const PRODUCTION_STEPS = ["produce", "consume-cold", "consume-warm"] as const

const onSide = (side: string) => (row: Selection) => ({ ...row, side })
const inPlaintext = (row: Selection): Selection => ({ ...row, case: row.case.replace("production", "plaintext") })

function targetsOf({ comparisons, productions }: Plan): Target[] {
  const rate = { cases: comparisons, figure: megabytesPerSecond, beside: onSide(kafkaSide(1)) }
  const large = comparisons.filter(({ batches }) => batches === "large-batches")
  const cpu = { ...rate, cases: large, figure: cpuMsPerMegabyte }
  const inProduction = (target: Omit<Target, "cases" | "step">): Target[] =>
    PRODUCTION_STEPS.map((step) => ({ ...target, step, cases: productions.filter(({ hasTls }) => hasTls) }))
  return [
    { ...rate, step: "produce", name: "MB/s beside one Kafka node", bound: ["at least", 1] },
    { ...rate, step: "consume", name: "MB/s beside one Kafka node", bound: ["at least", 1] },
    {
      ...rate,
      step: "produce",
      name: "MB/s beside three Kafka nodes",
      bound: ["at least", 3],
      beside: onSide(kafkaSide(3))
    },
    { ...cpu, step: "produce", name: "CPU per MB beside Kafka, large batches", bound: ["at most", 1.3] },
    { ...cpu, step: "consume", name: "CPU per MB beside Kafka, large batches", bound: ["at most", 2.5] },
    ...inProduction({
      name: "TLS MB/s beside plaintext",
      bound: ["at least", 0.85],
      figure: megabytesPerSecond,
      beside: inPlaintext
    }),
    ...inProduction({ name: "production CPU on the main thread, %", bound: ["at most", 20], figure: mainThreadPercent })
  ]
}

/** Prints the targets for which the run has samples, and counts the others. */
export function printTargets(samples: readonly Sample[], plan: Plan): Figures {
  const all = targetsOf(plan).map((target) => ({ ...target, value: valueOf(samples, target) }))
  const measured = all.filter(({ value }) => !Number.isNaN(value))
  const rows = measured.map(({ name, step, bound: [relation, limit], value }) => {
    const isMet = relation === "at least" ? value >= limit : value <= limit
    return [`${name}: ${step}`, `${relation} ${limit}`, shown(value, 2), isMet ? "met" : "MISSED"]
  })
  console.log()
  if (rows.length > 0) printTable([["medians over the cases", "target", "measured", ""], ...rows])
  const others = [...new Set(all.filter((each) => !measured.includes(each)).map(({ name }) => name))]
  if (others.length > 0) console.log(`  Not measured in this run: ${others.join("; ")}.`)
  console.log("  The benchmarks `merge`, `latency` and `memory` check the other targets.")
  return Object.fromEntries(measured.map(({ name, step, value }) => [`${name}: ${step}`, rounded(value)]))
}

function valueOf(samples: readonly Sample[], { cases, step, figure, beside }: Target): number {
  const values = cases
    .map(({ name }) => {
      const row = { case: name, step, side: WORKING_TREE }
      return medianOf(samples, row, figure) / (beside === undefined ? 1 : medianOf(samples, beside(row), figure))
    })
    .filter((value) => !Number.isNaN(value))
  return exactMedian(values)
}
