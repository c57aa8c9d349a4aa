/** Limits of the group coordinator. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"

export const coordinatorLimits = {
  /**
   * The maximum number of waiting group requests in one agent, including proxied ones. Further requests are rejected.
   */
  groupRequestsWaiting: 200_000,
  /** The maximum size of a response to a proxied request. Descriptions of many groups are requested in parts. */
  groupResponseBytesMax: 15 * MiB,
  /** How long a request waits for a coordinator while there is none, or while groups are being loaded. */
  groupCoordinatorWaitMs: 2_000,
  /** The same wait once the database has been stalled for `groupStalledMs`. It is long enough to confirm an outage. */
  groupCoordinatorWaitStalledMs: 3_500,
  groupStalledMs: 500,
  /** How often the coordinator is pinged while proxied requests are outstanding. */
  groupPeerRequestMs: 1_000,
  /** A coordinator that has not reached the database for this long stops handling requests. */
  groupCoordinatorDoubtMs: 5_000,
  /** The number of groups that are loaded in one turn of the event loop. */
  groupsLoadedPerTurn: 250,
  /** The number of groups whose timers run in one turn of the event loop. */
  groupsWokenPerTurn: 250,
  /** How often a coordinator confirms its epoch with the database. */
  groupConfirmMs: 1_000,
  /** How often requests check for a coordinator while they wait for one. */
  groupCoordinatorCheckMs: 100,
  /**
   * If timers are more than `groupWakeLateMs` late, they wait for another `groupWakeGraceMs`, so that the agent first
   * reads the requests that members sent during the delay.
   */
  groupWakeLateMs: 500,
  groupWakeGraceMs: 200,
  /** The longest that the timer loop sleeps. */
  groupTimerSleepMs: 60_000,
  /**
   * The maximum size of one offset commit command, in characters of up to three bytes each. Larger commits are split.
   */
  offsetsCommandLength: 1 * MiB,
  /** The number of writers whose order of commits the coordinator remembers, at about 500 bytes each. */
  offsetWritersRemembered: 100_000,
  /** The number of partitions whose offsets one command removes. */
  offsetsRemovedPerCommand: 10_000
} as const

assert(
  coordinatorLimits.groupResponseBytesMax + 64 * KiB <= limits.peerFrameBytesMax,
  "a proxied response fits into a frame"
)
assert(
  limits.groupBytesMax * 2 < coordinatorLimits.groupResponseBytesMax,
  "the largest group can be described to another agent"
)
assert(coordinatorLimits.offsetsCommandLength * 3 < portLimits.entryBytesMax, "a commit of offsets fits into an entry")
assert(
  coordinatorLimits.groupCoordinatorDoubtMs > 2 * coordinatorLimits.groupConfirmMs,
  "one slow database response does not end the coordinator"
)
