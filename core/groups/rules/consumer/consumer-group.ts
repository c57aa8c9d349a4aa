/**
 * The state of one KIP-848 group, and the operations on it that need no clock and send no responses [pure].
 *
 * Invariants:
 * - No partition is held by two members, whether it is assigned or being revoked.
 * - `dirty` has the key of every record that is newer in memory than in the log.
 * - Epochs only increase, and a member's epoch never exceeds the group's.
 *
 * Kafka: ConsumerGroup, ModernGroup.
 */
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type ResponseAction } from "../group-types.ts"
import { consumerBytes, type ConsumerMember, deadlineOf, isReconciledTo } from "./consumer-member.ts"
import { type ConsumerGroupState } from "./consumer-types.ts"
import { type HeldPartitions, isSameList } from "./partitions.ts"
import { type TopicPatterns } from "./topic-patterns.ts"
import { BaseGroup, type GroupsUsage } from "../base-group.ts"

/** The topic names and regular expressions that any member subscribes to. */
interface Subscription {
  readonly names: ReadonlySet<string>
  readonly regexes: ReadonlySet<string>
}

/** The keys of the group's records in the log. */
export const GROUP_KEY = "group"
export const memberKey = (memberId: string): string => `member:${memberId}`
export const targetKey = (memberId: string): string => `target:${memberId}`

export class ConsumerGroup extends BaseGroup<ConsumerMember> {
  readonly type = "consumer"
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
  /** The member that holds a partition, by topic and partition. */
  private readonly holders = new Map<Uuid, Map<number, ConsumerMember>>()
  private subscription: Subscription | undefined
  isDead = false
  /** The keys of the records that the group's next log entry will write. */
  readonly dirty = new Set<string>()
  /** The keys of the records in the log entry that is in flight. A group has at most one entry in flight. */
  writing: ReadonlySet<string> | undefined
  /** The responses that wait for the entry in flight. */
  waitingForWrite: Array<ResponseAction> = []
  /** The responses that wait for the next entry. */
  waitingForNext: Array<ResponseAction> = []

  constructor(groupId: string, usage: GroupsUsage, patterns: TopicPatterns) {
    super(groupId, usage)
    this.patterns = patterns
  }

  get state(): ConsumerGroupState {
    if (this.isDead) return "Dead"
    if (this.members.size === 0) return "Empty"
    if (this.epoch > this.assignmentEpoch) return "Assigning"
    for (const member of this.members.values()) {
      if (!isReconciledTo(member, this.assignmentEpoch)) return "Reconciling"
    }
    return "Stable"
  }

  /** Makes the next log entry write or remove both records of the member. */
  markDirty({ memberId }: ConsumerMember): void {
    this.dirty.add(memberKey(memberId)).add(targetKey(memberId))
  }

  add(member: ConsumerMember): void {
    this.enlist(member, member.bytes)
    this.hold(member, member.assigned)
    this.hold(member, member.revoking)
    this.patterns.acquire(member.topicRegex)
    this.subscription = undefined
    this.recount(member)
  }

  remove(member: ConsumerMember): void {
    this.delist(member, member.bytes)
    this.unhold(member.assigned)
    this.unhold(member.revoking)
    this.patterns.release(member.topicRegex)
    this.subscription = undefined
    this.markDirty(member)
  }

  subscribe(member: ConsumerMember, topicNames: ReadonlyArray<string>, topicRegex: string): void {
    this.patterns.acquire(topicRegex)
    this.patterns.release(member.topicRegex)
    const [first] = this.members.values()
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

  /** Whether no other member holds the partition. */
  isFreeFor(member: ConsumerMember, topicId: Uuid, partition: number): boolean {
    return (this.holders.get(topicId)?.get(partition) ?? member) === member
  }

  /** Updates the memory accounting. Call it after every change of a member's size. */
  recount(member: ConsumerMember): void {
    const bytes = consumerBytes(member)
    this.count(0, bytes - member.bytes)
    member.bytes = bytes
  }

  get subscribed(): Subscription {
    if (this.subscription !== undefined) return this.subscription
    const [names, regexes, lists] = [new Set<string>(), new Set<string>(), new Set<ReadonlyArray<string>>()]
    for (const { topicNames, topicRegex } of this.members.values()) {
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

  nextDeadlineMs(): number {
    let atMs = this.writeAgainMs
    for (const member of this.members.values()) atMs = Math.min(atMs, deadlineOf(member))
    return atMs
  }

  override release(): void {
    assert(!this.isDead, "a group ends once")
    this.isDead = true
    for (const { topicRegex } of this.members.values()) this.patterns.release(topicRegex)
    super.release()
  }

  override revive(): void {
    assert(this.isDead && this.members.size === 0, "only a dead group without members is revived")
    this.isDead = false
    super.revive()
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
