/** Limits of opening buckets, of checking their identities, and of quorum membership. */
export const bucketLimits = {
  /** The timeout of `meridian region abandon`, which reads all index pages. */
  abandonCommandMs: 900_000,
  /** How often that command starts again because its list of offsets became outdated, and the pause before it does. */
  abandonAttemptsMax: 4,
  abandonRetryMs: 1_000,
  /** The number of partitions that the command searches for old copies, or restores from them, at the same time. */
  restoredPartitionsAtOnce: 4,
  /**
   * For each of those partitions, the number of old segments that it looks for, and of old runs that it reads, at the
   * same time. One lost run can have thousands of old runs.
   */
  oldSegmentsCheckedAtOnce: 16,
  oldRunsReadAtOnce: 4,
  /** The number of old segments for which the command remembers whether they exist. */
  oldSegmentsRemembered: 100_000,
  /** The number of listings that the command remembers. Each has up to one page of keys from every bucket of a set. */
  oldListingsRemembered: 64,
  /**
   * How long a search continues after it has found an old copy. The command then restores what it has found, so that a
   * timeout does not discard that work. `abandonAttemptsMax` such rounds take longer than the command's timeout.
   */
  oldCopiesSearchedMs: 300_000,
  /** How long a dry run reads old copies to verify them. It then checks only that the others exist. */
  oldCopiesVerifiedMs: 120_000,
  /** How long it waits for one read or write of a restore, or for the swap of a plan, and how often it checks the plan. */
  restoreStepMs: 180_000,
  restorePollMs: 50,
  /** The number of local segments without a copy that one run of the command checks. A further run checks the rest. */
  lostLocalSegmentsMax: 10_000,
  /** The number of lost offset ranges above which only one range is recorded for each partition. */
  lostRangesMax: 100_000,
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
