/** The interface of a benchmark, and the statistics and printing helpers that all benchmarks share. */
import { fork } from "node:child_process"
import { randomFillSync } from "node:crypto"
import { buildBatch } from "#core/records/build-batch.ts"
import { type ThroughputOptions } from "./throughput/flags.ts"

/** A benchmark's results by name. They are printed as JSON in the last line of the output. */
export interface Figures {
  readonly [name: string]: number | Figures
}

export interface BenchmarkOptions {
  /** Runs for seconds instead of minutes. This shows that the benchmark works, but its figures mean little. */
  readonly quick: boolean
  /** An empty directory for this benchmark's files. */
  readonly dir: string
  /** The amount of old data that consumers catch up on, if `--old-mib` was given. */
  readonly oldMebibytes?: number | undefined
  /** The age of the backup that `recovery` restores, if one was given. */
  readonly backupMinutes?: number | undefined
  /** The number of segments per second that `recovery` writes after its backup. */
  readonly segmentRate?: number | undefined
  /** The names or name prefixes of the cases to run, for the benchmarks that have cases. */
  readonly cases?: ReadonlyArray<string> | undefined
  /** The names or name prefixes of the clusters on which `untuned` and `placement-latency` measure. */
  readonly sides?: ReadonlyArray<string> | undefined
  /** The duration of each measurement of `untuned`. */
  readonly seconds?: number | undefined
  readonly throughput?: ThroughputOptions
  readonly soakMinutes?: number | undefined
  /** Whether `soak` makes a worker thread crash or hang each minute. */
  readonly hasThreadFaults?: boolean
}

export interface Benchmark {
  readonly name: string
  /** Whether the benchmark needs a real Apache Kafka. */
  readonly needsKafka: boolean
  /** The benchmark takes so long that it runs only if it is named. */
  readonly isOnRequest?: true
  /** Returns the reason if the benchmark cannot run because another program is missing. */
  readonly missing?: () => Promise<string | undefined>
  readonly run: (options: BenchmarkOptions) => Promise<Figures>
}

export const recordBytes = 1024

/** Returns the items whose names start with one of the values of `--case` or `--side`, or all items without that flag. */
export function selectByName<Item extends { readonly name: string }>(
  flag: "case" | "side",
  items: readonly Item[],
  prefixes: readonly string[] | undefined
): readonly Item[] {
  const unknown = prefixes?.find((prefix) => !items.some(({ name }) => name.startsWith(prefix)))
  if (unknown !== undefined) {
    throw new Error(`no ${flag} starts with "${unknown}": the ${flag}s are ${items.map(({ name }) => name).join(", ")}`)
  }
  return items.filter(({ name }) => prefixes?.some((prefix) => name.startsWith(prefix)) ?? true)
}

export function median(values: readonly number[]): number {
  return quantile(values, 0.5)
}

/** Unlike `median`, this averages the two middle values of an even number of values, which matters if there are few. */
export function exactMedian(values: readonly number[]): number {
  return (median(values) - median(values.map((value) => -value))) / 2
}

/** Returns the value that the fraction `part` of all values does not exceed. */
export function quantile(values: readonly number[], part: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))] ?? Number.NaN
}

export function rounded(value: number, digits = 2): number {
  return Number(value.toFixed(digits))
}

/** Returns the table cell that shows whether a figure is within its upper limit. */
export function isMet(value: number, bar: number): "yes" | "NO" {
  return value <= bar ? "yes" : "NO"
}

/** Prints rows with aligned columns; the first row is the heading. */
export function printTable(rows: ReadonlyArray<readonly string[]>): void {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  for (const row of rows) {
    const cells = row.map((cell, column) =>
      column === 0 ? cell.padEnd(widths[0] ?? 0) : cell.padStart(widths[column] ?? 0)
    )
    console.log(`  ${cells.join("  ")}`)
  }
}

/** A record batch of random, and so incompressible, records of 1 KiB. */
export function randomBatch(records: number): Buffer {
  const values = Array.from({ length: records }, () => randomFillSync(Buffer.alloc(recordBytes)))
  return buildBatch({ records: values.map((value) => ({ key: null, value })), timestampMs: Date.now() })
}

/** The CPU time that the calling thread has used. */
export const threadCpuMs = (): number => {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1_000
}

/** The CPU time that this process has used. Unlike wall time, it does not grow on a busy machine. */
export const processCpuMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** Runs a measurement in a new process, which sends its figures as a message. */
export const measureInProcess = (
  program: string,
  args: readonly string[],
  execArgv = ["--expose-gc"]
): Promise<Figures> =>
  new Promise((resolve, reject) => {
    const child = fork(program, args, { execArgv })
    child.on("message", (message) => resolve(message as Figures))
    child.on("close", (code) => reject(new Error(`the measurement exited with code ${code}`)))
  })
