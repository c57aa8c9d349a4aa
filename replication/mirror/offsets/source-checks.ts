/** What the mirror checks at the source before it copies a committed offset, in either direction. */
import { Effect } from "effect"
import { hasStoredMembers } from "#core/groups/rules/stored-members.ts"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { shiftOf } from "#core/log/features/ownership/topic-ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { hasNewId } from "../mirrored-topic.ts"
import { awaitConditionFor } from "../ownership/holds.ts"
import { findSourceTopics, withSourceOffsets } from "../source/source-cluster.ts"
import { type CommitOrder, type Comparison, type Latest } from "./commit-order.ts"
import { toSourceOffset } from "./translation.ts"
import { hasDiverged, isOwnedHere, isTwoWay, recordedIdOf, sourceTopicOf, syncedPlaceOf } from "./two-way-topics.ts"

/**
 * Returns the topics whose name belongs to another topic at the source. Committed offsets refer to a topic by its name,
 * so the ids must be checked after offsets are read there, and before they are written. A topic that the source does not
 * describe is included, because it may be in the middle of its recreation.
 */
export const findRecreated = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: Iterable<TopicState>
): Effect.fn.Return<ReadonlySet<TopicState>, Failure> {
  const [{ source }, { state }] = [mirror, mirror.log]
  const byName = new Map(Array.from(new Set(topics), (topic) => [sourceTopicOf(state, topic), topic]))
  const found = yield* findSourceTopics(source, byName.keys())
  const recreated = new Set(byName.values())
  const withoutId: Array<ReadonlyArray<PartitionState>> = []
  for (const { name, topicId, partitions } of found.values()) {
    const topic = byName.get(name)!
    const recordedId = recordedIdOf(state, topic)
    if (!hasNewId(recordedId, topicId)) recreated.delete(topic)
    if (recordedId === undefined) withoutId.push(topic.partitions.slice(0, partitions))
  }
  return new Set([...recreated, ...(yield* findUnrecognized(mirror, withoutId.flat()))])
})

/** Calls `findRecreated` for the topics of these partitions. */
export const findRecreatedOf = (mirror: OpenMirror, offsets: ReadonlyArray<{ readonly state: PartitionState }>) =>
  findRecreated(
    mirror,
    offsets.values().map(({ state }) => state.topic)
  )

/** Compares a group's current offset in this cluster with the one that was read at the source (commit-order.ts). */
export const findLatestCommit = Effect.fnUntraced(function* (
  mirror: OpenMirror & { readonly order: CommitOrder },
  { groupId, state }: { readonly groupId: string; readonly state: PartitionState },
  read: Omit<Comparison, "here">
): Effect.fn.Return<Latest, Failure> {
  const { log, order } = mirror
  const place = { groupId, topicId: state.topic.topicId, partition: state.partition }
  for (const candidate of order.candidatesFor(place, read.there)) {
    const { offset, isFinal } = yield* toSourceOffset(mirror, state, candidate)
    if (isFinal && offset === read.there) order.addSent(place, offset)
  }
  if (read.there !== undefined && mirror.log.state.offsetWrites.has(place, read.there)) order.addSent(place, read.there)
  const group = log.state.group(groupId)
  const local = group?.offsets.get(place.topicId, place.partition)
  if (local === undefined || local.offset < 0 || !isOwnedHere(local))
    return order.compare(place, { ...read, here: undefined })
  const here = {
    offset: local.offset,
    committedAtMs: local.committedAtMs,
    translated: (yield* toSourceOffset(mirror, state, local.offset)).offset,
    hasMembers: hasStoredMembers(group!.records),
    isTwoWay: isTwoWay(log.state, state.topic)
  }
  return order.compare(place, { ...read, here })
})

/** `position` is read before `offset`, which is the source's end offset. Both are in the source's numbering. */
interface Observation {
  readonly state: PartitionState
  readonly position: number
  readonly offset: number
}

const positionOf = (log: LogState, state: PartitionState): number =>
  feedProgressOf(log, state)?.sourceOffset ?? state.highWatermark - shiftOf(state)

const verdictOf = (log: LogState, partitions: ReadonlyArray<Observation>): "same" | "stopped" | "pending" => {
  const isStopped = ({ state, position, offset: endOffset }: Observation): boolean =>
    endOffset < position || hasDiverged(log, state) || (feedProgressOf(log, state)?.foreign.length ?? 0) > 0
  if (partitions.some(isStopped)) return "stopped"
  // An empty partition can advance in any topic.
  const behind = partitions.filter(({ position, offset: endOffset }) => position > 0 && position < endOffset)
  return behind.length === 0 || behind.some(({ state, position }) => positionOf(log, state) > position)
    ? "same"
    : "pending"
}

/**
 * Recognizes a source topic without an id by its end offsets, because the controller may not read pinned records.
 *
 * The copiers and the reverse feed advance only in the original topic, and stop at any other. A source topic that ends
 * beyond their positions is therefore trusted once they advance.
 * Returns those topics of the partitions that the source may have recreated.
 */
const findUnrecognized = Effect.fnUntraced(function* (
  { source, log: { state: log } }: OpenMirror,
  partitions: ReadonlyArray<PartitionState>
): Effect.fn.Return<ReadonlyArray<TopicState>, Failure> {
  if (partitions.length === 0) return []
  const places = partitions.map((state) => ({ ...syncedPlaceOf(log, state), state, position: positionOf(log, state) }))
  const observed = yield* withSourceOffsets(source, places, "latest")
  const topics = [...Map.groupBy(observed, ({ state }) => state.topic)]
  const isDecided = (): boolean => topics.every(([, some]) => verdictOf(log, some) !== "pending")
  yield* awaitConditionFor(isDecided, mirrorLimits.mirrorAdvanceMs)
  return topics.flatMap(([topic, some]) => (verdictOf(log, some) === "same" ? [] : [topic]))
})
