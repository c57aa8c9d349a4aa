/** Partitions, their offsets, and the offsets that groups commit for them [pure]. */
import { type Uuid } from "#core/model/uuid.ts"
import { number, uuid } from "./field.ts"

/** Identifies a partition, or a group's committed offset for that partition. */
export interface TopicPartition {
  readonly topicId: Uuid
  readonly partition: number
}

export const partitionKeyOf = ({ topicId, partition }: TopicPartition): string => `${topicId}/${partition}`

/** The offsets [baseOffset, nextOffset). */
export interface OffsetRange {
  readonly baseOffset: number
  readonly nextOffset: number
}

export interface PartitionRange extends TopicPartition, OffsetRange {}

export interface OffsetToCommit extends TopicPartition {
  /** The offset to commit, which is at least -1. */
  readonly offset: number
  /** The leader epoch, or -1 if it is unknown. */
  readonly leaderEpoch: number
  readonly metadata: string
  /**
   * The expiry time, or -1 to use the group's retention. This field also holds the marker of a mirrored offset
   * (core/model/copied-offset.ts).
   */
  readonly expiresAtMs: number
}

export const PARTITION_FIELDS = { topicId: uuid("topic id"), partition: number("partition") }
