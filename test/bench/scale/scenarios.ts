/** The cases of the benchmark `scale`, with everything that each of them assumes about the load and the cluster. */
import { GiB, KiB } from "#core/model/byte-units.ts"
import { type Backlog, BACKLOGS } from "./backlogs.ts"
import { type AGENT_COSTS } from "./costs.ts"

/** The periods of background work, in seconds. They are shortened, so that each stage runs many times in a scenario. */
export interface Periods {
  /** The longest time between two index flushes. By default, a flush waits for 2,000 entries or for many runs. */
  readonly flush?: number
  /** `merge.delay.ms`, which is 15 minutes by default. */
  readonly mergeDelay: number
  /** The time range whose runs the second merge combines, which is 6 hours by default. */
  readonly secondMerge: number
  /** `storage.free.interval.ms` and `log.retention.check.interval.ms`, which are 5 minutes by default. */
  readonly check: number
  /** `storage.free.delay.ms`, which is 25 hours by default. */
  readonly gcDelay: number
  readonly retention: number
}

export interface Scenario {
  readonly name: string
  /** The load of the whole cluster. Each region writes a third of it, spread evenly over all partitions. */
  readonly bytesPerSecond: number
  readonly partitions: number
  readonly batchBytes: number
  /** The producers in each region, if the clients of a partition are spread. By default, a partition has one leader. */
  readonly spreadProducers?: number
  /** With 3, each region consumes every topic. With 1, each region consumes every third topic. */
  readonly fanOut: 1 | 3
  /** The agents of all three regions together. */
  readonly agents: number
  /** Whether the sequencer runs on an agent that has no other role. */
  readonly hasSequencerRole: boolean
  readonly memoryBytes: number
  readonly costs: keyof typeof AGENT_COSTS
  /**
   * Whether the commits of segments are charged `COMMIT_COSTS`. With many runs, the time that they take in the simulation
   * would mislead, because they share its heap and its CPU caches with the whole cluster.
   */
  readonly hasMeasuredCommits?: boolean
  readonly periods: Periods
  readonly seconds: number
  /** The backlogs fill during this time, so only the time after it is judged. */
  readonly settleSeconds: number
  /** The backlogs that must be flat. The scenario is too short to judge the others. */
  readonly judged: ReadonlyArray<Backlog>
  /** A size for V8's young heap that makes the simulation faster, or undefined for the product's own size. */
  readonly youngHeapMiB: number | undefined
  /** The time at which the home region is lost, with its agents, its bucket and the database's primary. */
  readonly lossAtSeconds?: number
  /** The number of index pages of a topic that is deleted and purged under load. */
  readonly purgedPages?: number
}

const GB = 1e9
const MINUTE = 60
const WEEK = 7 * 24 * 60 * MINUTE

const DEFAULT_PERIODS: Periods = {
  mergeDelay: 15 * MINUTE,
  secondMerge: 360 * MINUTE,
  check: 5 * MINUTE,
  gcDelay: 1_500 * MINUTE,
  retention: WEEK
}

/**
 * Unless a scenario says otherwise, clients use TLS and the buckets are on S3. Frequent flushes let merging start
 * early. The scenario ends before the later stages have settled.
 */
const USUAL = {
  bytesPerSecond: 1 * GB,
  partitions: 10_000,
  batchBytes: 256 * KiB,
  fanOut: 1,
  agents: 72,
  hasSequencerRole: false,
  memoryBytes: 8 * GiB,
  costs: "s3",
  periods: { ...DEFAULT_PERIODS, flush: 4 },
  seconds: 160,
  settleSeconds: 60,
  youngHeapMiB: 64,
  judged: ["producers", "consumers", "resident runs", "first merge"]
} as const

/** The smallest scenario in which every stage has work. */
export const TINY: Scenario = {
  ...USUAL,
  name: "tiny",
  bytesPerSecond: 0.02 * GB,
  partitions: 100,
  batchBytes: 1_024 * KiB,
  agents: 6,
  periods: { flush: 2, mergeDelay: 2, secondMerge: 4, check: 4, gcDelay: 1, retention: WEEK },
  seconds: 80,
  settleSeconds: 40,
  judged: BACKLOGS
}

/** At higher loads, batches are larger and scenarios are shorter, to limit the simulation's own CPU time. */
const LOADS: ReadonlyArray<Partial<Scenario> & Pick<Scenario, "bytesPerSecond">> = [
  { bytesPerSecond: 0.1 * GB, batchBytes: 64 * KiB, agents: 12, periods: { ...USUAL.periods, mergeDelay: 30 } },
  { bytesPerSecond: 1 * GB },
  {
    bytesPerSecond: 10 * GB,
    batchBytes: 1_024 * KiB,
    agents: 720,
    hasSequencerRole: true,
    seconds: 64,
    settleSeconds: 32
  }
]

const MATRIX = LOADS.flatMap((load) =>
  [1_000, 10_000, 100_000].map((partitions): Scenario => {
    return { ...USUAL, ...load, partitions, name: `matrix-${load.bytesPerSecond / GB}gb-${partitions / 1_000}k` }
  })
)

/**
 * These scenarios test the commit path and the index flusher, with the default periods. They end before merging
 * settles.
 */
const MANY_BATCHES = {
  ...USUAL,
  youngHeapMiB: undefined,
  agents: 36,
  hasSequencerRole: true,
  hasMeasuredCommits: true,
  periods: DEFAULT_PERIODS,
  seconds: 80,
  settleSeconds: 24,
  judged: ["producers", "consumers", "resident runs"]
} as const

/** Every partition gets a batch from each region in each interval. */
const busy = (name: string, partitions: number, intervalSeconds: number, batchBytes = 4 * KiB): Scenario => {
  return {
    ...MANY_BATCHES,
    name,
    partitions,
    batchBytes,
    bytesPerSecond: (3 * partitions * batchBytes) / intervalSeconds
  }
}

const PURGE: Scenario = {
  ...busy("purge", 12_000, 1),
  periods: { ...DEFAULT_PERIODS, check: 20 },
  purgedPages: 500_000,
  seconds: 150,
  settleSeconds: 60
}

const BUSY: ReadonlyArray<Scenario> = [
  { ...MANY_BATCHES, name: "small-batches", agents: 72, batchBytes: 16 * KiB, settleSeconds: 36 }
]

/** These scenarios together take about ten minutes of CPU time. The others run only if they are selected. */
export const DEFAULT_SCENARIOS: ReadonlyArray<Scenario> = [
  ...MATRIX.filter(({ bytesPerSecond }) => bytesPerSecond <= GB),
  {
    ...USUAL,
    name: "merge-2gb",
    bytesPerSecond: 2 * GB,
    batchBytes: 512 * KiB,
    agents: 144,
    seconds: 100,
    settleSeconds: 40
  },
  PURGE
]

/** Retention and garbage collection reach their steady state within the first quarter of an hour. */
const HOUR = {
  ...USUAL,
  batchBytes: 1_024 * KiB,
  periods: {
    flush: MINUTE,
    mergeDelay: 2 * MINUTE,
    secondMerge: 4 * MINUTE,
    check: 2 * MINUTE,
    gcDelay: 30,
    retention: 8 * MINUTE
  },
  seconds: 60 * MINUTE,
  settleSeconds: 15 * MINUTE,
  judged: BACKLOGS,
  lossAtSeconds: 30 * MINUTE
}

/** These scenarios find the number of agents that the loss of a region needs with TLS and S3. */
const lossWith = (agents: number): Scenario => ({
  ...USUAL,
  name: `loss-${agents}`,
  agents,
  seconds: 240,
  settleSeconds: 60,
  lossAtSeconds: 100
})

/** Three regions write to every partition in every flush interval, and all settings have their defaults. */
const CONTINUOUS: Scenario = {
  ...busy("continuous-12k", 12_000, 0.25, KiB),
  agents: 48,
  costs: "threads",
  seconds: 72,
  settleSeconds: 32
}

/** A short merge delay lets the first merge run several times under that load. */
const CONTINUOUS_MERGING: Scenario = {
  ...CONTINUOUS,
  name: "merging-12k",
  periods: { ...DEFAULT_PERIODS, mergeDelay: 10 },
  seconds: 200,
  settleSeconds: 90,
  judged: USUAL.judged
}

/** With few partitions and small batches, a run has several batches, unless they go to different agents. */
const FEW_PARTITIONS = {
  ...MANY_BATCHES,
  agents: 72,
  partitions: 1_000,
  batchBytes: 64 * KiB,
  periods: USUAL.periods,
  seconds: 60
}

const SPREAD: ReadonlyArray<Scenario> = [
  { ...USUAL, name: "spread-1gb-10k", spreadProducers: 30 },
  { ...FEW_PARTITIONS, name: "few-partitions-one-leader" },
  { ...FEW_PARTITIONS, name: "few-partitions-spread", spreadProducers: 30 }
]

export const EXTRA_SCENARIOS: ReadonlyArray<Scenario> = [
  ...SPREAD,
  ...MATRIX.filter(({ bytesPerSecond }) => bytesPerSecond > GB),
  ...BUSY,
  CONTINUOUS,
  CONTINUOUS_MERGING,
  { ...HOUR, name: "hour-36", agents: 36, costs: "directory", fanOut: 3 },
  { ...HOUR, name: "hour-72" },
  ...[36, 60, 72].map(lossWith),
  { ...lossWith(36), name: "threads-36", costs: "threads" },
  { ...lossWith(36), name: "spread-threads-36", costs: "threads", spreadProducers: 30 }
]
