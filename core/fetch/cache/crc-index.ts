/**
 * Moves the cost of verifying large runs to a worker thread [pure].
 *
 * An agent learns where a block's runs are only when readers request them. A job therefore computes the CRC of every
 * prefix of the block that is a multiple of the stride. The CRC of any range follows from two of these prefixes, and
 * from the bytes at the range's two ends:
 *
 *     block    |----------|----------|----------|----------|
 *     run            [ head |     from the index    | tail ]
 *
 * The result depends only on the bytes of the range, so other runs may be stamped while the job runs, or afterwards.
 */
import type { Job } from "#core/model/job.ts"
import { combineCrc32c } from "#core/records/crc32c-combine.ts"
import { crc32c } from "#core/records/crc32c.ts"

export interface CrcIndex {
  readonly strideBytes: number
  /** Element i is the CRC-32C of the first i * strideBytes bytes. */
  readonly prefixes: Uint32Array
}

export const crcIndexJob: Job<{ readonly bytes: Uint8Array; readonly strideBytes: number }, CrcIndex> = {
  name: "crc-index",
  run: ({ bytes, strideBytes }) => {
    const prefixes = new Uint32Array(Math.floor(bytes.length / strideBytes) + 1)
    for (let index = 1; index < prefixes.length; index++) {
      prefixes[index] = crc32c(bytes.subarray((index - 1) * strideBytes, index * strideBytes), prefixes[index - 1])
    }
    return { strideBytes, prefixes }
  }
}

/** Returns the CRC-32C of `range`, a view that begins `start` bytes into the indexed bytes. */
export const crcOfRange = ({ strideBytes, prefixes }: CrcIndex, range: Uint8Array, start: number): number => {
  const first = Math.ceil(start / strideBytes)
  const last = Math.floor((start + range.length) / strideBytes)
  if (last <= first) return crc32c(range)
  const head = crc32c(range.subarray(0, first * strideBytes - start))
  // Combining is linear, so this replaces the contribution of the first prefix with that of the head.
  const beforeTail = combineCrc32c(head ^ prefixes[first]!, prefixes[last]!, (last - first) * strideBytes)
  return crc32c(range.subarray(last * strideBytes - start), beforeTail)
}
