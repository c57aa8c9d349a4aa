/** Runs system tests in a second runner, so that they use the CPU time in which other tests wait. */
import assert from "node:assert/strict"
import { join } from "node:path"
import { execute } from "../release/execute.ts"
import { type SystemTest } from "./system-test.ts"

/** In addition to a test's own deadline, its runner gets this time to start and to clean up. */
const RUNNER_MS = 600_000

/** Tests that run one at a time, beside the tests of the main runner. */
export interface BackgroundQueue {
  readonly tests: readonly SystemTest[]
  /** The queue starts when the main runner reaches this test. */
  readonly startsWith: SystemTest
  /** A positive value leaves the queue little CPU time, so its tests must not depend on real time. */
  readonly niceness: number
}

/** Starts the queue. For each of its tests, it returns a test that waits for the result. */
export function startQueue({ tests, niceness }: BackgroundQueue, logDirectory: string): SystemTest[] {
  const runner = [process.execPath, ...process.execArgv, join(import.meta.dirname, "run.ts")]
  let previous: Promise<unknown> = Promise.resolve()
  return tests.map((test) => {
    const command = ["nice", "-n", String(niceness), ...runner, "--ci", "--exact", test.name]
    const logFile = join(logDirectory, `${test.name.replaceAll(/\W+/g, "-")}.log`)
    const deadlineMs = test.deadlineMs + RUNNER_MS
    const execution = previous.then(() => execute(command, logFile, deadlineMs))
    previous = execution
    return {
      ...test,
      deadlineMs,
      run: async ({ say }) => {
        const { exit, output } = await execution
        for (const line of output.trimEnd().split("\n")) say(line.trim())
        assert(exit === 0, `its runner ended with ${exit}, after the output above`)
      }
    }
  })
}
