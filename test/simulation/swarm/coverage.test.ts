/**
 * Goal: a run claims only the coverage that its seeds have observed.
 * Method: observations are recorded directly, and the report is read.
 */
import { assert, it } from "vitest"
import { Coverage, parseUncovered, SwarmTotals } from "./coverage.ts"

it("pairs two features of topics only if they have affected the same topic", () => {
  const coverage = new Coverage()
  coverage.observe("local", "logs")
  coverage.observe("transactions", "payments")
  coverage.observe("restore")
  assert.deepEqual(coverage.pairs(), ["local + restore", "transactions + restore"])
  coverage.observe("transactions", "logs")
  assert.include(coverage.pairs(), "local + transactions")
})

it("lists the pairs and commands that no seed has exercised, and those that none can", () => {
  const totals = new SwarmTotals()
  totals.add(1, { pairs: ["local + async"], used: ["mirror apply"], violations: [] })
  const text = totals.text()
  assert.match(text, /^swarm: 1 of \d+ pairs/)
  assert.match(text, /uncovered pairs:\n {2}local \+ inline, /)
  assert.include(text, "  mirror promote\n")
  assert.notInclude(text, "mirror apply")
  assert.match(text, /not simulated:[^]*playground/)
  const uncovered = [...parseUncovered(text)!]
  assert.includeMembers(uncovered, ["local + inline", "region-loss + restore", "mirror promote", "feed-advanced"])
  assert.notInclude(uncovered, "mirror apply")
  assert.isUndefined(parseUncovered(text.slice(0, 1_000)))
})
