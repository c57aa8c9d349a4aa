/**
 * Read-only queries about groups [pure]: DescribeGroups, ListGroups, whether a group may be deleted, and whether its
 * offsets may be committed, deleted or expired.
 *
 * Kafka: GroupMetadataManager.describeGroups, ClassicGroup.validateOffsetCommit, validateOffsetDelete,
 * validateDeleteGroup, offsetExpirationCondition, OffsetMetadataManager.validateOffsetCommit.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CONSUMER_PROTOCOL_TYPE } from "./classic-group.ts"
import { consumerCommitProblem } from "./consumer/consumer-views.ts"
import { metadataOf, NO_BYTES } from "./group-member.ts"
import { type DescribedGroup, type ListedGroup, type OffsetCommitClaim } from "./group-types.ts"
import { type Group } from "./group-event.ts"

/**
 * The first version of DescribeGroups in which an unknown group is an error (KIP-1043). Older versions report it as
 * Dead.
 */
const DESCRIBE_UNKNOWN_VERSION = 6
/** The first version of OffsetCommit that has GROUP_ID_NOT_FOUND (KIP-848). */
const COMMIT_UNKNOWN_VERSION = 9

/** Describes a classic group. KIP-848 groups have their own API, and DescribeGroups treats them as unknown. */
export const describeGroup = (groupId: string, group: Group | undefined, version: number): DescribedGroup => {
  if (group?.type !== "classic") {
    const isError = version >= DESCRIBE_UNKNOWN_VERSION
    const errorCode = isError ? errorCodes.GROUP_ID_NOT_FOUND : errorCodes.NONE
    return { errorCode, groupId, state: "Dead", protocolType: "", protocol: "", members: [] }
  }
  const isStable = group.state === "Stable"
  return {
    errorCode: errorCodes.NONE,
    groupId,
    state: group.state,
    protocolType: group.protocolType ?? "",
    protocol: isStable ? (group.protocol ?? "") : "",
    members: Array.from(group.members.values(), (member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      metadata: isStable ? (metadataOf(member, group.protocol) ?? NO_BYTES) : NO_BYTES,
      assignment: member.assignment
    }))
  }
}

/** Empty filters match everything. As in Kafka, filters ignore case. */
export const listGroups = (
  groups: Iterable<Group | (Omit<ListedGroup, "protocolType"> & { readonly type: "share" })>,
  states: ReadonlyArray<string>,
  types: ReadonlyArray<string>
): ReadonlyArray<ListedGroup> => {
  const wantedTypes = new Set(types.map((type) => type.toLowerCase()))
  const wanted = new Set(states.map((state) => state.toLowerCase()))
  const listed: Array<ListedGroup> = []
  for (const group of groups) {
    const { groupId, type } = group
    if (wantedTypes.size > 0 && !wantedTypes.has(type)) continue
    const { state } = group
    if (wanted.size > 0 && !wanted.has(state.toLowerCase())) continue
    const protocolType = group.type === "classic" ? (group.protocolType ?? "") : type
    listed.push({ groupId, protocolType, state, type })
  }
  return listed
}

/**
 * Returns the error code for deleting a group. The empty group id is valid here, because offsets can be committed to
 * it.
 */
export const deleteProblem = (group: Group | undefined): number => {
  if (group === undefined) return errorCodes.GROUP_ID_NOT_FOUND
  return group.state === "Empty" ? errorCodes.NONE : errorCodes.NON_EMPTY_GROUP
}

export const commitProblem = (claim: OffsetCommitClaim, group: Group | undefined): number => {
  const { memberId, instanceId, generationId, isTransactional = false } = claim
  const isAnonymous = generationId < 0 && memberId === "" && instanceId === null
  // A producer from before KIP-447 does not identify the member. Only its transactional id fences it.
  if (isTransactional && isAnonymous) return errorCodes.NONE
  if (group === undefined) {
    if (generationId < 0) return errorCodes.NONE
    const hasNotFound = !isTransactional && claim.version >= COMMIT_UNKNOWN_VERSION
    return hasNotFound ? errorCodes.GROUP_ID_NOT_FOUND : errorCodes.ILLEGAL_GENERATION
  }
  if (group.type === "consumer") return consumerCommitProblem(claim, group)
  // Administrators and consumers that assign partitions themselves may commit only while there are no members.
  if (generationId < 0 && group.state === "Empty") return errorCodes.NONE
  if (isAnonymous) return errorCodes.UNKNOWN_MEMBER_ID
  const member = group.findCurrentMember(claim)
  if (typeof member === "number") return member
  return group.state === "CompletingRebalance" && !isTransactional ? errorCodes.REBALANCE_IN_PROGRESS : errorCodes.NONE
}

/** Validates an OffsetDelete request as a whole. */
export const offsetDeleteProblem = (group: Group | undefined): number => {
  if (group === undefined) return errorCodes.GROUP_ID_NOT_FOUND
  if (group.type === "consumer" || group.state === "Empty") return errorCodes.NONE
  return group.protocolType === CONSUMER_PROTOCOL_TYPE ? errorCodes.NONE : errorCodes.NON_EMPTY_GROUP
}

/** Validates one topic of an OffsetDelete request that has passed `offsetDeleteProblem`. */
export const offsetDeleteTopicProblem = (group: Group, topic: string): number =>
  group.isSubscribedTo(topic) ? errorCodes.GROUP_SUBSCRIBED_TO_TOPIC : errorCodes.NONE

/**
 * Returns when the retention period (`offsets.retention.minutes`) starts for a topic's offsets (KIP-211): when the
 * group became empty, at the commit, or never.
 */
export const offsetExpiry = (group: Group, topic: string): "sinceEmpty" | "sinceCommit" | "never" => {
  if (group.type === "consumer") return group.isSubscribedTo(topic) ? "never" : "sinceCommit"
  if (group.protocolType === null) return "sinceCommit"
  if (group.state === "Empty") return "sinceEmpty"
  const isKnown = group.state === "Stable" && group.subscribedTopics !== undefined
  return isKnown && !group.isSubscribedTo(topic) ? "sinceCommit" : "never"
}
