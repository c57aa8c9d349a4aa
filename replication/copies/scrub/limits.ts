/** Limits of the scrub. */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"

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
  /** The timeout of one list request or one batch of deletions, the number of attempts, and the pause between them. */
  scrubCallMs: 60_000,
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
