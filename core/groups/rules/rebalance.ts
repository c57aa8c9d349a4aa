/**
 * The rebalance of a classic group [pure]. It collects joins, selects the leader and the protocol, waits for the
 * leader's assignments, and removes members that miss a deadline.
 *
 * Kafka: prepareRebalance, maybeCompleteJoinPhase, completeClassicGroupJoin, tryCompleteInitialRebalanceElseSchedule,
 * expirePendingSync of GroupMetadataManager.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClassicGroup } from "./classic-group.ts"
import { type GroupMember, isAlive, NO_BYTES } from "./group-member.ts"
import { type Emptied, type GroupEvent, joinOfGeneration } from "./group-event.ts"
import { groupLimits } from "./limits.ts"

/** Handles expired deadlines in time order. Each handler checks its deadline again, because an earlier one may have changed it. */
export const wakeClassic = (event: GroupEvent, group: ClassicGroup): void => {
  const due: Array<{ readonly atMs: number; readonly fire: () => void }> = []
  const ifDue = (atMs: number, fire: () => void): void => {
    if (atMs <= event.nowMs) due.push({ atMs, fire })
  }
  const { joinTimer, syncEndsMs, writeAgainMs } = group
  ifDue(joinTimer?.atMs ?? Infinity, () => group.joinTimer === joinTimer && joinTimeEnded(event, group))
  ifDue(syncEndsMs, () => group.syncEndsMs === syncEndsMs && syncTimeEnded(event, group))
  ifDue(writeAgainMs, () => {
    group.writeAgainMs = Infinity
    if (group.state === "Empty") writeEmptied(event, group)
  })
  for (const [memberId, atMs] of group.pendingMembers)
    ifDue(atMs, () => group.pendingMembers.get(memberId) === atMs && pendingExpired(event, group, memberId))
  for (const member of group.members.values()) {
    const atMs = member.sessionEndsMs
    if (atMs > event.nowMs) continue
    ifDue(atMs, () => {
      if (group.members.get(member.memberId) !== member || member.sessionEndsMs !== atMs) return
      if (isAlive(member)) event.renewSession(group, member)
      else memberExpired(event, group, member)
    })
  }
  for (const { fire } of due.sort((a, b) => a.atMs - b.atMs)) fire()
  group.wakeMs = group.nextDeadlineMs()
  group.scheduledMs = Infinity
}

/** Starts a rebalance, or continues the current join phase. */
export const rebalanceOrCompleteJoin = (event: GroupEvent, group: ClassicGroup, reason: string): void => {
  if (group.canRebalance) prepareRebalance(event, group, reason)
  else maybeCompleteJoin(event, group)
}

/**
 * Completes the join phase once all members have joined. If the group was empty, the join phase ends only when its
 * initial delay has passed.
 */
export const maybeCompleteJoin = (event: GroupEvent, group: ClassicGroup): void => {
  if (group.state !== "PreparingRebalance" || group.previousState === "Empty" || !group.hasAllJoined) return
  completeJoin(event, group)
}

export const prepareRebalance = (event: GroupEvent, group: ClassicGroup, reason: string): void => {
  if (group.state === "CompletingRebalance") resetAssignments(event, group, errorCodes.REBALANCE_IN_PROGRESS)
  group.pendingSync.clear()
  group.syncEndsMs = Infinity
  event.rebalancing(group, reason)
  if (group.state !== "Empty") {
    group.transitionTo("PreparingRebalance")
    if (group.hasAllJoined) completeJoin(event, group)
    else awaitJoins(event, group)
    return
  }
  group.writeAgainMs = Infinity
  const delayMs = event.settings.initialRebalanceDelayMs
  const remainingMs = Math.max(group.rebalanceTimeoutMs - delayMs, 0)
  group.joinTimer = { kind: "initial", atMs: event.nowMs + delayMs, delayMs, remainingMs }
  group.wakeBy(group.joinTimer.atMs)
  group.transitionTo("PreparingRebalance")
}

const awaitJoins = (event: GroupEvent, group: ClassicGroup): void => {
  group.joinTimer = { kind: "rejoin", atMs: event.nowMs + group.rebalanceTimeoutMs }
  group.wakeBy(group.joinTimer.atMs)
}

/**
 * Handles the end of the join timer. A group's first rebalance is extended while members keep joining, up to its
 * rebalance timeout.
 */
const joinTimeEnded = (event: GroupEvent, group: ClassicGroup): void => {
  const timer = group.joinTimer
  if (timer?.kind !== "initial" || !group.hasNewMember || timer.remainingMs === 0) return completeJoin(event, group)
  group.hasNewMember = false
  const delayMs = Math.min(event.settings.initialRebalanceDelayMs, timer.remainingMs)
  const remainingMs = Math.max(timer.remainingMs - timer.delayMs, 0)
  group.joinTimer = { kind: "initial", atMs: event.nowMs + delayMs, delayMs, remainingMs }
  group.wakeBy(group.joinTimer.atMs)
}

/** Starts the next generation, without the dynamic members that have not rejoined. Static members stay. */
const completeJoin = (event: GroupEvent, group: ClassicGroup): void => {
  group.joinTimer = undefined
  for (const member of group.members.values()) {
    if (member.joinToken === undefined && member.instanceId === null) removeMember(event, group, member)
  }
  if (!group.electJoinedLeader() && group.members.size > 0) return awaitJoins(event, group)
  group.beginGeneration()
  if (group.state === "Empty") return writeEmptied(event, group)
  for (const member of group.members.values()) {
    event.endJoin(group, member, joinOfGeneration(group, member.memberId, group.isLeader(member.memberId)))
    event.renewSession(group, member)
    member.isNew = false
    group.pendingSync.add(member.memberId)
  }
  group.syncEndsMs = event.nowMs + group.rebalanceTimeoutMs
  group.wakeBy(group.syncEndsMs)
}

/** Writes that the group is empty. The write is postponed if the group has too many unconfirmed entries. */
const writeEmptied = (event: GroupEvent, group: ClassicGroup): void => {
  if (group.unconfirmed >= groupLimits.groupEntriesUnconfirmed) return writeAgainLater(event, group)
  group.writeAgainMs = Infinity
  const emptied: Emptied = { kind: "emptied", generation: group.generation, responses: [] }
  event.emptied = emptied
  event.persist(group, group.snapshot(), emptied)
}

const writeAgainLater = (event: GroupEvent, group: ClassicGroup): void => {
  group.writeAgainMs = event.nowMs + groupLimits.groupWriteRetryMs
  group.wakeBy(group.writeAgainMs)
}

export const emptiedConfirmed = (event: GroupEvent, group: ClassicGroup, emptied: Emptied, errorCode: number): void => {
  const isStillEmpty = group.state === "Empty" && group.generation === emptied.generation
  if (errorCode !== errorCodes.NONE && isStillEmpty) writeAgainLater(event, group)
}

/** Removes the members that have not sent SyncGroup in time, including the leader. */
const syncTimeEnded = (event: GroupEvent, group: ClassicGroup): void => {
  group.syncEndsMs = Infinity
  if (group.pendingSync.size === 0) return
  if (group.state !== "CompletingRebalance" && group.state !== "Stable") return
  const late = [...group.pendingSync]
  for (const memberId of late) {
    const member = group.members.get(memberId)
    if (member !== undefined) removeMember(event, group, member)
  }
  prepareRebalance(event, group, `removing ${late.length} members on pending sync request expiration`)
}

/**
 * Removes a member and responds to its waiting requests. Its JoinGroup gets UNKNOWN_MEMBER_ID without a member id, so
 * that a client that is still alive joins as a new member. Its SyncGroup gets the same error, whereas Kafka never
 * responds to that request.
 */
export const removeMember = (event: GroupEvent, group: ClassicGroup, member: GroupMember): void => {
  event.failJoin(group, member, errorCodes.UNKNOWN_MEMBER_ID)
  event.endSync(member, { errorCode: errorCodes.UNKNOWN_MEMBER_ID })
  group.remove(member)
}

const memberExpired = (event: GroupEvent, group: ClassicGroup, member: GroupMember): void => {
  removeMember(event, group, member)
  if (group.state === "Stable" || group.state === "CompletingRebalance") {
    rebalanceOrCompleteJoin(event, group, `removing member ${member.memberId} on heartbeat expiration`)
  } else if (group.state === "PreparingRebalance" && group.hasAllJoined) completeJoin(event, group)
}

const pendingExpired = (event: GroupEvent, group: ClassicGroup, memberId: string): void => {
  group.removePending(memberId)
  if (group.state === "PreparingRebalance" && group.hasAllJoined) completeJoin(event, group)
}

/** Removes all assignments. Waiting SyncGroups get the error. */
export const resetAssignments = (event: GroupEvent, group: ClassicGroup, errorCode: number): void => {
  for (const member of group.members.values()) {
    group.setAssignment(member, NO_BYTES)
    if (event.endSync(member, { errorCode })) event.renewSession(group, member)
  }
}
