/**
 * Stores the source offsets whose records a recovery has restored beyond the progress of the carry-over [pure].
 *
 * If the segment of an earlier step may be missing, the progress stays before that step. The next carry-over then
 * fetches the missing records, and skips these ranges. The copies that followed a lost rollback have unknown source
 * offsets, so nothing is carried over into their topic.
 */
import { sizeProblem } from "#core/log/change-configs.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { mirrorResource } from "../mirrors-in-log.ts"
import { type LateRange } from "./late-ranges.ts"
import { type Configure } from "#core/log/features/configs/format.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

/** The ranges are in ascending order. */
export const restoredRangesOf = (log: LogState, mirror: string, partition: PartitionState): ReadonlyArray<LateRange> =>
  (log.configsOf(resourceOf(mirror)).get(keyOf(partition))?.split(" ") ?? []).map((text) => {
    const [fromOffset, nextOffset] = text.split("-").map(Number) as [number, number]
    return { fromOffset, nextOffset }
  })

/** Builds the command that adds at least one range. Returns undefined if the ranges exceed the size limit of configs. */
export const buildRestoredRanges = (
  log: LogState,
  mirror: string,
  partition: PartitionState,
  added: ReadonlyArray<LateRange>
): Configure | undefined => {
  const ranges = mergeRanges([...restoredRangesOf(log, mirror, partition), ...added])
  const text = ranges.map(({ fromOffset, nextOffset }) => `${fromOffset}-${nextOffset}`).join(" ")
  return buildNote(log, mirror, keyOf(partition), text)
}

/** Builds the command that marks a topic as having records at unknown source offsets. The same size limit applies. */
export const buildUnknownRanges = (log: LogState, mirror: string, { topicId }: TopicState): Configure | undefined =>
  buildNote(log, mirror, topicId, "unknown")

export const unknownRangesProblem = (log: LogState, mirror: string, { topicId }: TopicState): string | undefined =>
  log.configsOf(resourceOf(mirror)).has(topicId)
    ? "a recovery has restored its records from after a rollback, so the source's offsets do not show which records are late: leave it out with --exclude-topic"
    : undefined

const buildNote = (log: LogState, mirror: string, key: string, text: string): Configure | undefined => {
  const resource = resourceOf(mirror)
  const before = log.configsOf(resource)
  const after = new Map(before).set(key, text)
  return sizeProblem(after) === undefined ? buildConfigure(resource, before, after) : undefined
}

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
