/** Limits of tiering. */
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"

export const tieringLimits = {
  /** The number of concurrent copies from one agent into one bucket, and the bytes that they may hold in memory. */
  movesAtOnce: 8,
  moveBytesInFlight: 64 * MiB,
  /** The bytes per second that one agent reads for tiering. The burst is one second's worth. */
  moveBytesPerSecond: 256 * MiB,
  /** The number of segment lists that are in memory at a time for one bucket. */
  moveListsPerRead: 100,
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
  /** The timeout of a list request, and of a deletion of up to `deleteKeysMax` objects. */
  zoneCallMs: 60_000,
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
assert(
  tieringLimits.moveListsPerRead <= portLimits.segmentListsPerRead,
  "the store can return as many lists as tiering reads at a time"
)
