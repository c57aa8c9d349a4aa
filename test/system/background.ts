/** Runs a system test in a second runner at a low priority, so that it uses the CPU time in which other tests wait. */
import assert from "node:assert/strict"
import { join } from "node:path"
import { execute } from "../release/execute.ts"
import { type SystemTest } from "./system-test.ts"

/** Starts a CI test, and returns a test that waits for its result. The test must use no ports or real time. */
export function startInBackground(test: SystemTest, logFile: string): SystemTest {
  const runner = [process.execPath, ...process.execArgv, join(import.meta.dirname, "run.ts")]
  const execution = execute(["nice", ...runner, "--ci", "--exact", test.name], logFile, test.deadlineMs)
  return {
    ...test,
    run: async ({ say }) => {
      const { exit, output } = await execution
      for (const line of output.trimEnd().split("\n")) say(line.trim())
      assert(exit === 0, `its runner ended with ${exit}, after the output above`)
    }
  }
}
