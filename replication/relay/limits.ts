/** Limits of forwarded PUTs. */
import { SETTINGS } from "#core/config/settings.ts"
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { peerLimits } from "#core/peer/limits.ts"

export const forwardingLimits = {
  // --- The author ---
  /** Larger segments are written directly, because their transfer takes longer than the round trip that is saved. */
  forwardedSegmentBytesMax: 1 * MiB,
  /** A PUT is forwarded only if that is expected to save at least this much time. */
  forwardingSavingMinMs: 10,
  /**
   * The author writes the copy itself if a forwarded PUT takes `forwardingGraceMs` longer than its PUTs to that bucket usually
   * take. It allows `forwardingGraceMsPerMiB` in addition, because a connection that was idle starts slowly.
   */
  forwardingGraceMs: 500,
  forwardingGraceMsPerMiB: 500,
  /** After an agent has refused or failed a forwarded PUT, the author forwards nothing to it for this long. */
  forwardingAvoidMs: 30_000,
  /** How often an author pings the sequencer's agent, to keep the connection for forwarded PUTs open. */
  forwardingPingMs: 2_000,
  // --- The sequencer's agent ---
  /** The maximum size of the forwarded PUTs that are running, and their maximum rate. Further PUTs are refused. */
  forwardedBytesInFlight: 8 * MiB,
  forwardedBytesPerSecond: 16 * MiB,
  /** A smaller segment counts as this size, so that the two limits above also limit the number of PUTs. */
  forwardedBytesCharged: 64 * KiB,
  /** How many acknowledged copies are remembered for the commands that will commit them. */
  forwardedCopiesRemembered: 4_096
} as const

assert(
  forwardingLimits.forwardedSegmentBytesMax <= forwardingLimits.forwardedBytesInFlight,
  "the largest segment must fit the budget"
)
assert(
  forwardingLimits.forwardedBytesInFlight + limits.peerFrameBytesMax <= (peerLimits.peerRequestBytesInFlight / 4) * 3,
  "forwarded PUTs must leave room for the largest log update"
)
assert(
  2 * SETTINGS.segmentsInFlight.max <= limits.peerRequestsInFlight,
  "the quorum reports of a lane must never wait behind its held commands"
)
