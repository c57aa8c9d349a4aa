/** The options of a scenario [pure types]. scenarios.ts lists the scenarios. */
import { type Settings } from "#core/config/settings.ts"
import { type ScrubPace } from "../cluster/agent.ts"
import { type Knobs } from "../knobs.ts"
import { type PlacementsKind } from "../placements/plan.ts"
import { type Mix } from "./generate.ts"

export interface Scenario {
  readonly doc: string
  readonly mix: Mix
  /** Faults of one run, both ends included. */
  readonly faults: readonly [min: number, max: number]
  /** How long faults and work go on, both ends included. */
  readonly activeMs: readonly [min: number, max: number]
  readonly clocks: "right" | "slightly-wrong" | "wrong"
  /** Pauses between what actors do are so many times as long; 1 where nothing is said. */
  readonly pace?: number
  /** The number of agents in each region, starting with the home region. By default, the seed selects 1 or 2. */
  readonly agentsPerRegion?: ReadonlyArray<number>
  /** See FaultGround; a quarter where nothing is said. */
  readonly sequencerShare?: number
  /** Scrubs of the agents come so often; seldom where nothing is said. */
  readonly scrub?: ScrubPace | undefined
  /** Bounds that every run of it has: see knobs.ts. */
  readonly knobs?: Knobs
  /** Settings that override those that the seed selects. */
  readonly settings?: Partial<Settings>
  /** Objects that nobody refers to, and damage, are planted in buckets this often. */
  readonly plantMs?: number
  /** One bucket, once, comes back empty, or is exchanged for another cluster's for a while; within this time. */
  readonly exchangeMs?: readonly [min: number, max: number]
  /** Old records are deleted meanwhile, by clients and by what topics keep at most. */
  readonly deletes?: true
  /** What is deleted is freed within seconds, and deleted topics are brought back (checkers/freed.ts). */
  readonly frees?: true
  /** Keys of compacted topics are changed and deleted meanwhile (workload/keyed.ts). */
  readonly compacts?: true
  /** Topics keep records for so long, and groups their offsets; nobody else deletes any. */
  readonly keepsMs?: number
  /**
   * Where segments are written. The default is one bucket in each region. With `zones` they are written to the zones of
   * one region, and move on from there. With `local zones` that applies only to the topics that are pinned to the region.
   */
  readonly buckets?: "regions" | "zones" | "local zones"
  /** In the end the database is put back to what it was so long ago; see checkers/lost-rows.ts. */
  readonly standbyBehindMs?: readonly [min: number, max: number]
  /** The database is restored in the middle of it; see checkers/restored.ts. */
  readonly restores?: true
  /** Whether commits must go on, but for short pauses, while the database fails an agent. */
  readonly isOtherwiseWell?: boolean
  /** Whether agents that stop have time to lead all their clients away. */
  readonly isLedAway?: boolean
  /** Whether regions are taken out and put back, and come and go (workload/operator.ts). */
  readonly hasOperator?: boolean
  /** Whether consumer groups are at work. */
  readonly hasGroups?: boolean
  /** Whether another Kafka cluster is mirrored (workload/mirror.ts). */
  readonly hasMirror?: boolean
  /** The only workload is a migration from another Kafka cluster (see migration/). */
  readonly migrates?: "with faults at any time" | "with faults at each switch"
  /** Transactional applications run (see transactions/), either as the only workload or next to the general one. */
  readonly transactions?: "only" | "also"
  /** Operators create and delete snapshots of the transactions' topics. */
  readonly takesSnapshots?: boolean
  /** If true, the workload starts when all agents run. Otherwise most clients move to the home agents, which start first. */
  readonly awaitsAllAgents?: true
  /** The topics have different placements (see placements/). */
  readonly placements?: PlacementsKind
  /** How long the workload runs after a recovery. The default is 4 to 10 seconds. */
  readonly afterRestoreMs?: readonly [min: number, max: number]
  /** The agents have random roles (see checkers/roles.ts). */
  readonly hasPools?: true
  /** Whether agents are killed while they copy, one after the other. */
  readonly killsWorkers?: boolean
}
