/**
 * Handles classic protocol members in a KIP-848 group, which are consumers that have not been upgraded yet [pure].
 * Their JoinGroup, SyncGroup and Heartbeat requests do not wait for other members. There is no leader, because the
 * coordinator assigns partitions.
 *
 * A member's epoch serves as its generation. The member gets REBALANCE_IN_PROGRESS when it must revoke partitions or
 * can get more partitions. It then rejoins with the partitions that it still owns, as cooperative consumers do, and
 * fetches its assignment.
 *
 * Kafka: classicGroupJoinToConsumerGroup, classicGroupSyncToConsumerGroup, classicGroupHeartbeatToConsumerGroup.
 */
import { decodeSubscription, encodeAssignment, type Subscription } from "#core/protocol/consumer-protocol.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CONSUMER_PROTOCOL_TYPE } from "../classic-group.ts"
import { hasProtocols, protocolBytes, protocolsOf } from "../group-member.ts"
import { type GroupEvent, joinRefusal, syncRefusal } from "../group-event.ts"
import {
  type HeartbeatRequest,
  type JoinResponse,
  type JoinRequest,
  type MemberProtocol,
  type SyncResponse,
  type SyncRequest
} from "../group-types.ts"
import { type ConsumerGroup } from "./consumer-group.ts"
import {
  bumpEpoch,
  describeMember,
  isSubscribedOf,
  namesBytes,
  findLimitProblem,
  type Heartbeat,
  addMember,
  type Sender
} from "./consumer-heartbeat.ts"
import { type ClassicSide, type ConsumerMember } from "./consumer-member.ts"
import { type GroupTopics, type PartitionsOfTopic } from "./consumer-types.ts"
import { type TopicPartitions, withoutEpochs } from "./partitions.ts"
import { reconcile } from "./reconcile.ts"
import { reassignIfDue, hasOtherTopics } from "./target.ts"
import { unlessMalformed, bufferOf } from "../versioned-record.ts"
import { MEMBER_ID_FIRST_VERSION } from "../join-group.ts"

interface ClassicJoin extends Omit<Heartbeat, "request"> {
  readonly request: JoinRequest
}

/**
 * Handles JoinGroup. `isLastToChange` returns true if all members now use the classic protocol and the group may become
 * a classic group. The caller then converts the group.
 */
export const joinAsClassic = (join: ClassicJoin, isLastToChange: () => boolean): JoinResponse => {
  const { event, group, known, settings, request } = join
  const { memberId, instanceId } = request
  const refused = (errorCode: number, id = memberId): JoinResponse => joinRefusal(errorCode, id)
  if (settings.migrationPolicy === "disabled") return refused(errorCodes.INCONSISTENT_GROUP_PROTOCOL)
  if (group.members.size >= settings.maxSize && !group.members.has(memberId)) {
    return refused(errorCodes.GROUP_MAX_SIZE_REACHED)
  }
  const subscription = supports(group, request) ? findSubscription(request.protocols) : undefined
  if (subscription === undefined) return refused(errorCodes.INCONSISTENT_GROUP_PROTOCOL)
  if (memberId === "" && instanceId === null && request.version >= MEMBER_ID_FIRST_VERSION) {
    return refused(errorCodes.MEMBER_ID_REQUIRED, request.freshId)
  }
  const joining = joiningMember(group, request)
  if (typeof joining === "number") return refused(joining)
  const present = joining.member ?? joining.old
  const addedBytes = protocolBytes(request.protocols) - namesBytes(present?.topicNames ?? [])
  const problem = findLimitProblem(group, present, addedBytes)
  if (problem !== undefined) return refused(problem.errorCode)
  const member = joining.member ?? addMember(event, group, request, joining.old)
  const hasNewSubscription = updateMember(join, member, subscription)
  group.resolve(event.nowMs)
  if (hasNewSubscription) bumpEpoch(event, group, `classic member ${member.memberId} subscribes to other topics`)
  else if (hasOtherTopics(group, known)) bumpEpoch(event, group, "topics have changed")
  // If the group is about to become a classic group, make no new assignment. The classic group's leader makes it, and
  // this member rejoins to receive it.
  const isLast = isLastToChange()
  if (!isLast) reassignIfDue(group, known, settings, event.nowMs, member)
  if (!isLast || group.assignmentEpoch === group.epoch) {
    const owned = ownedBy(subscription, known.topics)
    reconcile({ group, member, owned, hasNewSubscription, isSubscribed: isSubscribedOf(known, member) })
  }
  member.joinEndsMs = Infinity
  member.revokeEndsMs = Infinity
  member.syncEndsMs = event.nowMs + request.rebalanceTimeoutMs
  renewSession(event, group, member)
  return buildJoinResponse(member)
}

const buildJoinResponse = (member: ConsumerMember): JoinResponse => ({
  ...joinRefusal(errorCodes.NONE, member.memberId),
  generationId: member.epoch,
  protocolType: CONSUMER_PROTOCOL_TYPE,
  protocolName: member.classic!.protocols[0]!.name
})

const renewSession = (event: GroupEvent, group: ConsumerGroup, member: ConsumerMember): void => {
  member.sessionEndsMs = event.nowMs + member.classic!.sessionTimeoutMs
  group.wakeBy(Math.min(member.sessionEndsMs, member.syncEndsMs, member.joinEndsMs))
}

/**
 * Whether the joining member has a protocol in common with all classic members. They need one, because the group may be
 * converted back to a classic group.
 */
const supports = (group: ConsumerGroup, { protocolType, protocols }: JoinRequest): boolean => {
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return false
  const others = [...group.members.values()].flatMap(({ classic }) => (classic === undefined ? [] : [classic]))
  return protocols.some(({ name }) => others.every((other) => other.protocols.some((known) => known.name === name)))
}

/**
 * Parses the subscription, which is the same in all of a consumer's protocols. Returns undefined if it is malformed.
 */
export const findSubscription = (protocols: ReadonlyArray<MemberProtocol>): Subscription | undefined => {
  const [first] = protocols
  return first && unlessMalformed(() => decodeSubscription(bufferOf(first.metadata)).value)
}

const joiningMember = (group: ConsumerGroup, request: JoinRequest): Sender | number => {
  if (request.instanceId === null) return { member: group.members.get(request.memberId) }
  if (request.memberId === "") return { old: group.memberOfInstance(request.instanceId) }
  const member = group.findMember(request)
  return typeof member === "number" ? member : { member }
}

const updateMember = ({ group, request }: ClassicJoin, member: ConsumerMember, subscription: Subscription): boolean => {
  const { clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs, protocols } = request
  const before = member.classic
  const isSame = before?.sessionTimeoutMs === sessionTimeoutMs && hasProtocols(before, protocols)
  const classic: ClassicSide = isSame ? before : { sessionTimeoutMs, protocols: protocolsOf(protocols) }
  const rackId = subscription.rackId === null || subscription.rackId === "" ? member.rackId : subscription.rackId
  const { serverAssignor } = member
  const details = { rackId, clientId, clientHost, rebalanceTimeoutMs, serverAssignor, classic }
  return describeMember(group, member, details, [...new Set(subscription.topics)].toSorted(), "")
}

const ownedBy = ({ ownedPartitions }: Subscription, topics: GroupTopics): ReadonlyArray<PartitionsOfTopic> =>
  ownedPartitions.flatMap(({ topic, partitions }) => {
    const known = topics.topicByName(topic)
    return known === undefined ? [] : [{ topicId: known.topicId, partitions }]
  })

/**
 * Returns the member, or an error code. If a classic request names a member that uses the KIP-848 protocol, that member
 * is treated as unknown.
 */
const classicMember = (group: ConsumerGroup, request: HeartbeatRequest): ConsumerMember | number => {
  const member = group.findMember(request)
  if (typeof member === "number") return member
  if (member.classic === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  return request.generationId === member.epoch ? member : errorCodes.ILLEGAL_GENERATION
}

const mustJoinBy = (event: GroupEvent, group: ConsumerGroup, member: ConsumerMember): void => {
  if (member.joinEndsMs !== Infinity) return
  member.joinEndsMs = event.nowMs + member.rebalanceTimeoutMs
  group.wakeBy(member.joinEndsMs)
}

export const syncAsClassic = (
  event: GroupEvent,
  group: ConsumerGroup,
  topics: GroupTopics,
  request: SyncRequest
): SyncResponse => {
  const { protocolType, protocolName } = request
  const member = classicMember(group, request)
  if (typeof member === "number") return syncRefusal(member)
  const chosen = member.classic!.protocols[0]!
  const isOther =
    (protocolType !== null && protocolType !== CONSUMER_PROTOCOL_TYPE) ||
    (protocolName !== null && protocolName !== chosen.name)
  if (isOther) return syncRefusal(errorCodes.INCONSISTENT_GROUP_PROTOCOL)
  // Make a member with an old epoch rejoin, unless it is in the `unrevoked` state. Such a member has already rejoined,
  // and needs this response to learn which partitions to revoke.
  if (group.assignmentEpoch > member.epoch && member.state !== "unrevoked") {
    mustJoinBy(event, group, member)
    return syncRefusal(errorCodes.REBALANCE_IN_PROGRESS)
  }
  member.syncEndsMs = Infinity
  renewSession(event, group, member)
  const assignment = assignmentBytes(withoutEpochs(member.assigned), topics, chosen.metadata)
  return { errorCode: errorCodes.NONE, protocolType, protocolName, assignment }
}

/** Encodes an assignment in the member's version of the consumer protocol. */
export const assignmentBytes = (assigned: TopicPartitions, topics: GroupTopics, metadata: Uint8Array): Uint8Array => {
  const assignedPartitions = [...assigned].flatMap(([topicId, partitions]) => {
    const topic = topics.topicById(topicId)
    return topic === undefined ? [] : [{ topic: topic.name, partitions }]
  })
  const version = Math.min(3, (metadata[0]! << 8) | metadata[1]!)
  return encodeAssignment(version, { assignedPartitions, userData: null })
}

export const heartbeatAsClassic = (event: GroupEvent, group: ConsumerGroup, request: HeartbeatRequest): number => {
  const member = classicMember(group, request)
  if (typeof member === "number") return member
  renewSession(event, group, member)
  const mustJoin =
    member.epoch < group.assignmentEpoch ||
    member.state === "unrevoked" ||
    (member.state === "unreleased" && !waitsForOthers(group, member))
  if (!mustJoin) return errorCodes.NONE
  mustJoinBy(event, group, member)
  return errorCodes.REBALANCE_IN_PROGRESS
}

/** Whether another member still holds a partition of this member's target assignment. */
const waitsForOthers = (group: ConsumerGroup, member: ConsumerMember): boolean =>
  member.target
    .entries()
    .some(([topicId, partitions]) => partitions.some((partition) => !group.isFreeFor(member, topicId, partition)))
