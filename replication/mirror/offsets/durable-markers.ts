/**
 * Determines which committed offsets may depend on a transaction that a recovery would abort.
 *
 * A commit marker is only in the database until it is packed. If the source had the transaction's offsets before that,
 * the group could skip input whose output is lost. A later commit covers the same input, so it has to wait too.
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type HeldPack, unpackedMarkersOf } from "#core/log/state/inline-runs.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { decodeFooter } from "#core/segment/segment-format.ts"
import { mirrorLimits } from "../limits.ts"
import { awaitCondition } from "../ownership/holds.ts"

/** Returns a time such that the buckets have all markers that were appended before it. */
export const findDurableUntilMs = (state: LogState): number => {
  const unpacked = unpackedMarkersOf(state).map(({ appendTimeMs }) => appendTimeMs)
  // The runs of a deferred pack look packed, but no quorum of buckets has them.
  const deferred = state.unpacked.deferred.values().map(oldestMarkerMsOf)
  return [...unpacked, ...deferred].reduce((oldestMs, timeMs) => Math.min(oldestMs, timeMs), Infinity)
}

const oldestMarkers = new WeakMap<HeldPack, number>()

const oldestMarkerMsOf = (pack: HeldPack): number => {
  if (!oldestMarkers.has(pack)) oldestMarkers.set(pack, findOldestMarkerMs(Buffer.from(pack.bytes)))
  return oldestMarkers.get(pack)!
}

const findOldestMarkerMs = (pack: Buffer): number => {
  const footer = decodeFooter(pack, pack.length)
  assert(footer.kind === "index", "a deferred pack has no complete footer")
  let oldestMs = Infinity
  for (const { byteOffset, byteLength } of footer.index.runs) {
    const run = pack.subarray(byteOffset, byteOffset + byteLength)
    batchHeader.walkBatches(run, (at) => {
      if (batchHeader.isControl(run, at)) oldestMs = Math.min(oldestMs, batchHeader.maxTimestamp(run, at))
    })
  }
  return oldestMs
}

/** Gives the packer time to write the markers that have been appended so far. */
export const awaitDurableMarkers = (state: LogState): Effect.Effect<void> => {
  const lastSeq = unpackedMarkersOf(state).reduce((last, { seq }) => Math.max(last, seq), 0)
  const packed = awaitCondition(() => state.unpacked.firstSeq > lastSeq)
  return Effect.asVoid(Effect.timeoutOption(packed, logLimits.packIntervalMs + mirrorLimits.mirrorRequestMs))
}
