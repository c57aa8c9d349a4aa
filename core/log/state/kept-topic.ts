/**
 * A deleted topic that can still be restored [pure]. Requires format level 4.
 *
 * Clients do not see the topic, and its name can be reused. Storage treats the topic as live: its runs move to index
 * pages, and its segments are not deleted. Retention does not apply to it. Nothing is written to it except the markers
 * of transactions that were open at its deletion.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { type TopicState } from "./topic-state.ts"

export interface KeptTopic<Topic = TopicState> {
  readonly topic: Topic
  /** The time of the deletion, by the database's clock. */
  readonly deletedAtMs: number
  /** After this time, the topic can no longer be restored and is purged. */
  readonly untilMs: number
  /** The offsets that groups had committed for the topic. */
  readonly committedOffsets: ReadonlyArray<KeptGroupOffsets>
}

export interface KeptGroupOffsets {
  readonly groupId: string
  readonly offsets: ReadonlyArray<OffsetToCommit>
}

/**
 * Adds a transaction's offsets to those of the kept topics that they belong to. After a restore, the group then
 * continues where its committed output ends.
 */
export const commitKeptOffsets = <Topic>(
  keptTopics: Map<Uuid, KeptTopic<Topic>>,
  { groupId, offsets }: KeptGroupOffsets
): void => {
  const ofKept = offsets.filter(({ topicId }) => keptTopics.has(topicId))
  for (const [topicId, committed] of Map.groupBy(ofKept, (offset) => offset.topicId)) {
    const kept = keptTopics.get(topicId)!
    const byGroup = new Map(kept.committedOffsets.map((group) => [group.groupId, group]))
    const byPartition = new Map(byGroup.get(groupId)?.offsets.map((offset) => [offset.partition, offset]))
    for (const { partition, offset, leaderEpoch, metadata } of committed) {
      byPartition.set(partition, { topicId, partition, offset, leaderEpoch, metadata, expiresAtMs: -1 })
    }
    byGroup.set(groupId, { groupId, offsets: [...byPartition.values()] })
    keptTopics.set(topicId, { ...kept, committedOffsets: [...byGroup.values()] })
  }
}
