/**
 * The compatibility suite runs real clients against any cluster: `npm run test:compat -- [OPTIONS]`.
 *
 *   --bootstrap HOST:PORT[,…]  the cluster to test, once per region; by default, a three-region cluster is started
 *   --against kafka            start a three-node Apache Kafka cluster instead
 *   --only PATTERN             run the scenarios whose "client: name" matches this regular expression
 *   --jobs N                   the number of scenarios that run at the same time (3)
 *   --list                     list the scenarios, and report which cannot run on this machine
 *
 * Prints one line per scenario, the counts per client, and finally `N passed, N failed, N skipped`. The exit code is 1
 * if a scenario failed, or passed although known-failures.ts lists it. It is 2 for invalid options.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { runAndExit } from "../peers/child-process.ts"
import { startCluster } from "../system/harness.ts"
import { type Against, Requirements } from "../system/requirements.ts"
import { type Count, countLine, countLines, runBench, totalOf } from "./bench.ts"
import { type Scenario } from "./scenario.ts"
import { scenarios } from "./scenarios.ts"

const scenarioDeadlineMs = 480_000
const jobsDefault = "3"
const jobsMax = 16

const USAGE = `usage: npm run test:compat -- [--bootstrap HOST:PORT[,…]]… [--against meridian|kafka]
                                [--only PATTERN] [--jobs N] [--list]`

class UsageError extends Error {}

interface Options {
  readonly against: Against
  readonly bootstrap: readonly string[]
  readonly only: RegExp
  readonly jobs: number
  readonly list: boolean
}

async function main(): Promise<number> {
  const options = readOptions()
  const chosen = scenarios.filter(({ client, name }) => options.only.test(`${client}: ${name}`))
  if (chosen.length === 0) throw new UsageError(`no scenario matches --only ${options.only.source}; --list names them`)
  if (options.list) {
    const requirements = new Requirements(options.against)
    for (const { client, name, needs } of chosen) {
      const reason = await requirements.missing(needs)
      console.log(`${client}: ${name}${reason === undefined ? "" : `\n  cannot run: ${reason}`}`)
    }
    return 0
  }
  const dir = mkdtempSync(join(tmpdir(), "meridian-compat-"))
  const total = await runIn(dir, chosen, options)
  if (total.failed === 0) rmSync(dir, { recursive: true, force: true })
  else console.log(`what failed scenarios wrote stays in ${dir}`)
  console.log(countLine(total))
  return total.failed === 0 ? 0 : 1
}

/** Runs the scenarios against the given cluster, or starts a cluster for the duration of the run. */
async function runIn(dir: string, chosen: readonly Scenario[], { against, bootstrap, jobs }: Options): Promise<Count> {
  const own = bootstrap.length > 0 ? undefined : await startCluster(against, join(dir, "cluster"))
  try {
    const counts = await runBench({
      bootstrap: own?.bootstrap ?? bootstrap,
      dir: join(dir, "scenarios"),
      scenarios: chosen,
      jobs,
      deadlineMs: scenarioDeadlineMs,
      say: (line) => console.log(line)
    })
    for (const line of countLines(counts)) console.log(line)
    return totalOf(counts)
  } finally {
    await own?.stop()
  }
}

function readOptions(): Options {
  const { values } = parseArgs({
    options: {
      against: { type: "string", default: "meridian" },
      bootstrap: { type: "string", multiple: true, default: [] },
      only: { type: "string", default: "" },
      jobs: { type: "string", default: jobsDefault },
      list: { type: "boolean", default: false },
      help: { type: "boolean", default: false }
    }
  })
  if (values.help) throw new UsageError(USAGE)
  const { against, bootstrap, list } = values
  if (against !== "meridian" && against !== "kafka") throw new UsageError("--against is meridian or kafka")
  for (const address of bootstrap.flatMap((region) => region.split(","))) {
    if (!/^[^:\s]+:\d+$/.test(address)) throw new UsageError(`--bootstrap: "${address}" is not HOST:PORT`)
  }
  const jobs = Number(values.jobs)
  if (!Number.isSafeInteger(jobs) || jobs < 1 || jobs > jobsMax) throw new UsageError(`--jobs is 1 to ${jobsMax}`)
  return { against, bootstrap, only: patternOf(values.only), jobs, list }
}

function patternOf(text: string): RegExp {
  try {
    return new RegExp(text, "i")
  } catch (error) {
    throw new UsageError(`--only: ${error instanceof Error ? error.message : String(error)}`)
  }
}

await runAndExit(main)
