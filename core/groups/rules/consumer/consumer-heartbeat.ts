/**
 * Handles ConsumerGroupHeartbeat, with which members join, update their subscription, leave and receive their
 * assignment [pure].
 *
 * Each heartbeat finds the member, updates it from the request, computes a new target assignment if one is due, and
 * moves the member towards its target. All checks run first, so a rejected request changes nothing.
 *
 * Kafka: GroupMetadataManager.consumerGroupHeartbeat, consumerGroupLeave and what they call.
 */
import { groupLimits } from "#core/groups/rules/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type GroupEvent, heartbeatRefusal } from "../group-event.ts"
import { type ConsumerGroup, GROUP_KEY, memberKey } from "./consumer-group.ts"
import { STATIC_LEAVE_EPOCH, type ConsumerMember, LEAVE_EPOCH, newConsumer } from "./consumer-member.ts"
import {
  type ConsumerGroupSettings,
  type ConsumerHeartbeatResponse,
  type ConsumerHeartbeatRequest,
  type PartitionsOfTopic
} from "./consumer-types.ts"
import { type HeldPartitions, isSameList, withoutEpochs, heldSince } from "./partitions.ts"
import { reconcile } from "./reconcile.ts"
import { reassignIfDue, hasOtherTopics, type KnownTopics, hasChangedPermissions } from "./target.ts"
import { type Problem } from "../base-group.ts"
import { type MemberName } from "../group-types.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export interface Heartbeat {
  readonly event: GroupEvent
  readonly group: ConsumerGroup
  readonly known: KnownTopics
  readonly settings: ConsumerGroupSettings
  readonly request: ConsumerHeartbeatRequest
}

const MEMBER_MAKES_ID_VERSION = 1

const invalid = (message: string): Problem => ({ errorCode: errorCodes.INVALID_REQUEST, message })

/** Validates the request on its own, without looking at the group. */
export const formProblem = (
  request: ConsumerHeartbeatRequest,
  settings: ConsumerGroupSettings
): Problem | undefined => {
  const { version, memberId, memberEpoch, instanceId, serverAssignor } = request
  const needsId = version >= MEMBER_MAKES_ID_VERSION || memberEpoch > 0 || memberEpoch === LEAVE_EPOCH
  if (needsId && memberId.trim() === "") return invalid("MemberId can't be empty.")
  if (request.groupId.trim() === "") return invalid("GroupId can't be empty.")
  if (instanceId?.trim() === "") return invalid("InstanceId can't be empty.")
  if (request.rackId?.trim() === "") return invalid("RackId can't be empty.")
  if (memberEpoch === 0) {
    if (request.rebalanceTimeoutMs === -1) return invalid("RebalanceTimeoutMs must be provided in first request.")
    if (request.topicPartitions?.length !== 0) return invalid("TopicPartitions must be empty when (re-)joining.")
    if (request.subscribedTopicNames === null && request.subscribedTopicRegex === null) {
      return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
    }
  }
  if (memberEpoch === STATIC_LEAVE_EPOCH && instanceId === null) return invalid("InstanceId can't be null.")
  if (memberEpoch < STATIC_LEAVE_EPOCH) return invalid("MemberEpoch is invalid.")
  if (serverAssignor !== null && !settings.assignors.some((name) => name === serverAssignor)) {
    const message = `ServerAssignor ${serverAssignor} is not supported: use one of ${settings.assignors.join(", ")}.`
    return { errorCode: errorCodes.UNSUPPORTED_ASSIGNOR, message }
  }
  return namesBytes(request.subscribedTopicNames ?? []) > groupLimits.groupSubscriptionBytesMax
    ? invalid(`The subscription takes more than ${groupLimits.groupSubscriptionBytesMax} bytes.`)
    : undefined
}

export const namesBytes = (names: ReadonlyArray<string>): number => sumOf(names, (name) => 2 * name.length + 2)

/** `bytes` is how much the request would increase the member's memory use. */
export const findLimitProblem = (
  group: ConsumerGroup,
  member: ConsumerMember | undefined,
  bytes: number
): Problem | undefined =>
  group.limitProblem(member === undefined, bytes + (member === undefined ? groupLimits.groupMemberBytes : 0))

const unknownMember = (who: string): Problem => ({
  errorCode: errorCodes.UNKNOWN_MEMBER_ID,
  message: `${who} is not a member of the group.`
})

/** The member that sent a request. For a new member, `member` is undefined, and `old` is the one that it replaces, if any. */
export interface Sender {
  readonly member?: ConsumerMember | undefined
  readonly old?: ConsumerMember | undefined
}

const findSender = (group: ConsumerGroup, request: ConsumerHeartbeatRequest): Sender | Problem => {
  const { memberId, memberEpoch, instanceId, topicPartitions } = request
  if (memberEpoch !== 0) {
    const member = findKnownMember(group, request)
    return "errorCode" in member ? member : (epochProblem(member, memberEpoch, topicPartitions) ?? { member })
  }
  if (instanceId === null) return { member: group.members.get(memberId) }
  const old = group.memberOfInstance(instanceId)
  // No member has this instance id. If a member with the request's member id exists, it was a dynamic member until now,
  // and the static member replaces it.
  if (old === undefined) return { old: group.members.get(memberId) }
  if (old.classic !== undefined || old.epoch === STATIC_LEAVE_EPOCH) return idProblem(group, old, memberId) ?? { old }
  const message = `Instance id ${instanceId} is still in use by member ${old.memberId}.`
  return { errorCode: errorCodes.UNRELEASED_INSTANCE_ID, message }
}

/** Works like `group.findMember`, but its errors have messages. */
export const findKnownMember = (
  group: ConsumerGroup,
  { memberId, instanceId }: MemberName
): ConsumerMember | Problem => {
  if (instanceId === null) return group.members.get(memberId) ?? unknownMember(`Member ${memberId}`)
  const member = group.memberOfInstance(instanceId)
  if (member === undefined) return unknownMember(`Instance ${instanceId}`)
  if (member.memberId === memberId) return member
  const message = `Member ${memberId} was fenced by member ${member.memberId} of the same instance id.`
  return { errorCode: errorCodes.FENCED_INSTANCE_ID, message }
}

/**
 * Rejects a member id that another member already has, which can happen because clients choose their ids. Kafka would
 * merge the two members. Meridian returns FENCED_INSTANCE_ID to the new member, as it does whenever a member id does
 * not belong to the instance id. Clients treat that error as fatal, which is right because a retry with the same member
 * id would fail again.
 */
const idProblem = (group: ConsumerGroup, old: ConsumerMember, memberId: string): Problem | undefined => {
  const holder = group.members.get(memberId)
  if (holder === undefined || holder === old) return undefined
  const message = `Member id ${memberId} belongs to another member, not to instance id ${old.instanceId}.`
  return { errorCode: errorCodes.FENCED_INSTANCE_ID, message }
}

/**
 * Validates the member's epoch. A member may send its previous epoch, because the last response may have been lost. In
 * that case, all partitions that it reports as owned must still be assigned to it.
 */
const epochProblem = (
  member: ConsumerMember,
  epoch: number,
  owned: ReadonlyArray<PartitionsOfTopic> | null
): Problem | undefined => {
  if (epoch === member.epoch) return undefined
  if (epoch < member.epoch && epoch === member.previousEpoch && isWithin(owned, member.assigned)) return undefined
  const message = `The member's epoch is ${member.epoch}, not ${epoch}: it must give up its partitions and rejoin.`
  return { errorCode: errorCodes.FENCED_MEMBER_EPOCH, message }
}

const isWithin = (owned: ReadonlyArray<PartitionsOfTopic> | null, assigned: HeldPartitions): boolean =>
  owned !== null &&
  owned.every(({ topicId, partitions }) => {
    const held = assigned.get(topicId)
    return held !== undefined && partitions.every((partition) => held.partitions.includes(partition))
  })

const regexProblem = ({ known, request }: Heartbeat, member: ConsumerMember | undefined): Problem | undefined => {
  const regex = request.subscribedTopicRegex
  if (regex === null || regex === "" || regex === member?.topicRegex) return undefined
  const problem = known.patterns.problemOf(regex)
  if (problem !== undefined) {
    const message = `SubscribedTopicRegex \`${regex.slice(0, groupLimits.groupReasonLengthMax)}\` is not valid: ${problem}.`
    return { errorCode: errorCodes.INVALID_REGULAR_EXPRESSION, message }
  }
  if (known.patterns.hasSpaceFor(regex)) return undefined
  const message = `Groups use more than ${groupLimits.groupPatternsMax} regular expressions.`
  return { errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE, message }
}

/** Returns how many bytes the request adds to the member's topic names and other strings. */
const addedBytes = (request: ConsumerHeartbeatRequest, member: ConsumerMember | undefined): number => {
  const names = request.subscribedTopicNames
  const after = [request.rackId, request.clientId, request.clientHost, request.subscribedTopicRegex]
  const before = [member?.rackId, member?.clientId, member?.clientHost, member?.topicRegex]
  let bytes = names === null ? 0 : namesBytes(names) - namesBytes(member?.topicNames ?? [])
  for (const [index, text] of after.entries()) {
    if (text !== null) bytes += 2 * (text.length - (before[index]?.length ?? 0))
  }
  return bytes
}

/** Handles the heartbeat of a joining or existing member. */
export const heartbeat = (context: Heartbeat): ConsumerHeartbeatResponse => {
  const { event, group, known, settings, request } = context
  const found = findSender(group, request)
  if ("errorCode" in found) return heartbeatRefusal(found.errorCode, found.message)
  const present = found.member ?? found.old
  const problem = regexProblem(context, found.member) ?? findLimitProblem(group, present, addedBytes(request, present))
  if (problem !== undefined) return heartbeatRefusal(problem.errorCode, problem.message)
  const before = found.member?.assigned
  const member = found.member ?? addMember(event, group, request, found.old)
  const hasNewSubscription = updateMember(context, member)
  member.topicFilter = request.topicFilter
  group.resolve(event.nowMs)
  if (hasNewSubscription) bumpEpoch(event, group, `member ${member.memberId} subscribes to other topics`)
  else if (hasChangedPermissions(group, known, member))
    bumpEpoch(event, group, `member ${member.memberId} may see other topics`)
  else if (hasOtherTopics(group, known)) bumpEpoch(event, group, "topics have changed")
  reassignIfDue(group, known, settings, event.nowMs, member)
  const owned = request.topicPartitions
  if (reconcile({ group, member, owned, hasNewSubscription, isSubscribed: isSubscribedOf(known, member) })) {
    // The member must revoke its partitions within its rebalance timeout.
    member.revokeEndsMs = member.state === "unrevoked" ? event.nowMs + member.rebalanceTimeoutMs : Infinity
    group.wakeBy(member.revokeEndsMs)
  }
  member.sessionEndsMs = event.nowMs + settings.sessionTimeoutMs
  group.wakeBy(member.sessionEndsMs)
  const isFull =
    request.rebalanceTimeoutMs !== -1 &&
    (request.subscribedTopicNames !== null || request.subscribedTopicRegex !== null) &&
    request.topicPartitions !== null
  return {
    errorCode: errorCodes.NONE,
    errorMessage: null,
    memberId: member.memberId,
    memberEpoch: member.epoch,
    heartbeatIntervalMs: settings.heartbeatIntervalMs,
    assignment: request.memberEpoch === 0 || isFull || before !== member.assigned ? assignmentOf(member) : null
  }
}

const assignmentOf = ({ assigned }: ConsumerMember): ConsumerHeartbeatResponse["assignment"] => ({
  topicPartitions: Array.from(assigned, ([topicId, { partitions }]) => ({ topicId, partitions }))
})

/** Adds a member. If the new member replaces a member with the same instance id, it inherits the old member's state. */
export const addMember = (
  event: GroupEvent,
  group: ConsumerGroup,
  request: MemberName & { readonly freshId: string },
  old: ConsumerMember | undefined
): ConsumerMember => {
  const { instanceId } = request
  const memberId = request.memberId === "" ? request.freshId : request.memberId
  const fresh = {
    memberId,
    instanceId,
    epoch: 0,
    previousEpoch: 0,
    bytes: 0,
    joinEndsMs: Infinity,
    syncEndsMs: Infinity
  }
  const member = old === undefined ? newConsumer(memberId, instanceId) : { ...old, ...fresh }
  if (old !== undefined) group.remove(old)
  group.add(member)
  group.markDirty(member)
  if (old !== undefined) event.rebalancing(group, `member ${memberId} takes the place of ${old.memberId}`)
  return member
}

/** Updates the member from the request. Returns whether its subscription has changed. */
const updateMember = ({ group, request }: Heartbeat, member: ConsumerMember): boolean => {
  const names = request.subscribedTopicNames
  const details = {
    rackId: request.rackId ?? member.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs === -1 ? member.rebalanceTimeoutMs : request.rebalanceTimeoutMs,
    serverAssignor: request.serverAssignor ?? member.serverAssignor,
    classic: undefined
  }
  const topicNames = names === null ? member.topicNames : [...new Set(names)].toSorted()
  return describeMember(group, member, details, topicNames, request.subscribedTopicRegex ?? member.topicRegex)
}

type ConsumerDetails = Pick<
  ConsumerMember,
  "rackId" | "clientId" | "clientHost" | "rebalanceTimeoutMs" | "serverAssignor" | "classic"
>

/** Updates a member of either protocol. Returns whether its subscription has changed. */
export const describeMember = (
  group: ConsumerGroup,
  member: ConsumerMember,
  details: ConsumerDetails,
  topicNames: ReadonlyArray<string>,
  topicRegex: string
): boolean => {
  const hasNewSubscription = !isSameList(member.topicNames, topicNames) || member.topicRegex !== topicRegex
  const isSame =
    !hasNewSubscription &&
    member.rackId === details.rackId &&
    member.clientId === details.clientId &&
    member.clientHost === details.clientHost &&
    member.rebalanceTimeoutMs === details.rebalanceTimeoutMs &&
    member.serverAssignor === details.serverAssignor &&
    member.classic === details.classic
  if (isSame) return false
  Object.assign(member, details)
  if (hasNewSubscription) group.subscribe(member, topicNames, topicRegex)
  else group.recount(member)
  group.dirty.add(memberKey(member.memberId))
  return hasNewSubscription
}

export const bumpEpoch = (event: GroupEvent, group: ConsumerGroup, reason: string): void => {
  group.epoch += 1
  group.dirty.add(GROUP_KEY)
  event.rebalancing(group, reason)
}

/**
 * Returns a predicate that tests whether the member subscribes to a topic. Until the member's regular expression has
 * been matched against all topic names, the predicate is true for every topic, so that the member loses no partitions
 * in the meantime.
 */
export const isSubscribedOf =
  ({ topics, patterns }: KnownTopics, { topicNames, topicRegex }: ConsumerMember) =>
  (topicId: Uuid): boolean => {
    const topic = topics.topicById(topicId)
    if (topic === undefined) return false
    if (topicNames.includes(topic.name)) return true
    const pattern = patterns.get(topicRegex)
    return pattern !== undefined && (!pattern.isResolved || pattern.topics.has(topic.name))
  }

/**
 * A static member that leaves temporarily keeps its partitions until its session expires, except the partitions that it
 * was revoking.
 */
export const leaveTemporarily = (group: ConsumerGroup, member: ConsumerMember): void => {
  member.epoch = STATIC_LEAVE_EPOCH
  member.revokeEndsMs = Infinity
  group.setHeld(member, heldSince(withoutEpochs(member.assigned), 0), new Map())
  group.dirty.add(memberKey(member.memberId))
}
