/**
 * Handles JoinGroup [pure]. The cases are new members, members that were issued an id first (KIP-394), members that
 * rejoin, and static members that rejoin under a new id (KIP-345, KIP-814).
 *
 * `Groups` has already validated the request, and the group exists. Kafka: classicGroupJoinToClassicGroup and what it
 * calls.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClassicGroup } from "./classic-group.ts"
import { type GroupMember, hasProtocols, identityBytes, newMember, protocolBytes, protocolsOf } from "./group-member.ts"
import { type GroupEvent, joinOfGeneration, type Confirmation } from "./group-event.ts"
import { type JoinRequest, type RequestToken } from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { maybeCompleteJoin, prepareRebalance, rebalanceOrCompleteJoin, removeMember } from "./rebalance.ts"
import { type Problem } from "./base-group.ts"

export const MEMBER_ID_FIRST_VERSION = 4
const SKIP_ASSIGNMENT_VERSION = 9

interface Join {
  readonly event: GroupEvent
  readonly group: ClassicGroup
  readonly token: RequestToken
  readonly request: JoinRequest
}

export const joinGroup = (join: Join): void => {
  const { event, group, token, request } = join
  const { memberId } = request
  if (!isAccepted(join)) {
    const member = group.members.get(memberId)
    if (member !== undefined) removeMember(event, group, member)
    else group.removePending(memberId)
    return event.refuseJoin(token, errorCodes.GROUP_MAX_SIZE_REACHED, "")
  }
  if (!group.supports(request.protocolType, request.protocols)) {
    return event.refuseJoin(token, errorCodes.INCONSISTENT_GROUP_PROTOCOL, memberId)
  }
  const problem = findLimitProblem(join)
  if (problem !== undefined) return event.refuseJoin(token, problem.errorCode, memberId)
  if (memberId === "") joinAsNewMember(join)
  else joinKnown(join)
}

/**
 * Whether the group has room for the joining member. During the join phase, only members with a waiting JoinGroup count
 * towards the maximum size. So if a group is over the maximum, the members that rejoin last are removed. Kafka:
 * acceptJoiningMember.
 */
const isAccepted = ({ event, group, request }: Join): boolean => {
  const member = group.members.get(request.memberId)
  const { maxSize } = event.settings
  if (group.state === "Empty") return true
  if (group.state === "PreparingRebalance") {
    return member?.joinToken !== undefined || group.waitingForJoinCount < maxSize
  }
  return member !== undefined || group.members.size < maxSize
}

const findLimitProblem = ({ group, request }: Join): Problem | undefined => {
  const { memberId, instanceId, clientId } = request
  const member = memberId === "" ? group.memberOfInstance(instanceId) : group.members.get(memberId)
  const bytes = protocolBytes(request.protocols)
  if (member !== undefined) return group.limitProblem(false, bytes - protocolBytes(member.protocols))
  return group.limitProblem(true, bytes + identityBytes({ ...request, memberId: memberId + clientId }))
}

const joinAsNewMember = (join: Join): void => {
  const { event, group, token, request } = join
  const { instanceId, clientId, freshId } = request
  const memberId = `${instanceId ?? clientId}-${freshId}`
  if (instanceId !== null) {
    const old = group.memberOfInstance(instanceId)
    return old === undefined ? addMember(join, memberId) : replaceStatic(join, old, memberId)
  }
  if (request.version < MEMBER_ID_FIRST_VERSION) return addMember(join, memberId)
  while (group.pendingMembers.size >= groupLimits.groupPendingMembersMax) {
    const [oldest] = group.pendingMembers.keys()
    group.removePending(oldest!)
  }
  const untilMs = event.nowMs + request.sessionTimeoutMs
  group.addPending(memberId, untilMs)
  group.wakeBy(untilMs)
  event.refuseJoin(token, errorCodes.MEMBER_ID_REQUIRED, memberId)
}

const reasonOf = ({ request }: Join): string =>
  request.reason === null || request.reason === ""
    ? "not provided"
    : request.reason.slice(0, groupLimits.groupReasonLengthMax)

const addMember = (join: Join, memberId: string): void => {
  const { event, group, request, token } = join
  // A new member extends the initial delay.
  if (group.state === "PreparingRebalance" && group.previousState === "Empty") group.hasNewMember = true
  const joining = newMember({ ...request, memberId }, request.protocolType, protocolsOf(request.protocols))
  const member = { ...joining, joinToken: token, isNew: true }
  group.add(member)
  event.renewSession(group, member, groupLimits.groupNewMemberJoinMs)
  rebalanceOrCompleteJoin(event, group, `adding new member ${memberId}; client reason: ${reasonOf(join)}`)
}

const joinKnown = (join: Join): void => {
  const { event, group, token, request } = join
  const { memberId, instanceId } = request
  if (group.pendingMembers.has(memberId)) {
    // Only dynamic members are ever pending, so a pending member id with an instance id is inconsistent. Kafka returns
    // the same error.
    if (instanceId !== null) return event.refuseJoin(token, errorCodes.UNKNOWN_SERVER_ERROR, "")
    return addMember(join, memberId)
  }
  const member = group.findMember(request)
  if (typeof member === "number") return event.refuseJoin(token, member, memberId)
  const isSame = hasProtocols(member, request.protocols)
  if (group.state === "CompletingRebalance" && isSame) {
    // The response to the member's first JoinGroup may have been lost.
    return event.join(token, joinOfGeneration(group, memberId, group.isLeader(memberId)))
  }
  if (group.state === "Stable" && isSame && !group.isLeader(memberId)) {
    return event.join(token, joinOfGeneration(group, memberId, false))
  }
  // A join by the leader of a stable group causes a rebalance even if its metadata is unchanged. The leader rejoins to
  // reassign partitions after topics have changed, and such a change does not show in member metadata.
  const why = group.state === "Stable" && group.isLeader(memberId) ? "leader rejoining" : "updating metadata of"
  update(join, member)
  rebalanceOrCompleteJoin(event, group, `${why} ${memberId} during ${group.state}; client reason: ${reasonOf(join)}`)
}

const update = ({ event, group, token, request }: Join, member: GroupMember): void => {
  // Unchanged protocols are not copied again.
  const protocols = hasProtocols(member, request.protocols) ? member.protocols : protocolsOf(request.protocols)
  group.update(member, { ...request, protocols })
  event.waitForJoin(group, member, token)
}

/** A static member that joins without a member id is a new process of that instance. The old member id is fenced. */
const replaceStatic = (join: Join, old: GroupMember, memberId: string): void => {
  const { event, group, token, request } = join
  if (group.state === "Stable" && group.unconfirmed >= groupLimits.groupEntriesUnconfirmed) {
    return event.refuseJoin(token, errorCodes.COORDINATOR_NOT_AVAILABLE, "")
  }
  event.failJoin(group, old, errorCodes.FENCED_INSTANCE_ID, old.memberId)
  event.endSync(old, { errorCode: errorCodes.FENCED_INSTANCE_ID })
  const replaced: Confirmation = {
    kind: "replaced",
    generation: group.generation,
    memberId,
    token,
    version: request.version,
    oldLeader: group.leader,
    old
  }
  const member = group.replace(old, memberId)
  event.renewSession(group, member)
  update(join, member)
  const reason = `static member ${memberId} of instance ${member.instanceId}; client reason: ${reasonOf(join)}`
  if (group.state === "Stable") {
    if (group.selectProtocol() === group.protocol) return event.persist(group, group.snapshot(), replaced)
    return prepareRebalance(event, group, `the protocol changes with ${reason}`)
  }
  // Rebalance again, because the leader may have received the old member id, and would then assign partitions to a
  // member that no longer exists.
  if (group.state === "CompletingRebalance") return prepareRebalance(event, group, `updating ${reason}`)
  maybeCompleteJoin(event, group)
}

/**
 * Called when a static member's new id is in the log, or could not be written. On failure the old id is restored. If a
 * rebalance has started in the meantime, this function does nothing. The member's JoinGroup then waits for the
 * rebalance, which writes the new id to the log anyway.
 */
export const replacedConfirmed = (
  event: GroupEvent,
  group: ClassicGroup,
  replaced: Extract<Confirmation, { kind: "replaced" }>,
  errorCode: number
): void => {
  const member = group.members.get(replaced.memberId)
  if (group.state !== "Stable" || group.generation !== replaced.generation) return
  if (member === undefined || member.joinToken !== replaced.token) return
  if (errorCode === errorCodes.NONE) {
    const isLeader = group.isLeader(member.memberId)
    const response = joinOfGeneration(group, member.memberId, isLeader)
    const skipsAssignment = replaced.version >= SKIP_ASSIGNMENT_VERSION
    // Clients before v9 do not know `skipAssignment`, so they get the leader's old id. If such a client saw itself as
    // the leader, it would compute an assignment that no member waits for.
    event.endJoin(group, member, {
      ...response,
      ...(skipsAssignment ? { skipAssignment: isLeader } : { leader: replaced.oldLeader ?? "", members: [] })
    })
    return event.renewSession(group, member)
  }
  event.endJoin(group, member, {
    ...joinOfGeneration(group, "", false),
    errorCode,
    leader: replaced.oldLeader ?? ""
  })
  group.update(member, replaced.old)
  event.endSync(member, { errorCode: errorCodes.FENCED_INSTANCE_ID })
  const old = group.replace(member, replaced.old.memberId)
  event.renewSession(group, old)
}
