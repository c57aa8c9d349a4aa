/**
 * Read-only queries about KIP-848 groups [pure]: ConsumerGroupDescribe, and whether a member may commit or fetch
 * offsets.
 *
 * Kafka: ConsumerGroup.asDescribedGroup, validateOffsetCommit, validateOffsetFetch.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type OffsetCommitClaim } from "../group-types.ts"
import { type ConsumerGroup, GROUP_KEY, memberKey } from "./consumer-group.ts"
import { type ConsumerMember } from "./consumer-member.ts"
import { decodeMember } from "./consumer-records.ts"
import {
  type ConsumerGroupSettings,
  type DescribedConsumer,
  type DescribedConsumerGroup,
  type DescribedPartitions,
  type GroupTopics
} from "./consumer-types.ts"
import { sinceOf, withoutEpochs } from "./partitions.ts"
import { assignorOf } from "./target.ts"
import { type Group } from "../group-event.ts"

/** The first version of OffsetCommit that can carry a member epoch. */
const COMMIT_EPOCH_VERSION = 9

export const describeConsumerGroup = (
  groupId: string,
  group: Group | undefined,
  topics: GroupTopics,
  settings: ConsumerGroupSettings
): DescribedConsumerGroup => {
  const nothing = { errorMessage: null, groupId, groupEpoch: 0, assignmentEpoch: 0, assignorName: "", members: [] }
  if (groupId === "") return { ...nothing, errorCode: errorCodes.INVALID_GROUP_ID, groupState: "" }
  if (group?.type !== "consumer") {
    const errorMessage =
      group === undefined ? `Group ${groupId} not found.` : `Group ${groupId} is not a consumer group.`
    return { ...nothing, errorCode: errorCodes.GROUP_ID_NOT_FOUND, errorMessage, groupState: "" }
  }
  return {
    errorCode: errorCodes.NONE,
    errorMessage: null,
    groupId,
    groupState: group.state,
    groupEpoch: group.epoch,
    assignmentEpoch: group.assignmentEpoch,
    assignorName: assignorOf(group, settings),
    members: Array.from(group.members.values(), (member) => describeMember(member, topics))
  }
}

/** Describes a member. Its assignment includes the partitions that it is revoking. */
const describeMember = (member: ConsumerMember, topics: GroupTopics): DescribedConsumer => ({
  memberId: member.memberId,
  instanceId: member.instanceId,
  rackId: member.rackId,
  memberEpoch: member.epoch,
  clientId: member.clientId,
  clientHost: member.clientHost,
  subscribedTopicNames: member.topicNames,
  subscribedTopicRegex: member.topicRegex,
  assignment: named([...withoutEpochs(member.assigned), ...withoutEpochs(member.revoking)], topics),
  targetAssignment: named(member.target, topics),
  memberType: member.classic === undefined ? 1 : 0
})

/** `lists` may have several lists for one topic. */
const named = (lists: Iterable<readonly [Uuid, ReadonlyArray<number>]>, topics: GroupTopics): DescribedPartitions => ({
  topicPartitions: [...Map.groupBy(lists, ([topicId]) => topicId)].flatMap(([topicId, ofTopic]) => {
    const topic = topics.topicById(topicId)
    const partitions = ofTopic.flatMap(([, list]) => list)
    return topic === undefined ? [] : [{ topicId, topicName: topic.name, partitions }]
  })
})

/**
 * Validates an offset commit. A member may commit with its current epoch. With an older epoch, it may commit only the
 * partitions that it has held since that epoch (KIP-1251). So a member need not stop committing during reconciliation.
 */
export const consumerCommitProblem = (claim: OffsetCommitClaim, group: ConsumerGroup): number => {
  const { memberId, generationId: epoch } = claim
  if (epoch < 0 && group.members.size === 0) return errorCodes.NONE
  const member = group.members.get(memberId)
  if (member === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  // Neither a classic member nor a transactional producer understands the errors of the KIP-848 protocol.
  const hasClassicErrors = member.classic !== undefined || claim.isTransactional === true
  if (!hasClassicErrors && claim.version < COMMIT_EPOCH_VERSION) return errorCodes.UNSUPPORTED_VERSION
  if (epoch === member.epoch) return errorCodes.NONE
  const mayAll =
    epoch < member.epoch &&
    claim.partitions.every(({ topicId, partition }) => {
      const since = sinceOf(member.assigned, topicId, partition) ?? sinceOf(member.revoking, topicId, partition)
      return since !== undefined && epoch >= since
    })
  if (mayAll) return errorCodes.NONE
  return hasClassicErrors ? errorCodes.ILLEGAL_GENERATION : errorCodes.STALE_MEMBER_EPOCH
}

/**
 * Validates the member of an OffsetFetch request. It uses the group's records in the log, so it can run on any agent.
 * Only members of the KIP-848 protocol send their id and epoch. Throws `ProtocolError` if a record is malformed.
 */
export const offsetFetchProblem = (
  records: ReadonlyMap<string, Uint8Array> | undefined,
  memberId: string | null,
  memberEpoch: number
): number => {
  if (records === undefined || !records.has(GROUP_KEY) || (memberId === null && memberEpoch < 0)) return errorCodes.NONE
  const record = records.get(memberKey(memberId ?? ""))
  if (record === undefined) return errorCodes.UNKNOWN_MEMBER_ID
  const { epoch, classic } = decodeMember(memberId ?? "", record, undefined)
  if (epoch === memberEpoch) return errorCodes.NONE
  return classic === undefined ? errorCodes.STALE_MEMBER_EPOCH : errorCodes.ILLEGAL_GENERATION
}
