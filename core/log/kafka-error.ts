/** Maps the errors of commands to Kafka's error codes [pure]. core/produce/outcome-rules.ts maps those of batches. */
import { type CommitLogError } from "./commit-log.ts"
import { type TransactionResult } from "./features/transactions/format.ts"
import { WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"

/**
 * The error code that the agent returns if it cannot give a linearizable response at the moment. It is retriable, and
 * makes clients refresh their metadata.
 */
export const ERROR_UNCONFIRMED = errorCodes.LEADER_NOT_AVAILABLE

/**
 * Returns the error for a failed command of a group or a transaction. Clients then rediscover the coordinator or retry.
 */
export const errorOfGroupCommand = (error: CommitLogError): number =>
  error.reason === "LogStopped" ? errorCodes.NOT_COORDINATOR : errorCodes.COORDINATOR_NOT_AVAILABLE

/** Returns the error for an administrative command that got no result. */
export const errorOfCommand = (error: CommitLogError): number =>
  error.reason === "LogStopped" ? errorCodes.KAFKA_STORAGE_ERROR : errorCodes.REQUEST_TIMED_OUT

/** Adds a message to the error. A write hold has its own message, because the command has certainly changed nothing. */
export const outcomeOfCommand = (error: CommitLogError, message: string, errorOf = errorOfCommand): Outcome =>
  refusal(errorOf(error), error.cause === WRITES_ARE_HELD ? WRITES_ARE_HELD : message)

const BY_TRANSACTION_RESULT: Readonly<Record<TransactionResult["result"], number>> = {
  done: errorCodes.NONE,
  fenced: errorCodes.PRODUCER_FENCED,
  "unknown-producer": errorCodes.INVALID_PRODUCER_ID_MAPPING,
  "invalid-state": errorCodes.INVALID_TXN_STATE,
  // Kafka returns this code after almost every transaction, so all clients retry it, and with their shortest backoff.
  stale: errorCodes.CONCURRENT_TRANSACTIONS,
  busy: errorCodes.CONCURRENT_TRANSACTIONS,
  "unknown-partition": errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
  mirrored: errorCodes.POLICY_VIOLATION,
  "too-large": errorCodes.POLICY_VIOLATION,
  "too-many-ids": errorCodes.POLICY_VIOLATION,
  "too-early": errorCodes.COORDINATOR_LOAD_IN_PROGRESS,
  deposed: errorCodes.NOT_COORDINATOR
}

/** Returns the error for a request to the transaction coordinator. Old API versions lack PRODUCER_FENCED (KIP-588). */
export const errorOfTransactionResult = (result: TransactionResult["result"], hasProducerFenced: boolean): number =>
  result === "fenced" && !hasProducerFenced ? errorCodes.INVALID_PRODUCER_EPOCH : BY_TRANSACTION_RESULT[result]

/** Returns the error for TxnOffsetCommit, in which older Java clients treat CONCURRENT_TRANSACTIONS as fatal. */
export const errorOfStagedOffsets = (result: TransactionResult["result"]): number => {
  if (result === "stale") return errorCodes.COORDINATOR_LOAD_IN_PROGRESS
  return result === "too-large" ? errorCodes.INVALID_COMMIT_OFFSET_SIZE : errorOfTransactionResult(result, false)
}

/** Returns the error for WriteTxnMarkers, in which clients retry only the errors of a partition's leader. */
export const errorOfAbortMarker = (result: TransactionResult["result"]): number =>
  result === "stale" || result === "busy" ? errorCodes.NOT_LEADER_OR_FOLLOWER : errorOfTransactionResult(result, false)
