/** The scenario for the rules that agents follow only on CockroachDB (core/log/entry-barriers.ts) [pure]. */
import { type Scenario } from "./scenario.ts"

export const ON_COCKROACHDB: Scenario = {
  doc: "scans and writes wait for each other, so barriers wait for an entry, while the sequencer hangs or is cut off",
  mix: { "database-fault": 3, "database-fails-agent": 1, kill: 2, freeze: 4, cut: 4, "reset-connections": 2 },
  faults: [2, 8],
  activeMs: [3_000, 8_000],
  clocks: "slightly-wrong",
  pace: 0.3,
  sequencerShare: 0.8,
  database: "cockroachdb",
  knobs: { formatUpgradeDelayMs: 0 },
  settings: { pipelineDepth: 8, flushIntervalMs: 0, putBudgetPerSecond: 0 }
}
