/**
 * Goal: the product keeps its promises where features, mistakes and disasters meet.
 * Method: fixed seeds. Most of them draw the features with which `swarm` has found a fault.
 */
import { assert, expect, it } from "vitest"
import { scaled } from "../../support/random-runs.ts"
import { commitText } from "../runner/commit.ts"
import { runPool } from "../runner/pool.ts"
import { failureText, type SeedReport } from "../runner/report.ts"
import { drawFeatures } from "./plan.ts"
import { FEATURE_NAMES } from "./registry.ts"

const SEEDS = [1020, 1033, 2011, 480131, 541029, 541111]
/** These seeds run only if MERIDIAN_TEST_SCALE is above 1. */
const FURTHER_SEEDS = [1005, 2058, 2100, 3005, 4126, 4149, 5086, 66624991, 445463798]
const RUNS = [...SEEDS, ...(scaled(1) > 1 ? FURTHER_SEEDS : [])].map((seed) => ({ seed, scenario: "swarm" as const }))
const PAIRS = ["forward + promote", "mirror + region-loss", "local + transactions", "transactions + move"]

it("the default seeds together draw every feature", () => {
  const drawn = SEEDS.flatMap((seed) => [...drawFeatures(seed)])
  assert.includeMembers(drawn, [...FEATURE_NAMES])
})

it("seeds of swarm combine features and keep every promise", { timeout: 1_800_000 }, async () => {
  const reports: Array<SeedReport> = []
  await runPool({ runs: RUNS, jobs: 1, onReport: (report) => reports.push(report) > 0 })
  for (const report of reports) {
    expect.soft(report.failure, failureText(report, commitText())).toBeUndefined()
    assert.isAbove(report.counts.recordsRead, 0)
  }
  const exercised = reports.flatMap(({ swarm }) => swarm!.pairs)
  assert.includeMembers(exercised, PAIRS)
})
