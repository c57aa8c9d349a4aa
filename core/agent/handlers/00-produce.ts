/**
 * Produce (key 0), served v3-13, advertised 0-13.
 *
 * The handler validates every batch (core/records), adds it to the open segment without copying, and responds once its
 * log entry is confirmed. Errors are per partition. acks=1 means the same as acks=all, because no weaker guarantee
 * would be cheaper. With acks=0 there is no response, and any error closes the connection, as in Kafka.
 *
 * - v8+ identifies invalid records (KIP-467).
 * - v10+ has CurrentLeader, which is never set because any agent serves any partition. An agent that is fenced
 *   (regions/fencing.ts) or leaving (regions/leaving.ts) returns NOT_LEADER_OR_FOLLOWER.
 * - v11+ has TRANSACTION_ABORTABLE.
 * - v12+ selects transaction protocol 2, in which a batch adds its partition to the transaction (KIP-890).
 * - v13 uses topic ids.
 *
 * The request's timeout_ms is ignored, because writing and committing have their own timeouts.
 */
import { Clock, Effect } from "effect"
import { deriveCrcOfBatches } from "#core/records/derived-crc.ts"
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { LEVEL_OF_TRANSACTIONS } from "#core/log/format/format-level.ts"
import { type TransactionRole } from "#core/log/format/transaction.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { effectiveBrokerConfigs } from "#core/config/broker-config.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { agentLimits } from "#core/agent/limits.ts"
import { limits } from "#core/model/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { validateProduced } from "#core/records/validate-batch.ts"
import { type AgentServices, defineHandler } from "../handler.ts"
import { isProducerOf, transactionalProducerIdsOf, unknownProducerRefusal } from "../transactional-batches.ts"
import { isMirrored, mirroredWriteRefusal } from "../mirrored-topics.ts"
import { NO_RESPONSE, type Reply, type RequestContext } from "#core/server/reply.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { errorOfBatchFailure, errorOfBatchResult } from "#core/log/kafka-error.ts"
import { dynamicConfigsOf } from "../resource-configs.ts"
import { type BatchOutcome } from "#core/produce/segment-buffer.ts"
import { type ProducerOwner } from "#core/security/producer-owner.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { type Certainty, confirmState, findPartition, findTopic } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/authorization/access.ts"
import { authorizeTopic, confirmIfMissingOrDenied } from "../access-checks.ts"
import { PER_RESOURCE } from "../access-rule.ts"
import { transactionalIdResource } from "#core/security/acl.ts"

type Request = RequestOf<typeof Produce>
type Response = ResponseInput<typeof Produce>
type PartitionResponse = Response["responses"][number]["partitionResponses"][number]

const FENCED = "this agent is stopping or cannot write: produce to another agent of the region"
const TOO_MANY =
  "this principal has too many producers (max.producers.per.principal): reuse producers instead of creating new ones"

const NO_RECORDS = Buffer.alloc(0)

/** The first version that identifies topics only by id. */
const BY_ID_SINCE = 13
/** The first versions that have TRANSACTION_ABORTABLE, and transaction protocol 2. */
const ABORTABLE_SINCE = 11
const PROTOCOL_2_SINCE = 12

const referenceOf = (name: string, topicId: string, apiVersion: number) =>
  apiVersion >= BY_ID_SINCE ? { name: null, topicId } : { name, topicId: UUID_ZERO }

const refused = (index: number, errorCode: number, errorMessage: string | null = null): PartitionResponse => ({
  index,
  errorCode,
  baseOffset: -1,
  logAppendTimeMs: -1,
  logStartOffset: -1,
  errorMessage
})

/** A batch that was added to the segment, and the place of its result in the response. */
interface Accepted extends SegmentBatch {
  readonly state: PartitionState
  readonly partitionResponses: Array<PartitionResponse>
  readonly slot: number
  /** The sequencer's decision, once it is known. */
  result?: BatchResult
}

/** The validation state of one request. */
interface RequestChecks {
  /**
   * The remaining budget of uncompressed bytes for the request's batches. It stops a hostile request from keeping the
   * agent busy for minutes.
   */
  bytesLeft: number
  /** The uncompressed bytes that may still be recompressed. */
  recompressedBytesLeft: number
  /**
   * The time on the database's clock and on this machine's clock. Record timestamps are checked against both, so that
   * one wrong clock cannot cause rejections.
   */
  readonly clocksMs: readonly [number, number]
  /** Topic defaults from broker configs. */
  readonly defaults: ReadonlyMap<string, string>
  readonly owner: ProducerOwner
  /** The role of the request's transactional batches. */
  readonly transaction: TransactionRole
}

/** Validates one partition's records. Returns a batch that may join the segment, or the error. */
const check = (
  apiVersion: number,
  state: PartitionState,
  records: Buffer,
  checks: RequestChecks
): { readonly pending: SegmentBatch } | { readonly refusal: (index: number) => PartitionResponse } => {
  const config = effectiveTopicConfig(state.topic.configs, checks.defaults)
  const result = validateProduced(records, {
    apiVersion,
    maxBytes: config.maxMessageBytes,
    isCompacted: config.isCompacted,
    timestampType: config.timestampType,
    timestampBeforeMaxMs: config.timestampBeforeMaxMs,
    timestampAfterMaxMs: config.timestampAfterMaxMs,
    nowMsLeast: Math.min(...checks.clocksMs),
    nowMsMost: Math.max(...checks.clocksMs),
    isHeaderTrusted: config.isHeaderTrusted,
    compressionType: config.compressionType,
    compressionLevel: config.compressionLevel,
    uncompressedBytesMax: Math.max(1, Math.min(limits.batchBytesUncompressedMax, checks.bytesLeft)),
    recompressedBytesMax: checks.recompressedBytesLeft
  })
  checks.bytesLeft = Math.max(0, checks.bytesLeft - result.uncompressedBytes)
  if (result.isRecompressed) {
    checks.recompressedBytesLeft = Math.max(0, checks.recompressedBytesLeft - result.uncompressedBytes)
  }
  if (!result.ok) {
    const { errorCode, message, recordErrors } = result
    return {
      refusal: (index) => ({
        ...refused(index, errorCode, message),
        logStartOffset: state.logStartOffset,
        recordErrors: recordErrors.map(({ batchIndex, message: batchIndexErrorMessage }) => ({
          batchIndex,
          batchIndexErrorMessage
        }))
      })
    }
  }
  return {
    pending: {
      topicId: state.topic.topicId,
      partition: state.partition,
      timestampType: config.timestampType,
      batch: result.batch,
      crc: deriveCrcOfBatches(result.batch),
      // The summary is a separate object, because it outlives the request's bytes.
      summary: {
        offsetCount: result.offsetCount,
        // With LogAppendTime, all records get the time of the commit. Log entries cannot store a time beyond the year
        // 73,000. A record with a later timestamp is stored unchanged, but lookups by time treat its timestamp as
        // `limits.timestampMsMax`.
        maxTimestampMs: config.timestampType === "append" ? -1 : Math.min(result.maxTimestampMs, limits.timestampMsMax),
        producerId: result.producerId,
        producerEpoch: result.producerEpoch,
        baseSequence: result.baseSequence,
        ...(checks.owner === undefined || result.producerId < 0 ? undefined : { owner: checks.owner }),
        ...(result.isTransactional ? { transaction: checks.transaction } : undefined)
      }
    }
  }
}

interface Admission {
  readonly isAdvertised: boolean
  readonly certainty: Certainty
  readonly transactionalId: string | null
}

/** Returns the reason why a valid batch may not join the segment, or undefined if it may. */
const admissionRefusal = (
  { log, buffer, producerAdmission }: AgentServices,
  batch: SegmentBatch,
  { topic }: PartitionState,
  { isAdvertised, certainty, transactionalId }: Admission
): readonly [errorCode: number, text: string] | undefined => {
  const { transaction, producerId } = batch.summary
  if (!isAdvertised) {
    buffer.refuse(batch)
    return [errorCodes.NOT_LEADER_OR_FOLLOWER, FENCED]
  }
  if (isMirrored(topic)) {
    buffer.refuse(batch)
    return mirroredWriteRefusal(topic, { certainty, databaseMs: log.databaseMs() })
  }
  if (transaction !== undefined && !isProducerOf(log.state, transactionalId, producerId)) {
    if (certainty === "unconfirmed") buffer.refuse(batch)
    return unknownProducerRefusal(log.state, transactionalId ?? "", certainty)
  }
  return producerAdmission.admits(batch) ? undefined : [errorCodes.THROTTLING_QUOTA_EXCEEDED, TOO_MANY]
}

/** Validates all batches. The response slots of accepted batches are filled in later. */
const checkAll = (
  services: AgentServices,
  request: Request,
  { apiVersion, listener, principal, seenSeq }: RequestContext,
  { access, certainty, wallMs }: { readonly access: Access; readonly certainty: Certainty; readonly wallMs: number }
) => {
  const admission = {
    isAdvertised: services.cluster.isAdvertised(listener),
    certainty,
    transactionalId: request.transactionalId
  }
  const accepted: Array<Accepted> = []
  const checks: RequestChecks = {
    bytesLeft: agentLimits.requestBytesUncompressedMax,
    recompressedBytesLeft: agentLimits.requestBytesRecompressedMax,
    clocksMs: [services.log.databaseMs(), wallMs],
    defaults: effectiveBrokerConfigs(dynamicConfigsOf(services)),
    owner: services.producerAdmission.ownerOf(principal),
    transaction: { kind: "records", seenSeq, addsPartition: apiVersion >= PROTOCOL_2_SINCE }
  }
  let isLimited = false
  const responses = request.topicData.map(({ name, topicId, partitionData }) => {
    const reference = referenceOf(name, topicId, apiVersion)
    const topic = findTopic(services.log.state, reference)
    const isAllowed = authorizeTopic(services.log.state, access, "Write", reference)
    const isInternal = topic !== undefined && isInternalTopic(topic.name)
    const partitionResponses: Array<PartitionResponse> = []
    for (const { index, records } of partitionData) {
      const state = isAllowed
        ? findPartition(topic, reference, index, certainty)
        : errorCodes.TOPIC_AUTHORIZATION_FAILED
      if (typeof state === "number") {
        partitionResponses.push(refused(index, state))
        continue
      }
      if (isInternal) {
        partitionResponses.push(
          refused(
            index,
            errorCodes.INVALID_TOPIC_EXCEPTION,
            `${state.topic.name} is an internal topic, which clients cannot write to`
          )
        )
        continue
      }
      const checked = check(apiVersion, state, records ?? NO_RECORDS, checks)
      if ("refusal" in checked) {
        partitionResponses.push(checked.refusal(index))
        continue
      }
      const refusal = admissionRefusal(services, checked.pending, state, admission)
      if (refusal === undefined)
        accepted.push({ ...checked.pending, state, partitionResponses, slot: partitionResponses.length })
      else isLimited ||= refusal[0] === errorCodes.THROTTLING_QUOTA_EXCEEDED
      partitionResponses.push(
        refusal === undefined ? refused(index, errorCodes.UNKNOWN_SERVER_ERROR) : refused(index, ...refusal)
      )
    }
    return { name, topicId, partitionResponses: partitionResponses }
  })
  return { accepted, responses, isLimited }
}

/** The results that Kafka gets from its transaction coordinator. Their responses have no log start offset. */
const REFUSED_BY_TRANSACTION: ReadonlySet<BatchResult> = new Set([
  "notInTransaction",
  "unknownTransactionalProducer",
  "invalidProducerEpoch"
])

const toPartitionResponse = (
  services: AgentServices,
  accepted: Accepted,
  outcome: BatchOutcome,
  apiVersion: number
): PartitionResponse => {
  const { counters } = services.metrics
  const { state, partition } = accepted
  if ("_tag" in outcome) return refused(partition, errorOfBatchFailure(outcome), outcome.message)
  accepted.result = outcome.result
  if (outcome.result === "accepted") {
    counters.produceBatches++
    counters.produceRecords += accepted.summary.offsetCount
    counters.produceBytes += accepted.batch.length
    const topic = services.traffic.of(state.topic.name)
    topic.produceRecords += accepted.summary.offsetCount
    topic.produceBytes += accepted.batch.length
  } else if (outcome.result === "duplicate" || outcome.result === "duplicateWithoutOffset") {
    counters.produceDuplicates++
  }
  const errorCode = errorOfBatchResult(outcome.result)
  if (errorCode !== errorCodes.NONE) {
    const { transaction } = accepted.summary
    if (transaction === undefined || !REFUSED_BY_TRANSACTION.has(outcome.result)) {
      return { ...refused(partition, errorCode), logStartOffset: state.logStartOffset }
    }
    const isAbortable = outcome.result === "notInTransaction" && apiVersion >= ABORTABLE_SINCE
    return refused(partition, isAbortable ? errorCodes.TRANSACTION_ABORTABLE : errorCode)
  }
  return {
    index: partition,
    errorCode,
    baseOffset: outcome.baseOffset,
    logAppendTimeMs: outcome.appendTimeMs,
    logStartOffset: state.logStartOffset,
    errorMessage: null
  }
}

const appendAll = (
  services: AgentServices,
  accepted: ReadonlyArray<Accepted>,
  { park, takeBudget, order, apiVersion }: RequestContext
): Effect.Effect<void> => {
  if (accepted.length === 0) {
    order.leave()
    return Effect.void
  }
  return Effect.callback((resume) => {
    // The batches count against the request budget until their outcome is known, even if the client has disconnected.
    const releaseBudget = takeBudget()
    services.buffer.append(accepted, (outcomes) => {
      releaseBudget()
      for (let index = 0; index < accepted.length; index++) {
        const each = accepted[index]!
        each.partitionResponses[each.slot] = toPartitionResponse(services, each, outcomes[index]!, apiVersion)
      }
      resume(Effect.void)
    })
    park()
    order.leave()
  })
}

const untilFirst = ({ order }: RequestContext): Effect.Effect<void> =>
  order.isFirst ? Effect.void : Effect.callback((resume) => order.whenFirst(() => resume(Effect.void)))

const referencesOf = (request: Request, apiVersion: number) =>
  request.topicData.map(({ name, topicId, partitionData }) => ({
    ...referenceOf(name, topicId, apiVersion),
    partitions: partitionData.map(({ index }) => index)
  }))

/**
 * The error codes that mean that the records are in the log. DUPLICATE_SEQUENCE_NUMBER means that they are in the log,
 * but their offset is no longer known.
 */
const IS_APPENDED: ReadonlySet<number> = new Set([errorCodes.NONE, errorCodes.DUPLICATE_SEQUENCE_NUMBER])

const respond = (services: AgentServices, acks: number, responses: Response["responses"]): Reply<Response> => {
  let failed: PartitionResponse | undefined
  for (const { partitionResponses } of responses) {
    for (const each of partitionResponses) {
      if (IS_APPENDED.has(each.errorCode)) continue
      services.metrics.counters.produceRejected++
      failed = each
    }
  }
  if (acks !== 0) return { responses, throttleTimeMs: 0 }
  return failed === undefined ? NO_RESPONSE : { hangup: `produce with acks=0 failed with error ${failed.errorCode}` }
}

const allRefused = ({ topicData }: Request, errorCode: number): Response["responses"] =>
  topicData.map(({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }) => refused(index, errorCode))
  }))

export const produce = defineHandler(Produce, PER_RESOURCE, (services) => (request, context, access) => {
  const { acks, transactionalId } = request
  const { apiVersion } = context
  if (acks !== 0 && acks !== 1 && acks !== -1) {
    return Effect.succeed({ responses: allRefused(request, errorCodes.INVALID_REQUIRED_ACKS), throttleTimeMs: 0 })
  }
  const { log, refusals } = services
  const producerIds = transactionalProducerIdsOf(request)
  const denial = () =>
    Effect.succeed(respond(services, acks, allRefused(request, errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)))
  if (transactionalId === null && producerIds.length > 0) return denial()
  const resource = transactionalId === null ? undefined : transactionalIdResource(transactionalId)
  const isAuthorizedById = resource !== undefined && (transactionalId !== "" || producerIds.length > 0)
  const references = referencesOf(request, apiVersion)
  // Wait for a log barrier before a refusal that another agent may just have made wrong: it may have promoted the
  // mirror topic, granted the permission, or initialized the producer.
  const isInDoubt =
    references.some((reference) => isMirrored(findTopic(log.state, reference))) ||
    (isAuthorizedById && !access.allows("Write", resource)) ||
    producerIds.some((producerId) => !isProducerOf(log.state, transactionalId, producerId))
  const known = isInDoubt ? confirmState(log) : confirmIfMissingOrDenied(log, access, "Write", references)
  return Effect.flatMap(known, (certainty) => {
    if (isAuthorizedById && !access.authorize("Write", resource)) return denial()
    return Effect.flatMap(Effect.andThen(untilFirst(context), Clock.currentTimeMillis), (wallMs) => {
      const { accepted, responses, isLimited } = checkAll(services, request, context, { access, certainty, wallMs })
      const appended = Effect.map(appendAll(services, accepted, context), () => respond(services, acks, responses))
      const response = isLimited ? Effect.tap(appended, refusals.tooManyProducers(context)) : appended
      if (producerIds.length === 0) return response
      return Effect.tap(response, () => logTransactionRefusal(services, context, transactionalId!, accepted))
    })
  })
})

const logTransactionRefusal = (
  { log, refusals }: AgentServices,
  context: RequestContext,
  transactionalId: string,
  accepted: ReadonlyArray<Accepted>
): Effect.Effect<void> => {
  if (log.state.formatLevel < LEVEL_OF_TRANSACTIONS)
    return refusals.transactionBeforeFormatLevel(context, transactionalId)
  const isTooLarge = accepted.some(({ result }) => result === "transactionTooLarge")
  return isTooLarge ? refusals.transactionTooLarge(context, transactionalId) : Effect.void
}
