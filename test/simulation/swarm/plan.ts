/** What a seed of `swarm` decides before anything runs [pure]: its features, and a cluster, topics and faults that have them. */
import { INLINE_CONFIG, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { QUICK_ERASURE } from "../checkers/erased.ts"
import { FREE_SETTINGS } from "../checkers/freed.ts"
import { REGIONAL } from "../cluster/bucket-plan.ts"
import { type ClusterPlan, RARE_POLLS } from "../cluster/cluster.ts"
import { drawRoles } from "../cluster/pools.ts"
import { hostName, REGIONS } from "../cluster/regions.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { drawEnding, type Ending } from "../faults/database-loss.ts"
import { type Schedule } from "../faults/fault.ts"
import { drawSchedule } from "../faults/generate.ts"
import { MIRROR_KNOBS } from "../faults/scenarios.ts"
import { STORAGE_KNOBS } from "../faults/storage-knobs.ts"
import { archiveKnobsOf, type Knobs } from "../knobs.ts"
import { EARLY_UPGRADE } from "../placements/plan.ts"
import { clockErrorOf, SELDOM } from "../plan.ts"
import { type NewTopic } from "../workload/topics.ts"
import { FAULTS, type Feature, FEATURE_NAMES, FEATURES } from "./registry.ts"

export interface SwarmPlan {
  readonly features: ReadonlySet<Feature>
  readonly cluster: Omit<ClusterPlan, "isExpected">
  readonly knobs: Knobs
  /** Most pinned topics are in this region, and disasters strike it. */
  readonly region: string
  /** Each entry is equally likely whenever somebody chooses a placement. */
  readonly placements: ReadonlyArray<string>
  readonly defaultPlacement: string | undefined
  readonly topics: ReadonlyArray<NewTopic>
  readonly sourceTopics: ReadonlyArray<NewTopic>
  /** The topic configs in the mirror file. */
  readonly mirrorSettings: Readonly<Record<string, string>>
  readonly shares: {
    readonly deliveryLimit: number
    readonly isCommittedOnly: boolean
    readonly offsetReset: "earliest" | "latest"
  }
  readonly activeMs: number
  readonly backupAtMs: number
  /** The database is lost at this time, whatever faults are active, or never. */
  readonly lossAtMs: number | undefined
  /** How the features `database-loss` and `restore` lose the database. */
  readonly loss: Replacement
  readonly restore: Replacement
  readonly faults: ReadonlyArray<{ readonly feature: Feature; readonly schedule: Schedule }>
}

export interface Replacement {
  /** `recover` and `without archive` start from the backup. A `standby` lags, and the agents have no ending then. */
  readonly method: "rebuild" | "recover" | "without archive" | "standby"
  readonly ending: Ending
}

export const SOURCE_BROKERS = ["old-1", "old-2"]
export const GROUP_AGENT = hostName(REGIONS[1], "agent", 2)
const RETENTION_MS = 6_000

/** A dense seed draws more features and runs longer, so that two rare features also meet in one topic. */
const isDense = (seed: number): boolean => streamOf(seed, "swarm/density").chance(0.25)

/** Each feature has its own stream of random numbers, so that a new feature does not change the others. */
export const drawFeatures = (seed: number): ReadonlySet<Feature> => {
  const drawn = new Set<Feature>()
  for (const feature of FEATURE_NAMES) {
    const { chance, needs } = FEATURES[feature]
    const raised = isDense(seed) ? Math.cbrt(chance) : chance
    if (drawn.isSupersetOf(new Set(needs)) && streamOf(seed, `swarm/${feature}`).chance(raised)) drawn.add(feature)
  }
  return drawn
}

/** A seed with few features is fast, and its operators repeat each action more often. */
const OTHER_FEATURES_MAX = 10

/** Returns the first seed from `from` that draws these features and few others, and whose plan suits the caller. */
export const findSeedWith = (
  features: ReadonlyArray<Feature>,
  from: number,
  suits: (plan: SwarmPlan) => boolean = () => true
): number => {
  for (let seed = from; ; seed++) {
    const drawn = drawFeatures(seed)
    const hasFeatures = drawn.isSupersetOf(new Set(features)) && drawn.size <= features.length + OTHER_FEATURES_MAX
    if (hasFeatures && suits(makeSwarmPlan(seed))) return seed
  }
}

export const makeSwarmPlan = (seed: number): SwarmPlan => {
  const [features, random] = [drawFeatures(seed), streamOf(seed, "swarm/plan")]
  const region = random.pick(REGIONS)
  const placements = [
    ...Array<string>(3).fill("quorum"),
    ...(features.has("async") ? ["async", "async"] : []),
    ...(features.has("local") ? [region, region, region, random.pick(REGIONS)].map((each) => `local:${each}`) : [])
  ]
  const drawTopic = (name: string, configs = {}): NewTopic => ({
    name,
    partitions: random.pick([1, 1, 2]),
    configs: { ...drawCleanup(random, features), ...configs }
  })
  const drawPlaced = (choices = placements) => drawPlacementConfigs(random, { features, placements: choices })
  // Independent draws would seldom give a transaction one topic that a disaster strikes, and one that it spares.
  const isMixed = random.chance(0.8)
  const drawOwnTopic = (name: string, index: number): NewTopic => {
    const choices = [placements.filter((each) => each === `local:${region}`), ["quorum"]][index] ?? []
    return drawTopic(name, drawPlaced(isMixed && choices.length > 0 ? choices : placements))
  }
  const hasMirror = features.has("mirror")
  const agentsPerRegion = [features.has("pools") ? 2 : 1, features.has("agent-groups") ? 2 : 1, 1]
  const agents = REGIONS.flatMap((each, index) =>
    Array.from({ length: agentsPerRegion[index]! }, (_, number) => ({
      name: hostName(each, "agent", number + 1),
      region: each
    }))
  )
  const activeMs = random.between(6_000, 11_000) * (isDense(seed) ? 2 : 1)
  return {
    features,
    cluster: {
      agentsPerRegion,
      roles: features.has("pools")
        ? drawRoles(
            random,
            agents.map(({ name }) => name)
          )
        : undefined,
      agentGroups: new Map([[GROUP_AGENT, { name: "analytics", isReadOnly: false }]]),
      settings: {
        ...settingsOf(features),
        pipelineDepth: features.has("entries-in-flight") ? streamOf(seed, "swarm/depth").pick([2, 4, 8, 8, 16]) : 1
      },
      scrub: { ...SELDOM, isByDefault: true },
      buckets: REGIONAL,
      laterBuckets: [],
      isLedAway: false,
      clockOf: (host) => clockErrorOf(streamOf(seed, `swarm/clock of ${host}`), "slightly-wrong")
    },
    knobs: {
      ...KNOBS,
      ...archiveKnobsOf(streamOf(seed, "swarm/archive")),
      producerIdBlock: random.pick([1, 1_000]),
      lookaheadEntries: streamOf(seed, "swarm/lookahead").pick([2, 64])
    },
    region,
    placements,
    defaultPlacement: features.has("changed-default") ? random.pick(placements) : undefined,
    topics: ["own-0", "own-1", "own-2"]
      .slice(0, hasMirror ? (features.has("transactions") ? 2 : 1) : 3)
      .map(drawOwnTopic),
    sourceTopics: ["old-0", "old-1"].slice(0, hasMirror ? random.pick([1, 1, 2]) : 0).map((name) => drawTopic(name)),
    mirrorSettings: random.chance(0.5) ? drawPlaced() : {},
    shares: {
      deliveryLimit: streamOf(seed, "swarm/delivery limit").pick([2, 3, 5]),
      isCommittedOnly: streamOf(seed, "swarm/isolation").chance(0.75),
      // With `latest`, a start offset that is lost with the database would skip jobs.
      offsetReset:
        (features.has("database-loss") || features.has("restore")) && streamOf(seed, "swarm/offset reset").chance(0.7)
          ? "latest"
          : "earliest"
    },
    activeMs,
    backupAtMs: random.magnitude(700, activeMs),
    lossAtMs: features.has("database-loss") ? streamOf(seed, "swarm/loss").between(0, activeMs) : undefined,
    loss: drawReplacement(streamOf(seed, "swarm/ending"), ["rebuild", "rebuild", "rebuild", "rebuild", "standby"]),
    restore: drawReplacement(streamOf(seed, "swarm/restore ending"), ["rebuild", "recover", "without archive"]),
    faults: [...features].flatMap((feature) => {
      const mix = Object.fromEntries(
        Object.entries(FAULTS).flatMap(([name, use]) => (use === feature ? [[name, 1]] : []))
      )
      if (Object.keys(mix).length === 0) return []
      const ground = { agents, regions: REGIONS, buckets: REGIONS, brokers: SOURCE_BROKERS, sequencerShare: 0.25 }
      return [{ feature, schedule: drawSchedule(random, ground, { mix, count: random.whole(1, 2), activeMs }) }]
    })
  }
}

const drawReplacement = (random: Prng, methods: ReadonlyArray<Replacement["method"]>): Replacement => ({
  method: random.pick(methods),
  ending: drawEnding(random)
})

export const drawPlacementConfigs = (
  random: Prng,
  { features, placements }: Pick<SwarmPlan, "features" | "placements">
): Readonly<Record<string, string>> => {
  const placement = random.pick(placements)
  const isInline = features.has("inline") && !placement.startsWith("local:") && random.chance(0.6)
  const isLeftUnset = features.has("auto-inline") && !isInline && random.chance(0.8)
  return { [PLACEMENT_CONFIG]: placement, ...(!isLeftUnset && { [INLINE_CONFIG]: String(isInline) }) }
}

const drawCleanup = (random: Prng, features: ReadonlySet<Feature>): Readonly<Record<string, string>> => {
  const [compacts, expires] = (["compaction", "retention"] as const).map(
    (each) => features.has(each) && random.chance(0.7)
  )
  return {
    ...(expires && { "retention.ms": String(RETENTION_MS) }),
    ...(compacts && {
      "cleanup.policy": expires ? "compact,delete" : "compact",
      "max.compaction.lag.ms": "2000",
      "segment.ms": "500"
    })
  }
}

const settingsOf = (features: ReadonlySet<Feature>): ClusterPlan["settings"] => ({
  ...RARE_POLLS,
  flushIntervalMs: 25,
  flushEarlyPercent: 100,
  compactionKeysMax: 1_000,
  autoCreateTopics: features.has("auto-create"),
  ...(features.has("shadow-acls") && { aclMode: "shadow" }),
  ...(features.has("merging") && { mergeDelayMs: 1_000 }),
  // A backup must be younger than the delay, so these seeds shorten it only after their recovery.
  ...(features.has("garbage-collection") && !features.has("restore") && { ...FREE_SETTINGS, ...QUICK_ERASURE })
})

/** These limits only make background work happen within seconds. */
const KNOBS: Knobs = {
  ...STORAGE_KNOBS,
  ...MIRROR_KNOBS,
  ...EARLY_UPGRADE,
  mirrorQuietMs: 300,
  shareLockGraceMs: 3_000,
  spreadFullWindows: 1,
  spreadPartitions: 1,
  packIntervalMs: 1_000,
  recordPackIntervalMs: 2_000,
  waitingPresumedMs: 500,
  waitingRememberedMs: 2_000,
  excessDivertedMs: 200
}
