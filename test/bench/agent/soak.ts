/**
 * Runs one agent at full load, and checks that its memory stays flat and within `memory.bytes`.
 *
 * TLS clients produce compressed batches as fast as they can, and a consumer verifies every record. The agent also
 * merges the records, and deletes them after 40 seconds, so the buckets need only a few GB of the machine's memory.
 */
import { readFileSync } from "node:fs"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { delay } from "../../peers/child-process.ts"
import { runLoad } from "../../peers/load/load.ts"
import { Requirements } from "../../system/requirements.ts"
import {
  type LoadedCluster,
  readMetrics,
  startLoadedCluster,
  startVerifiedLoad
} from "../../system/worker-threads/loaded-cluster.ts"
import { ALL_FAULTS, ALL_WORK } from "../../system/worker-threads/thread-faults.ts"
import { type Benchmark, type BenchmarkOptions, type Figures, median, recordBytes, rounded } from "../benchmark.ts"
import { type ProductionAgent } from "../../system/worker-threads/production-agent.ts"

const MEMORY_BYTES = 2 * GiB
const SETTINGS = [
  `memory.bytes=${MEMORY_BYTES}`,
  "merge.delay.ms=5000",
  "log.retention.check.interval.ms=1000",
  "storage.free.interval.ms=2000",
  "storage.free.delay.ms=5000"
]
const PRODUCERS = (["zstd", "lz4"] as const).map((codec) => ({
  codec,
  clients: 2,
  linger: "25ms" as const,
  bufferedBytes: 96 * MiB
}))
const SAMPLE_MS = 2_000
const SAMPLES_PER_ROW = 30
/** The run stops before the buckets exhaust the machine's memory. */
const STORED_BYTES_MAX = 10 * GiB
/** Memory is flat if its median in the last third of the run exceeds that of the middle third by at most this share. */
const GROWTH_MAX = 0.05
/** The pool and the heap grow for the first minutes, so a shorter run cannot show whether the memory is flat. */
const JUDGED_MINUTES_MIN = 9

type Sample = Awaited<ReturnType<typeof takeSample>>

export const soak: Benchmark = {
  name: "soak",
  needsKafka: false,
  isOnRequest: true,
  missing: () => new Requirements("meridian").missing(["franz-go"]),
  run: async (options) => {
    const { dir, quick, soakMinutes = quick ? 1 : 30 } = options
    await using cluster = await startLoadedCluster(dir, { agents: 1, settings: settingsOf(options) })
    const agent = cluster.agents[0]!
    await runLoad("create", { ...cluster.target, partitions: 12, retention: "40s" })
    const load = await startVerifiedLoad(dir, cluster.target, PRODUCERS)
    const sampling = sampleFor(agent, soakMinutes)
    const faults = injectFaults(cluster, options.hasThreadFaults === true ? soakMinutes : 0)
    const [samples] = await Promise.race([load.failure, Promise.all([sampling, faults])])
    const records = await load.finish()
    await cluster.faults.collectGarbage(agent.pid())
    const { leaks } = await takeSample(agent)
    console.log(`  ${records} records were verified`)
    const figures = judgeMemory(agent, samples, memoryBytesOf(options))
    if (leaks > 0) throw new Error(`the agent has leaked ${leaks} buffers`)
    return { records, ...figures }
  }
}

/** `--setting` overrides the benchmark's own settings. */
const settingsOf = ({ throughput }: BenchmarkOptions): string[] => {
  const all = [...SETTINGS, ...(throughput?.settings ?? [])]
  return [...new Map(all.map((setting) => [setting.split("=")[0], setting])).values()]
}

const memoryBytesOf = (options: BenchmarkOptions): number =>
  Number(
    settingsOf(options)
      .find((setting) => setting.startsWith("memory.bytes="))!
      .split("=")[1]
  )

/** Injects one fault each minute. The combinations of work and fault repeat after 20 minutes. */
async function injectFaults({ faults }: LoadedCluster, minutes: number): Promise<void> {
  const startMs = performance.now()
  for (let minute = 0; minute < minutes; minute++) {
    await delay(startMs + (minute + 0.25) * 60_000 - performance.now())
    await faults.inject(ALL_WORK[minute % ALL_WORK.length]!, ALL_FAULTS[minute % ALL_FAULTS.length]!)
  }
}

async function takeSample(agent: ProductionAgent) {
  const { sum } = await readMetrics(agent)
  return {
    atMs: performance.now(),
    producedBytes: sum("meridian_produce_records_total") * recordBytes,
    wireBytes: sum("meridian_produce_bytes_total"),
    fetchedBytes: sum("meridian_fetch_bytes_total"),
    mergedBytes: sum("meridian_rewrite_read_bytes_total"),
    rss: sum("meridian_process_memory_bytes", '"resident"'),
    heap: sum("meridian_process_memory_bytes", '"heap"'),
    pooled: sum("meridian_buffer_pool_bytes", '"leased"'),
    resident: sum("meridian_buffer_pool_bytes", '"resident"'),
    overflows: sum("meridian_buffer_pool_overflows_total"),
    leaks: sum("meridian_buffer_pool_leaks_total"),
    threads: sum("meridian_worker_threads"),
    lostThreads: sum("meridian_worker_threads_lost_total"),
    storedBytes: (await agent.sink.readCounters()).storedBytes
  }
}

async function sampleFor(agent: ProductionAgent, minutes: number): Promise<Sample[]> {
  console.log("  Rates are in MB/s, and only `records` is uncompressed. Memory is in MiB, as the median of the minute.")
  printRow(["minute", ...Object.keys(COLUMNS)])
  const samples = [await takeSample(agent)]
  for (let count = 1; count <= minutes * SAMPLES_PER_ROW; count++) {
    await delay(samples[0]!.atMs + count * SAMPLE_MS - performance.now())
    const sample = await takeSample(agent)
    if (sample.storedBytes > STORED_BYTES_MAX) throw new Error("garbage collection does not keep up with the producers")
    samples.push(sample)
    if (count % SAMPLES_PER_ROW !== 0) continue
    const minute = samples.slice(-SAMPLES_PER_ROW - 1)
    printRow([count / SAMPLES_PER_ROW, ...Object.values(COLUMNS).map((column) => Math.round(column(minute)))])
  }
  return samples
}

type Column = (samples: readonly Sample[]) => number

const rateOf =
  (field: keyof Sample): Column =>
  (samples) =>
    (samples.at(-1)![field] - samples[0]![field]) / (samples.at(-1)!.atMs - samples[0]!.atMs) / 1_000
const mebibytesOf =
  (field: keyof Sample): Column =>
  (samples) =>
    median(samples.map((sample) => sample[field])) / MiB
const latestOf =
  (field: keyof Sample): Column =>
  (samples) =>
    samples.at(-1)![field]

const COLUMNS = {
  records: rateOf("producedBytes"),
  produced: rateOf("wireBytes"),
  consumed: rateOf("fetchedBytes"),
  merged: rateOf("mergedBytes"),
  RSS: mebibytesOf("rss"),
  heap: mebibytesOf("heap"),
  pooled: mebibytesOf("pooled"),
  pool: mebibytesOf("resident"),
  buckets: mebibytesOf("storedBytes"),
  overflows: latestOf("overflows"),
  leaks: latestOf("leaks"),
  threads: latestOf("threads"),
  lost: latestOf("lostThreads")
}

const printRow = (cells: ReadonlyArray<string | number>): void =>
  console.log(cells.map((cell) => String(cell).padStart(10)).join(""))

/** Prints the verdict, and throws if the memory has grown or has exceeded its limit. */
function judgeMemory(agent: ProductionAgent, samples: readonly Sample[], memoryBytes: number): Figures {
  const third = Math.floor(samples.length / 3)
  const [middleMiB, lastMiB] = [COLUMNS.RSS(samples.slice(-2 * third, -third)), COLUMNS.RSS(samples.slice(-third))]
  const peakMiB = Number(/^VmHWM:\s+(\d+) kB/m.exec(readFileSync(`/proc/${agent.pid()}/status`, "latin1"))![1]) / 1024
  const [isFlat, fits] = [lastMiB <= middleMiB * (1 + GROWTH_MAX), peakMiB <= memoryBytes / MiB]
  const isJudged = samples.length > JUDGED_MINUTES_MIN * SAMPLES_PER_ROW
  const trend = isJudged
    ? `memory is ${isFlat ? "flat" : "NOT flat"}`
    : "the run is too short to judge the memory's growth"
  const verdict =
    `${trend} (${Math.round(middleMiB)} MiB in the middle third, ${Math.round(lastMiB)} in the last), ` +
    `and its peak of ${Math.round(peakMiB)} MiB is ${fits ? "within" : "ABOVE"} memory.bytes (${memoryBytes / MiB} MiB)`
  if ((isJudged && !isFlat) || !fits) throw new Error(verdict)
  console.log(`  ${verdict}`)
  return {
    megabytesPerSecond: rounded(COLUMNS.records(samples)),
    middleMiB: rounded(middleMiB),
    lastMiB: rounded(lastMiB),
    peakMiB: rounded(peakMiB)
  }
}
