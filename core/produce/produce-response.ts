/** Builds the response to a Produce request from the refusals and from the outcomes of its batches. */
import { type BatchResult, isDuplicate } from "#core/log/format/batch-result.ts"
import { errorOfBatchFailure, errorOfBatchResult } from "#core/log/kafka-error.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type BatchRefused } from "#core/records/validate-batch.ts"
import { NO_RESPONSE, type Reply } from "#core/server/reply.ts"
import { type BatchOutcome, type ClientBatch, ForwardError } from "./produced-batch.ts"
import { type AgentServices } from "#core/agent/handler.ts"

type Response = ResponseInput<typeof Produce>
export type TopicResponses = Response["responses"]
export type PartitionResponse = TopicResponses[number]["partitionResponses"][number]

/** The first version that has TRANSACTION_ABORTABLE. */
const ABORTABLE_SINCE = 11

/** A batch that may join the segment, and the place of its result in the response. */
export interface Accepted extends ClientBatch {
  readonly state: PartitionState
  readonly partitionResponses: Array<PartitionResponse>
  readonly slot: number
}

export const refused = (index: number, errorCode: number, errorMessage: string | null = null): PartitionResponse => ({
  index,
  errorCode,
  baseOffset: -1,
  logAppendTimeMs: -1,
  logStartOffset: -1,
  errorMessage
})

export const refusedAsInvalid = (
  { partition, logStartOffset }: PartitionState,
  { errorCode, message, recordErrors }: BatchRefused
): PartitionResponse => ({
  ...refused(partition, errorCode, message),
  logStartOffset,
  recordErrors: recordErrors.map((each) => ({ batchIndex: each.batchIndex, batchIndexErrorMessage: each.message }))
})

export const allRefused = ({ topicData }: RequestOf<typeof Produce>, errorCode: number): TopicResponses =>
  topicData.map(({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }) => refused(index, errorCode))
  }))

/** The results that Kafka gets from its transaction coordinator. Their responses have no log start offset. */
const REFUSED_BY_TRANSACTION: ReadonlySet<BatchResult> = new Set([
  "notInTransaction",
  "unknownTransactionalProducer",
  "invalidProducerEpoch"
])

const UNVERIFIABLE =
  "this producer id may also be in use at a mirror's source, and it is unknown whether the batch is already stored: restart the producer, so that it gets a new id"

/** Also counts the outcome in the metrics. */
export const toPartitionResponse = (
  services: AgentServices,
  accepted: Accepted,
  outcome: BatchOutcome,
  apiVersion: number
): PartitionResponse => {
  const { counters } = services.metrics
  const { state, partition } = accepted
  // Clients need the log start offset to recover from the source's UNKNOWN_PRODUCER_ID.
  if (outcome instanceof ForwardError) {
    return { ...refused(partition, outcome.errorCode, outcome.message), logStartOffset: state.logStartOffset }
  }
  if ("_tag" in outcome) return refused(partition, errorOfBatchFailure(outcome), outcome.message)
  if (outcome.result === "accepted") {
    counters.produceBatches++
    counters.produceRecords += accepted.summary.offsetCount
    counters.produceBytes += accepted.batch.length
    const topic = services.traffic.of(state.topic.name)
    topic.produceRecords += accepted.summary.offsetCount
    topic.produceBytes += accepted.batch.length
  } else if (isDuplicate(outcome.result)) {
    counters.produceDuplicates++
  }
  const errorCode = errorOfBatchResult(outcome.result)
  if (errorCode !== errorCodes.NONE) {
    const { transaction } = accepted.summary
    if (transaction === undefined || !REFUSED_BY_TRANSACTION.has(outcome.result)) {
      const message = outcome.result === "unverifiable" ? UNVERIFIABLE : null
      return { ...refused(partition, errorCode, message), logStartOffset: state.logStartOffset }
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

/**
 * The error codes that mean that the records are in the log. DUPLICATE_SEQUENCE_NUMBER means that they are in the log,
 * but their offset is no longer known.
 */
const IS_APPENDED: ReadonlySet<number> = new Set([errorCodes.NONE, errorCodes.DUPLICATE_SEQUENCE_NUMBER])

export const isAppended = ({ errorCode }: PartitionResponse): boolean => IS_APPENDED.has(errorCode)

export const respond = (services: AgentServices, acks: number, responses: TopicResponses): Reply<Response> => {
  let failed: PartitionResponse | undefined
  for (const { partitionResponses } of responses) {
    for (const each of partitionResponses) {
      if (isAppended(each)) continue
      services.metrics.counters.produceRejected++
      failed = each
    }
  }
  if (acks !== 0) return { responses }
  return failed === undefined ? NO_RESPONSE : { hangup: `produce with acks=0 failed with error ${failed.errorCode}` }
}
