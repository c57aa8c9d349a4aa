/**
 * Goal: a seed is the whole run: the same seed gives the same trace, byte for byte, in this process or another, first or
 * after others. Without that, a failing seed could not be looked at.
 * Method: one seed runs three times: without a trace, with a trace, and in a process of its own. MERIDIAN_TEST_SCALE=30
 * checks every scenario.
 */
import { execFile } from "node:child_process"
import { fileURLToPath } from "node:url"
import { assert, describe, it } from "@effect/vitest"
import { scaled } from "../support/random-runs.ts"
import { SCENARIO_NAMES } from "./faults/scenarios.ts"
import { run } from "./simulation.ts"

const RUN = fileURLToPath(new URL("run.ts", import.meta.url))

/** The first is `default`: in `calm` nothing happens that could differ. */
const SCENARIOS = SCENARIO_NAMES.filter((name) => name !== "calm").slice(0, scaled(1))

const SEED = 11

const traceElsewhere = (seed: number, scenario: string): Promise<ReadonlyArray<string>> =>
  new Promise((resolve, reject) => {
    execFile(
      process.execPath,
      [RUN, "--scenario", scenario, "--seeds", "1", "--from", String(seed), "--trace"],
      { maxBuffer: 256 * 1024 * 1024, encoding: "utf8" },
      (error, stdout) => {
        if (error !== null) reject(error)
        else resolve(stdout.split("\n").filter((line) => line !== "" && !line.startsWith("#")))
      }
    )
  })

/** The first line that differs says more than two long texts. */
const assertSame = (first: ReadonlyArray<string>, second: ReadonlyArray<string>): void => {
  const at = first.findIndex((line, index) => line !== second[index])
  if (at >= 0) assert.strictEqual(second[at], first[at], `line ${at + 1} of the traces differs`)
  assert.strictEqual(second.length, first.length, "one trace goes on where the other ends")
}

describe("a seed is the whole run", () => {
  for (const scenario of SCENARIOS) {
    it(`${scenario}: has the same trace after another run and in another process, and tracing does not change it`, async () => {
      const silent = run({ seed: SEED, scenario, trace: "none" })
      const traced = run({ seed: SEED, scenario, trace: "lines" })
      assert.isAbove(traced.lines.length, 100, "the trace records what happened")
      assertSame(traced.lines, await traceElsewhere(SEED, scenario))
      assert.deepEqual(silent.counts, traced.counts)
      assert.strictEqual(silent.simulatedMs, traced.simulatedMs)
    })
  }
})
