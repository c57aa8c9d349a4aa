/**
 * Limits the number and total size of the concurrent reads that load blocks into the cache.
 *
 * Reads start in arrival order, so small blocks never starve a large one. A block that exceeds the byte limit is read
 * alone. Cache memory is reserved when a read starts. The number of requests in flight limits the length of the queue.
 *
 * Bucket reads and requests to other agents use separate limiters. Otherwise two agents could use up their limits with
 * requests to each other, and would deadlock until both timed out.
 */
import { Effect } from "effect"
import { Budget } from "#core/model/budget.ts"
import { withReserved } from "#core/runtime/limiting.ts"
import { type BlockCache } from "./block-cache.ts"

type CacheMemory = Pick<BlockCache<never>, "reserve" | "release">

export class ReadLimiter {
  readonly #reads: Budget
  readonly #bytes: Budget
  readonly #cache: CacheMemory

  constructor(cache: CacheMemory, max: { readonly reads: number; readonly bytes: number }) {
    this.#cache = cache
    this.#reads = new Budget(max.reads)
    this.#bytes = new Budget(max.bytes)
  }

  run<A, E>(byteLength: number, read: Effect.Effect<A, E>): Effect.Effect<A, E> {
    const inCacheMemory = Effect.acquireUseRelease(
      Effect.sync(() => this.#cache.reserve(byteLength)),
      () => read,
      () => Effect.sync(() => this.#cache.release(byteLength))
    )
    return withReserved(this.#reads, 1, withReserved(this.#bytes, byteLength, inCacheMemory))
  }

  get usage(): number {
    return Math.max(this.#reads.usage, this.#bytes.usage)
  }

  /** Returns whether a read of this size would start immediately. */
  canStart(byteLength: number): boolean {
    return this.#reads.hasRoomFor(1) && this.#bytes.hasRoomFor(byteLength)
  }
}
