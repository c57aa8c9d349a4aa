/** Limits of repair, scrub and tiering. */
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const copyLimits = {
  /** The base timeout for reading a whole segment, and the time that each MiB adds. */
  repairReadMs: 15_000,
  repairReadMsPerMiB: 1_000,
  /** The maximum backoff for copies to a bucket that has failed. */
  repairBackoffMaxMs: 60_000,
  /** The timeout of one list request or one batch of deletions. */
  bucketCallMs: 60_000
} as const

export const repairLimits = {
  /** The number of missing-copy rows that one query reads. */
  repairRowsPerPage: 500,
  /** The number of missing-copy rows that are read and counted before the first of them is repaired. */
  repairRowsKnown: 10_000,
  /**
   * The usual pause between scans of the rows, and the longest pause if there are many rows and none can be repaired.
   */
  repairCheckMs: 5_000,
  repairCheckMaxMs: 60_000,
  /** If no row can be repaired, the pause after a scan is this many times as long as the scan. */
  repairCheckShare: 10,
  /** The maximum number of rows for which repair keeps a retry backoff in memory. */
  repairRowsPaused: 10_000,
  /** A bucket's repair backlog has ended when repair has seen no missing-copy row of that bucket for this time. */
  repairQuietMs: 30_000,
  /** How long repair searches the index for a segment without a copy, before it assumes that the segment is live. */
  repairIndexSearchMs: 10_000,
  /** The pause between two checks of the segments at risk, and the longest pause for a segment or bucket that fails. */
  atRiskCheckMs: 500,
  atRiskPauseMaxMs: 5_000,
  /**
   * The time that a writer has to confirm its segment before the agents of other regions copy it. The agents of its own
   * region wait longer, because their PUTs take the same path as those that have just failed.
   */
  atRiskDelayMs: 2_500,
  atRiskOriginDelayMs: 10_000,
  /** The number of segments at risk that are copied before their confirmation is submitted. */
  atRiskPerConfirmation: 128
} as const

assert(
  repairLimits.repairRowsPerPage <= limits.missingCopiesQueue,
  "a page of rows is within the limit of the metadata port"
)
assert(repairLimits.repairCheckMs <= repairLimits.repairCheckMaxMs, "the usual pause does not exceed the maximum")

export const scrubLimits = {
  /** The number of segments that a scrub compares with the buckets at a time, unless a single period has more. */
  scrubRangeSegments: 10_000,
  /** How often a restore guard is written to the buckets while the log grows. */
  restoreGuardMs: 60_000,
  /** An agent that does not write the guards reads them only once in this many of those intervals. */
  restoreGuardRoundsPerCheck: 5,
  /**
   * How long a starting agent waits for a bucket's restore guards, which show whether the database was restored from a
   * backup.
   */
  restoreCheckMs: 3_000,
  /** The scrub stops looking for missing copies in a bucket that already has this many to repair. */
  scrubBacklogRows: 10_000,
  /**
   * The list requests per second, of `listKeysMax` objects each, that an agent sends to one bucket. The burst is one
   * second's worth.
   */
  scrubListsPerSecond: 2,
  /** The number of attempts of one request, and the pause between them. */
  scrubAttemptsMax: 3,
  scrubRetryMs: 1_000,
  /** The number of orphans that one request deletes. */
  scrubDeletesPerCall: 250,
  /**
   * An unreferenced segment is deleted after between one and two times this delay, because agents that lag behind may
   * still read it.
   */
  orphanGraceMs: 300_000,
  /** A full walk stores its progress after it has read copies for about this long. */
  verifyStepMs: 30_000,
  /** How often a starting agent checks whether a bucket is being refilled, until it gets a result. */
  fillingCheckMs: 1_000,
  /** The progress report of an evacuation counts at most this many missing copies. */
  evacuationRowsCounted: 5_000,
  /**
   * The interval at which the scrub checks the segments that have become too old to be committed. A full walk yields
   * after working for this long, so that it does not delay that check.
   */
  scrubScanMs: 60_000
} as const

assert(
  2 * scrubLimits.restoreGuardMs < limits.orphanHorizonMs,
  "restore guards reveal a later log long before an older log would treat its segments as orphans"
)
assert(scrubLimits.orphanGraceMs > limits.putStuckMs, "no put of an orphan is running when it is deleted")

export const tieringLimits = {
  /** The number of concurrent copies from one agent into one bucket, and the bytes that they may hold in memory. */
  movesAtOnce: 8,
  moveBytesInFlight: 64 * MiB,
  /** The bytes per second that one agent reads for tiering. The burst is one second's worth. */
  moveBytesPerSecond: 256 * MiB,
  /** The number of segments that tiering copies into one bucket before it records its progress. */
  movesPerBatch: 100,
  /**
   * The maximum number of segments that tiering skips for one target because they cannot be copied. At this limit,
   * tiering copies no further segments until a skipped one succeeds.
   */
  moveStuckMax: 10_000,
  /** A segment without a valid copy in any bucket is logged after this many attempts, which take some minutes. */
  moveDamagedLogged: 6,
  /** The pause between searches for leftover objects in a source bucket. */
  zoneLeftoversMs: 3_600_000,
  /** How often an agent checks that tiering never moved segments out of a set that has no `movesTo` now. */
  movedSettledCheckMs: 3_600_000,
  /**
   * The number of past hours that are searched for leftover objects. An agent's first search starts at the first
   * segment.
   */
  zoneHoursMax: 48,
  /**
   * The time for which a check that all targets have a segment allows its source copies to be deleted. After this time,
   * the segment is checked again.
   */
  zoneCheckValidMs: 300_000
} as const

assert(limits.repairBytesInFlight <= tieringLimits.moveBytesInFlight, "tiering may hold as much as repair")
