/**
 * `npm run test:release` runs all tests of a commit, and resumes where an earlier run has stopped (see README.md).
 * The exit code is 0 for a pass, 1 for a failure, and 2 if the run cannot start or continue.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync } from "node:fs"
import { availableParallelism } from "node:os"
import { join } from "node:path"
import { MUTATIONS } from "../simulation/mutations/mutations.ts"
import { parseArguments, type RunArguments } from "../simulation/runner/arguments.ts"
import { estimateMs, formatDuration } from "./estimate.ts"
import { execute } from "./execute.ts"
import { appendResult, readResults } from "./journal.ts"
import { releaseLimits } from "./limits.ts"
import { type Options, parseOptions, USAGE } from "./options.ts"
import { type Catalog, createPlan, remainingSteps } from "./plan.ts"
import { type Checkout, runSteps } from "./run-steps.ts"
import { LAUNCHER, titleOf } from "./step.ts"
import { summarize } from "./summary.ts"

/** The launcher starts this program in the root of the repository. */
const DIRECTORY = ".meridian/release"
const JOURNAL = join(DIRECTORY, "results.jsonl")

const readOutput = (command: string, ...args: readonly string[]): string =>
  execFileSync(command, args, { encoding: "utf8", timeout: releaseLimits.systemRunnerMs }).trimEnd()

const checkout: Checkout = {
  cores: availableParallelism(),
  readCleanCommit: () => {
    const changes = readOutput("git", "status", "--porcelain", "--untracked-files=normal")
    if (changes !== "")
      throw new Error(`results count only for a clean tree. Commit or undo these changes:\n${changes}`)
    return readOutput("git", "rev-parse", "HEAD")
  },
  execute: async ({ name, args, deadlineMs }) => {
    const stem = `${new Date().toISOString()} ${name}`.replaceAll(/\W+/g, "-").slice(0, 100)
    const logFile = join(DIRECTORY, `${stem}.log`)
    return { ...(await execute([process.execPath, ...args], logFile, deadlineMs)), logFile }
  },
  readResults: () => readResults(JOURNAL),
  appendResult: (result) => appendResult(JOURNAL, result)
}

const readCatalog = ({ scenario }: Options): Catalog => ({
  scenarioCount: (parseArguments([`--scenario=${scenario}`]) as RunArguments).scenarios.length,
  systemTests: JSON.parse(readOutput(process.execPath, LAUNCHER, "test:system", "--list-json")),
  mutations: MUTATIONS.map(({ name }) => name)
})

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2), process.env)
  if (options.help) {
    console.log(USAGE)
    return 0
  }
  const commit = checkout.readCleanCommit()
  const plan = createPlan(readCatalog(options), options, commit)
  if (options.list) {
    const results = checkout.readResults()
    const steps = remainingSteps(plan, results)
    for (const step of steps) console.log(titleOf(step))
    console.log(
      `${steps.length} steps remain, which take about ${formatDuration(estimateMs(steps, results, checkout.cores))}`
    )
    return 0
  }
  // The outage tests need nft, which is in /usr/sbin.
  process.env["PATH"] += ":/usr/sbin"
  mkdirSync(DIRECTORY, { recursive: true })
  console.log(`testing commit ${commit}; results and logs are in ${DIRECTORY}`)
  await runSteps(plan, checkout, console.log)
  const { hasPassed, text } = summarize(plan, checkout.readResults())
  console.log(`\n${text}`)
  return hasPassed ? 0 : 1
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(`test:release: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 2
}
