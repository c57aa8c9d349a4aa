/** Simulates one scenario and summarizes it. As a program, it takes a scenario as JSON and reports to its parent. */
import { writeFileSync } from "node:fs"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { logLimits } from "#core/log/limits.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { MiB } from "#core/model/byte-units.ts"
import { collectGarbage } from "../../support/collect-garbage.ts"
import { changeLimits } from "../../support/limits.ts"
import { type Size } from "./database.ts"
import { type Scenario } from "./scenarios.ts"
import { limitsOf, Simulation } from "./simulation.ts"
import { realCpuMeter } from "./thread.ts"
import { recordTimeline, type Snapshot } from "./timeline.ts"

export interface Outcome {
  readonly scenario: Scenario
  readonly timeline: ReadonlyArray<Snapshot>
  /** The rows in the database at the end. */
  readonly stored: Size
  /** The memory of one agent's log state, with the largest number of resident runs. */
  readonly logStateBytes: number
  /** The memory of an idle agent, its log state, and all of its caches and buffers when they are full. */
  readonly agentBytes: number
  readonly warnings: Readonly<Record<string, number>>
}

export type Message = { readonly seconds: number } | { readonly outcome: Outcome }

/** See "One agent" in docs/reference/measurements.md. */
const IDLE_AGENT_BYTES = 210 * MiB

const simulate = (scenario: Scenario, onProgress: (seconds: number) => void): Outcome => {
  changeLimits(limitsOf(scenario))
  const simulation = new Simulation(scenario, realCpuMeter)
  const timeline = recordTimeline(simulation, onProgress)
  const { database, settings, warnings } = simulation.cluster
  const missingRuns = Math.max(...timeline.map(({ residentRuns }) => residentRuns)) - simulation.log.state.residentRuns
  const logStateBytes = measureLogState(simulation) + missingRuns * logLimits.residentRunBytes
  const { requestBytesInFlight, fetchBytesInFlight, lateCopyBytes, cacheBytes, rewriteMemoryBytes } = settings
  const budgets = requestBytesInFlight + fetchBytesInFlight + lateCopyBytes + cacheBytes + rewriteMemoryBytes
  const agentBytes = IDLE_AGENT_BYTES + logStateBytes + budgets
  return {
    scenario,
    timeline,
    stored: database.stored(),
    logStateBytes,
    agentBytes,
    warnings: Object.fromEntries(warnings)
  }
}

/** Returns how much the process grows when it loads a second copy of the log state. */
const measureLogState = ({ log }: Simulation): number => {
  const chunks = encodeCheckpoint(log.state)
  const before = usedBytes()
  const copy = createLogState(0)
  restoreLogState(copy, chunks)
  const after = usedBytes()
  // Using both values after the measurement keeps them alive during it.
  return copy.seq > 0 && chunks.length > 0 ? Math.max(0, after - before) : 0
}

const usedBytes = (): number => {
  // The second collection completes the release of the buffers that the first one found.
  collectGarbage()
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

if (import.meta.main) {
  // The simulation never returns to the event loop, so it writes its messages synchronously.
  const send = (message: Message): void => writeFileSync(1, `${JSON.stringify(message)}\n`)
  send({ outcome: simulate(JSON.parse(process.argv[2]!) as Scenario, (seconds) => send({ seconds })) })
}
