/**
 * Goal: on a busy log, a small write takes little longer than one commit of the database and the trip to the sequencer.
 * On CockroachDB, it also waits for the previous commit, but not for the agents' scans.
 * Method: real agents in simulated time (workload/busy-log.ts).
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { quantile } from "../bench/benchmark.ts"
import { withLimits } from "../support/limits.ts"
import { REGIONS } from "./cluster/regions.ts"
import { type BusyLog, type RunningBusyLog, startBusyLog } from "./workload/busy-log.ts"

const MEDIANS_MS_MAX = [85, 155, 175]

const onBusyLog = (name: string, options: BusyLog, check: (log: RunningBusyLog) => void): void =>
  it.effect(
    name,
    () => Effect.map(withLimits({ formatUpgradeDelayMs: 0 }), () => check(startBusyLog(options))),
    300_000
  )

const checkWritesFor =
  (measuredMs: number) =>
  ({ script, writesMs }: RunningBusyLog): void => {
    const { state } = script.cluster.agents[0]!.running!.log
    const seqBefore = state.seq
    script.run(measuredMs)
    for (const [index, ofRegion] of writesMs.entries()) {
      const medianMs = quantile(ofRegion, 0.5)
      assert.isAtMost(medianMs, MEDIANS_MS_MAX[index]!, REGIONS[index])
      assert.isAtMost(quantile(ofRegion, 0.99), 1.3 * medianMs, REGIONS[index])
    }
    assert.isAtMost(state.seq - seqBefore, measuredMs / logLimits.pipelineIntervalMs + logLimits.pipelineBurstRows)
  }

onBusyLog(
  "small writes on a busy log have a median of 85, 155 and 175 ms at most, and a p99 within 1.3 times that",
  { agentsPerRegion: 1 },
  checkWritesFor(12_000)
)

onBusyLog(
  "on CockroachDB, a write with one entry in flight takes less than two commits, however often the agents scan the log",
  { database: "cockroachdb", agentsPerRegion: 3, barrierPauseMs: 100, settings: { pipelineDepth: 1 } },
  ({ script, writesMs }) => {
    script.run(3_000)
    assert.isAtMost(quantile(writesMs[0]!, 0.5), 130)
  }
)
