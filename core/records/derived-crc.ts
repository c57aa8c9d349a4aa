/** Derives the checksum of stored bytes from the checksums that their batches already have [pure]. */
import * as batchHeader from "./batch-header.ts"
import { combineCrc32c } from "./crc32c-combine.ts"
import { crc32c } from "./crc32c.ts"

/**
 * Returns the CRC-32C of all bytes of consecutive batches, whose own CRCs must have been verified. It reads only the
 * first 21 bytes of each batch, which the batch's CRC does not cover.
 */
export const deriveCrcOfBatches = (batches: Buffer): number => {
  let crc = 0
  batchHeader.walkBatches(batches, (at, length) => {
    const uncovered = crc32c(batches.subarray(at, at + batchHeader.AT_ATTRIBUTES), crc)
    crc = combineCrc32c(uncovered, batchHeader.crc(batches, at), length - batchHeader.AT_ATTRIBUTES)
  })
  return crc
}
