/** The addresses and cache keys of blocks and runs [pure]. */
import { type RunRef } from "#core/log/state/log-state.ts"
import { AssertionFailed } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type Hold } from "#core/server/request.ts"
import { fetchLimits } from "../limits.ts"

/** A byte range of a segment. */
export interface ByteRange {
  readonly byteOffset: number
  readonly byteLength: number
}

/** A block is the byte range between two adjacent `blockOffsets` of a segment. */
export interface BlockAddress extends ByteRange {
  readonly segment: SegmentAddress & { readonly ackedBuckets: ReadonlyArray<string>; readonly segmentBytes: number }
}

/** A run that a reader needs: its byte range, and the CRC-32C of its stored bytes. Every `RunRef` has these fields. */
export interface NeededRun extends ByteRange {
  readonly crc: number
}

export const endOf = ({ byteOffset, byteLength }: ByteRange): number => byteOffset + byteLength

export const totalBytesOf = (ranges: ReadonlyArray<ByteRange>): number =>
  ranges.reduce((bytes, { byteLength }) => bytes + byteLength, 0)

/** Returns the index of the block that contains the run. */
export const blockIndexOf = (run: RunRef): number => {
  const { blockOffsets, segmentId } = run.segment
  let low = 0
  let high = blockOffsets.length - 2
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if (blockOffsets[middle]! <= run.byteOffset) low = middle
    else high = middle - 1
  }
  const isInside = blockOffsets[low]! <= run.byteOffset && endOf(run) <= blockOffsets[low + 1]!
  if (!isInside) throw new AssertionFailed(`segment ${segmentId}: the run at ${run.byteOffset} lies in no block`)
  return low
}

export const blockOf = (run: RunRef): BlockAddress => {
  const { segment } = run
  const index = blockIndexOf(run)
  const byteOffset = segment.blockOffsets[index]!
  return { segment, byteOffset, byteLength: segment.blockOffsets[index + 1]! - byteOffset }
}

/** Returns whether the run fills its own block and is so large that a consumer needs several fetches to read it. */
export const isLongRun = (run: RunRef): boolean =>
  run.byteLength >= fetchLimits.longRunBytes &&
  run.segment.inlineBytes === undefined &&
  blockOf(run).byteLength === run.byteLength

/**
 * Returns a block's cache key. It includes both offset and length, so that a request with wrong values from another
 * agent cannot affect the entry of a real block.
 */
export const blockKeyOf = ({ segment: { segmentId }, byteOffset, byteLength }: BlockAddress): string => {
  if (segmentId !== last.segmentId || byteOffset !== last.byteOffset || byteLength !== last.byteLength)
    last = { segmentId, byteOffset, byteLength, key: `${segmentId}/${byteOffset}+${byteLength}` }
  return last.key
}

/** One read of a run looks its block up about ten times, and a new string would have to be hashed each time. */
let last = { segmentId: "", byteOffset: -1, byteLength: -1, key: "" }

/** Returns the cache key of a run that is cached without the rest of its block. */
export const runKeyOf = ({ segment, byteOffset }: RunRef): string => `${segment.segmentId}@${byteOffset}`

/** Passes the caller's reference to `hold`, and returns the bytes. */
export const handOver = (bytes: Buffer, hold: Hold): Buffer => {
  hold(() => bufferPool.release(bytes))
  return bytes
}

/** Returns a new reference to the bytes, or to a copy if they keep more than twice their size in memory. */
export const detach = (bytes: Buffer): Buffer => {
  if (bytes.length * 2 >= bufferPool.pinnedBytesOf(bytes)) {
    bufferPool.retain(bytes)
    return bytes
  }
  const copy = bufferPool.allocate(bytes.length)
  copyInto(copy, 0, bytes)
  return copy
}
