/**
 * Counts the bytes that `meridian region abandon` has given up. Their runs keep their sizes in the index until retention
 * deletes them or a rewrite replaces them with gaps, so the size of a partition includes them.
 */
import { Effect } from "effect"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type IndexSource, type OffsetRange, type WalkError, walkPages } from "./page-walk.ts"

/** Calls `add` for each run as it finds it, so that an interrupted count is still useful. */
export const countLost = Effect.fnUntraced(function* (
  source: IndexSource,
  add: (topicId: Uuid, bytes: number) => void
): Effect.fn.Return<void, WalkError> {
  const { abandoned } = source.state
  const count = ({ segment, nextOffset, byteLength }: RunRef, { topic, logStartOffset }: PartitionState): void => {
    if (abandoned.has(segment) && nextOffset > logStartOffset) add(topic.topicId, byteLength)
  }
  const paged = lostSpansOf(source).map(({ partition, baseOffset, nextOffset }) => {
    for (let index = 0; index < partition.runCount; index++) count(partition.run(index), partition)
    return { partition, baseOffset, nextOffset: Math.min(nextOffset, partition.residentOffset) }
  })
  yield* walkPages(source, paged, { take: (runs, { partition }) => runs.forEach((run) => count(run, partition)) })
})

/** Returns one range for each partition, from its first lost offset to its last. */
const lostSpansOf = ({ state }: IndexSource): ReadonlyArray<OffsetRange> => {
  const spans = new Map<PartitionState, OffsetRange>()
  for (const { topicId, ranges } of state.abandoned.all.flatMap(({ topics }) => topics)) {
    for (const range of ranges) {
      const partition = state.storedTopicById(topicId)?.partitions[range.partition]
      if (partition === undefined) continue
      const known = spans.get(partition) ?? range
      const baseOffset = Math.min(known.baseOffset, range.baseOffset)
      spans.set(partition, { partition, baseOffset, nextOffset: Math.max(known.nextOffset, range.nextOffset) })
    }
  }
  return [...spans.values()]
}
