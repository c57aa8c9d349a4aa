/**
 * Determines who wrote the batches that the source has beyond a feed's position [pure].
 *
 * A batch of the feed carries its sequence number, which counts the fed records. The scan compares that number with the
 * batch's offset, so it stays exact across most gaps that retention and compaction leave at the source:
 *
 *     offsets missing before the batch = records fed meanwhile    the feed wrote them
 *     no record was fed meanwhile                                 others wrote them
 */
import { isPlaceholder } from "#core/fetch/end-marker.ts"
import { type FeedPosition } from "#core/log/features/feeds/feed-progress.ts"
import * as batchHeader from "#core/records/batch-header.ts"

/** Consecutive offsets at the source. */
export interface ScannedRange {
  readonly isForeign: boolean
  count: number
}

export interface Scan {
  readonly ranges: ReadonlyArray<ScannedRange>
  readonly foreignProducerIds: ReadonlySet<number>
  /** Set if the offsets after the ranges contradict the feed's history, or cannot be attributed. */
  readonly divergence: string | undefined
}

export const scanSource = (batches: Buffer, from: FeedPosition, producerId: number): Scan => {
  const [ranges, foreignProducerIds] = [new Array<ScannedRange>(), new Set<number>()]
  let { sourceOffset, records } = from
  const pass = (isForeign: boolean, endOffset: number): void => {
    const count = endOffset - sourceOffset
    if (count <= 0) return
    if (ranges.at(-1)?.isForeign === isForeign) ranges.at(-1)!.count += count
    else ranges.push({ isForeign, count })
    sourceOffset = endOffset
    if (!isForeign) records += count
  }
  let divergence: string | undefined
  let placeholderEnd = sourceOffset
  batchHeader.walkBatches(batches, (at) => {
    const baseOffset = batchHeader.baseOffset(batches, at)
    const endOffset = batchHeader.nextOffset(batches, at)
    if (isPlaceholder(batches, at)) {
      placeholderEnd = endOffset
      return true
    }
    const missing = baseOffset - sourceOffset
    if (batchHeader.producerId(batches, at) !== producerId) {
      foreignProducerIds.add(batchHeader.producerId(batches, at))
      if (missing > 0) divergence = removedText(sourceOffset, baseOffset)
      else pass(true, endOffset)
      return divergence === undefined
    }
    const sequence = batchHeader.baseSequence(batches, at)
    if (missing > 0 && sequence === records % batchHeader.SEQUENCES) pass(true, baseOffset)
    if (sequence === (records + baseOffset - sourceOffset) % batchHeader.SEQUENCES) pass(false, endOffset)
    else if (missing > 0) divergence = removedText(sourceOffset, baseOffset)
    else
      divergence = `the source has lost the feed's producer state, and accepted a batch out of order at offset ${baseOffset}`
    return divergence === undefined
  })
  if (ranges.length === 0 && placeholderEnd > sourceOffset) divergence ??= removedText(sourceOffset, placeholderEnd)
  return { ranges, foreignProducerIds, divergence }
}

export const removedText = (fromOffset: number, endOffset: number): string =>
  `the source removed offsets ${fromOffset} to ${endOffset - 1} before the feed could check who wrote them`
