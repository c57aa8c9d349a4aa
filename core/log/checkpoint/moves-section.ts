/**
 * The checkpoint section that holds the moves of topics (features/placement/topic-moves.ts) [pure]. See checkpoint-body.ts for the
 * notation.
 *
 *     move   topic id (16 bytes), started at ms, changed seq, changed at ms, [source], copied bytes,
 *            [partition, [range]]
 *     range  base offset, next offset, base position, next position, [bucket set]
 */
import { list, number, pair, record, text, uuid } from "../format/field.ts"
import { type MisplacedRange } from "../features/placement/misplaced-ranges.ts"
import { type TopicMove } from "../features/placement/topic-moves.ts"
import { type Section } from "./checkpoint-sections.ts"

const bucketSets = list("bucket sets of a move", 1, text("bucket set of a move"))

const range = record<MisplacedRange>({
  baseOffset: number("misplaced range's base offset"),
  nextOffset: number("misplaced range's next offset"),
  basePosition: number("misplaced range's base position"),
  nextPosition: number("misplaced range's next position"),
  bucketSets
})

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

export const MOVES_SECTION: Section<TopicMove> = {
  tag: 5,
  items: list("moves", 22, move),
  capture: (state) => state.moves.capture(),
  restore: (state, moves) => state.moves.replaceWith(moves)
}
