/**
 * Decides whether a cache miss reads a whole block from a bucket, or only the ranges of the needed runs [pure].
 *
 * A whole block costs one GET, but wastes bytes unless other readers need the rest of it before it is evicted. Ranges
 * waste no bytes, but cost a GET for each reader. A block's owner sees all requests of its region, so it can tell the
 * two cases apart:
 *
 * | situation                                                | read                                 |
 * |----------------------------------------------------------|--------------------------------------|
 * | the block is new, so consumers at the tail will need it  | the whole block, but only once       |
 * | the needed runs cover most of the block                  | the whole block                      |
 * | most of the recent old blocks were shared by readers     | the whole block                      |
 * | the GETs for this block have cost as much as the block   | the whole block                      |
 * | any other case, such as a single lagging consumer        | the ranges                           |
 *
 * To learn whether old blocks are shared, the policy simulates a cache of whole blocks, without their bytes. A block
 * counts as shared if readers needed most of it while the simulated cache held it. The simulation is the same whichever
 * way the blocks are actually read, so the policy notices when the readers change.
 *
 * Outside its region, a segment of a local bucket set is read only for a topic that is no longer pinned. The other runs
 * of the block may belong to topics that still are, so exactly the needed runs are read.
 */
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { isForeignSet } from "#core/model/topic-placement.ts"
import { type BlockAddress, blockKeyOf, type ByteRange, endOf, type NeededRun, totalBytesOf } from "./blocks.ts"
import { fetchLimits } from "../limits.ts"

/** A range that one GET reads, and the needed runs in it. */
export interface RunRange extends ByteRange {
  readonly runs: ReadonlyArray<NeededRun>
}

/** "Most of a block" is at least this fraction. Reading such a block whole wastes at most a third of a byte per byte. */
const MOST = 0.75
/** The simulation divides a block into this many equal cells, and records which of them readers needed. */
const CELLS = 64
/** The weight of the latest block in the moving average of shared blocks. */
const LATEST_WEIGHT = 0.25
/** Old blocks are read whole while the moving average is at least this. Initially, two shared blocks reach it. */
const SHARED_MIN = 0.7
const SHARED_INITIALLY = 0.5

/** An old block in the simulated cache. */
interface SimulatedBlock {
  readonly byteOffset: number
  readonly byteLength: number
  readonly isCellNeeded: Uint8Array
  cellsNeeded: number
  /** True once the block is included in the moving average. */
  isCounted: boolean
  wasReadWhole: boolean
  /** The number of ranges that were read since the block was last read whole. */
  rangesRead: number
}

export class ReadPolicy {
  readonly #cacheBytes: number
  readonly #wallClockMs: () => number
  readonly #region: string
  /** The keys of the new blocks that have been in the cache. */
  readonly #loadedNew = new BoundedMap<string, true>(fetchLimits.blocksTrackedMax)
  /** The simulated cache. The least recently used block is first. */
  readonly #simulated = new Map<string, SimulatedBlock>()
  #simulatedBytes = 0
  #sharedFraction = SHARED_INITIALLY

  constructor(cacheBytes: number, wallClockMs: () => number, region: string) {
    this.#region = region
    this.#cacheBytes = cacheBytes
    this.#wallClockMs = wallClockMs
  }

  /** Returns the ranges to read for a cache miss, or undefined to read the whole block. The caller must do so. */
  chooseRanges(block: BlockAddress, runs: ReadonlyArray<NeededRun>): ReadonlyArray<RunRange> | undefined {
    if (isForeignSet(block.segment.bucketSet, this.#region))
      return totalBytesOf(runs) === block.byteLength ? undefined : rangesOf(runs, 0)
    const key = blockKeyOf(block)
    if (this.#isAwaitedAtTail(block, key)) {
      this.noteLoadedNew(key)
      return undefined
    }
    const ranges = rangesOf(runs, fetchLimits.getWorthBytes - 1)
    if (totalBytesOf(ranges) >= MOST * block.byteLength) return undefined
    const isWholeExpected = this.#isSharingExpected(key)
    const simulated = this.#simulated.get(key) ?? this.#simulate(key, block)
    // The real cache has evicted this block too early, so reading it whole did not pay off.
    if (simulated.wasReadWhole) this.#count(simulated, false)
    for (const run of runs) this.noteNeeded(key, run)
    simulated.rangesRead += ranges.length
    if (!isWholeExpected && (simulated.rangesRead - 1) * fetchLimits.getWorthBytes < block.byteLength) return ranges
    simulated.wasReadWhole = true
    simulated.rangesRead = 0
    return undefined
  }

  /** Returns whether a miss of runs of this total size would probably read the whole block. It changes nothing. */
  expectsWhole(block: BlockAddress, runBytes: number): boolean {
    if (isForeignSet(block.segment.bucketSet, this.#region)) return runBytes === block.byteLength
    const key = blockKeyOf(block)
    return runBytes >= MOST * block.byteLength || this.#isAwaitedAtTail(block, key) || this.#isSharingExpected(key)
  }

  /** Records that a new block is in the cache. If a reader misses it later, that reader is lagging. */
  noteLoadedNew(key: string): void {
    this.#loadedNew.set(key, true)
  }

  /** Records that a reader needs a run of the block. Callers must report cache hits too. */
  noteNeeded(key: string, run: ByteRange): void {
    const simulated = this.#simulated.get(key)
    if (simulated === undefined) return
    this.#simulated.delete(key)
    this.#simulated.set(key, simulated)
    const cellOf = (byteOffset: number): number =>
      Math.floor(((byteOffset - simulated.byteOffset) * CELLS) / simulated.byteLength)
    for (let cell = cellOf(run.byteOffset), last = cellOf(endOf(run) - 1); cell <= last; cell++) {
      simulated.cellsNeeded += 1 - simulated.isCellNeeded[cell]!
      simulated.isCellNeeded[cell] = 1
    }
    if (simulated.cellsNeeded >= MOST * CELLS) this.#count(simulated, true)
  }

  #isAwaitedAtTail({ segment }: BlockAddress, key: string): boolean {
    return this.#wallClockMs() - segment.createdAtMs < fetchLimits.newSegmentMs && !this.#loadedNew.has(key)
  }

  /** A block of which ranges have already been read is not expected to be shared, because some readers are done. */
  #isSharingExpected(key: string): boolean {
    return this.#sharedFraction >= SHARED_MIN && !this.#simulated.has(key)
  }

  #simulate(key: string, { byteOffset, byteLength }: ByteRange): SimulatedBlock {
    this.#simulatedBytes += byteLength
    for (const [oldestKey, oldest] of this.#simulated) {
      if (this.#simulatedBytes <= this.#cacheBytes && this.#simulated.size < fetchLimits.blocksTrackedMax) break
      this.#simulated.delete(oldestKey)
      this.#simulatedBytes -= oldest.byteLength
      this.#count(oldest, false)
    }
    const unused = { isCellNeeded: new Uint8Array(CELLS), cellsNeeded: 0, rangesRead: 0 }
    const simulated = { byteOffset, byteLength, ...unused, isCounted: false, wasReadWhole: false }
    this.#simulated.set(key, simulated)
    return simulated
  }

  #count(simulated: SimulatedBlock, isShared: boolean): void {
    if (simulated.isCounted) return
    simulated.isCounted = true
    this.#sharedFraction += LATEST_WEIGHT * (Number(isShared) - this.#sharedFraction)
  }
}

/** Groups runs into ranges. A range includes the gap between two runs if it is at most `gapBytesMax`. */
const rangesOf = (runs: ReadonlyArray<NeededRun>, gapBytesMax: number): ReadonlyArray<RunRange> => {
  const ranges: Array<{ readonly byteOffset: number; byteLength: number; readonly runs: Array<NeededRun> }> = []
  for (const run of runs.toSorted((left, right) => left.byteOffset - right.byteOffset)) {
    const last = ranges.at(-1)
    if (last === undefined || run.byteOffset - endOf(last) > gapBytesMax) {
      ranges.push({ byteOffset: run.byteOffset, byteLength: run.byteLength, runs: [run] })
    } else {
      last.byteLength = Math.max(last.byteLength, endOf(run) - last.byteOffset)
      last.runs.push(run)
    }
  }
  return ranges
}
