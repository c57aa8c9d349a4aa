/**
 * Determines which committed offsets may depend on a transaction that a recovery would abort.
 *
 * A commit marker is only in the database until it is packed. If the source had the transaction's offsets before that,
 * the group could skip input whose output is lost. A later commit covers the same input, so it has to wait too.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { unpackedMarkersOf } from "#core/log/state/inline-runs.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { mirrorLimits } from "../limits.ts"
import { awaitCondition } from "../ownership/holds.ts"

/** Returns a time such that the buckets have all markers that were appended before it. */
export const findDurableUntilMs = (state: LogState): number =>
  // The runs of a deferred pack look packed, but no quorum of buckets has them.
  state.unpacked.deferred.size > 0 && state.transactions.count > 0
    ? -Infinity
    : unpackedMarkersOf(state).reduce((oldest, { appendTimeMs }) => Math.min(oldest, appendTimeMs), Infinity)

/** Gives the packer time to write the markers that have been appended so far. */
export const awaitDurableMarkers = (state: LogState): Effect.Effect<void> => {
  const lastSeq = unpackedMarkersOf(state).reduce((last, { seq }) => Math.max(last, seq), 0)
  const packed = awaitCondition(() => state.unpacked.firstSeq > lastSeq)
  return Effect.asVoid(Effect.timeoutOption(packed, logLimits.packIntervalMs + mirrorLimits.mirrorRequestMs))
}
