/**
 * `npm run test:release` tests a commit before a release (see README.md).
 * The exit code is 0 for a pass, 1 for a failure, and 2 if the run cannot start or continue.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { execute } from "./execute.ts"
import { parseOptions, USAGE } from "./options.ts"
import { createPlan } from "./plan.ts"
import { type Checkout, runPlan } from "./run-plan.ts"

/** The launcher starts this program in the root of the repository. */
const DIRECTORY = ".meridian/release"
const GIT_DEADLINE_MS = 60_000

const git = (...args: readonly string[]): string =>
  execFileSync("git", args, { encoding: "utf8", timeout: GIT_DEADLINE_MS }).trimEnd()

const checkout: Checkout = {
  readCleanCommit: () => {
    const changes = git("status", "--porcelain", "--untracked-files=normal")
    if (changes !== "")
      throw new Error(`results count only for a clean tree. Commit or undo these changes:\n${changes}`)
    return git("rev-parse", "HEAD")
  },
  execute: async ({ name, command }, deadlineMs) => {
    const stem = `${new Date().toISOString()} ${name}`.replaceAll(/\W+/g, "-").slice(0, 100)
    const logFile = join(DIRECTORY, `${stem}.log`)
    return { ...(await execute(command, logFile, deadlineMs)), logFile }
  },
  nowMs: () => performance.now(),
  print: console.log
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2), process.env)
  if (options.help) {
    console.log(USAGE)
    return 0
  }
  const commit = options.list ? git("rev-parse", "HEAD") : checkout.readCleanCommit()
  const plan = createPlan(options, commit, new Date().toISOString().slice(0, 10))
  if (options.list) {
    for (const { name } of plan.steps) console.log(name)
    return 0
  }
  // The outage tests need nft, which is in /usr/sbin.
  process.env["PATH"] += ":/usr/sbin"
  mkdirSync(DIRECTORY, { recursive: true })
  console.log(`testing commit ${commit}; the log of each step is in ${DIRECTORY}`)
  return (await runPlan(plan, commit, checkout)) ? 0 : 1
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(`test:release: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 2
}
