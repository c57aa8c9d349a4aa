/**
 * The `range` assignor [pure]. Each member gets a contiguous range of each topic's partitions. Topics with the same
 * partition count and subscribers are split identically, so one member reads a given key in all of them.
 *
 * Ranges are handed out to static members in order of instance id, and then to the others in order of member id. A
 * member that returns with the same id gets the same range. Kafka: RangeAssignor.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type AssignedMember, type Assignor } from "./assignor.ts"
import { isSameList, isSamePartitions, type TopicPartitions } from "./partitions.ts"

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

const inOrder = (a: AssignedMember, b: AssignedMember): number => {
  if (a.instanceId !== null && b.instanceId !== null) return compare(a.instanceId, b.instanceId)
  if (a.instanceId !== null) return -1
  return b.instanceId === null ? compare(a.memberId, b.memberId) : 1
}

export const rangeAssignor: Assignor = (members, partitionsOf) => {
  const assignments = new Map(members.map((member) => [member, new Map<Uuid, ReadonlyArray<number>>()]))
  for (const [topicId, subscribers] of subscribersOf(members.toSorted(inOrder))) {
    const partitions = partitionsOf.get(topicId)!
    const quota = Math.floor(partitions / subscribers.length)
    // If the partitions do not divide evenly, the first members each get one extra partition.
    const withOneMore = partitions % subscribers.length
    for (let [index, first] = [0, 0]; first < partitions; index += 1) {
      const length = quota + (index < withOneMore ? 1 : 0)
      const range = Array.from({ length }, (_, offset) => first + offset)
      assignments.get(subscribers[index]!)!.set(topicId, range)
      first += length
    }
  }
  return members.map((member): TopicPartitions => {
    const assignment = assignments.get(member)!
    return isSamePartitions(member.assigned, assignment) ? member.assigned : assignment
  })
}

/**
 * Lists the subscribers of each topic. If all members have the same subscription, as in most groups, the topics share
 * one list.
 */
const subscribersOf = (members: ReadonlyArray<AssignedMember>): ReadonlyMap<Uuid, ReadonlyArray<AssignedMember>> => {
  const topics = members[0]?.topics ?? []
  if (members.every((member) => isSameList(member.topics, topics))) return new Map(topics.map((id) => [id, members]))
  const subscribers = new Map<Uuid, Array<AssignedMember>>()
  for (const member of members) for (const topicId of member.topics) subscribers.getOrInsert(topicId, []).push(member)
  return subscribers
}
