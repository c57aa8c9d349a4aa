/** The report of a run, as workers send it and as the runner prints it [pure]. */
import { CHECKS, type CheckName } from "../engine/check-failed.ts"
import { type ScenarioName } from "../faults/scenarios.ts"
import { type Counts, type RunResult } from "../simulation.ts"

export interface SeedReport {
  readonly seed: number
  readonly scenario: ScenarioName
  readonly failure: { readonly check: CheckName; readonly message: string; readonly facts: string } | undefined
  readonly simulatedMs: number
  readonly cpuMs: number
  readonly counts: Counts
  readonly swarm: RunResult["swarm"]
}

export const reportOf = (
  { seed, scenario, failure, simulatedMs, counts, swarm }: RunResult,
  cpuMs: number
): SeedReport => ({
  seed,
  scenario,
  failure:
    failure === undefined
      ? undefined
      : { check: failure.check, message: failure.message, facts: JSON.stringify(failure.facts) },
  simulatedMs,
  cpuMs,
  counts,
  swarm
})

/** Describes the failure, and how to reproduce it. */
export const failureText = ({ seed, scenario, failure, swarm }: SeedReport, commit: string): string =>
  failure === undefined
    ? ""
    : [
        `FAILED ${failure.check}: ${failure.message}`,
        `  the promise: ${CHECKS[failure.check]}`,
        `  the facts: ${failure.facts}`,
        ...(swarm?.violations.slice(1) ?? []).map(({ kind, facts }) => `  later: ${kind} ${facts}`),
        `  again: npm run simulate -- --scenario ${scenario} --from ${seed} --seeds 1 --trace   # commit ${commit}`,
        ""
      ].join("\n")

/** Sums the results of many runs, by scenario. */
export class Totals {
  readonly #byScenario = new Map<ScenarioName, ScenarioTotals>()
  seeds = 0
  /** The records that were acknowledged as duplicates, but were too old for their offsets to be known. */
  withoutOffset = 0
  workerDeaths = 0
  /** How often each path of transactions, placements and migrations has been exercised. */
  readonly paths = new Map<string, number>()
  simulatedMs = 0
  /** The CPU time of all workers together. */
  cpuMs = 0

  add(report: SeedReport): void {
    const { scenario, counts, simulatedMs, cpuMs, failure } = report
    this.seeds++
    this.simulatedMs += simulatedMs
    this.cpuMs += cpuMs
    const totals = this.#byScenario.get(scenario) ?? { ...NOTHING }
    this.#byScenario.set(scenario, totals)
    totals.seeds++
    if (failure !== undefined) totals.failed++
    totals.simulatedMs += simulatedMs
    totals.cpuMs += cpuMs
    totals.faults += counts.faults
    this.workerDeaths += counts.workerDeaths
    for (const [path, count] of Object.entries(counts.paths)) {
      this.paths.set(path, (this.paths.get(path) ?? 0) + count)
    }
    totals.rows += counts.rows
    totals.acknowledged += counts.acknowledged
    this.withoutOffset += counts.withoutOffset
    totals.recordsRead += counts.recordsRead
    totals.forScrub += counts.forScrub
    totals.recoveryMsMax = Math.max(totals.recoveryMsMax, counts.recoveryMs)
  }

  table(): string {
    const rows = [...this.#byScenario].map(([scenario, totals]) => [
      scenario,
      String(totals.seeds),
      String(totals.failed),
      (totals.simulatedMs / totals.cpuMs).toFixed(0),
      (totals.cpuMs / totals.seeds / 1000).toFixed(2),
      perSeed(totals.faults, totals),
      perSeed(totals.rows, totals),
      perSeed(totals.acknowledged, totals),
      perSeed(totals.recordsRead, totals),
      (totals.recoveryMsMax / 1000).toFixed(1),
      perSeed(totals.forScrub, totals)
    ])
    const all = [HEADINGS, ...rows]
    const widths = HEADINGS.map((_, column) => Math.max(...all.map((row) => row[column]!.length)))
    return all.map((row) => row.map((cell, column) => pad(cell, widths[column]!, column)).join("  ")).join("\n")
  }
}

interface ScenarioTotals {
  seeds: number
  failed: number
  simulatedMs: number
  cpuMs: number
  faults: number
  rows: number
  acknowledged: number
  recordsRead: number
  recoveryMsMax: number
  /** Missing copies that only a scrub would find. */
  forScrub: number
}

const NOTHING: ScenarioTotals = {
  seeds: 0,
  failed: 0,
  simulatedMs: 0,
  cpuMs: 0,
  faults: 0,
  rows: 0,
  acknowledged: 0,
  recordsRead: 0,
  recoveryMsMax: 0,
  forScrub: 0
}

const HEADINGS = [
  "scenario",
  "seeds",
  "failed",
  "x real time",
  "CPU s",
  "faults",
  "entries",
  "acked",
  "read",
  "recovery s",
  "for scrub"
]

const perSeed = (sum: number, { seeds }: ScenarioTotals): string => (sum / seeds).toFixed(1)

const pad = (cell: string, width: number, column: number): string =>
  column === 0 ? cell.padEnd(width) : cell.padStart(width)
