/**
 * A child process of the benchmark `commit`. It runs the commit logs of some agents, and generates their load.
 *
 * Everything from the submitter down to the sockets and the database is the product's code. Only the segments are
 * synthetic, because nothing here reads them. The parent starts the measurement and receives the figures through IPC
 * messages. The process exits when its parent does.
 */
import { monitorEventLoopDelay, performance } from "node:perf_hooks"
import { type Context, Effect, Layer, References, Result, type Scope } from "effect"
import { delayedConnector } from "#backends/emulation/delayed-connector.ts"
import { delayedDatabase } from "#backends/emulation/delayed-database.ts"
import { roundTripMs, type Wan } from "#backends/emulation/wan.ts"
import * as entropy from "#backends/entropy.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import * as tcp from "#backends/network/tcp.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { defaultSettings } from "#core/config/settings.ts"
import * as followedLog from "#core/log/tail/followed-log.ts"
import { SequencerView } from "#core/log/sequenced-log.ts"
import { configLimits } from "#core/config/limits.ts"
import * as peeredLog from "#core/peer/peered-log.ts"
import { Connector } from "#core/ports/connector.ts"
import { type MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import * as membership from "#regions/membership.ts"
import { parsePostgresUrl } from "#regions/topology/postgres-url.ts"
import { delay } from "../../peers/child-process.ts"
import { DEFAULT_PROFILE } from "../../samples/profiles.ts"
import { closedBlockServer, passingWriteCheck, unpublishedMetrics } from "../../fakes/stand-in-layers.ts"
import { until } from "../../support/until.ts"
import { commitOf, createTopic, IdempotentLoad } from "./commit-commands.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"

export interface AgentPlace {
  readonly name: string
  readonly region: string
  readonly peerPort: number
}

export type Database =
  | { readonly kind: "postgresql"; readonly url: string }
  | { readonly kind: "sqlite"; readonly file: string }

/**
 * `flush` submits one segment per interval, without waiting for the previous commit. `saturate` keeps `inFlight`
 * commits in flight at all times.
 */
export type Load =
  | { readonly kind: "none" }
  | { readonly kind: "flush"; readonly intervalMs: number; readonly runs: number }
  | { readonly kind: "saturate"; readonly inFlight: number; readonly runs: number }

export interface AgentsOptions {
  readonly database: Database
  readonly homeRegion: string
  /** The agents of all processes. */
  readonly agents: ReadonlyArray<AgentPlace>
  /** The range of indexes in `agents` that run in this process. The end is exclusive. */
  readonly here: readonly [first: number, after: number]
  readonly wan: Wan
  readonly load: Load
  readonly warmUpMs: number
  readonly measureMs: number
}

export interface AgentsFigures {
  /** The latencies of the commits that were submitted and completed during the measurement. */
  readonly latenciesMs: ReadonlyArray<number>
  readonly submitted: number
  readonly answered: number
  /** `failed` counts failed commits, and `refused` counts rejected batches. Both are 0 in a healthy run. */
  readonly failed: number
  readonly refused: number
  /** The number of log rows that these agents applied during the measurement. */
  readonly rows: number
  /** The durations of these agents' appends. They include the database, the emulated quorum delay, and timer lag. */
  readonly appendsMs: ReadonlyArray<number>
  /** Whether the sequencer stayed in this process, stayed in another one, or moved during the measurement. */
  readonly sequencer: "here" | "elsewhere" | "moved"
  readonly cpuMs: number
  /** The event loop's utilization, from 0 to 1. */
  readonly loopBusy: number
  readonly loopLateP99Ms: number
  readonly elapsedMs: number
}

/** A message from the parent. */
export type Order = "go" | "end"
/**
 * The messages to the parent, in order: the agents are running, they have discovered each other and the sequencer, and
 * the measurement is complete.
 */
export type Report =
  | { readonly kind: "up" }
  | { readonly kind: "ready" }
  | { readonly kind: "figures"; readonly figures: AgentsFigures }

const readyDeadlineMs = 60_000
const loopResolutionMs = 10

interface Agent {
  readonly index: number
  readonly log: CommitLog["Service"]
  readonly view: SequencerView["Service"]
  readonly members: () => number
}

const storeLayer = ({ database, agents, homeRegion }: AgentsOptions): Layer.Layer<MetadataStore, MetadataError> => {
  if (database.kind === "sqlite") return Layer.effect(MetadataStore, sqlite.make({ file: database.file, fsync: false }))
  const locations = parsePostgresUrl(database.url, process.cwd())
  if (typeof locations === "string") throw new Error(locations)
  const regions = [...new Set(agents.map(({ region }) => region))]
  const servers = locations.map((location) => ({ field: "metadata.url", ...location }))
  return Layer.effect(
    MetadataStore,
    postgres.make({ servers, cluster: "bench", regionConfig: { regions, home: homeRegion } })
  )
}

/** The durations of this process's appends during the measurement. */
let appendsMs: Array<number> = []

const timedAppends = (store: MetadataStore["Service"]): MetadataStore["Service"] => ({
  ...store,
  append: (row) =>
    Effect.suspend(() => {
      const startedAtMs = performance.now()
      return Effect.tap(store.append(row), () => Effect.sync(() => appendsMs.push(performance.now() - startedAtMs)))
    })
})

/** Assembles an agent's log as bin/ does, and adds the network delays of its region. */
const agentLayer = (options: AgentsOptions, place: AgentPlace) => {
  const { homeRegion, wan, agents } = options
  const oneWayMs = (region: string): number => roundTripMs(wan, place.region, region) / 2
  const store = Layer.effect(
    MetadataStore,
    Effect.map(MetadataStore, (inner) =>
      timedAppends(delayedDatabase(inner, { oneWayMs: oneWayMs(homeRegion), standbyMs: wan.standbyMs }))
    )
  ).pipe(Layer.provide(storeLayer(options)))
  const connector = Layer.effect(
    Connector,
    Effect.map(Connector, (inner) => {
      const regionOf = new Map(agents.map(({ peerPort, region }) => [peerPort, region]))
      return delayedConnector(inner, (port) => Effect.succeed(oneWayMs(regionOf.get(port)!)))
    })
  ).pipe(Layer.provide(tcpConnector.layer))
  const { name, region, peerPort } = place
  const host = "127.0.0.1"
  const agent = { name, region, zone: region, host, port: 0, peerHost: host, peerPort }
  return peeredLog
    .layer({ shard: 0, homeRegion, host, port: peerPort, settings: defaultSettings })
    .pipe(
      Layer.provide(Layer.mergeAll(peeredLog.linksLayer({ shard: 0 }), closedBlockServer, passingWriteCheck)),
      Layer.provideMerge(membership.layer({ agent, profile: DEFAULT_PROFILE, ttlMs: configLimits.membershipTtlMs })),
      Layer.provide(followedLog.layer({ shard: 0 })),
      Layer.provide(Layer.mergeAll(store, connector, entropy.layer, tcp.layer, unpublishedMetrics))
    )
}

const agentOf = (
  index: number,
  context: Context.Context<CommitLog | SequencerView | membership.Membership>
): Effect.Effect<Agent> =>
  Effect.gen(function* () {
    const { agents } = yield* membership.Membership
    return { index, log: yield* CommitLog, view: yield* SequencerView, members: () => agents().length }
  }).pipe(Effect.provideContext(context))

const agentsUp = Effect.fnUntraced(function* (
  options: AgentsOptions
): Effect.fn.Return<ReadonlyArray<Agent>, unknown, Scope.Scope> {
  const [first, after] = options.here
  return yield* Effect.forEach(
    options.agents.slice(first, after),
    (place, offset) =>
      Effect.flatMap(Layer.build(agentLayer(options, place)), (context) => agentOf(first + offset, context)),
    { concurrency: 4 }
  )
})

interface Count {
  readonly latenciesMs: Array<number>
  submitted: number
  answered: number
  failed: number
  refused: number
}

/** Submits a commit, and records its outcome in `count`. */
const submit = async (agent: Agent, command: CommitSegment, count: Count): Promise<void> => {
  const startedAtMs = performance.now()
  count.submitted++
  const answer = await Effect.runPromise(Effect.result(agent.log.submit(command)))
  if (Result.isFailure(answer)) return void count.failed++
  count.latenciesMs.push(performance.now() - startedAtMs)
  count.answered++
  for (const batches of answer.success.runs)
    for (const { result: batchResult } of batches) if (batchResult !== "accepted") count.refused++
}

const flush = async (agent: Agent, load: Load & { kind: "flush" }, stop: Stop, count: () => Count): Promise<void> => {
  const commands = new IdempotentLoad(agent.index)
  const underWay = new Set<Promise<void>>()
  await delay(Math.random() * load.intervalMs)
  while (!stop.isOver) {
    const submitted = submit(agent, commands.next(load.runs), count())
    underWay.add(submitted)
    void submitted.finally(() => underWay.delete(submitted))
    // Jitter keeps the agents from synchronizing with each other and with periodic timers.
    await delay(load.intervalMs * (0.9 + 0.2 * Math.random()))
  }
  await Promise.all(underWay)
}

const saturate = async (
  agent: Agent,
  load: Load & { kind: "saturate" },
  stop: Stop,
  count: () => Count
): Promise<void> => {
  const batches = Array.from({ length: load.runs }, (_, partition) => ({
    partition,
    producerId: -1,
    baseSequence: -1
  }))
  // The command is built once, because the load generator must be cheaper than the code that it measures.
  const command = commitOf(batches)
  const one = async (): Promise<void> => {
    while (!stop.isOver) {
      const segmentId = crypto.randomUUID().replaceAll("-", "")
      await submit(agent, { ...command, segmentId, createdAtMs: Date.now() }, count())
    }
  }
  await Promise.all(Array.from({ length: load.inFlight }, one))
}

/** Signals the end of the load. */
class Stop {
  isOver = false
  end: () => void = () => {}
  readonly over = new Promise<void>((resolve) => {
    this.end = () => {
      this.isOver = true
      resolve()
    }
  })
}

const newCount = (): Count => ({ latenciesMs: [], submitted: 0, answered: 0, failed: 0, refused: 0 })

const measure = async (options: AgentsOptions, agents: ReadonlyArray<Agent>): Promise<AgentsFigures> => {
  const { load, warmUpMs, measureMs } = options
  const stop = new Stop()
  let count = newCount()
  const loads = agents.map((agent) => {
    if (load.kind === "none") return stop.over
    return load.kind === "flush" ? flush(agent, load, stop, () => count) : saturate(agent, load, stop, () => count)
  })
  const running = Promise.all(loads)
  await Promise.race([delay(warmUpMs), running])
  const [lateness, before] = [monitorEventLoopDelay({ resolution: loopResolutionMs }), snapshot(agents)]
  lateness.enable()
  count = newCount()
  const { latenciesMs } = count
  appendsMs = []
  await Promise.race([delay(measureMs), running])
  const [after, counted] = [
    snapshot(agents),
    { ...count, latenciesMs: latenciesMs.slice(), appendsMs: appendsMs.slice() }
  ]
  lateness.disable()
  stop.end()
  await running
  const { user, system } = process.cpuUsage(before.cpu)
  return {
    ...counted,
    rows: after.rows - before.rows,
    sequencer: before.epoch !== after.epoch ? "moved" : after.isSequencing ? "here" : "elsewhere",
    cpuMs: (user + system) / 1_000,
    loopBusy: performance.eventLoopUtilization(after.loop, before.loop).utilization,
    loopLateP99Ms: Math.max(0, lateness.percentile(99) / 1e6 - loopResolutionMs),
    elapsedMs: after.atMs - before.atMs
  }
}

const snapshot = (agents: ReadonlyArray<Agent>) => ({
  rows: agents[0]!.log.state.seq,
  epoch: agents[0]!.view.epoch(),
  isSequencing: agents.some(({ view }) => view.isActing()),
  cpu: process.cpuUsage(),
  loop: performance.eventLoopUtilization(),
  atMs: performance.now()
})

const report = (message: Report): void => void process.send!(message)

const ordered = (order: Order): Promise<void> =>
  new Promise((resolve) => {
    const take = (message: unknown): void => {
      if (message !== order) return
      process.off("message", take)
      resolve()
    }
    process.on("message", take)
  })

/** Waits until every agent knows all other agents, the sequencer and the topic. */
const untilReady = async (options: AgentsOptions, agents: ReadonlyArray<Agent>): Promise<void> => {
  await until("the agents know each other, the sequencer and the topic", readyDeadlineMs, () =>
    agents.every(
      ({ log, view, members }) =>
        view.holder() !== undefined &&
        log.state.topicById(createTopic.topicId) !== undefined &&
        members() === options.agents.length
    )
  )
}

const main = (options: AgentsOptions): Effect.Effect<never, unknown, Scope.Scope> =>
  Effect.gen(function* () {
    const agents = yield* agentsUp(options)
    if (options.here[0] === 0) yield* agents[0]!.log.submit(createTopic)
    report({ kind: "up" })
    const go = ordered("go")
    yield* Effect.promise(() => untilReady(options, agents))
    report({ kind: "ready" })
    yield* Effect.promise(() => go)
    report({ kind: "figures", figures: yield* Effect.promise(() => measure(options, agents)) })
    return yield* Effect.never
  })

if (import.meta.main) {
  process.once("disconnect", () => process.exit(1))
  // Exit without a graceful shutdown, because the database is discarded anyway.
  void ordered("end").then(() => process.exit(0))
  const options = JSON.parse(process.argv[2]!) as AgentsOptions
  await Effect.runPromise(
    Effect.scoped(main(options)).pipe(Effect.provideService(References.MinimumLogLevel, "Warn"))
  ).catch((error: unknown) => {
    console.error(error)
    process.exit(1)
  })
}
