/**
 * Summarizes consecutive batches, so that the main thread can add them to an output without reading them [pure]. Worker
 * threads load this file.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"

export const SUMMARY_FIELDS = [
  "byteLength",
  "crc",
  "batchCount",
  "maxTimestampMs",
  /** The offset after the last batch. */
  "nextOffset",
  /** The number of batches that have no offsets, or that start before the end of their predecessor. */
  "misplacedCount"
] as const

export type BatchSummary = Readonly<Record<(typeof SUMMARY_FIELDS)[number], number>>

/** Complete batches that already have their offsets. */
export interface SummarizedBatches {
  readonly batches: Buffer
  readonly summary: BatchSummary
}

/** `crcOf` gets the number of batches. It lets a caller derive the CRC without reading all bytes. */
export const summarizeBatches = (
  batches: Buffer,
  crcOf: (batchCount: number) => number = () => crc32c(batches)
): BatchSummary => {
  let [batchCount, maxTimestampMs, nextOffset, misplacedCount] = [0, -1, -1, 0]
  batchHeader.walkBatches(batches, (at) => {
    const baseOffset = batchHeader.baseOffset(batches, at)
    const lastOffsetDelta = batchHeader.lastOffsetDelta(batches, at)
    if (baseOffset < nextOffset || lastOffsetDelta < 0) misplacedCount++
    nextOffset = baseOffset + lastOffsetDelta + 1
    maxTimestampMs = Math.max(maxTimestampMs, batchHeader.maxTimestamp(batches, at))
    batchCount++
  })
  return { byteLength: batches.length, crc: crcOf(batchCount), batchCount, maxTimestampMs, nextOffset, misplacedCount }
}
