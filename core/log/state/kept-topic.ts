/**
 * A deleted topic that can still be restored [pure]. Requires format level 4.
 *
 * Clients do not see the topic, and its name can be reused. Storage treats the topic as live: its runs move to index
 * pages, and its segments are not deleted. Retention does not apply to it. Nothing is written to it except the markers
 * of transactions that were open at its deletion.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type OffsetToCommit } from "../format/partition.ts"
import { type TopicState } from "./topic-state.ts"
import { type EntryReader, type EntryWriter } from "../format/entry-bytes.ts"
import { list, number, numberOrNone, record, text } from "../format/field.ts"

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

type Deletion = Omit<KeptTopic, "topic">

const committedOffset = record({
  partition: number("committed offset's partition"),
  offset: numberOrNone("committed offset"),
  leaderEpoch: numberOrNone("committed offset's leader epoch"),
  metadata: text("committed offset's metadata")
})

/** The details of a deletion in a checkpoint, from version 7 on. */
const deletion = record({
  deletedAtMs: number("deletion time"),
  untilMs: number("end of the grace period"),
  committedOffsets: list(
    "groups",
    2,
    record({ groupId: text("group id"), offsets: list("committed offsets", 4, committedOffset) })
  )
})

export const writeDeletion = (writer: EntryWriter, kept: Deletion): void => deletion.write(writer, kept, new Map())

export const readDeletion = (
  reader: EntryReader,
  { topicId, partitions }: { readonly topicId: Uuid; readonly partitions: number }
): Deletion => {
  const read = deletion.read(reader, [])
  const committedOffsets = read.committedOffsets.map(({ groupId, offsets }) => {
    if (offsets.some(({ partition }) => partition >= partitions))
      reader.fail(`group ${groupId} has an offset for an unknown partition`)
    return { groupId, offsets: offsets.map((offset) => ({ topicId, ...offset, expiresAtMs: -1 })) }
  })
  return { ...read, committedOffsets }
}
