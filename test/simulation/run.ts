/**
 * `npm run simulate` runs seeds of scenarios, and reports the results. It exits with 0 on success, with 1 if a check
 * failed, and with 2 for an invalid command line.
 */
import { type ScenarioName } from "./faults/scenarios.ts"
import { runMutations } from "./mutations/run-mutations.ts"
import { BadArguments, parseArguments, type RunArguments, USAGE } from "./runner/arguments.ts"
import { commitText } from "./runner/commit.ts"
import { runPool } from "./runner/pool.ts"
import { failureText, reportOf, Totals } from "./runner/report.ts"
import { run } from "./simulation.ts"
import { SwarmTotals } from "./swarm/coverage.ts"

const PROGRESS_MS = 10_000

const main = async (args: ReadonlyArray<string>): Promise<number> => {
  let given: RunArguments | "help"
  try {
    given = parseArguments(args)
  } catch (error) {
    if (!(error instanceof BadArguments)) throw error
    process.stderr.write(`simulate: ${error.message}\n\n${USAGE}`)
    return 2
  }
  if (given === "help") {
    process.stdout.write(USAGE)
    return 0
  }
  if (given.mutations !== undefined) return await runMutations(given.mutations, given, given.jobs)
  return given.trace ? traceSeeds(given) : await runSeeds(given)
}

const runsOf = ({ seeds, from, scenarios }: RunArguments): ReadonlyArray<{ seed: number; scenario: ScenarioName }> =>
  Array.from({ length: seeds }, (_, index) => ({
    seed: from + index,
    scenario: scenarios[index % scenarios.length]!
  }))

/** Runs the seeds sequentially in this process, and prints their traces. */
const traceSeeds = (given: RunArguments): number => {
  let failed = 0
  for (const { seed, scenario } of runsOf(given)) {
    process.stdout.write(`# scenario ${scenario}, seed ${seed}, commit ${commitText()}\n`)
    const before = process.cpuUsage()
    const result = run({ seed, scenario, trace: "lines" })
    process.stdout.write(`${result.lines.join("\n")}\n`)
    const report = reportOf(result, process.cpuUsage(before).user / 1_000)
    process.stdout.write(`# ${JSON.stringify(report.counts)}\n`)
    if (report.failure === undefined) continue
    failed++
    process.stdout.write(`\n${failureText(report, commitText())}`)
  }
  return failed > 0 ? 1 : 0
}

const runSeeds = async (given: RunArguments): Promise<number> => {
  const totals = new Totals()
  const swarm = new SwarmTotals()
  const commit = commitText()
  const startedMs = performance.now()
  let toldMs = startedMs
  let failed = 0
  await runPool({
    runs: runsOf(given),
    jobs: given.jobs,
    onReport: (report) => {
      totals.add(report)
      if (report.swarm !== undefined) swarm.add(report.seed, report.swarm)
      if (report.failure !== undefined) {
        failed++
        process.stdout.write(`${failureText(report, commit)}\n`)
      }
      if (performance.now() - toldMs >= PROGRESS_MS) {
        toldMs = performance.now()
        process.stdout.write(`${progressText(totals, given.seeds, performance.now() - startedMs)}\n`)
      }
      return failed < given.failuresMax
    }
  })
  process.stdout.write(`${totals.table()}\n${progressText(totals, given.seeds, performance.now() - startedMs)}\n`)
  if (totals.workerDeaths > 0) process.stdout.write(`${totals.workerDeaths} agents were killed while they copied\n`)
  const paths = Array.from(totals.paths, ([path, count]) => `  ${path}: ${count}\n`).sort()
  if (paths.length > 0) process.stdout.write(`exercised paths:\n${paths.join("")}`)
  if (given.scenarios.includes("swarm")) process.stdout.write(swarm.text())
  if (failed > 0) process.stdout.write(`${failed} of ${totals.seeds} seeds failed\n`)
  return failed > 0 ? 1 : 0
}

const progressText = (totals: Totals, seeds: number, elapsedMs: number): string => {
  const { simulatedMs, cpuMs } = totals
  return (
    `${totals.seeds} of ${seeds} seeds in ${(elapsedMs / 1000).toFixed(1)} s, ` +
    `${((totals.seeds / elapsedMs) * 1000).toFixed(1)} a second; ${(simulatedMs / 60_000).toFixed(1)} simulated minutes, ` +
    `${(simulatedMs / cpuMs).toFixed(0)} per minute of a processor`
  )
}

process.exitCode = await main(process.argv.slice(2))
