/**
 * Loads the runs that this agent's readers miss in the cache, with as few requests as possible.
 *
 * A log entry wakes the consumers of many partitions at once, and their runs lie in the same few blocks. The misses of
 * one block are therefore collected in one load, which becomes one request to the block's owner, or one visit to the
 * buckets. A load collects runs for one turn of the event loop. If an earlier load of the block is in flight, it
 * collects runs until that load ends, so the number of requests does not grow with the number of consumers.
 *
 * Invariants:
 * - A run is in at most one load at a time, and all of its readers share that load.
 * - Interrupting a reader does not interrupt the load.
 * - If the owner fails or returns corrupt bytes, the load reads from the buckets.
 */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { type SegmentUnreadable } from "#core/ports/segment-store.ts"
import { type Hold } from "#core/server/request.ts"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type BlockOwner } from "./block-peers.ts"
import { type BlockAddress, blockKeyOf, blockOf, isLongRun, runKeyOf } from "./blocks.ts"
import { type BucketReads, isUnreadable, type LoadedRun } from "./bucket-reads.ts"
import { CachedBlock } from "./cached-block.ts"
import { loadFromOwner } from "./owner-reads.ts"
import { SharedLoad, withHold } from "./shared-load.ts"
import { fetchLimits } from "../limits.ts"
import { type ReadParts } from "./read-parts.ts"

/** The outcome for each run of a load, by byte offset in the segment. */
type Outcomes = ReadonlyMap<number, Buffer | SegmentUnreadable>

interface Load {
  readonly block: BlockAddress
  /** The runs, by byte offset in the segment. */
  readonly runs: Map<number, RunRef>
  readonly shared: SharedLoad<Outcomes>
  /** True while more runs may join. */
  isCollecting: boolean
  /** No reader may join a load that has ended, because its buffers may have been released. */
  hasEnded: boolean
  /** The earlier load of the same block, until it has ended. */
  previous: Load | undefined
  /** Called when the load ends. */
  readonly onEnd: Array<() => void>
}

export class RunLoads {
  readonly #parts: ReadParts
  readonly #buckets: BucketReads
  /** The latest load of each block, by cache key. */
  readonly #latest = new Map<string, Load>()
  readonly #stalled = new StalledBlocks()

  constructor(parts: ReadParts, buckets: BucketReads) {
    this.#buckets = buckets
    this.#parts = parts
  }

  /** Returns the verified and stamped run if it is cached and intact, and needs no job to verify it. */
  findCached(run: RunRef): Buffer | undefined {
    const { cache, policy } = this.#parts
    const alone = cache.useRun(run)
    if (alone !== undefined) return alone
    const key = blockKeyOf(blockOf(run))
    const block = cache.useBlock(key)
    if (block === undefined || block.needsIndexFor(run)) return undefined
    policy.noteNeeded(key, run)
    return cache.useRunInBlock(key, block, run)
  }

  /** Waits for the run, which was not cached when the caller looked for it, and lends its bytes to `use`. */
  load<A>(run: RunRef, use: (bytes: Buffer) => A): Effect.Effect<A, SegmentUnreadable> {
    return withHold((hold) =>
      Effect.uninterruptibleMask((restore) => {
        // Another reader's load may have ended since then.
        const cached = this.findCached(run)
        if (cached !== undefined) return Effect.succeed(use(cached))
        const stall = this.#stalled.errorOf(run)
        if (stall !== undefined) return Effect.andThen(this.#retryStalled(run), Effect.fail(stall))
        const latest = this.#latestOf(run)
        const known = loadWith(run, latest) ?? ifCollecting(latest)
        if (known !== undefined) this.#parts.counters.blockReadsShared++
        const { load, start } = this.#add(run, known)
        const used = Effect.flatMap(load.shared.join(hold), (outcomes) => {
          const outcome = outcomes.get(run.byteOffset)!
          return Buffer.isBuffer(outcome) ? Effect.succeed(use(outcome)) : Effect.fail(outcome)
        })
        return Effect.andThen(start, restore(used))
      })
    )
  }

  /**
   * Starts loading runs of one block for which `isOnHand` is false, and calls `onEnd` when the last of them has been
   * loaded. The caller must run the result without interruption.
   */
  loadInBackground(runs: ReadonlyArray<RunRef>, onEnd: () => void): Effect.Effect<void> {
    const added = runs.map((run) => this.#add(run, ifCollecting(this.#latestOf(run))))
    added.at(-1)!.load.onEnd.push(onEnd)
    return Effect.forEach(added, ({ start }) => start, { discard: true })
  }

  #retryStalled(wanted: RunRef): Effect.Effect<void> {
    const run = this.#stalled.nextRetry(wanted)
    if (run === undefined) return Effect.void
    const latest = this.#latestOf(run)
    const { load, start } = this.#add(run, loadWith(run, latest) ?? ifCollecting(latest))
    load.onEnd.push(() => this.#stalled.endRetry())
    return start
  }

  /** Returns whether the run can be read without a load, is being loaded, or must not be prefetched. */
  isOnHand(run: RunRef): boolean {
    const { cache } = this.#parts
    if (this.#stalled.errorOf(run) !== undefined) return true
    if (cache.has(runKeyOf(run)) || loadWith(run, this.#latestOf(run)) !== undefined) return true
    const key = blockKeyOf(blockOf(run))
    return this.#buckets.has(key) && cache.peekBlock(key)?.needsIndexFor(run) !== true
  }

  /** Returns whether the run could join a load that has not been sent yet. */
  canJoin(run: RunRef): boolean {
    return ifCollecting(this.#latestOf(run)) !== undefined
  }

  /**
   * Returns the agent from which the run would be requested, or undefined if this agent reads it. A long run, as produced
   * by merging, has no owner. All consumers of its partition connect to the same agent, so an owner would save no reads.
   */
  ownerOf(run: RunRef): BlockOwner | undefined {
    const block = blockOf(run)
    if (isLongRun(run) || block.byteLength > limits.peerBlockBytesMax) return undefined
    return this.#buckets.has(blockKeyOf(block)) ? undefined : this.#parts.peers.ownerOf(block)
  }

  #latestOf(run: RunRef): Load | undefined {
    return this.#latest.get(blockKeyOf(blockOf(run)))
  }

  /** Adds the run to the known load, or creates a load for it. The caller must run `start` without interruption. */
  #add(run: RunRef, known: Load | undefined): { readonly load: Load; readonly start: Effect.Effect<void> } {
    const load = known ?? makeLoad(blockOf(run), this.#latestOf(run))
    if (!load.runs.has(run.byteOffset)) load.runs.set(run.byteOffset, run)
    if (known !== undefined) return { load, start: Effect.void }
    const key = blockKeyOf(load.block)
    this.#latest.set(key, load)
    const collectAndLoad = (hold: Hold) => this.#collectAndLoad(load, run, hold)
    const start = load.shared.start(collectAndLoad, this.#parts.scope, () => {
      load.hasEnded = true
      if (this.#latest.get(key) === load) this.#latest.delete(key)
      for (const ended of load.onEnd) ended()
    })
    return { load, start }
  }

  readonly #collectAndLoad = Effect.fnUntraced(function* (
    this: RunLoads,
    load: Load,
    first: RunRef,
    hold: Hold
  ): Effect.fn.Return<Outcomes> {
    const { block } = load
    if (load.previous !== undefined) yield* load.previous.shared.ended
    load.previous = undefined
    // If the first run fills the block, there is no other run to collect.
    if (first.byteLength < block.byteLength) yield* Effect.yieldNow
    load.isCollecting = false
    const startedMs = this.#parts.nowMs()
    const outcomes = yield* this.#loadRuns(load, first, hold)
    const errors = [...outcomes.values()].filter((outcome) => isUnreadable(outcome))
    const error = errors.length === outcomes.size ? errors[0] : undefined
    this.#stalled.noteLoad(blockKeyOf(block), error, this.#parts.nowMs() - startedMs)
    return outcomes
  })

  readonly #loadRuns = Effect.fnUntraced(function* (
    this: RunLoads,
    load: Load,
    first: RunRef,
    hold: Hold
  ): Effect.fn.Return<Outcomes> {
    const { block } = load
    const runs = [...load.runs.values()]
    const owner = this.ownerOf(first)
    const received = owner === undefined ? undefined : yield* loadFromOwner(this.#parts, owner, block, runs, hold)
    if (received !== undefined) return new Map(runs.map((run, index) => [run.byteOffset, received[index]!]))
    const loaded = yield* this.#buckets.loadRuns(block, runs, hold, isLongRun(first) ? "awaited" : "own")
    const key = blockKeyOf(block)
    return new Map(runs.map((run) => [run.byteOffset, this.#stamp(key, run, loaded.get(run)!, hold)]))
  })

  #stamp(key: string, run: RunRef, loaded: LoadedRun, hold: Hold): Buffer | SegmentUnreadable {
    const { cache } = this.#parts
    if (isUnreadable(loaded)) return loaded
    if (!(loaded instanceof CachedBlock)) return cache.putRun(run, loaded, hold)
    cache.noteAwaited(run)
    return cache.useRunInBlock(key, loaded, run)!
  }
}

const makeLoad = (block: BlockAddress, previous: Load | undefined): Load => ({
  block,
  runs: new Map(),
  shared: new SharedLoad(),
  isCollecting: true,
  hasEnded: false,
  previous,
  onEnd: []
})

/** Returns the unfinished load that contains the run, among the latest load of its block and the earlier ones. */
const loadWith = (run: RunRef, latest: Load | undefined): Load | undefined => {
  let load = latest
  while (load !== undefined && !load.runs.has(run.byteOffset)) load = load.previous
  return load?.hasEnded === true ? undefined : load
}

const ifCollecting = (load: Load | undefined): Load | undefined =>
  load?.isCollecting === true && load.runs.size < limits.peerRunsMax ? load : undefined

/**
 * Remembers the blocks whose last load failed only after a long wait, because their only buckets hang.
 *
 * A fetch waits for all of its runs, so one such block would slow down every other partition of the fetch. Readers of a
 * stalled block therefore get its last error at once. The stalled blocks that readers still want are loaded again in
 * the background, in turn and one at a time, so that they cannot occupy the slots for reads.
 */
class StalledBlocks {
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
