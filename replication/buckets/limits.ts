/** Limits of opening buckets, of checking their identities, and of quorum membership. */
export const bucketLimits = {
  /** How long a starting agent waits for its buckets. It opens the remaining ones in the background. */
  bucketOpenWaitMs: 2_000,
  /** The first and the longest pause between attempts to open or identify a bucket. */
  bucketReopenMs: 500,
  bucketReopenMsMax: 10_000,
  /** How often one agent checks whether a bucket can join the quorum or is evacuated. */
  bucketUpkeepMs: 5_000,
  /**
   * How long after its start an agent waits before it writes a new cluster's first list of quorum members to the log.
   */
  bucketsNotedAfterMs: 60_000
} as const
