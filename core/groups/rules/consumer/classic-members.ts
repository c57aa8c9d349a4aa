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
import { type Uuid } from "#core/model/uuid.ts"
import { decodeSubscription, encodeAssignment, type Subscription } from "#core/protocol/consumer-protocol.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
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
import { type ConsumerGroup, memberKey, targetKey } from "./consumer-group.ts"
import {
  bumpEpoch,
  describeMember,
  isSubscribedOf,
  namesBytes,
  replaceMember,
  findLimitProblem,
  type Heartbeat
} from "./consumer-heartbeat.ts"
import { type ClassicSide, type ConsumerMember, newConsumer } from "./consumer-member.ts"
import { type GroupTopics, type PartitionsOfTopic } from "./consumer-types.ts"
import { type TopicPartitions } from "./partitions.ts"
import { reconcile } from "./reconcile.ts"
import { reassignIfDue, hasOtherTopics } from "./target.ts"

const MEMBER_ID_FIRST_VERSION = 4

interface ClassicJoin extends Omit<Heartbeat, "request"> {
  readonly request: JoinRequest
}

/**
 * The joining member, or an error code. `old` is the member with the same instance id, which the joining member
 * replaces.
 */
type Joining = { readonly member: ConsumerMember | undefined; readonly old: ConsumerMember | undefined } | number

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
  const problem = findLimitProblem(group, join.usage, present, addedBytes)
  if (problem !== undefined) return refused(problem.errorCode)
  const member = joining.member ?? addMember(join, joining.old)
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
  if (first === undefined) return undefined
  const { buffer, byteOffset, byteLength } = first.metadata
  try {
    return decodeSubscription(Buffer.from(buffer, byteOffset, byteLength)).value
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

const joiningMember = (group: ConsumerGroup, { memberId, instanceId }: JoinRequest): Joining => {
  if (instanceId === null) return { member: group.members.get(memberId), old: undefined }
  const old = group.memberOfInstance(instanceId)
  if (memberId === "") return { member: undefined, old }
  if (old === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  return old.memberId === memberId ? { member: old, old: undefined } : errorCodes.FENCED_INSTANCE_ID
}

const addMember = ({ event, group, request }: ClassicJoin, old: ConsumerMember | undefined): ConsumerMember => {
  const { instanceId } = request
  const memberId = request.memberId === "" ? request.freshId : request.memberId
  if (old !== undefined) return replaceMember(event, group, old, { memberId, instanceId })
  const member = newConsumer(memberId, instanceId)
  group.add(member)
  group.dirty.add(memberKey(memberId)).add(targetKey(memberId))
  return member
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
const classicMember = (
  group: ConsumerGroup,
  { memberId, instanceId, generationId }: HeartbeatRequest
): ConsumerMember | number => {
  const member = instanceId === null ? group.members.get(memberId) : group.memberOfInstance(instanceId)
  if (member === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  if (member.memberId !== memberId) return errorCodes.FENCED_INSTANCE_ID
  if (member.classic === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  return generationId === member.epoch ? member : errorCodes.ILLEGAL_GENERATION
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
  const partitions = new Map(Array.from(member.assigned, ([topicId, held]) => [topicId, held.partitions]))
  const assignment = assignmentBytes(partitions, topics, chosen)
  return { errorCode: errorCodes.NONE, protocolType, protocolName, assignment }
}

/** Encodes an assignment in the member's version of the consumer protocol. */
export const assignmentBytes = (
  partitions: TopicPartitions,
  topics: GroupTopics,
  { metadata }: MemberProtocol
): Uint8Array => {
  const assignedPartitions: Array<{ readonly topic: string; readonly partitions: ReadonlyArray<number> }> = []
  for (const [topicId, list] of partitions) {
    const topic = topics.topicById(topicId as Uuid)
    if (topic !== undefined) assignedPartitions.push({ topic: topic.name, partitions: list })
  }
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
const waitsForOthers = (group: ConsumerGroup, member: ConsumerMember): boolean => {
  for (const [topicId, partitions] of member.target) {
    for (const partition of partitions) {
      const holder = group.holderOf(topicId, partition)
      if (holder !== undefined && holder !== member) return true
    }
  }
  return false
}
