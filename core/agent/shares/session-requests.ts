/** What ShareFetch and ShareAcknowledge have in common: the permission, the session and the acknowledgements. */
import { Effect } from "effect"
import { type Access } from "#core/security/authorization/access.ts"
import { startOffsetOf } from "#core/log/features/shares/share-partition.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { type ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { DONE, errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"
import {
  type AcknowledgementBatch,
  batchesProblem,
  NOT_ACQUIRED,
  settledRangesOf
} from "#core/groups/shares/acknowledgements.ts"
import { type StepResult } from "#core/groups/shares/delivery-steps.ts"
import { shareLimits } from "#core/groups/shares/limits.ts"
import { type ShareSession } from "#core/groups/shares/share-session.ts"
import { type SessionRequest } from "#core/groups/shares/share-sessions.ts"
import { type AgentServices } from "../handler.ts"
import { GROUP_DENIED, TOPIC_DENIED } from "#core/security/requests/access-checks.ts"

type Request = RequestOf<typeof ShareAcknowledge>

export interface RequestedPartition extends TopicPartition {
  readonly batches: ReadonlyArray<AcknowledgementBatch>
}

export const failureOf = (outcome: Outcome) => ({
  ...outcome,
  acquisitionLockTimeoutMs: 0,
  responses: [],
  nodeEndpoints: []
})

export const successOf = <Topic>({ shares }: AgentServices, { groupId }: ShareSession, responses: Array<Topic>) => ({
  ...DONE,
  acquisitionLockTimeoutMs: shares.configOf(groupId).lockMs,
  responses,
  nodeEndpoints: []
})

/** Kafka has no specific error code for some invalid requests. */
export const unclassified = (problem: string): Outcome => refusal(errorCodes.UNKNOWN_SERVER_ERROR, problem)

export const NEGATIVE_PARTITION = unclassified("A partition index must not be negative.")

export const READS_GROUP = {
  of: ({ groupId }: Request) => ["Read", groupResource(groupId ?? "")] as const,
  denied: () => failureOf(GROUP_DENIED)
}

/** Agents send no leader hints (docs/internals/decisions/0047). */
export const NO_LEADER = { leaderId: -1, leaderEpoch: -1 }

/** If a partition is listed twice, its batches are joined. */
export const requestedOf = ({ topics }: Request): ReadonlyArray<RequestedPartition> => {
  const listed = topics.flatMap(({ topicId, partitions }) =>
    partitions.map(({ partitionIndex, acknowledgementBatches }) => ({
      topicId,
      partition: partitionIndex,
      batches: acknowledgementBatches
    }))
  )
  return Array.from(Map.groupBy(listed, partitionKeyOf).values(), (same) => ({
    ...same[0]!,
    batches: same.flatMap(({ batches }) => batches)
  }))
}

export const admitSession = (
  { shares }: AgentServices,
  { groupId, memberId, shareSessionEpoch: epoch }: Request,
  { principal, history: connection }: RequestContext,
  changes: Pick<SessionRequest, "added" | "forgotten">
): ShareSession | Outcome => {
  const { shareGroupIdLengthMax, shareMemberIdLengthMax } = shareLimits
  if (groupId === null || groupId.length > shareGroupIdLengthMax)
    return invalidRequest(`GroupId must be set, and have at most ${shareGroupIdLengthMax} characters.`)
  if (!memberId || memberId.length > shareMemberIdLengthMax)
    return invalidRequest(`MemberId must have 1 to ${shareMemberIdLengthMax} characters.`)
  const admitted = shares.admit({ groupId, memberId, principal, epoch, connection, ...changes })
  if ("errorCode" in admitted && admitted.errorCode === errorCodes.SHARE_SESSION_LIMIT_REACHED)
    shares.telemetry.noteLimitReached(groupId, admitted)
  return admitted
}

const UNKNOWN_TOPIC = refusal(errorCodes.UNKNOWN_TOPIC_ID, "There is no topic with this id.")
export const UNKNOWN_PARTITION = refusal(errorCodes.UNKNOWN_TOPIC_OR_PARTITION, "There is no such topic or partition.")

/** Returns the partition if the client may read it. Only `authorize` audits a denial. */
export const findReadable = (
  state: LogState,
  access: Access,
  { topicId, partition }: TopicPartition,
  check: "allows" | "authorize"
): PartitionState | Outcome => {
  const topic = state.topicById(topicId)
  if (topic === undefined) return UNKNOWN_TOPIC
  return access[check]("Read", topicResource(topic.name))
    ? (topic.partitions[partition] ?? UNKNOWN_PARTITION)
    : TOPIC_DENIED
}

const BY_RESULT: Readonly<Record<StepResult, Outcome>> = {
  settled: DONE,
  "lock-lost": NOT_ACQUIRED,
  full: refusal(
    errorCodes.REQUEST_TIMED_OUT,
    "The cluster has too many ranges of unfinished records. Acknowledge whole ranges, or delete unused share groups."
  ),
  unknown: refusal(errorCodes.REQUEST_TIMED_OUT, "The commit log is unavailable, so the outcome is unknown.")
}

export interface Acknowledging {
  readonly services: AgentServices
  readonly session: ShareSession
  readonly access: Access
  readonly isRenewAck: boolean
}

/**
 * Queues the acknowledgements at once, and returns an effect that waits for their commit. They need no bucket, so an
 * agent accepts them even while it redirects its clients.
 */
export const acknowledge = (
  acknowledging: Acknowledging,
  requested: ReadonlyArray<RequestedPartition>
): Effect.Effect<ReadonlyArray<Outcome>> => {
  const { shares } = acknowledging.services
  const untilMs = shares.nowMs() + shareLimits.shareCommitWaitMs
  const outcomes = requested.map((partition) => queueAcknowledgement(acknowledging, partition))
  return Effect.suspend(() => {
    shares.steps.flush()
    return Effect.timeoutOrElse(Effect.all(outcomes), {
      duration: Math.max(1, untilMs - shares.nowMs()),
      orElse: () => Effect.succeed(requested.map(() => BY_RESULT.unknown))
    })
  })
}

const queueAcknowledgement = (
  { services: { log, shares }, session, access, isRenewAck }: Acknowledging,
  { batches, ...place }: RequestedPartition
): Effect.Effect<Outcome> => {
  if (log.state.topicById(place.topicId) === undefined) return Effect.succeed(UNKNOWN_TOPIC)
  const problem = batchesProblem(batches, isRenewAck)
  const state = problem === undefined ? findReadable(log.state, access, place, "authorize") : invalidRequest(problem)
  if ("errorCode" in state) return Effect.succeed(state)
  if (batches.length === 0) return Effect.succeed(DONE)
  const share = log.state.shares.partition({ groupId: session.groupId, ...place })
  const config = shares.configOf(session.groupId)
  // As in Kafka, a share partition is unknown until it has been fetched. Every acquisition leaves a turn.
  if (share === undefined || (share.turns.length === 0 && !shares.queues.has(share)))
    return Effect.succeed(UNKNOWN_PARTITION)
  const ranges = settledRangesOf(batches, {
    held: session.heldIn(place),
    share,
    startOffset: startOffsetOf(share, state),
    config
  })
  if ("errorCode" in ranges) return Effect.succeed(ranges)
  const { renewed = [], ended = [] } = Object.groupBy(ranges, ({ outcome }) =>
    outcome === "renewed" ? outcome : "ended"
  )
  session.renew(place, renewed, shares.nowMs() + config.lockMs)
  return Effect.map(shares.settle(session, place, ranges), (result) => {
    // Until the client learns of a success, the session keeps the records, so that the client can retry.
    if (result === "settled") session.forget(place, ended)
    if (result === "full") shares.telemetry.noteLimitReached(session.groupId, BY_RESULT.full)
    return BY_RESULT[result]
  })
}

export const byTopic = <Partition extends { readonly topicId: string }>(all: Iterable<Partition>) =>
  Array.from(
    Map.groupBy(all, ({ topicId }) => topicId),
    ([topicId, partitions]) => ({ topicId, partitions })
  )
