/** Runs `meridian drill` as users do (test/drill): a region is taken down, and every claim in the report is checked. */
import { runVitest } from "../vitest-run.ts"
import { type SystemTest } from "../system-test.ts"

const testsDeadlineMs = 400_000

/** `suite` is the title of a `describe` block in test/drill/drill.test.ts. */
const drillTest = (name: string, suite: string): SystemTest => ({
  name,
  needs: ["meridian"],
  runsTestFiles: true,
  deadlineMs: testsDeadlineMs + 60_000,
  run: async (context) =>
    await runVitest(context, {
      files: ["test/drill"],
      flags: [`--testNamePattern=${suite}`],
      env: {},
      deadlineMs: testsDeadlineMs
    })
})

export const drill = drillTest("drill: a region is taken away, and nothing is lost", "a drill on its own playground")

export const drillOnRunningCluster = drillTest(
  "drill: a running cluster gets its region back, even if the drill is interrupted",
  "a drill on a running playground"
)
