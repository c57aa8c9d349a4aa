/**
 * Runs the benchmarks: `npm run bench [-- --quick] [-- NAME…]`.
 *
 * It prints a table per benchmark, and finally one line of JSON with all figures. A name selects one of the benchmarks
 * listed below, or a microbenchmark (a file NAME.bench.ts in a subdirectory). If Java or Maven is missing, the
 * benchmarks that need Apache Kafka are skipped, and the reason is printed. All child processes are killed at the end.
 *
 * The exit code is 1 if a benchmark failed, and 2 for an unknown name or an invalid flag.
 */
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs"
import { availableParallelism, cpus, tmpdir } from "node:os"
import { basename, join } from "node:path"
import { parseArgs } from "node:util"
import { pathToFileURL } from "node:url"
import { watchStandardStreams } from "../../bin/process/standard-streams.ts"
import { kafkaMissing } from "../peers/apache-kafka/installation.ts"
import { killAll, run } from "../peers/child-process.ts"
import { apis } from "./apis/apis.ts"
import { agentGroups } from "./reads/agent-groups.ts"
import { type Benchmark, type BenchmarkOptions, type Figures } from "./benchmark.ts"
import { compaction } from "./storage/compaction.ts"
import { idleConnections } from "./agent/idle-connections.ts"
import { inlineHour } from "./inline-hour/inline-hour.ts"
import { latency } from "./latency/latency.ts"
import { memory } from "./agent/memory.ts"
import { mirrorFeed } from "./mirror/mirror-feed.ts"
import { mirrorForward } from "./mirror/mirror-forward.ts"
import { mirrorLoad } from "./mirror/mirror-load.ts"
import { lightLoad } from "./agent/light-load.ts"
import { tracing } from "./agent/tracing.ts"
import { mirror } from "./mirror/mirror.ts"
import { partitions } from "./agent/partitions.ts"
import { peerBytes } from "./reads/peer-bytes.ts"
import { returningClients } from "./agent/returning-clients.ts"
import { scale } from "./scale/scale.ts"
import { scaleCosts } from "./scale/measure-costs.ts"
import { runCosts } from "./scale/run-costs.ts"
import { shareGroups } from "./shares/share-groups.ts"
import { soak } from "./agent/soak.ts"
import { takeover } from "./log/takeover.ts"
import { parseThroughputFlags, THROUGHPUT_FLAGS, THROUGHPUT_USAGE } from "./throughput/flags.ts"
import { produceConsume } from "./throughput/produce-consume.ts"
import { tls } from "./agent/tls.ts"
import { transactions } from "./transactions/transactions.ts"
import { bill } from "./untuned/bill.ts"
import { untuned } from "./untuned/untuned.ts"

const suffix = ".bench.ts"
const microDeadlineMs = 300_000
const oldMebibytesMax = 10_240
const backupMinutesMax = 1_440
const segmentRateMax = 1_000
const soakMinutesMax = 1_440
const secondsMax = 600
const benchmarks: readonly Benchmark[] = [
  latency,
  untuned,
  bill,
  lightLoad,
  tracing,
  produceConsume,
  transactions,
  tls,
  mirror,
  mirrorForward,
  mirrorLoad,
  mirrorFeed,
  partitions,
  apis,
  memory,
  compaction,
  idleConnections,
  returningClients,
  shareGroups,
  takeover,
  peerBytes,
  agentGroups,
  scale,
  scaleCosts,
  runCosts,
  soak,
  inlineHour,
  ...microBenchmarks()
]

async function main(): Promise<number> {
  const known = benchmarks.map(({ name }) => name)
  const usage = [
    "usage: npm run bench -- [--quick] [--old-mib N] [--backup-minutes N] [--segment-rate N] [--case NAME]… [NAME…]\n",
    "  --quick      short runs, to see that all of it works",
    `  --old-mib N  \`merge\` catches up with N MiB of old records, at most ${oldMebibytesMax}, on disk (three copies), and does nothing else`,
    `  --backup-minutes N  \`recovery\` and \`rebuild\` restore this many minutes of data, at most ${backupMinutesMax} (20 MB of disk a minute)`,
    `  --segment-rate N    that data has N segments for each second, at most ${segmentRateMax} (default: 12 and 4)`,
    "  --case NAME  `scale`, `scale-costs`, `run-costs`, `produce-consume`, `placement-latency`, `untuned`, `share-groups`, `merge`, `apis` and `rebuild` run only the cases whose names start with NAME (repeatable; `--case list` lists them)",
    "  --side NAME  `untuned` measures only on kafka, stretched, home or remote, and `placement-latency` on namespaces (its default) or playground, and `apis` on meridian or kafka (repeatable)",
    "  --seconds N  each measurement of `untuned` or `bill` takes N seconds (default: 20 and 60). `untuned` also accepts --setting",
    "  --minutes N  `soak` and `inline-hour` run for N minutes (default: 30 and 60). `soak` also accepts --setting",
    "  --thread-faults  `soak` makes a worker thread crash or hang each minute",
    `  names        ${known.join(", ")} (default: all except bill, run-costs, soak and inline-hour)\n`,
    THROUGHPUT_USAGE
  ].join("\n")
  const given = readArguments()
  if (typeof given === "string") {
    console.error(`${given}\n${usage}`)
    return 2
  }
  const { values, positionals: names, ...options } = given
  if (values.help) {
    console.log(usage)
    return 0
  }
  const unknown = names.filter((name) => !known.includes(name))
  if (unknown.length > 0) {
    console.error(`no benchmark ${unknown.join(", ")}\n${usage}`)
    return 2
  }
  // The system tests set this test mode, which would distort every figure.
  delete process.env["MERIDIAN_POISON_BUFFERS"]
  const chosen = benchmarks.filter(({ name, isOnRequest }) =>
    names.length === 0 ? !isOnRequest : names.includes(name)
  )
  console.log(`${cpus()[0]?.model ?? "unknown processor"}, ${availableParallelism()} cores, Node ${process.version}`)
  const noKafka = chosen.some(({ needsKafka }) => needsKafka) ? await kafkaMissing() : undefined
  const all: Record<string, Figures> = {}
  let failures = 0
  for (const { name, needsKafka, missing, run: runBenchmark } of chosen) {
    console.log(`\n${name}`)
    const reason = (needsKafka ? noKafka : undefined) ?? (await missing?.())
    if (reason !== undefined) {
      console.log(`  left out: ${reason}`)
      continue
    }
    const dir = mkdtempSync(join(tmpdir(), `meridian-bench-${name}-`))
    const startedMs = performance.now()
    try {
      all[name] = await runBenchmark({
        ...options,
        quick: values.quick,
        dir,
        cases: values.case,
        sides: values.side,
        hasThreadFaults: values["thread-faults"]
      })
      rmSync(dir, { recursive: true, force: true })
    } catch (error) {
      failures++
      console.log(`  FAILED: ${error instanceof Error ? error.message : String(error)}\n  its folder stays: ${dir}`)
    }
    killAll()
    console.log(`  (${Math.round((performance.now() - startedMs) / 1_000)} s)`)
  }
  console.log(`\n${JSON.stringify(all)}`)
  return failures === 0 ? 0 : 1
}

/** Returns the parsed arguments, or an error message. */
function readArguments() {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        quick: { type: "boolean", default: false },
        "old-mib": { type: "string" },
        "backup-minutes": { type: "string" },
        "segment-rate": { type: "string" },
        case: { type: "string", multiple: true },
        side: { type: "string", multiple: true },
        seconds: { type: "string" },
        minutes: { type: "string" },
        "thread-faults": { type: "boolean", default: false },
        ...THROUGHPUT_FLAGS,
        help: { type: "boolean", default: false }
      }
    })
    const oldMebibytes = values["old-mib"] === undefined ? undefined : Number(values["old-mib"])
    const backupMinutes = values["backup-minutes"] === undefined ? undefined : Number(values["backup-minutes"])
    if (!isSize(oldMebibytes, oldMebibytesMax)) return `--old-mib is a whole number of MiB from 1 to ${oldMebibytesMax}`
    if (!isSize(backupMinutes, backupMinutesMax))
      return `--backup-minutes is a whole number from 1 to ${backupMinutesMax}`
    const segmentRate = values["segment-rate"] === undefined ? undefined : Number(values["segment-rate"])
    if (!isSize(segmentRate, segmentRateMax)) return `--segment-rate is a whole number from 1 to ${segmentRateMax}`
    const soakMinutes = values.minutes === undefined ? undefined : Number(values.minutes)
    if (!isSize(soakMinutes, soakMinutesMax)) return `--minutes is a whole number from 1 to ${soakMinutesMax}`
    const seconds = values.seconds === undefined ? undefined : Number(values.seconds)
    if (!isSize(seconds, secondsMax)) return `--seconds is a whole number from 1 to ${secondsMax}`
    const throughput = parseThroughputFlags(values)
    return { values, positionals, oldMebibytes, backupMinutes, segmentRate, soakMinutes, seconds, throughput }
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

function isSize(value: number | undefined, max: number): boolean {
  return value === undefined || (Number.isInteger(value) && value >= 1 && value <= max)
}

/**
 * Returns one benchmark per NAME.bench.ts file. It calls the file's exported `run`. A file without that export runs as
 * a program, and is skipped in quick mode.
 */
function microBenchmarks(): Benchmark[] {
  return readdirSync(import.meta.dirname, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(suffix))
    .map((file) => ({ name: basename(file, suffix), needsKafka: false, run: (options) => runFile(file, options) }))
}

async function runFile(file: string, options: BenchmarkOptions): Promise<Figures> {
  const path = join(import.meta.dirname, file)
  if (/^export (const|function|async function) run\b/m.test(readFileSync(path, "utf8"))) {
    const module = (await import(pathToFileURL(path).href)) as { readonly run: (options: BenchmarkOptions) => unknown }
    return figuresOf(await module.run(options))
  }
  if (options.quick) {
    console.log("  left out of quick mode: a program that knows no short run")
    return {}
  }
  const { stdout } = await run(process.execPath, [path, options.dir], { deadlineMs: microDeadlineMs })
  console.log(stdout.toString().trimEnd())
  return {}
}

function figuresOf(result: unknown): Figures {
  return typeof result === "object" && result !== null ? (result as Figures) : {}
}

watchStandardStreams(({ failure }) => {
  if (failure === undefined) return
  console.error(failure)
  process.exitCode = 1
})

try {
  const code = await main()
  process.exitCode ||= code
} finally {
  killAll()
}
process.exit()
