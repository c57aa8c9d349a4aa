/**
 * The sequencer's decision about one batch [pure]. The numbers are stored in log entries and must never be reused.
 * core/produce/outcome-rules.ts shows what the client gets for each, and what happens to its producer's later batches.
 */
export const BATCH_RESULTS = {
  accepted: 0,
  /**
   * The batch has the same producer, epoch and sequence as one of the producer's last five batches. It gets the
   * original result (KIP-98).
   */
  duplicate: 1,
  outOfOrderSequence: 2,
  /** The producer's epoch is lower than the highest epoch seen, or is not the epoch of its transactional id. */
  invalidProducerEpoch: 3,
  /** The topic has been deleted, or never existed. */
  unknownTopic: 4,
  unknownPartition: 5,
  /**
   * The segment is so old that garbage collection may delete it as an orphan at any time, so no entry may refer to it.
   * A segment also gets this result if its quorum includes a bucket that was evacuated long before.
   */
  tooLate: 6,
  /**
   * The segment's creation time is later than the sequencer's time, because the writer's clock is ahead. This result is
   * never stored in an entry, because the same command may be accepted later.
   */
  clockAhead: 7,
  /**
   * All of the batch's sequences were already accepted in this epoch, but the batch is no longer among the producer's
   * last five. Nothing is appended, and the original offset is unknown.
   */
  duplicateWithoutOffset: 8,
  /** The topic is a mirror topic, to which only its mirror may write. Requires format level 3. */
  mirrored: 9,
  /**
   * A mirrored run does not start at the end of the partition, or the topic is no longer mirrored. Requires format
   * level 3.
   */
  notNext: 10,
  /**
   * The batch is transactional, but its partition is not in the producer's open transaction. Or the batch is not
   * transactional, but its producer has an open transaction in the partition. This result and the following ones
   * require format level 5.
   */
  notInTransaction: 11,
  /** No transactional id has the batch's producer id. */
  unknownTransactionalProducer: 12,
  /** The batch may have reached its agent before the producer's last transaction ended (features/transactions). */
  staleTransaction: 13,
  /** The transaction cannot grow by another partition. */
  transactionTooLarge: 14,
  /** The batch must be written to a segment instead of inline (features/inline). This result is never stored in a run. */
  declined: 15,
  /**
   * The batch's transaction may not start to write to the topic while a snapshot is pending
   * (features/snapshots/snapshots.ts).
   */
  snapshotPending: 16,
  /**
   * A rollback holds the topic's writes, or has made it a mirror topic since the batch was admitted
   * (features/ownership/topic-ownership.ts).
   */
  held: 17,
  /**
   * The batch is a duplicate, but only another region has its original (features/risks/lost-copy-rules.ts). Requires
   * format level 6.
   */
  originalAtRisk: 18,
  /**
   * The batch may repeat a write to a mirror's source, and that can be neither confirmed nor ruled out
   * (docs/internals/decisions/0027-mirrors.md). Requires format level 6.
   */
  unverifiable: 19
} as const

export type BatchResult = keyof typeof BATCH_RESULTS

export const isDuplicate = (result: BatchResult): boolean =>
  result === "duplicate" || result === "duplicateWithoutOffset"

/** Returns whether a batch was refused only for the moment. Its producer will retry it, before any later batch. */
export const isDeferred = (result: BatchResult): boolean =>
  result === "staleTransaction" || result === "snapshotPending" || result === "held"

export const BATCH_RESULT_BY_ID: ReadonlyArray<BatchResult> = Object.keys(BATCH_RESULTS) as Array<BatchResult>
