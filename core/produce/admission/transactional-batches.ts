/**
 * Checks the transactional batches of a Produce request at the agent [pure].
 *
 * The sequencer knows only a batch's producer id. The agent must therefore check that this producer id belongs to the
 * request's transactional id, which is the resource that the client is authorized to write to.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Certainty } from "#core/server/topic-lookup.ts"
import { transactionalIdProblem } from "#core/agent/transactions/transaction-handler.ts"
import { hasFeature, missingFeatureText } from "#core/log/format/format-level.ts"

export const TRANSACTIONS_NOT_ENABLED = missingFeatureText("transactions", "a transaction")

/** Returns the producer ids of the request's transactional batches. The batches have not been validated yet. */
export const transactionalProducerIdsOf = ({ topicData }: RequestOf<typeof Produce>): ReadonlyArray<number> => {
  const producerIds: Array<number> = []
  for (const { partitionData } of topicData) {
    for (const { records } of partitionData) {
      if (records === null || records.length < batchHeader.BATCH_HEADER_BYTES) continue
      if (batchHeader.magic(records, 0) !== batchHeader.MAGIC_V2) continue
      if (batchHeader.isTransactional(records, 0)) producerIds.push(batchHeader.producerId(records, 0))
    }
  }
  return producerIds
}

export const isProducerOf = (state: LogState, transactionalId: string | null, producerId: number): boolean =>
  state.transactions.ofProducer(producerId)?.transactionalId === transactionalId

/** Returns the error for a batch for which `isProducerOf` is false. It is retriable if the log state may be behind. */
export const unknownProducerRefusal = (
  state: LogState,
  transactionalId: string,
  certainty: Certainty
): readonly [errorCode: number, text: string] => {
  const problem = transactionalIdProblem(transactionalId)
  if (problem !== undefined) return [errorCodes.INVALID_REQUEST, problem]
  if (!hasFeature(state, "transactions")) return [errorCodes.NOT_ENOUGH_REPLICAS, TRANSACTIONS_NOT_ENABLED]
  return certainty === "confirmed"
    ? [errorCodes.INVALID_PRODUCER_ID_MAPPING, "the batch's producer id does not belong to the transactional id"]
    : [errorCodes.NOT_ENOUGH_REPLICAS, "this agent cannot look up the transactional id at the moment"]
}
