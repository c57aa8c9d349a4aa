/** The commands, effects and checkpoint sections of placements [pure]. topic-moves.ts explains how a topic moves. */
import { type LogFeature, type Section, type Sent } from "../feature.ts"
import {
  assertCounts,
  assertPartition,
  assertTopicId,
  EFFECT_BYTES_MAX,
  nothingToCheck,
  smallEffect
} from "#core/log/format/checks.ts"
import { list, number, pair, record, text, uuid, type Verdict, verdict } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { assertCount } from "#core/model/assert.ts"
import { type MisplacedRange } from "./misplaced-ranges.ts"
import {
  type MoveVersion,
  type PlacementState,
  type PlacementView,
  type SharedRange,
  type TopicMove,
  TopicMoves
} from "./topic-moves.ts"
import { PARTITION_FIELDS } from "#core/log/format/partition.ts"

/** Reports that the old copies of a move have been deleted. It is safe to repeat. */
export interface EndMove extends MoveVersion {
  readonly kind: "end-move"
}

/** `outdated` means that the move has changed or ended since the sender checked it. */
export type EndMoveResult = Verdict<"ended" | "outdated">

export interface MoveEnded extends MoveVersion {
  readonly kind: "move-ended"
}

/** Requests that the ranges be rewritten, so that their segments become garbage. It is safe to repeat. */
export interface ListSharedRanges {
  readonly kind: "list-shared-ranges"
  readonly ranges: ReadonlyArray<SharedRange>
}

interface SharedRangesListed extends Omit<ListSharedRanges, "kind"> {
  readonly kind: "shared-ranges-listed"
}

const moveVersionField = record<MoveVersion>({
  topicId: uuid("moved topic"),
  changedSeq: number("seq of a move")
})

const span = {
  baseOffset: number("range's base offset"),
  nextOffset: number("range's next offset"),
  basePosition: number("range's base position"),
  nextPosition: number("range's next position")
}

const sharedRange = record<SharedRange>({
  ...PARTITION_FIELDS,
  ...span
})
const sharedRangesField = record({ ranges: list("shared ranges", 21, sharedRange) })
const SHARED_RANGE_BYTES_MAX = 56

const bucketSets = list("bucket sets of a move", 1, text("bucket set of a move"))
const range = record<MisplacedRange>({ ...span, bucketSets })
const partitions = list("moving partitions", 2, pair(number("moving partition"), list("misplaced ranges", 5, range)))

const move = record<TopicMove>({
  topicId: uuid("moving topic"),
  startedAtMs: number("start of a move"),
  changedSeq: number("seq of a move"),
  changedAtMs: number("time of a move's last change"),
  sources: bucketSets,
  copiedBytes: number("copied bytes"),
  misplaced: {
    write: (writer, misplaced, topicIds) => partitions.write(writer, [...misplaced], topicIds),
    read: (reader, topicIds) => new Map(partitions.read(reader, topicIds))
  }
})

const MOVES_SECTION: Section<TopicMove, PlacementState> = {
  tag: 5,
  items: list("moves", 22, move),
  capture: (state) => state.moves.capture(),
  restore: (state, moves) => state.moves.replaceWith(moves)
}

export const LOCAL_SETS_SECTION: Section<string, PlacementState> = {
  tag: 9,
  items: list("local bucket sets", 1, text("local bucket set")),
  capture: (state) => [...state.usedLocalSets].toSorted(),
  restore: (state, names) => {
    state.usedLocalSets = new Set(names)
  }
}

export const PLACEMENT: LogFeature<{
  commands: Sent<EndMove, EndMoveResult> | Sent<ListSharedRanges, Verdict<"listed">>
  effects: MoveEnded | SharedRangesListed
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
      check: nothingToCheck,
      apply: ({ moves }, version) => moves.end(version)
    },
    "shared-ranges-listed": {
      number: 52,
      level: FEATURE_LEVELS.placements,
      fields: sharedRangesField,
      check: nothingToCheck,
      apply: ({ moves }, { ranges }) => ranges.forEach((each) => moves.addShared(each))
    }
  },
  createState: (base) => ({ moves: new TopicMoves(base), usedLocalSets: new Set() }),
  sections: [MOVES_SECTION, LOCAL_SETS_SECTION]
}
