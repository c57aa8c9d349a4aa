/**
 * Converts groups between the two protocols while consumers are upgraded or rolled back [pure].
 *
 * - A classic consumer group becomes a KIP-848 group when the first KIP-848 member joins. The old members keep their
 *   partitions and continue as classic members (classic-members.ts).
 * - A KIP-848 group becomes a classic group when all remaining members use the classic protocol.
 *
 * Invariant: the log never has records of both types for one group. The group's first log entry after a conversion
 * removes all records of the old type. If that entry fails, each later entry includes the removal until one succeeds.
 *
 * Kafka: convertToConsumerGroup, convertToClassicGroup, validateOnlineUpgrade.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { decodeAssignment } from "#core/protocol/consumer-protocol.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { ClassicGroup, CONSUMER_PROTOCOL_TYPE } from "../classic-group.ts"
import { type GroupMember, metadataOf, newMember } from "../group-member.ts"
import { CLASSIC_GROUP_KEY } from "../group-record.ts"
import { type GroupEvent } from "../group-event.ts"
import { prepareRebalance } from "../rebalance.ts"
import { assignmentBytes, findSubscription } from "./classic-members.ts"
import { ConsumerGroup, GROUP_KEY, memberKey, targetKey } from "./consumer-group.ts"
import { type ConsumerMember, isReconciledTo, newConsumer } from "./consumer-member.ts"
import { type ConsumerGroupSettings, type GroupTopics } from "./consumer-types.ts"
import { heldSince, NO_PARTITIONS, type TopicPartitions, ascending } from "./partitions.ts"
import { type KnownTopics, rememberTopics } from "./target.ts"
import { type Problem } from "../base-group.ts"
import { type ResponseAction } from "../group-types.ts"
import { unlessMalformed, bufferOf } from "../versioned-record.ts"
import { placesOf } from "./consumer-records.ts"

const cannotUpgrade = (groupId: string, why: string): Problem => ({
  errorCode: errorCodes.GROUP_ID_NOT_FOUND,
  message: `Classic group ${groupId} cannot become a consumer group: ${why}.`
})

/**
 * Builds a KIP-848 group from a classic group. The caller must then replace the classic group with it
 * (`Shard.install`). Returns a problem if the group cannot be upgraded.
 */
export const upgraded = (
  classic: ClassicGroup,
  known: KnownTopics,
  settings: ConsumerGroupSettings,
  nowMs: number
): ConsumerGroup | Problem => {
  const { groupId, generation } = classic
  if (settings.migrationPolicy !== "upgrade" && settings.migrationPolicy !== "bidirectional") {
    return cannotUpgrade(groupId, "group.consumer.migration.policy does not allow it")
  }
  if (classic.protocolType !== CONSUMER_PROTOCOL_TYPE) return cannotUpgrade(groupId, "its members are not consumers")
  if (classic.members.size > settings.maxSize) return cannotUpgrade(groupId, "it has too many members")
  const members: Array<ConsumerMember> = []
  const taken = new Set<string>()
  for (const member of classic.members.values()) {
    const consumer = toConsumerMember(member, classic, known.topics, nowMs)
    if (typeof consumer === "string") return cannotUpgrade(groupId, consumer)
    for (const place of placesOf(consumer)) {
      if (taken.has(place)) return cannotUpgrade(groupId, "its leader assigned a partition to two members")
      taken.add(place)
    }
    members.push(consumer)
  }
  const group = new ConsumerGroup(groupId, classic.usage, known.patterns)
  group.epoch = group.assignmentEpoch = generation
  for (const key of [CLASSIC_GROUP_KEY, GROUP_KEY, ...classic.leftovers]) group.dirty.add(key)
  for (const member of members) {
    group.add(member)
    group.wakeBy(member.sessionEndsMs)
    group.markDirty(member)
  }
  rememberTopics(group, known)
  return group
}

/** Converts one member. Its last assignment becomes both its current and its target assignment. */
const toConsumerMember = (
  member: GroupMember,
  { protocol, generation }: ClassicGroup,
  topics: GroupTopics,
  nowMs: number
): OrProblem<ConsumerMember> => {
  const metadata = metadataOf(member, protocol)
  const chosen = metadata === undefined ? member.protocols : [{ name: protocol!, metadata }]
  const subscription = findSubscription(chosen)
  const target = assignedTo(member, topics)
  if (typeof target === "string") return target
  if (subscription === undefined) return `the subscription of ${member.memberId} cannot be read`
  const { clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs, protocols } = member
  return {
    ...newConsumer(member.memberId, member.instanceId),
    rackId: subscription.rackId === "" ? null : subscription.rackId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    topicNames: [...new Set(subscription.topics)].toSorted(),
    classic: { sessionTimeoutMs, protocols },
    epoch: generation,
    previousEpoch: generation,
    assigned: heldSince(target, generation),
    target,
    sessionEndsMs: nowMs + sessionTimeoutMs
  }
}

const assignedTo = ({ assignment, memberId }: GroupMember, topics: GroupTopics): OrProblem<TopicPartitions> => {
  if (assignment.length === 0) return NO_PARTITIONS
  const decoded = unlessMalformed(() => decodeAssignment(bufferOf(assignment)).value)
  if (decoded === undefined) return `the assignment of ${memberId} cannot be read`
  if (decoded.userData !== null && decoded.userData.length > 0) return "a custom assignor's user data would be lost"
  const target = new Map<Uuid, ReadonlyArray<number>>()
  for (const { topic, partitions } of decoded.assignedPartitions) {
    const known = topics.topicByName(topic)
    if (known === undefined) continue
    const all = [...new Set([...(target.get(known.topicId) ?? []), ...partitions])].sort(ascending)
    const existing = all.filter((partition) => partition >= 0 && partition < known.partitions.length)
    if (existing.length > 0) target.set(known.topicId, existing)
  }
  return target
}

/** Whether the group has only classic members apart from `leaving`, and the settings allow a downgrade. */
export const mayBeClassic = (
  group: ConsumerGroup,
  leaving: ReadonlySet<ConsumerMember>,
  settings: ConsumerGroupSettings,
  classicMaxSize: number
): boolean => {
  const { migrationPolicy } = settings
  if (migrationPolicy !== "downgrade" && migrationPolicy !== "bidirectional") return false
  let count = 0
  for (const member of group.members.values()) {
    if (leaving.has(member)) continue
    if (member.classic === undefined) return false
    count += 1
  }
  return count > 0 && count <= classicMaxSize
}

export interface Downgrade {
  readonly generation: number
  /** The responses that must wait for the log entry. */
  readonly responses: ReadonlyArray<ResponseAction>
  /** Whether a member has left, so that its partitions are unassigned. */
  readonly lacksMember: boolean
}

/**
 * Converts a KIP-848 group to a classic group, in which each member has its target assignment. If a member has left or
 * the group was not stable, the group then rebalances so that its leader can assign partitions.
 */
export const downgrade = (
  event: GroupEvent,
  group: ConsumerGroup,
  topics: GroupTopics,
  { generation, responses, lacksMember }: Downgrade
): ClassicGroup => {
  const classic = new ClassicGroup(group.groupId, group.usage)
  classic.leftovers = [GROUP_KEY]
  for (const member of group.members.values()) {
    classic.leftovers.push(memberKey(member.memberId), targetKey(member.memberId))
    const { sessionTimeoutMs, protocols } = member.classic!
    const converted = newMember({ ...member, sessionTimeoutMs }, CONSUMER_PROTOCOL_TYPE, protocols)
    classic.add(converted)
    event.renewSession(classic, converted)
  }
  for (const key of [...group.dirty, ...(group.writing ?? [])]) {
    if (key !== CLASSIC_GROUP_KEY && !classic.leftovers.includes(key)) classic.leftovers.push(key)
  }
  classic.generation = generation
  classic.protocol = classic.selectProtocol()
  classic.hasOffsets = group.hasOffsets
  classic.subscribedTopics = classic.topicsOfMembers()
  for (const member of classic.members.values()) {
    const { target } = group.members.get(member.memberId)!
    classic.setAssignment(member, assignmentBytes(target, topics, metadataOf(member, classic.protocol)!))
  }
  classic.becomeStable()
  const isComplete =
    !lacksMember &&
    group.epoch === group.assignmentEpoch &&
    [...group.members.values()].every((member) => isReconciledTo(member, group.epoch))
  event.persist(classic, classic.snapshot(), { kind: "converted", responses: [...group.waitingForNext, ...responses] })
  group.waitingForNext = []
  if (!isComplete) prepareRebalance(event, classic, "no member uses the consumer protocol any more")
  return classic
}
