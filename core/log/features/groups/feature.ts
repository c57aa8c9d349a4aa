/** The commands, effects and checkpoint section of groups [pure]. group-log.ts has the state. */
import { type Coordinated, type FixedSection, type LogFeature, type SharedOverlay } from "../feature.ts"
import { dueCopiedOffsets } from "../ownership/mirror-rules.ts"
import {
  always,
  assertCounts,
  assertOffset,
  assertPartition,
  EFFECT_BYTES_MAX,
  isTime,
  OFFSET_BYTES_MAX,
  offsetsBytesMax,
  stringBytesMax,
  VARINT_BYTES_MAX
} from "#core/log/format/checks.ts"
import { type Field, indexIn, readRef } from "#core/log/format/field.ts"
import { type OffsetToCommit, type TopicPartition } from "#core/log/format/partition.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { readGroups, writeGroups } from "./group-codec.ts"
import { hasRoomForOffsets, hasRoomForRecords } from "./group-limits.ts"
import {
  type GroupChanged,
  groupChangedField,
  type GroupLog,
  GroupLogs,
  type GroupsState,
  type OffsetsCommitted,
  type OffsetsRemoved,
  offsetsRemovedField
} from "./group-log.ts"
import { type Verdict } from "#core/log/format/kinds.ts"

/**
 * Changes a group's records, which core/groups/rules writes and the log treats as opaque. A key without a value is deleted.
 *
 * This command, CommitOffsets, StageOffsets and RemoveOffsets come from the group coordinator, which runs on the
 * sequencer's agent. They are decided only in the coordinator's epoch. The result `deposed` means that the epoch has
 * ended, although the command may have taken effect before that.
 */
export interface ChangeGroup {
  readonly kind: "change-group"
  readonly epoch: number
  readonly groupId: string
  readonly records: ReadonlyArray<readonly [key: string, value: Uint8Array | undefined]>
  /** True to delete the group with all its records and offsets. `records` must then be empty. */
  readonly ends: boolean
}

/** `full` means that a limit on groups was reached (group-limits.ts), and nothing was changed. */
type ChangeGroupResult = Verdict<"changed" | "deposed" | "full">

export interface CommitOffsets {
  readonly kind: "commit-offsets"
  readonly epoch: number
  readonly groupId: string
  readonly offsets: ReadonlyArray<OffsetToCommit>
  /**
   * Set if a mirror copied these offsets. The sequencer then skips the offsets that are out of date (mirror-rules.ts).
   */
  readonly copy?: { readonly readAtSeq: number | undefined } | undefined
}

export interface CommitOffsetsResult {
  readonly result: "committed" | "deposed" | "full"
  /** The indexes of the offsets whose partition does not exist. All other offsets were written. */
  readonly unknown: ReadonlyArray<number>
}

export interface RemoveOffsets {
  readonly kind: "remove-offsets"
  readonly epoch: number
  readonly groupId: string
  readonly offsets: ReadonlyArray<TopicPartition>
  /**
   * An offset is removed only if it was committed at or before this log time. With `Number.MAX_SAFE_INTEGER`, all
   * listed offsets are removed.
   */
  readonly committedByMs: number
  /**
   * If true, offsets that open transactions have staged for these partitions are removed too. Otherwise a partition
   * with a staged offset is skipped.
   */
  readonly includesStaged?: boolean
}

/** This codec uses plain loops for speed, because an entry can hold very many offsets. */
const offsetsCommitted: Field<Omit<OffsetsCommitted, "kind">> = {
  write: (writer, { groupId, committedAtMs, offsets }, topicIds) => {
    writer.string(groupId)
    writer.varint(committedAtMs)
    writer.varint(offsets.length)
    for (const { topicId, partition, offset, leaderEpoch, metadata, expiresAtMs } of offsets) {
      writer.varint(indexIn(topicIds, topicId))
      writer.varint(partition)
      writer.varint(offset + 1)
      writer.varint(leaderEpoch + 1)
      writer.string(metadata)
      writer.varint(expiresAtMs + 1)
    }
  },
  read: (reader, topicIds) => {
    const groupId = reader.string("group id")
    const committedAtMs = reader.varint("commit time")
    const offsets: Array<OffsetToCommit> = []
    for (let left = reader.count("committed offsets", 6); left > 0; left -= 1) {
      const topicId = readRef(reader, topicIds, "committed offset's topic")
      const partition = reader.varint("committed offset's partition")
      const offset = reader.varint("committed offset") - 1
      const leaderEpoch = reader.varint("committed offset's leader epoch") - 1
      const metadata = reader.string("committed offset's metadata")
      const expiresAtMs = reader.varint("committed offset's expiry") - 1
      offsets.push({ topicId, partition, offset, leaderEpoch, metadata, expiresAtMs })
    }
    return { groupId, offsets, committedAtMs }
  }
}

const GROUPS_SECTION: FixedSection<ReadonlyArray<GroupLog>, GroupsState> = {
  version: 4,
  position: 1,
  capture: ({ groupLogs }) => groupLogs.capture(),
  write: writeGroups,
  read: readGroups,
  restore: ({ groupLogs }, groups = []) => groupLogs.replaceWith(groups)
}

export const GROUPS: LogFeature<{
  commands:
    | Coordinated<ChangeGroup, ChangeGroupResult>
    | Coordinated<CommitOffsets, CommitOffsetsResult>
    | Coordinated<RemoveOffsets, Verdict<"removed" | "deposed">>
  effects: GroupChanged | OffsetsCommitted | OffsetsRemoved
  state: GroupsState
  view: Omit<GroupsState, "groupLogs">
  overlay: Pick<SharedOverlay, "groups">
}> = {
  commands: {
    "change-group": {
      route: "coordinated",
      deposed: { result: "deposed" },
      check: ({ epoch, records, ends }) => {
        assertCount(epoch, "epoch")
        assert(!ends || records.length === 0, "a deleted group must have no records")
      },
      bytesMax: ({ groupId, records }) =>
        records.reduce(
          (bytes, [key, value]) => bytes + stringBytesMax(key) + VARINT_BYTES_MAX + (value?.length ?? 0),
          EFFECT_BYTES_MAX + stringBytesMax(groupId)
        ),
      isPipelined: always,
      decide: ({ overlay, emit, databaseMs }, command) => {
        const { groupId, records, ends } = command
        if (!hasRoomForRecords(overlay.groups, command)) return { result: "full" }
        const effect: GroupChanged = { kind: "group-changed", groupId, records, ends, changedAtMs: databaseMs }
        if (ends) overlay.transactions.discardStaged(groupId)
        overlay.groups.change(effect)
        emit(effect)
        return { result: "changed" }
      }
    },
    "commit-offsets": {
      route: "coordinated",
      deposed: { result: "deposed", unknown: [] },
      check: ({ epoch, offsets }) => {
        assertCount(epoch, "epoch")
        offsets.forEach(assertOffset)
      },
      bytesMax: ({ groupId, offsets }) => EFFECT_BYTES_MAX + stringBytesMax(groupId) + offsetsBytesMax(offsets),
      isPipelined: always,
      decide: ({ overlay, emit, databaseMs, stateLimits }, command) => {
        const { groupId } = command
        const unknown: Array<number> = []
        const known = command.offsets.filter((offset, index) => {
          const isKnown = overlay.hasPartition(offset)
          if (!isKnown) unknown.push(index)
          return isKnown
        })
        const offsets =
          command.copy === undefined ? known : dueCopiedOffsets(overlay, { groupId, ...command.copy }, known)
        if (offsets.length === 0) return { result: "committed", unknown }
        if (!hasRoomForOffsets(overlay.groups, stateLimits.offsets, groupId, offsets))
          return { result: "full", unknown: [] }
        const effect: OffsetsCommitted = { kind: "offsets-committed", groupId, offsets, committedAtMs: databaseMs }
        overlay.transactions.discardStaged(groupId, offsets)
        overlay.groups.commit(effect)
        emit(effect)
        return { result: "committed", unknown }
      }
    },
    "remove-offsets": {
      route: "coordinated",
      deposed: { result: "deposed" },
      check: ({ epoch, committedByMs, offsets }) => {
        assertCounts({ epoch, committedByMs })
        offsets.forEach(assertPartition)
      },
      bytesMax: ({ groupId, offsets }) =>
        EFFECT_BYTES_MAX + stringBytesMax(groupId) + offsets.length * OFFSET_BYTES_MAX,
      isPipelined: always,
      decide: ({ overlay, emit }, command) => {
        const { groupId, committedByMs, includesStaged = false } = command
        const isStaged = overlay.transactions.findStaged(groupId, command.offsets)
        const committed = overlay.groups.get(groupId)?.offsets
        const offsets = command.offsets.filter(({ topicId, partition }) => {
          if (isStaged({ topicId, partition })) return includesStaged
          const known = committed?.get(topicId, partition)
          return known !== undefined && known.committedAtMs <= committedByMs
        })
        if (offsets.length === 0) return { result: "removed" }
        const effect: OffsetsRemoved = { kind: "offsets-removed", groupId, offsets }
        overlay.transactions.discardStaged(groupId, offsets)
        overlay.groups.remove(effect)
        emit(effect)
        return { result: "removed" }
      }
    }
  },
  effects: {
    "group-changed": {
      number: 9,
      level: 1,
      fields: groupChangedField,
      check: (_overlay, { changedAtMs }) =>
        assert(isTime(changedAtMs) && changedAtMs >= 0, "a group's time is out of range"),
      apply: (state, effect) => {
        state.passTime(effect.changedAtMs)
        if (effect.ends) state.transactions.discardStaged(effect.groupId)
        state.groupLogs.change(effect)
      }
    },
    "offsets-committed": {
      number: 10,
      level: 1,
      fields: offsetsCommitted,
      check: (overlay, { offsets, committedAtMs }) => {
        assert(isTime(committedAtMs) && committedAtMs >= 0, "an offset's time is out of range")
        const lost = offsets.find((offset) => !overlay.hasPartition(offset))
        assert(
          lost === undefined,
          `an offset of partition ${lost?.partition} of topic ${lost?.topicId}, which does not exist`
        )
      },
      apply: (state, effect, { groupCommits }) => {
        state.transactions.discardStaged(effect.groupId, effect.offsets)
        state.passTime(effect.committedAtMs)
        state.groupLogs.commit(effect)
        groupCommits.push(effect)
      }
    },
    "offsets-removed": {
      number: 11,
      level: 1,
      fields: offsetsRemovedField,
      apply: (state, effect) => {
        state.transactions.discardStaged(effect.groupId, effect.offsets)
        state.groupLogs.remove(effect)
      }
    }
  },
  afterEntry: ({ groupLogs }, effects) => {
    const deleted = effects.filter((effect) => effect.kind === "topic-deleted")
    if (deleted.length > 0) groupLogs.dropTopics(new Set(deleted.map(({ topicId }) => topicId)))
  },
  createState: () => {
    const groupLogs = new GroupLogs()
    return { groupLogs, group: (groupId) => groupLogs.get(groupId), groups: () => groupLogs.values() }
  },
  createOverlay: ({ groupLogs }) => ({ groups: new GroupLogs(groupLogs) }),
  sections: [GROUPS_SECTION]
}
