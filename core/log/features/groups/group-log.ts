/**
 * The records and committed offsets of each group in the log state [pure]. Only core/groups/rules interprets the records.
 *
 * Invariants:
 * - The log state and its overlays change groups through the same functions.
 * - Groups are copy-on-write: a group from an older generation is never modified. Overlays, and a checkpoint that is
 *   being written, therefore share all unchanged groups.
 * - A group that has no records and no offsets does not exist.
 */
import { logLimits } from "#core/log/limits.ts"
import { OVERLAY_GENERATION } from "#core/log/state/captures.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type GroupOffsets, OffsetTable } from "./group-offsets.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { byteArray, flag, list, number, optional, pair, record, text, topic } from "#core/log/format/field.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

/** See ChangeGroup. */
export const groupChangedField = record({
  groupId: text("group id"),
  /** The time of the append. */
  changedAtMs: number("time of a group's change"),
  ends: flag("end of a group"),
  records: list(
    "group records",
    2,
    pair(text("group record's key"), optional("group record", byteArray("group record's value")))
  )
})
export type GroupChanged = Tagged<"group-changed", typeof groupChangedField>

export interface OffsetsCommitted {
  readonly kind: "offsets-committed"
  readonly groupId: string
  /** Contains only offsets of partitions that exist. */
  readonly offsets: ReadonlyArray<OffsetToCommit>
  /** The time of the append. */
  readonly committedAtMs: number
}

/** The offsets that a group gets from a commit, with or without a transaction. */
export type GroupCommit = Omit<OffsetsCommitted, "kind">

export const offsetsRemovedField = record({
  groupId: text("group id"),
  offsets: list(
    "removed offsets",
    2,
    record({ topicId: topic("removed offset's topic"), partition: number("removed offset's partition") })
  )
})
export type OffsetsRemoved = Tagged<"offsets-removed", typeof offsetsRemovedField>

export interface GroupRecord extends Readonly<Pick<GroupLog, "groupId" | "records" | "changedAtMs">> {
  readonly offsets: GroupOffsets
}

const NO_RECORDS: ReadonlyMap<string, Uint8Array> = new Map()

export class GroupLog {
  readonly groupId: string
  /**
   * The copy-on-write generation. The group may be modified in place only while this equals the generation of the
   * `GroupLogs` that contains it.
   */
  readonly generation: number
  records: ReadonlyMap<string, Uint8Array> = NO_RECORDS
  /** The log time of the last change to the group's records, or -1 if it never had any. */
  changedAtMs = -1
  readonly offsets: OffsetTable
  /** The sum of `bytesOfRecord` over the group's records. */
  recordBytes = 0
  private isMapShared = true

  constructor(groupId: string, generation: number, offsets = new OffsetTable(generation)) {
    this.groupId = groupId
    this.generation = generation
    this.offsets = offsets
  }

  get isEmpty(): boolean {
    return this.records.size === 0 && this.offsets.size === 0
  }

  /** Returns a copy that shares data with this group. The original must not be modified afterwards. */
  copy(generation: number): GroupLog {
    const copy = new GroupLog(this.groupId, generation, this.offsets.copy(generation))
    copy.records = this.records
    copy.changedAtMs = this.changedAtMs
    copy.recordBytes = this.recordBytes
    return copy
  }

  /** Used only to restore a checkpoint. */
  restore(records: ReadonlyMap<string, Uint8Array>, changedAtMs: number): void {
    this.changedAtMs = changedAtMs
    if (records.size > 0) this.records = records
    for (const [key, value] of records) this.recordBytes += bytesOfRecord(key, value)
  }

  change({ records, changedAtMs }: GroupChanged): void {
    this.changedAtMs = changedAtMs
    if (this.isMapShared) this.records = new Map(this.records)
    this.isMapShared = false
    const changed = this.records as Map<string, Uint8Array>
    for (const [key, value] of records) {
      this.recordBytes -= bytesOfRecord(key, changed.get(key))
      this.recordBytes += bytesOfRecord(key, value)
      if (value === undefined) changed.delete(key)
      else changed.set(key, value)
    }
  }
}

/** Returns the size of a record for the purpose of the group limits, or 0 if the record does not exist. */
export const bytesOfRecord = (key: string, value: Uint8Array | undefined): number =>
  value === undefined ? 0 : logLimits.groupRecordBytes + key.length + value.length

/** All groups of a shard, or an overlay that holds tentative changes to those groups. */
export class GroupLogs {
  count = 0
  offsetCount = 0
  /** The total size of group ids, records and offset metadata. */
  bytes = 0
  private readonly below: GroupLogs | undefined
  private generation = 0
  /** An overlay holds only the groups that it has changed. An undefined value marks a deleted group. */
  private readonly byId = new Map<string, GroupLog | undefined>()

  /**
   * If `below` is given, the new object is an overlay on `below`, which may make only the changes that the
   * overlay has made before.
   */
  constructor(below?: GroupLogs) {
    this.below = below
    if (below === undefined) return
    this.count = below.count
    this.offsetCount = below.offsetCount
    this.bytes = below.bytes
    this.generation = OVERLAY_GENERATION
  }

  get(groupId: string): GroupLog | undefined {
    const own = this.byId.get(groupId)
    if (own !== undefined || this.below === undefined || this.byId.has(groupId)) return own
    return this.below.get(groupId)
  }

  /** Returns the groups in creation order. It must not be called on an overlay. */
  values(): Iterable<GroupLog> {
    return this.byId.values() as Iterable<GroupLog>
  }

  /** Returns the current groups. The returned objects will never be modified. */
  capture(): ReadonlyArray<GroupLog> {
    this.generation += 1
    return [...this.values()]
  }

  /** Replaces all groups. Used only to restore a checkpoint. */
  replaceWith(groups: ReadonlyArray<GroupLog>): void {
    this.byId.clear()
    this.count = 0
    this.offsetCount = 0
    this.bytes = 0
    this.generation += 1
    for (const group of groups) {
      this.byId.set(group.groupId, group)
      this.add(group, 1)
    }
  }

  change(effect: GroupChanged): void {
    this.update(effect.groupId, (group) => (effect.ends ? "ended" : group.change(effect)))
  }

  commit({ groupId, offsets, committedAtMs }: GroupCommit): void {
    this.update(groupId, (group) => group.offsets.commit(offsets, committedAtMs))
  }

  /** Offsets that do not exist are ignored. */
  remove({ groupId, offsets }: OffsetsRemoved): void {
    this.update(groupId, (group) => {
      for (const offset of offsets) group.offsets.delete(offset)
    })
  }

  /**
   * Removes the committed offsets of deleted topics. The method visits every group, so the log state calls it only once
   * per entry, with all of the entry's deleted topics.
   */
  dropTopics(topicIds: ReadonlySet<Uuid>): void {
    for (const group of this.values()) {
      if (group.offsets.hasAnyOf(topicIds)) this.update(group.groupId, ({ offsets }) => offsets.deleteTopics(topicIds))
    }
  }

  private update(groupId: string, change: (group: GroupLog) => "ended" | void): void {
    const known = this.get(groupId)
    if (known !== undefined) this.add(known, -1)
    const group = known === undefined ? new GroupLog(groupId, this.generation) : this.toChange(known)
    const isOver = change(group) === "ended" || group.isEmpty
    if (!isOver) this.add(group, 1)
    if (!isOver || this.below !== undefined) this.byId.set(groupId, isOver ? undefined : group)
    else this.byId.delete(groupId)
  }

  private toChange(group: GroupLog): GroupLog {
    return group.generation === this.generation ? group : group.copy(this.generation)
  }

  private add({ groupId, recordBytes, offsets }: GroupLog, sign: 1 | -1): void {
    this.count += sign
    this.offsetCount += sign * offsets.size
    this.bytes += sign * (groupId.length + recordBytes + offsets.metadataLength)
  }
}

export interface GroupsState {
  readonly group: (groupId: string) => GroupRecord | undefined
  /** Returns all groups, in no particular order. */
  readonly groups: () => Iterable<GroupRecord>
  readonly groupLogs: GroupLogs
}
