/**
 * Runs the system tests one at a time: `npm run test:system [-- OPTIONS] [NAME…]`.
 *
 *   NAME              runs only the tests whose names contain one of these
 *   --exact           NAME must be the whole name
 *   --ci              runs the selection that .ci/run uses, with a fixed seed and some tests in the background
 *   --list            lists each test's name and requirements, and whether it can run here
 *   --against kafka   uses a three-node Apache Kafka instead of Meridian, to validate the tests themselves
 *   --keep            keeps the directories of all tests, not only of those that fail
 *
 * The runner prints PASS, FAIL or SKIP for each test, with its duration or reason. Its last line is
 * `N passed, N failed, N skipped`. The exit code is 1 if a test failed, and 2 if the options are invalid or select no
 * test. Whatever happens, the runner stops every process that the tests started.
 */
import { randomInt } from "node:crypto"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { recordTime } from "../runner/file-times.ts"
import { killAll, runAndExit } from "../peers/child-process.ts"
import "../peers/idle-kafkajs.ts"
import { startQueue } from "./background.ts"
import { checkBufferUse, logFilesIn } from "./buffer-bugs.ts"
import { ALL_TESTS, CI_QUEUES, CI_TESTS } from "./catalog.ts"
import { type Cluster, startCluster } from "./harness.ts"
import { type Against, Requirements } from "./requirements.ts"
import { type Context, type SystemTest } from "./system-test.ts"

const logLinesShown = 15
const stopDeadlineMs = 30_000

interface Options {
  readonly against: Against
  readonly keep: boolean
  readonly list: boolean
  readonly exact: boolean
  readonly isCi: boolean
  readonly names: readonly string[]
}

interface Count {
  passed: number
  failed: number
  skipped: number
}

async function main(): Promise<number> {
  const options = readOptions()
  const isNamed = (name: string): boolean =>
    options.names.some((each) => (options.exact ? name === each : name.includes(each)))
  const chosen = (options.isCi ? CI_TESTS : ALL_TESTS).filter(({ name }) => options.names.length === 0 || isNamed(name))
  if (chosen.length === 0) throw new UsageError(`no test has a name with ${options.names.join(" or ")}`)
  const requirements = new Requirements(options.against)
  if (options.list) {
    for (const { name, needs } of chosen) {
      const reason = await requirements.missing(needs)
      console.log(`${name}\n  needs ${needs.join(", ")}${reason === undefined ? "" : `; cannot run: ${reason}`}`)
    }
    return 0
  }
  if (options.isCi) console.log(`${chosen.length} of ${ALL_TESTS.length} tests; all of them: npm run test:system`)
  else drawSeed()
  // Agents inherit this variable. They then overwrite released buffers, and crash if they use one.
  process.env["MERIDIAN_POISON_BUFFERS"] = "1"
  const base = mkdtempSync(join(tmpdir(), "meridian-system-"))
  const count: Count = { passed: 0, failed: 0, skipped: 0 }
  const queues = options.isCi && options.names.length === 0 ? CI_QUEUES : []
  const started: SystemTest[] = []
  for (const [index, test] of chosen.entries()) {
    for (const queue of queues) if (queue.startsWith === test) started.push(...startQueue(queue, base))
    const reason = await requirements.missing(test.needs)
    if (reason !== undefined) {
      count.skipped++
      console.log(`SKIP ${test.name}: ${reason}`)
      continue
    }
    await runOne(started.find(({ name }) => name === test.name) ?? test, join(base, String(index + 1)), options, count)
  }
  if (!options.keep && count.failed === 0) rmSync(base, { recursive: true, force: true })
  console.log(`${count.passed} passed, ${count.failed} failed, ${count.skipped} skipped`)
  return count.failed === 0 ? 0 : 1
}

/** Outside CI, each run draws a new seed. Tests and their child processes read it from the environment. */
function drawSeed(): void {
  const seed = (process.env["MERIDIAN_TEST_SEED"] ??= String(randomInt(1, 2 ** 30)))
  console.log(`MERIDIAN_TEST_SEED=${seed} repeats the random choices of this run`)
}

async function runOne(test: SystemTest, dir: string, options: Options, count: Count): Promise<void> {
  mkdirSync(dir, { recursive: true })
  const clusters: Promise<Cluster>[] = []
  const ends: Array<() => Promise<void>> = []
  const descriptions: Array<() => Promise<readonly string[]>> = []
  const context: Context = {
    against: options.against,
    dir,
    say: (line) => console.log(`     ${line}`),
    startCluster: (clusterOptions) => {
      const cluster = startCluster(options.against, join(dir, `cluster-${clusters.length + 1}`), clusterOptions)
      clusters.push(cluster)
      return cluster
    },
    onEnd: (end) => void ends.unshift(end),
    onFailure: (describe) => void descriptions.push(describe)
  }
  console.log(`RUN  ${test.name}`)
  const startedAtMs = performance.now()
  const took = (): string => `${((performance.now() - startedAtMs) / 1000).toFixed(1)} s`
  try {
    await within(test.deadlineMs, `the test took longer than ${test.deadlineMs / 1000} s`, test.run(context))
    if (test.runsTestFiles !== true) recordTime(`test/system: ${test.name}`, performance.now() - startedAtMs)
    const passed = `PASS ${test.name} (${took()})`
    descriptions.length = 0
    await endAll(clusters.splice(0), ends.splice(0))
    for (const leak of checkBufferUse(dir)) context.say(leak)
    count.passed++
    console.log(passed)
    if (!options.keep) rmSync(dir, { recursive: true, force: true })
  } catch (error) {
    count.failed++
    console.log(`FAIL ${test.name} (${took()}): ${error instanceof Error ? error.message : String(error)}`)
    await describeAll(descriptions)
    await endAll(clusters, ends)
    showLogs(dir)
  }
}

async function describeAll(descriptions: ReadonlyArray<() => Promise<readonly string[]>>): Promise<void> {
  for (const describe of descriptions) {
    const lines = await within(stopDeadlineMs, "describe", describe()).catch((error: unknown) => [String(error)])
    for (const line of lines) console.log(`  ${line}`)
  }
}

async function endAll(clusters: readonly Promise<Cluster>[], ends: ReadonlyArray<() => Promise<void>>): Promise<void> {
  for (const starting of clusters) {
    const stopped = starting.then((cluster) => cluster.stop())
    // A cluster that fails to start or stop has already reported that. `killAll` kills its remaining processes.
    await within(stopDeadlineMs, "stop", stopped).catch(() => undefined)
  }
  for (const end of ends) await within(stopDeadlineMs, "end", end()).catch(() => undefined)
  killAll()
}

/** Prints the last lines of each log of a failed test. The test's directory is kept. */
function showLogs(dir: string): void {
  for (const file of logFilesIn(dir)) {
    if (statSync(file).size === 0) continue
    console.log(`  ${file}`)
    const lines = readFileSync(file, "utf8").trimEnd().split("\n").slice(-logLinesShown)
    for (const line of lines) console.log(`    ${line.slice(0, 300)}`)
  }
  console.log(`  everything of this test stays in ${dir}`)
}

async function within<T>(deadlineMs: number, what: string, work: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(what)), deadlineMs)
  })
  try {
    return await Promise.race([work, late])
  } finally {
    clearTimeout(timer)
  }
}

class UsageError extends Error {}

function readOptions(): Options {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      against: { type: "string", default: "meridian" },
      keep: { type: "boolean", default: false },
      list: { type: "boolean", default: false },
      exact: { type: "boolean", default: false },
      ci: { type: "boolean", default: false },
      help: { type: "boolean", default: false }
    }
  })
  if (values.help)
    throw new UsageError(
      "usage: npm run test:system -- [--ci] [--list] [--keep] [--against meridian|kafka] [--exact] [NAME…]"
    )
  const { against, keep, list, exact } = values
  if (against !== "meridian" && against !== "kafka") throw new UsageError("--against is meridian or kafka")
  return { against, keep, list, exact, isCi: values.ci, names: positionals }
}

await runAndExit(main)
