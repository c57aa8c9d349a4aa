/**
 * Generates the plan of a run from its seed [pure]: the cluster, the topics, the actors and the schedule of faults.
 *
 * A plan is plain data, so the trace can print it to help explain a failure.
 */
import { type Settings } from "#core/config/settings.ts"
import { type Role } from "#core/model/agent-profile.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE, CODEC_SNAPPY, CODEC_ZSTD } from "#core/records/codec-id.ts"
import { configLimits } from "#core/config/limits.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import { CHECKED_ERASURE, QUICK_ERASURE } from "./checkers/erased.ts"
import { FREE_SETTINGS } from "./checkers/freed.ts"
import { type RestorePlan } from "./checkers/restored.ts"
import { type ScrubPace } from "./cluster/agent.ts"
import { type BucketPlan, LOCAL_ZONES, REGIONAL, zonesPlan } from "./cluster/bucket-plan.ts"
import { drawRoles, POOL_LAYOUTS } from "./cluster/pools.ts"
import { hostName, REGIONS } from "./cluster/regions.ts"
import { type ClockError } from "./engine/process.ts"
import { type Prng, streamOf } from "./engine/prng.ts"
import { type Schedule } from "./faults/fault.ts"
import { drawSchedule, type FaultGround } from "./faults/generate.ts"
import { type Scenario } from "./faults/scenario.ts"
import {
  migrationVariantOf,
  poolsVariantOf,
  restoreVariantOf,
  SCENARIOS,
  type FixedScenarioName,
  sometimesWithLocalZones
} from "./faults/scenarios.ts"
import {
  archiveKnobsOf,
  drawPipelineDepth,
  compactionKnobsOf,
  flushKnobsOf,
  jobKnobsOf,
  type Knobs,
  knobsOf,
  mergeKnobsOf,
  withPackableEntries,
  zoneKnobsOf
} from "./knobs.ts"
import { type MigrationPlan, migrationPlanOf, SOURCE_BROKERS, withMirrorPlacement } from "./migration/plan.ts"
import {
  outageOf,
  placementKnobsOf,
  EARLY_UPGRADE,
  placedKeyedTopicsOf,
  placedTopicsOf,
  type PlacementsPlan,
  placementsPlanOf
} from "./placements/plan.ts"
import { isPinned } from "./placements/residency.ts"
import { type MemberOptions } from "./workload/member.ts"
import { type DeleterOptions } from "./workload/deleter.ts"
import { type FetcherOptions } from "./workload/fetcher.ts"
import { keyedTopicsOf } from "./workload/keyed.ts"
import { type ProducerOptions } from "./workload/producer.ts"
import { type SourcePlan } from "./workload/source-writer.ts"
import { type NewTopic } from "./workload/topics.ts"
import { transactionKnobsOf, type TransactionsPlan, transactionsPlanOf } from "./transactions/plan.ts"

type PlannedProducer = ProducerOptions & { readonly region: string }

export interface Plan {
  readonly agentsPerRegion: ReadonlyArray<number>
  /** The roles of the agents by host name, if they do not all have all roles. */
  readonly roles: ReadonlyMap<string, ReadonlyArray<Role>> | undefined
  readonly settings: Partial<Settings>
  readonly knobs: Knobs
  /** The schedule of the background scrubs. They are rare unless the scenario overrides it. */
  readonly scrub: ScrubPace
  /** See `Scenario.plantMs`. With 0, nothing is planted. */
  readonly plantMs: number
  /** Whether scrubs are frequent enough to repair everything before the run ends. */
  readonly isScrubbed: boolean
  readonly buckets: BucketPlan
  /** By host name. */
  readonly clocks: ReadonlyMap<string, ClockError>
  readonly topics: ReadonlyArray<NewTopic>
  /** The compacted topics, which have their own actors. */
  readonly keyedTopics: ReadonlyArray<NewTopic>
  readonly producers: ReadonlyArray<PlannedProducer>
  readonly fetchers: ReadonlyArray<FetcherOptions & { readonly region: string }>
  readonly probers: ReadonlyArray<{ readonly index: number; readonly pauseMs: number; readonly region: string }>
  readonly members: ReadonlyArray<MemberOptions & { readonly region: string }>
  readonly deleters: ReadonlyArray<DeleterOptions & { readonly region: string }>
  /** The actors that create groups which commit only once. */
  readonly passers: ReadonlyArray<{ readonly region: string }>
  /** See `Scenario.keepsMs`. */
  readonly keepsMs: number | undefined
  readonly activeMs: number
  /** See `Scenario.standbyBehindMs`. With 0, no rows are lost. */
  readonly standbyBehindMs: number
  readonly restore: RestorePlan | undefined
  readonly schedule: Schedule
  /** See `Scenario.isOtherwiseWell`. */
  readonly isOtherwiseWell: boolean
  readonly frees: boolean
  readonly erases: boolean
  readonly isLedAway: boolean
  readonly database: Scenario["database"]
  readonly awaitsAllAgents: boolean
  readonly hasOperator: boolean
  readonly killsWorkers: boolean
  /** False if only transactional applications or a migration run, which makes a run much cheaper. */
  readonly hasGeneralWorkload: boolean
  /** If false, the run ends without waiting for compaction, merging, garbage collection and repair to complete. */
  readonly awaitsUpkeep: boolean
  readonly transactions: TransactionsPlan | undefined
  readonly placements: PlacementsPlan | undefined
  readonly migration: MigrationPlan | undefined
  /** The source cluster of a mirror. */
  readonly source: SourcePlan | undefined
}

export const SELDOM: ScrubPace = { intervalMs: configLimits.scrubIntervalMs, lookMs: scrubLimits.scrubScanMs }
const SEQUENCER_SHARE = 0.25

const sometimesWithTransactions = (random: Prng, scenario: Scenario): Scenario =>
  sometimesWithLocalZones(random, random.chance(0.5) ? { ...scenario, transactions: "also" } : scenario)

const VARIANTS: Partial<Record<FixedScenarioName, typeof restoreVariantOf>> = {
  restore: restoreVariantOf,
  pools: poolsVariantOf,
  placements: sometimesWithLocalZones,
  "placements-transactions": sometimesWithLocalZones,
  "placements-storage": sometimesWithLocalZones,
  migration: migrationVariantOf,
  "migration-switches": migrationVariantOf,
  "placements-loss": sometimesWithTransactions,
  "placements-restore": sometimesWithTransactions
}

export const makePlan = (seed: number, name: FixedScenarioName): Plan => {
  const named: Scenario = SCENARIOS[name]
  const scenario = VARIANTS[name]?.(streamOf(seed, `plan/${name} variant`), named) ?? named
  const general = generalPlanOf(seed, name, scenario)
  if (general.migration !== undefined) {
    const plan = { ...withoutGeneralWorkload(streamOf(seed, "plan/upkeep"), general), topics: [] }
    return scenario.placements === undefined ? plan : withPlacedMirror(streamOf(seed, `plan/${name} placements`), plan)
  }
  const plan =
    scenario.placements === undefined
      ? general
      : withPlacements(streamOf(seed, `plan/${name} placements`), general, scenario)
  return scenario.transactions === undefined
    ? { ...plan, knobs: withPackableEntries(plan.knobs) }
    : withTransactions(streamOf(seed, "plan/transactions"), plan, scenario)
}

/** Replaces the topics by one of each placement, and gives each of them a producer and a fetcher. */
const withPlacements = (random: Prng, plan: Plan, scenario: Scenario): Plan => {
  const placements = placementsPlanOf(random, scenario.placements!, plan.buckets)
  const topics = placedTopicsOf(random, placements).map((topic) =>
    scenario.deletes ? withBounds(random, topic) : topic
  )
  const isOutage = placements.kind === "outage"
  const producers = [...topics, random.pick(topics)].map((topic, index) => ({
    ...producerOf(random, topic, { index, pace: scenario.pace ?? 1 }),
    ...(isPinned(topic.name) ? { codec: CODEC_NONE } : {}),
    ...(isOutage ? { requestTimeoutMs: 3_000, acks: -1 as const } : {})
  }))
  return {
    ...plan,
    placements,
    awaitsAllAgents: true,
    // Lowered limits would cause pauses of their own.
    knobs: isOutage ? EARLY_UPGRADE : { ...plan.knobs, ...placementKnobsOf(random), ...EARLY_UPGRADE },
    settings: { ...plan.settings, inlineBatchesPerSecond: random.pick([5, 1_000, 1_000]) },
    topics,
    keyedTopics: placedKeyedTopicsOf(random, plan.keyedTopics),
    producers: plan.restore === undefined ? producers : producers.map(repeatingRecords),
    fetchers: topics.flatMap((topic) => fetchersOf(random, [topic], plan.activeMs).slice(0, 1)),
    // The records of a local topic would be lost with the bucket.
    restore: plan.restore && { ...plan.restore, recreated: undefined },
    probers: plan.probers.slice(0, isOutage ? 0 : 1),
    schedule: isOutage ? outageOf(random, placements) : plan.schedule
  }
}

const withPlacedMirror = (random: Prng, plan: Plan): Plan => {
  const placements = placementsPlanOf(random, "changing", plan.buckets)
  const migration = withMirrorPlacement(random, plan.migration!, placements.region)
  return { ...plan, placements, migration, knobs: { ...plan.knobs, ...placementKnobsOf(random) } }
}

const withTransactions = (random: Prng, plan: Plan, scenario: Scenario): Plan => {
  const knobs = { ...plan.knobs, ...transactionKnobsOf(random) }
  const transactions = transactionsPlanOf(random, scenario)
  if (scenario.transactions !== "only") return { ...plan, knobs, transactions }
  const small = (topic: NewTopic): NewTopic => ({ ...topic, partitions: Math.min(topic.partitions, 2) })
  return {
    ...withoutGeneralWorkload(random, plan),
    knobs,
    transactions,
    topics:
      plan.placements === undefined
        ? plan.topics.slice(0, 1).map(small)
        : plan.topics.map((topic) => ({ ...topic, partitions: 1 })),
    keyedTopics: plan.keyedTopics.slice(0, 1).map(withShortLags)
  }
}

const withoutGeneralWorkload = (random: Prng, plan: Plan): Plan => ({
  ...plan,
  hasGeneralWorkload: false,
  awaitsUpkeep: random.chance(0.25),
  // Frequent polls of the database would take most of the CPU time.
  settings: { ...plan.settings, logPollIntervalMs: 250 },
  producers: [],
  fetchers: [],
  probers: []
})

/** Shortens the delays of compaction, so that a short run removes tombstones and markers. */
const withShortLags = ({ configs = {}, ...topic }: NewTopic): NewTopic => ({
  ...topic,
  configs: {
    ...configs,
    "delete.retention.ms": configs["delete.retention.ms"] === "0" ? "0" : "2000",
    "min.compaction.lag.ms": "0",
    "max.compaction.lag.ms": "2000"
  }
})

const generalPlanOf = (seed: number, name: FixedScenarioName, scenario: Scenario): Plan => {
  const random = streamOf(seed, `plan/${name}`)
  const agentsPerRegion = scenario.agentsPerRegion ?? layoutOf(random, scenario)
  const agents = REGIONS.flatMap((region, index) =>
    Array.from({ length: agentsPerRegion[index]! }, (_, number) => ({
      name: hostName(region, "agent", number + 1),
      region
    }))
  )
  const clocks = new Map(agents.map((agent) => [agent.name, clockErrorOf(random, scenario.clocks)]))
  const deletes = scenario.deletes === true
  const { keepsMs } = scenario
  const topics = topicsOf(random).map((topic, index) => {
    if (scenario.erases === true && index === 0) return { ...topic, partitions: 3 }
    if (deletes) return withBounds(random, topic)
    return keepsMs === undefined ? topic : { ...topic, configs: { ...topic.configs, "retention.ms": String(keepsMs) } }
  })
  const activeMs = random.between(...scenario.activeMs)
  const source = scenario.hasMirror === true ? sourceOf(streamOf(seed, "plan/source")) : undefined
  const buckets = bucketsOf(random, scenario)
  const ground = {
    agents,
    regions: REGIONS,
    buckets: buckets.buckets.map(({ name: bucket }) => bucket),
    brokers: source?.brokers ?? (scenario.migrates === undefined ? [] : SOURCE_BROKERS),
    sequencerShare: scenario.sequencerShare ?? SEQUENCER_SHARE
  }
  const ofRestore = streamOf(seed, "plan/restore")
  const restore = scenario.restores === true ? restoreOf(ofRestore, { scenario, ground, activeMs }) : undefined
  return {
    agentsPerRegion,
    roles: scenario.hasPools && drawRoles(streamOf(seed, "plan/roles"), [...clocks.keys()]),
    settings: {
      ...settingsOf(random),
      pipelineDepth: drawPipelineDepth(seed),
      ...scenario.settings,
      ...GROUP_SETTINGS,
      // The archive is a second guard against lost rows, which would hide the faults of the first one.
      ...(scenario.frees === true
        ? { ...FREE_SETTINGS, mergeDelayMs: streamOf(seed, "plan/merge").pick([0, 300, 1_000]) }
        : {}),
      ...(scenario.frees === true && streamOf(seed, "plan/erasure").chance(0.5) ? QUICK_ERASURE : {}),
      ...(scenario.erases === true ? CHECKED_ERASURE : {}),
      ...(restore?.withoutArchive === true
        ? { freeDelayMs: LONG_FREE_DELAY_MS, erasureDeadlineMs: 2 * LONG_FREE_DELAY_MS }
        : {}),
      compactionKeysMax: streamOf(seed, "plan/keys").pick([5, 15, 1_000]),
      ...(keepsMs === undefined
        ? {}
        : { offsetsRetentionMinutes: keepsMs / 60_000, offsetsRetentionCheckIntervalMs: 500 })
    },
    knobs: {
      ...knobsOf(random),
      ...flushKnobsOf(streamOf(seed, "plan/flush")),
      ...archiveKnobsOf(streamOf(seed, "plan/archive knobs")),
      ...jobKnobsOf(streamOf(seed, "plan/jobs")),
      ...(buckets === REGIONAL ? {} : zoneKnobsOf(random)),
      ...(scenario.compacts === true ? compactionKnobsOf(streamOf(seed, "plan/compaction")) : {}),
      ...(scenario.frees === true ? mergeKnobsOf(streamOf(seed, "plan/merge knobs")) : {}),
      ...scenario.knobs
    },
    scrub: scenario.scrub ?? SELDOM,
    plantMs: scenario.plantMs ?? 0,
    isScrubbed: scenario.scrub !== undefined,
    buckets,
    clocks,
    topics,
    keyedTopics: scenario.compacts === true ? keyedTopicsOf(streamOf(seed, "plan/keyed")) : [],
    producers: producersOf(random, topics, scenario.pace ?? 1).map((producer) => ({
      ...(restore === undefined ? producer : repeatingRecords(producer)),
      mayShareId: source !== undefined
    })),
    fetchers: fetchersOf(random, topics, activeMs),
    probers: probersOf(random, scenario.pace ?? 1),
    members: scenario.hasGroups === true ? membersOf(streamOf(seed, "plan/members"), topics) : [],
    deleters: deletes ? [deleterOf(random, scenario)] : [],
    passers: keepsMs === undefined ? [] : [{ region: random.pick(REGIONS) }],
    keepsMs,
    activeMs,
    standbyBehindMs:
      scenario.standbyBehindMs === undefined ? 0 : streamOf(seed, "standby").magnitude(...scenario.standbyBehindMs),
    restore,
    isOtherwiseWell: scenario.isOtherwiseWell === true,
    frees: scenario.frees === true,
    erases: scenario.erases === true,
    isLedAway: scenario.isLedAway === true,
    database: scenario.database,
    awaitsAllAgents: scenario.awaitsAllAgents === true,
    hasOperator: scenario.hasOperator === true,
    hasGeneralWorkload: true,
    awaitsUpkeep: true,
    transactions: undefined,
    placements: undefined,
    migration: scenario.migrates && migrationPlanOf(streamOf(seed, `plan/${name} migration`), scenario, ground),
    source,
    killsWorkers: scenario.killsWorkers === true,
    schedule: [
      ...drawSchedule(random, ground, { mix: scenario.mix, count: random.whole(...scenario.faults), activeMs }),
      ...exchangeOf(streamOf(seed, `exchange/${name}`), scenario),
      // Every scenario that kills agents also loses worker threads.
      ...drawSchedule(streamOf(seed, "plan/workers"), ground, {
        mix: { "worker-fault": 1 },
        count: scenario.mix.kill === undefined ? 0 : 2,
        activeMs
      })
    ]
  }
}

const bucketsOf = (random: Prng, { buckets }: Scenario): BucketPlan => {
  if (buckets === "zones") return zonesPlan(random.chance(0.7) ? 1 : 2)
  return buckets === "local zones" ? LOCAL_ZONES : REGIONAL
}

const layoutOf = (random: Prng, { hasPools, transactions }: Scenario): Plan["agentsPerRegion"] => {
  if (hasPools) return random.pick(POOL_LAYOUTS)
  if (transactions === "only") return [1, 1, 1]
  return random.pick([
    [1, 1, 1],
    [1, 1, 1],
    [2, 1, 1],
    [1, 2, 1],
    [2, 2, 1]
  ])
}

export const clockErrorOf = (random: Prng, clocks: Scenario["clocks"]): ClockError => {
  switch (clocks) {
    case "right":
      return { offsetMs: 0, rate: 1 }
    case "slightly-wrong":
      return { offsetMs: random.between(-50, 50), rate: 1 + random.between(-0.0001, 0.0001) }
    case "wrong":
      return {
        offsetMs: random.magnitude(10, 10_000_000) * (random.chance(0.5) ? 1 : -1),
        rate: 1 + random.between(-0.05, 0.05)
      }
  }
}

/** Draws the agents' settings. Half of the seeds use the defaults. */
const settingsOf = (random: Prng): Partial<Settings> =>
  random.chance(0.5)
    ? {}
    : {
        flushIntervalMs: random.pick([0, 5, 25, 250]),
        logPollIntervalMs: random.pick([10, 25, 100, 250]),
        segmentsInFlight: random.pick([1, 2, 8]),
        segmentBytes: random.pick([64 * 1024, 8 * 1024 * 1024]),
        putTimeoutMs: random.pick([1_000, 3_000, 10_000]),
        getTimeoutMs: random.pick([1_000, 5_000]),
        readHedgeDelayMs: random.pick([50, 300]),
        cacheBytes: random.pick([1024 * 1024, 32 * 1024 * 1024]),
        putBudgetPerSecond: random.pick([0, 1, 4, 40])
      }

/** Longer than a run and the following outage, so that the backup is within the garbage collection delay at first. */
const LONG_FREE_DELAY_MS = 130_000

const restoreOf = (
  random: Prng,
  {
    scenario,
    ground,
    activeMs
  }: { readonly scenario: Scenario; readonly ground: FaultGround; readonly activeMs: number }
): RestorePlan => {
  const drawn = random.pick(["backup", "backup", "backup", "standby", "hole"] as const)
  // The other kinds seldom lose enough rows to undo a promotion.
  const kind = scenario.hasMirror === true && random.chance(0.6) ? "backup" : drawn
  // Segments since the backup must have had time to leave the zones, and a promotion must have had time to finish.
  const ageMsMin = scenario.buckets === "zones" || scenario.hasMirror === true ? activeMs / 2 : 100
  const ageMs = kind === "standby" ? random.magnitude(100, 3_000) : random.between(ageMsMin, activeMs)
  const after = {
    mix: scenario.mix,
    count: random.whole(0, 5),
    activeMs: random.between(...(scenario.afterRestoreMs ?? [4_000, 10_000]))
  }
  const schedule = drawSchedule(random, ground, after)
  // The first three buckets are those that segments are written to.
  const recreated = random.chance(0.3) ? ground.buckets[random.below(3)] : undefined
  const promoteAfterMs = scenario.hasMirror === true && random.chance(0.7) ? random.between(0, ageMs / 5) : undefined
  const withoutArchive = random.chance(0.5)
  return { kind, ageMs, withoutArchive, recreated, promoteAfterMs, activeMs: after.activeMs, schedule }
}

/** Replaces at most one bucket, once. With two replaced buckets, a segment could lose all of its copies. */
const exchangeOf = (random: Prng, { exchangeMs }: Scenario): Schedule => {
  if (exchangeMs === undefined) return []
  const by = random.pick(["empty", "foreign"] as const)
  const fault = { kind: "bucket-exchanged", bucket: random.pick(REGIONS), by } as const
  return [{ atMs: random.between(...exchangeMs), durationMs: random.magnitude(100, 15_000), fault }]
}

const sourceOf = (random: Prng): SourcePlan => ({
  brokers: ["old-1", "old-2", "old-3"].slice(0, random.whole(2, 3)),
  topics: random.whole(1, 3),
  pauseMs: random.magnitude(20, 400),
  hasDeletions: random.chance(0.6)
})

/** Short group timeouts, to match those of the simulated members. */
const GROUP_SETTINGS = {
  groupInitialRebalanceDelayMs: 200,
  groupMinSessionTimeoutMs: 500,
  groupConsumerSessionTimeoutMs: 3_000,
  groupConsumerAssignmentIntervalMs: 200
}

/** Draws one or two groups, with members in random regions. */
const membersOf = (random: Prng, topics: ReadonlyArray<NewTopic>): Plan["members"] =>
  Array.from({ length: random.whole(1, 2) }, () => random.pick(topics)).flatMap(({ name, partitions }, group) => {
    const protocol = random.chance(0.5) ? "consumer" : "classic"
    const sessionTimeoutMs = protocol === "classic" ? random.pick([1_500, 6_000]) : 3_000
    const isStatic = random.chance(0.3)
    return Array.from({ length: random.whole(1, 4) }, (_, index) => ({
      groupId: `group-${group}`,
      protocol,
      topic: name,
      partitions,
      instanceId: isStatic ? `instance-${index}` : null,
      sessionTimeoutMs,
      heartbeatMs: sessionTimeoutMs / 5,
      leaveChance: random.pick([0, 0.03]),
      silenceChance: random.pick([0, 0.02]),
      region: random.pick(REGIONS)
    }))
  })

const topicsOf = (random: Prng): ReadonlyArray<NewTopic> =>
  Array.from({ length: random.whole(1, 3) }, (_, index) => ({
    name: `topic-${index}`,
    partitions: random.whole(1, 3),
    configs: random.chance(0.2) ? { "message.timestamp.type": "LogAppendTime" } : {}
  }))

/** The erasure needs records that are deleted after they were merged with others. */
const deleterOf = (random: Prng, { erases }: Scenario): Plan["deleters"][number] => ({
  pauseMs: erases === true ? random.between(3_000, 8_000) : random.magnitude(100, 2_000),
  region: random.pick(REGIONS),
  sparesPartitions: erases === true
})

/** Gives half of the topics small retention limits, so that retention deletes their records. */
const withBounds = (random: Prng, topic: NewTopic): NewTopic => {
  const bounds = { "retention.bytes": String(random.magnitude(1_000, 100_000) | 0), "retention.ms": "5000" }
  const { configs } = topic
  return random.chance(0.5) ? topic : { ...topic, configs: { ...configs, ...bounds } }
}

/** A recovery recognizes a retry by its records. The other producers represent clients that reuse a sequence. */
const repeatingRecords = (producer: PlannedProducer): PlannedProducer =>
  producer.isIdempotent && producer.index !== 1 ? { ...producer, repeatsRecords: true } : producer

const producersOf = (random: Prng, topics: ReadonlyArray<NewTopic>, pace: number): Plan["producers"] =>
  Array.from({ length: random.whole(2, 4) }, (_, index) => producerOf(random, random.pick(topics), { index, pace }))

const producerOf = (
  random: Prng,
  { name, partitions }: NewTopic,
  { index, pace }: { readonly index: number; readonly pace: number }
): PlannedProducer => {
  // The first producer is always idempotent, because some guarantees apply only to such producers.
  const isIdempotent = index === 0 || random.chance(0.6)
  return {
    index,
    isIdempotent,
    countsUnknown: isIdempotent && random.chance(0.4),
    topic: name,
    partitions,
    codec: random.chance(0.7) ? CODEC_NONE : random.pick([CODEC_GZIP, CODEC_SNAPPY, CODEC_LZ4, CODEC_ZSTD]),
    payloadBytesMax: random.chance(0.1) ? 20_000 : 400,
    pauseMs: pace * random.magnitude(60, 400),
    requestTimeoutMs: random.pick([1_000, 5_000, 30_000]),
    acks: isIdempotent || random.chance(0.6) ? -1 : random.pick([0, 1] as const),
    version: random.whole(7, 13),
    region: random.pick(REGIONS)
  }
}

/** Some fetchers start late, so that they read records that are already in index pages. */
const fetchersOf = (random: Prng, topics: ReadonlyArray<NewTopic>, activeMs: number): Plan["fetchers"] =>
  topics.flatMap(({ name, partitions }) =>
    random.sample(REGIONS, random.whole(1, 2)).map((region) => ({
      topic: name,
      partitions,
      maxWaitMs: random.pick([0, 100, 500, 2_000]),
      partitionMaxBytes: random.pick([1, 2_000, 1_000_000]),
      version: random.whole(10, 18),
      startMs: random.chance(0.3) ? random.between(0, activeMs) : 0,
      region
    }))
  )

/** Above the indexes of the producers. */
const FIRST_PROBER_INDEX = 100

const probersOf = (random: Prng, pace: number): Plan["probers"] =>
  Array.from({ length: random.whole(1, 2) }, (_, index) => ({
    index: FIRST_PROBER_INDEX + index,
    pauseMs: pace * random.magnitude(50, 400),
    region: random.pick(REGIONS)
  }))
