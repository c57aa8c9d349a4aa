/** Runs vitest on some test files as one system test. It prints the counts, and names each test that fails. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { run } from "../peers/child-process.ts"
import { findSkips } from "../skips.mjs"
import { type Context } from "./system-test.ts"
import { repository } from "../support/repository.ts"

interface Report {
  readonly numPassedTests: number
  readonly numFailedTests: number
  readonly numPendingTests: number
  readonly testResults: ReadonlyArray<{
    readonly name: string
    readonly status: string
    readonly message: string
    readonly assertionResults: ReadonlyArray<{
      readonly fullName: string
      readonly status: string
      readonly failureMessages: readonly string[]
    }>
  }>
}

export interface VitestRun {
  /** The config file, relative to the repository's root. The default is the config for tests on real servers. */
  readonly config?: string
  /** Only files whose path contains one of these. */
  readonly files: readonly string[]
  readonly exclude?: readonly string[]
  /** Options for vitest's command line. */
  readonly flags?: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly deadlineMs: number
}

/** Runs the matching files. Throws with the names of the failed tests, or if no test ran. */
export async function runVitest(context: Context, options: VitestRun): Promise<void> {
  const report = join(context.dir, "report.json")
  const { config = "test/vitest.servers.config.ts", files, exclude = [], flags = [], env, deadlineMs } = options
  const args = [join(repository, "node_modules/vitest/vitest.mjs"), "run", "--config", config, ...files, ...flags]
  args.push(...exclude.map((file) => `--exclude=${file}`))
  args.push("--reporter=./test/runner/quiet-reporter.ts", "--reporter=json", `--outputFile=${report}`)
  const { code, stdout, stderr } = await run(process.execPath, args, {
    deadlineMs,
    cwd: repository,
    env,
    exitCodes: [0, 1]
  })
  const { numPassedTests, numFailedTests, numPendingTests, testResults } = JSON.parse(
    readFileSync(report, "utf8")
  ) as Report
  context.say(`${numPassedTests} passed, ${numFailedTests} failed, ${numPendingTests} skipped`)
  for (const skip of findSkips(stdout.toString())) context.say(`SKIP ${skip}`)
  const failures = testResults.flatMap((file) => {
    // Report a file that failed to load, because it has no failed tests.
    if (file.status === "failed" && file.assertionResults.length === 0) return [`${file.name}: ${file.message}`]
    return file.assertionResults
      .filter(({ status }) => status === "failed")
      .map(({ fullName, failureMessages }) => `${fullName}: ${failureMessages[0]?.split("\n")[0] ?? "failed"}`)
  })
  if (failures.length > 0) throw new Error(`${failures.length} failed:\n${failures.join("\n")}`)
  // An unhandled error fails the run, but belongs to no test.
  if (code !== 0) throw new Error(`vitest failed outside of any test:\n${stderr.slice(-2_000)}`)
  if (numPassedTests === 0) throw new Error("no test ran")
}
