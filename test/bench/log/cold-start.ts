/**
 * Measures an agent's startup after 10 million committed batches (1.5 million in quick mode): the time from the start
 * of the process until the log state is up to date, and the peak memory. The targets are 5 s and 512 MiB.
 *
 * The product's own `decide`, `apply` and index flusher write the history to a real store, so it has index pages,
 * checkpoints and a trimmed log. Several new processes with an agent's Node flags then start from it as an agent does:
 * they restore the newest checkpoint and apply the tail of the log. Unlike an agent, they have no listener and no
 * caches. Once ready, each process looks up offsets across the whole history.
 *
 * The database is a SQLite file, unless MERIDIAN_BENCH_POSTGRES_URL has the URL of an empty PostgreSQL database.
 */
import { fork } from "node:child_process"
import { join } from "node:path"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { type Benchmark, type Figures, median, printTable, rounded } from "../benchmark.ts"

export interface HistoryMade {
  readonly batches: number
  readonly seconds: number
  readonly pages: number
  readonly logRows: number
}

export interface Started {
  /** The time since the start of the process. */
  readonly readyMs: number
  /** The CPU time until ready. Unlike `readyMs`, it does not depend on other load on the machine. */
  readonly cpuMs: number
  /** The duration of each phase, in order. They add up to `readyMs`. */
  readonly phases: Readonly<Record<string, number>>
  readonly peakMiB: number
  readonly batches: number
  readonly checkpointBytes: number
  readonly tailRows: number
}

/** Do not import this file, even for its types: it is a program, and an import would run it. */
const program = join(import.meta.dirname, "cold-start-process.ts")
const readyLimitSeconds = 5
const memoryLimitMiB = 512

export const coldStart: Benchmark = {
  name: "cold-start",
  needsKafka: false,
  run: async ({ dir, quick }) => {
    const url = process.env["MERIDIAN_BENCH_POSTGRES_URL"] ?? ""
    const batches = quick ? 1_500_000 : 10_000_000
    const database = url === "" ? join(dir, "metadata.db") : url
    const made = await inProcess<HistoryMade>("make", database, String(batches))
    const starts: Started[] = []
    for (let round = 0; round < (quick ? 2 : 5); round += 1) starts.push(await inProcess<Started>("start", database))
    const [first] = starts
    if (first === undefined) throw new Error("nothing was started")
    if (first.batches !== made.batches) throw new Error(`${first.batches} of ${made.batches} batches are there`)
    const figures = {
      batches: made.batches,
      makeSeconds: rounded(made.seconds, 0),
      indexPages: made.pages,
      logRows: made.logRows,
      checkpointBytes: first.checkpointBytes,
      tailRows: first.tailRows,
      readySeconds: rounded(median(starts.map(({ readyMs }) => readyMs)) / 1_000),
      readySecondsMax: rounded(Math.max(...starts.map(({ readyMs }) => readyMs)) / 1_000),
      cpuSeconds: rounded(median(starts.map(({ cpuMs }) => cpuMs)) / 1_000),
      peakMiB: Math.max(...starts.map(({ peakMiB }) => peakMiB)),
      phases: Object.fromEntries(
        Object.keys(first.phases).map((name) => [
          name,
          rounded(median(starts.map((each) => each.phases[name] ?? 0)), 0)
        ])
      )
    } satisfies Figures
    printTable([
      [
        `${(made.batches / 1e6).toFixed(1)} million batches behind it (${url === "" ? "SQLite" : "PostgreSQL"})`,
        "",
        "of"
      ],
      ["from the process to ready, s", figures.readySeconds.toFixed(2), String(readyLimitSeconds)],
      ["the slowest of them, s", figures.readySecondsMax.toFixed(2), String(readyLimitSeconds)],
      ["of the processor, s", figures.cpuSeconds.toFixed(2), ""],
      ...Object.entries(figures.phases).map(([name, ms]) => [`  ${name}`, ms.toFixed(0), ""]),
      ["peak resident memory, MiB", String(figures.peakMiB), String(memoryLimitMiB)],
      ["checkpoint, MB", (first.checkpointBytes / 1e6).toFixed(2), ""],
      ["rows of the log: all, read behind the checkpoint", `${made.logRows}, ${first.tailRows}`, ""],
      ["index pages", String(made.pages), ""]
    ])
    return figures
  }
}

/** Runs the program in a child process. Resolves with its report after it has exited. */
function inProcess<A>(...args: ReadonlyArray<string>): Promise<A> {
  return new Promise((resolve, reject) => {
    const child = fork(program, [...args], { execArgv: [...NODE_FLAGS], env: { ...process.env, ...ENVIRONMENT } })
    let told: A | undefined
    child.on("message", (message) => (told = message as A))
    child.on("close", (code) => {
      if (told === undefined || code !== 0) reject(new Error(`cold-start ${args[0] ?? ""} ended with ${code}`))
      else resolve(told)
    })
  })
}
