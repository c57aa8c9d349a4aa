/**
 * For each outcome of a batch: what the client gets, and what happens to its producer's later batches [pure].
 *
 * The lanes, the router, the checks in retries/ and the response all look an outcome up here. A check may replace an
 * outcome with another one, whose row then applies (README.md lists these steps). core/log/format/batch-result.ts
 * explains when the sequencer decides each result.
 */
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { type ErrorName } from "#core/protocol/error-codes.ts"
import { type EventName } from "#core/telemetry/log-events.ts"
import { type BatchOutcome } from "./produced-batch.ts"

/** What the outcome says about the batch's records. */
type Kind =
  /** The log has appended them. */
  | "appended"
  /** The log already had them. The agent checks the original before it responds (retries/retry-review.ts). */
  | "duplicate"
  /** The sequencer has refused them, but they may be a duplicate with an intact original. The same review decides. */
  | "doubted"
  /** The client gets the error without a review. */
  | "failed"

/** What happens to the later batches of the same idempotent producer for the same partition (lanes.ts). */
type Later =
  /** The agent does nothing. The sequencer judges each of them by its sequence. */
  | "proceed"
  /**
   * The batch is *lost*: its producer will retry it, and new batches get a retriable error until then
   * (retries/lost-batches.ts).
   */
  | "await-retry"
  /** As `await-retry`, but the whole commit has failed. The lane also fails the batches that it has queued behind it. */
  | "fail"
  /** The router chooses a lane again, for the batch and for the later ones. The client notices nothing. */
  | "reroute"
  /** As `reroute` if the lane has kept the batch's bytes (`Lane.defersHeld`), and otherwise as `await-retry`. */
  | "defer"
  /** They may be appended, but are not acknowledged before the batch is (retries/implied-acks.ts). */
  | "withhold"
  /**
   * They are behind the same gap in the sequences. If a retry can fill the gap, the router replaces the outcome of each
   * one with `notCommitted`, or routes it again behind a deferred batch.
   */
  | "share-gap"

export interface OutcomeRule {
  readonly kind: Kind
  readonly error: ErrorName
  readonly later: Later
  /** Replaces `error` for a transactional batch, if the request's version has TRANSACTION_ABORTABLE. */
  readonly abortableError?: ErrorName
  /** Kafka gets this result from its transaction coordinator, so a transactional batch gets no log start offset. */
  readonly isFromCoordinator?: true
  /** The error message. A failure to get a result has its own. */
  readonly message?: string
  /**
   * The event that a segment lane logs. It means that this agent was paused, or that the database's clock was changed.
   * An operator must act.
   */
  readonly event?: EventName
}

/** The outcomes that do not come from the sequencer. */
type AgentOutcome = "withheld" | "notCommitted" | "maybeCommitted" | "logStopped" | "notForwarded"

/** Clients retry after both errors. Only the second one allows that the records are in the log. */
const RETRY = "NOT_ENOUGH_REPLICAS"
const RETRY_AFTER_APPEND = "NOT_ENOUGH_REPLICAS_AFTER_APPEND"

export const OUTCOME_RULES: Readonly<Record<BatchResult | AgentOutcome, OutcomeRule>> = {
  accepted: { kind: "appended", error: "NONE", later: "proceed" },
  // Kafka 4 reports a duplicate as a success with the original offset.
  duplicate: { kind: "duplicate", error: "NONE", later: "proceed" },
  // Clients treat this as a success without an offset (docs/internals/decisions/0015).
  duplicateWithoutOffset: { kind: "duplicate", error: "DUPLICATE_SEQUENCE_NUMBER", later: "proceed" },

  // The sequencer also returns this for a duplicate whose original may have been abandoned.
  outOfOrderSequence: { kind: "doubted", error: "OUT_OF_ORDER_SEQUENCE_NUMBER", later: "share-gap" },
  // The original was appended, and may or may not survive.
  originalAtRisk: { kind: "doubted", error: RETRY_AFTER_APPEND, later: "withhold" },
  // An acknowledgement behind such a batch (retries/implied-acks.ts). It is not reviewed, because a retry resolves it.
  withheld: { kind: "failed", error: RETRY_AFTER_APPEND, later: "withhold" },

  // Nothing was appended. If the client still wants the batch, it retries.
  staleTransaction: { kind: "failed", error: RETRY, later: "await-retry" },
  snapshotPending: { kind: "doubted", error: RETRY, later: "await-retry" },
  held: { kind: "failed", error: RETRY, later: "defer" },
  // No client gets this result, because the agent writes a declined batch to a segment.
  declined: { kind: "failed", error: RETRY, later: "reroute" },

  // Nothing was appended, and a retry goes into a new segment.
  tooLate: { kind: "failed", error: RETRY, later: "fail", event: "produce.segment_too_old" },
  // Nothing has been appended yet, but another delivery of the same command may still append it.
  clockAhead: { kind: "failed", error: RETRY_AFTER_APPEND, later: "fail", event: "produce.segment_from_future" },
  // The segment has missed its quorum, its command has certainly failed, or the batch is behind a lost one.
  notCommitted: { kind: "failed", error: RETRY, later: "fail" },
  // The command got no result, or was sent early for a relayed segment that then missed its quorum.
  maybeCommitted: { kind: "failed", error: RETRY_AFTER_APPEND, later: "fail" },
  logStopped: { kind: "failed", error: "KAFKA_STORAGE_ERROR", later: "fail" },
  // A `ForwardError` has its own code, which replaces this one. Its lane marks the batch as lost, unless the source has
  // refused its sequence (replication/mirror/forward/lane.ts).
  notForwarded: { kind: "failed", error: RETRY, later: "await-retry" },

  unknownTopic: { kind: "failed", error: "UNKNOWN_TOPIC_OR_PARTITION", later: "proceed" },
  unknownPartition: { kind: "failed", error: "UNKNOWN_TOPIC_OR_PARTITION", later: "proceed" },
  mirrored: { kind: "failed", error: "POLICY_VIOLATION", later: "proceed" },
  // Only a mirror gets this result.
  notNext: { kind: "failed", error: "OFFSET_OUT_OF_RANGE", later: "proceed" },
  // After OUT_OF_ORDER_SEQUENCE_NUMBER, the Java client would send the records again with a new epoch.
  unverifiable: {
    kind: "failed",
    error: "POLICY_VIOLATION",
    later: "proceed",
    message:
      "this producer id may also be in use at a mirror's source, and it is unknown whether the batch is already stored: restart the producer, so that it gets a new id"
  },

  transactionTooLarge: { kind: "failed", error: "POLICY_VIOLATION", later: "proceed" },
  invalidProducerEpoch: { kind: "failed", error: "INVALID_PRODUCER_EPOCH", later: "proceed", isFromCoordinator: true },
  unknownTransactionalProducer: {
    kind: "failed",
    error: "INVALID_PRODUCER_ID_MAPPING",
    later: "proceed",
    isFromCoordinator: true
  },
  notInTransaction: {
    kind: "failed",
    error: "INVALID_TXN_STATE",
    later: "proceed",
    abortableError: "TRANSACTION_ABORTABLE",
    isFromCoordinator: true
  }
}

export const ruleOf = (outcome: BatchOutcome): OutcomeRule => {
  if ("result" in outcome) return "isWithheld" in outcome ? OUTCOME_RULES.withheld : OUTCOME_RULES[outcome.result]
  if (outcome._tag === "ForwardError") return OUTCOME_RULES.notForwarded
  if (outcome._tag === "QuorumNotReached") return OUTCOME_RULES.notCommitted
  if (outcome.reason === "LogStopped") return OUTCOME_RULES.logStopped
  return outcome.outcome === "definite" ? OUTCOME_RULES.notCommitted : OUTCOME_RULES.maybeCommitted
}

export const isAcknowledgement = ({ kind }: OutcomeRule): boolean => kind === "appended" || kind === "duplicate"
