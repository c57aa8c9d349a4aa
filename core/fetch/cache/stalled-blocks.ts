/**
 * Remembers the blocks whose last load failed only after a long wait, because their only buckets hang [pure].
 *
 * A fetch waits for all of its runs, so one such block would slow down every other partition of the fetch. Readers of a
 * stalled block therefore get its last error at once. The stalled blocks that readers still want are loaded again in
 * the background, in turn and one at a time, so that they cannot occupy the slots for reads.
 */
import { type RunRef } from "#core/log/format/run-ref.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type SegmentUnreadable } from "#core/ports/segment-store.ts"
import { blockKeyOf, blockOf } from "./blocks.ts"
import { fetchLimits } from "../limits.ts"

export class StalledBlocks {
  readonly #errors = new BoundedMap<string, SegmentUnreadable>(fetchLimits.stalledBlocksMax)
  /** A run of each block that waits for its turn, in order. */
  readonly #wanted = new BoundedMap<string, RunRef>(fetchLimits.stalledBlocksMax)
  #isRetrying = false

  errorOf(run: RunRef): SegmentUnreadable | undefined {
    return this.#errors.size === 0 ? undefined : this.#errors.get(blockKeyOf(blockOf(run)))
  }

  /** Records the end of a load. `error` is undefined if any of its runs was read. */
  noteLoad(key: string, error: SegmentUnreadable | undefined, tookMs: number): void {
    if (error !== undefined && tookMs >= fetchLimits.stalledLoadMs) this.#errors.set(key, error)
    // The bucket responds again, so the other blocks are worth waiting for too.
    else if (this.#errors.delete(key) && error === undefined) this.#errors.clear()
  }

  /** Queues the run's block, and returns a run to load now, if any. The caller must call `endRetry` after that load. */
  nextRetry(run: RunRef): RunRef | undefined {
    const key = blockKeyOf(blockOf(run))
    if (!this.#wanted.has(key)) this.#wanted.set(key, run)
    if (this.#isRetrying) return undefined
    for (const [next, nextRun] of this.#wanted) {
      this.#wanted.delete(next)
      if (!this.#errors.has(next)) continue
      this.#isRetrying = true
      return nextRun
    }
    return undefined
  }

  endRetry(): void {
    this.#isRetrying = false
  }
}
