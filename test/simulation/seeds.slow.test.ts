/**
 * Goal: the product keeps its promises under everything that the scenarios do to it.
 * Method: one seed of each scenario, in processes of their own; MERIDIAN_TEST_SCALE=10 takes ten. A failing seed says how it
 * is run again.
 */
import { assert, it } from "@effect/vitest"
import { scaled, testSeed } from "../support/random-runs.ts"
import { SCENARIO_NAMES } from "./faults/scenarios.ts"
import { commitText } from "./runner/commit.ts"
import { runPool } from "./runner/pool.ts"
import { failureText, Totals } from "./runner/report.ts"

const SEEDS_PER_ROUND = scaled(1) * SCENARIO_NAMES.length
/** One round of random seeds can miss a path by chance, so further seeds follow. Every seed must pass. */
const ROUNDS_MAX = 3
/** In CI, the system tests use the other core. */
const JOBS = 1
const FAILURES_MAX = 3
/** Nearly every seed of several scenarios exercises these. */
const PLACEMENT_PATHS = [
  "changes of a placement",
  "changes of meridian.inline",
  "inline commits",
  "segments at risk",
  "segments in a local set",
  "relayed PUTs",
  "rewrites to another bucket set",
  "rewrites within a local set",
  "transfers of pinned records within their region",
  "topics that have continued during an outage",
  "local offsets given up"
]
/** Nearly every seed of a migration exercises these. */
const MIGRATION_PATHS = [
  "migration: batches forwarded",
  "migration: batches fed",
  "migration: batches that the sequencer finds duplicate",
  "migration: rollbacks",
  "migration: promotions after a rollback",
  "source: duplicate"
]

it("simulated clusters keep every promise", { timeout: scaled(1_800_000) }, async () => {
  const first = testSeed()
  const totals = new Totals()
  const failures: Array<string> = []
  const unusedPaths = () => [...PLACEMENT_PATHS, ...MIGRATION_PATHS].filter((path) => !totals.paths.has(path))
  for (let round = 0; round < ROUNDS_MAX && unusedPaths().length > 0; round++) {
    await runPool({
      runs: Array.from({ length: SEEDS_PER_ROUND }, (_, index) => ({
        seed: first + round * SEEDS_PER_ROUND + index,
        scenario: SCENARIO_NAMES[index % SCENARIO_NAMES.length]!
      })),
      jobs: JOBS,
      onReport: (report) => {
        totals.add(report)
        if (report.failure !== undefined) failures.push(failureText(report, commitText()))
        return failures.length < FAILURES_MAX
      }
    })
    assert.deepEqual(failures, [], `${failures.join("\n")}\n${totals.table()}`)
  }
  assert.deepEqual(unusedPaths(), [], "the scenarios no longer exercise these paths")
  assert.isAbove(totals.withoutOffset, totals.seeds, "old duplicates are among what comes again")
})
