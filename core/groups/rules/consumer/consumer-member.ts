/**
 * One member of a KIP-848 group [pure]: its subscription, its target assignment, and its progress towards that target.
 *
 * While clients migrate between protocols, a member may use the classic protocol (`classic`). Its epoch then serves as
 * its generation.
 */
import { groupLimits } from "#core/groups/rules/limits.ts"
import { protocolBytes } from "../group-member.ts"
import { type MemberProtocol, type MemberName } from "../group-types.ts"
import {
  countPartitions,
  type HeldPartitions,
  NO_PARTITIONS,
  NOTHING_HELD,
  type TopicPartitions
} from "./partitions.ts"
import { type TopicFilter } from "./consumer-types.ts"
import { type Uuid } from "#core/model/uuid.ts"

/** The epoch with which a static member leaves temporarily. Kafka: LEAVE_GROUP_STATIC_MEMBER_EPOCH. */
export const STATIC_LEAVE_EPOCH = -2
export const LEAVE_EPOCH = -1

/**
 * A member's progress towards its target assignment.
 *
 * - `stable`: the member has all the partitions that are assigned to it in its epoch.
 * - `unrevoked`: the member must revoke some partitions first, and stays in its old epoch until then.
 * - `unreleased`: the member has part of its target, and waits for other members to release the remaining partitions.
 */
export type ReconcileState = "stable" | "unrevoked" | "unreleased"

export interface ClassicSide {
  readonly sessionTimeoutMs: number
  /** The member's protocols, all of the type "consumer". */
  readonly protocols: ReadonlyArray<MemberProtocol>
}

export interface ConsumerMember extends MemberName {
  rackId: string | null
  clientId: string
  clientHost: string
  rebalanceTimeoutMs: number
  serverAssignor: string | null
  /** The names are unique and sorted. Members with the same topics share the list. */
  topicNames: ReadonlyArray<string>
  /** Empty if the member has no regular expression. */
  topicRegex: string
  /**
   * The topics that the member has permission to describe, as of its last heartbeat. This field, `comparedFilterKey`
   * and `offeredTopics` are not in the log, so a new coordinator rebuilds them.
   */
  topicFilter: TopicFilter | undefined
  /** The key of the `topicFilter` that the target assignment was last checked against. */
  comparedFilterKey: string | undefined
  /**
   * The sorted topics that the target assignment was computed from. Members with the same subscription and filter share
   * the list.
   */
  offeredTopics: ReadonlyArray<Uuid> | undefined
  classic: ClassicSide | undefined
  epoch: number
  /** The member's previous epoch. It is still accepted, because the last response may have been lost. */
  previousEpoch: number
  state: ReconcileState
  assigned: HeldPartitions
  /** The member holds these partitions until it reports that it has revoked them. */
  revoking: HeldPartitions
  target: TopicPartitions
  sessionEndsMs: number
  /**
   * The deadlines for revoking partitions, and for a classic member's JoinGroup and SyncGroup. A member that misses one
   * is removed.
   */
  revokeEndsMs: number
  joinEndsMs: number
  syncEndsMs: number
  /** The memory that is counted for this member in the group's total. */
  bytes: number
}

export const newConsumer = (memberId: string, instanceId: string | null): ConsumerMember => ({
  memberId,
  instanceId,
  rackId: null,
  clientId: "",
  clientHost: "",
  rebalanceTimeoutMs: -1,
  serverAssignor: null,
  topicNames: [],
  topicRegex: "",
  topicFilter: undefined,
  comparedFilterKey: undefined,
  offeredTopics: undefined,
  classic: undefined,
  epoch: 0,
  previousEpoch: -1,
  state: "stable",
  assigned: NOTHING_HELD,
  revoking: NOTHING_HELD,
  target: NO_PARTITIONS,
  sessionEndsMs: Infinity,
  revokeEndsMs: Infinity,
  joinEndsMs: Infinity,
  syncEndsMs: Infinity,
  bytes: 0
})

export const isReconciledTo = (member: ConsumerMember, epoch: number): boolean =>
  member.state === "stable" && member.epoch === epoch

/** Estimates the member's memory use. The member's records in the log are never larger than this estimate. */
export const consumerBytes = (member: ConsumerMember): number => {
  const { memberId, instanceId, rackId, clientId, clientHost, topicRegex, classic, topicNames } = member
  let characters = memberId.length + clientId.length + clientHost.length + topicRegex.length
  characters += (instanceId?.length ?? 0) + (rackId?.length ?? 0)
  for (const name of topicNames) characters += name.length + 1
  const topics = member.assigned.size + member.revoking.size + member.target.size
  const partitions =
    countPartitions(member.assigned) + countPartitions(member.revoking) + countPartitions(member.target)
  const protocols = classic === undefined ? 0 : protocolBytes(classic.protocols)
  return groupLimits.groupMemberBytes + 2 * characters + 128 * topics + 16 * partitions + protocols
}

export const deadlineOf = (member: ConsumerMember): number =>
  Math.min(member.sessionEndsMs, member.revokeEndsMs, member.joinEndsMs, member.syncEndsMs)
