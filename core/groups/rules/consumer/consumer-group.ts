/**
 * The state of one KIP-848 group, and the operations on it that need no clock and send no responses [pure].
 *
 * Invariants:
 * - No partition is held by two members, whether it is assigned or being revoked.
 * - `dirty` has the key of every record that is newer in memory than in the log.
 * - Every instance id maps to a member.
 * - Epochs only increase, and a member's epoch never exceeds the group's.
 *
 * Kafka: ConsumerGroup, ModernGroup.
 */
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type GroupsUsage } from "../classic-group.ts"
import { type GroupAction } from "../group-types.ts"
import { consumerBytes, type ConsumerMember, deadlineOf, isReconciledTo } from "./consumer-member.ts"
import { type ConsumerGroupState } from "./consumer-types.ts"
import { type HeldPartitions, isSameList } from "./partitions.ts"
import { type TopicPatterns } from "./topic-patterns.ts"

export type ResponseAction = Extract<GroupAction, { token: number }>

/** The topic names and regular expressions that any member subscribes to. */
interface Subscription {
  readonly names: ReadonlySet<string>
  readonly regexes: ReadonlySet<string>
}

/** The keys of the group's records in the log. */
export const GROUP_KEY = "group"
export const memberKey = (memberId: string): string => `member:${memberId}`
export const targetKey = (memberId: string): string => `target:${memberId}`

export class ConsumerGroup {
  readonly type = "consumer"
  readonly groupId: string
  private readonly usage: GroupsUsage
  private readonly patterns: TopicPatterns
  /**
   * The group epoch and the assignment epoch. Both start at 1, as in Kafka. A new assignment is due if the assignment
   * epoch is lower than the group epoch.
   */
  epoch = 1
  assignmentEpoch = 1
  /** A hash of the topics and partitions that the assignment was computed for. */
  assignedTopicsHash = 0
  assignedAtMs = -Infinity
  /** The version of the topic list (see `Groups.topicsChanged`) that was last compared with `assignedTopicsHash`. */
  topicsVersion = -1
  private readonly membersById = new Map<string, ConsumerMember>()
  private readonly memberIdByInstance = new Map<string, string>()
  /** The member that holds a partition, by topic and partition. */
  private readonly holders = new Map<Uuid, Map<number, ConsumerMember>>()
  private subscription: Subscription | undefined
  private bytesNow = 0
  isDead = false
  /** Whether the group has committed offsets. Such a group continues to exist without members. */
  hasOffsets = false
  /** The keys of the records that the group's next log entry will write. */
  readonly dirty = new Set<string>()
  /** The keys of the records in the log entry that is in flight. A group has at most one entry in flight. */
  writing: ReadonlySet<string> | undefined
  /** The responses that wait for the entry in flight. */
  waitingForWrite: Array<ResponseAction> = []
  /** The responses that wait for the next entry. */
  waitingForNext: Array<ResponseAction> = []
  /** When to retry an entry that could not be written. */
  writeAgainMs = Infinity
  /** `wakeMs` is when `wake` must be called next. `scheduledMs` is the time in the last `schedule` action. */
  wakeMs = Infinity
  scheduledMs = Infinity
  /** The number of this group's log entries that are not confirmed yet. */
  unconfirmed = 0

  constructor(groupId: string, usage: GroupsUsage, patterns: TopicPatterns) {
    this.groupId = groupId
    this.usage = usage
    this.patterns = patterns
  }

  get members(): ReadonlyMap<string, ConsumerMember> {
    return this.membersById
  }
  get bytes(): number {
    return this.bytesNow
  }
  get state(): ConsumerGroupState {
    if (this.isDead) return "Dead"
    if (this.membersById.size === 0) return "Empty"
    if (this.epoch > this.assignmentEpoch) return "Assigning"
    for (const member of this.membersById.values()) {
      if (!isReconciledTo(member, this.assignmentEpoch)) return "Reconciling"
    }
    return "Stable"
  }

  memberOfInstance(instanceId: string): ConsumerMember | undefined {
    return this.membersById.get(this.memberIdByInstance.get(instanceId) ?? "")
  }

  add(member: ConsumerMember): void {
    const { memberId, instanceId, topicRegex } = member
    assert(!this.membersById.has(memberId), "a member is added once")
    this.membersById.set(memberId, member)
    if (instanceId !== null) {
      assert(!this.memberIdByInstance.has(instanceId), "an instance is one member")
      this.memberIdByInstance.set(instanceId, memberId)
    }
    this.hold(member, member.assigned)
    this.hold(member, member.revoking)
    this.patterns.acquire(topicRegex)
    this.subscription = undefined
    this.usage.members += 1
    this.recount(member)
  }

  remove(member: ConsumerMember): void {
    assert(this.membersById.get(member.memberId) === member, "only a member is removed")
    this.membersById.delete(member.memberId)
    if (member.instanceId !== null) this.memberIdByInstance.delete(member.instanceId)
    this.unhold(member.assigned)
    this.unhold(member.revoking)
    this.patterns.release(member.topicRegex)
    this.subscription = undefined
    this.usage.members -= 1
    this.count(-member.bytes)
    this.dirty.add(memberKey(member.memberId)).add(targetKey(member.memberId))
  }

  subscribe(member: ConsumerMember, topicNames: ReadonlyArray<string>, topicRegex: string): void {
    this.patterns.acquire(topicRegex)
    this.patterns.release(member.topicRegex)
    const [first] = this.membersById.values()
    member.topicNames = first !== undefined && isSameList(first.topicNames, topicNames) ? first.topicNames : topicNames
    member.topicRegex = topicRegex
    this.subscription = undefined
    this.recount(member)
  }

  setHeld(member: ConsumerMember, assigned: HeldPartitions, revoking: HeldPartitions): void {
    this.unhold(member.assigned)
    this.unhold(member.revoking)
    member.assigned = assigned
    member.revoking = revoking
    this.hold(member, assigned)
    this.hold(member, revoking)
    this.recount(member)
  }

  holderOf(topicId: Uuid, partition: number): ConsumerMember | undefined {
    return this.holders.get(topicId)?.get(partition)
  }

  /** Updates the memory accounting. Call it after every change of a member's size. */
  recount(member: ConsumerMember): void {
    const bytes = consumerBytes(member)
    this.count(bytes - member.bytes)
    member.bytes = bytes
  }

  get subscribed(): Subscription {
    if (this.subscription !== undefined) return this.subscription
    const [names, regexes, lists] = [new Set<string>(), new Set<string>(), new Set<ReadonlyArray<string>>()]
    for (const { topicNames, topicRegex } of this.membersById.values()) {
      if (topicRegex !== "") regexes.add(topicRegex)
      if (lists.has(topicNames)) continue
      lists.add(topicNames)
      for (const name of topicNames) names.add(name)
    }
    this.subscription = { names, regexes }
    return this.subscription
  }

  /**
   * Matches the group's regular expressions against the next few topic names, and schedules a wake-up if more names
   * remain.
   */
  resolve(nowMs: number): void {
    const { regexes } = this.subscribed
    if (regexes.size > 0) this.wakeBy(this.patterns.resolve(regexes, nowMs))
  }

  /**
   * Whether all the group's regular expressions have been matched against all topic names. No new assignment is made
   * until then.
   */
  get isResolved(): boolean {
    for (const regex of this.subscribed.regexes) if (!this.patterns.get(regex)!.isResolved) return false
    return true
  }

  isSubscribedTo(topic: string): boolean {
    const { names, regexes } = this.subscribed
    if (names.has(topic)) return true
    for (const regex of regexes) if (this.patterns.get(regex)!.topics.has(topic)) return true
    return false
  }

  wakeBy(atMs: number): void {
    if (atMs < this.wakeMs) this.wakeMs = atMs
  }

  nextDeadlineMs(): number {
    let atMs = this.writeAgainMs
    for (const member of this.membersById.values()) atMs = Math.min(atMs, deadlineOf(member))
    return atMs
  }

  /** Releases the group's resources when it is deleted or replaced. */
  release(): void {
    assert(!this.isDead, "a group ends once")
    this.isDead = true
    for (const { topicRegex } of this.membersById.values()) this.patterns.release(topicRegex)
    this.usage.members -= this.membersById.size
    this.usage.bytes -= this.bytesNow
  }

  /** Restores an empty group whose deletion could not be written to the log. */
  revive(): void {
    assert(this.isDead && this.membersById.size === 0, "only a dead group without members is revived")
    this.isDead = false
    this.usage.bytes += this.bytesNow
    // A `wake` call may have been ignored while the group was deleted.
    this.wakeMs = this.nextDeadlineMs()
    this.scheduledMs = Infinity
  }

  private count(bytes: number): void {
    this.bytesNow += bytes
    this.usage.bytes += bytes
  }

  private hold(member: ConsumerMember, held: HeldPartitions): void {
    for (const [topicId, { partitions }] of held) {
      const holders = this.holders.getOrInsertComputed(topicId, () => new Map())
      for (const partition of partitions) {
        assert(!holders.has(partition), "a partition is held by one member")
        holders.set(partition, member)
      }
    }
  }

  private unhold(held: HeldPartitions): void {
    for (const [topicId, { partitions }] of held) {
      const holders = this.holders.get(topicId)!
      for (const partition of partitions) holders.delete(partition)
      if (holders.size === 0) this.holders.delete(topicId)
    }
  }
}
