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
import { ClassicGroup, type GroupsUsage } from "./classic-group.ts"
import {
  heartbeatClassic,
  heartbeatConsumer,
  joinConsumer,
  leaveClassic,
  leaveConsumer,
  type Shard,
  syncConsumer,
  wakeConsumer
} from "./consumer/consumer-groups.ts"
import { type ResponseAction, ConsumerGroup, GROUP_KEY } from "./consumer/consumer-group.ts"
import { formProblem, type Problem } from "./consumer/consumer-heartbeat.ts"
import { type ConsumerHeartbeatRequest, type GroupTopics, noTopics } from "./consumer/consumer-types.ts"
import { upgraded } from "./consumer/migration.ts"
import { TopicPatterns } from "./consumer/topic-patterns.ts"
import { endConsumerEvent, failed, failWaiting, writeConfirmed } from "./consumer/writes.ts"
import { loadClassicGroup, loadConsumerGroup } from "./group-loading.ts"
import { protocolBytes } from "./group-member.ts"
import { CLASSIC_GROUP_KEY, decodeGroupSnapshot } from "./group-record.ts"
import { assignedConfirmed, handleHeartbeat, leaveGroup, syncGroup } from "./group-requests.ts"
import { GroupEvent, type Confirmation, UnconfirmedEntries } from "./group-event.ts"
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

const SYNC_PROTOCOL_VERSION = 5

export type GroupActions = ReadonlyArray<GroupAction>

export type Group = ClassicGroup | ConsumerGroup

export class Groups {
  private readonly settingsNow: () => GroupSettings
  private readonly byId = new Map<string, Group>()
  private readonly unconfirmed = new UnconfirmedEntries()
  private readonly usage: GroupsUsage = { members: 0, bytes: 0 }

  private readonly patterns: TopicPatterns
  private topicsVersion = 0
  private readonly shard: Shard

  /** `topics` is the topic list of the log state. The caller reports changes to it with `topicsChanged`. */
  /** `settings` is a function if they can change. */
  constructor(settings: GroupSettings | (() => GroupSettings), topics: GroupTopics = noTopics) {
    this.settingsNow = typeof settings === "function" ? settings : () => settings
    this.patterns = new TopicPatterns(topics)
    const { patterns } = this
    const versionOf = (): number => this.topicsVersion
    const known = {
      topics,
      patterns,
      isFiltered: this.settingsNow().filtersTopics === true,
      get version() {
        return versionOf()
      }
    }
    this.shard = { usage: this.usage, known, install: (group) => this.install(group) }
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
    if (problem !== errorCodes.NONE) {
      event.refuseJoin(token, problem, request.memberId)
      return event.actions
    }
    const known = this.byId.get(request.groupId)
    if (known?.type === "consumer" && known.members.size > 0) {
      joinConsumer(this.shard, event, known, token, request)
      return event.actions
    }
    const group = known?.type === "classic" ? known : this.createClassic(request.groupId, known)
    joinGroup({ event, group, usage: this.usage, token, request })
    // A new group is written at once, even if its first member never completes the join.
    if (group !== known) {
      // Responses that waited for the KIP-848 group's next entry now wait for the classic group's first entry.
      const confirmation: Confirmation =
        known?.type === "consumer"
          ? { kind: "converted", responses: known.waitingForNext.splice(0) }
          : { kind: "created" }
      event.persist(group, new ClassicGroup(group.groupId, this.usage).snapshot(), confirmation)
    }
    return this.end(event, group)
  }

  sync(token: RequestToken, request: SyncRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    if (request.version >= SYNC_PROTOCOL_VERSION && (request.protocolType === null || request.protocolName === null)) {
      event.sync(token, { errorCode: errorCodes.INCONSISTENT_GROUP_PROTOCOL })
      return event.actions
    }
    const group = this.byId.get(request.groupId)
    if (group === undefined) {
      const errorCode = request.groupId === "" ? errorCodes.INVALID_GROUP_ID : errorCodes.UNKNOWN_MEMBER_ID
      event.sync(token, { errorCode })
      return event.actions
    }
    if (group.type === "classic") {
      syncGroup(event, group, this.usage, token, request)
      return this.end(event, group)
    }
    syncConsumer(this.shard, event, group, token, request)
    return event.actions
  }

  heartbeat(token: RequestToken, request: HeartbeatRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(request.groupId)
    if (group === undefined) {
      event.heartbeat(token, request.groupId === "" ? errorCodes.INVALID_GROUP_ID : errorCodes.UNKNOWN_MEMBER_ID)
      return event.actions
    }
    if (group.type === "classic") {
      event.heartbeat(token, handleHeartbeat(event, group, request))
      return this.end(event, group)
    }
    heartbeatClassic(event, group, token, request)
    return event.actions
  }

  leave(token: RequestToken, request: LeaveRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(request.groupId)
    if (group?.type === "classic") {
      leaveGroup(event, group, token, request)
      return this.end(event, group)
    }
    if (group !== undefined) {
      leaveClassic(this.shard, event, group, token, request)
      return event.actions
    }
    if (request.groupId === "") event.leave(token, { errorCode: errorCodes.INVALID_GROUP_ID, members: [] })
    else {
      const members = request.members.map(({ memberId, instanceId }) => ({
        memberId,
        instanceId,
        errorCode: errorCodes.UNKNOWN_MEMBER_ID
      }))
      event.leave(token, { errorCode: errorCodes.NONE, members })
    }
    return event.actions
  }

  /** Handles ConsumerGroupHeartbeat, which members also use to join and leave. */
  consumerHeartbeat(token: RequestToken, request: ConsumerHeartbeatRequest, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const { groupId, memberEpoch } = request
    const problem =
      formProblem(request, this.settingsNow().consumerGroup(groupId)) ??
      (memberEpoch === 0 && !this.isShareGroup(groupId) ? undefined : this.noConsumerGroup(groupId))
    if (problem !== undefined) event.refuseConsumer(token, problem.errorCode, problem.message)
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
    this.topicsVersion += 1
    this.patterns.topicsChanged(added)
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
    const group = new ConsumerGroup(groupId, this.usage, this.patterns)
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
    const group = new ConsumerGroup(groupId, this.usage, this.patterns)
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
      if (group.type === "consumer") {
        failWaiting(event, group, errorCode)
        continue
      }
      for (const member of group.members.values()) {
        event.failJoin(group, member, errorCode, member.memberId)
        event.endSync(member, { errorCode })
      }
    }
    for (const entry of this.unconfirmed.entries()) {
      if (entry.type === "consumer") {
        for (const response of entry.ended ?? []) event.actions.push(failed(response, errorCode))
        failWaiting(event, entry.group, errorCode)
        continue
      }
      const { confirmation } = entry
      if (confirmation.kind === "converted") {
        for (const response of confirmation.responses) event.actions.push(failed(response, errorCode))
      }
      if (confirmation.kind === "ended" && confirmation.token !== undefined) event.delete(confirmation.token, errorCode)
      if (confirmation.kind === "emptied" && confirmation.leave !== undefined) {
        event.leave(confirmation.leave.token, { errorCode, members: [] })
      }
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
    if (entry.type === "consumer") {
      if (entry.ended !== undefined) this.consumerEnded(event, entry.group, entry.ended, errorCode)
      else writeConfirmed(event, entry.group, errorCode)
      if (!entry.group.isDead) endConsumerEvent(event, entry.group)
      return event.actions
    }
    if (errorCode === errorCodes.NONE) entry.group.leftovers = []
    this.applyConfirmation(event, entry.group, entry.confirmation, errorCode)
    return this.end(event, entry.group)
  }

  /** Handles the group's expired deadlines. If it is called too early, it schedules another call. */
  wake(groupId: string, nowMs: number): GroupActions {
    const event = this.event(nowMs)
    const group = this.byId.get(groupId)
    if (group === undefined || nowMs < group.wakeMs) return event.actions
    if (group.type === "consumer") {
      wakeConsumer(this.shard, event, group)
      return event.actions
    }
    wakeClassic(event, group)
    return this.end(event, group)
  }

  private event(nowMs: number): GroupEvent {
    return new GroupEvent(nowMs, this.settingsNow(), this.unconfirmed)
  }

  private end(event: GroupEvent, group: ClassicGroup): GroupActions {
    if (group.state !== "Dead") event.schedule(group)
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
    if (before !== undefined) {
      group.leftovers = [GROUP_KEY, ...before.dirty, ...(before.writing ?? [])]
      group.hasOffsets = before.hasOffsets
    }
    this.install(group)
    return group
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
    const hasSpace = before !== undefined || this.hasSpace
    if (!hasSpace)
      return event.refuseConsumer(token, errorCodes.COORDINATOR_NOT_AVAILABLE, "There are too many groups.")
    const group = this.consumerGroupOf(event, groupId, before)
    if ("errorCode" in group) return event.refuseConsumer(token, group.errorCode, group.message)
    group.hasOffsets = before?.hasOffsets ?? false
    if (!heartbeatConsumer(this.shard, event, group, token, request)) return group.release()
    for (const member of before?.members.values() ?? []) {
      event.failJoin(before!, member, errorCodes.REBALANCE_IN_PROGRESS, member.memberId)
      event.endSync(member, { errorCode: errorCodes.REBALANCE_IN_PROGRESS })
    }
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
      return upgraded(before, this.usage, this.shard.known, settings, event.nowMs)
    }
    const group = new ConsumerGroup(groupId, this.usage, this.patterns)
    // The deletion of an earlier group with this name may not have reached the log, so always remove that group's
    // records.
    group.dirty.add(CLASSIC_GROUP_KEY).add(GROUP_KEY)
    for (const key of before?.leftovers ?? []) group.dirty.add(key)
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
    if (group.type === "consumer") {
      const responses = group.waitingForNext
      group.waitingForNext = []
      const deleted =
        token === undefined ? [] : [{ kind: "deleteResponse", token, errorCode: errorCodes.NONE } as const]
      return event.writeEnd(group, [...responses, ...deleted])
    }
    event.persist(group, undefined, { kind: "ended", token })
  }

  private drop(group: Group): void {
    if (group.type === "classic") group.transitionTo("Dead")
    group.release()
    this.byId.delete(group.groupId)
  }

  private applyConfirmation(
    event: GroupEvent,
    group: ClassicGroup,
    confirmation: Confirmation,
    errorCode: number
  ): void {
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
      case "ended":
        return this.endedConfirmed(event, group, confirmation.token, errorCode)
      case "converted":
        for (const response of confirmation.responses) {
          event.actions.push(errorCode === errorCodes.NONE ? response : failed(response, errorCode))
        }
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

  private consumerEnded(
    event: GroupEvent,
    group: ConsumerGroup,
    responses: ReadonlyArray<ResponseAction>,
    errorCode: number
  ): void {
    if (errorCode === errorCodes.NONE) return void event.actions.push(...responses)
    for (const response of responses) event.actions.push(failed(response, errorCode))
    if (this.byId.has(group.groupId)) return
    group.revive()
    this.byId.set(group.groupId, group)
  }

  private endedConfirmed(
    event: GroupEvent,
    group: ClassicGroup,
    token: RequestToken | undefined,
    errorCode: number
  ): void {
    if (errorCode !== errorCodes.NONE && !this.byId.has(group.groupId)) {
      group.revive()
      group.occupy()
      this.byId.set(group.groupId, group)
      group.wakeMs = group.nextDeadlineMs()
      group.scheduledMs = Infinity
    }
    if (token !== undefined) event.delete(token, errorCode)
  }
}
