/**
 * Moves one member towards its target assignment [pure]. The member first revokes the partitions that it must give up,
 * and then gets the partitions of its target that are available.
 *
 * Invariants:
 * - A member gets a partition only when no other member holds it. The member holds the partition until it reports the
 *   partition as revoked.
 * - A member reaches the group's epoch only after it has revoked every partition that it loses in that epoch.
 *
 * Kafka: CurrentAssignmentBuilder.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type ConsumerGroup, memberKey } from "./consumer-group.ts"
import { type ConsumerMember, isReconciledTo } from "./consumer-member.ts"
import { type PartitionsOfTopic } from "./consumer-types.ts"
import { type Held, type HeldPartitions, isSameHeld, NOTHING_HELD } from "./partitions.ts"

interface Step {
  readonly group: ConsumerGroup
  readonly member: ConsumerMember
  /** The partitions that the member reports as owned, or null if the request does not list them. */
  readonly owned: ReadonlyArray<PartitionsOfTopic> | null
  readonly hasNewSubscription: boolean
  readonly isSubscribed: (topicId: Uuid) => boolean
}

/** Returns whether the member has changed. */
export const reconcile = (step: Step): boolean => {
  const { group, member, hasNewSubscription } = step
  if (!hasNewSubscription && isReconciledTo(member, group.assignmentEpoch)) return false
  const isWaiting =
    member.state === "stable"
      ? member.epoch === group.assignmentEpoch
      : member.state === "unrevoked" && ownsAnyOf(member.revoking, step.owned)
  if (!isWaiting) return advance(step)
  return hasNewSubscription && dropUnsubscribed(step)
}

type Change = Pick<ConsumerMember, "epoch" | "state" | "assigned" | "revoking">

const change = ({ group, member }: Step, to: Change): boolean => {
  const isSame =
    member.epoch === to.epoch &&
    member.previousEpoch === member.epoch &&
    member.state === to.state &&
    isSameHeld(member.assigned, to.assigned) &&
    isSameHeld(member.revoking, to.revoking)
  if (isSame) return false
  member.previousEpoch = member.epoch
  member.epoch = to.epoch
  member.state = to.state
  // Keep the same object if nothing has changed, so that the assignment is not sent again.
  group.setHeld(member, isSameHeld(member.assigned, to.assigned) ? member.assigned : to.assigned, to.revoking)
  group.dirty.add(memberKey(member.memberId))
  return true
}

/** Revokes topics that the member no longer subscribes to, without waiting for the next assignment. */
const dropUnsubscribed = (step: Step): boolean => {
  const { member, isSubscribed } = step
  const assigned = new Map<Uuid, Held>()
  const revoking = new Map(member.revoking)
  for (const [topicId, held] of member.assigned) {
    if (isSubscribed(topicId)) assigned.set(topicId, held)
    else revoking.set(topicId, joined(revoking.get(topicId), held))
  }
  if (assigned.size === member.assigned.size) return false
  return ownsAnyOf(revoking, step.owned)
    ? change(step, { epoch: member.epoch, state: "unrevoked", assigned, revoking })
    : change(step, { epoch: member.epoch, state: member.state, assigned, revoking: member.revoking })
}

const joined = (a: Held | undefined, b: Held): Held => {
  if (a === undefined) return b
  const all = [a, b].flatMap(({ partitions, since }) => partitions.map((each, at) => [each, since[at]!] as const))
  all.sort(([one], [other]) => one - other)
  return { partitions: all.map(([partition]) => partition), since: all.map(([, since]) => since) }
}

const advance = (step: Step): boolean => {
  const { group, member, isSubscribed } = step
  const kept = new Map<Uuid, Held>()
  const revoking = new Map<Uuid, Held>()
  const wanted: Array<readonly [Uuid, ReadonlyArray<number>]> = []
  for (const topicId of new Set([...member.assigned.keys(), ...member.target.keys()])) {
    const target = isSubscribed(topicId) ? (member.target.get(topicId) ?? []) : []
    const held = member.assigned.get(topicId) ?? { partitions: [], since: [] }
    const [inTarget, inHeld] = [new Set(target), new Set(held.partitions)]
    const keeps = filterHeld(held, (partition) => inTarget.has(partition))
    const loses = filterHeld(held, (partition) => !inTarget.has(partition))
    if (keeps.partitions.length > 0) kept.set(topicId, keeps)
    if (loses.partitions.length > 0) revoking.set(topicId, loses)
    wanted.push([topicId, target.filter((partition) => !inHeld.has(partition))])
  }
  if (revoking.size > 0 && ownsAnyOf(revoking, step.owned)) {
    return change(step, { epoch: member.epoch, state: "unrevoked", assigned: kept, revoking })
  }
  const epoch = group.assignmentEpoch
  const assigned = new Map(kept)
  let hasUnreleased = false
  for (const [topicId, partitions] of wanted) {
    // Partitions that this member was itself revoking count as free, so it can get them back.
    const free = partitions.filter((partition) => group.isFreeFor(member, topicId, partition))
    if (free.length < partitions.length) hasUnreleased = true
    if (free.length === 0) continue
    assigned.set(topicId, joined(kept.get(topicId), { partitions: free, since: free.map(() => epoch) }))
  }
  const state = hasUnreleased ? "unreleased" : "stable"
  return change(step, { epoch, state, assigned, revoking: NOTHING_HELD })
}

const filterHeld = ({ partitions, since }: Held, matches: (partition: number) => boolean): Held => ({
  partitions: partitions.filter(matches),
  since: since.filter((_, at) => matches(partitions[at]!))
})

/**
 * Whether the member still owns any partition in `held`. A member that does not report its partitions is assumed to own
 * all of them.
 */
const ownsAnyOf = (held: HeldPartitions, owned: ReadonlyArray<PartitionsOfTopic> | null): boolean =>
  owned === null ||
  owned.some(({ topicId, partitions }) => {
    const ofTopic = held.get(topicId)
    return ofTopic !== undefined && partitions.some((partition) => ofTopic.partitions.includes(partition))
  })
