/**
 * Profiles the agents during one step, with Linux `perf`. It sees all threads, native code and the kernel.
 *
 * A step leaves `NAME.data`, which has call stacks for `perf report`, and `NAME.txt`, a longer version of the printed
 * list. To name JavaScript functions, `perf` reads the file `/tmp/perf-PID.map` that each profiled agent writes.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { basename, dirname } from "node:path"
import { run } from "../../peers/child-process.ts"
import { WORKING_TREE } from "./builds.ts"
import { type Plan } from "./cases.ts"

interface Hit {
  readonly thread: string
  readonly library: string
  readonly symbol: string
}

/** The number is prime, so that sampling does not align with timers. */
const SAMPLES_PER_SECOND = 1_999
const NODE_OPTIONS = "--perf-basic-prof --interpreted-frames-native-stack"
/** Threads with these names are pools whose members all do the same work. */
const POOLS = /^(V8Worker|libuv-worker)/

export function profiledEnvironment({ profileDir }: Pick<Plan, "profileDir">, side: string): Record<string, string> {
  if (profileDir === undefined || side !== WORKING_TREE) return {}
  return { NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} ${NODE_OPTIONS}` }
}

/** Returns the start of a command line that profiles the processes for as long as the rest of it runs. */
export function profilerCommand(name: string, pids: readonly number[]): string[] {
  mkdirSync(dirname(name), { recursive: true })
  const sampling = ["--event=cpu-clock", `--freq=${SAMPLES_PER_SECOND}`, "-g", "--no-buildid", "--no-bpf-event"]
  return ["perf", "record", "--quiet", ...sampling, `--output=${name}.data`, `--pid=${pids.join(",")}`, "--"]
}

export async function printProfile(name: string, wireBytes: number): Promise<void> {
  const args = ["script", `--input=${name}.data`, "--hide-call-graph", "--fields=comm,pid,tid,ip,sym,dso"]
  const { stdout } = await run("perf", args, { deadlineMs: 120_000 })
  const hits = stdout.toString().split("\n").flatMap(parseHit)
  const msPerHit = 1_000 / SAMPLES_PER_SECOND / (wireBytes / 1e6)
  writeFileSync(`${name}.txt`, `${topList(hits, msPerHit, 150)}\n`)
  console.log(`\n  Profile ${name}.txt, in ms of CPU time for each MB on the wire:\n${topList(hits, msPerHit, 12)}`)
}

function parseHit(line: string): Hit[] {
  const fields = /^\s*(.+?)\s+(\d+)\/(\d+)\s+[\da-f]+ (.*) \((.*)\)$/.exec(line)
  if (fields === null) return []
  const [command, pid, tid, symbol, file] = fields.slice(1) as [string, string, string, string, string]
  const thread = pid === tid ? "main thread" : POOLS.test(command) ? `${command} pool` : `${command} ${tid}`
  const library = file.endsWith(".map") ? "JavaScript" : file.includes("kernel") ? "kernel" : basename(file)
  return [{ thread: `process ${pid}, ${thread}`, library, symbol: symbol.replace(/ \S*\//, " ").slice(0, 110) }]
}

/**
 * Lists the threads that have at least 2 % of the samples, each with its libraries and its most expensive functions.
 */
function topList(hits: readonly Hit[], msPerHit: number, functionsMax: number): string {
  const cost = (own: readonly Hit[]): string => (own.length * msPerHit).toFixed(2)
  return largestGroups(hits, ({ thread }) => thread)
    .filter(([, own]) => own.length >= hits.length * 0.02)
    .flatMap(([thread, own]) => {
      const libraries = largestGroups(own, ({ library }) => library).map(([name, its]) => `${name} ${cost(its)}`)
      const functions = largestGroups(own, ({ library, symbol }) => `${symbol} (${library})`).slice(0, functionsMax)
      return [
        `  ${thread}: ${cost(own)}, ${Math.round((100 * own.length) / hits.length)} % (${libraries.slice(0, 5).join(", ")})`,
        ...functions.map(([name, its]) => `  ${cost(its).padStart(8)}  ${name}`)
      ]
    })
    .join("\n")
}

const largestGroups = (hits: readonly Hit[], keyOf: (hit: Hit) => string): Array<[string, Hit[]]> =>
  [...Map.groupBy(hits, keyOf)].sort(([, a], [, b]) => b.length - a.length)
