/**
 * The state of a migration, topic by topic [pure]. `meridian mirror plan --json` prints it, and the cluster status has
 * one plan for each mirror. The rules of cluster-status.ts apply: the field names are a public interface, `null` means
 * that a value is unknown, and times are in UTC.
 */
import { type Shortened } from "#core/model/collections/shortened.ts"
import type { Difference } from "../differences/difference-document.ts"
import { type ThroughputForecast } from "../throughput/forecast-document.ts"

export interface MirrorPlan {
  readonly name: string
  readonly isPaused: boolean
  readonly time: string
  /** The number of topics in each stage. A stage without topics is omitted. */
  readonly stages: Readonly<Partial<Record<Stage, number>>>
  /** The initial sync of all topics together. It is absent if no topic is in the stage `syncing`. */
  readonly sync?: SyncProgress
  readonly schemas?: SchemaStatus
  /** The problems that do not belong to one of the listed topics. */
  readonly problems: ReadonlyArray<string>
  /** What does not block a step, but should be read first. It is absent if there is nothing. */
  readonly warnings?: ReadonlyArray<string>
  /**
   * The differences from the source that concern the listed topics, or null if the clusters are not compared yet. The
   * cluster status omits this field, because it has the names of users and the source's configs.
   */
  readonly differences?: ReadonlyArray<Difference> | null
  /** The topics that need attention come first. */
  readonly topics: Shortened<TopicPlan>
  /** The cluster status omits this field. */
  readonly throughput?: ThroughputForecast
}

/**
 * - `syncing`: the mirror is copying the records that the source had when the mirror was created or resumed.
 * - `mirrored`, `forwarded`: the source owns the topic, and this cluster rejects or forwards writes.
 * - `promoted`, `fed-back`: this cluster owns the topic. Only a topic that is fed back can be rolled back.
 * - `rolled-back`: the source owns the topic again.
 * - `unconfirmed`: a recovery could not determine the owner, so this cluster rejects writes.
 */
export const STAGES = [
  "syncing",
  "mirrored",
  "forwarded",
  "promoting",
  "fed-back",
  "promoted",
  "rolling-back",
  "rolled-back",
  "unconfirmed"
] as const
export type Stage = (typeof STAGES)[number]

export const isOwnedHere = (stage: Stage): boolean =>
  stage === "promoted" || stage === "fed-back" || stage === "rolling-back"

export interface SyncProgress {
  readonly copiedRecords: number
  readonly totalRecords: number
  /** The lag of some partitions is unknown, so `totalRecords` omits it. */
  readonly isTotalLowerBound?: true
  /** Null if the mirror is not catching up, or if the total is unknown. */
  readonly secondsLeft: number | null
}

/** `ended` means that the last pass has followed the promotion. Only `synced` has `lastPass`, with the time of its start. */
export interface SchemaStatus {
  readonly state: "synced" | "failed" | "unknown" | "ended"
  readonly lastPass?: { readonly subjects: number; readonly versions: number; readonly time: string }
}

export interface TopicPlan {
  readonly topic: string
  readonly sourceTopic: string
  readonly stage: Stage
  /** Present in the stage `syncing`. */
  readonly sync?: SyncProgress
  /** The producers that have written to the source directly in the last minutes, or since the promotion. */
  readonly sourceProducers: Shortened<SourceProducer> | null
  /** The groups that have members at the source, or have committed offsets there in the last minutes. */
  readonly sourceGroups: Shortened<SourceGroup> | null
  /** The producers whose writes this cluster has forwarded. The list is empty after the promotion. */
  readonly movedProducers: Shortened<MovedProducer>
  /** The groups that read the topic in this cluster. */
  readonly movedGroups: Shortened<string> | null
  /** The share groups that read the topic in either cluster. It is absent if none is known. */
  readonly shareGroups?: Shortened<ShareGroupPlan>
  /** What prevents the promotion or, if this cluster owns the topic, the rollback. */
  readonly blockers: ReadonlyArray<string>
  readonly step: Step
  /** The command of the next step. It is null if nothing remains to be done. */
  readonly command: string | null
}

export interface SourceProducer {
  /** The id at the source. It is -1 for all producers that are not idempotent. */
  readonly producerId: number | null
  readonly isTransactional: boolean | null
  readonly lastWriteAt: string | null
}

export interface SourceGroup {
  readonly group: string
  readonly hasMembers: boolean
  readonly lastCommitAt: string | null
}

/** The counts are upper bounds, because they include offsets without a record, such as transaction markers. */
export interface ShareGroupPlan {
  readonly group: string
  /** The jobs that are finished at the source, and that the group would get again in this cluster. */
  readonly repeatedHere: number | null
  /** The jobs that are finished in this cluster, and that the group would get again at the source. */
  readonly repeatedAtSource: number | null
}

export interface MovedProducer {
  readonly clientId: string
  /** The cluster status omits this field, because the status page may be open to everyone in the network. */
  readonly principal?: string
  readonly lastWriteAt: string
}

/** The next steps, with the most urgent first. plan-words.ts explains each. */
export const STEPS = [
  "resume",
  "confirm-owner",
  "inspect",
  "restart",
  "verify",
  "carry-over",
  "give-up-feed",
  "finish-rollback",
  "finish-promotion",
  "wait",
  "move-producers",
  "move-groups",
  "stop-producers",
  "confirm-producers",
  "promote",
  "end-feed",
  "delete",
  "none"
] as const
export type Step = (typeof STEPS)[number]
