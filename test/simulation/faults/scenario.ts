/** The options of a scenario [pure types]. scenarios.ts lists the scenarios. */
import { type Settings } from "#core/config/settings.ts"
import { type ScrubPace } from "../cluster/agent.ts"
import { type Knobs } from "../knobs.ts"
import { type PlacementsKind } from "../placements/plan.ts"
import { type Mix } from "./generate.ts"

export interface Scenario {
  readonly doc: string
  readonly mix: Mix
  /** The range of the number of faults in a run, inclusive. */
  readonly faults: readonly [min: number, max: number]
  /** The range of the duration of the workload and the faults, inclusive. */
  readonly activeMs: readonly [min: number, max: number]
  readonly clocks: "right" | "slightly-wrong" | "wrong"
  /** A factor for the pauses between the actors' operations. The default is 1. */
  readonly pace?: number
  /** The number of agents in each region, starting with the home region. By default, the seed selects 1 or 2. */
  readonly agentsPerRegion?: ReadonlyArray<number>
  /** The share of the agent faults that target the sequencer. The default is a quarter. */
  readonly sequencerShare?: number
  /** The schedule of the agents' scrubs. By default, they are rare. */
  readonly scrub?: ScrubPace | undefined
  /** The limits that apply to every seed of the scenario (see knobs.ts). */
  readonly knobs?: Knobs
  /** Settings that override those that the seed selects. */
  readonly settings?: Partial<Settings>
  /** The default is PostgreSQL. */
  readonly database?: "cockroachdb"
  /** The average interval at which orphans and damaged copies are planted in buckets. */
  readonly plantMs?: number
  /** Within this time range, one bucket is recreated empty, or is temporarily replaced by another cluster's bucket. */
  readonly exchangeMs?: readonly [min: number, max: number]
  /** Clients and retention delete old records during the run. */
  readonly deletes?: true
  /** Garbage collection runs within seconds, and deleted topics are undeleted (see checkers/freed.ts). */
  readonly frees?: true
  /** The run continues until the erasure deadline is over (see checkers/erased.ts). */
  readonly erases?: true
  /** Clients update and delete the keys of compacted topics (see workload/keyed.ts). */
  readonly compacts?: true
  /** The retention time of records and committed offsets. Nothing else deletes them. */
  readonly keepsMs?: number
  /**
   * Where segments are written. The default is one bucket in each region. With `zones`, they are written to the zones
   * of one region, and then tiered. With `local zones`, that applies only to the topics that are pinned to the region.
   */
  readonly buckets?: "regions" | "zones" | "local zones"
  /** At the end, the database is rolled back by a duration in this range (see checkers/lost-rows.ts). */
  readonly standbyBehindMs?: readonly [min: number, max: number]
  /** The database is restored during the workload (see checkers/restored.ts). */
  readonly restores?: true
  /** Whether commits must continue, apart from short pauses, while the database fails for one agent. */
  readonly isOtherwiseWell?: boolean
  /** Whether a stopping agent must redirect all of its clients before it exits. */
  readonly isLedAway?: boolean
  /** Whether an operator drains, evacuates, restores, adds and removes regions (see workload/operator.ts). */
  readonly hasOperator?: boolean
  /** Whether the workload includes consumer groups. */
  readonly hasGroups?: boolean
  /** Whether another Kafka cluster is mirrored (workload/mirror.ts). */
  readonly hasMirror?: boolean
  /** The only workload is a migration from another Kafka cluster (see migration/). */
  readonly migrates?: "with faults at any time" | "with faults at each switch"
  /** Transactional applications run (see transactions/), either as the only workload or next to the general one. */
  readonly transactions?: "only" | "also"
  /** Operators create and delete snapshots of the transactions' topics. */
  readonly takesSnapshots?: boolean
  /**
   * If true, the workload starts when all agents run. Otherwise most clients move to the home agents, which start
   * first.
   */
  readonly awaitsAllAgents?: true
  /** The topics have different placements (see placements/). */
  readonly placements?: PlacementsKind
  /** How long the workload runs after a recovery. The default is 4 to 10 seconds. */
  readonly afterRestoreMs?: readonly [min: number, max: number]
  /** The agents have random roles (see checkers/roles.ts). */
  readonly hasPools?: true
  /** Whether the agents that copy records for a mirror are killed one after another. */
  readonly killsWorkers?: boolean
}

export const EVERYTHING: Mix = {
  kill: 3,
  stop: 1,
  freeze: 2,
  cut: 3,
  "cut-outside": 2,
  isolate: 1,
  slow: 1,
  "reset-connections": 1,
  "clock-jump": 1,
  "database-fault": 5,
  "database-away": 1,
  "database-fails-agent": 1,
  "bucket-fault": 3,
  "bucket-away": 1,
  "region-dark": 1
}
