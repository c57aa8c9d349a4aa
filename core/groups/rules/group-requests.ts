/**
 * Handles SyncGroup, Heartbeat and LeaveGroup for an existing classic group [pure].
 *
 * Kafka: classicGroupSyncToClassicGroup, classicGroupHeartbeatToClassicGroup, classicGroupLeaveToClassicGroup.
 */
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClassicGroup } from "./classic-group.ts"
import { type GroupEvent, type Confirmation } from "./group-event.ts"
import {
  type HeartbeatRequest,
  type LeaveRequest,
  type RequestToken,
  type SyncRequest,
  type MemberName
} from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { rebalanceOrCompleteJoin, removeMember, resetAssignments } from "./rebalance.ts"
import { NO_BYTES } from "./group-member.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

/** Whether a requested protocol type or name differs from the group's. Null means unknown, and matches any value. */
const differs = (requested: string | null, known: string | null): boolean =>
  requested !== null && known !== null && requested !== known

export const syncGroup = (event: GroupEvent, group: ClassicGroup, token: RequestToken, request: SyncRequest): void => {
  const member = group.findCurrentMember(request)
  if (typeof member === "number") return event.sync(token, { errorCode: member })
  const isOther = differs(request.protocolType, group.protocolType) || differs(request.protocolName, group.protocol)
  if (isOther) return event.sync(token, { errorCode: errorCodes.INCONSISTENT_GROUP_PROTOCOL })
  if (group.state === "PreparingRebalance") return event.sync(token, { errorCode: errorCodes.REBALANCE_IN_PROGRESS })
  group.pendingSync.delete(member.memberId)
  if (group.pendingSync.size === 0) group.syncEndsMs = Infinity
  if (group.state === "Stable") {
    const { protocolType, protocol: protocolName } = group
    return event.sync(token, { protocolType, protocolName, assignment: member.assignment })
  }
  const isBeingWritten = group.isLeader(member.memberId) && member.syncToken !== undefined
  event.waitForSync(member, token)
  // If the leader repeats its SyncGroup, the second request waits for the log entry of the first. If each wrote an
  // entry, it would be unclear which assignment applies.
  if (group.isLeader(member.memberId) && !isBeingWritten) writeAssignments(event, group, request)
}

/**
 * Writes the leader's assignments. Members get them when the entry is confirmed, and a member that the leader omitted
 * gets an empty assignment.
 */
const writeAssignments = (event: GroupEvent, group: ClassicGroup, request: SyncRequest): void => {
  const { usage, generation } = group
  const given = request.assignments.filter(({ memberId }) => group.members.has(memberId))
  const bytes = sumOf(given, ({ assignment }) => assignment.length)
  if (group.bytes + bytes > limits.groupBytesMax) {
    // Kafka returns this code for a record that is too large.
    return failAssignments(event, group, errorCodes.UNKNOWN_SERVER_ERROR)
  }
  if (usage.bytes + bytes > groupLimits.groupsBytesMax || group.unconfirmed >= groupLimits.groupEntriesUnconfirmed) {
    return failAssignments(event, group, errorCodes.COORDINATOR_NOT_AVAILABLE)
  }
  const assignments = new Map(given.map(({ memberId, assignment }) => [memberId, new Uint8Array(assignment)]))
  usage.bytes += bytes
  event.persist(group, group.snapshot(assignments), { kind: "assigned", generation, assignments, bytes })
}

const failAssignments = (event: GroupEvent, group: ClassicGroup, errorCode: number): void => {
  resetAssignments(event, group, errorCode)
  rebalanceOrCompleteJoin(event, group, `error ${errorCode} when storing group assignment during SyncGroup`)
}

/** Hands out the assignments, unless another generation has started meanwhile. */
export const assignedConfirmed = (
  event: GroupEvent,
  group: ClassicGroup,
  assigned: Extract<Confirmation, { kind: "assigned" }>,
  errorCode: number
): void => {
  if (group.state !== "CompletingRebalance" || group.generation !== assigned.generation) return
  if (errorCode !== errorCodes.NONE) return failAssignments(event, group, errorCode)
  const { protocolType, protocol: protocolName } = group
  for (const member of group.members.values()) {
    const assignment = assigned.assignments.get(member.memberId) ?? NO_BYTES
    group.setAssignment(member, assignment)
    if (event.endSync(member, { protocolType, protocolName, assignment })) event.renewSession(group, member)
  }
  group.transitionTo("Stable")
}

/** A heartbeat renews the session even if the response is REBALANCE_IN_PROGRESS. */
export const handleHeartbeat = (event: GroupEvent, group: ClassicGroup, request: HeartbeatRequest): number => {
  const member = group.findCurrentMember(request)
  if (typeof member === "number") return member
  event.renewSession(group, member)
  return group.state === "PreparingRebalance" ? errorCodes.REBALANCE_IN_PROGRESS : errorCodes.NONE
}

const leave = (event: GroupEvent, group: ClassicGroup, leaving: MemberName): number => {
  if (group.pendingMembers.has(leaving.memberId)) {
    group.removePending(leaving.memberId)
    return errorCodes.NONE
  }
  const member = group.findLeaver(leaving)
  if (typeof member === "number") return member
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
  const members = request.members.map((leaving) => {
    const { memberId, instanceId } = leaving
    return { memberId, instanceId, errorCode: leave(event, group, leaving) }
  })
  const response = { errorCode: errorCodes.NONE, members }
  const left = members.filter(({ errorCode }) => errorCode === errorCodes.NONE)
  if (left.length > 0 && group.state !== "Empty") {
    const reason = request.members[0]?.reason?.slice(0, groupLimits.groupReasonLengthMax) ?? "not provided"
    rebalanceOrCompleteJoin(event, group, `${left.length} members left; client reason: ${reason}`)
    if (event.emptied !== undefined)
      return void event.emptied.responses.push({ kind: "leaveResponse", token, response })
    if (group.writeAgainMs !== Infinity) {
      return event.leave(token, { errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE, members: [] })
    }
  }
  event.leave(token, response)
}
