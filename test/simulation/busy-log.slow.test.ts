/**
 * Goal: on a busy log, a small write takes little longer than one commit of the database and the trip to the sequencer.
 * That also holds on CockroachDB, with any number of agents, and its barriers keep their promises.
 * Method: real agents in simulated time (workload/busy-log.ts).
 */
import { assert, describe, it } from "@effect/vitest"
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

describe("on CockroachDB", () => {
  const SMALL: BusyLog = { database: "cockroachdb", agentsPerRegion: 2 }

  onBusyLog(
    "writes are as fast with 18 agents, whose clients request latest offsets all the time",
    { ...SMALL, agentsPerRegion: 6, barrierPauseMs: 100 },
    checkWritesFor(3_000)
  )

  // The short TTL gives these agents the load of 60.
  onBusyLog(
    "renewals do not queue behind the reads of the agents' table",
    { ...SMALL, agentsPerRegion: 6, settings: { membershipTtlMs: 900 } },
    ({ script, renewalsMs }) => {
      script.run(3_000)
      assert.isAtMost(quantile(renewalsMs, 0.5), 150)
    }
  )

  onBusyLog("an agent that reaches only the sequencer completes no barrier", SMALL, ({ script }) => {
    const { process, running, name } = script.cluster.agents.at(-1)!
    script.faults.begin({ kind: "database-fault", fault: "refused", chance: 1, caller: name })
    assert.isFalse(script.complete(process!, Effect.isSuccess(running!.log.barrier)))
  })

  onBusyLog("a barrier completes although no agent can append", SMALL, ({ script }) => {
    const { process, running } = script.cluster.agents.at(-1)!
    script.faults.begin({ kind: "database-fault", fault: "lost", chance: 1, operations: ["append"] })
    const startedAtMs = script.world.nowMs
    script.complete(process!, running!.log.barrier)
    assert.isAtMost(script.world.nowMs - startedAtMs, logLimits.entryBarrierWaitMs + 300)
  })

  onBusyLog("an agent that gets heartbeats, but no rows from its relay, reads them", SMALL, ({ script }) => {
    const { agents } = script.cluster
    const [relay, cutOff] = [agents.at(-2)!, agents.at(-1)!]
    script.faults.begin({
      kind: "cut",
      from: { place: relay.name },
      to: { place: cutOff.name },
      ways: "both",
      resetShare: 0
    })
    script.run(500)
    const { seq } = agents[0]!.running!.log.state
    script.run(700)
    assert.isAtLeast(cutOff.running!.log.state.seq, seq)
  })

  onBusyLog("barriers append no entries once the clients have stopped writing", SMALL, ({ script, producers }) => {
    const { state } = script.cluster.agents[0]!.running!.log
    for (const process of producers) process.kill()
    script.run(logLimits.logBusyMs + 10_000)
    const { seq } = state
    script.run(5_000)
    assert.isAtMost(state.seq - seq, 1)
  })
})
