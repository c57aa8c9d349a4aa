/**
 * Measures what the commit log costs:
 *
 * - Commits per second on SQLite, with one and with three processes on one file, and with and without fsync.
 * - The time per batch to decide, encode and apply a commit.
 * - The size of a run in an entry, and its memory in the log state.
 *
 * Everything is real except the segments, which nothing reads. Run it alone on a quiet machine:
 * `node test/bench/log/log.bench.ts [--quick]`.
 */
import { type ChildProcess, fork } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { Effect, Layer, References } from "effect"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import * as entropy from "#backends/entropy.ts"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import { defaultSettings } from "#core/config/settings.ts"
import * as followedLog from "#core/log/tail/followed-log.ts"
import * as peeredLog from "#core/peer/peered-log.ts"
import * as membership from "#regions/membership.ts"
import * as tcp from "#backends/network/tcp.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { freePort } from "../../support/free-ports.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { DEFAULT_PROFILE } from "../../samples/profiles.ts"
import { closedBlockServer, passingWriteCheck, unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { type Figures, measureInProcess, printTable, quantile, rounded } from "../benchmark.ts"
import { commitOf, createTopic, PARTITIONS, RECORDS_PER_BATCH, TOPIC } from "./commit-commands.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"

/** `sequence` counts the earlier batches of each idempotent producer. A negative value disables idempotence. */
const commitOfRuns = (runs: number, sequence = -1): CommitSegment =>
  commitOf(
    Array.from({ length: runs }, (_, index) => {
      const partition = (index * 7) % PARTITIONS
      if (sequence < 0) return { partition, producerId: -1, baseSequence: -1 }
      return { partition, producerId: partition + 4_000, baseSequence: sequence * RECORDS_PER_BATCH }
    })
  )

interface Throughput {
  readonly commits: number
  readonly rows: number
  readonly elapsedMs: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  readonly cpuMicrosecondsPerCommit: number
}

/** Submits commits for `durationMs`, with `concurrency` of them in flight. */
const commitFor = (options: { file: string; fsync: boolean; durationMs: number; concurrency: number }) =>
  Effect.gen(function* () {
    const log = yield* CommitLog
    yield* log.submit(createTopic)
    yield* Effect.promise(ready)
    let rows = 0
    log.onApplied(() => (rows += 1))
    const latencies: Array<number> = []
    const cpuBefore = process.cpuUsage()
    const startedMs = performance.now()
    const submitter = Effect.gen(function* () {
      while (performance.now() - startedMs < options.durationMs) {
        const beforeMs = performance.now()
        yield* log.submit(commitOfRuns(1))
        latencies.push(performance.now() - beforeMs)
      }
    })
    yield* Effect.all(
      Array.from({ length: options.concurrency }, () => submitter),
      { concurrency: "unbounded" }
    )
    const cpu = process.cpuUsage(cpuBefore)
    return {
      commits: latencies.length,
      rows,
      elapsedMs: performance.now() - startedMs,
      p50Ms: quantile(latencies, 0.5),
      p99Ms: quantile(latencies, 0.99),
      maxMs: Math.max(...latencies),
      cpuMicrosecondsPerCommit: (cpu.user + cpu.system) / latencies.length
    } satisfies Throughput
  }).pipe(Effect.provide(agentLog(options)), Effect.provideService(References.MinimumLogLevel, "Error"))

/** Assembles the log as an agent does, with a peer port for the other processes. */
const agentLog = ({ file, fsync }: { readonly file: string; readonly fsync: boolean }) =>
  Layer.unwrap(
    Effect.map(Effect.promise(freePort), (peerPort) => {
      const place = { region: "local", zone: "local", host: "127.0.0.1", peerHost: "127.0.0.1" }
      return peeredLog
        .layer({ shard: 0, homeRegion: place.region, host: place.host, port: peerPort, settings: defaultSettings })
        .pipe(
          Layer.provide(Layer.mergeAll(peeredLog.linksLayer({ shard: 0 }), closedBlockServer, passingWriteCheck)),
          Layer.provide(
            membership.layer({
              agent: { name: `bench-${process.pid}`, ...place, port: 0, peerPort },
              profile: DEFAULT_PROFILE,
              ttlMs: 3_000
            })
          ),
          Layer.provide(followedLog.layer({ shard: 0 })),
          Layer.provide(
            Layer.mergeAll(
              Layer.effect(MetadataStore, sqlite.make({ file, fsync })),
              entropy.layer,
              tcp.layer,
              tcpConnector.layer,
              unpublishedMetrics
            )
          )
        )
    })
  )

/** Reports this child as ready, and waits for the parent's signal, so that all children start together. */
const ready = (): Promise<void> =>
  new Promise((resolve) => {
    process.once("message", () => resolve())
    process.send!("ready")
  })

type CommitOptions = Parameters<typeof commitFor>[0]

/** Runs `commitFor` concurrently in `count` processes that share one database file. */
const commitInProcesses = async (count: number, options: CommitOptions): Promise<ReadonlyArray<Throughput>> => {
  const children = Array.from({ length: count }, () => fork(import.meta.filename, ["--child", JSON.stringify(options)]))
  const messageOf = <A>(child: ChildProcess): Promise<A> =>
    new Promise((resolve, reject) => {
      child.once("message", (message) => resolve(message as A))
      child.once("exit", (code) => reject(new Error(`a writer ended: ${code}`)))
    })
  await Promise.all(children.map((child) => messageOf<string>(child)))
  for (const child of children) child.send("go")
  return Promise.all(children.map((child) => messageOf<Throughput>(child)))
}

const WRITERS = [
  { processes: 1, fsync: false, concurrency: 1 },
  { processes: 1, fsync: false, concurrency: 64 },
  { processes: 1, fsync: true, concurrency: 1 },
  { processes: 1, fsync: true, concurrency: 64 },
  { processes: 3, fsync: false, concurrency: 1 },
  { processes: 3, fsync: true, concurrency: 1 },
  { processes: 3, fsync: true, concurrency: 16 }
]

const throughput = async (dir: string, isQuick: boolean): Promise<Figures> => {
  const durationMs = isQuick ? 1_000 : 5_000
  const rows = [
    ["appenders", "fsync", "in flight", "commits/s", "rows/s", "each", "p50 ms", "p99 ms", "max ms", "CPU us"]
  ]
  const figures: Record<string, Figures> = {}
  for (const { processes, fsync, concurrency } of isQuick ? WRITERS.slice(-1) : WRITERS) {
    const name = `${processes}-process${fsync ? "-fsync" : ""}-${concurrency}`
    const file = join(dir, `${name}.db`)
    const all = await commitInProcesses(processes, { file, fsync, durationMs, concurrency })
    const perSecond = all.map((one) => (one.commits / one.elapsedMs) * 1_000)
    const total = perSecond.reduce((sum, one) => sum + one, 0)
    const rowsPerSecond = Math.max(...all.map((one) => (one.rows / one.elapsedMs) * 1_000))
    const [p50Ms, p99Ms, maxMs] = (["p50Ms", "p99Ms", "maxMs"] as const).map((key) =>
      rounded(Math.max(...all.map((one) => one[key])))
    ) as [number, number, number]
    const cpuUs = all.reduce((sum, one) => sum + one.cpuMicrosecondsPerCommit, 0) / all.length
    const each = perSecond.map((one) => one.toFixed(0)).join("/")
    figures[name] = {
      commitsPerSecond: rounded(total, 0),
      slowest: rounded(Math.min(...perSecond), 0),
      p50Ms,
      p99Ms,
      maxMs
    }
    const cells = [processes, fsync ? "yes" : "no", concurrency, total.toFixed(0), rowsPerSecond.toFixed(0), each]
    rows.push([...cells, p50Ms, p99Ms, maxMs, cpuUs.toFixed(0)].map(String))
  }
  printTable(rows)
  return figures
}

const newState = (): MutableLogState => {
  const state = createLogState(0)
  applyRow(state, rowAfter(state, encodeEntry(decide(state, [createTopic], { nowMs: Date.now() }).effects)))
  return state
}

const rowAfter = (state: MutableLogState, entry: Uint8Array) => ({
  shard: 0,
  seq: state.seq + 1,
  epoch: 0,
  isKept: false,
  nonce: randomBytes(16).toString("hex"),
  prevNonce: state.nonce,
  entry
})

/** Measures the microseconds per batch and the bytes per run, for segments with `runs` runs. */
const pureCosts = (runs: number, rounds: number): Figures => {
  const state = newState()
  const spent = { decide: 0, encode: 0, state: 0 }
  let bytes = 0
  for (let round = 0; round < rounds; round += 1) {
    const command = commitOfRuns(runs, runs <= PARTITIONS ? round : -1)
    const startedMs = performance.now()
    const { effects } = decide(state, [command], { nowMs: Date.now() })
    const decidedMs = performance.now()
    const entry = encodeEntry(effects)
    const encodedMs = performance.now()
    applyRow(state, rowAfter(state, entry))
    const appliedMs = performance.now()
    bytes += entry.length
    if (round < rounds / 10) continue
    spent.decide += decidedMs - startedMs
    spent.encode += encodedMs - decidedMs
    spent.state += appliedMs - encodedMs
  }
  const batches = runs * rounds * 0.9
  const perBatch = (spentMs: number): number => rounded((spentMs * 1_000) / batches, 3)
  return {
    decideMicroseconds: perBatch(spent.decide),
    encodeMicroseconds: perBatch(spent.encode),
    applyMicroseconds: perBatch(spent.state),
    bytesPerRun: rounded(bytes / (runs * rounds), 1)
  }
}

/** Measures the heap and buffer bytes per run in a large log state. */
const memoryPerRun = (segments: number): Figures => {
  const collect = (globalThis as { readonly gc?: () => void }).gc
  collect?.()
  const before = process.memoryUsage()
  const state = newState()
  for (let segment = 0; segment < segments; segment += 1) {
    applyRow(
      state,
      rowAfter(state, encodeEntry(decide(state, [commitOfRuns(PARTITIONS)], { nowMs: Date.now() }).effects))
    )
  }
  collect?.()
  const after = process.memoryUsage()
  const runs = segments * PARTITIONS
  if (state.topicById(TOPIC)!.partitions[0]!.runCount !== segments) throw new Error("the log state lost runs")
  return {
    runs,
    heapBytesPerRun: rounded((after.heapUsed - before.heapUsed) / runs, 1),
    bufferBytesPerRun: rounded((after.arrayBuffers - before.arrayBuffers) / runs, 1),
    measuredAfterCollection: collect === undefined ? 0 : 1
  }
}

export const run = async (options: { readonly quick?: boolean } = {}): Promise<Figures> => {
  const dir = mkdtempSync(join(tmpdir(), "meridian-bench-log-"))
  try {
    const pure: Record<string, Figures> = {}
    const rows = [["runs/segment", "decide us/batch", "encode us/batch", "apply us/batch", "bytes/run"]]
    for (const runs of [1, 20, 200]) {
      const costs = pureCosts(runs, Math.ceil((options.quick === true ? 20_000 : 200_000) / runs))
      pure[`runs-${runs}`] = costs
      rows.push([String(runs), ...Object.values(costs).map(String)])
    }
    printTable(rows)
    const memory = await measureInProcess(import.meta.filename, ["--memory", options.quick === true ? "500" : "5000"])
    printTable([Object.keys(memory), Object.values(memory).map(String)])
    return { pure, memory, commits: await throughput(dir, options.quick === true) }
  } finally {
    rmSync(dir, { recursive: true, force: true })
  }
}

const [mode, argument] = process.argv.slice(2)
if (mode === "--child") {
  process.send!(await Effect.runPromise(commitFor(JSON.parse(argument!) as CommitOptions)))
  process.disconnect()
} else if (mode === "--memory") {
  process.send!(memoryPerRun(Number(argument)))
  process.disconnect()
} else if (import.meta.main) {
  await run({ quick: mode === "--quick" })
}
