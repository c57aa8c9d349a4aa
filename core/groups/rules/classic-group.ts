/**
 * The state of one classic group, and the operations on it that need no clock and send no responses [pure].
 *
 * Invariants:
 * - All counters agree with the members.
 * - The leader is a member or null.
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
  detailsOf
} from "./group-member.ts"
import {
  type GroupSnapshot,
  type GroupState,
  type JoinedMember,
  type MemberProtocol,
  type RequestToken,
  type HeartbeatRequest,
  type MemberTimeouts
} from "./group-types.ts"
import { groupLimits } from "./limits.ts"
import { decodeSubscribedTopics } from "#core/protocol/consumer-protocol.ts"
import { BaseGroup } from "./base-group.ts"
import { Tally } from "#core/model/collections/tally.ts"

/** The protocol type whose metadata lists the subscribed topics. */
export const CONSUMER_PROTOCOL_TYPE = "consumer"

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

export class ClassicGroup extends BaseGroup<GroupMember> {
  readonly type = "classic"
  private stateNow: GroupState = "Empty"
  private stateBefore: GroupState = "Dead"
  generation = 0
  protocolType: string | null = null
  protocol: string | null = null
  leader: string | null = null
  /** The member ids that were issued but not used yet, with their deadlines, oldest first. */
  private readonly pending = new Map<string, number>()
  readonly pendingMembers: ReadonlyMap<string, number> = this.pending
  /** The members that have not sent SyncGroup in this generation. */
  readonly pendingSync = new Set<string>()
  /** The number of members that support each protocol. */
  private readonly knownBy = new Tally<string>()
  private waitingForJoin = 0
  /** The topics that this generation's members subscribe to, or undefined if they are unknown. */
  subscribedTopics: ReadonlySet<string> | undefined
  /** Whether a member has joined since the initial delay started or was last extended. */
  hasNewMember = false
  joinTimer: JoinTimer | undefined
  syncEndsMs = Infinity
  /** The keys of log records that remain from when this was a KIP-848 group. The next log entry removes them. */
  leftovers: Array<string> = []

  get state(): GroupState {
    return this.stateNow
  }
  get previousState(): GroupState {
    return this.stateBefore
  }
  get waitingForJoinCount(): number {
    return this.waitingForJoin
  }
  /** Whether a rebalance may start. No rebalance may start during the join phase. */
  get canRebalance(): boolean {
    return previousStates.PreparingRebalance.includes(this.stateNow)
  }
  get hasAllJoined(): boolean {
    return this.members.size === this.waitingForJoin && this.pending.size === 0
  }
  /** The longest rebalance timeout of any member, or 0 if the group has no members. */
  get rebalanceTimeoutMs(): number {
    let longest = 0
    for (const member of this.members.values()) longest = Math.max(longest, member.rebalanceTimeoutMs)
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

  override release(): void {
    this.transitionTo("Dead")
    super.release()
  }

  override revive(): void {
    assert(this.stateNow === "Dead", "only a dead group is revived")
    this.stateNow = "Empty"
    super.revive()
  }

  /** Works like `findMember`, but returns ILLEGAL_GENERATION for a request of another generation. */
  findCurrentMember(request: HeartbeatRequest): GroupMember | number {
    const member = this.findMember(request)
    return typeof member === "number" || request.generationId === this.generation
      ? member
      : errorCodes.ILLEGAL_GENERATION
  }

  isLeader(memberId: string): boolean {
    return this.leader === memberId
  }

  addPending(memberId: string, untilMs: number): void {
    assert(!this.members.has(memberId), "a pending member is no member")
    this.pending.set(memberId, untilMs)
    this.count(1, pendingBytes(memberId))
  }

  removePending(memberId: string): void {
    if (this.pending.delete(memberId)) this.count(-1, -pendingBytes(memberId))
  }

  add(member: GroupMember): void {
    if (this.members.size === 0) this.protocolType = member.protocolType
    assert(this.protocolType === member.protocolType, "members have one protocol type")
    this.enlist(member, memberBytes(member))
    this.removePending(member.memberId)
    this.leader ??= member.memberId
    this.countProtocols(member.protocols, 1)
    if (member.joinToken !== undefined) this.waitingForJoin += 1
  }

  /** The member must have no waiting requests. */
  remove(member: GroupMember): void {
    this.delist(member, memberBytes(member))
    this.countProtocols(member.protocols, -1)
    if (member.joinToken !== undefined) this.waitingForJoin -= 1
    if (this.isLeader(member.memberId)) this.leader = this.members.keys().next().value ?? null
    this.pendingSync.delete(member.memberId)
  }

  /** Gives a static member a new id and keeps the rest of its state. The member must have no waiting requests. */
  replace(old: GroupMember, memberId: string): GroupMember {
    assert(old.instanceId !== null && old.joinToken === undefined, "a static member without a waiting join is replaced")
    const member = { ...old, memberId, isNew: false }
    this.delist(old, identityBytes(old))
    this.enlist(member, identityBytes(member))
    this.pendingSync.delete(old.memberId)
    if (this.leader === old.memberId) this.leader = memberId
    return member
  }

  update(member: GroupMember, change: MemberTimeouts & Pick<GroupMember, "protocols">): void {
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
      this.protocolType === protocolType && protocols.some(({ name }) => this.knownBy.of(name) === this.members.size)
    )
  }

  /**
   * Selects, among the protocols that all members support, the one that most members prefer. In a tie, the protocol
   * that got the first vote wins.
   */
  selectProtocol(): string {
    const votes = new Tally<string>()
    for (const { protocols } of this.members.values()) {
      const vote = protocols.find(({ name }) => this.knownBy.of(name) === this.members.size)
      assert(vote !== undefined, "members have a protocol in common")
      votes.add(vote.name, 1)
    }
    let [chosen, most] = ["", 0]
    for (const [name, count] of votes.entries()) if (count > most) [chosen, most] = [name, count]
    assert(most > 0, "a group without members has no protocol")
    return chosen
  }

  /**
   * If the leader has not rejoined, makes the first member that has rejoined the leader. Returns false if no member has
   * rejoined.
   */
  electJoinedLeader(): boolean {
    if (this.leader === null) return false
    if (this.members.get(this.leader)!.joinToken !== undefined) return true
    const joined = this.members.values().find(({ joinToken }) => joinToken !== undefined)
    if (joined !== undefined) this.leader = joined.memberId
    return joined !== undefined
  }

  beginGeneration(): void {
    this.generation += 1
    const hasMembers = this.members.size > 0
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
    for (const member of this.members.values()) {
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
    return Array.from(this.members.values(), (member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      metadata: metadataOf(member, this.protocol) ?? NO_BYTES
    }))
  }

  /** Returns the state to write to the log. If `assignments` is given, it replaces the members' current assignments. */
  snapshot(assignments?: ReadonlyMap<string, Uint8Array>): GroupSnapshot {
    const members = Array.from(this.members.values(), (member) => ({
      ...detailsOf(member),
      subscription: metadataOf(member, this.protocol) ?? NO_BYTES,
      assignment: assignments === undefined ? member.assignment : (assignments.get(member.memberId) ?? NO_BYTES)
    }))
    const { protocolType, generation, protocol, leader } = this
    return { protocolType, generation, protocol, leader, members }
  }

  nextDeadlineMs(): number {
    let atMs = Math.min(this.joinTimer?.atMs ?? Infinity, this.syncEndsMs, this.writeAgainMs)
    for (const untilMs of this.pending.values()) atMs = Math.min(atMs, untilMs)
    for (const member of this.members.values()) atMs = Math.min(atMs, member.sessionEndsMs)
    return atMs
  }

  private countProtocols(protocols: ReadonlyArray<MemberProtocol>, step: 1 | -1): void {
    for (const { name } of protocols) this.knownBy.add(name, step)
  }
}
