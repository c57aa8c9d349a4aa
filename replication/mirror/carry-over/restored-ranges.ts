/**
 * Reads the source offsets whose records a recovery of 0.4.0 has restored beyond the progress of the carry-over [pure].
 *
 * If the segment of an earlier step may be missing, the progress stays before that step. The next carry-over then
 * fetches the missing records, and skips these ranges. The copies that followed a lost rollback have unknown source
 * offsets, so nothing is carried over into their topic.
 */
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { mirrorResource } from "../mirrors-in-log.ts"
import { type LateRange } from "./late-ranges.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

/** The ranges are in ascending order. */
export const restoredRangesOf = (log: LogState, mirror: string, partition: PartitionState): ReadonlyArray<LateRange> =>
  (log.configsOf(resourceOf(mirror)).get(keyOf(partition))?.split(" ") ?? []).map((text) => {
    const [fromOffset, nextOffset] = text.split("-").map(Number) as [number, number]
    return { fromOffset, nextOffset }
  })

export const unknownRangesProblem = (log: LogState, mirror: string, { topicId }: TopicState): string | undefined =>
  log.configsOf(resourceOf(mirror)).has(topicId)
    ? "a recovery has restored its records from after a rollback, so the source's offsets do not show which records are late: leave it out with --exclude-topic"
    : undefined

/** Sorts the ranges, and joins those that overlap or are adjacent. */
export const mergeRanges = (ranges: ReadonlyArray<LateRange>): ReadonlyArray<LateRange> => {
  const merged: Array<LateRange> = []
  for (const range of ranges.toSorted((left, right) => left.fromOffset - right.fromOffset)) {
    const last = merged.at(-1)
    if (last === undefined || last.nextOffset < range.fromOffset) merged.push(range)
    else merged[merged.length - 1] = { ...last, nextOffset: Math.max(last.nextOffset, range.nextOffset) }
  }
  return merged
}

const resourceOf = (mirror: string): ConfigResource => mirrorResource(`${mirror}/restored`)

const keyOf = ({ topic, partition }: PartitionState): string => `${topic.topicId}/${partition}`
