/**
 * Provides runs from this agent's cached blocks or from the buckets, for its own readers and for other agents. It never
 * waits for another agent, so agents cannot wait for each other in a cycle.
 *
 * On a miss, read-policy.ts chooses between the whole block and the ranges of the runs. A whole block is cached, and
 * everyone who needs it meanwhile shares its read. Ranges are not cached here, because the reader caches the runs.
 *
 * Invariant: every run that is returned has been verified. If a bucket's copy of a needed run is corrupt, the store
 * tries another bucket. If no single copy has all needed runs intact, or a run in a cached block is corrupt, that run
 * is read alone.
 */
import { Effect, Exit, Fiber } from "effect"
import { assert } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { type Hold } from "#core/server/request.ts"
import { type BlockKind } from "./block-cache.ts"
import { type BlockAddress, blockKeyOf, type ByteRange, detach, handOver, type NeededRun } from "./blocks.ts"
import { CachedBlock, isFromLog } from "./cached-block.ts"
import { crcIndexJob } from "./crc-index.ts"
import { fetchLimits } from "../limits.ts"
import { type RunRange } from "./read-policy.ts"
import { SharedLoad, withHold } from "./shared-load.ts"
import { type ReadParts } from "./read-parts.ts"

/** The block that contains a verified run, or the run's own stored bytes, or the reason why it is unreadable. */
export type LoadedRun = CachedBlock | Buffer | SegmentUnreadable

/** One read from the buckets. */
interface Read {
  /** The runs that must be intact, by byte offset in the segment. More can be added until the read ends. */
  readonly needed: Map<number, NeededRun>
  /** True if one of the needed runs was corrupt in some bucket's copy. */
  hadBadCopy: boolean
}

interface BlockRead extends Read {
  readonly shared: SharedLoad<CachedBlock, SegmentUnreadable>
}

/** One call of `loadRuns`. */
interface Request {
  readonly block: BlockAddress
  readonly loaded: Map<NeededRun, LoadedRun>
  readonly hold: Hold
}

export class BucketReads {
  readonly #parts: ReadParts
  /** The reads of whole blocks that are in flight, by cache key. */
  readonly #reads = new Map<string, BlockRead>()
  /** The job that computes a block's CRC index, which all readers of the block share. */
  readonly #indexJobs = new WeakMap<CachedBlock, Fiber.Fiber<void>>()

  constructor(parts: ReadParts) {
    this.#parts = parts
  }

  /** Returns whether the whole block is cached or is being read. */
  has(key: string): boolean {
    return this.#parts.cache.has(key) || this.#reads.has(key)
  }

  /** Loads runs of one block. If the whole block is read, it is cached with the given kind. */
  loadRuns(
    block: BlockAddress,
    runs: ReadonlyArray<NeededRun>,
    hold: Hold,
    kind: BlockKind = "own"
  ): Effect.Effect<ReadonlyMap<NeededRun, LoadedRun>> {
    const request: Request = { block, loaded: new Map(), hold }
    const loading = Effect.uninterruptibleMask((restore) => {
      const { cache, policy } = this.#parts
      const key = blockKeyOf(block)
      const ranges = this.has(key) ? undefined : policy.chooseRanges(block, runs)
      if (ranges !== undefined) return restore(this.#readRanges(request, ranges))
      for (const run of runs) policy.noteNeeded(key, run)
      const cached = cache.useBlock(key)
      if (cached !== undefined) return restore(this.#takeRuns(request, holdBlock(cached, hold), runs))
      const { read, start } = this.#findRead(block, runs, kind)
      const taken = Effect.matchEffect(read.shared.join(hold), {
        onSuccess: (whole) => this.#takeRuns(request, whole, runs),
        onFailure: (error) => this.#failRuns(request, runs, read, error)
      })
      return Effect.andThen(start, restore(taken))
    })
    return Effect.as(loading, request.loaded)
  }

  /**
   * Adds the runs to the read of a whole block, which is created if none is in flight. The caller must run `start`
   * without interruption.
   */
  #findRead(
    block: BlockAddress,
    runs: ReadonlyArray<NeededRun>,
    kind: BlockKind
  ): { readonly read: BlockRead; readonly start: Effect.Effect<void> } {
    const { cache, scope } = this.#parts
    const key = blockKeyOf(block)
    const known = this.#reads.get(key)
    const read: BlockRead = known ?? { needed: new Map(), hadBadCopy: false, shared: new SharedLoad() }
    // A run from the log replaces the same run from another agent, because it is verified more strictly.
    for (const run of runs) if (isFromLog(run) || !read.needed.has(run.byteOffset)) read.needed.set(run.byteOffset, run)
    if (known !== undefined) return { read, start: Effect.void }
    this.#reads.set(key, read)
    const load = (hold: Hold) => this.#read(block, block, read, hold)
    const start = read.shared.start(load, scope, (exit) => {
      this.#reads.delete(key)
      if (Exit.isSuccess(exit)) cache.put(key, exit.value, kind)
    })
    return { read, start }
  }

  #takeRuns(request: Request, whole: CachedBlock, runs: ReadonlyArray<NeededRun>): Effect.Effect<void> {
    return Effect.flatMap(this.#index(whole, runs), () => {
      const corrupt: Array<NeededRun> = []
      for (const run of runs) {
        if (whole.verify(run)) request.loaded.set(run, whole)
        else corrupt.push(run)
      }
      this.#parts.counters.runsCorrupt += corrupt.length
      return corrupt.length === 0 ? Effect.void : this.#readRanges(request, corrupt.map(rangeOfRun))
    })
  }

  /** Computes the block's CRC index if the runs need it. If the thread is lost, `verify` computes the CRCs itself. */
  #index(block: CachedBlock, runs: Iterable<NeededRun>): Effect.Effect<unknown> {
    if (!Iterator.from(runs).some((run) => block.needsIndexFor(run))) return Effect.void
    return Effect.suspend(() => {
      const known = this.#indexJobs.get(block)
      if (known !== undefined) return Fiber.await(known)
      const { workers, scope } = this.#parts
      const indexing = workers.run(crcIndexJob, { bytes: block.bytes, strideBytes: fetchLimits.crcStrideBytes })
      const job = Effect.match(indexing, { onSuccess: (index) => void (block.crcIndex = index), onFailure: () => {} })
      return Effect.flatMap(Effect.forkIn(job, scope, { startImmediately: true }), (fiber) => {
        this.#indexJobs.set(block, fiber)
        return Fiber.await(fiber)
      })
    })
  }

  #failRuns(
    request: Request,
    runs: ReadonlyArray<NeededRun>,
    read: Read,
    error: SegmentUnreadable
  ): Effect.Effect<void> {
    // No copy had all needed runs intact, but each run may be intact in some copy.
    if (read.hadBadCopy && read.needed.size > 1) return this.#readRanges(request, runs.map(rangeOfRun))
    for (const run of runs) request.loaded.set(run, error)
    return Effect.void
  }

  #readRanges(request: Request, ranges: ReadonlyArray<RunRange>): Effect.Effect<void> {
    const { block, loaded, hold } = request
    const readRange = (range: RunRange): Effect.Effect<void> => {
      const read: Read = { needed: new Map(range.runs.map((run) => [run.byteOffset, run])), hadBadCopy: false }
      // Only the runs are held while other ranges are being read, and not the gaps between them.
      const takeRuns = (part: CachedBlock): void => {
        for (const run of range.runs) loaded.set(run, handOver(detach(part.view(run)), hold))
      }
      return Effect.catch(
        withHold((holdRange) => Effect.map(this.#read(block, range, read, holdRange), takeRuns)),
        (error) => this.#failRuns(request, range.runs, read, error)
      )
    }
    return Effect.forEach(ranges, readRange, { concurrency: "unbounded", discard: true })
  }

  /** Reads a range from the nearest bucket whose copy has all needed runs intact. */
  #read(
    { segment }: BlockAddress,
    range: ByteRange,
    read: Read,
    hold: Hold
  ): Effect.Effect<CachedBlock, SegmentUnreadable> {
    const { store, bucketLimiter, counters } = this.#parts
    const { byteOffset, byteLength } = range
    let valid: CachedBlock | undefined
    const isValid = (bytes: Buffer): Effect.Effect<boolean> => {
      const candidate = new CachedBlock(bytes, byteOffset)
      return Effect.map(this.#index(candidate, read.needed.values()), () => {
        const isIntact = read.needed.values().every((run) => candidate.verify(run))
        if (isIntact) valid = candidate
        else read.hadBadCopy = true
        return isIntact
      })
    }
    const reading = Effect.map(store.read(segment, { offset: byteOffset, length: byteLength }, isValid), (bytes) => {
      handOver(bytes, hold)
      assert(valid?.bytes === bytes && bytes.length === byteLength, "the store must return the valid range")
      return valid
    })
    return Effect.tapError(bucketLimiter.run(byteLength, reading), () => Effect.sync(() => counters.blockReadsFailed++))
  }
}

/** Keeps a cached block valid even if the cache evicts it. */
const holdBlock = (block: CachedBlock, hold: Hold): CachedBlock => {
  hold(bufferPool.hold([block.bytes]))
  return block
}

export const isUnreadable = (loaded: LoadedRun): loaded is SegmentUnreadable => loaded instanceof SegmentUnreadable

const rangeOfRun = (run: NeededRun): RunRange => ({
  byteOffset: run.byteOffset,
  byteLength: run.byteLength,
  runs: [run]
})
