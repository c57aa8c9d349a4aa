/** A process that runs seeds for the runner. It receives one seed at a time, and responds with the seed's report. */
import { run } from "../simulation.ts"
import { type ScenarioName } from "../faults/scenarios.ts"
import { reportOf } from "./report.ts"

export interface Job {
  readonly seed: number
  readonly scenario: ScenarioName
}

// Errors are frequent in a simulation, and capturing their stacks is expensive. A run with --trace keeps them.
Error.stackTraceLimit = 0

process.on("message", ({ seed, scenario }: Job) => {
  const before = process.cpuUsage()
  const result = run({ seed, scenario, trace: "none" })
  const { user, system } = process.cpuUsage(before)
  process.send?.(reportOf(result, (user + system) / 1_000))
})
process.on("disconnect", () => process.exit())
