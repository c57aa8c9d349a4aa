/** Limits for the produce path. */
export const produceLimits = {
  /** An idle agent saves up at most this much time's worth of its PUT budget. */
  putBudgetSavedMs: 1_000,
  /** How long after a response a segment may wait for the producers' next requests (group-flush.ts). */
  groupFlushMs: 3,
  /**
   * The maximum number of (producer, partition) pairs for which the agent tracks a batch that failed to commit and has
   * not been retried yet.
   */
  lostBatchesRemembered: 10_000,
  /** How many principals have their `ProducerOwner` value cached, so that it is not computed for every request. */
  ownersCached: 10_000,
  /**
   * After a batch fails to commit, its producer's later batches are refused with a retriable error for up to this long.
   * After that, the producer is assumed to have given up on the failed batch.
   */
  lostBatchHeldMs: 120_000
} as const
