/**
 * Chooses the offsets of a partition that a move rewrites next, and the generation that it writes [pure].
 *
 * Misplaced records go to the next higher generation, so a move replaces the merge that they were waiting for.
 * Records that are already merged twice, or compacted, need a generation above those of merging:
 *
 *     before     3 (compacted)   2               1     0
 *     after      4 (compacted)   3               2     1
 *     again      5 (compacted)   4                     2     1
 *
 * Neighbouring ranges above the merge generations are combined, unless only one of them is compacted. A partition
 * therefore keeps few ranges, however often it is moved.
 */
import { parametersOf } from "#core/compaction/pass.ts"
import {
  frontierOf,
  generationAt,
  LAST_MERGE_GENERATION,
  type RewritePiece,
  type RewrittenRange
} from "#core/log/state/generations.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type MisplacedRanges } from "#core/log/features/placement/misplaced-ranges.ts"
import { isCompacted, passAfterMove } from "../compaction/progress.ts"
import { FIRST_GENERATION, type WaitingRange } from "../merge/merge-backlog.ts"

export interface MoveStep extends WaitingRange {
  readonly generation: number
  /** The plan's parameters, which pass the progress of compaction to the new generation. */
  readonly parameters: ReadonlyArray<number>
}

/**
 * `planned` is the span of the partition's last open plan. Returns undefined if the partition has to wait for that
 * plan, or for an index flush.
 *
 * The records that were never rewritten are moved first. They are the newest, and share their segments with all other topics.
 */
export const nextStepOf = (
  partition: PartitionState,
  misplaced: MisplacedRanges,
  planned: RewritePiece | undefined
): MoveStep | undefined => {
  const plannedOffset = planned?.nextOffset ?? 0
  const unmergedOffset = Math.max(frontierOf(partition, FIRST_GENERATION), plannedOffset)
  const step = stepFrom(partition, misplaced, unmergedOffset) ?? stepFrom(partition, misplaced, plannedOffset)
  if (step === undefined || planned === undefined) return step
  const continuesPlan = planned.generation === step.generation && plannedOffset >= partition.logStartOffset
  return continuesPlan ? { ...step, fromOffset: plannedOffset } : undefined
}

/** Returns the step for the generation that holds the first misplaced record at or after the offset. */
const stepFrom = (partition: PartitionState, misplaced: MisplacedRanges, offset: number): MoveStep | undefined => {
  const range = misplaced.find(({ nextOffset }) => nextOffset > offset)
  const firstOffset = Math.max(range?.baseOffset ?? Infinity, offset)
  if (firstOffset >= partition.residentOffset) return undefined
  const span = generationAt(partition, firstOffset)
  const endOffset = Math.min(span.nextOffset, partition.residentOffset)
  const generation = generationAbove(partition, span.generation)
  const isHighest = generation >= (partition.rewrittenRanges[0]?.generation ?? 0)
  const pass = isHighest ? passAfterMove(partition) : undefined
  return {
    partition,
    generation,
    parameters: pass === undefined ? [] : parametersOf(pass, 0),
    // A generation grows without gaps, so the step may start with records that are in place.
    fromOffset: Math.max(span.baseOffset, partition.logStartOffset),
    toOffset: Math.min(endOffset, misplaced.findLast(({ baseOffset }) => baseOffset < endOffset)!.nextOffset)
  }
}

const generationAbove = ({ rewrittenRanges }: PartitionState, generation: number): number => {
  if (generation < LAST_MERGE_GENERATION) return generation + 1
  const index = rewrittenRanges.findIndex((range) => range.generation === generation)
  const before: RewrittenRange | undefined = rewrittenRanges[index - 1]
  const isAlike = before !== undefined && isCompacted(before) === isCompacted(rewrittenRanges[index]!)
  return isAlike ? before.generation : generation + 1
}
