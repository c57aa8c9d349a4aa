/**
 * Declares and decides the commands that maintain the offset maps of mirrors [pure].
 * Several agents may do the same work, and any of them may be frozen, so each command states what it expects to find.
 */
import { type DecideContext, type LogFeature, type Section, type Sent, type SharedOverlay } from "../feature.ts"
import { assertCounts, assertTopicId } from "#core/log/format/checks.ts"
import { list, number, record, text, type ValueOf } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { PARTITION_FIELDS, type TopicPartition } from "#core/log/format/partition.ts"
import { copiedAtSeqOf, copiedMarkOf } from "#core/model/copied-offset.ts"
import {
  type LateRecordsCarried,
  type OffsetMap,
  offsetMapField,
  OffsetMaps,
  type OffsetMapsState,
  pagedRangeField
} from "./offset-maps.ts"
import { assertCarryStep, CARRY_STEP_BYTES_MAX, carryStepField, isNextCarryStep, takeCarryStep } from "./carry-over.ts"
import { type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

/** Drops jumps from the log state, after they were written to pages. Page numbers only move forward. */
const pagedRanges = record({ ranges: list("paged ranges", 19, pagedRangeField) })
export type PageJumps = Tagged<"page-jumps", typeof pagedRanges>

/** Identifies one commit of a group's offset. */
const fedOffset = record({ ...PARTITION_FIELDS, offset: number("offset"), committedAtMs: number("commit time") })
export type FedOffset = ValueOf<typeof fedOffset>

/**
 * Marks committed offsets as copied (core/model/copied-offset.ts), because the source has received them. The sequencer
 * skips an offset that a client has committed again since.
 */
const fedOffsetsField = record({
  groups: list("groups", 2, record({ groupId: text("group id"), offsets: list("offsets", 19, fedOffset) }))
})
export type MarkFedOffsets = Tagged<"mark-fed-offsets", typeof fedOffsetsField>

/** A step without records to carry over. A step with records is part of their run (`RunSummary.carried`). */
const skipLateRecordsField = record({ ...PARTITION_FIELDS, step: carryStepField })
export type SkipLateRecords = Tagged<"skip-late-records", typeof skipLateRecordsField>

/** An upper bound for one encoded item of a command: a topic id and four numbers. */
const ITEM_BYTES_MAX = 48

/** A commit discards the offset that an open transaction has staged, so such a partition is not marked. */
const markFedOffsets = (
  { overlay, emit, databaseMs }: DecideContext,
  { groupId, offsets: fed }: MarkFedOffsets["groups"][number]
): void => {
  const isStaged = overlay.transactions.findStaged(groupId, fed)
  const expiresAtMs = copiedMarkOf(overlay.seq)
  const offsets = fed.flatMap(({ topicId, partition, offset, committedAtMs }) => {
    const current = overlay.groups.get(groupId)?.offsets.get(topicId, partition)
    if (current?.offset !== offset || current.committedAtMs !== committedAtMs) return []
    if (copiedAtSeqOf(current) !== undefined || isStaged({ topicId, partition })) return []
    if (!overlay.hasPartition({ topicId, partition })) return []
    return [{ topicId, partition, offset, leaderEpoch: current.leaderEpoch, metadata: current.metadata, expiresAtMs }]
  })
  if (offsets.length === 0) return
  const effect = { kind: "offsets-committed", groupId, offsets, committedAtMs: databaseMs } as const
  overlay.groups.commit(effect)
  emit(effect)
}

const assertItem = ({ topicId, ...numbers }: TopicPartition): void => {
  assertTopicId({ topicId })
  assertCounts(numbers)
}

const OFFSET_MAPS_SECTION: Section<OffsetMap, OffsetMapsState> = {
  tag: 18,
  items: list("offset maps", 24, offsetMapField),
  capture: (state) => state.offsetMaps.capture(),
  restore: (state, maps) => state.offsetMaps.replaceWith(maps)
}

export const OFFSET_MAPS: LogFeature<{
  commands: Sent<PageJumps | MarkFedOffsets, Verdict<"done">> | Sent<SkipLateRecords, Verdict<"skipped" | "notNext">>
  effects: Tagged<"jumps-paged", typeof pagedRanges> | LateRecordsCarried
  state: OffsetMapsState
  view: { readonly offsetMaps: Pick<OffsetMaps, "get"> }
  overlay: Pick<SharedOverlay, "carriedOffsets">
}> = {
  commands: {
    "page-jumps": {
      number: 70,
      fields: pagedRanges,
      result: verdict("done"),
      check: ({ ranges }) => ranges.forEach(assertItem),
      bytesMax: ({ ranges }) => ITEM_BYTES_MAX * (1 + ranges.length),
      decide: ({ emit }, { ranges }) => {
        emit({ kind: "jumps-paged", ranges })
        return { result: "done" }
      }
    },
    "mark-fed-offsets": {
      number: 71,
      fields: fedOffsetsField,
      result: verdict("done"),
      check: ({ groups }) => groups.flatMap(({ offsets }) => offsets).forEach(assertItem),
      // The effects repeat the offsets' metadata, so the sender limits the number of offsets.
      bytesMax: ({ groups }) =>
        groups.reduce(
          (bytes, { groupId, offsets }) => bytes + 3 * groupId.length + ITEM_BYTES_MAX * (1 + offsets.length),
          ITEM_BYTES_MAX
        ),
      decide: (context, { groups }) => {
        for (const group of groups) markFedOffsets(context, group)
        return { result: "done" }
      }
    },
    "skip-late-records": {
      number: 72,
      fields: skipLateRecordsField,
      result: verdict("skipped", "notNext"),
      check: ({ topicId, partition, step }) => {
        assertItem({ topicId, partition })
        assertCarryStep(step)
      },
      bytesMax: () => CARRY_STEP_BYTES_MAX,
      decide: (context, command) => {
        if (!isNextCarryStep(context.overlay, command, command.step)) return { result: "notNext" }
        takeCarryStep(context, command, command.step, 0)
        return { result: "skipped" }
      }
    }
  },
  effects: {
    "jumps-paged": {
      number: 70,
      level: FEATURE_LEVELS.sourceWrites,
      fields: pagedRanges,
      apply: ({ offsetMaps }, { ranges }) => ranges.forEach((range) => offsetMaps.page(range))
    },
    "late-records-carried": {
      number: 72,
      level: FEATURE_LEVELS.sourceWrites,
      fields: record({ ...PARTITION_FIELDS, step: carryStepField, endOffset: number("end offset") }),
      apply: ({ offsetMaps }, effect) => offsetMaps.carry(effect)
    }
  },
  createState: (base) => ({ offsetMaps: new OffsetMaps(base) }),
  createOverlay: () => ({ carriedOffsets: new Map() }),
  sections: [OFFSET_MAPS_SECTION]
}
