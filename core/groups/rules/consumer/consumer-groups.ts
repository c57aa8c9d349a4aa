/**
 * Handles the requests and deadlines of KIP-848 groups [pure]. `Groups` keeps these groups alongside the classic ones,
 * and converts between the types.
 *
 * Each function here is one event. It ends by calling `endConsumerEvent`, or by converting the group to the other type.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type GroupEvent, heartbeatRefusal, type Group } from "../group-event.ts"
import { type JoinRequest, type LeaveRequest, type RequestToken, type ResponseAction } from "../group-types.ts"
import { joinAsClassic } from "./classic-members.ts"
import { type ConsumerGroup } from "./consumer-group.ts"
import { heartbeat, bumpEpoch, leaveTemporarily, findKnownMember } from "./consumer-heartbeat.ts"
import { STATIC_LEAVE_EPOCH, type ConsumerMember, deadlineOf } from "./consumer-member.ts"
import { type ConsumerHeartbeatRequest } from "./consumer-types.ts"
import { downgrade, type Downgrade, mayBeClassic } from "./migration.ts"
import { type KnownTopics } from "./target.ts"
import { endConsumerEvent } from "./writes.ts"

export interface Shard {
  readonly known: KnownTopics
  /** Adds a group, and replaces any group with the same name. */
  readonly install: (group: Group) => void
}

/** Handles a join or a heartbeat. Returns false if the request was rejected, in which case the group is unchanged. */
export const heartbeatConsumer = (
  { known }: Shard,
  event: GroupEvent,
  group: ConsumerGroup,
  token: RequestToken,
  request: ConsumerHeartbeatRequest
): boolean => {
  const settings = event.settings.consumerGroup(group.groupId)
  const isFull = group.members.size >= settings.maxSize && !group.members.has(request.memberId)
  const response = isFull
    ? heartbeatRefusal(errorCodes.GROUP_MAX_SIZE_REACHED, `The group has ${settings.maxSize} members, its maximum.`)
    : heartbeat({ event, group, known, settings, request })
  const action = { kind: "consumerHeartbeatResponse", token, response } as const
  if (response.errorCode !== errorCodes.NONE) {
    event.actions.push(action)
    return false
  }
  endConsumerEvent(event, group, [action])
  return true
}

export const leaveConsumer = (
  shard: Shard,
  event: GroupEvent,
  group: ConsumerGroup,
  token: RequestToken,
  request: ConsumerHeartbeatRequest
): void => {
  const leaver = findKnownMember(group, request)
  if ("errorCode" in leaver) return event.refuseConsumer(token, leaver)
  const { memberId, memberEpoch } = request
  const response = { ...heartbeatRefusal(errorCodes.NONE, null), memberId, memberEpoch }
  const responses = [{ kind: "consumerHeartbeatResponse", token, response } as const]
  if (memberEpoch !== STATIC_LEAVE_EPOCH)
    return removeMembers(shard, event, group, [leaver], responses, `member ${memberId} left`)
  leaveTemporarily(group, leaver)
  endConsumerEvent(event, group, responses)
}

/** Removes members. This may convert the group to a classic group. */
const removeMembers = (
  shard: Shard,
  event: GroupEvent,
  group: ConsumerGroup,
  members: ReadonlyArray<ConsumerMember>,
  responses: ReadonlyArray<ResponseAction>,
  reason: string
): void => {
  const becomesClassic = canBeClassic(event, group, new Set(members))
  for (const member of members) group.remove(member)
  const { epoch: generation } = group
  if (becomesClassic) return makeClassic(shard, event, group, { generation, responses, lacksMember: true })
  if (members.length > 0) bumpEpoch(event, group, reason)
  endConsumerEvent(event, group, responses)
}

const canBeClassic = (event: GroupEvent, group: ConsumerGroup, leaving: ReadonlySet<ConsumerMember>): boolean =>
  mayBeClassic(group, leaving, event.settings.consumerGroup(group.groupId), event.settings.maxSize)

const makeClassic = (shard: Shard, event: GroupEvent, group: ConsumerGroup, how: Downgrade): void => {
  const classic = downgrade(event, group, shard.known.topics, how)
  shard.install(classic)
  event.schedule(classic)
}

export const joinConsumer = (
  shard: Shard,
  event: GroupEvent,
  group: ConsumerGroup,
  token: RequestToken,
  request: JoinRequest
): void => {
  const { known } = shard
  const settings = event.settings.consumerGroup(group.groupId)
  // Use the generation from before this join. If the group is converted, the new classic group increments the
  // generation itself.
  const generation = group.epoch
  const isLastToChange = (): boolean => canBeClassic(event, group, new Set())
  const response = joinAsClassic({ event, group, known, settings, request }, isLastToChange)
  if (response.errorCode !== errorCodes.NONE) return event.join(token, response)
  const responses = [{ kind: "joinResponse", token, response } as const]
  if (isLastToChange()) makeClassic(shard, event, group, { generation, responses, lacksMember: false })
  else endConsumerEvent(event, group, responses)
}

/** Handles LeaveGroup, which classic members send for themselves, and an administrator may send for any member. */
export const leaveClassic = (
  shard: Shard,
  event: GroupEvent,
  group: ConsumerGroup,
  token: RequestToken,
  request: LeaveRequest
): void => {
  const leavers = new Set<ConsumerMember>()
  const members = request.members.map((leaving) => {
    const leaver = group.findLeaver(leaving)
    if (typeof leaver !== "number") leavers.add(leaver)
    const { memberId, instanceId } = leaving
    return { memberId, instanceId, errorCode: typeof leaver === "number" ? leaver : errorCodes.NONE }
  })
  const responses = [{ kind: "leaveResponse", token, response: { errorCode: errorCodes.NONE, members } } as const]
  if (leavers.size === 0) endConsumerEvent(event, group, responses)
  else removeMembers(shard, event, group, [...leavers], responses, `${leavers.size} members left`)
}

/**
 * Removes members that missed a deadline, continues to match regular expressions against topic names, and retries a
 * failed write.
 */
export const wakeConsumer = (shard: Shard, event: GroupEvent, group: ConsumerGroup): void => {
  const { nowMs } = event
  if (group.writeAgainMs <= nowMs) group.writeAgainMs = Infinity
  const late = [...group.members.values()].filter((member) => deadlineOf(member) <= nowMs)
  group.wakeMs = Infinity
  group.scheduledMs = Infinity
  group.resolve(nowMs)
  if (late.length > 0) {
    const names = late.map(({ memberId }) => memberId).join(", ")
    removeMembers(shard, event, group, late, [], `members ${names} timed out`)
  }
  if (group.isDead) return
  group.wakeBy(group.nextDeadlineMs())
  endConsumerEvent(event, group)
}
