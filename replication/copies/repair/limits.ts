/** Limits of repair. */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"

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
