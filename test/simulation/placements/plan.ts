/**
 * The parts of a plan that concern placements: the topics, the changes of their configs, and the failure of a region
 * [pure].
 */
import { limits } from "#core/model/limits.ts"
import { INLINE_CONFIG, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type BucketPlan } from "../cluster/bucket-plan.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Prng } from "../engine/prng.ts"
import { type Fault, type Schedule } from "../faults/fault.ts"
import { type Knobs } from "../knobs.ts"
import { type NewTopic } from "../workload/topics.ts"
import { PINNED } from "./residency.ts"

/**
 * - `changing`: administrators change the placements during the workload.
 * - `outage`: one long fault makes some placements unavailable (independent.ts).
 * - `loss`: the workload ends with the permanent loss of a region (region-loss.ts).
 */
export type PlacementsKind = "changing" | "outage" | "loss"

export interface PlacementsPlan {
  readonly kind: PlacementsKind
  /** The region of the first local topic. An outage or a loss affects this region. */
  readonly region: string
  /** What an outage affects: the region's bucket, all of the region, or the buckets of both other regions. */
  readonly failing: "bucket" | "region" | "other buckets" | undefined
  /** The longest pause between two changes of one administrator, or undefined if no placement changes. */
  readonly changePauseMs: number | undefined
}

export const placementsPlanOf = (random: Prng, kind: PlacementsKind, { localZones }: BucketPlan): PlacementsPlan => ({
  kind,
  region: localZones !== undefined && (kind === "changing" || random.chance(0.5)) ? REGIONS[0] : random.pick(REGIONS),
  failing: kind === "outage" ? random.pick(["bucket", "region", "other buckets"] as const) : undefined,
  changePauseMs:
    kind === "changing" || (kind === "loss" && random.chance(0.4)) ? random.magnitude(500, 8_000) : undefined
})

export const EARLY_UPGRADE: Knobs = { formatUpgradeDelayMs: 200, formatCheckMs: 100 }

/** In most runs, the sequencer declines some inline commits, and agents soon try again. */
export const placementKnobsOf = (random: Prng): Knobs => ({
  // The inline runs of one entry must fit into one pack.
  segmentBatchesMax: limits.segmentBatchesMax,
  recordPackIntervalMs: random.pick([2_000, 10_000]),
  inlineRunsReserve: random.pick([5, 50]),
  inlineBatchBytesMax: random.pick([1_000, 2 ** 16]),
  inlineBatchesPerEntry: random.pick([2, 4_096]),
  inlineCommitsInFlight: random.pick([2, 128]),
  unpackedRecordBytesMax: random.pick([10_000, 2 ** 23]),
  excessDivertedMs: 200,
  largeLoadDivertedMs: 200,
  ...(random.chance(0.2) ? { segmentsAtRiskMax: 3 } : {})
})

export const PLACEMENTS: ReadonlyArray<string> = ["quorum", "async", ...REGIONS.map((region) => `local:${region}`)]

/** Returns one topic of each kind. The placement of a topic with `PINNED` in its name never changes. */
export const placedTopicsOf = (random: Prng, { kind, region, failing }: PlacementsPlan): ReadonlyArray<NewTopic> => {
  const topic = (name: string, placement: string, isInline = false): NewTopic => ({
    name,
    partitions: random.whole(1, 2),
    configs: {
      [PLACEMENT_CONFIG]: placement,
      ...(isInline ? { [INLINE_CONFIG]: "true" } : {}),
      ...(random.chance(0.2) ? { "message.timestamp.type": "LogAppendTime" } : {})
    }
  })
  const otherRegion = random.pick(REGIONS.filter((each) => each !== region))
  return [
    topic("topic-0", "quorum"),
    topic("topic-1", "async"),
    // Without a quorum, inline runs cannot be packed. They then keep all later runs in memory, up to a limit that
    // simulated agents reach within seconds.
    topic("topic-2", random.pick(["quorum", "async"]), failing !== "other buckets"),
    topic("topic-3", `local:${region}`),
    topic(`${PINNED}-0`, `local:${kind === "changing" ? random.pick(REGIONS) : otherRegion}`)
  ]
}

/** Pins the first compacted topic, and gives any placement to the others. */
export const placedKeyedTopicsOf = (random: Prng, topics: ReadonlyArray<NewTopic>): ReadonlyArray<NewTopic> =>
  topics.map(({ name, partitions, configs }, index) => ({
    name: index === 0 ? `${name}-${PINNED}` : name,
    partitions,
    configs: { ...configs, [PLACEMENT_CONFIG]: index === 0 ? `local:${random.pick(REGIONS)}` : random.pick(PLACEMENTS) }
  }))

/** Returns faults that start together and last until the workload ends. Each bucket has the name of its region. */
export const outageOf = (random: Prng, { region, failing }: PlacementsPlan): Schedule => {
  const bucketAway = (bucket: string): Fault => ({
    kind: "bucket-away",
    bucket,
    manner: random.pick(["refuse", "hang"] as const)
  })
  const buckets = REGIONS.filter((each) => (each === region) === (failing === "bucket"))
  const faults: ReadonlyArray<Fault> =
    failing === "region" ? [{ kind: "region-dark", region }] : buckets.map(bucketAway)
  const atMs = random.between(500, 3_000)
  return faults.map((fault) => ({ atMs, durationMs: OUTAGE_MS_MAX, fault }))
}

const OUTAGE_MS_MAX = 600_000
