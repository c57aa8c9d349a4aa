/**
 * The state machine of all groups of a shard, both classic and KIP-848 [pure]. It takes events and returns actions.
 *
 * The caller sends the responses, appends the entries and runs the timers. It calls `confirmed` once for each `persist`
 * (in any order), `wake` when a `schedule` is due, and `unload` when it is no longer the sequencer. Every request gets
 * exactly one response, at the latest from `unload`. The numbers of groups, members, bytes and unconfirmed entries are
 * limited (limits.ts).
 *
 * Sources: Apache Kafka's GroupCoordinatorService, GroupMetadataManager, ClassicGroup; KIP-345, 394, 559, 814, 848.
 */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ClassicGroup } from "./classic-group.ts"
import {
  heartbeatConsumer,
  joinConsumer,
  leaveClassic,
  leaveConsumer,
  type Shard,
  wakeConsumer
} from "./consumer/consumer-groups.ts"
import { ConsumerGroup, GROUP_KEY } from "./consumer/consumer-group.ts"
import { formProblem } from "./consumer/consumer-heartbeat.ts"
import { type ConsumerHeartbeatRequest, type GroupTopics } from "./consumer/consumer-types.ts"
import { upgraded } from "./consumer/migration.ts"
import { TopicPatterns } from "./consumer/topic-patterns.ts"
import { endConsumerEvent, failWaiting, writeConfirmed } from "./consumer/writes.ts"
import { loadClassicGroup, loadConsumerGroup } from "./group-loading.ts"
import { protocolBytes } from "./group-member.ts"
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "./group-record.ts"
import { assignedConfirmed, handleHeartbeat, leaveGroup, syncGroup } from "./group-requests.ts"
import { GroupEvent, type Confirmation, UnconfirmedEntries, type Group } from "./group-event.ts"
import {
  type GroupAction,
  type GroupSettings,
  type HeartbeatRequest,
  type JoinRequest,
  type LeaveRequest,
  type OffsetCommitClaim,
  type RequestToken,
  type SyncRequest
} from "./group-types.ts"
import { commitProblem, deleteProblem } from "./group-views.ts"
import { joinGroup, replacedConfirmed } from "./join-group.ts"
import { groupLimits } from "./limits.ts"
import { emptiedConfirmed, wakeClassic } from "./rebalance.ts"
import { type GroupsUsage, type Problem } from "./base-group.ts"
import { syncAsClassic, heartbeatAsClassic } from "./consumer/classic-members.ts"

const SYNC_PROTOCOL_VERSION = 5

const TOO_MANY_GROUPS = { errorCode: errorCodes.COORDINATOR_NOT_AVAILABLE, message: "There are too many groups." }

export type GroupActions = ReadonlyArray<GroupAction>

export class Groups {
  private readonly settingsNow: () => GroupSettings
  private readonly byId = new Map<string, Group>()
  private readonly unconfirmed = new UnconfirmedEntries()
  private readonly usage: GroupsUsage = { members: 0, bytes: 0 }
  private readonly shard: Shard

  /**
   * `settings` is a function if they can change. `topics` is the topic list of the log state. The caller reports changes
   * to it with `topicsChanged`.
   */
  constructor(settings: GroupSettings | (() => GroupSettings), topics: GroupTopics) {
    this.settingsNow = typeof settings === "function" ? settings : () => settings
    const isFiltered = this.settingsNow().filtersTopics === true
    const known = { topics, patterns: new TopicPatterns(topics), isFiltered, version: 0 }
    this.shard = { known, install: (group) => this.install(group) }
  }

  get size(): number {
    return this.byId.size
  }
  /** The number of members, including pending ones, and their memory. */
  get used(): Readonly<GroupsUsage> {
    return this.usage
  }
  get unresolvedCount(): number {
    return this.unconfirmed.size
  }

  get(groupId: string): Group | undefined {
    return this.byId.get(groupId)
  }

  all(): Iterable<Group> {
    return this.byId.values()
  }

  join(token: RequestToken, request: JoinRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const problem = this.joinProblem(request)
    const known = this.byId.get(request.groupId)
    if (problem !== errorCodes.NONE) event.refuseJoin(token, problem, request.memberId)
    else if (known?.type === "consumer" && known.members.size > 0)
      joinConsumer(this.shard, event, known, token, request)
    else {
      const group = known?.type === "classic" ? known : this.createClassic(request.groupId, known)
      joinGroup({ event, group, token, request })
      // A new group is written at once, even if its first member never completes the join.
      if (group !== known) {
        // Responses that waited for the KIP-848 group's next entry now wait for the classic group's first entry.
        const confirmation: Confirmation =
          known?.type === "consumer"
            ? { kind: "converted", responses: known.waitingForNext.splice(0) }
            : { kind: "created" }
        event.persist(group, new ClassicGroup(group.groupId, this.usage).snapshot(), confirmation)
      }
      event.schedule(group)
    }
    return event.actions
  }

  sync(token: RequestToken, request: SyncRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    if (request.version >= SYNC_PROTOCOL_VERSION && (request.protocolType === null || request.protocolName === null)) {
      event.sync(token, { errorCode: errorCodes.INCONSISTENT_GROUP_PROTOCOL })
      return event.actions
    }
    const group = this.byId.get(request.groupId)
    if (group === undefined) event.sync(token, { errorCode: errorOfMissingGroup(request) })
    else if (group.type === "classic") syncGroup(event, group, token, request)
    else {
      const response = syncAsClassic(event, group, this.shard.known.topics, request)
      endConsumerEvent(event, group, [{ kind: "syncResponse", token, response }])
    }
    return this.end(event, group)
  }

  heartbeat(token: RequestToken, request: HeartbeatRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(request.groupId)
    if (group === undefined) event.heartbeat(token, errorOfMissingGroup(request))
    else if (group.type === "classic") event.heartbeat(token, handleHeartbeat(event, group, request))
    else {
      const errorCode = heartbeatAsClassic(event, group, request)
      endConsumerEvent(event, group, [{ kind: "heartbeatResponse", token, errorCode }])
    }
    return this.end(event, group)
  }

  leave(token: RequestToken, request: LeaveRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(request.groupId)
    if (group?.type === "classic") leaveGroup(event, group, token, request)
    else if (group !== undefined) leaveClassic(this.shard, event, group, token, request)
    else if (request.groupId === "") event.leave(token, { errorCode: errorCodes.INVALID_GROUP_ID, members: [] })
    else {
      const errorCode = errorCodes.UNKNOWN_MEMBER_ID
      const members = request.members.map(({ memberId, instanceId }) => ({ memberId, instanceId, errorCode }))
      event.leave(token, { errorCode: errorCodes.NONE, members })
    }
    return this.end(event, group)
  }

  /** Handles ConsumerGroupHeartbeat, which members also use to join and leave. */
  consumerHeartbeat(token: RequestToken, request: ConsumerHeartbeatRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const { groupId, memberEpoch } = request
    const problem =
      formProblem(request, this.settingsNow().consumerGroup(groupId)) ??
      (memberEpoch === 0 && !this.isShareGroup(groupId) ? undefined : this.noConsumerGroup(groupId))
    if (problem !== undefined) event.refuseConsumer(token, problem)
    else if (memberEpoch === 0) this.joinConsumerGroup(event, token, request)
    else {
      const group = this.byId.get(groupId) as ConsumerGroup
      if (memberEpoch < 0) leaveConsumer(this.shard, event, group, token, request)
      else heartbeatConsumer(this.shard, event, group, token, request)
    }
    return event.actions
  }

  /**
   * Call this when topics are created (`added`), deleted or given more partitions. Each group checks its topics at its
   * next heartbeat.
   */
  topicsChanged(added: ReadonlyArray<string>): void {
    this.shard.known.version += 1
    this.shard.known.patterns.topicsChanged(added)
  }

  /** Deletes one group for DeleteGroups. The response waits until the entry is confirmed. */
  delete(token: RequestToken, groupId: string, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(groupId)
    const problem = deleteProblem(group)
    if (problem !== errorCodes.NONE || group === undefined) event.delete(token, problem)
    else if (group.unconfirmed >= groupLimits.groupEntriesUnconfirmed)
      event.delete(token, errorCodes.COORDINATOR_NOT_AVAILABLE)
    else this.endGroup(event, group, token)
    return event.actions
  }

  /** Deletes the group if it is empty and has no pending members. The caller has checked that it has no offsets. */
  collect(groupId: string, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(groupId)
    const isIdle = group?.type === "classic" ? group.pendingMembers.size === 0 : group?.dirty.size === 0
    if (group?.state === "Empty" && group.unconfirmed === 0 && isIdle) this.endGroup(event, group, undefined)
    return event.actions
  }

  /**
   * Returns NONE if the offsets may be committed, and otherwise Kafka's error code. A member's commit renews its
   * session. The caller must call `noteOffsets` once the offsets are appended.
   */
  mayCommit(claim: OffsetCommitClaim, nowMs: number): number {
    const group = this.byId.get(claim.groupId)
    if (this.isShareGroup(claim.groupId)) return errorCodes.GROUP_ID_NOT_FOUND
    const problem = commitProblem(claim, group)
    if (problem !== errorCodes.NONE) return problem
    if (group === undefined) return this.hasSpace ? errorCodes.NONE : errorCodes.COORDINATOR_NOT_AVAILABLE
    // In the KIP-848 protocol, only heartbeats renew a session.
    if (group.type === "consumer") return errorCodes.NONE
    const member = group.members.get(claim.memberId)
    const keepsAlive = group.state === "Stable" || group.state === "PreparingRebalance"
    // A renewal only moves the session's deadline later, so no earlier wake-up needs to be scheduled.
    if (member !== undefined && keepsAlive) this.event(nowMs).renewSession(group, member)
    return errorCodes.NONE
  }

  /**
   * Records that the group has offsets, and creates the group if it does not exist. It is also called when groups are
   * loaded.
   */
  noteOffsets(groupId: string): void {
    const group = this.byId.get(groupId) ?? this.createClassic(groupId)
    group.hasOffsets = true
  }

  /**
   * Loads a group's records at a new coordinator, and restarts its members' sessions. It throws if the records are
   * malformed or inconsistent, and the caller then uses `recreate`.
   */
  load(groupId: string, records: ReadonlyMap<string, Uint8Array>, nowMs: number): GroupActions {
    assert(!this.byId.has(groupId), "a group is loaded once")
    const event = this.event(nowMs)
    const record = records.get(CLASSIC_GROUP_KEY)
    if (record !== undefined) {
      const snapshot = decodeGroupSnapshot(record)
      const group = this.createClassic(groupId)
      loadClassicGroup(event, group, snapshot)
      return this.end(event, group)
    }
    if (records.size === 0) return event.actions
    const group = new ConsumerGroup(groupId, this.usage, this.shard.known.patterns)
    loadConsumerGroup(event, group, records)
    this.byId.set(groupId, group)
    event.schedule(group)
    return event.actions
  }

  /**
   * Replaces a group whose records cannot be read with an empty group. The unreadable records are removed at once,
   * because the group would otherwise stay unreadable forever. The former members get UNKNOWN_MEMBER_ID and rejoin. The
   * empty group is needed because Kafka's consumers give up if their group does not exist at all.
   */
  recreate(groupId: string, recordKeys: Iterable<string>, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = new ConsumerGroup(groupId, this.usage, this.shard.known.patterns)
    for (const key of [GROUP_KEY, ...recordKeys]) group.dirty.add(key)
    // `install` also drops any part of the group that the failed `load` left behind.
    this.install(group)
    endConsumerEvent(event, group)
    return event.actions
  }

  /**
   * Call this when the agent stops being the coordinator. All waiting requests get NOT_COORDINATOR, and all state is
   * dropped.
   */
  unload(): GroupActions {
    const event = this.event(0)
    const errorCode = errorCodes.NOT_COORDINATOR
    for (const group of this.byId.values()) {
      if (group.type === "consumer") failWaiting(event, group, errorCode)
      else event.failMembers(group, errorCode)
    }
    for (const { group, confirmation } of this.unconfirmed.entries()) {
      if ("responses" in confirmation) event.respond(confirmation.responses, errorCode)
      if (group.type === "consumer") failWaiting(event, group, errorCode)
    }
    this.unconfirmed.clear()
    this.byId.clear()
    this.usage.members = 0
    this.usage.bytes = 0
    return event.actions
  }

  /**
   * Reports the result of a `persist` action:
   * - NONE: the entry is in the log.
   * - COORDINATOR_NOT_AVAILABLE: the write failed and may be retried.
   * - NOT_COORDINATOR: another agent is the coordinator.
   * - UNKNOWN_SERVER_ERROR: the entry can never be written.
   *
   * An entry that is reported as failed may still be in the log. The next coordinator then loads it, which is also a
   * valid state.
   */
  confirmed(id: number, errorCode: number, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const entry = this.unconfirmed.take(id)
    // `unload` has already responded to the requests that waited for this entry.
    if (entry === undefined) return event.actions
    const { group, confirmation } = entry
    if ("responses" in confirmation) event.respond(confirmation.responses, errorCode)
    if (confirmation.kind === "ended" && errorCode !== errorCodes.NONE && !this.hasSuccessor(group.groupId, id)) {
      group.revive()
      this.byId.set(group.groupId, group)
    }
    if (group.type === "classic") this.classicConfirmed(event, group, confirmation, errorCode)
    else {
      if (confirmation.kind === "records") writeConfirmed(event, group, errorCode)
      if (!group.isDead) endConsumerEvent(event, group)
    }
    return this.end(event, group)
  }

  /** Handles the group's expired deadlines. If it is called too early, it schedules another call. */
  wake(groupId: string, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(groupId)
    if (group === undefined || nowMs < group.wakeMs) return event.actions
    if (group.type === "consumer") wakeConsumer(this.shard, event, group)
    else wakeClassic(event, group)
    return this.end(event, group)
  }

  private event(nowMs: number): GroupEvent {
    return new GroupEvent(nowMs, this.settingsNow(), this.unconfirmed)
  }

  /** Ends the event of a classic group. The functions of KIP-848 groups end their events themselves. */
  private end(event: GroupEvent, group: Group | undefined): GroupActions {
    if (group?.type === "classic" && group.state !== "Dead") event.schedule(group)
    return event.actions
  }

  private isShareGroup(groupId: string): boolean {
    return !this.byId.has(groupId) && this.settingsNow().isShareGroup?.(groupId) === true
  }

  private get hasSpace(): boolean {
    return this.byId.size < limits.groupsMax
  }

  /** Creates a classic group. If `before` is given, it is an empty KIP-848 group that the new group replaces. */
  private createClassic(groupId: string, before?: ConsumerGroup): ClassicGroup {
    const group = new ClassicGroup(groupId, this.usage)
    group.leftovers = this.leftoversFor(groupId, before)
    group.hasOffsets = before?.hasOffsets ?? false
    this.install(group)
    return group
  }

  /**
   * Returns the keys of the KIP-848 records that a new group must remove. They belong to the empty group that it
   * replaces, or to deleted groups with its name, because an unconfirmed deletion may still fail.
   */
  private leftoversFor(groupId: string, before: Group | undefined): Array<string> {
    const earlier = before === undefined ? [...this.unconfirmed.deletionsOf(groupId).values()] : [before]
    const keys = earlier.flatMap((group) =>
      group.type === "classic" ? group.leftovers : [GROUP_KEY, ...group.dirty, ...(group.writing ?? [])]
    )
    return [...new Set(keys)].filter((key) => key !== CLASSIC_GROUP_KEY)
  }

  /** Whether a newer group has taken the name, and so the leftovers, of the group that this entry deletes. */
  private hasSuccessor(groupId: string, deletionId: number): boolean {
    return (
      this.byId.has(groupId) ||
      this.unconfirmed
        .deletionsOf(groupId)
        .keys()
        .some((id) => id > deletionId)
    )
  }

  private install(group: Group): void {
    const before = this.byId.get(group.groupId)
    if (before !== undefined) this.drop(before)
    this.byId.set(group.groupId, group)
  }

  private noConsumerGroup(groupId: string): Problem | undefined {
    if (this.byId.get(groupId)?.type === "consumer") return undefined
    return { errorCode: errorCodes.GROUP_ID_NOT_FOUND, message: `There is no consumer group ${groupId}.` }
  }

  private joinConsumerGroup(event: GroupEvent, token: RequestToken, request: ConsumerHeartbeatRequest): void {
    const { groupId } = request
    const before = this.byId.get(groupId)
    if (before?.type === "consumer") return void heartbeatConsumer(this.shard, event, before, token, request)
    if (before === undefined && !this.hasSpace) return event.refuseConsumer(token, TOO_MANY_GROUPS)
    const group = this.consumerGroupOf(event, groupId, before)
    if ("errorCode" in group) return event.refuseConsumer(token, group)
    group.hasOffsets = before?.hasOffsets ?? false
    if (!heartbeatConsumer(this.shard, event, group, token, request)) return group.release()
    if (before !== undefined) event.failMembers(before, errorCodes.REBALANCE_IN_PROGRESS)
    this.install(group)
  }

  /** Builds a KIP-848 group but does not add it to `byId` yet, because the request may still be rejected. */
  private consumerGroupOf(
    event: GroupEvent,
    groupId: string,
    before: ClassicGroup | undefined
  ): ConsumerGroup | Problem {
    if (before !== undefined && before.state !== "Empty") {
      const settings = this.settingsNow().consumerGroup(groupId)
      return upgraded(before, this.shard.known, settings, event.nowMs)
    }
    const group = new ConsumerGroup(groupId, this.usage, this.shard.known.patterns)
    // The deletion of an earlier group with this name may not have reached the log, so always remove that group's
    // records.
    group.dirty.add(CLASSIC_GROUP_KEY).add(GROUP_KEY)
    for (const key of this.leftoversFor(groupId, before)) group.dirty.add(key)
    return group
  }

  private joinProblem(request: JoinRequest): number {
    const { groupId, memberId, instanceId, sessionTimeoutMs, protocolType, protocols } = request
    const { sessionTimeoutMinMs, sessionTimeoutMaxMs } = this.settingsNow()
    if (groupId === "") return errorCodes.INVALID_GROUP_ID
    if (sessionTimeoutMs < sessionTimeoutMinMs || sessionTimeoutMs > sessionTimeoutMaxMs) {
      return errorCodes.INVALID_SESSION_TIMEOUT
    }
    if (protocolBytes(protocols) > groupLimits.groupSubscriptionBytesMax) return errorCodes.INVALID_REQUEST
    if (Buffer.byteLength(instanceId ?? "") > limits.clientIdBytesMax) return errorCodes.INVALID_REQUEST
    if (this.byId.has(groupId)) return errorCodes.NONE
    if (this.isShareGroup(groupId)) return errorCodes.INCONSISTENT_GROUP_PROTOCOL
    if (memberId !== "") return errorCodes.UNKNOWN_MEMBER_ID
    if (protocolType === "" || protocols.length === 0) return errorCodes.INCONSISTENT_GROUP_PROTOCOL
    const isFull = !this.hasSpace || this.usage.members >= groupLimits.groupMembersOfAllMax
    return isFull || this.usage.bytes + protocolBytes(protocols) > groupLimits.groupsBytesMax
      ? errorCodes.COORDINATOR_NOT_AVAILABLE
      : errorCodes.NONE
  }

  /** Removes the group at once. It is restored if the deletion cannot be written. */
  private endGroup(event: GroupEvent, group: Group, token: RequestToken | undefined): void {
    this.drop(group)
    const responses = group.type === "consumer" ? group.waitingForNext.splice(0) : []
    if (token !== undefined) responses.push({ kind: "deleteResponse", token, errorCode: errorCodes.NONE })
    event.write(group, [], { kind: "ended", responses })
  }

  private drop(group: Group): void {
    group.release()
    this.byId.delete(group.groupId)
  }

  private classicConfirmed(
    event: GroupEvent,
    group: ClassicGroup,
    confirmation: Confirmation,
    errorCode: number
  ): void {
    if (errorCode === errorCodes.NONE) group.leftovers = []
    switch (confirmation.kind) {
      case "created":
        return this.createdConfirmed(event, group, errorCode)
      case "assigned":
        this.usage.bytes -= confirmation.bytes
        return assignedConfirmed(event, group, confirmation, errorCode)
      case "emptied":
        return emptiedConfirmed(event, group, confirmation, errorCode)
      case "replaced":
        return replacedConfirmed(event, group, confirmation, errorCode)
    }
  }

  /**
   * Handles the result of a new group's first entry. If the entry could not be written, the group is dropped, unless it
   * has completed a join or received offsets in the meantime.
   */
  private createdConfirmed(event: GroupEvent, group: ClassicGroup, errorCode: number): void {
    if (errorCode === errorCodes.NONE || group.state === "Dead" || group.generation > 0 || group.hasOffsets) return
    // Keep the group if it replaced a KIP-848 group, because the log still has that group's records.
    if (group.leftovers.length > 0) return
    for (const member of group.members.values()) event.failJoin(group, member, errorCode)
    this.drop(group)
  }
}

const errorOfMissingGroup = ({ groupId }: HeartbeatRequest): number =>
  groupId === "" ? errorCodes.INVALID_GROUP_ID : errorCodes.UNKNOWN_MEMBER_ID
