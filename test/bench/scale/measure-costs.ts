/**
 * Measures the unit costs in costs.ts: the CPU time of a real agent's main thread for each kind of work.
 *
 * Each kind of work runs on three shapes of data, which differ in the size of their segments and of their runs. The
 * three CPU times give three equations for the costs of a MiB, of a request and of a run. Each shape runs several times
 * and the lowest time counts, because other work on the machine only makes a run more expensive.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { join } from "node:path"
import { GiB, MiB } from "#core/model/byte-units.ts"
import { type Benchmark, type BenchmarkOptions, type Figures, printTable, randomBatch, rounded } from "../benchmark.ts"
import { type AgentProcess, startAgentProcess, type TopicData } from "./agent-process.ts"
import { sumOf } from "./backlogs.ts"
import { type UnitCost } from "./costs.ts"

const SHAPES = [
  { partitions: 8, records: 256, segments: 64 },
  { partitions: 1, records: 32, segments: 768 },
  { partitions: 256, records: 8, segments: 48 }
] as const

const PROFILES = ["directory", "s3", "threads"] as const
type Profile = (typeof PROFILES)[number]

type Work = "produce" | "load" | "serve" | "merge" | "peer"

/** The units are the MiB, the requests and the runs. costs.ts defines what a request is for each kind of work. */
interface Sample {
  readonly units: readonly [number, number, number]
  readonly threadMs: number
}

/** The cheapest sample of each kind of work, for each shape. */
type Samples = Array<Partial<Record<Work, Sample>>>

interface Experiment {
  readonly agents: number
  readonly buckets: number
  readonly cacheBytes: number
  readonly run: (agents: ReadonlyArray<AgentProcess>, data: TopicData, sample: Sampler) => Promise<void>
}

type Sampler = (work: Work, action: () => Promise<unknown>) => Promise<void>

const WRITING: Experiment = {
  agents: 1,
  buckets: 3,
  cacheBytes: GiB,
  run: ([agent], data, sample) => sample("produce", () => agent!.produce(data))
}

/**
 * Each region reads and merges in its own bucket only. The cache is too small to keep the segments that were written.
 */
const READING: Experiment = {
  agents: 1,
  buckets: 1,
  cacheBytes: 8 * MiB,
  run: async ([agent], data, sample) => {
    await agent!.produce(data)
    await sample("load", () => agent!.consume(data, (fetch) => fetch))
    await sample("serve", () => agent!.consume(data, () => data.segments - 1))
    await agent!.order({ name: "flush" })
    await sample("merge", () => agent!.order({ name: "merge", topic: data.topic }))
  }
}

/** The second agent serves segments that it gets from the cache of their author. */
const SHARING: Experiment = {
  agents: 2,
  buckets: 1,
  cacheBytes: GiB,
  run: async ([author, other], data, sample) => {
    await author!.produce(data)
    await sample("peer", () => other!.consume(data, (fetch) => fetch))
  }
}

export const scaleCosts: Benchmark = {
  name: "scale-costs",
  needsKafka: false,
  run: async (options) => {
    const figures: Record<string, Figures> = {}
    for (const profile of PROFILES.filter((name) => options.cases?.includes(name) ?? true)) {
      const samples: Samples = SHAPES.map(() => ({}))
      for (const experiment of profile === "directory" ? [WRITING, READING, SHARING] : [WRITING, READING]) {
        await perform(experiment, { ...options, profile }, samples)
      }
      const costs = (Object.keys(samples[0]!) as Array<Work>).map((work) => [work, costOfWork(samples, work)] as const)
      printTable([
        [`${profile}, ms of the main thread`, "a MiB", "a request", "a run"],
        ...costs.map(([work, cost]) => [work, ...Object.values(cost).map(String)])
      ])
      figures[profile] = Object.fromEntries(costs.map(([work, cost]) => [work, { ...cost }]))
    }
    return figures
  }
}

const perform = async (experiment: Experiment, options: BenchmarkOptions & { profile: Profile }, samples: Samples) => {
  await using started = new AsyncDisposableStack()
  const dir = started.adopt(mkdtempSync(join(options.dir, "agents-")), (own) => rmSync(own, { recursive: true }))
  const { buckets, cacheBytes } = experiment
  const isSecure = options.profile !== "directory"
  const workerThreads = options.profile === "threads" ? 4 : 0
  const agents: Array<AgentProcess> = []
  while (agents.length < experiment.agents) {
    const own = { name: `agent-${agents.length}`, dir, buckets, cacheBytes, isSecure, workerThreads }
    agents.push(await startAgentProcess(started, own))
  }
  const total = async (): Promise<{ threadMs: number; gets: number }> => {
    const reports = await Promise.all(agents.map((agent) => agent.order({ name: "report" })))
    return { threadMs: sumOf(reports, ({ threadMs }) => threadMs), gets: sumOf(reports, ({ gets }) => gets) }
  }
  for (let round = 0; round < (options.quick ? 1 : 3); round++) {
    for (const [index, shape] of SHAPES.entries()) {
      const data = { ...shape, topic: `topic-${round}-${index}`, batch: randomBatch(shape.records) }
      const runs = shape.segments * shape.partitions
      await agents[0]!.createTopic(data)
      await experiment.run(agents, data, async (work, action) => {
        const before = await total()
        await action()
        const after = await total()
        const requests = work === "load" || work === "merge" ? after.gets - before.gets : shape.segments
        const threadMs = after.threadMs - before.threadMs
        if (threadMs > (samples[index]![work]?.threadMs ?? Infinity)) return
        samples[index]![work] = { units: [(runs * data.batch.length) / MiB, requests, runs], threadMs }
      })
    }
  }
}

/** The samples of `load` and `peer` include serving the consumer, and those of `peer` include two agents. */
const costOfWork = (samples: Samples, work: Work): UnitCost =>
  solve(
    samples.map((ofShape) => {
      const { units, threadMs } = ofShape[work]!
      const ownMs = work === "load" || work === "peer" ? threadMs - ofShape.serve!.threadMs : threadMs
      return { units, threadMs: work === "peer" ? ownMs / 2 : ownMs }
    })
  )

/** Solves the three equations by Cramer's rule. */
const solve = (equations: ReadonlyArray<Sample>): UnitCost => {
  const withTimesIn = (column: number): number =>
    determinantOf(equations.map(({ units, threadMs }) => units.map((count, at) => (at === column ? threadMs : count))))
  const unknown = (column: number): number => rounded(withTimesIn(column) / withTimesIn(-1), 3)
  return { mebibyteMs: unknown(0), requestMs: unknown(1), runMs: unknown(2) }
}

const determinantOf = ([a, b, c]: ReadonlyArray<ReadonlyArray<number>>): number =>
  sumOf([0, 1, 2], (at) => a![at]! * (b![(at + 1) % 3]! * c![(at + 2) % 3]! - b![(at + 2) % 3]! * c![(at + 1) % 3]!))
