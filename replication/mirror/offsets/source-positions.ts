/**
 * Recognizes a source topic without an id by its end offsets, because the controller may not read pinned records.
 *
 * The copiers and the reverse feed advance only in the original topic, and stop at any other. A source topic that ends
 * beyond their positions is therefore trusted once they advance.
 */
import { Effect } from "effect"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { shiftOf } from "#core/log/features/ownership/topic-ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { awaitCondition } from "../ownership/holds.ts"
import { hasDiverged, sourceTopicOf } from "./two-way-topics.ts"

/** The offsets are the source's. `position` is read before `endOffset`. */
interface Observation {
  readonly state: PartitionState
  readonly position: number
  readonly endOffset: number
}

const positionOf = (log: LogState, state: PartitionState): number =>
  feedProgressOf(log, state)?.sourceOffset ?? state.highWatermark - shiftOf(state)

const verdictOf = (log: LogState, partitions: ReadonlyArray<Observation>): "same" | "stopped" | "pending" => {
  const isStopped = ({ state, position, endOffset }: Observation): boolean =>
    endOffset < position || hasDiverged(log, state) || (feedProgressOf(log, state)?.foreign.length ?? 0) > 0
  if (partitions.some(isStopped)) return "stopped"
  // An empty partition can advance in any topic.
  const behind = partitions.filter(({ position, endOffset }) => position > 0 && position < endOffset)
  return behind.length === 0 || behind.some(({ state, position }) => positionOf(log, state) > position)
    ? "same"
    : "pending"
}

/** Returns those topics of the partitions that the source may have recreated. */
export const findUnrecognized = Effect.fnUntraced(function* (
  { source, log: { state: log } }: OpenMirror,
  partitions: ReadonlyArray<PartitionState>
): Effect.fn.Return<ReadonlyArray<TopicState>, Failure> {
  if (partitions.length === 0) return []
  const places = partitions.map((state) => {
    return {
      topic: sourceTopicOf(log, state.topic),
      partition: state.partition,
      state,
      position: positionOf(log, state)
    }
  })
  const ends = offsetsByPlace(yield* listOffsetsAt(source, places, "latest", mirrorLimits.mirrorQueryMs))
  const observed = places.map((place) => ({ ...place, endOffset: ends.get(placeText(place))! }))
  const topics = [...Map.groupBy(observed, ({ state }) => state.topic)]
  const isDecided = (): boolean => topics.every(([, some]) => verdictOf(log, some) !== "pending")
  yield* Effect.timeoutOption(awaitCondition(isDecided), mirrorLimits.mirrorAdvanceMs)
  return topics.flatMap(([topic, some]) => (verdictOf(log, some) === "same" ? [] : [topic]))
})
