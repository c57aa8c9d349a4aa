/** The scenarios of a migration, and what a seed decides about one [pure]. */
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE } from "#core/records/codec-id.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Prng } from "../engine/prng.ts"
import { type Schedule } from "../faults/fault.ts"
import { drawSchedule, type FaultGround, type Mix } from "../faults/generate.ts"
import { type Scenario } from "../faults/scenario.ts"
import { EARLY_UPGRADE } from "../placements/plan.ts"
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
}

export interface MigrationPlan {
  readonly topics: ReadonlyArray<MovedTopicPlan>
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
    // With small values, the mirror copies more slowly than the source accepts forwarded writes, and never catches up.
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

export const migrationPlanOf = (random: Prng, { migrates }: Scenario, ground: FaultGround): MigrationPlan => ({
  topics: Array.from({ length: random.chance(0.25) ? 2 : 1 }, (_, index) => topicOf(random, index)),
  movesTogether: random.chance(0.5),
  switchFaults: Array.from({ length: migrates === "with faults at each switch" ? SWITCHES_WITH_FAULTS : 0 }, () =>
    drawSchedule(random, ground, { mix: SWITCH_MIX, count: random.whole(1, 2), activeMs: 1 }).map(({ fault }) => ({
      fault,
      atMs: random.chance(0.4) ? 0 : random.between(0, 1_500),
      durationMs: random.between(500, SWITCH_FAULT_MS_MAX)
    }))
  )
})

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
    }))
  }
}
