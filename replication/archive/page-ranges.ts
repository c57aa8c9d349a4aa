/**
 * Determines which index pages a log state refers to, as a set of offset ranges [pure]. The `partition` of a range is
 * the key of its pages, which includes their generation or kind (core/log/state/generations.ts).
 *
 * A set is sorted, and its ranges do not overlap. Pages are immutable, and a range that a state no longer needs is never
 * needed again. The archive therefore only has to copy the ranges that it does not have yet.
 */
import { type PartitionRange, type TopicPartition } from "#core/log/format/partition.ts"
import { abortPageKeyOf, jumpPageKeyOf, oldCopyPageKeysOf, pageKeyOf } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { abortsStartOf } from "#core/log/state/transaction-log.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export type RangeSet = ReadonlyArray<PartitionRange>

export interface PagePlace extends TopicPartition {
  readonly baseOffset: number
}

export const compareKeys = (left: TopicPartition, right: TopicPartition): number =>
  left.topicId === right.topicId ? left.partition - right.partition : left.topicId < right.topicId ? -1 : 1

export const comparePlaces = (left: PagePlace, right: PagePlace): number =>
  compareKeys(left, right) || left.baseOffset - right.baseOffset

export const neededPagesOf = (state: LogState): RangeSet =>
  toRangeSet(state.storedTopics().flatMap(({ partitions }) => partitions.flatMap((each) => rangesOf(state, each))))

const rangesOf = (state: LogState, log: PartitionState): RangeSet => {
  const { partition, logStartOffset, residentOffset, rewrittenRanges } = log
  const { topicId } = log.topic
  const { firstPage, nextPage } = state.offsetMaps.get(topicId, partition)
  return [
    ...[...rewrittenRanges, { generation: 0, nextOffset: residentOffset }].map(({ generation, nextOffset }, index) => ({
      ...pageKeyOf(topicId, partition, generation),
      baseOffset: Math.max(logStartOffset, rewrittenRanges[index - 1]?.nextOffset ?? 0),
      nextOffset
    })),
    {
      ...abortPageKeyOf(topicId, partition),
      baseOffset: abortsStartOf(log),
      nextOffset: log.transactions?.aborts.pagedOffset ?? 0
    },
    { ...jumpPageKeyOf(topicId, partition), baseOffset: firstPage, nextOffset: nextPage }
  ]
}

/** Returns the ranges in which a move may have recorded old copies. Unlike all other pages, these can change. */
export const oldCopyPagesOf = (state: LogState): RangeSet =>
  toRangeSet(
    Array.from(state.moves.values()).flatMap(({ topicId }) =>
      (state.storedTopicById(topicId)?.partitions ?? []).flatMap(({ partition, logStartOffset, rewrittenRanges }) => {
        const offsets = { baseOffset: logStartOffset, nextOffset: rewrittenRanges.at(-1)?.nextOffset ?? 0 }
        return oldCopyPageKeysOf(topicId, partition).map((key) => ({ ...key, ...offsets }))
      })
    )
  )

/** Sorts the ranges, drops the empty ones, and joins those that touch. */
export const toRangeSet = (ranges: ReadonlyArray<PartitionRange>): RangeSet => {
  const joined: Array<PartitionRange> = []
  for (const range of ranges.filter(({ baseOffset, nextOffset }) => baseOffset < nextOffset).sort(comparePlaces)) {
    const last = joined.at(-1)
    if (last === undefined || compareKeys(last, range) !== 0 || last.nextOffset < range.baseOffset) joined.push(range)
    else if (last.nextOffset < range.nextOffset) joined[joined.length - 1] = { ...last, nextOffset: range.nextOffset }
  }
  return joined
}

export const subtract = (set: RangeSet, removed: RangeSet): RangeSet =>
  set.flatMap((range) => {
    const cuts = overlapsOf(removed, range)
    return [...cuts, { baseOffset: range.nextOffset }]
      .map(({ baseOffset }, index) => ({
        ...range,
        baseOffset: cuts[index - 1]?.nextOffset ?? range.baseOffset,
        nextOffset: baseOffset
      }))
      .filter(({ baseOffset, nextOffset }) => baseOffset < nextOffset)
  })

/** Returns the parts of the set that lie within the range. */
export const overlapsOf = (set: RangeSet, range: PartitionRange): RangeSet => {
  const overlaps: Array<PartitionRange> = []
  for (let index = Math.max(0, lastIndexUpTo(set, range)); index < set.length; index += 1) {
    const other = set[index]!
    if (comparePlaces(other, { ...range, baseOffset: range.nextOffset }) >= 0) break
    if (compareKeys(other, range) === 0 && other.nextOffset > range.baseOffset) overlaps.push(clip(other, range))
  }
  return overlaps
}

export const clip = ({ topicId, partition, ...offsets }: PartitionRange, bounds: PartitionRange): PartitionRange => ({
  topicId,
  partition,
  baseOffset: Math.max(offsets.baseOffset, bounds.baseOffset),
  nextOffset: Math.min(offsets.nextOffset, bounds.nextOffset)
})

/** Returns the index of the last item at or before the place, or -1. The items must be sorted. */
export const lastIndexUpTo = (items: ReadonlyArray<PagePlace>, place: PagePlace): number =>
  countWhile(items, (item) => comparePlaces(item, place) <= 0) - 1

/** Estimates which fraction of the set's pages is also in `needed`. Each range counts the same. */
export const fractionNeeded = (set: RangeSet, needed: RangeSet): number => {
  const lengthOf = (ranges: RangeSet): number => sumOf(ranges, (each) => each.nextOffset - each.baseOffset)
  return sumOf(set, (range) => lengthOf(overlapsOf(needed, range)) / lengthOf([range])) / set.length
}
