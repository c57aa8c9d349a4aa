/**
 * Runs tiny scenarios of the benchmark `scale`, to check that it still works and that its verdict can fail. The real
 * code is charged no CPU time here, so the results do not depend on the machine.
 */
import { assert, describe, it } from "@effect/vitest"
import { COMMIT_COSTS } from "../../bench/scale/costs.ts"
import { type Scenario, TINY } from "../../bench/scale/scenarios.ts"
import { limitsOf, Simulation } from "../../bench/scale/simulation.ts"
import { recordTimeline } from "../../bench/scale/timeline.ts"
import { judge, phasesOf } from "../../bench/scale/verdict.ts"
import { changeLimits } from "../../support/limits.ts"

const simulate = (changes: Partial<Scenario>, hiddenPagesKeptMs = 1_000) => {
  const scenario = { ...TINY, partitions: 100, seconds: 48, settleSeconds: 24, ...changes }
  const restore = changeLimits({ ...limitsOf(scenario), hiddenPagesKeptMs })
  try {
    const timeline = recordTimeline(new Simulation(scenario, () => 0), () => {})
    return { timeline, verdict: judge(phasesOf(scenario, timeline).at(-1)!.snapshots, scenario.judged) }
  } finally {
    restore()
  }
}

describe("the scale benchmark", () => {
  it("finds that a small cluster keeps up, with work in every background stage", () => {
    const { backlogs, wall } = simulate({}).verdict
    assert.isUndefined(wall)
    for (const stage of ["resident runs", "first merge", "second merge", "hidden pages", "garbage"] as const) {
      assert.isAbove(backlogs[stage].peakSeconds, 0.5, stage)
    }
  })

  it("reports the backlog of a stage that has stopped", () => {
    const { wall } = simulate({ seconds: 28, settleSeconds: 12, judged: ["first merge", "hidden pages"] }, 1e9).verdict
    assert.strictEqual(wall, "no thread is saturated (growing: hidden pages)")
  })

  it("stops early, and names the saturated thread, if the agents cannot take the load", () => {
    const { timeline, verdict } = simulate({ agents: 3, bytesPerSecond: 10e9 })
    assert.isBelow(timeline.at(-1)!.seconds, 24)
    assert.match(verdict.wall!, /another agent's thread, mostly producing.*growing: producers/)
  })

  it("charges the sequencer the measured cost of each commit", () => {
    const { verdict, timeline } = simulate({ seconds: 8, settleSeconds: 0, judged: [], hasMeasuredCommits: true })
    const { segmentMicros } = COMMIT_COSTS.sequencer
    const expected = (timeline.at(-1)!.counters.segments * segmentMicros) / 8e6
    assert.isAbove(verdict.sequencer.byActivity.sequencing, expected)
  })

  it("reports the stall of the producers while the database fails over", () => {
    const { verdict } = simulate({ seconds: 20, settleSeconds: 0, lossAtSeconds: 2, judged: [] })
    assert.match(verdict.wall!, /a stall of 1[1-4]\.\d s/)
    assert.isAbove(verdict.sequencer.byActivity.sequencing, 0, "an agent in another region has taken over")
  })
})
