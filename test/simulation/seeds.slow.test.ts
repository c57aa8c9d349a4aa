/**
 * Goal: the product keeps its promises under everything that the scenarios do to it.
 * Method: one seed of each scenario except the variants. MERIDIAN_TEST_SCALE=10 runs ten seeds of every scenario.
 * A failing seed prints the command that repeats it.
 */
import { assert, it } from "@effect/vitest"
import { scaled, testSeed } from "../support/random-runs.ts"
import { SCENARIO_NAMES, type ScenarioName } from "./faults/scenarios.ts"
import { commitText } from "./runner/commit.ts"
import { runPool } from "./runner/pool.ts"
import { failureText, Totals } from "./runner/report.ts"

/** A run at scale 1 omits these scenarios. Each comment lists what covers their features and checkers. */
const VARIANTS: ReadonlyArray<ScenarioName> = [
  "calm", // default
  "kills", // default
  "freezes", // takeover
  "cuts", // takeover
  "database", // pipeline
  "buckets", // relay
  "regions", // default, placements-outage
  "long", // storage-parallel
  "deletions", // storage-parallel
  "storage", // storage-parallel
  "erasure", // storage-parallel, integration/storage/erasure.slow.test.ts
  "storage-zones", // storage-parallel, zones
  "group-outages", // groups, database-outage/groups.slow.test.ts
  "transactions-storage", // snapshots
  "placements-storage", // placements, placements-restore
  "migration" // migration-switches
]
const SEEDS_PER_ROUND = scaled(1) * SCENARIO_NAMES.length
/** Random seeds can miss a path by chance, so further seeds follow until one exercises it. Every seed must pass. */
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
  const runs = Array.from({ length: ROUNDS_MAX * SEEDS_PER_ROUND }, (_, index) => ({
    seed: first + index,
    scenario: SCENARIO_NAMES[index % SCENARIO_NAMES.length]!
  }))
  const required = runs
    .slice(0, SEEDS_PER_ROUND)
    .filter(({ scenario }) => scaled(1) > 1 || !VARIANTS.includes(scenario))
  await runPool({
    runs: [...new Set([...required, ...runs])],
    jobs: JOBS,
    onReport: (report) => {
      totals.add(report)
      if (report.failure !== undefined) failures.push(failureText(report, commitText()))
      if (totals.seeds < required.length) return failures.length < FAILURES_MAX
      return failures.length === 0 && (unusedPaths().length > 0 || totals.withoutOffset <= totals.seeds)
    }
  })
  assert.deepEqual(failures, [], `${failures.join("\n")}\n${totals.table()}`)
  assert.deepEqual(unusedPaths(), [], "the scenarios no longer exercise these paths")
  assert.isAbove(totals.withoutOffset, totals.seeds, "old duplicates are among what comes again")
})
