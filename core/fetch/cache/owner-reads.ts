/**
 * Requests runs from the owner of their block, verifies them and caches them.
 *
 * Invariant: bytes from another agent are verified against the log in the same way as bytes from a bucket.
 */
import { Effect } from "effect"
import { type RunRef } from "#core/log/state/log-state.ts"
import { type Hold } from "#core/server/request.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type BlockOwner } from "./block-peers.ts"
import { type BlockAddress, totalBytesOf } from "./blocks.ts"
import { isRunValid } from "../run-bytes.ts"
import { type ReadParts } from "./read-parts.ts"

/** Returns the stamped bytes of each run, or undefined if the request fails or a run is corrupt. */
export const loadFromOwner = Effect.fnUntraced(function* (
  { peers, peerLimiter, cache, counters }: ReadParts,
  owner: BlockOwner,
  block: BlockAddress,
  runs: ReadonlyArray<RunRef>,
  hold: Hold
): Effect.fn.Return<ReadonlyArray<Buffer> | undefined> {
  const request = Effect.suspend(() => peers.requestRuns(owner, block, runs))
  const result = yield* Effect.result(peerLimiter.run(totalBytesOf(runs), request))
  if (result._tag === "Failure") {
    counters.peerReadsFailed++
    yield* logEvent("peer.block_read_failed", { why: result.failure.message })
    return undefined
  }
  const bytes = result.success
  let at = 0
  const stored = runs.map((run) => bytes.subarray(at, (at += run.byteLength)))
  if (!runs.every((run, index) => isRunValid(stored[index]!, run))) {
    counters.peerReadsCorrupt++
    peers.distrust(owner)
    yield* logEvent("peer.block_corrupt", { from: owner.name, segment: block.segment.segmentId })
    return undefined
  }
  counters.peerReads++
  counters.peerReadBytes += bytes.length
  if (owner.zone !== peers.zone) counters.peerReadBytesOtherZone += bytes.length
  return runs.map((run, index) => cache.putRun(run, stored[index]!, hold))
})
