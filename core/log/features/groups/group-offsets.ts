/**
 * The committed offsets of one group [pure].
 *
 * There may be millions of offsets, and almost all consist of only four numbers. They are therefore stored in flat
 * number arrays, one per topic. The few offsets that have metadata or their own expiry store these fields in a separate
 * "note".
 *
 * Invariant: only arrays of the table's own generation are modified in place (group-log.ts). A copy shares all arrays,
 * and copies an array before it changes it.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type OffsetToCommit, type TopicPartition } from "#core/log/format/partition.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"

export interface CommittedOffset {
  readonly offset: number
  /** The leader epoch, or -1 if it is unknown. */
  readonly leaderEpoch: number
  readonly metadata: string
  /** The log time of the commit. */
  readonly committedAtMs: number
  /** The expiry time, or -1 to use the group's retention. */
  readonly expiresAtMs: number
}

export interface PartitionOffset extends TopicPartition, CommittedOffset {}

/** Iterates in order of topic id and then partition. */
export type GroupOffsets = Readonly<Pick<OffsetTable, "size" | "get" | "hasAnyOf" | "forEach">> &
  Iterable<PartitionOffset>

export interface Note {
  readonly metadata: string
  readonly expiresAtMs: number
}

/** Each offset is stored as partition, offset, leader epoch and commit time. Offsets are sorted by partition. */
export const NUMBERS_PER_OFFSET = 4

export interface TopicOffsets {
  readonly topicId: Uuid
  numbers: Array<number>
  /** The notes by partition, or undefined if there are none. */
  notes: Map<number, Note> | undefined
  readonly generation: number
}

/** Shared by all empty tables. */
const NO_TOPICS: ReadonlyArray<TopicOffsets> = []

export class OffsetTable {
  size = 0
  /** The total length of the offsets' metadata, in characters. */
  metadataLength = 0
  /** The offsets of each topic, sorted by topic id. */
  topics: ReadonlyArray<TopicOffsets> = NO_TOPICS
  private isListShared = true
  private readonly generation: number

  constructor(generation: number) {
    this.generation = generation
  }

  /** Used only to restore a checkpoint. */
  restore(topics: ReadonlyArray<TopicOffsets>): void {
    this.topics = topics.length === 0 ? NO_TOPICS : topics
    for (const { numbers, notes } of topics) {
      this.size += numbers.length / NUMBERS_PER_OFFSET
      for (const { metadata } of notes?.values() ?? []) this.metadataLength += metadata.length
    }
  }

  /** Returns a copy that shares data with this table. The original must not be modified afterwards. */
  copy(generation: number): OffsetTable {
    const copy = new OffsetTable(generation)
    copy.size = this.size
    copy.metadataLength = this.metadataLength
    copy.topics = this.topics
    return copy
  }

  get(topicId: Uuid, partition: number): CommittedOffset | undefined {
    const topic = this.topics[this.topicIndexOf(topicId)]
    if (topic?.topicId !== topicId) return undefined
    const at = indexOf(topic, partition)
    return topic.numbers[at] === partition ? offsetAt(topic, at) : undefined
  }

  *[Symbol.iterator](): Generator<PartitionOffset> {
    for (const topic of this.topics) {
      const { topicId, numbers } = topic
      for (let at = 0; at < numbers.length; at += NUMBERS_PER_OFFSET) {
        const { offset, leaderEpoch, metadata, committedAtMs, expiresAtMs } = offsetAt(topic, at)
        yield { topicId, partition: numbers[at]!, offset, leaderEpoch, metadata, committedAtMs, expiresAtMs }
      }
    }
  }

  /** Visits each offset without allocating, because there may be very many. */
  forEach(visit: (topicId: Uuid, partition: number, offset: number) => void): void {
    for (const { topicId, numbers } of this.topics) {
      for (let at = 0; at < numbers.length; at += NUMBERS_PER_OFFSET) visit(topicId, numbers[at]!, numbers[at + 1]!)
    }
  }

  commit(offsets: ReadonlyArray<OffsetToCommit>, committedAtMs: number): void {
    const topicsBefore = this.topics.length
    const grown = new Set<TopicOffsets>()
    let topic: TopicOffsets | undefined
    for (const committed of offsets) {
      if (topic?.topicId !== committed.topicId) topic = this.topicToChange(committed.topicId)
      if (this.set(topic, committed, committedAtMs) === "added") grown.add(topic)
    }
    // Copy each array that has grown, to release its spare capacity, which takes more memory than an offset does.
    for (const each of grown) each.numbers = each.numbers.slice()
    if (this.topics.length > topicsBefore) this.topics = this.topics.slice()
  }

  private set(topic: TopicOffsets, committed: OffsetToCommit, committedAtMs: number): "added" | "changed" {
    const { partition, offset, leaderEpoch, metadata, expiresAtMs } = committed
    const { numbers } = topic
    const at = indexOf(topic, partition)
    const isKnown = numbers[at] === partition
    if (isKnown) {
      numbers[at + 1] = offset
      numbers[at + 2] = leaderEpoch
      numbers[at + 3] = committedAtMs
      if (topic.notes !== undefined) this.dropNote(topic, partition)
    } else {
      numbers.splice(at, 0, partition, offset, leaderEpoch, committedAtMs)
      this.size += 1
    }
    if (metadata !== "" || expiresAtMs >= 0) {
      topic.notes ??= new Map()
      topic.notes.set(partition, { metadata, expiresAtMs })
      this.metadataLength += metadata.length
    }
    return isKnown ? "changed" : "added"
  }

  /** Ignores an offset that does not exist. */
  delete({ topicId, partition }: TopicPartition): void {
    if (this.get(topicId, partition) === undefined) return
    const topic = this.topicToChange(topicId)
    topic.numbers.splice(indexOf(topic, partition), NUMBERS_PER_OFFSET)
    this.dropNote(topic, partition)
    this.size -= 1
    if (topic.numbers.length > 0) return
    this.listToChange().splice(this.topicIndexOf(topicId), 1)
  }

  hasAnyOf(topicIds: ReadonlySet<Uuid>): boolean {
    return this.indexesOf(topicIds).length > 0
  }

  /** Returns the ascending indexes of those topics that have offsets. It visits the smaller of the two collections. */
  private indexesOf(topicIds: ReadonlySet<Uuid>): ReadonlyArray<number> {
    const list = this.topics
    const candidates =
      list.length <= topicIds.size
        ? list.keys()
        : new Set(topicIds.values().map((topicId) => this.topicIndexOf(topicId)))
    return [...candidates]
      .filter((index) => index < list.length && topicIds.has(list[index]!.topicId))
      .sort((a, b) => a - b)
  }

  deleteTopics(topicIds: ReadonlySet<Uuid>): void {
    const list = this.topics
    const indexes = this.indexesOf(topicIds)
    const gone = indexes.map((index) => list[index]!)
    const between = [-1, ...indexes].map((before, at) => list.slice(before + 1, indexes[at]))
    this.topics = NO_TOPICS.concat(...between)
    this.isListShared = false
    for (const { numbers, notes } of gone) {
      this.size -= numbers.length / NUMBERS_PER_OFFSET
      for (const { metadata } of notes?.values() ?? []) this.metadataLength -= metadata.length
    }
  }

  private dropNote(topic: TopicOffsets, partition: number): void {
    const note = topic.notes?.get(partition)
    if (note === undefined) return
    this.metadataLength -= note.metadata.length
    topic.notes!.delete(partition)
    if (topic.notes!.size === 0) topic.notes = undefined
  }

  private topicToChange(topicId: Uuid): TopicOffsets {
    const index = this.topicIndexOf(topicId)
    const known = this.topics[index]
    if (known?.topicId === topicId) {
      if (known.generation === this.generation) return known
      const notes = known.notes === undefined ? undefined : new Map(known.notes)
      const copy = { topicId: known.topicId, numbers: known.numbers.slice(), notes, generation: this.generation }
      this.listToChange()[index] = copy
      return copy
    }
    const added: TopicOffsets = { topicId, numbers: [], notes: undefined, generation: this.generation }
    this.listToChange().splice(index, 0, added)
    return added
  }

  private listToChange(): Array<TopicOffsets> {
    if (this.isListShared) this.topics = this.topics.slice()
    this.isListShared = false
    return this.topics as Array<TopicOffsets>
  }

  /** Returns the index at which the topic is, or would be inserted. */
  private topicIndexOf(topicId: Uuid): number {
    return countWhile(this.topics, (topic) => topic.topicId < topicId)
  }
}

/** Returns the index at which the partition's first number is, or would be inserted. */
const indexOf = ({ numbers }: TopicOffsets, partition: number): number => {
  let low = 0
  let high = numbers.length / NUMBERS_PER_OFFSET
  while (low < high) {
    const middle = (low + high) >>> 1
    if (numbers[middle * NUMBERS_PER_OFFSET]! < partition) low = middle + 1
    else high = middle
  }
  return low * NUMBERS_PER_OFFSET
}

const offsetAt = ({ numbers, notes }: TopicOffsets, at: number): CommittedOffset => {
  const note = notes?.get(numbers[at]!)
  return {
    offset: numbers[at + 1]!,
    leaderEpoch: numbers[at + 2]!,
    metadata: note?.metadata ?? "",
    committedAtMs: numbers[at + 3]!,
    expiresAtMs: note?.expiresAtMs ?? -1
  }
}
