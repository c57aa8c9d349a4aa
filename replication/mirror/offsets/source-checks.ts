/** What the mirror checks at the source before it copies a committed offset, in either direction. */
import { Effect } from "effect"
import { hasStoredMembers } from "#core/groups/stored-members.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { linkOf, promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { hasNewId } from "../mirrored-topic.ts"
import { listSourceTopics } from "../source/source-cluster.ts"
import { type CommitOrder, type Comparison, type Latest } from "./commit-order.ts"
import { findUnrecognized } from "./source-positions.ts"
import { toSourceOffset } from "./translation.ts"
import { isOwnedHere, isTwoWay, sourceTopicOf } from "./two-way-topics.ts"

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
  const found = byName.size === 0 ? [] : yield* listSourceTopics(source, [...byName.keys()])
  const recreated = new Set(byName.values())
  const withoutId: Array<ReadonlyArray<PartitionState>> = []
  for (const { name, topicId, partitions } of found) {
    const topic = byName.get(name)
    if (topic === undefined) continue
    const recordedId = (linkOf(topic) ?? promotionOf(state, topic))?.sourceTopicId
    if (!hasNewId(recordedId, topicId)) recreated.delete(topic)
    if (recordedId === undefined) withoutId.push(topic.partitions.slice(0, partitions))
  }
  return new Set([...recreated, ...(yield* findUnrecognized(mirror, withoutId.flat()))])
})

/** Compares a group's current offset in this cluster with the one that was read at the source (commit-order.ts). */
export const findLatestCommit = Effect.fnUntraced(function* (
  mirror: OpenMirror & { readonly order: CommitOrder },
  { groupId, state }: { readonly groupId: string; readonly state: PartitionState },
  read: Omit<Comparison, "here">
): Effect.fn.Return<Latest, Failure> {
  const { log, order } = mirror
  const place = { groupId, topicId: state.topic.topicId, partition: state.partition }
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
