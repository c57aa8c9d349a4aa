/**
 * Runs the load generator in this folder (main.go), for benchmarks and for tests under load.
 *
 *     const target = { brokers: "127.0.0.1:9092", topic: "orders" }
 *     await runLoad("create", { ...target, partitions: 12 })
 *     const producer = await startLoad("produce", { ...target, rate: 20_000 }, logFile)
 *     …
 *     const { records } = await producer.finish()
 *     await runLoad("consume", { ...target, records })
 *
 * `consume` fails if a record is lost, duplicated, reordered or corrupted. Only the expected number of records reveals
 * a loss at the end of a partition, so pass `records`, or compare it with the report.
 */
import { readFileSync } from "node:fs"
import { run, start } from "../child-process.ts"
import { buildGoProgram } from "../go.ts"

export type Codec = "none" | "gzip" | "snappy" | "lz4" | "zstd"

/** A duration in Go's syntax. */
type Duration = `${number}${"ms" | "s" | "m"}`

export interface LoadTarget {
  readonly brokers: string
  readonly topic: string
  /** The PEM file of a certificate authority. If it is set, the client uses TLS. */
  readonly caFile?: string | undefined
  readonly stall?: Duration
}

/** The flags of each command, in camel case. `load COMMAND -h` describes them. */
export interface LoadFlags {
  readonly create: { readonly partitions: number; readonly replicas?: number; readonly retention?: Duration }
  readonly delete: object
  readonly produce: {
    readonly records?: number
    readonly duration?: Duration
    readonly rate?: number
    readonly clients?: number
    readonly batchBytes?: number
    readonly bufferedBytes?: number
    readonly linger?: Duration
    readonly codec?: Codec
    readonly payload?: "random" | "json"
  }
  readonly consume: {
    readonly records?: number
    readonly group?: string
    readonly follow?: boolean
    readonly partitionBytes?: number
  }
}

/** The result of `produce` and `consume`. It does not include the time that the client needs to start and connect. */
export interface LoadReport {
  /** The records that were acknowledged or verified. */
  readonly records: number
  /** The bytes of their keys and values, before compression. */
  readonly bytes: number
  /** The bytes of the Produce or Fetch requests and responses, without the overhead of TLS. */
  readonly wireBytes: number
  readonly seconds: number
  /** `bytes` per second, in millions. */
  readonly megabytesPerSecond: number
  /** The client's own CPU time. */
  readonly cpuSeconds: number
  /** For `produce`, the time until a record is acknowledged, including its wait in the client's buffer. */
  readonly latencyMs?: Readonly<Record<"p50" | "p99" | "p999" | "max", number>>
  /** The Produce or Fetch requests of all clients. */
  readonly requests: { readonly count: number; readonly meanMs: number; readonly meanInFlight: number }
}

export interface RunningLoad {
  /** Settles when the program exits. It rejects with the program's error message. */
  readonly report: Promise<LoadReport>
  /** Makes a producer flush, or a consumer read to the end, and returns the report. */
  readonly finish: () => Promise<LoadReport>
}

const DEADLINE_MS = 300_000

export const installLoad = (): Promise<string> => buildGoProgram("load", import.meta.dirname)

/** Runs a command until it exits. `wrapper` is a command line that runs it, such as that of a profiler. */
export async function runLoad<Command extends keyof LoadFlags>(
  command: Command,
  flags: LoadTarget & LoadFlags[Command],
  wrapper: readonly string[] = []
): Promise<LoadReport> {
  const [program, ...args] = [...wrapper, await installLoad(), command, ...argumentsOf(flags)]
  const { stdout } = await run(program, args, { deadlineMs: DEADLINE_MS })
  return JSON.parse(stdout.toString()) as LoadReport
}

/** Starts a command that may run for any length of time. */
export async function startLoad<Command extends "produce" | "consume">(
  command: Command,
  flags: LoadTarget & LoadFlags[Command],
  logFile: string
): Promise<RunningLoad> {
  const running = start(await installLoad(), [command, ...argumentsOf(flags)], { logFile })
  const report = running.exited.then((code) => {
    const lastLine = readFileSync(logFile, "utf8").trimEnd().split("\n").at(-1)!
    if (code !== 0) throw new Error(`load ${command} exited with ${code}: ${lastLine}`)
    return JSON.parse(lastLine) as LoadReport
  })
  // The caller may await the report long after a failure, which must not count as an unhandled rejection.
  report.catch(() => undefined)
  return {
    report,
    finish: () => {
      if (running.isRunning()) running.kill("SIGTERM")
      return report
    }
  }
}

const argumentsOf = (flags: object): string[] =>
  Object.entries(flags)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `-${name.replace(/[A-Z]/g, "-$&").toLowerCase()}=${value}`)
