/** The commands, effects and checkpoint sections of placements [pure]. topic-moves.ts explains how a topic moves. */
import { type LogFeature, type Section, type Sent } from "../feature.ts"
import { assertCounts, assertPartition, assertTopicId, EFFECT_BYTES_MAX, smallEffect } from "#core/log/format/checks.ts"
import { list, record, text } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { assertCount } from "#core/model/assert.ts"
import { SPAN_FIELDS } from "./misplaced-ranges.ts"
import {
  moveField,
  moveVersionField,
  type PlacementState,
  type PlacementView,
  type SharedRange,
  type TopicMove,
  TopicMoves
} from "./topic-moves.ts"
import { PARTITION_FIELDS } from "#core/log/format/partition.ts"
import { type Tagged, type Verdict, verdict } from "#core/log/format/kinds.ts"

/** Reports that the old copies of a move have been deleted. It is safe to repeat. */
export type EndMove = Tagged<"end-move", typeof moveVersionField>

/** `outdated` means that the move has changed or ended since the sender checked it. */
export type EndMoveResult = Verdict<"ended" | "outdated">

/** Requests that the ranges be rewritten, so that their segments become garbage. It is safe to repeat. */
export type ListSharedRanges = Tagged<"list-shared-ranges", typeof sharedRangesField>

const sharedRangesField = record({
  ranges: list("shared ranges", 21, record<SharedRange>({ ...PARTITION_FIELDS, ...SPAN_FIELDS }))
})
const SHARED_RANGE_BYTES_MAX = 56

const MOVES_SECTION: Section<TopicMove, PlacementState> = {
  tag: 5,
  items: list("moves", 22, moveField),
  capture: (state) => state.moves.capture(),
  restore: (state, moves) => state.moves.replaceWith(moves)
}

export const LOCAL_SETS_SECTION: Section<string, PlacementState> = {
  tag: 9,
  items: list("local bucket sets", 1, text("local bucket set")),
  capture: (state) => [...state.usedLocalSets].toSorted(),
  restore: (state, names) => void (state.usedLocalSets = new Set(names))
}

export const PLACEMENT: LogFeature<{
  commands: Sent<EndMove, EndMoveResult> | Sent<ListSharedRanges, Verdict<"listed">>
  effects: Tagged<"move-ended", typeof moveVersionField> | Tagged<"shared-ranges-listed", typeof sharedRangesField>
  state: PlacementState
  view: PlacementView
}> = {
  commands: {
    "end-move": {
      number: 51,
      fields: moveVersionField,
      result: verdict("ended", "outdated"),
      check: (command) => {
        assertCount(command.changedSeq, "changedSeq")
        assertTopicId(command)
      },
      bytesMax: smallEffect,
      decide: ({ overlay, emit }, command) => {
        if (!overlay.applied.moves.canEnd(command)) return { result: "outdated" }
        emit({ ...command, kind: "move-ended" })
        return { result: "ended" }
      }
    },
    "list-shared-ranges": {
      number: 52,
      fields: sharedRangesField,
      result: verdict("listed"),
      check: ({ ranges }) => {
        ranges.forEach(assertPartition)
        for (const { baseOffset, nextOffset, basePosition, nextPosition } of ranges)
          assertCounts({ baseOffset, nextOffset, basePosition, nextPosition })
      },
      bytesMax: ({ ranges }) => EFFECT_BYTES_MAX + ranges.length * SHARED_RANGE_BYTES_MAX,
      decide: ({ emit }, command) => {
        emit({ ...command, kind: "shared-ranges-listed" })
        return { result: "listed" }
      }
    }
  },
  effects: {
    "move-ended": {
      number: 51,
      level: FEATURE_LEVELS.placements,
      fields: moveVersionField,
      apply: ({ moves }, version) => moves.end(version)
    },
    "shared-ranges-listed": {
      number: 52,
      level: FEATURE_LEVELS.placements,
      fields: sharedRangesField,
      apply: ({ moves }, { ranges }) => ranges.forEach((each) => moves.addShared(each))
    }
  },
  createState: (base) => ({ moves: new TopicMoves(base), usedLocalSets: new Set() }),
  sections: [MOVES_SECTION, LOCAL_SETS_SECTION]
}
