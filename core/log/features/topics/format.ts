/** The commands, results and effects that create, grow, trim, delete and restore topics [pure types]. */
import { type Configs } from "#core/log/format/resource.ts"
import { type NewTopic } from "#core/log/state/topic-state.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type Verdict } from "#core/log/format/result-bytes.ts"

export interface CreateTopic {
  readonly kind: "create-topic"
  /** The sender chooses the id, so that the sequencer can recognize a retry. */
  readonly topicId: Uuid
  readonly name: string
  readonly partitions: number
  readonly configs: Configs
}

export interface CreateTopicResult {
  /**
   * `collides` means that the name differs from an existing topic's name only in `.` and `_` (Kafka's rule).
   * `exists` is also the result for a name that is reserved for a mirror (features/ownership/reserved-names.ts).
   * `evacuated` means that the topic would be pinned to an evacuated region.
   */
  readonly result: "created" | "exists" | "collides" | "evacuated"
  /** For `exists`, the id of the existing topic. */
  readonly topicId: Uuid
}

export interface DeleteTopic {
  readonly kind: "delete-topic"
  readonly topicId: Uuid
  /**
   * True if an earlier delivery of this command may have taken effect. If the flag is set and the topic is already
   * deleted, the result is `deleted` instead of `unknown`.
   */
  readonly mayBeDone: boolean
}

/** `in-snapshot` means that the topic is not deleted, because a snapshot includes it. */
export type DeleteTopicResult = Verdict<"deleted" | "unknown" | "in-snapshot">

/** Restores a deleted topic that has not been purged yet (state/kept-topic.ts). Requires format level 4. */
export interface RestoreTopic {
  readonly kind: "restore-topic"
  readonly topicId: Uuid
  readonly name: string
}

/** `exists` means that the name is taken. `full` means that there is no room for the groups' committed offsets. */
export type RestoreTopicResult = Verdict<"restored" | "unknown" | "exists" | "full">

/**
 * Permanently removes a deleted topic that was kept for restoring, provided that its deletion time is `deletedAtMs`.
 * Requires format level 4.
 */
export interface PurgeTopic {
  readonly kind: "purge-topic"
  readonly topicId: Uuid
  readonly deletedAtMs: number
}

export interface CreatePartitions {
  readonly kind: "create-partitions"
  readonly topicId: Uuid
  /** The new total number of partitions. */
  readonly partitions: number
  /**
   * True if an earlier delivery of this command may have taken effect. If the flag is set and the topic already has
   * exactly `partitions` partitions, the result is `created` instead of `not-more`.
   */
  readonly mayBeDone: boolean
}

export interface CreatePartitionsResult {
  readonly result: "created" | "unknown" | "not-more"
  readonly partitions: number
}

/** A new log start for a partition. */
export interface LogStart extends TopicPartition {
  readonly offset: number
  /** The byte position of the offset. See PartitionState.bytePositionOf. */
  readonly position: number
}

/** Advances the log start offsets of partitions. These offsets only move forward, so the command is safe to repeat. */
export interface DeleteRecords {
  readonly kind: "delete-records"
  /** The new log starts: at least one, and at most `limits.logStartsPerCommand`. */
  readonly starts: ReadonlyArray<LogStart>
}

export interface DeleteRecordsResult {
  /** One result for each log start of the command, in the same order. */
  readonly starts: ReadonlyArray<{
    /** `beyond` means that the offset is above the high watermark, and `in-snapshot` that a snapshot starts below it. */
    readonly result: "deleted" | "unknown" | "beyond" | "in-snapshot"
    /** The log start after the command, or -1 for `unknown`. */
    readonly logStartOffset: number
  }>
}

export interface TopicCreated extends NewTopic {
  readonly kind: "topic-created"
}

export interface TopicDeleted {
  readonly kind: "topic-deleted"
  readonly topicId: Uuid
}

/**
 * Precedes a `topic-deleted` effect, and makes that deletion reversible (state/kept-topic.ts). Requires format level 4.
 */
export interface TopicKept {
  readonly kind: "topic-kept"
  readonly topicId: Uuid
  readonly deletedAtMs: number
  readonly untilMs: number
}

/**
 * Restores a deleted topic that was kept for restoring. The topic gets the given name, and the groups get their
 * committed offsets back.
 */
export interface TopicRestored {
  readonly kind: "topic-restored"
  readonly topicId: Uuid
  readonly name: string
  readonly restoredAtMs: number
}

/** Permanently removes a deleted topic that was kept for restoring. */
export interface TopicPurged {
  readonly kind: "topic-purged"
  readonly topicId: Uuid
}

export interface PartitionsCreated {
  readonly kind: "partitions-created"
  readonly topicId: Uuid
  /** The new total number of partitions. */
  readonly partitions: number
}

/** Deletes the records below an offset. The log start only moves forward, and never beyond the high watermark. */
export interface LogStartMoved extends TopicPartition {
  readonly kind: "log-start-moved"
  readonly logStartOffset: number
  /** The byte position of the offset: the total size of all runs before the run that contains it. */
  readonly position: number
}

export type TopicEffect =
  | TopicCreated
  | TopicDeleted
  | TopicKept
  | TopicRestored
  | TopicPurged
  | PartitionsCreated
  | LogStartMoved
