/**
 * Measures how long producers wait when the sequencer's agent is killed (kill -9) or frozen (SIGSTOP).
 *
 * A playground of three regions runs on SQLite, and on PostgreSQL if it is installed. Agents on SQLite are not frozen:
 * one that is frozen during a write keeps the file locked, so the result would depend on the moment of the signal.
 *
 * In each region, a producer that knows only the local agent sends a record every 20 ms, without waiting for responses.
 * Each round signals the current sequencer. The gap is the longest time without an acknowledgement for a producer in an
 * unaffected region. The agent then returns, because the playground restarts it or it gets SIGCONT. The next round
 * starts when all producers are steady again.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { Layer, Logger, ManagedRuntime } from "effect"
import * as entropy from "#backends/entropy.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import * as followedLog from "#core/log/tail/followed-log.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { parsePostgresUrl } from "#regions/topology/postgres-url.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { delay } from "../../peers/child-process.ts"
import { postgresMissing, startPostgres } from "../../peers/postgres/postgres.ts"
import { startPlayground } from "../../system/harness.ts"
import { until } from "../../support/until.ts"
import {
  type Benchmark,
  type BenchmarkOptions,
  type Figures,
  printTable,
  quantile,
  randomBatch,
  rounded
} from "../benchmark.ts"
import { checkProduced, produceFrame, RawConnection } from "../raw-connection.ts"
import { type EpochHolder } from "#core/log/state/base-state.ts"

const FAULTS = { "kill -9": "SIGKILL", SIGSTOP: "SIGSTOP" } as const
type Fault = keyof typeof FAULTS
const ON_SQLITE: ReadonlyArray<Fault> = ["kill -9"]
const ON_SERVER: ReadonlyArray<Fault> = ["kill -9", "SIGSTOP"]

const topic = "takeover"
const intervalMs = 20
/** A producer is steady if its acknowledgements in the last `steadyMs` had no gap of `steadyGapMs` or more. */
const steadyMs = 1_000
const steadyGapMs = 250
const roundDeadlineMs = 60_000
const followEveryMs = 100

export const takeover: Benchmark = {
  name: "takeover",
  needsKafka: false,
  run: async (options) => {
    const rows = [["gap of produce, ms", "fault", "rounds", "p50", "max", "refused"]]
    const figures: Record<string, Figures> = {}
    figures["sqlite"] = await measure(options, "sqlite", undefined, rows)
    const missing = postgresMissing()
    if (missing === undefined) {
      const server = await startPostgres({ logFile: join(options.dir, "postgresql.log") })
      try {
        figures["postgresql"] = await measure(options, "postgresql", server.url(), rows)
      } finally {
        await server.stop()
      }
    } else console.log(`  on PostgreSQL: left out: ${missing}`)
    printTable(rows)
    return figures
  }
}

async function measure(
  { dir, quick }: BenchmarkOptions,
  database: string,
  metadata: string | undefined,
  rows: Array<ReadonlyArray<string>>
): Promise<Figures> {
  const place = join(dir, database)
  const cluster = await startPlayground(place, metadata === undefined ? {} : { metadata })
  const producers: Array<Producer> = []
  const following = follow(place, metadata)
  try {
    await cluster.createTopic(topic, PLAYGROUND_REGIONS.length)
    const { tail } = await following.runPromise(FollowedLog)
    const sequencer = (): Sequencer => ({ holder: tail.state.holder, epoch: tail.state.epoch })
    for (const [region, address] of cluster.bootstrap.entries()) producers.push(new Producer(address, region))
    const figures: Record<string, Figures> = {}
    const rounds = quick ? 1 : 12
    for (const fault of metadata === undefined ? ON_SQLITE : ON_SERVER) {
      const gapsMs: Array<number> = []
      const refusedBefore = refusedBy(producers)
      for (let round = 0; round < rounds; round++)
        gapsMs.push(...(await hit({ dir: place, sequencer, producers, fault })))
      const refused = refusedBy(producers) - refusedBefore
      const [p50Ms, maxMs] = [rounded(quantile(gapsMs, 0.5), 0), rounded(Math.max(...gapsMs), 0)]
      figures[fault.replace(" ", "")] = { rounds, p50Ms, maxMs, refused }
      rows.push([database, fault, String(rounds), String(p50Ms), String(maxMs), String(refused)])
    }
    return figures
  } finally {
    for (const producer of producers) producer.stop()
    await following.dispose()
    await cluster.stop()
  }
}

interface Sequencer {
  readonly holder: EpochHolder | undefined
  readonly epoch: number
}

/** Follows the log directly in the database, so it does not depend on any agent. */
function follow(dir: string, metadata: string | undefined): ManagedRuntime.ManagedRuntime<FollowedLog, unknown> {
  const store =
    metadata === undefined ? sqlite.make({ file: join(dir, "metadata.db"), fsync: false }) : server(metadata)
  const log = followedLog.layer({ shard: 0, pollIntervalMs: followEveryMs })
  return ManagedRuntime.make(
    log.pipe(Layer.provide([Layer.effect(MetadataStore, store), entropy.layer]), Layer.provideMerge(Logger.layer([])))
  )
}

/** Opens the PostgreSQL store without migrating it, because the playground has already created the tables. */
function server(url: string): ReturnType<typeof postgres.make> {
  const locations = parsePostgresUrl(url, process.cwd())
  if (typeof locations === "string") throw new Error(locations)
  const regionConfig = { regions: PLAYGROUND_REGIONS, home: PLAYGROUND_REGIONS[0] }
  const options = {
    servers: locations.map((location) => ({ field: "metadata.url", ...location })),
    cluster: "playground",
    regionConfig
  }
  return postgres.make(options, { migrate: "manual" })
}

interface Round {
  readonly dir: string
  readonly sequencer: () => Sequencer
  /** One per region. */
  readonly producers: ReadonlyArray<Producer>
  readonly fault: Fault
}

/** Runs one round, and returns the gap of each producer in an unaffected region. */
async function hit({ dir, sequencer, producers, fault }: Round): Promise<ReadonlyArray<number>> {
  await until("all producers are served", roundDeadlineMs, () => producers.every((each) => each.isSteady()))
  const { holder, epoch } = sequencer()
  if (holder === undefined) throw new Error("the log has no sequencer")
  const pid = Number.parseInt(readFileSync(join(dir, "agents", `${holder.name}.pid`), "utf8"), 10)
  const well = producers.filter(({ region }) => PLAYGROUND_REGIONS[region] !== holder.region)
  // A random delay varies the moment of the fault relative to the last record.
  await delay(Math.random() * intervalMs)
  const fromMs = performance.now()
  process.kill(pid, FAULTS[fault])
  for (const producer of producers) if (!well.includes(producer)) producer.forget()
  try {
    await until("another agent sequences the log, and producers are served", roundDeadlineMs, () => {
      const isOver = performance.now() - fromMs > steadyMs && sequencer().epoch > epoch
      return isOver && well.every((each) => each.isSteady())
    })
  } finally {
    if (fault === "SIGSTOP") process.kill(pid, "SIGCONT")
  }
  return well.map((each) => each.longestGapMs(fromMs))
}

function refusedBy(producers: ReadonlyArray<Producer>): number {
  return producers.reduce((sum, { refused }) => sum + refused, 0)
}

/** Sends a record to one agent every 20 ms, and reconnects when the connection is lost. */
class Producer {
  readonly region: number
  /** The number of error responses. */
  refused = 0
  private readonly address: string
  private readonly frame: Buffer
  private readonly ackedAtMs: Array<number> = []
  private connection: RawConnection | undefined
  private isStopped = false

  constructor(address: string, region: number) {
    this.address = address
    this.region = region
    this.frame = produceFrame(topic, [{ partition: region, batch: randomBatch(1) }])
    void this.run()
  }

  stop(): void {
    this.isStopped = true
    this.connection?.close()
  }

  /** Discards past acknowledgements, so that the producer is steady only after it has been served again. */
  forget(): void {
    this.ackedAtMs.length = 0
  }

  isSteady(): boolean {
    const nowMs = performance.now()
    const recent = this.ackedAtMs.filter((atMs) => atMs > nowMs - steadyMs)
    return gapMs([nowMs - steadyMs, ...recent, nowMs]) < steadyGapMs
  }

  /** Returns the longest gap between acknowledgements, starting from the last one before `fromMs`. */
  longestGapMs(fromMs: number): number {
    const before = this.ackedAtMs.findLast((atMs) => atMs <= fromMs) ?? fromMs
    return gapMs([before, ...this.ackedAtMs.filter((atMs) => atMs > fromMs)])
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      try {
        this.connection ??= await RawConnection.open(this.address)
        void this.send(this.connection)
      } catch {
        // The agent is down until the playground restarts it.
      }
      await delay(intervalMs)
    }
  }

  private async send(connection: RawConnection): Promise<void> {
    let answer: Buffer
    try {
      answer = await connection.request(this.frame)
    } catch {
      if (this.connection === connection) this.connection = undefined
      connection.close()
      return
    }
    try {
      checkProduced(answer)
      this.ackedAtMs.push(performance.now())
    } catch {
      this.refused++
    }
  }
}

function gapMs(timesMs: ReadonlyArray<number>): number {
  return Math.max(...timesMs.slice(1).map((atMs, index) => atMs - timesMs[index]!))
}
