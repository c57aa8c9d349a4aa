/**
 * The benchmark `run-costs` measures the commit costs in costs.ts: the CPU time that the main threads of real agents
 * spend on commits, with index flushes, checkpoints, the archive and V8's garbage collection.
 *
 * Three agent processes use PostgreSQL, directory buckets and the delays of `playground --realistic`, so several entries
 * are in flight. One agent is the sequencer, one performs the tasks that the sequencer delegates, and one only follows
 * the log. commit-load.ts stands in for the agents that write segments. The figures include the agents' idle work, so they
 * rise if a busy machine slows the load down.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { GiB } from "#core/model/byte-units.ts"
import { PLAYGROUND_CLUSTER } from "#regions/topology/topology.ts"
import { stop } from "../../peers/child-process.ts"
import { makeDatabase, postgresMissing, startPostgres } from "../../peers/postgres/postgres.ts"
import { NO_AUTOMATIC_GUESTS, startAgentProcess } from "../../support/agent-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { type Agent, agentAt } from "../../system/cluster-agent.ts"
import { type Benchmark, type Figures, printTable, rounded, selectByName } from "../benchmark.ts"
import { startUsageMeter } from "../process-cost.ts"
import { type ClusterAccess, type CommitShape, openCommitLoad, readCluster } from "./commit-load.ts"
import { REGIONS } from "./regions.ts"

interface Case extends CommitShape {
  readonly name: string
  readonly warmUpSegments: number
  readonly segments: number
}

/** A window has about a million runs, so a measurement covers one flush to index pages. */
const USUAL = {
  partitions: 12_000,
  runsPerSegment: 1_000,
  batchesPerRun: 1,
  segmentsPerSecond: 48,
  warmUpSegments: 300,
  segments: 1_000
}

/** The cases share one cluster, and each has its own topics. The first one waits until there are runs to flush. */
const CASES: ReadonlyArray<Case> = [
  { ...USUAL, name: "usual", warmUpSegments: 1_300 },
  { ...USUAL, name: "three-batches", batchesPerRun: 3 },
  { ...USUAL, name: "small-segments", partitions: 1_000, runsPerSegment: 10, segmentsPerSecond: 144, segments: 3_000 },
  { ...USUAL, name: "many-partitions", partitions: 100_000 }
]

const AGENTS = [
  { name: "sequencer", region: REGIONS[0], roles: "sequence" },
  { name: "delegate", region: REGIONS[0], roles: "serve,background" },
  { name: "follower", region: REGIONS[1], roles: "serve,background" }
] as const

const DEADLINE_MS = 300_000
const PROGRAM = join(import.meta.dirname, "../../../bin/meridian.ts")
const NODE_OPTIONS = `${process.env["NODE_OPTIONS"] ?? ""} --import=${import.meta.resolve("./patient-agent.ts")}`

export const runCosts: Benchmark = {
  name: "run-costs",
  needsKafka: false,
  isOnRequest: true,
  missing: async () => postgresMissing(),
  run: async ({ dir, quick, cases }) => {
    await using started = new AsyncDisposableStack()
    const server = await startPostgres({ logFile: join(dir, "postgresql.log") })
    started.defer(server.stop)
    const url = await makeDatabase(server.url())
    const agents = await startAgents(started, dir, url)
    const figures: Record<string, Figures> = {}
    const cluster = await Effect.runPromise(Effect.scoped(readCluster(url)))
    for (const each of selectByName("case", CASES, cases)) {
      const shortened = quick ? { ...each, warmUpSegments: 300, segments: 600 } : each
      figures[each.name] = await measure(shortened, agents, cluster)
      console.error(`  (${each.name}: ${JSON.stringify(figures[each.name])})`)
    }
    printTable([
      ["µs of the main thread for a segment", ...Object.keys(Object.values(figures)[0]!)],
      ...Object.entries(figures).map(([name, row]) => [name, ...Object.values(row).map(String)])
    ])
    return figures
  }
}

const measure = async (shape: Case, agents: ReadonlyArray<Agent>, cluster: ClusterAccess): Promise<Figures> => {
  const catchUp = Effect.promise(() => awaitSameSeq(agents))
  return await Effect.gen(function* () {
    const commit = yield* openCommitLoad(cluster, shape)
    yield* commit(shape.warmUpSegments)
    const firstSeq = yield* catchUp
    const meters = agents.map(({ name, pid }) => [name, startUsageMeter([pid()])] as const)
    const startMs = performance.now()
    yield* commit(shape.segments)
    const seconds = (performance.now() - startMs) / 1_000
    const entries = (yield* catchUp) - firstSeq
    const costs = meters.map(([name, read]) => [name, rounded((read().mainThreadMs * 1_000) / shape.segments, 0)])
    return {
      ...Object.fromEntries(costs),
      runsPerSegment: shape.runsPerSegment,
      segmentsPerEntry: rounded(shape.segments / entries, 1),
      runsPerSecond: rounded((shape.segments * shape.runsPerSegment) / seconds, 0)
    }
  }).pipe(Effect.scoped, Effect.runPromise)
}

/** Waits until all agents have applied the entries that the sequencer has now, and returns the seq of the last one. */
const awaitSameSeq = async (agents: ReadonlyArray<Agent>): Promise<number> => {
  let seq: number | undefined
  for (const { name, metrics } of agents) {
    await until(`${name} has applied the log`, DEADLINE_MS, async () => {
      const applied = (await metrics())?.sum("meridian_log_seq")
      seq ??= applied
      return applied !== undefined && applied >= seq!
    })
  }
  return seq!
}

const startAgents = async (started: AsyncDisposableStack, dir: string, url: string): Promise<ReadonlyArray<Agent>> => {
  const config = join(dir, "topology.yaml")
  const topology = {
    cluster: PLAYGROUND_CLUSTER,
    emulation: "realistic",
    regions: REGIONS.map((name) => ({ name })),
    buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}?fsync=false` })),
    metadata: { url },
    settings: { "memory.bytes": 8 * GiB, "metadata.standby.required": false, "membership.ttl.ms": 60_000 }
  }
  writeFileSync(config, JSON.stringify(topology))
  for (const name of REGIONS) mkdirSync(join(dir, name))
  const agents: Array<Agent> = []
  for (const { name, region, roles } of AGENTS) {
    const [port, peerPort, httpPort] = [await freePort(), await freePort(), await freePort()]
    const flags = { config, name, region, roles, port, peerPort, httpPort, more: NO_AUTOMATIC_GUESTS }
    const running = startAgentProcess(PROGRAM, flags, { logFile: join(dir, `${name}.log`), env: { NODE_OPTIONS } })
    started.defer(() => stop(running))
    agents.push(agentAt({ name, region: REGIONS.indexOf(region), httpPort, pid: () => running.pid }))
  }
  for (const { name, http } of agents) {
    await until(`${name} is ready`, DEADLINE_MS, async () => (await http("/ready")).status === 200)
  }
  const isActing = async () => (await agents[0]!.metrics())?.sum("meridian_sequencer_acting") === 1
  await until("the agent with the role is the sequencer", DEADLINE_MS, isActing)
  return agents
}
