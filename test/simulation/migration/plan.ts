/** The migration scenarios, and the parts of a migration that the seed determines [pure]. */
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { INLINE_CONFIG, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE } from "#core/records/codec-id.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Prng } from "../engine/prng.ts"
import { type Fault, type Schedule } from "../faults/fault.ts"
import { drawSchedule, type FaultGround, type Mix } from "../faults/generate.ts"
import { type Scenario } from "../faults/scenario.ts"
import { EARLY_UPGRADE } from "../placements/plan.ts"
import { PINNED } from "../placements/residency.ts"
import { type ProducerOptions } from "../workload/producer.ts"

export interface ApplicationPlan {
  readonly kind: "idempotent" | "plain" | "transactional"
  readonly region: string
  /** How long the application keeps writing to the source after a promotion. */
  readonly lateMs: number
  readonly producer: Omit<ProducerOptions, "index" | "isIdempotent" | "topic" | "partitions">
}

export interface MovedTopicPlan {
  readonly name: string
  readonly partitions: number
  readonly applications: ReadonlyArray<ApplicationPlan>
  readonly groupRegion: string
  /** A forgotten job writes one batch to the source after each promotion, when the feed is already running. */
  readonly hasForgottenJob: boolean
}

export interface MigrationPlan {
  readonly topics: ReadonlyArray<MovedTopicPlan>
  /** The topic configs in the mirror document. */
  readonly settings: Readonly<Record<string, string>>
  /** If false, each topic has its own operator, and changes its owner at its own times. */
  readonly movesTogether: boolean
  /** The faults that start with each promotion and rollback, in turn. */
  readonly switchFaults: ReadonlyArray<Schedule>
}

export const SOURCE_BROKERS = ["old-1", "old-2", "old-3"]

const SOURCE_MIX: Mix = { "source-fault": 10, "source-kill": 3, "source-freeze": 2, "source-cut": 3 }
/** These faults hide a hold from an agent, stop the agent that has placed it, or delay writes to the source. */
const SWITCH_MIX: Mix = {
  ...SOURCE_MIX,
  isolate: 6,
  freeze: 6,
  kill: 2,
  "database-fault": 3,
  "bucket-fault": 2,
  slow: 1
}
/** In a fault, this name stands for the agent that has received the last command to promote or roll back the topic. */
export const COMMANDED = "@commanded"

/** Random faults rarely have these effects at the right moment. */
const AIMED_FAULTS: ReadonlyArray<Fault> = [
  // The hold is left to the other agents.
  { kind: "kill", agent: COMMANDED, manner: "reset" },
  { kind: "freeze", agent: COMMANDED },
  // The first batch of the feed, or of a producer in a new term, fails while the next one is ready.
  { kind: "source-fault", fault: "refused", chance: 0.5 }
]
/** The mirror still lacks the last forwarded writes when the leases have expired. */
const STALLED_COPY: Schedule = [
  { kind: "source-fault", fault: "slow-fetch", chance: 1 } as const,
  ...REGIONS.map((bucket) => ({ kind: "bucket-away", bucket, manner: "hang" }) as const)
].map((fault) => ({ fault, atMs: 0, durationMs: 2_000 }))
const AIMED_CHANCE = 0.6
const SWITCHES_WITH_FAULTS = 6
const SWITCH_FAULT_MS_MAX = 7_000

const MIGRATION = {
  activeMs: [8_000, 15_000],
  clocks: "slightly-wrong",
  awaitsAllAgents: true,
  knobs: {
    ...EARLY_UPGRADE,
    mirrorSourceCheckMs: 1_000,
    mirrorRetryMsMax: 2_000,
    mirrorQuietMs: 300,
    // Small values of these overload the cluster, and a promotion then rightly waits or gives up for as long as
    // producers write. With one batch in a segment, an agent commits 7 fetch responses a second, and receives 20. With
    // one queued command, the sequencer rejects so many commands that the steps under a hold do not complete in its 3.5
    // s.
    commandsQueued: logLimits.commandsQueued,
    segmentBatchesMax: limits.segmentBatchesMax,
    // The simulated source forgets a producer after 3 seconds.
    forwardProducerKnownMs: 1_000
  }
} as const

export const migrationScenariosOf = (everything: Mix) =>
  ({
    migration: {
      ...MIGRATION,
      doc: "applications move to Meridian, and their topics are promoted and rolled back, while everything fails",
      mix: { ...everything, ...SOURCE_MIX },
      faults: [0, 9],
      migrates: "with faults at any time"
    },
    "migration-switches": {
      ...MIGRATION,
      doc: "agents freeze, die and are isolated, and the source delays writes, just when a topic changes its owner",
      mix: { "source-fault": 1 },
      faults: [0, 2],
      agentsPerRegion: [1, 1, 1],
      migrates: "with faults at each switch"
    }
  }) as const satisfies Record<string, Scenario>

export const migrationPlanOf = (random: Prng, { migrates }: Scenario, ground: FaultGround): MigrationPlan => {
  const plan = {
    topics: Array.from({ length: random.chance(0.25) ? 2 : 1 }, (_, index) => topicOf(random, index)),
    settings: {},
    movesTogether: random.chance(0.5),
    switchFaults: Array.from({ length: migrates === "with faults at each switch" ? SWITCHES_WITH_FAULTS : 0 }, () =>
      switchFaultsOf(random, ground)
    )
  }
  return random.chance(0.15) ? { ...plan, switchFaults: [STALLED_COPY, ...plan.switchFaults] } : plan
}

/**
 * Gives the mirror a placement, or leaves that to the administrators. In a third of the seeds, its topics are pinned
 * for good.
 */
export const withMirrorPlacement = (random: Prng, migration: MigrationPlan, region: string): MigrationPlan => {
  const local = { [PLACEMENT_CONFIG]: `local:${region}` }
  if (random.chance(0.3)) return { ...migration, settings: local, topics: migration.topics.map(asPinned) }
  const settings = random.pick([{}, local, { [PLACEMENT_CONFIG]: "async" }, { [INLINE_CONFIG]: "true" }])
  return { ...migration, settings }
}

/** The check of residency finds only uncompressed records. */
const asPinned = ({ name, applications, ...topic }: MovedTopicPlan): MovedTopicPlan => ({
  ...topic,
  name: `${name}-${PINNED}`,
  applications: applications.map((each) => ({ ...each, producer: { ...each.producer, codec: CODEC_NONE } }))
})

const switchFaultsOf = (random: Prng, ground: FaultGround): Schedule => {
  const aimed = random.chance(AIMED_CHANCE) ? [random.pick(AIMED_FAULTS)] : []
  const drawn = drawSchedule(random, ground, { mix: SWITCH_MIX, count: random.whole(1, 2) - aimed.length, activeMs: 1 })
  return [...aimed, ...drawn.map(({ fault }) => fault)].map((fault) => ({
    fault,
    atMs: random.chance(0.4) || (aimed.includes(fault) && !("agent" in fault)) ? 0 : random.between(0, 1_500),
    durationMs: random.between(500, SWITCH_FAULT_MS_MAX)
  }))
}

const topicOf = (random: Prng, index: number): MovedTopicPlan => {
  const kinds: ReadonlyArray<ApplicationPlan["kind"]> = [
    "idempotent",
    random.pick(["idempotent", "plain"] as const),
    ...(index === 0 ? [random.pick(["plain", "transactional"] as const)] : [])
  ]
  const late = random.chance(0.3) ? random.below(kinds.length) : -1
  const regions = random.sample(REGIONS, REGIONS.length)
  return {
    name: `moved-${index}`,
    partitions: random.whole(1, 2),
    groupRegion: random.pick(REGIONS),
    applications: kinds.map((kind, number) => ({
      kind,
      region: regions[number]!,
      lateMs: number === late ? random.between(1, 1_500) : 0,
      producer: {
        countsUnknown: kind === "idempotent" && random.chance(0.3),
        codec: random.chance(0.8) ? CODEC_NONE : random.pick([CODEC_GZIP, CODEC_LZ4]),
        payloadBytesMax: 200,
        pauseMs: random.chance(0.15) ? 2_000 : random.magnitude(200, 700),
        requestTimeoutMs: random.pick([1_000, 5_000, 30_000]),
        acks: kind === "plain" && random.chance(0.4) ? 1 : -1,
        version: random.whole(7, 13)
      }
    })),
    hasForgottenJob: random.chance(0.25)
  }
}
