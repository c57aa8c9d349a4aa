/** The commands and effects that create, grow, trim, delete and restore topics [pure]. */
import { PARTITION_FIELDS } from "#core/log/format/partition.ts"
import {
  type Field,
  list,
  number,
  numberOrNone,
  oneOf,
  record,
  text,
  topic,
  uuid,
  type ValueOf
} from "#core/log/format/field.ts"
import { configsField } from "#core/log/format/resource.ts"
import { type AllTagged, type Verdict } from "#core/log/format/kinds.ts"

const topicIdField = uuid("topic id")
const nameField = text("topic name")
const partitionsField = number("partitions")

/** Whether an earlier delivery of the command may have taken effect. It is the only defined bit of a flags byte. */
const mayBeDone: Field<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => {
    const flags = reader.u8("flags")
    return flags <= 1 ? flags === 1 : reader.fail(`flags ${flags} are unknown to this release`)
  }
}

/** A new log start for a partition. */
const logStartField = record({
  ...PARTITION_FIELDS,
  offset: number("offset"),
  /** The byte position of the offset. See PartitionState.bytePositionOf. */
  position: number("byte position")
})
export type LogStart = ValueOf<typeof logStartField>

export const TOPIC_COMMANDS = {
  "create-topic": record({
    /** The sender chooses the id, so that the sequencer can recognize a retry. */
    topicId: topicIdField,
    name: nameField,
    partitions: partitionsField,
    configs: configsField
  }),
  "delete-topic": record({
    topicId: topicIdField,
    /** If this is set and the topic is already deleted, the result is `deleted` instead of `unknown`. */
    mayBeDone
  }),
  "create-partitions": record({
    topicId: topicIdField,
    /** The new total number of partitions. */
    partitions: partitionsField,
    /** If this is set and the topic has exactly this many partitions, the result is `created`, not `not-more`. */
    mayBeDone
  }),
  /** Advances the log start offsets of partitions. These offsets only move forward, so the command is safe to repeat. */
  "delete-records": record({
    /** The new log starts: at least one, and at most `limits.logStartsPerCommand`. */
    starts: list("starts", 19, logStartField)
  }),
  /** Restores a deleted topic that has not been purged yet (state/kept-topic.ts). Requires format level 4. */
  "restore-topic": record({ topicId: topicIdField, name: nameField }),
  /**
   * Permanently removes a deleted topic that was kept for restoring, provided that its deletion time is `deletedAtMs`.
   * Requires format level 4.
   */
  "purge-topic": record({ topicId: topicIdField, deletedAtMs: number("deletion time") })
}
type TopicCommand = AllTagged<typeof TOPIC_COMMANDS>
export type CreateTopic = Extract<TopicCommand, { kind: "create-topic" }>
export type DeleteTopic = Extract<TopicCommand, { kind: "delete-topic" }>
export type CreatePartitions = Extract<TopicCommand, { kind: "create-partitions" }>
export type DeleteRecords = Extract<TopicCommand, { kind: "delete-records" }>
export type RestoreTopic = Extract<TopicCommand, { kind: "restore-topic" }>
export type PurgeTopic = Extract<TopicCommand, { kind: "purge-topic" }>

export const topicResultField = record({
  /**
   * `collides` means that the name differs from an existing topic's name only in `.` and `_` (Kafka's rule).
   * `exists` is also the result for a name that is reserved for a mirror (features/ownership/reserved-names.ts).
   * `evacuated` means that the topic would be pinned to an evacuated region.
   * `full` means that the log state has no room for the topic (state/state-size.ts).
   */
  result: oneOf("result", ["created", "exists", "collides", "evacuated", "full"]),
  /** For `exists`, the id of the existing topic. */
  topicId: topicIdField
})
export type CreateTopicResult = ValueOf<typeof topicResultField>

/** The topic stays if a snapshot includes it (`in-snapshot`), or if its name cannot keep its restrictions (`full`). */
export type DeleteTopicResult = Verdict<"deleted" | "unknown" | "in-snapshot" | "full">

/**
 * `exists` means that the name is taken, or keeps a restriction that the topic lacks. `full` means that there is no room
 * for the groups' committed offsets.
 */
export type RestoreTopicResult = Verdict<"restored" | "unknown" | "exists" | "full">

export const growthResultField = record({
  result: oneOf("result", ["created", "unknown", "not-more", "full"]),
  partitions: partitionsField
})
export type CreatePartitionsResult = ValueOf<typeof growthResultField>

const startResultField = record({
  /** `beyond` means that the offset is above the high watermark, and `in-snapshot` that a snapshot starts below it. */
  result: oneOf("result", ["deleted", "unknown", "beyond", "in-snapshot"]),
  /** The log start after the command, or -1 for `unknown`. */
  logStartOffset: numberOrNone("log start offset")
})

/** One result for each log start of the command, in the same order. */
export const startsResultField = record({ starts: list("starts", 2, startResultField) })
export type DeleteRecordsResult = ValueOf<typeof startsResultField>

export const TOPIC_EFFECTS = {
  "topic-created": record({
    topicId: topic("created topic"),
    name: nameField,
    partitions: partitionsField,
    createdAtMs: number("topic's creation time"),
    configs: configsField
  }),
  "topic-deleted": record({ topicId: topic("deleted topic") }),
  "partitions-created": record({
    topicId: topic("grown topic"),
    /** The new total number of partitions. */
    partitions: partitionsField
  }),
  /** Deletes the records below an offset. The log start only moves forward, and never beyond the high watermark. */
  "log-start-moved": record({
    topicId: topic("trimmed topic"),
    partition: number("trimmed partition"),
    logStartOffset: number("log start offset"),
    /** The byte position of the offset: the total size of all runs before the run that contains it. */
    position: number("byte position")
  }),
  /**
   * Precedes a `topic-deleted` effect, and makes that deletion reversible (state/kept-topic.ts). Requires format level 4.
   */
  "topic-kept": record({
    topicId: topic("kept topic"),
    deletedAtMs: number("deletion time"),
    untilMs: number("end of the grace period")
  }),
  /**
   * Restores a deleted topic that was kept for restoring. The topic gets the given name, and the groups get their
   * committed offsets back.
   */
  "topic-restored": record({ topicId: topic("restored topic"), name: nameField, restoredAtMs: number("restore time") }),
  /** Permanently removes a deleted topic that was kept for restoring. */
  "topic-purged": record({ topicId: topic("purged topic") })
}
export type TopicEffect = AllTagged<typeof TOPIC_EFFECTS>
export type TopicCreated = Extract<TopicEffect, { kind: "topic-created" }>
export type TopicDeleted = Extract<TopicEffect, { kind: "topic-deleted" }>
export type LogStartMoved = Extract<TopicEffect, { kind: "log-start-moved" }>
export type TopicRestored = Extract<TopicEffect, { kind: "topic-restored" }>
