/** Limits of relayed PUTs. */
import { SETTINGS } from "#core/config/settings.ts"
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { peerLimits } from "#core/peer/limits.ts"

export const relayLimits = {
  // --- The author ---
  /** Larger segments are written directly, because their transfer takes longer than the round trip that is saved. */
  relayedSegmentBytesMax: 1 * MiB,
  /** A PUT is relayed only if that is expected to save at least this much time. */
  relaySavingMinMs: 10,
  /**
   * The author writes the copy itself if a relayed PUT takes `relayGraceMs` longer than its PUTs to that bucket usually
   * take. It allows `relayGraceMsPerMiB` in addition, because a connection that was idle starts slowly.
   */
  relayGraceMs: 500,
  relayGraceMsPerMiB: 500,
  /** After an agent has refused or failed a relayed PUT, the author relays nothing to it for this long. */
  relayAvoidMs: 30_000,
  /** How often an author pings the sequencer's agent, to keep the connection for relayed PUTs open. */
  relayPingMs: 2_000,
  // --- The sequencer's agent ---
  /** The maximum size of the relayed PUTs that are running, and their maximum rate. Further PUTs are refused. */
  relayedBytesInFlight: 8 * MiB,
  relayedBytesPerSecond: 16 * MiB,
  /** A smaller segment counts as this size, so that the two limits above also limit the number of PUTs. */
  relayedBytesCharged: 64 * KiB,
  /** How many acknowledged copies are remembered for the commands that will commit them. */
  relayedCopiesRemembered: 4_096
} as const

assert(
  relayLimits.relayedSegmentBytesMax <= relayLimits.relayedBytesInFlight,
  "the largest segment must fit the budget"
)
assert(
  relayLimits.relayedBytesInFlight + limits.peerFrameBytesMax <= (peerLimits.peerRequestBytesInFlight / 4) * 3,
  "relayed PUTs must leave room for the largest log update"
)
assert(
  2 * SETTINGS.segmentsInFlight.max <= limits.peerRequestsInFlight,
  "the quorum reports of a lane must never wait behind its held commands"
)
