/**
 * The state of one classic group, and the operations on it that need no clock and send no responses [pure].
 *
 * Invariants:
 * - All counters agree with the members.
 * - The leader is a member or null, and every instance id maps to a member.
 * - `pendingSync` contains only members. A pending member is not yet a member.
 *
 * Kafka: ClassicGroup. Unlike in Kafka, members are kept in join order instead of hash order, so that votes and
 * elections have the same result on every agent.
 */
import { assert } from "#core/model/assert.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import {
  type GroupMember,
  identityBytes,
  memberBytes,
  metadataOf,
  NO_BYTES,
  protocolBytes,
  voteOf
} from "./group-member.ts"
import {
  type GroupSnapshot,
  type GroupState,
  type JoinedMember,
  type MemberProtocol,
  type RequestToken
} from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { decodeSubscribedTopics } from "#core/protocol/consumer-protocol.ts"

/** The protocol type whose metadata lists the subscribed topics. */
export const CONSUMER_PROTOCOL_TYPE = "consumer"

/**
 * The total members and memory of all groups, including pending members. The totals are checked against `groupLimits`.
 */
export interface GroupsUsage {
  members: number
  bytes: number
}

/**
 * The timer that ends the join phase. A group that was empty waits for an initial delay, which is extended if more
 * members join.
 */
type JoinTimer =
  | { readonly kind: "rejoin"; readonly atMs: number }
  | { readonly kind: "initial"; readonly atMs: number; readonly delayMs: number; readonly remainingMs: number }

const previousStates: Record<GroupState, ReadonlyArray<GroupState>> = {
  Empty: ["PreparingRebalance"],
  PreparingRebalance: ["Stable", "CompletingRebalance", "Empty"],
  CompletingRebalance: ["PreparingRebalance"],
  Stable: ["CompletingRebalance"],
  Dead: ["Stable", "PreparingRebalance", "CompletingRebalance", "Empty"]
}

const pendingBytes = (memberId: string): number => groupLimits.groupMemberBytes + 2 * memberId.length

export class ClassicGroup {
  readonly type = "classic"
  readonly groupId: string
  private readonly usage: GroupsUsage
  private stateNow: GroupState = "Empty"
  private stateBefore: GroupState = "Dead"
  generation = 0
  protocolType: string | null = null
  protocol: string | null = null
  leader: string | null = null
  private readonly membersById = new Map<string, GroupMember>()
  private readonly memberIdByInstance = new Map<string, string>()
  /** The member ids that were issued but not used yet, with their deadlines, oldest first. */
  private readonly pending = new Map<string, number>()
  /** The members that have not sent SyncGroup in this generation. */
  readonly pendingSync = new Set<string>()
  /** The number of members that support each protocol. */
  private readonly knownBy = new Map<string, number>()
  private waitingForJoin = 0
  private bytesNow = 0
  /** The topics that this generation's members subscribe to, or undefined if they are unknown. */
  subscribedTopics: ReadonlySet<string> | undefined
  /** Whether a member has joined since the initial delay started or was last extended. */
  hasNewMember = false
  joinTimer: JoinTimer | undefined
  syncEndsMs = Infinity
  /** When to retry the failed log entry that records that the group is empty. */
  writeAgainMs = Infinity
  /** `wakeMs` is when `wake` must be called next. `scheduledMs` is the time in the last `schedule` action. */
  wakeMs = Infinity
  scheduledMs = Infinity
  /** The number of this group's log entries that are not confirmed yet. */
  unconfirmed = 0
  /** The keys of log records that remain from when this was a KIP-848 group. The next log entry removes them. */
  leftovers: Array<string> = []
  /** Whether the group has committed offsets. Such a group continues to exist without members. */
  hasOffsets = false

  constructor(groupId: string, usage: GroupsUsage) {
    this.groupId = groupId
    this.usage = usage
  }

  get state(): GroupState {
    return this.stateNow
  }
  get previousState(): GroupState {
    return this.stateBefore
  }
  get members(): ReadonlyMap<string, GroupMember> {
    return this.membersById
  }
  get pendingMembers(): ReadonlyMap<string, number> {
    return this.pending
  }
  get waitingForJoinCount(): number {
    return this.waitingForJoin
  }
  get bytes(): number {
    return this.bytesNow
  }
  /** Whether a rebalance may start. No rebalance may start during the join phase. */
  get canRebalance(): boolean {
    return previousStates.PreparingRebalance.includes(this.stateNow)
  }
  get hasAllJoined(): boolean {
    return this.membersById.size === this.waitingForJoin && this.pending.size === 0
  }
  /** The longest rebalance timeout of any member, or 0 if the group has no members. */
  get rebalanceTimeoutMs(): number {
    let longest = 0
    for (const member of this.membersById.values()) longest = Math.max(longest, member.rebalanceTimeoutMs)
    return longest
  }

  transitionTo(state: GroupState): void {
    assert(previousStates[state].includes(this.stateNow), `a group goes from ${this.stateNow} to ${state}`)
    this.stateBefore = this.stateNow
    this.stateNow = state
  }

  /** Makes a newly loaded group stable, without a rebalance. */
  becomeStable(): void {
    assert(this.stateNow === "Empty" && this.stateBefore === "Dead", "a loaded group is new")
    this.stateNow = "Stable"
  }

  /** Undoes a deletion that could not be written to the log. */
  revive(): void {
    assert(this.stateNow === "Dead", "only a dead group is revived")
    this.stateNow = "Empty"
  }

  memberOfInstance(instanceId: string): string | undefined {
    return this.memberIdByInstance.get(instanceId)
  }

  /**
   * Returns NONE, UNKNOWN_MEMBER_ID, or FENCED_INSTANCE_ID if the instance id now belongs to another member id. Kafka:
   * validateMember.
   */
  memberProblem(memberId: string, instanceId: string | null): number {
    if (instanceId !== null) {
      const known = this.memberOfInstance(instanceId)
      if (known === undefined) return errorCodes.UNKNOWN_MEMBER_ID
      if (known !== memberId) return errorCodes.FENCED_INSTANCE_ID
    }
    return this.membersById.has(memberId) ? errorCodes.NONE : errorCodes.UNKNOWN_MEMBER_ID
  }

  isLeader(memberId: string): boolean {
    return this.leader === memberId
  }

  addPending(memberId: string, untilMs: number): void {
    assert(!this.membersById.has(memberId), "a pending member is no member")
    this.pending.set(memberId, untilMs)
    this.count(1, pendingBytes(memberId))
  }

  removePending(memberId: string): void {
    if (this.pending.delete(memberId)) this.count(-1, -pendingBytes(memberId))
  }

  add(member: GroupMember): void {
    const { memberId, instanceId } = member
    assert(!this.membersById.has(memberId), "a member is added once")
    if (this.membersById.size === 0) this.protocolType = member.protocolType
    assert(this.protocolType === member.protocolType, "members have one protocol type")
    if (instanceId !== null) {
      assert(!this.memberIdByInstance.has(instanceId), "an instance is one member")
      this.memberIdByInstance.set(instanceId, memberId)
    }
    this.removePending(memberId)
    this.leader ??= memberId
    this.membersById.set(memberId, member)
    this.countProtocols(member.protocols, 1)
    if (member.joinToken !== undefined) this.waitingForJoin += 1
    this.count(1, memberBytes(member))
  }

  /**
   * Removes a member, which must have no waiting requests. An id that is not in `members` is accepted, because it may
   * belong to a pending member.
   */
  remove(memberId: string): void {
    const member = this.membersById.get(memberId)
    if (member !== undefined) {
      this.membersById.delete(memberId)
      this.countProtocols(member.protocols, -1)
      if (member.joinToken !== undefined) this.waitingForJoin -= 1
      if (member.instanceId !== null) this.memberIdByInstance.delete(member.instanceId)
      this.count(-1, -memberBytes(member))
    }
    if (this.leader === memberId) {
      const [first] = this.membersById.keys()
      this.leader = first ?? null
    }
    this.removePending(memberId)
    this.pendingSync.delete(memberId)
  }

  /** Gives a static member a new id and keeps the rest of its state. The member must have no waiting requests. */
  replace(old: GroupMember, memberId: string): GroupMember {
    assert(old.instanceId !== null && old.joinToken === undefined, "a static member without a waiting join is replaced")
    const member = { ...old, memberId, isNew: false }
    this.membersById.delete(old.memberId)
    this.membersById.set(memberId, member)
    this.memberIdByInstance.set(old.instanceId, memberId)
    this.pendingSync.delete(old.memberId)
    if (this.leader === old.memberId) this.leader = memberId
    this.count(0, identityBytes(member) - identityBytes(old))
    return member
  }

  update(
    member: GroupMember,
    change: Pick<GroupMember, "protocols" | "rebalanceTimeoutMs" | "sessionTimeoutMs">
  ): void {
    this.countProtocols(member.protocols, -1)
    this.countProtocols(change.protocols, 1)
    this.count(0, protocolBytes(change.protocols) - protocolBytes(member.protocols))
    member.protocols = change.protocols
    member.rebalanceTimeoutMs = change.rebalanceTimeoutMs
    member.sessionTimeoutMs = change.sessionTimeoutMs
  }

  setJoinToken(member: GroupMember, token: RequestToken | undefined): void {
    if (token !== undefined && member.joinToken === undefined) this.waitingForJoin += 1
    if (token === undefined && member.joinToken !== undefined) this.waitingForJoin -= 1
    member.joinToken = token
  }

  setAssignment(member: GroupMember, assignment: Uint8Array): void {
    this.count(0, assignment.length - member.assignment.length)
    member.assignment = assignment
  }

  /**
   * Whether a member with these protocols may join. An empty group accepts any protocol. Otherwise at least one of the
   * protocols must be supported by all members. Kafka: supportsProtocols.
   */
  supports(protocolType: string, protocols: ReadonlyArray<MemberProtocol>): boolean {
    if (this.stateNow === "Empty") return protocolType !== "" && protocols.length > 0
    return (
      this.protocolType === protocolType &&
      protocols.some(({ name }) => (this.knownBy.get(name) ?? 0) === this.membersById.size)
    )
  }

  /**
   * Selects, among the protocols that all members support, the one that most members prefer. In a tie, the protocol
   * that got the first vote wins.
   */
  selectProtocol(): string {
    const candidates = new Set<string>()
    for (const [name, count] of this.knownBy) if (count === this.membersById.size) candidates.add(name)
    const votes = new Map<string, number>()
    for (const member of this.membersById.values()) {
      const vote = voteOf(member, candidates)
      assert(vote !== undefined, "members have a protocol in common")
      votes.set(vote, (votes.get(vote) ?? 0) + 1)
    }
    let [chosen, most] = ["", 0]
    for (const [name, count] of votes) if (count > most) [chosen, most] = [name, count]
    assert(most > 0, "a group without members has no protocol")
    return chosen
  }

  /**
   * If the leader has not rejoined, makes the first member that has rejoined the leader. Returns false if no member has
   * rejoined.
   */
  electJoinedLeader(): boolean {
    if (this.leader === null) return false
    if (this.membersById.get(this.leader)!.joinToken !== undefined) return true
    for (const member of this.membersById.values()) {
      if (member.joinToken === undefined) continue
      this.leader = member.memberId
      return true
    }
    return false
  }

  beginGeneration(): void {
    this.generation += 1
    const hasMembers = this.membersById.size > 0
    this.protocol = hasMembers ? this.selectProtocol() : null
    this.subscribedTopics = this.topicsOfMembers()
    this.transitionTo(hasMembers ? "CompletingRebalance" : "Empty")
    this.pendingSync.clear()
  }

  /**
   * Returns the subscribed topics, or undefined if the protocol type is not "consumer" or a subscription cannot be
   * parsed.
   */
  topicsOfMembers(): ReadonlySet<string> | undefined {
    if (this.protocolType !== CONSUMER_PROTOCOL_TYPE) return undefined
    const topics = new Set<string>()
    for (const member of this.membersById.values()) {
      const subscribed = decodeSubscribedTopics(metadataOf(member, this.protocol) ?? NO_BYTES)
      if (subscribed === undefined) return undefined
      for (const topic of subscribed) topics.add(topic)
    }
    return topics
  }

  isSubscribedTo(topic: string): boolean {
    return this.subscribedTopics?.has(topic) ?? this.protocolType === CONSUMER_PROTOCOL_TYPE
  }

  /** Returns the members as the JoinGroup response lists them for the leader. */
  joinedMembers(): ReadonlyArray<JoinedMember> {
    return Array.from(this.membersById.values(), (member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      metadata: metadataOf(member, this.protocol) ?? NO_BYTES
    }))
  }

  /** Returns the state to write to the log. If `assignments` is given, it replaces the members' current assignments. */
  snapshot(assignments?: ReadonlyMap<string, Uint8Array>): GroupSnapshot {
    const members = Array.from(this.membersById.values(), (member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rebalanceTimeoutMs: member.rebalanceTimeoutMs,
      sessionTimeoutMs: member.sessionTimeoutMs,
      subscription: metadataOf(member, this.protocol) ?? NO_BYTES,
      assignment: assignments === undefined ? member.assignment : (assignments.get(member.memberId) ?? NO_BYTES)
    }))
    const { protocolType, generation, protocol, leader } = this
    return { protocolType, generation, protocol, leader, members }
  }

  wakeBy(atMs: number): void {
    if (atMs < this.wakeMs) this.wakeMs = atMs
  }

  /** The earliest of all deadlines. */
  nextDeadlineMs(): number {
    let atMs = Math.min(this.joinTimer?.atMs ?? Infinity, this.syncEndsMs, this.writeAgainMs)
    for (const untilMs of this.pending.values()) atMs = Math.min(atMs, untilMs)
    for (const member of this.membersById.values()) atMs = Math.min(atMs, member.sessionEndsMs)
    return atMs
  }

  /** Subtracts the group's members and memory from the totals of all groups. */
  release(): void {
    this.usage.members -= this.membersById.size + this.pending.size
    this.usage.bytes -= this.bytesNow
  }

  /** Adds the group's members and memory back to the totals of all groups, undoing `release`. */
  occupy(): void {
    this.usage.members += this.membersById.size + this.pending.size
    this.usage.bytes += this.bytesNow
  }

  private count(members: number, bytes: number): void {
    this.bytesNow += bytes
    this.usage.members += members
    this.usage.bytes += bytes
  }

  private countProtocols(protocols: ReadonlyArray<MemberProtocol>, step: 1 | -1): void {
    for (const { name } of protocols) {
      const count = (this.knownBy.get(name) ?? 0) + step
      if (count === 0) this.knownBy.delete(name)
      else this.knownBy.set(name, count)
    }
  }
}
