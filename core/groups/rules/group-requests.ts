/**
 * Handles SyncGroup, Heartbeat and LeaveGroup for an existing classic group [pure].
 *
 * Kafka: classicGroupSyncToClassicGroup, classicGroupHeartbeatToClassicGroup, classicGroupLeaveToClassicGroup.
 */
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClassicGroup, type GroupsUsage } from "./classic-group.ts"
import { type GroupEvent, type Confirmation } from "./group-event.ts"
import {
  type HeartbeatRequest,
  type LeaveRequest,
  type LeavingMember,
  type LeftMember,
  type RequestToken,
  type SyncRequest
} from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { giveAssignments, noteSynced, rebalanceOrCompleteJoin, removeMember, resetAssignments } from "./rebalance.ts"

/** Whether a requested protocol type or name differs from the group's. Null means unknown, and matches any value. */
const differs = (requested: string | null, known: string | null): boolean =>
  requested !== null && known !== null && requested !== known

const syncProblem = (group: ClassicGroup, request: SyncRequest): number => {
  const problem = group.memberProblem(request.memberId, request.instanceId)
  if (problem !== errorCodes.NONE) return problem
  if (request.generationId !== group.generation) return errorCodes.ILLEGAL_GENERATION
  const isOther = differs(request.protocolType, group.protocolType) || differs(request.protocolName, group.protocol)
  if (isOther) return errorCodes.INCONSISTENT_GROUP_PROTOCOL
  return group.state === "PreparingRebalance" ? errorCodes.REBALANCE_IN_PROGRESS : errorCodes.NONE
}

export const syncGroup = (
  event: GroupEvent,
  group: ClassicGroup,
  usage: GroupsUsage,
  token: RequestToken,
  request: SyncRequest
): void => {
  const errorCode = group.state === "Empty" ? errorCodes.UNKNOWN_MEMBER_ID : syncProblem(group, request)
  if (errorCode !== errorCodes.NONE) return event.sync(token, { errorCode })
  const member = group.members.get(request.memberId)!
  noteSynced(group, member.memberId)
  if (group.state === "Stable") {
    const { protocolType, protocol: protocolName } = group
    return event.sync(token, { protocolType, protocolName, assignment: member.assignment })
  }
  const isBeingWritten = group.isLeader(member.memberId) && member.syncToken !== undefined
  event.waitForSync(member, token)
  // If the leader repeats its SyncGroup, the second request waits for the log entry of the first. If each wrote an
  // entry, it would be unclear which assignment applies.
  if (group.isLeader(member.memberId) && !isBeingWritten) writeAssignments(event, group, usage, request)
}

/**
 * Writes the leader's assignments. Members get them when the entry is confirmed, and a member that the leader omitted
 * gets an empty assignment.
 */
const writeAssignments = (event: GroupEvent, group: ClassicGroup, usage: GroupsUsage, request: SyncRequest): void => {
  let bytes = 0
  for (const { memberId, assignment } of request.assignments) {
    if (group.members.has(memberId)) bytes += assignment.length
  }
  if (group.bytes + bytes > limits.groupBytesMax) {
    // Kafka returns this code for a record that is too large.
    return failAssignments(event, group, errorCodes.UNKNOWN_SERVER_ERROR)
  }
  if (usage.bytes + bytes > groupLimits.groupsBytesMax || group.unconfirmed >= groupLimits.groupEntriesUnconfirmed) {
    return failAssignments(event, group, errorCodes.COORDINATOR_NOT_AVAILABLE)
  }
  const assignments = new Map<string, Uint8Array>()
  for (const { memberId, assignment } of request.assignments) {
    if (group.members.has(memberId)) assignments.set(memberId, new Uint8Array(assignment))
  }
  usage.bytes += bytes
  const { generation } = group
  event.persist(group, group.snapshot(assignments), { kind: "assigned", generation, assignments, bytes })
}

const failAssignments = (event: GroupEvent, group: ClassicGroup, errorCode: number): void => {
  resetAssignments(event, group, errorCode)
  rebalanceOrCompleteJoin(event, group, `error ${errorCode} when storing group assignment during SyncGroup`)
}

type Assigned = Extract<Confirmation, { kind: "assigned" }>

/** Hands out the assignments, unless another generation has started meanwhile. */
export const assignedConfirmed = (
  event: GroupEvent,
  group: ClassicGroup,
  assigned: Assigned,
  errorCode: number
): void => {
  if (group.state !== "CompletingRebalance" || group.generation !== assigned.generation) return
  if (errorCode !== errorCodes.NONE) return failAssignments(event, group, errorCode)
  giveAssignments(event, group, assigned.assignments)
  group.transitionTo("Stable")
}

/** A heartbeat renews the session even if the response is REBALANCE_IN_PROGRESS. */
export const handleHeartbeat = (event: GroupEvent, group: ClassicGroup, request: HeartbeatRequest): number => {
  const problem = group.memberProblem(request.memberId, request.instanceId)
  if (problem !== errorCodes.NONE) return problem
  if (request.generationId !== group.generation) return errorCodes.ILLEGAL_GENERATION
  event.renewSession(group, group.members.get(request.memberId)!)
  return group.state === "PreparingRebalance" ? errorCodes.REBALANCE_IN_PROGRESS : errorCodes.NONE
}

const leave = (event: GroupEvent, group: ClassicGroup, leaving: LeavingMember): number => {
  const { memberId, instanceId } = leaving
  if (memberId !== "" && group.pendingMembers.has(memberId)) {
    group.removePending(memberId)
    return errorCodes.NONE
  }
  const id = memberId === "" && instanceId !== null ? (group.memberOfInstance(instanceId) ?? "") : memberId
  const problem = memberId === "" ? errorCodes.NONE : group.memberProblem(memberId, instanceId)
  if (problem !== errorCodes.NONE) return problem
  const member = group.members.get(id)
  if (member === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  removeMember(event, group, member)
  return errorCodes.NONE
}

/** When the last member leaves, the response waits for the entry that records the empty group. */
export const leaveGroup = (
  event: GroupEvent,
  group: ClassicGroup,
  token: RequestToken,
  request: LeaveRequest
): void => {
  const members: Array<LeftMember> = []
  for (const leaving of request.members) {
    const { memberId, instanceId } = leaving
    members.push({ memberId, instanceId, errorCode: leave(event, group, leaving) })
  }
  const response = { errorCode: errorCodes.NONE, members }
  const left = members.filter(({ errorCode }) => errorCode === errorCodes.NONE)
  if (left.length > 0 && group.state !== "Empty") {
    const reason = request.members[0]?.reason?.slice(0, groupLimits.groupReasonLengthMax) ?? "not provided"
    rebalanceOrCompleteJoin(event, group, `${left.length} members left; client reason: ${reason}`)
    if (event.emptied !== undefined) {
      event.emptied.leave = { token, response }
      return
    }
    if (group.writeAgainMs !== Infinity) {
      return event.leave(token, { errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE, members: [] })
    }
  }
  event.leave(token, response)
}
