/**
 * Limits the blocks that one fetch reads, and the memory that the fetch and its response keep alive [pure].
 *
 * Records are usually views of cached blocks, and a view keeps its whole block in memory. A consumer often needs only a
 * small part of each of very many blocks, so a fetch copies its records out of any block of which it needs less than
 * half. A block therefore costs a fetch at most twice the bytes that it needs from that block.
 *
 * Two limits apply, although a fetch always gets its first run:
 * - The memory that the blocks cost is at most `limits.fetchBlockBytesMax`.
 * - The blocks' total size, called the span, is at most `limits.fetchBlockBytesMax` too. It may be larger if the caches
 *   of the region can hold the blocks (`RunReader.fetchSpanBytes`), up to `fetchLimits.fetchSpanBlocksMax` blocks.
 */
import { type RunRef } from "#core/log/state/log-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Hold } from "#core/server/request.ts"
import { blockIndexOf, detach, handOver, isLongRun } from "./cache/blocks.ts"
import { fetchLimits } from "./limits.ts"

export interface WantedBlock {
  readonly byteLength: number
  readonly isLongRun: boolean
  /** The total size of the runs that the fetch needs from this block. */
  neededBytes: number
  /** Extra bytes that are reserved so that the response may keep the block alive. */
  pinnedBytes: number
}

/** Returns whether the fetch must not hold views of the block while it waits for other blocks. */
export const isSparse = ({ neededBytes, byteLength }: WantedBlock): boolean => neededBytes * 2 < byteLength

const costOf = ({ byteLength }: WantedBlock, neededBytes: number): number => Math.min(byteLength, neededBytes * 2)

/** The distinct blocks that a fetch reads. */
export class WantedBlocks {
  /** The memory that the fetch may hold until it has sliced out its records. */
  heldBytes = 0
  /** The long runs that must wait for a later fetch, in request order. */
  readonly waiting: Array<RunRef> = []
  readonly #spanBytesMax: number
  #spanBytes = 0
  #count = 0
  #hasRefused = false
  /**
   * The blocks of each segment, by block index. The key is the id, because one segment may have many `SegmentRef`
   * objects: a pack has one for each entry, and every index page has its own.
   */
  readonly #bySegment = new Map<Uuid, Array<WantedBlock | undefined>>()
  /** The stand-in for the block of all inline runs, which need no block. */
  readonly #inline: WantedBlock = { byteLength: 0, isLongRun: false, neededBytes: 0, pinnedBytes: 0 }

  constructor(spanBytesMax: number) {
    this.#spanBytesMax = spanBytesMax
  }

  /** Adds the run and returns its block, or returns undefined if the run would exceed a limit. */
  take(run: RunRef): WantedBlock | undefined {
    const { segment } = run
    if (segment.inlineBytes !== undefined) return this.#inline
    const index = blockIndexOf(run)
    let blocks = this.#bySegment.get(segment.segmentId)
    const known = blocks?.[index]
    if (known?.isLongRun === true) return known
    const byteLength = segment.blockOffsets[index + 1]! - segment.blockOffsets[index]!
    const block = known ?? { byteLength, isLongRun: isLongRun(run), neededBytes: 0, pinnedBytes: 0 }
    const cost = costOf(block, block.neededBytes + run.byteLength) - costOf(block, block.neededBytes)
    const isOverMemory = cost > 0 && this.heldBytes + cost > limits.fetchBlockBytesMax
    const isFull = this.#count > 0 && (isOverMemory || (known === undefined && !this.#fitsSpan(byteLength)))
    this.#hasRefused ||= isFull
    // Once a run has been refused for lack of room, no later long run is added. Otherwise smaller blocks could always
    // take the room, and a larger block might never be read.
    if (this.#hasRefused && block.isLongRun) return void this.waiting.push(run)
    if (isFull) return undefined
    this.heldBytes += cost
    block.neededBytes += run.byteLength
    if (known !== undefined) return known
    this.#spanBytes += byteLength
    this.#count++
    if (blocks === undefined) this.#bySegment.set(segment.segmentId, (blocks = []))
    return (blocks[index] = block)
  }

  #fitsSpan(blockBytes: number): boolean {
    const bytes = this.#spanBytes + blockBytes
    return (
      bytes <= limits.fetchBlockBytesMax ||
      (bytes <= this.#spanBytesMax && this.#count < fetchLimits.fetchSpanBlocksMax)
    )
  }
}

/** The verified and stamped runs that a fetch has read so far. It holds one reference for each of them. */
export class LoadedRuns {
  readonly #bytes = new Map<RunRef, Buffer>()

  /** Returns undefined if no bucket could provide the run. */
  get(run: RunRef): Buffer | undefined {
    return this.#bytes.get(run)
  }

  retain(run: RunRef, bytes: Buffer): void {
    bufferPool.retain(bytes)
    this.#set(run, bytes)
  }

  /** Keeps the run without keeping a much larger block in memory. It replaces an earlier reference. */
  detach(run: RunRef, bytes: Buffer): void {
    this.#set(run, detach(bytes))
  }

  release(): void {
    for (const bytes of this.#bytes.values()) bufferPool.release(bytes)
    this.#bytes.clear()
  }

  #set(run: RunRef, bytes: Buffer): void {
    const earlier = this.#bytes.get(run)
    this.#bytes.set(run, bytes)
    if (earlier !== undefined) bufferPool.release(earlier)
  }
}

/** The records of a response, and the bytes that it has reserved for each buffer that they are views of. */
export class ResponseViews {
  readonly #reserved = new Map<ArrayBufferLike, number>()

  /** Records that the response has reserved `bytes` for the buffer behind this view. */
  reserve({ buffer }: Buffer, bytes: number): void {
    this.#reserved.set(buffer, (this.#reserved.get(buffer) ?? 0) + bytes)
  }

  /**
   * Replaces records with copies if the response has reserved less than half of their buffer. The response then keeps
   * alive at most twice the bytes that it reserved.
   */
  copySparse(partitions: ReadonlyArray<Array<Buffer>>, hold: Hold): void {
    const mustCopy = (chunk: Buffer): boolean => this.#reserved.get(chunk.buffer)! * 2 < bufferPool.pinnedBytesOf(chunk)
    let copiedBytes = 0
    for (const records of partitions) for (const chunk of records) if (mustCopy(chunk)) copiedBytes += chunk.length
    if (copiedBytes === 0) return
    const copies = handOver(bufferPool.allocate(copiedBytes), hold)
    let at = 0
    for (const records of partitions) {
      for (const [index, chunk] of records.entries()) {
        if (!mustCopy(chunk)) continue
        copyInto(copies, at, chunk)
        records[index] = copies.subarray(at, (at += chunk.length))
      }
    }
  }
}
