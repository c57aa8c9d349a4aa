/** The partitions and staged offsets of one open transaction [pure]. Only transaction-table.ts modifies it. */
import { type Uuid } from "#core/model/uuid.ts"
import {
  type OffsetToCommit,
  PARTITION_FIELDS,
  partitionKeyOf,
  type TopicPartition
} from "#core/log/format/partition.ts"
import { type Field, list, number, record, text, type ValueOf } from "#core/log/format/field.ts"
import { OFFSET_FIELDS } from "./format.ts"

/** The estimated memory use of the parts of a transaction. The limits on open transactions count these sizes. */
export const PARTITION_BYTES = 48
export const bytesOfGroup = (groupId: string): number => 256 + groupId.length
export const bytesOfOffset = ({ metadata }: OffsetToCommit): number => 192 + metadata.length

const stagedOffsetField = record({
  topicId: PARTITION_FIELDS.topicId,
  ...OFFSET_FIELDS,
  /**
   * The seq of the entry that staged the offset. Of two offsets for a partition, the one that was staged later wins.
   */
  stagedSeq: number("seq of a staged offset")
})
export type StagedOffset = ValueOf<typeof stagedOffsetField>

const stagedGroupField = record({ groupId: text("group id"), offsets: list("staged offsets", 22, stagedOffsetField) })
type StagedGroup = ValueOf<typeof stagedGroupField>

/** The entry that makes a change, and the database's time of that entry. */
export interface Moment {
  readonly seq: number
  readonly atMs: number
}

export class OpenTransaction {
  /** The database's time at which the first partition or group was added. */
  readonly startedAtMs: number
  /** The seq of the entry that added it. */
  readonly startedSeq: number
  /** The transaction may be modified in place only while this equals the generation of its table. */
  readonly generation: number
  partitionCount = 0
  bytes = 0

  private readonly partitionsByTopic = new Map<Uuid, Set<number>>()
  private readonly offsetsByGroup = new Map<string, Map<string, StagedOffset>>()

  constructor(start: Moment, generation: number) {
    this.startedAtMs = start.atMs
    this.startedSeq = start.seq
    this.generation = generation
  }

  hasPartition({ topicId, partition }: TopicPartition): boolean {
    return this.partitionsByTopic.get(topicId)?.has(partition) === true
  }

  hasGroup(groupId: string): boolean {
    return this.offsetsByGroup.has(groupId)
  }

  /** Returns whether an entry after `seq` has staged an offset of the group. */
  hasStagedAfter(groupId: string, seq: number): boolean {
    return (
      this.offsetsByGroup
        .get(groupId)
        ?.values()
        .some(({ stagedSeq }) => stagedSeq > seq) === true
    )
  }

  offsetOf(groupId: string, partition: TopicPartition): StagedOffset | undefined {
    return this.offsetsByGroup.get(groupId)?.get(partitionKeyOf(partition))
  }

  /**
   * Returns the group's staged offsets for these partitions, by `partitionKeyOf`. It iterates over the smaller side.
   */
  offsetsAmong(groupId: string, keys: ReadonlySet<string>): ReadonlyArray<StagedOffset> {
    const staged = this.offsetsByGroup.get(groupId)!
    const found: Array<StagedOffset> = []
    for (const key of (staged.size < keys.size ? staged : keys).keys()) {
      if (keys.has(key) && staged.has(key)) found.push(staged.get(key)!)
    }
    return found
  }

  /** Returns the partitions by topic, in the order in which they were added. Their topics may have been deleted. */
  partitions(): ReadonlyArray<TopicPartition> {
    return [...this.partitionsByTopic].flatMap(([topicId, all]) =>
      Array.from(all, (partition) => ({ topicId, partition }))
    )
  }

  groupIds(): Iterable<string> {
    return this.offsetsByGroup.keys()
  }

  groups(): ReadonlyArray<StagedGroup> {
    return Array.from(this.offsetsByGroup, ([groupId, offsets]) => ({ groupId, offsets: [...offsets.values()] }))
  }

  addPartition({ topicId, partition }: TopicPartition): void {
    const partitions = this.partitionsByTopic.get(topicId) ?? new Set()
    if (partitions.has(partition)) return
    this.partitionsByTopic.set(topicId, partitions.add(partition))
    this.partitionCount += 1
    this.bytes += PARTITION_BYTES
  }

  /** Adds the group if necessary. An offset replaces the one that was staged for the same partition. */
  stageOffsets(groupId: string, offsets: ReadonlyArray<StagedOffset>): void {
    if (!this.hasGroup(groupId)) {
      this.offsetsByGroup.set(groupId, new Map())
      this.bytes += bytesOfGroup(groupId)
    }
    const staged = this.offsetsByGroup.get(groupId)!
    for (const offset of offsets) {
      this.discardOffsets(groupId, [offset])
      staged.set(partitionKeyOf(offset), offset)
      this.bytes += bytesOfOffset(offset)
    }
  }

  /** Discards the group's offsets for these partitions, or all of them. The group stays in the transaction. */
  discardOffsets(groupId: string, partitions?: ReadonlyArray<TopicPartition>): void {
    const staged = this.offsetsByGroup.get(groupId)!
    for (const key of partitions?.map(partitionKeyOf) ?? [...staged.keys()]) {
      const offset = staged.get(key)
      if (offset === undefined) continue
      staged.delete(key)
      this.bytes -= bytesOfOffset(offset)
    }
  }

  copy(generation: number): OpenTransaction {
    const copy = new OpenTransaction({ seq: this.startedSeq, atMs: this.startedAtMs }, generation)
    copy.partitionCount = this.partitionCount
    copy.bytes = this.bytes
    for (const [topicId, partitions] of this.partitionsByTopic) copy.partitionsByTopic.set(topicId, new Set(partitions))
    for (const [groupId, offsets] of this.offsetsByGroup) copy.offsetsByGroup.set(groupId, new Map(offsets))
    return copy
  }
}

const openContents = record({
  startedAtMs: number("transaction's start time"),
  startedSeq: number("seq of a transaction's start"),
  partitions: list("transaction's partitions", 17, record(PARTITION_FIELDS)),
  groups: list("transaction's groups", 2, stagedGroupField)
})

/** No table has this generation, so a table copies a restored transaction before it changes it. */
const RESTORED = -1

export const openField: Field<OpenTransaction> = {
  write: (writer, open, topicIds) => {
    const { startedAtMs, startedSeq } = open
    const contents = { startedAtMs, startedSeq, partitions: open.partitions(), groups: open.groups() }
    openContents.write(writer, contents, topicIds)
  },
  read: (reader, topicIds) => {
    const { startedAtMs, startedSeq, partitions, groups } = openContents.read(reader, topicIds)
    const open = new OpenTransaction({ seq: startedSeq, atMs: startedAtMs }, RESTORED)
    for (const partition of partitions) open.addPartition(partition)
    for (const { groupId, offsets } of groups) open.stageOffsets(groupId, offsets)
    return open
  }
}
