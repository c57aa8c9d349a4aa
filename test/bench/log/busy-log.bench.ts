/**
 * Measures small writes and barriers on a busy log, with real agents in simulated time: npm run bench -- busy-log
 *
 * CockroachDB is a model (backends/emulation/latches.ts). The figures do not depend on the machine or its load.
 */
import { limits } from "#core/model/limits.ts"
import { type BusyLog, startBusyLog } from "../../simulation/workload/busy-log.ts"
import { type BenchmarkOptions, type Figures, median, printTable, quantile, rounded } from "../benchmark.ts"

const CASES: ReadonlyArray<BusyLog> = [
  { database: "postgres", agentsPerRegion: 1 },
  { database: "postgres", agentsPerRegion: 12 },
  { database: "cockroachdb", agentsPerRegion: 1 },
  { database: "cockroachdb", agentsPerRegion: 12 },
  { database: "cockroachdb", agentsPerRegion: 12, settings: { pipelineDepth: 1 } }
]
const BARRIER_PAUSE_MS = 200

export const run = ({ quick }: BenchmarkOptions): Figures => {
  const { formatUpgradeDelayMs } = limits
  Object.assign(limits, { formatUpgradeDelayMs: 0 })
  const figures: Record<string, Figures> = {}
  const rows = [["ms", "write p50", "write p99", "p50 from 65 ms", "p50 from 80 ms", "barrier p50"]]
  try {
    for (const each of CASES.filter(({ agentsPerRegion }) => !quick || agentsPerRegion === 1)) {
      const { script, writesMs, barriersMs } = startBusyLog({ ...each, barrierPauseMs: BARRIER_PAUSE_MS })
      script.run(quick ? 1_000 : 8_000)
      const [homeMs, nearMs, farMs] = writesMs.map(median) as [number, number, number]
      const measured = { homeMs, p99Ms: quantile(writesMs[0]!, 0.99), nearMs, farMs, barrierMs: median(barriersMs) }
      const name = `${each.database}, ${3 * each.agentsPerRegion} agents${each.settings === undefined ? "" : ", depth 1"}`
      figures[name] = measured
      rows.push([name, ...Object.values(measured).map((ms) => String(rounded(ms, 0)))])
    }
  } finally {
    Object.assign(limits, { formatUpgradeDelayMs })
  }
  printTable(rows)
  return figures
}
