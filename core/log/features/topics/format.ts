/** The effects that create, grow, trim, delete and restore topics [pure types]. */
import { type NewTopic } from "#core/log/state/topic-state.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"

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
