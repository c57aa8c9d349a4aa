/**
 * Encodes the groups in a checkpoint, from version 4 on [pure]. See checkpoint/checkpoint-body.ts for the notation.
 *
 * Invariant: decoding throws EntryError unless the data is consistent, both internally and with the checkpoint's
 * topics. Items keep the order of the log state, which is the same on all agents.
 *
 *     groups   [group: id, time ms - changed at ms + 1 (0: never changed), [record: key, value], [topic] by topic id]
 *     topic    index among the checkpoint's topics,
 *              [offset: partition - previous partition - 1, offset + 1, leader epoch + 1, time ms - committed at ms],
 *              [note: partition, metadata, expires at ms + 1]
 *
 * A committed offset takes about 9 bytes.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type EntryReader, type EntryWriter } from "#core/log/format/entry-bytes.ts"
import { GroupLog } from "./group-log.ts"
import { type Note, NUMBERS_PER_OFFSET, type TopicOffsets } from "./group-offsets.ts"
import { type BodyHead } from "../feature.ts"
import { type NewTopic } from "#core/log/state/topic-state.ts"
import { makeSliceCounter } from "#core/log/slice-counter.ts"

/** The number of offsets and groups that are processed between yields. This takes a few milliseconds. */
const SLICE_ITEMS = 8_192

const LEADER_EPOCH_MAX = 0x7fffffff

/** No `GroupLogs` instance has this copy-on-write generation, so a restored group is copied before it is changed. */
const RESTORED = -1

export const writeGroups = function* (
  writer: EntryWriter,
  groups: ReadonlyArray<GroupLog>,
  { topics, timeMs }: BodyHead<{ readonly topicId: Uuid }>
): Generator<void, void> {
  const numberOf = new Map<Uuid, number>()
  for (const { topicId } of topics) if (numberOf.set(topicId, numberOf.size).size % SLICE_ITEMS === 0) yield
  const endsSlice = makeSliceCounter(SLICE_ITEMS)
  writer.varint(groups.length)
  for (const { groupId, changedAtMs, records, offsets } of groups) {
    writer.string(groupId)
    writer.varint(changedAtMs < 0 ? 0 : timeMs - changedAtMs + 1)
    writer.varint(records.size)
    for (const [key, value] of records) {
      writer.string(key)
      writer.bytesOf(value)
    }
    writer.varint(offsets.topics.length)
    for (const topic of offsets.topics) {
      writer.varint(numberOf.get(topic.topicId)!)
      writeOffsets(writer, topic, timeMs)
      if (endsSlice(topic.numbers.length / NUMBERS_PER_OFFSET)) yield
    }
    if (endsSlice(1 + records.size)) yield
  }
}

const writeOffsets = (writer: EntryWriter, { numbers, notes }: TopicOffsets, timeMs: number): void => {
  writer.varint(numbers.length / NUMBERS_PER_OFFSET)
  let partitionBefore = -1
  for (let at = 0; at < numbers.length; at += NUMBERS_PER_OFFSET) {
    writer.varint(numbers[at]! - partitionBefore - 1)
    writer.varint(numbers[at + 1]! + 1)
    writer.varint(numbers[at + 2]! + 1)
    writer.varint(timeMs - numbers[at + 3]!)
    partitionBefore = numbers[at]!
  }
  writer.varint(notes?.size ?? 0)
  for (const [partition, { metadata, expiresAtMs }] of notes ?? []) {
    writer.varint(partition)
    writer.string(metadata)
    writer.varint(expiresAtMs + 1)
  }
}

export const readGroups = function* (reader: EntryReader, around: BodyHead): Generator<void, ReadonlyArray<GroupLog>> {
  const groups: Array<GroupLog> = []
  const groupIds = new Set<string>()
  const endsSlice = makeSliceCounter(SLICE_ITEMS)
  for (let left = reader.count("groups", 4); left > 0; left -= 1) {
    const group = yield* readGroup(reader, around)
    if (groupIds.has(group.groupId)) reader.fail(`group ${group.groupId} occurs twice`)
    if (group.isEmpty) reader.fail(`group ${group.groupId} is empty`)
    groupIds.add(group.groupId)
    groups.push(group)
    if (endsSlice(1 + group.records.size + group.offsets.size)) yield
  }
  return groups
}

const readGroup = function* (reader: EntryReader, { topics, timeMs }: BodyHead): Generator<void, GroupLog> {
  const groupId = reader.string("group id")
  const age = reader.varint("age of a group's change")
  if (age > timeMs + 1) reader.fail(`group ${groupId} changed before 1970`)
  const records = new Map<string, Uint8Array>()
  for (let left = reader.count("group records", 2); left > 0; left -= 1) {
    const key = reader.string("group record's key")
    if (records.has(key)) reader.fail(`record ${key} of group ${groupId} occurs twice`)
    records.set(key, reader.bytesOf("group record's value"))
  }
  const tables: Array<TopicOffsets> = []
  let topicIdBefore = ""
  for (let left = reader.count("topics of a group", 7); left > 0; left -= 1) {
    const number = reader.varint("topic of a group")
    const created = topics[number]?.created ?? reader.fail(`topic ${number} of a group is not one of ${topics.length}`)
    if (created.topicId <= topicIdBefore) reader.fail(`topic ${created.topicId} comes after ${topicIdBefore}`)
    topicIdBefore = created.topicId
    if (tables.push(readOffsets(reader, created, timeMs)) % SLICE_ITEMS === 0) yield
  }
  const group = new GroupLog(groupId, RESTORED)
  group.restore(records, age === 0 ? -1 : timeMs - age + 1)
  group.offsets.restore(tables)
  return group
}

const readOffsets = (reader: EntryReader, topic: NewTopic, timeMs: number): TopicOffsets => {
  const numbers: Array<number> = []
  let partition = -1
  for (let left = reader.count("committed offsets", NUMBERS_PER_OFFSET); left > 0; left -= 1) {
    partition += 1 + reader.varint("committed offset's partition")
    if (partition >= topic.partitions)
      reader.fail(`an offset is committed for partition ${partition} of ${topic.partitions}`)
    const offset = reader.varint("committed offset") - 1
    const leaderEpoch = reader.varint("committed offset's leader epoch") - 1
    const committedAtMs = timeMs - reader.varint("committed offset's age")
    if (leaderEpoch > LEADER_EPOCH_MAX || committedAtMs < 0)
      reader.fail("a committed offset's numbers are out of range")
    numbers.push(partition, offset, leaderEpoch, committedAtMs)
  }
  if (numbers.length === 0) reader.fail("a topic without committed offsets")
  const table = { topicId: topic.topicId, numbers: numbers.slice(), notes: undefined, generation: RESTORED }
  const count = reader.count("notes of offsets", 3)
  return count === 0 ? table : { ...table, notes: readNotes(reader, table, count) }
}

const readNotes = (reader: EntryReader, table: TopicOffsets, count: number): Map<number, Note> => {
  const partitions = new Set(table.numbers.filter((_, at) => at % NUMBERS_PER_OFFSET === 0))
  const notes = new Map<number, Note>()
  for (let left = count; left > 0; left -= 1) {
    const partition = reader.varint("noted partition")
    const metadata = reader.string("committed offset's metadata")
    const expiresAtMs = reader.varint("committed offset's expiry") - 1
    const isNote = partitions.delete(partition) && (metadata !== "" || expiresAtMs >= 0)
    if (!isNote) reader.fail(`invalid offset note for partition ${partition}`)
    notes.set(partition, { metadata, expiresAtMs })
  }
  return notes
}
