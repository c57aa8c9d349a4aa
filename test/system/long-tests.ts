/** The tests that need no peer but take too long for `npm test`. */
import { scaled } from "../support/random-runs.ts"
import { type SystemTest } from "./system-test.ts"
import { runVitest, type VitestRun } from "./vitest-run.ts"

const config = "test/vitest.config.ts"
const testsDeadlineMs = 3_600_000

/**
 * The slow tests that CI omits to stay within its time limit. Tests in CI cover the normal operation of the same code.
 * Any other slow test, including a new one, runs in CI.
 */
const STABLE_FILES = [
  "contract/metadata-store/sqlite",
  "contract/object-store/cloud-faults",
  "contract/object-store/directory",
  "contract/object-store/http-threads",
  "contract/object-store/s3",
  "integration/mirror/forward",
  "integration/mirror/mirror",
  "integration/mirror/missed",
  "integration/mirror/offsets",
  "integration/mirror/rollback",
  "integration/mirror/runbook",
  "integration/operations/playground",
  "integration/operations/pools",
  "integration/security/security-rollback",
  "integration/operations/topology-change",
  "integration/operations/traces",
  "unit/bin/commands/buckets/check",
  "unit/bin/commands/scrub/scrub",
  "unit/bin/installation",
  "unit/bin/npm-signals",
  "unit/bin/process-end",
  "unit/object/s3/express-list"
].map((name) => `test/${name}.slow.test.ts`)

const slowTestsOf = (name: string, selection: Pick<VitestRun, "files" | "exclude" | "flags">): SystemTest => ({
  name,
  needs: [],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + 60_000,
  run: async (context) => await runVitest(context, { ...selection, config, env: {}, deadlineMs: testsDeadlineMs })
})

export const slowTests = slowTestsOf("slow tests: all but the simulations and those of stable code", {
  files: [".slow.test.ts"],
  exclude: [...STABLE_FILES, "test/simulation/**"]
})

export const slowSimulations = slowTestsOf("slow tests: simulations", {
  files: ["test/simulation/"],
  // In CI, these tests get only the CPU time that other tests leave.
  flags: ["--project=slow", "--maxWorkers=1", `--testTimeout=${scaled(900_000)}`]
})

export const slowTestsOfStableCode = slowTestsOf("slow tests: launcher, playground, adapters and other stable code", {
  files: STABLE_FILES
})

export const randomTests: SystemTest = {
  name: "random tests: ten times as many cases",
  needs: [],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + 60_000,
  run: async (context) =>
    await runVitest(context, {
      config,
      files: [
        "test/fuzz",
        "test/simulation/determinism",
        "test/simulation/swarm/seeds",
        "test/unit/protocol",
        "random-walk",
        "peer-apis",
        "validate-batch",
        "command-bytes",
        "archive/commands.slow",
        "checkpoint/checkpoint.slow",
        "index-flusher.slow",
        "run-table.slow",
        "sequenced-log-model"
      ],
      env: { MERIDIAN_TEST_SCALE: "10" },
      deadlineMs: testsDeadlineMs
    })
}
