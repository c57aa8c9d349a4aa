/** Compares the end offsets of mirror topics with those of their source. */
import { Effect } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { shiftOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText, sourcePlaceOf } from "../mirrored-topic.ts"
import { awaitConditionFor } from "./holds.ts"
import { withSourceOffsets } from "../source/source-cluster.ts"

/** The number of records that each topic lacks. A topic has no entry if its lag is unknown. */
export type Behind = ReadonlyMap<TopicState, number>

export interface ComparedEnds {
  /** The source's end offsets, with the source's topic names. */
  readonly ends: ReadonlyArray<PartitionOffset>
  readonly behind: Map<TopicState, number>
  /** The topics with a partition that has more records than its source. */
  readonly ahead: ReadonlySet<TopicState>
}

export const isCaughtUp = (behind: Behind): boolean => behind.values().every((records) => records === 0)

export const compareEnds = Effect.fnUntraced(function* (
  { source }: OpenMirror,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<ComparedEnds, ClusterError> {
  // The mirror's end offsets are read before the source's. Unless the partitions have diverged, the source's end
  // offsets are then at least as high as the mirror's.
  const mirrored = topics.flatMap(({ partitions }) =>
    partitions.map((state) => ({ ...sourcePlaceOf(state), state, copiedOffset: state.highWatermark - shiftOf(state) }))
  )
  const ends = yield* withSourceOffsets(source, mirrored, "latest")
  const [behind, ahead] = [new Map<TopicState, number>(), new Set<TopicState>()]
  for (const { state, copiedOffset, offset } of ends) {
    const records = offset - copiedOffset
    if (records < 0) ahead.add(state.topic)
    behind.set(state.topic, (behind.get(state.topic) ?? 0) + records)
  }
  for (const topic of ahead) behind.delete(topic)
  return { ends: ends.map(({ topic, partition, offset }) => ({ topic, partition, offset })), behind, ahead }
})

/**
 * Waits until the mirror has copied everything below the compared end offsets, and returns what it still lacks after
 * `timeoutMs`. A topic that receives records all the time is never level with its source, but it can pass this test.
 */
export const awaitCopied = Effect.fnUntraced(function* (
  { ends, behind }: Pick<ComparedEnds, "ends" | "behind">,
  timeoutMs: number
): Effect.fn.Return<Behind> {
  const endOffsets = offsetsByPlace(ends)
  const lackOf = ({ partitions }: TopicState): number =>
    partitions.reduce((sum, state) => {
      const endOffset = (endOffsets.get(placeText(sourcePlaceOf(state))) ?? 0) + shiftOf(state)
      return sum + Math.max(0, endOffset - state.highWatermark)
    }, 0)
  const topics = [...behind.keys()]
  const lagging = [...topics]
  const isCopied = (): boolean => {
    while (lagging.length > 0 && lackOf(lagging.at(-1)!) === 0) lagging.pop()
    return lagging.length === 0
  }
  yield* awaitConditionFor(isCopied, timeoutMs)
  return new Map(topics.map((topic) => [topic, lackOf(topic)]))
})
