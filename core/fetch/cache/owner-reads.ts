/**
 * Requests runs from the owner of their block, verifies them and caches them.
 *
 * Invariant: bytes from another agent are verified against the log in the same way as bytes from a bucket.
 */
import { Effect } from "effect"
import { type RunRef } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { type Hold } from "#core/server/request.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type BlockOwner, type BlockPeers } from "./block-peers.ts"
import { type BlockAddress, totalBytesOf } from "./blocks.ts"
import { type ReadCache, type ReadCounters } from "./read-cache.ts"
import { type ReadLimiter } from "./read-limiter.ts"
import { isRunValid } from "../run-bytes.ts"

export interface OwnerReadsParts {
  readonly peers: BlockPeers["Service"]
  readonly cache: ReadCache
  readonly limiter: ReadLimiter
  readonly counters: ReadCounters
}

export class OwnerReads {
  readonly #parts: OwnerReadsParts

  constructor(parts: OwnerReadsParts) {
    this.#parts = parts
  }

  /** Returns the agent to request the block's runs from, or undefined if this agent should read them itself. */
  ownerOf(block: BlockAddress): BlockOwner | undefined {
    return block.byteLength > limits.peerBlockBytesMax ? undefined : this.#parts.peers.ownerOf(block)
  }

  /** Returns the stamped bytes of each run, or undefined if the request fails or a run is corrupt. */
  readonly load = Effect.fnUntraced(function* (
    this: OwnerReads,
    owner: BlockOwner,
    block: BlockAddress,
    runs: ReadonlyArray<RunRef>,
    hold: Hold
  ): Effect.fn.Return<ReadonlyArray<Buffer> | undefined> {
    const { peers, limiter, counters } = this.#parts
    const request = Effect.suspend(() => peers.requestRuns(owner, block, runs))
    const result = yield* Effect.result(limiter.run(totalBytesOf(runs), request))
    if (result._tag === "Failure") {
      counters.peerReadsFailed++
      yield* logEvent("peer.block_read_failed", { why: result.failure.message })
      return undefined
    }
    const bytes = result.success
    const stamped = this.#acceptRuns(bytes, runs, hold)
    if (stamped === undefined) {
      counters.peerReadsCorrupt++
      peers.distrust(owner)
      yield* logEvent("peer.block_corrupt", { from: owner.name, segment: block.segment.segmentId })
      return undefined
    }
    counters.peerReads++
    counters.peerReadBytes += bytes.length
    if (owner.zone !== peers.zone) counters.peerReadBytesOtherZone += bytes.length
    return stamped
  })

  #acceptRuns(bytes: Buffer, runs: ReadonlyArray<RunRef>, hold: Hold): ReadonlyArray<Buffer> | undefined {
    let at = 0
    const stored = runs.map((run) => bytes.subarray(at, (at += run.byteLength)))
    if (!runs.every((run, index) => isRunValid(stored[index]!, run))) return undefined
    return runs.map((run, index) => this.#parts.cache.putRun(run, stored[index]!, hold))
  }
}
