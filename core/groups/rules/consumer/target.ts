/**
 * Computes the target assignment of a group [pure]. It is recomputed after the group epoch has increased, by the
 * assignor that most members request.
 *
 * As in Kafka, the next assignment is computed at the first heartbeat that arrives at least `assignmentIntervalMs`
 * after the previous assignment. Meridian also waits until the group's regular expressions have been matched against
 * all topic names.
 *
 * Kafka: TargetAssignmentBuilder, GroupMetadataManager.maybeUpdateTargetAssignment.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type AssignedMember, type Assignor } from "./assignor.ts"
import { type ConsumerGroup, GROUP_KEY, targetKey } from "./consumer-group.ts"
import { type ConsumerMember } from "./consumer-member.ts"
import { type AssignorName, type ConsumerGroupSettings, type GroupTopic, type GroupTopics } from "./consumer-types.ts"
import { rangeAssignor } from "./range-assignor.ts"
import { type TopicPatterns } from "./topic-patterns.ts"
import { uniformAssignor } from "./uniform-assignor.ts"
import { isSameList } from "./partitions.ts"
import { Tally } from "#core/model/collections/tally.ts"

const assignors: Record<AssignorName, Assignor> = { uniform: uniformAssignor, range: rangeAssignor }

export interface KnownTopics {
  readonly topics: GroupTopics
  readonly patterns: TopicPatterns
  /** Increases with each change of topics. */
  version: number
  /** See `GroupSettings.filtersTopics`. */
  readonly isFiltered: boolean
}

/**
 * Whether the group's topics have changed since its last assignment. The topics are compared only once after each topic
 * change, and not while a new assignment is already due.
 */
export const hasOtherTopics = (group: ConsumerGroup, known: KnownTopics): boolean => {
  if (group.assignmentEpoch < group.epoch || group.topicsVersion === known.version || !group.isResolved) return false
  group.topicsVersion = known.version
  return hashOf(subscribedTopics(group, known)) !== group.assignedTopicsHash
}

/**
 * Whether a change of permissions makes the member's regular expression match different topics than at the last
 * assignment. This is checked only once for each `topicFilter` of the member.
 */
export const hasChangedPermissions = (group: ConsumerGroup, known: KnownTopics, member: ConsumerMember): boolean => {
  const key = member.topicFilter?.key
  if (member.topicRegex === "" || key === member.comparedFilterKey) return false
  if (group.assignmentEpoch < group.epoch || !group.isResolved) return false
  member.comparedFilterKey = key
  const offered = topicLists(known)(member)
  if (member.offeredTopics !== undefined) return !isSameList(offered, member.offeredTopics)
  // A previous coordinator made the assignment, so the topics that it offered this member are unknown. Check only for
  // assigned topics that the member may no longer see. `hasOtherTopics` detects newly visible topics that are assigned
  // to no member.
  member.offeredTopics = offered
  group.topicsVersion = -1
  const visible = new Set(offered)
  return [...member.target.keys()].some((topicId) => !visible.has(topicId))
}

/** Computes a new assignment if one is due and allowed now. `requester` is the member that sent the request. */
export const reassignIfDue = (
  group: ConsumerGroup,
  known: KnownTopics,
  settings: ConsumerGroupSettings,
  nowMs: number,
  requester: ConsumerMember
): void => {
  if (group.assignmentEpoch >= group.epoch || !group.isResolved) return
  if (nowMs < group.assignedAtMs + settings.assignmentIntervalMs) return
  // Sort by id, so that another coordinator would compute the same assignment.
  const members = [...group.members.values()].sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
  const topicsOf = topicLists(known)
  const requested = members.map((member): AssignedMember => ({
    memberId: member.memberId,
    instanceId: member.instanceId,
    topics: topicsOf(member),
    assigned: member.target
  }))
  const topics = subscribedTopics(group, known)
  const partitionsOf = new Map(Array.from(topics, ([topicId, { partitions }]) => [topicId, partitions.length]))
  const targets = assignors[assignorOf(group, settings, requester)](requested, partitionsOf)
  for (const [index, member] of members.entries()) {
    if (known.isFiltered && member.topicRegex !== "") {
      member.offeredTopics = requested[index]!.topics
      member.comparedFilterKey = undefined
    }
    if (member.target === targets[index]) continue
    member.target = targets[index]!
    group.recount(member)
    group.dirty.add(targetKey(member.memberId))
  }
  group.assignmentEpoch = group.epoch
  group.assignedAtMs = nowMs
  rememberTopics(group, known, topics)
  group.dirty.add(GROUP_KEY)
}

/** Records the current topics, so that later changes can be detected. */
export const rememberTopics = (
  group: ConsumerGroup,
  known: KnownTopics,
  topics = subscribedTopics(group, known)
): void => {
  group.assignedTopicsHash = hashOf(topics)
  group.topicsVersion = known.version
}

/**
 * Returns the assignor that most members request, or the first assignor in the settings if no member requests any. In a
 * tie, the assignor of `requester` wins if no other member requests it. In other ties, the assignor that comes first in
 * the settings wins.
 */
export const assignorOf = (
  group: ConsumerGroup,
  { assignors: names }: ConsumerGroupSettings,
  requester?: ConsumerMember
): AssignorName => {
  const votes = new Tally<string | null>()
  for (const { serverAssignor } of group.members.values()) votes.add(serverAssignor, 1)
  let chosen = names.find((name) => name === requester?.serverAssignor && votes.of(name) === 1) ?? names[0]!
  for (const name of names) if (votes.of(name) > votes.of(chosen)) chosen = name
  return chosen
}

/** Returns the existing topics that any member subscribes to. */
const subscribedTopics = (group: ConsumerGroup, known: KnownTopics): ReadonlyMap<Uuid, GroupTopic> => {
  const { topics } = known
  const { names, regexes } = group.subscribed
  const found = new Map<Uuid, GroupTopic>()
  const add = (name: string): void => {
    const topic = topics.topicByName(name)
    if (topic !== undefined) found.set(topic.topicId, topic)
  }
  for (const name of names) add(name)
  if (regexes.size === 0) return found
  const distinct = new Map(Array.from(group.members.values(), (member) => [matchKeyOf(known, member), member]))
  for (const member of distinct.values()) for (const name of matchedBy(known, member)) add(name)
  return found
}

/**
 * Returns the topic names that the member's regular expression matches, limited to the topics that the member may see.
 * If the member's permissions are not known yet, it keeps its assigned topics and gets no new ones.
 */
const matchedBy = ({ topics, patterns, isFiltered }: KnownTopics, member: ConsumerMember): Iterable<string> => {
  const matched = patterns.get(member.topicRegex)?.topics
  if (matched === undefined || !isFiltered) return matched ?? []
  if (member.topicFilter !== undefined) return [...matched].filter(member.topicFilter.allows)
  return Array.from(member.target.keys(), (topicId) => topics.topicById(topicId)?.name ?? "").filter((name) =>
    matched.has(name)
  )
}

/** Returns a key that is equal for members with the same result of `matchedBy`. */
const matchKeyOf = ({ isFiltered }: KnownTopics, { topicRegex, topicFilter, memberId }: ConsumerMember): string =>
  isFiltered && topicRegex !== "" ? JSON.stringify([topicRegex, topicFilter?.key ?? [memberId]]) : topicRegex

/**
 * Returns a function that lists the ids of a member's subscribed topics. Members with the same subscription share one
 * list.
 */
const topicLists = (known: KnownTopics): ((member: ConsumerMember) => ReadonlyArray<Uuid>) => {
  const lists = new Map<ReadonlyArray<string>, Map<string, ReadonlyArray<Uuid>>>()
  return (member) => {
    const { topicNames } = member
    const key = matchKeyOf(known, member)
    const ofNames = lists.getOrInsertComputed(topicNames, () => new Map())
    return ofNames.getOrInsertComputed(key, () => {
      const names = [...topicNames, ...matchedBy(known, member)]
      return [...new Set(names.flatMap((name) => known.topics.topicByName(name)?.topicId ?? []))].sort()
    })
  }
}

const HASH_PRIME = 4_503_599_627_370_449
const PARTITION_FACTOR = 1_000_000_007

/**
 * Hashes topics and their partition counts, independently of their order. The hash of no topics is 0. Topic ids are
 * random, so summing the last digits of the ids is good enough. The hash is stored in the log, so this function must
 * never change.
 */
const hashOf = (topics: ReadonlyMap<Uuid, GroupTopic>): number => {
  let hash = 0
  for (const [topicId, { partitions }] of topics) {
    const ofTopic = (parseInt(topicId.slice(-12), 16) + PARTITION_FACTOR * partitions.length) % HASH_PRIME
    hash = (hash + ofTopic) % HASH_PRIME
  }
  return hash
}
