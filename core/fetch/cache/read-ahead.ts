/**
 * Prefetches the runs that fetch-read.ts predicts. A prefetch is an ordinary load (run-loads.ts) that nobody waits for
 * yet. It starts only if there are spare read slots, and if it evicts only idle entries of the cache.
 */
import { Effect } from "effect"
import { type RunRef } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { blockKeyOf, blockOf, isLongRun, totalBytesOf } from "./blocks.ts"
import { fetchLimits } from "../limits.ts"
import { type ReadLimiter } from "./read-limiter.ts"
import { type RunLoads } from "./run-loads.ts"
import { type ReadParts } from "./read-parts.ts"

/** One or more runs of the same block. */
export type RunsOfBlock = ReadonlyArray<RunRef>

/** What a prefetch will probably add to the cache, and the limiter that its read has to pass. */
interface Footprint {
  readonly bytes: number
  readonly limiter: ReadLimiter
}

export class ReadAhead {
  readonly #parts: ReadParts
  readonly #loads: RunLoads
  /** The number of loads in flight that were started for a prefetch, and the bytes that prefetches are loading. */
  #loadCount = 0
  #bytes = 0

  constructor(parts: ReadParts, loads: RunLoads) {
    this.#loads = loads
    this.#parts = parts
  }

  /** Prefetches the runs in the given order, and stops at the first block for which there is no room. */
  start(blocks: Iterable<RunsOfBlock>): Effect.Effect<void> {
    return Effect.uninterruptible(
      Effect.gen({ self: this }, function* () {
        const { cache } = this.#parts
        for (const runs of blocks) {
          for (const run of runs) cache.noteAwaited(run)
          const missing = runs.filter((run) => !this.#loads.isOnHand(run))
          if (missing.length === 0) continue
          const start = this.#prefetch(missing)
          if (start === undefined) return
          yield* start
        }
      })
    )
  }

  /** Returns an Effect that starts the prefetch, or undefined if there is no room. The caller must run the Effect. */
  #prefetch(runs: RunsOfBlock): Effect.Effect<void> | undefined {
    const { counters } = this.#parts
    const newLoads = this.#loads.canJoin(runs[0]!) ? 0 : 1
    const footprint = this.#footprintOf(runs, newLoads > 0)
    if (this.#loadCount + newLoads > fetchLimits.blocksAheadInFlight || !this.#hasRoom(footprint)) return undefined
    const { bytes } = footprint
    counters.blocksAhead += newLoads
    this.#loadCount += newLoads
    this.#bytes += bytes
    return this.#loads.loadInBackground(runs, () => {
      this.#loadCount -= newLoads
      this.#bytes -= bytes
    })
  }

  #footprintOf(runs: RunsOfBlock, isNewLoad: boolean): Footprint {
    const { cache, policy, bucketLimiter, peerLimiter } = this.#parts
    const first = runs[0]!
    const block = blockOf(first)
    // The runs of a cached block only have to be verified.
    if (cache.has(blockKeyOf(block))) return { bytes: 0, limiter: bucketLimiter }
    const runBytes = totalBytesOf(runs)
    const owner = this.#loads.ownerOf(first)
    const limiter = owner === undefined ? bucketLimiter : peerLimiter
    const isWhole = owner === undefined && policy.expectsWhole(block, runBytes)
    if (!isWhole || isLongRun(first)) return { bytes: runBytes, limiter }
    return { bytes: isNewLoad ? block.byteLength : 0, limiter }
  }

  #hasRoom({ bytes, limiter }: Footprint): boolean {
    const { cache } = this.#parts
    if (bytes === 0) return true
    return this.#bytes < cache.capacityBytes / 3 && limiter.canStart(bytes) && cache.hasRoomAhead(bytes, this.#bytes)
  }
}

export interface Covered {
  readonly offset: number
  readonly nextOffset: number
}

/**
 * Detects sequential reads of a partition, which trigger read-ahead.
 *
 * A read is sequential if it starts within an earlier read or directly after it. A one-off read of old records is not
 * sequential. The identity of the reader is ignored, because consumers use many connections, and two consumers that
 * follow each other benefit from read-ahead as much as a single consumer.
 *
 * The detector stores fetchLimits.sequentialReadsPerPartition reads for each of the fetchLimits.sequentialPartitions
 * most recently read partitions.
 */
export class SequentialReads {
  /** The recent reads of each partition, oldest first. */
  readonly #byPartition = new BoundedMap<object, Array<Covered>>(fetchLimits.sequentialPartitions)
  /** The time at which each partition last read a long run, oldest first. */
  readonly #longReadsMs = new BoundedMap<object, number>(fetchLimits.sequentialPartitions)

  /** Remembers a read, and returns whether it continues an earlier one. */
  note(partition: object, read: Covered): boolean {
    const known = this.#byPartition.get(partition) ?? []
    const before = known.findIndex(({ offset, nextOffset }) => offset < read.offset && read.offset <= nextOffset)
    if (before >= 0) known.splice(before, 1)
    known.push(read)
    if (known.length > fetchLimits.sequentialReadsPerPartition) known.shift()
    this.#byPartition.set(partition, known)
    return before >= 0
  }

  /** Records that the partition is reading long runs. Returns the number of such partitions, which share the cache. */
  noteLong(partition: object, nowMs: number): number {
    const times = this.#longReadsMs
    times.set(partition, nowMs)
    for (const [oldest, readMs] of times) {
      if (nowMs - readMs < fetchLimits.longRunIdleMs) break
      times.delete(oldest)
    }
    return times.size
  }
}
