/**
 * Finds the records of fed-back topics that the source has already deleted, and the groups that have yet to read them.
 *
 * A rollback keeps these records, so it only warns. A refusal would also block most rollbacks of topics with a
 * retention limit, because the two clusters never apply retention at the same moment.
 */
import { Effect } from "effect"
import { startOffsetOf } from "#core/log/features/shares/share-partition.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { plural } from "#core/model/text/formatting.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { namesText } from "../mirrored-topic.ts"
import { sharedEndOf, toLocalOffset } from "../offsets/translation.ts"
import { syncedPlaceOf } from "../offsets/two-way-topics.ts"
import { withSourceOffsets } from "../source/source-cluster.ts"

/** The source lacks the partition's offsets from its log start offset up to `nextOffset`. */
interface Gap {
  readonly state: PartitionState
  readonly nextOffset: number
}

/** Returns the gaps of each affected topic. The source must have all partitions of the topics. */
export const findSourceGaps = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<ReadonlyMap<TopicState, ReadonlyArray<Gap>>, Failure> {
  const { log, source } = mirror
  const places = topics
    .flatMap(({ partitions }) => partitions)
    .map((state) => ({ ...syncedPlaceOf(log.state, state), state }))
  const gaps: Array<Gap> = []
  for (const { state, offset: start } of yield* withSourceOffsets(source, places, "earliest")) {
    if (start === 0) continue
    const nextOffset = Math.min(yield* toLocalOffset(mirror, state, start), sharedEndOf(log.state, state))
    if (nextOffset > state.logStartOffset) gaps.push({ state, nextOffset })
  }
  return Map.groupBy(gaps, ({ state }) => state.topic)
})

export const gapWarningOf = ({ log }: OpenMirror, { name, topicId }: TopicState, gaps: ReadonlyArray<Gap>): string => {
  const count = gaps.reduce((sum, { state, nextOffset }) => sum + nextOffset - state.logStartOffset, 0)
  const behind = [...log.state.groups()]
    .filter(({ offsets }) =>
      gaps.some(({ state, nextOffset }) => (offsets.get(topicId, state.partition)?.offset ?? Infinity) < nextOffset)
    )
    .map(({ groupId }) => groupId)
  for (const { groupId } of log.state.shares.groups()) {
    const isBehind = ({ state, nextOffset }: Gap): boolean => {
      const share = log.state.shares.partition({ groupId, topicId, partition: state.partition })
      return share !== undefined && startOffsetOf(share, state) < nextOffset
    }
    if (gaps.some(isBehind)) behind.push(groupId)
  }
  const deleted = `topic ${name}: the source has deleted ${plural(count, "offset")} that this cluster still has`
  return behind.length === 0
    ? deleted
    : `${deleted}, and these groups skip records unless they catch up before they return: ${namesText(behind.toSorted())}`
}
