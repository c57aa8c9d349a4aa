/** Reads a group's members from its records in the log, on an agent that is not its coordinator [pure]. */
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "./group-record.ts"
import { GROUP_KEY, memberKey } from "./consumer/consumer-group.ts"
import { decodeGroupEpoch, decodeMember } from "./consumer/consumer-records.ts"
import { type ConsumerMember } from "./consumer/consumer-member.ts"
import { type ConsumerHeartbeatRequest } from "./consumer/consumer-types.ts"
import { isSameList, ascending } from "./consumer/partitions.ts"
import { type HeartbeatRequest } from "./group-types.ts"
import { memoized } from "#core/model/collections/memoized.ts"

type Records = ReadonlyMap<string, Uint8Array>

/** The record of a classic group is written when a rebalance completes, so it lacks members that are still joining. */
export const hasStoredMembers = (records: Records): boolean => {
  const classic = records.get(CLASSIC_GROUP_KEY)
  if (classic !== undefined) return rosterOf(classic).memberIds.size > 0
  return records.keys().some((key) => key.startsWith(memberKey("")))
}

/** Whether a classic heartbeat comes from a member of the group's last stored generation. */
export const isStableMember = (
  records: Records,
  { memberId, generationId }: Pick<HeartbeatRequest, "memberId" | "generationId">
): boolean => {
  const classic = records.get(CLASSIC_GROUP_KEY)
  if (classic === undefined) return findStableConsumer(records, memberId, generationId)?.classic !== undefined
  const { generation, memberIds } = rosterOf(classic)
  return generation === generationId && memberIds.has(memberId)
}

/**
 * Whether a KIP-848 heartbeat comes from a stable member, and reports no change. A client reports each change only once,
 * so only the coordinator may accept such a heartbeat.
 */
export const isUnchangedConsumer = (
  records: Records,
  request: Pick<
    ConsumerHeartbeatRequest,
    "memberId" | "memberEpoch" | "subscribedTopicNames" | "subscribedTopicRegex" | "topicPartitions"
  >
): boolean => {
  const member = findStableConsumer(records, request.memberId, request.memberEpoch)
  if (member === undefined || member.classic !== undefined) return false
  const { subscribedTopicNames: names, subscribedTopicRegex: regex, topicPartitions } = request
  if (names !== null && !isSameList([...new Set(names)].toSorted(), member.topicNames)) return false
  if (regex !== null && regex !== member.topicRegex) return false
  if (topicPartitions === null) return true
  const owned = topicPartitions.filter(({ partitions }) => partitions.length > 0)
  return (
    owned.length === member.assigned.size &&
    owned.every(({ topicId, partitions }) =>
      isSameList(partitions.toSorted(ascending), member.assigned.get(topicId)?.partitions ?? [])
    )
  )
}

const findStableConsumer = (records: Records, memberId: string, epoch: number): ConsumerMember | undefined => {
  const [group, record] = [records.get(GROUP_KEY), records.get(memberKey(memberId))]
  if (group === undefined || record === undefined || decodeGroupEpoch(group) !== epoch) return undefined
  const member = decodeMember(memberId, record, undefined)
  return member.epoch === epoch && member.state === "stable" ? member : undefined
}

/** A classic record contains the whole group, so it is decoded only once for the requests of all members. */
const rosterOf = memoized((record: Uint8Array) => {
  const { generation, members } = decodeGroupSnapshot(record)
  return { generation, memberIds: new Set(members.map(({ memberId }) => memberId)) }
})
