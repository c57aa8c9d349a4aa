/**
 * The scenarios by name [pure]. Each defines the ranges from which a seed draws its cluster, workload and faults.
 *
 * All scenarios have the same structure, so a bug that one of them finds can be searched for in all others.
 */
import { portLimits } from "#core/ports/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { type Knobs } from "../knobs.ts"
import { type Prng } from "../engine/prng.ts"
import { migrationScenariosOf } from "../migration/plan.ts"
import { EARLY_UPGRADE } from "../placements/plan.ts"
import { ON_COCKROACHDB } from "./cockroachdb-scenario.ts"
import { type Mix } from "./generate.ts"
import { EVERYTHING, type Scenario } from "./scenario.ts"
import { SCRUB_KNOBS, STORAGE_KNOBS } from "./storage-knobs.ts"
import { ERASURE, ON_ZONES, STORAGE } from "./storage-scenarios.ts"

const SHORT = [4_000, 8_000] as const
const NO_FAULTS: Mix = {}

export const MIRROR_KNOBS: Knobs = {
  formatUpgradeDelayMs: 500,
  formatCheckMs: 200,
  mirrorSourceCheckMs: 1_000,
  mirrorRetryMsMax: 2_000
}

/** The faults that delay a request inside the cluster, or move the sequencer, have the highest weights. */
const TRANSACTION_FAULTS: Mix = { ...EVERYTHING, freeze: 4, cut: 6, slow: 2, "region-dark": 2 }

const TRANSACTIONS_STORAGE = {
  doc: "transactions run while their topics are merged, compacted, truncated, deleted and restored",
  mix: TRANSACTION_FAULTS,
  faults: [0, 4],
  activeMs: [6_000, 10_000],
  clocks: "slightly-wrong",
  transactions: "only",
  deletes: true,
  frees: true,
  compacts: true,
  knobs: { ...SCRUB_KNOBS, ...STORAGE_KNOBS }
} as const satisfies Scenario

export const SCENARIOS = {
  calm: { doc: "nothing goes wrong", mix: NO_FAULTS, faults: [0, 0], activeMs: SHORT, clocks: "slightly-wrong" },
  default: { doc: "a bit of everything", mix: EVERYTHING, faults: [2, 10], activeMs: SHORT, clocks: "slightly-wrong" },
  kills: {
    doc: "agents die, stop and come back, also all at once",
    mix: { kill: 6, stop: 2, "reset-connections": 1, "database-fault": 1 },
    faults: [4, 14],
    activeMs: SHORT,
    clocks: "slightly-wrong"
  },
  stops: {
    doc: "agents are stopped and come back, and nothing else goes wrong: no client is cut off",
    mix: { stop: 1 },
    faults: [1, 3],
    activeMs: [10_000, 20_000],
    clocks: "slightly-wrong",
    isLedAway: true,
    // Small values of the two limits allow an agent about two commits a second. It would then need longer than its
    // shutdown deadline to complete the requests that it has already accepted. So could an operator's change that waits
    // for the archive's first base, which follows the format upgrade.
    knobs: { commandsQueued: logLimits.commandsQueued, segmentBatchesMax: limits.segmentBatchesMax, ...EARLY_UPGRADE }
  },
  freezes: {
    doc: "agents freeze, many far past every lease and timeout",
    mix: { freeze: 8, kill: 1, "database-fault": 2 },
    faults: [2, 6],
    activeMs: [6_000, 25_000],
    clocks: "slightly-wrong"
  },
  cuts: {
    doc: "links are cut, one or both ways, or slow; regions are isolated",
    mix: { cut: 5, "cut-outside": 4, isolate: 2, slow: 2, "reset-connections": 2 },
    faults: [3, 10],
    activeMs: SHORT,
    clocks: "slightly-wrong"
  },
  database: {
    doc: "statements fail before and after they take effect, come late or twice; the database goes away",
    mix: { "database-fault": 10, "database-fails-agent": 2, "database-away": 2, "cut-outside": 2, kill: 1 },
    faults: [4, 14],
    activeMs: SHORT,
    clocks: "slightly-wrong"
  },
  pipeline: {
    doc: "a busy log has many entries in flight, while appends fail independently and the sequencer changes",
    mix: { "database-fault": 10, "database-fails-agent": 1, kill: 3, freeze: 2, cut: 1, "reset-connections": 2 },
    faults: [3, 10],
    activeMs: [3_000, 6_000],
    clocks: "slightly-wrong",
    pace: 0.2,
    sequencerShare: 0.8,
    awaitsAllAgents: true,
    knobs: { formatUpgradeDelayMs: 0 },
    settings: { pipelineDepth: 8, flushIntervalMs: 0, putBudgetPerSecond: 0 }
  },
  cockroachdb: ON_COCKROACHDB,
  failing: {
    doc: "the database fails one agent, mostly the sequencer, and nothing else is wrong: the others go on without it",
    mix: { "database-fails-agent": 1 },
    faults: [1, 1],
    activeMs: [45_000, 60_000],
    clocks: "slightly-wrong",
    pace: 2,
    sequencerShare: 0.9,
    isOtherwiseWell: true,
    // Writing lists, pages and checkpoints in tiny pieces takes seconds, during which segments wait for memory. That
    // pause would not be caused by the failure of an agent. A takeover needs a barrier, which takes several round trips
    // at a hole in the log, so a short timeout would prevent the takeover from a distant region.
    knobs: {
      barrierWaitMs: logLimits.barrierWaitMs,
      sequencerHomeAfterMs: 2_000,
      segmentListsPerWrite: portLimits.segmentListsPerWrite,
      indexPagesPerWrite: portLimits.indexPagesPerWrite,
      checkpointChunkBytesMax: portLimits.checkpointChunkBytesMax
    }
  },
  buckets: {
    doc: "buckets fail, hang, are slow, full or away, and answer wrong bytes",
    mix: { "bucket-fault": 10, "bucket-away": 3, "cut-outside": 2, kill: 1 },
    faults: [4, 14],
    activeMs: SHORT,
    clocks: "slightly-wrong"
  },
  relay: {
    doc: "agents relay PUTs to the sequencer's agent, while buckets fail, links are cut and the sequencer changes",
    mix: {
      "bucket-fault": 8,
      "bucket-away": 1,
      isolate: 4,
      "cut-outside": 2,
      cut: 2,
      "reset-connections": 2,
      kill: 1,
      stop: 1,
      freeze: 1
    },
    faults: [4, 9],
    activeMs: [6_000, 10_000],
    clocks: "slightly-wrong",
    agentsPerRegion: [1, 1, 1],
    awaitsAllAgents: true,
    pace: 0.5,
    settings: { flushIntervalMs: 5, putBudgetPerSecond: 0, putTimeoutMs: 1_000, inlineBytesPerSecond: 0 },
    // Relaying starts at once, and resumes soon after each failure.
    knobs: {
      formatUpgradeDelayMs: 0,
      relayAvoidMs: 50,
      commandHeldMs: 700,
      commandHeldCheckMs: 100
    }
  },
  skew: {
    doc: "clocks are minutes wrong, drift and jump",
    mix: { "clock-jump": 6, "database-clock-jump": 3, freeze: 1, kill: 1, "database-fault": 1 },
    faults: [3, 10],
    activeMs: SHORT,
    clocks: "wrong"
  },
  ages: {
    doc: "the database's clock leaps, for a moment or for good, while records, offsets and producers get old",
    mix: {
      "database-clock-wrong": 8,
      "database-clock-jump": 1,
      "clock-jump": 1,
      kill: 2,
      freeze: 1,
      "database-fault": 1
    },
    faults: [3, 12],
    activeMs: [25_000, 45_000],
    clocks: "slightly-wrong",
    pace: 3,
    keepsMs: 9_000,
    knobs: {
      clockSteadyMs: 6_000,
      logClockReadMs: 500,
      clockWrongMs: 1_000,
      membershipEndMaxMs: 9_000,
      membershipOfNameEndMs: 9_000,
      // After the upgrade, the ages of producers are measured with a different clock.
      formatUpgradeDelayMs: 5_000,
      // Longer than any producer is idle.
      producerIdExpirationMs: 100_000
    }
  },
  takeover: {
    doc: "the sequencer dies, freezes, is cut off or loses its database, again and again",
    mix: { kill: 4, stop: 1, freeze: 4, cut: 3, "cut-outside": 3, "reset-connections": 2, "database-fault": 2 },
    faults: [3, 10],
    activeMs: [6_000, 15_000],
    clocks: "slightly-wrong",
    sequencerShare: 0.9
  },
  long: {
    doc: "minutes of everything: the log's past goes to index pages and checkpoints, agents start from them",
    mix: { ...EVERYTHING, kill: 6, freeze: 3 },
    faults: [5, 16],
    activeMs: [25_000, 50_000],
    clocks: "slightly-wrong",
    pace: 4
  },
  deletions: {
    doc: "records are deleted while they are read, and agents die, freeze and start from checkpoints",
    mix: { kill: 6, stop: 2, freeze: 3, cut: 1, "database-fault": 4, "bucket-fault": 1 },
    faults: [3, 12],
    activeMs: [8_000, 30_000],
    clocks: "slightly-wrong",
    pace: 2,
    deletes: true
  },
  scrub: {
    doc: "agents die between puts and commits, buckets fail, copies are damaged and orphans lie about: scrubs mend it all",
    mix: { kill: 5, stop: 1, "database-fault": 3, "bucket-fault": 4, "bucket-away": 2 },
    faults: [4, 12],
    activeMs: [45_000, 60_000],
    clocks: "slightly-wrong",
    pace: 4,
    scrub: { intervalMs: 12_000, lookMs: 1_500 },
    plantMs: 1_500,
    knobs: SCRUB_KNOBS
  },
  storage: STORAGE,
  erasure: ERASURE,
  exchanged: {
    doc: "a bucket comes back empty, or another cluster's answers in its place for a while: what it lacks is copied to it",
    mix: { kill: 4, stop: 1, freeze: 1, "database-fault": 3, "bucket-fault": 2 },
    faults: [1, 6],
    activeMs: [58_000, 66_000],
    clocks: "slightly-wrong",
    pace: 12,
    // No scheduled full scan occurs during the run.
    scrub: { intervalMs: 3_600_000, lookMs: 1_500 },
    // By then, scrubs have already passed the earliest segments.
    exchangeMs: [38_000, 46_000],
    knobs: SCRUB_KNOBS
  },
  groups: {
    doc: "consumer groups rebalance, read and commit while their coordinator dies, freezes, or is cut off",
    mix: { kill: 4, stop: 2, freeze: 3, cut: 3, "cut-outside": 2, "reset-connections": 2, "database-fault": 2 },
    faults: [2, 8],
    activeMs: [8_000, 20_000],
    clocks: "slightly-wrong",
    pace: 4,
    sequencerShare: 0.7,
    hasGroups: true
  },
  "group-outages": {
    doc: "consumer groups work while the database is down for all agents, or a region is cut off from the others",
    mix: { "database-away": 4, "long-isolation": 4, kill: 2, freeze: 1, "cut-outside": 1 },
    faults: [3, 6],
    activeMs: [35_000, 45_000],
    clocks: "slightly-wrong",
    pace: 16,
    awaitsAllAgents: true,
    hasGroups: true
  },
  zones: {
    doc: "segments go to three zones, move to regional buckets and leave the zones; buckets, agents and the database fail",
    mix: { "bucket-fault": 6, "bucket-away": 6, kill: 5, freeze: 3, "cut-outside": 2, cut: 1, "database-fault": 3 },
    faults: [3, 12],
    activeMs: [8_000, 25_000],
    clocks: "slightly-wrong",
    pace: 4,
    buckets: "zones"
  },
  failover: {
    doc: "a standby that was behind becomes the primary: the database loses acknowledged rows",
    mix: { kill: 2, freeze: 1, cut: 1 },
    faults: [0, 3],
    activeMs: [2_000, 5_000],
    clocks: "slightly-wrong",
    standbyBehindMs: [5, 3_000]
  },
  regions: {
    doc: "a region goes dark or is isolated, while others have troubles of their own",
    mix: { "region-dark": 4, isolate: 4, kill: 1, cut: 1, "database-fault": 1 },
    faults: [2, 5],
    activeMs: [6_000, 15_000],
    clocks: "slightly-wrong"
  },
  mirror: {
    doc: "a mirror copies another cluster, while brokers there, agents, buckets, links and the database fail",
    mix: {
      "source-kill": 4,
      "source-freeze": 2,
      "source-cut": 3,
      kill: 4,
      stop: 1,
      freeze: 2,
      cut: 1,
      "database-fault": 3,
      "bucket-fault": 2
    },
    faults: [3, 12],
    activeMs: [15_000, 40_000],
    clocks: "slightly-wrong",
    pace: 8,
    hasMirror: true,
    knobs: MIRROR_KNOBS
  },
  operators: {
    doc: "regions are drained, evacuated, put back, added and removed, while agents die and buckets fail",
    mix: { kill: 4, stop: 1, "region-dark": 1, "database-fault": 2, "bucket-fault": 2 },
    faults: [0, 6],
    activeMs: [80_000, 110_000],
    clocks: "slightly-wrong",
    pace: 12,
    // Full scans occur only if an operator's change triggers them.
    scrub: { intervalMs: 3_600_000, lookMs: 1_500 },
    hasOperator: true,
    knobs: { ...SCRUB_KNOBS, evacuationNoticeMs: 2_000, bucketUpkeepMs: 500, bucketsNotedAfterMs: 3_000 }
  },
  "mirror-deaths": {
    doc: "agents are killed while they copy for a mirror, one after the other",
    mix: { "source-kill": 1, "database-fault": 1 },
    faults: [0, 2],
    activeMs: [30_000, 40_000],
    clocks: "slightly-wrong",
    pace: 20,
    hasMirror: true,
    killsWorkers: true,
    knobs: MIRROR_KNOBS
  },
  restore: {
    ...STORAGE,
    doc: "the same, until the database goes back to a backup or a standby, or loses rows; it is recovered, and all goes on",
    scrub: { ...STORAGE.scrub, isByDefault: true },
    activeMs: [12_000, 25_000],
    pace: 6,
    restores: true
  },
  pools: {
    doc: "agents have random roles and some pools are missing, while everything fails",
    mix: { ...EVERYTHING, kill: 6, stop: 3 },
    faults: [1, 6],
    activeMs: [8_000, 14_000],
    clocks: "slightly-wrong",
    pace: 6,
    sequencerShare: 0.4,
    hasPools: true,
    knobs: { sequencerHomeAfterMs: 2_000, sequencerHomeAfterMaxMs: 8_000, sequencerMoveWaitMs: 5_000 }
  },
  "storage-parallel": {
    ...STORAGE,
    doc: "the workload of storage, with three agents near the database that share garbage collection and the leadership of rewrites",
    activeMs: [15_000, 25_000],
    agentsPerRegion: [4, 1, 1]
  },
  "storage-zones": {
    ...STORAGE,
    doc: "records are merged, compacted and freed while their segments move from zones to regional buckets",
    ...ON_ZONES
  },
  transactions: {
    doc: "transactional producers commit, abort, die and become zombies, while their requests are duplicated and delayed",
    mix: { ...TRANSACTION_FAULTS, "database-clock-jump": 1 },
    faults: [0, 4],
    activeMs: [3_000, 7_000],
    clocks: "slightly-wrong",
    sequencerShare: 0.5,
    transactions: "only"
  },
  "transactions-storage": TRANSACTIONS_STORAGE,
  snapshots: {
    ...TRANSACTIONS_STORAGE,
    doc: "snapshots are taken of topics that transactions write to, and that are compacted, truncated and deleted",
    takesSnapshots: true
  },
  "transactions-restore": {
    ...TRANSACTIONS_STORAGE,
    doc: "the database is rolled back during transactions, and is then recovered",
    faults: [0, 2],
    activeMs: [5_000, 8_000],
    afterRestoreMs: [1_500, 3_000],
    restores: true
  },
  delegation: {
    doc: "the home region has agents that write pages for the sequencer and relay its rows, while they freeze and die",
    mix: { kill: 3, freeze: 4, cut: 3, "cut-outside": 1, slow: 2, "database-fault": 6, "database-fails-agent": 2 },
    faults: [4, 12],
    activeMs: SHORT,
    clocks: "slightly-wrong",
    agentsPerRegion: [4, 1, 1]
  },
  placements: {
    doc: "topics have all placements and inline writes, which administrators change under load, while everything fails",
    mix: EVERYTHING,
    faults: [1, 8],
    activeMs: [6_000, 12_000],
    clocks: "slightly-wrong",
    pace: 2,
    placements: "changing",
    knobs: STORAGE_KNOBS
  },
  "placements-transactions": {
    ...TRANSACTIONS_STORAGE,
    doc: "transactions span topics with different placements, which change meanwhile",
    placements: "changing"
  },
  "placements-storage": {
    ...STORAGE,
    doc: "the workload of storage, on topics whose placements change",
    faults: [2, 8],
    activeMs: [15_000, 30_000],
    pace: 8,
    placements: "changing"
  },
  "placements-outage": {
    doc: "one bucket, two buckets or a region fail for a long time, and the other placements continue",
    mix: NO_FAULTS,
    faults: [0, 0],
    activeMs: [45_000, 50_000],
    clocks: "slightly-wrong",
    pace: 6,
    placements: "outage"
  },
  "placements-loss": {
    doc: "a region is lost for good with the only copies of async and local records, and an operator gives them up",
    mix: EVERYTHING,
    faults: [0, 4],
    activeMs: [6_000, 12_000],
    clocks: "slightly-wrong",
    pace: 6,
    placements: "loss",
    // The remaining regions can be 140 ms apart, and a pinned topic's clients cannot use the sequencer's region
    // instead. The limits on the work of one round trip therefore keep their production values. With a tiny queue or
    // one command in an entry, the log commits under five segments a second, while the clients' retries produce more.
    // With one row in a read, a distant agent never catches up, because the clients continue during `abandon`.
    knobs: {
      ...STORAGE_KNOBS,
      commandsQueued: logLimits.commandsQueued,
      commandsPerEntry: logLimits.commandsPerEntry,
      logRowsPerRead: portLimits.logRowsPerRead
    }
  },
  "placements-restore": {
    ...STORAGE,
    doc: "the database is rolled back while topics have all placements, and is then recovered",
    scrub: { ...STORAGE.scrub, isByDefault: true },
    faults: [0, 4],
    activeMs: [8_000, 16_000],
    pace: 8,
    afterRestoreMs: [2_000, 5_000],
    restores: true,
    placements: "changing"
  },
  ...migrationScenariosOf(EVERYTHING)
} as const satisfies Record<string, Scenario>

/**
 * A seed of `pools` draws the work that the pools divide: storage upkeep, repair, a mirror, consumer groups or
 * transactions.
 */
export const poolsVariantOf = (random: Prng, scenario: Scenario): Scenario => {
  const storage = { ...STORAGE, ...scenario, knobs: { ...STORAGE.knobs, ...scenario.knobs } }
  return random.pick<Scenario>([
    storage,
    storage,
    // The members do not change, so the repairs happen in a stable cluster.
    { ...scenario, mix: { "bucket-away": 1 }, faults: [3, 6], activeMs: [18_000, 24_000], pace: 10 },
    { ...scenario, hasMirror: true, knobs: { ...MIRROR_KNOBS, ...scenario.knobs } },
    { ...scenario, hasGroups: true },
    { ...scenario, pace: 2, transactions: "only" }
  ])
}

/**
 * A seed of `restore` draws its cluster: zones with tiering or regions, a mirror or none, transactions or none, and
 * objects that are no valid segments.
 */
export const restoreVariantOf = (random: Prng, scenario: Scenario): Scenario => {
  const placed: Scenario = random.chance(0.35)
    ? { ...scenario, ...ON_ZONES, scrub: scenario.scrub, activeMs: [22_000, 30_000] }
    : { ...scenario, ...(random.chance(0.5) ? { plantMs: 0 } : {}) }
  const mirrored: Scenario = random.chance(0.35)
    ? {
        ...placed,
        hasMirror: true,
        activeMs: [22_000, 30_000],
        knobs: { ...placed.knobs, ...MIRROR_KNOBS, mirrorQuietMs: 500 }
      }
    : placed
  return random.chance(0.5) ? { ...mirrored, transactions: "also" } : mirrored
}

/** In a third of the seeds, the topics that are pinned to the home region are written to its zones. */
export const sometimesWithLocalZones = (random: Prng, scenario: Scenario): Scenario =>
  random.chance(1 / 3)
    ? { ...scenario, ...ON_ZONES, buckets: "local zones", ...(scenario.restores && { scrub: scenario.scrub }) }
    : scenario

/** In half of the seeds of a migration, the topics have placements, which administrators change. */
export const migrationVariantOf = (random: Prng, scenario: Scenario): Scenario =>
  random.chance(0.5)
    ? { ...scenario, placements: "changing", knobs: { ...STORAGE_KNOBS, ...scenario.knobs } }
    : scenario

/** A scenario with a fixed set of features. `swarm` draws its features instead (see swarm/). */
export type FixedScenarioName = keyof typeof SCENARIOS
export type ScenarioName = FixedScenarioName | "swarm"

/** The default rotation. `swarm` runs as a series of its own, because its coverage needs many seeds. */
export const SCENARIO_NAMES = Object.keys(SCENARIOS) as ReadonlyArray<ScenarioName>
