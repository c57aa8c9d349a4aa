/**
 * Reads committed runs for fetches and offset lookups, and serves runs to other agents. This file assembles the parts
 * that the README of this folder describes.
 *
 *     read ─▶ read-cache ─▶ run-loads ─▶ owner-reads ─▶ the block's owner
 *                               │ if this agent is the owner, or the owner fails
 *                               ▼
 *     serveRuns ────────▶ bucket-reads ─▶ the buckets
 *
 * Invariant: `read` returns only committed runs, which have been verified (run-bytes.ts) and stamped exactly once.
 *
 * `read` is synchronous if the run is cached or inline. Fetch handlers call it for every partition, and only a cache
 * miss, or the first use of a large run in a block (crc-index.ts), creates an Effect.
 */
import { Clock, Context, Effect, Layer, type Scope } from "effect"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { limits } from "#core/model/limits.ts"
import { SegmentStore, type SegmentUnreadable } from "#core/ports/segment-store.ts"
import { Workers } from "#core/ports/workers.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { type Hold } from "#core/server/request.ts"
import { BlockPeers } from "./cache/block-peers.ts"
import { type BlockAddress, blockKeyOf, blockOf, handOver, type NeededRun, totalBytesOf } from "./cache/blocks.ts"
import { BucketReads, isUnreadable, type LoadedRun } from "./cache/bucket-reads.ts"
import { CachedBlock } from "./cache/cached-block.ts"
import { fetchLimits } from "./limits.ts"
import { type Covered, ReadAhead, type RunsOfBlock, SequentialReads } from "./cache/read-ahead.ts"
import { ReadCache } from "./cache/read-cache.ts"
import { ReadLimiter } from "./cache/read-limiter.ts"
import { ReadPolicy } from "./cache/read-policy.ts"
import { readInlineRun } from "./run-bytes.ts"
import { RunLoads } from "./cache/run-loads.ts"
import { withHold } from "./cache/shared-load.ts"
import { ReadCounters } from "./cache/read-parts.ts"

export interface RunReaderOptions {
  /** The setting `cache.bytes`. */
  readonly cacheBytes: number
}

export class RunReader extends Context.Service<
  RunReader,
  {
    /**
     * Lends the verified and stamped bytes of a run to `use`, and returns its result: directly if that needs no wait,
     * otherwise as an Effect. The bytes must not be modified, and `use` must retain or copy what it keeps.
     */
    readonly read: <A>(run: RunRef, use: (bytes: Buffer) => A) => A | Effect.Effect<A, SegmentUnreadable>
    /** Returns the verified, stored bytes of some runs for another agent, in the given order. `hold` releases them. */
    readonly serveRuns: (
      block: BlockAddress,
      runs: ReadonlyArray<NeededRun>,
      hold: Hold
    ) => Effect.Effect<Buffer, SegmentUnreadable>
    /** Caches the stored bytes of a block that this agent has written. The caller's reference ends. */
    readonly putWritten: (block: BlockAddress, bytes: Buffer) => void
    /** Records a read of a partition, and returns whether it continues an earlier read. */
    readonly noteRead: (partition: PartitionState, read: Covered) => boolean
    /** Starts loading runs in the background, in the given order, until there is no more room. */
    readonly readAhead: (blocks: Iterable<RunsOfBlock>) => Effect.Effect<void>
    /** Returns how many long runs of this size fit in the partition's share of the cache, besides the one being read. */
    readonly longRunsAhead: (partition: PartitionState, run: RunRef) => number
    /**
     * Records that a response contains batches of this run. `isPassed` is true if these are the last batches of the
     * run. Otherwise the reader will return for more, and the cache tries to keep the run.
     */
    readonly noteServed: (run: RunRef, isPassed: boolean) => void
    /**
     * Returns the total size of the blocks that one fetch may take runs from. Consumers that read at about the same
     * offsets share GETs only if the blocks of a fetch fit into the caches of the blocks' owners.
     */
    readonly fetchSpanBytes: () => number
    readonly counters: ReadCounters
    readonly capacityBytes: number
    /** Returns the cached bytes plus the bytes reserved for reads. */
    readonly cacheBytes: () => number
  }
>()("meridian/core/fetch/RunReader") {}

export const layer = (options: RunReaderOptions): Layer.Layer<RunReader, never, SegmentStore | BlockPeers> =>
  Layer.effect(RunReader, make(options))

const make = Effect.fnUntraced(function* ({
  cacheBytes
}: RunReaderOptions): Effect.fn.Return<RunReader["Service"], never, SegmentStore | BlockPeers | Scope.Scope> {
  const [clock, store, peers, scope] = [yield* Clock.Clock, yield* SegmentStore, yield* BlockPeers, yield* Effect.scope]
  const nowMs = (): number => monotonicMsOf(clock)
  const cache = new ReadCache(cacheBytes, nowMs)
  yield* Effect.addFinalizer(() => Effect.sync(() => cache.close()))
  const counters = new ReadCounters(cache.counters)
  const policy = new ReadPolicy(cacheBytes, () => clock.currentTimeMillisUnsafe(), peers.region)
  const bucketLimiter = new ReadLimiter(cache, { reads: limits.blockReadsInFlight, bytes: cacheBytes / 2 })
  const peerLimiter = new ReadLimiter(cache, { reads: fetchLimits.ownerRequestsInFlight, bytes: cacheBytes / 4 })
  yield* trackLimit("block_reads", () => Math.max(bucketLimiter.usage, peerLimiter.usage))
  const workers = yield* Workers
  const parts = { store, peers, cache, policy, bucketLimiter, peerLimiter, counters, workers, nowMs, scope }
  const buckets = new BucketReads(parts)
  const loads = new RunLoads(parts, buckets)
  const ahead = new ReadAhead(parts, loads)
  const sequential = new SequentialReads()

  return RunReader.of({
    read: (run, use) => {
      if (run.segment.inlineBytes !== undefined) return use(readInlineRun(run.segment.inlineBytes, run))
      const cached = loads.findCached(run)
      const isHit = cached !== undefined || cache.peekBlock(blockKeyOf(blockOf(run)))?.needsIndexFor(run) === true
      cache.counters[isHit ? "hits" : "misses"]++
      return cached === undefined ? loads.load(run, use) : use(cached)
    },
    serveRuns: (block, runs, hold) =>
      withHold((holdSources) => {
        const isCached = cache.has(blockKeyOf(block))
        return Effect.flatMap(buckets.loadRuns(block, runs, holdSources), (loaded) => {
          const failure = loaded.values().find(isUnreadable)
          if (failure !== undefined) return Effect.fail(failure)
          const bytes = handOver(copyRuns(runs, loaded), hold)
          counters.blocksServed++
          counters.blockBytesServed += bytes.length
          if (isCached) counters.blocksServedFromCache++
          return Effect.succeed(bytes)
        })
      }),
    putWritten: (block, bytes) => {
      const key = blockKeyOf(block)
      cache.put(key, new CachedBlock(bytes, block.byteOffset))
      bufferPool.release(bytes)
      policy.noteLoadedNew(key)
    },
    noteRead: (partition, read) => sequential.note(partition, read),
    readAhead: (blocks) => ahead.start(blocks),
    longRunsAhead: (partition, run) =>
      Math.floor(cache.awaitedBytesMax / sequential.noteLong(partition, nowMs()) / run.byteLength) - 1,
    noteServed: (run, isPassed) => cache.noteServed(run, isPassed),
    fetchSpanBytes: () => (peers.ownerCount() * cacheBytes) / 2,
    counters,
    capacityBytes: cacheBytes,
    cacheBytes: () => cache.heldBytes + cache.reservedBytes
  })
})

/** Copies the runs, because a view of a cached block would change if a local reader stamped it before it is sent. */
const copyRuns = (runs: ReadonlyArray<NeededRun>, loaded: ReadonlyMap<NeededRun, LoadedRun>): Buffer => {
  const copies = bufferPool.allocate(totalBytesOf(runs))
  let at = 0
  for (const run of runs) {
    const source = loaded.get(run) as CachedBlock | Buffer
    const target = copies.subarray(at, (at += run.byteLength))
    if (source instanceof CachedBlock) source.copyRunAsStored(run, target)
    else copyInto(target, 0, source)
  }
  return copies
}
