/**
 * Decides which batches of a Produce request may be appended. The checks of a partition run in Kafka's order: the
 * permission, the topic and the partition, the batch itself, and then whether this agent may append it.
 */
import type { Mutable } from "effect/Types"
import { type Access } from "#core/security/authorization/access.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { storedTimestampOf } from "#core/model/stored-timestamp.ts"
import { isForeignTopic } from "#core/model/topic-placement.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type RequestValidator } from "#core/produce/admission/request-validator.ts"
import { type UncheckedBatch } from "#core/produce/admission/validation-job.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { deriveCrcOfBatches } from "#core/records/crc32c-combine.ts"
import { type BatchAccepted, type BatchRules } from "#core/records/validate-batch.ts"
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { type Certainty, findPartition, findTopic, type TopicReference } from "#core/server/topic-lookup.ts"
import { allowsTopic, authorizeTopic } from "#core/security/requests/access-checks.ts"
import { type AgentServices } from "./handler.ts"
import { refuseIfLate } from "./late-requests/transactions.ts"
import {
  type Accepted,
  type PartitionResponse,
  refused,
  refusedAsInvalid,
  type TopicResponses
} from "#core/produce/produce-response.ts"
import { type ProducerWindow } from "#core/server/producer-window.ts"
import { clientWriterOf, type Refusal, writePolicyOf, writeRefusalOf } from "#core/produce/write-policy.ts"
import { admitFollowingTopics, ServedTopics } from "./topics/replicas.ts"
import { brokerConfigsOf } from "./topics/resource-configs.ts"
import { transactionalIdProblem } from "./transactions/transaction-handler.ts"
import { type BatchSummary, type TransactionRole } from "#core/segment/run-summary.ts"

type TopicData = RequestOf<typeof Produce>["topicData"][number]

const FENCED = "this agent is stopping or cannot write: produce to another agent of the region"
const PINNED = "this topic is pinned to another region: produce to the partition's leader"
const SPREAD = "this producer can use further broker ids: request metadata, and send the batch again"
const LATE = "the batch may be a delayed part of an aborted transaction: send it again"
const TOO_MANY =
  "this principal (max.producers.per.principal) or the cluster has too many producers: reuse producers instead of creating new ones"

/** The placeholder for the response of an accepted batch. */
const UNDECIDED = refused(-1, errorCodes.UNKNOWN_SERVER_ERROR)
const NO_RECORDS = Buffer.alloc(0)

/** The first version that identifies topics only by id. */
const BY_ID_SINCE = 13
/** The first version that selects transaction protocol 2. */
export const PROTOCOL_2_SINCE = 12

const referenceOf = ({ name, topicId }: TopicData, apiVersion: number): TopicReference =>
  apiVersion >= BY_ID_SINCE ? { name: null, topicId } : { name, topicId: UUID_ZERO }

export const referencesOf = ({ topicData }: RequestOf<typeof Produce>, apiVersion: number) =>
  topicData.map((data) => ({
    ...referenceOf(data, apiVersion),
    partitions: data.partitionData.map(({ index }) => index)
  }))

/** Returns whether a refusal would be wrong if another agent has just promoted a topic or initialized a producer. */
export const mayBeWronglyRefused = (
  { log: { state }, buffer }: AgentServices,
  references: ReadonlyArray<TopicReference>,
  transactionalId: string | null,
  producerIds: ReadonlyArray<number>
): boolean =>
  references.some((reference) => {
    const topic = findTopic(state, reference)
    const writer = producerIds.length > 0 ? "transaction" : "producer"
    return isMirrored(topic) && writePolicyOf(topic, writer, buffer.isForwarded) === "refuse"
  }) || producerIds.some((producerId) => !isProducerOf(state, transactionalId, producerId))

/** A request whose batches have not been appended yet. */
export interface PendingProduce {
  readonly services: AgentServices
  readonly request: RequestOf<typeof Produce>
  readonly context: RequestContext
  readonly access: Access
  readonly certainty: Certainty
  readonly validator: RequestValidator
  readonly window: ProducerWindow
}

/** Returns the batches that `admitBatches` would validate in the current log state. It has no side effects. */
export const batchesToValidate = (pending: PendingProduce): ReadonlyArray<UncheckedBatch> => {
  const { state } = pending.services.log
  const batches: Array<UncheckedBatch> = []
  for (const data of pending.request.topicData) {
    const reference = referenceOf(data, pending.context.apiVersion)
    const topic = findTopic(state, reference)
    if (topic === undefined || isInternalTopic(topic.name)) continue
    if (!allowsTopic(state, pending.access, "Write", reference)) continue
    const rules = rulesOf(pending, topic)
    for (const { index, records } of data.partitionData) {
      if (records !== null && topic.partitions[index] !== undefined) batches.push({ records, rules })
    }
  }
  return batches
}

const rulesOf = ({ services, validator }: PendingProduce, topic: TopicState): BatchRules =>
  validator.rulesOf(effectiveTopicConfig(topic.configs, brokerConfigsOf(services)))

/** The values that are the same for all batches of a request, and the batches that were admitted so far. */
interface Admission {
  readonly pending: PendingProduce
  readonly served: ServedTopics
  readonly owner: ProducerOwner
  /** The role of the request's transactional batches. */
  readonly transaction: TransactionRole
  /** Whether those batches may belong to an aborted transaction. */
  readonly isLate: boolean
  readonly accepted: Array<Accepted>
}

/**
 * Judges all batches by the current log state. The caller must append the accepted batches before it waits for
 * anything. Their places in `responses` hold a placeholder until their outcomes are filled in.
 */
export const admitBatches = (
  pending: PendingProduce
): { readonly accepted: ReadonlyArray<Accepted>; readonly responses: TopicResponses } => {
  const { services, request } = pending
  const { apiVersion, listener, principal, seenSeq } = pending.context
  const followsPinned = admitFollowingTopics(services, pending.context, () => request.topicData.map(({ name }) => name))
  const admission: Admission = {
    pending,
    served: new ServedTopics(services.cluster, listener, followsPinned),
    owner: services.producerAdmission.ownerOf(principal),
    transaction: { kind: "records", seenSeq, addsPartition: apiVersion >= PROTOCOL_2_SINCE },
    isLate: request.transactionalId !== null && refuseIfLate(services, pending.context, request),
    accepted: []
  }
  const responses = request.topicData.map((data) => ({
    name: data.name,
    topicId: data.topicId,
    partitionResponses: admitTopic(admission, data)
  }))
  return { accepted: admission.accepted, responses }
}

const admitTopic = (admission: Admission, data: TopicData): Array<PartitionResponse> => {
  const { services, request, context, access, certainty, validator, window } = admission.pending
  const reference = referenceOf(data, context.apiVersion)
  if (!authorizeTopic(services.log.state, access, "Write", reference)) {
    return data.partitionData.map(({ index }) => refused(index, errorCodes.TOPIC_AUTHORIZATION_FAILED))
  }
  const topic = findTopic(services.log.state, reference)
  const rules = topic === undefined || isInternalTopic(topic.name) ? undefined : rulesOf(admission.pending, topic)
  const partitionResponses: Array<PartitionResponse> = []
  const admit = (index: number, records: Buffer): PartitionResponse => {
    const state = findPartition(topic, reference, index, certainty)
    if (typeof state === "number") return refused(index, state)
    if (rules === undefined) {
      const message = `${state.topic.name} is an internal topic, which clients cannot write to`
      return refused(index, errorCodes.INVALID_TOPIC_EXCEPTION, message)
    }
    const verdict = validator.verdictOf(records, rules)
    if (!verdict.ok) return refusedAsInvalid(state, verdict)
    const batch: Accepted = {
      topicId: state.topic.topicId,
      partition: index,
      timestampType: rules.timestampType,
      batch: verdict.batch,
      crc: deriveCrcOfBatches(verdict.batch),
      summary: summaryOf(verdict, rules, admission),
      sender: context,
      client: context.client,
      request: context.operation,
      window: request.acks === 0 ? undefined : window,
      state,
      partitionResponses,
      slot: partitionResponses.length
    }
    const refusal = admissionRefusal(admission, batch, state)
    if (refusal !== undefined) return refused(index, ...refusal)
    admission.accepted.push(batch)
    return UNDECIDED
  }
  for (const { index, records } of data.partitionData) partitionResponses.push(admit(index, records ?? NO_RECORDS))
  return partitionResponses
}

/** The summary is a separate object, because it outlives the request's bytes. */
const summaryOf = (
  verdict: BatchAccepted,
  { timestampType }: BatchRules,
  { owner, transaction }: Admission
): BatchSummary => {
  const summary: Mutable<BatchSummary> = {
    offsetCount: verdict.offsetCount,
    // With LogAppendTime, all records get the time of the commit. Log entries cannot store a time beyond the year
    // 73,000. A record with a later timestamp is stored unchanged, but lookups by time treat its timestamp as
    // `limits.timestampMsMax`.
    maxTimestampMs: timestampType === "append" ? -1 : storedTimestampOf(verdict.maxTimestampMs),
    producerId: verdict.producerId,
    producerEpoch: verdict.producerEpoch,
    baseSequence: verdict.baseSequence
  }
  if (owner !== undefined && verdict.producerId >= 0) summary.owner = owner
  if (verdict.isTransactional) summary.transaction = transaction
  return summary
}

/**
 * Returns the reason why a valid batch may not be appended, or undefined if it may. A batch that its producer may
 * send again is marked as lost, so that the producer's later batches cannot overtake it.
 */
const admissionRefusal = (
  { pending: { services, request, context, certainty, window }, served, isLate }: Admission,
  batch: SegmentBatch,
  { topic }: PartitionState
): Refusal | undefined => {
  const { log, buffer, cluster, producerAdmission, spreading } = services
  const { transactionalId } = request
  const { transaction, producerId } = batch.summary
  if (!served.has(topic)) {
    buffer.markLost(batch)
    return [errorCodes.NOT_LEADER_OR_FOLLOWER, isForeignTopic(topic, cluster.region) ? PINNED : FENCED]
  }
  // Forwarded batches and early commands do not pass `CommitLog.submit`, which refuses all other changes.
  if (services.writeHold.isActive()) {
    buffer.markLost(batch)
    return [errorCodes.NOT_ENOUGH_REPLICAS, WRITES_ARE_HELD]
  }
  if (writePolicyOf(topic, clientWriterOf(batch), buffer.isForwarded) === "refuse") {
    buffer.markLost(batch)
    return writeRefusalOf(topic, { certainty, databaseMs: log.databaseMs(), isForwarded: buffer.isForwarded(topic) })
  }
  if (transaction !== undefined && !isProducerOf(log.state, transactionalId, producerId)) {
    if (certainty === "unconfirmed") buffer.markLost(batch)
    return unknownProducerRefusal(transactionalId ?? "", certainty)
  }
  if (transaction !== undefined && isLate) {
    buffer.markLost(batch)
    return [errorCodes.NOT_ENOUGH_REPLICAS, LATE]
  }
  if (spreading.observe(context, window, batch) === "refuse") {
    buffer.markLost(batch)
    return [errorCodes.NOT_LEADER_OR_FOLLOWER, SPREAD]
  }
  return producerAdmission.admits(batch) ? undefined : [errorCodes.THROTTLING_QUOTA_EXCEEDED, TOO_MANY]
}

/** Returns the producer ids of the request's transactional batches. The batches have not been validated yet. */
export const transactionalProducerIdsOf = ({ topicData }: RequestOf<typeof Produce>): ReadonlyArray<number> => {
  const producerIds: Array<number> = []
  for (const { partitionData } of topicData) {
    for (const { records } of partitionData) {
      if (batchHeader.startsWithTransactional(records)) producerIds.push(batchHeader.producerId(records, 0))
    }
  }
  return producerIds
}

/**
 * The sequencer knows only a batch's producer id. The agent must therefore check that this producer id belongs to the
 * request's transactional id, which is the resource that the client is authorized to write to.
 */
const isProducerOf = (state: LogState, transactionalId: string | null, producerId: number): boolean =>
  state.transactions.ofProducer(producerId)?.transactionalId === transactionalId

/** Returns the error for a batch for which `isProducerOf` is false. It is retriable if the log state may be behind. */
const unknownProducerRefusal = (transactionalId: string, certainty: Certainty): Refusal => {
  const problem = transactionalIdProblem(transactionalId)
  if (problem !== undefined) return [errorCodes.INVALID_REQUEST, problem]
  return certainty === "confirmed"
    ? [errorCodes.INVALID_PRODUCER_ID_MAPPING, "the batch's producer id does not belong to the transactional id"]
    : [errorCodes.NOT_ENOUGH_REPLICAS, "this agent cannot look up the transactional id at the moment"]
}
