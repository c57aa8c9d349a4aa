/** Filters a read_committed fetch response, as Kafka's consumers do [pure]. */
import * as batchHeader from "#core/records/batch-header.ts"

export interface ListedAbort {
  readonly producerId: number
  readonly firstOffset: number
}

/**
 * Returns the batches without transaction markers and aborted records. An aborted transaction covers its producer's
 * batches from its first offset to the producer's next marker.
 */
export const committedBatches = (batches: Buffer, aborts: ReadonlyArray<ListedAbort>): Buffer => {
  const upcoming = aborts.toSorted((left, right) => right.firstOffset - left.firstOffset)
  const aborting = new Set<number>()
  const kept: Array<Buffer> = []
  batchHeader.walkBatches(batches, (at) => {
    const lastOffset = batchHeader.lastOffset(batches, at)
    while ((upcoming.at(-1)?.firstOffset ?? Infinity) <= lastOffset) aborting.add(upcoming.pop()!.producerId)
    const producerId = batchHeader.producerId(batches, at)
    if (batchHeader.isControl(batches, at)) aborting.delete(producerId)
    else if (!batchHeader.isTransactional(batches, at) || !aborting.has(producerId)) {
      kept.push(batches.subarray(at, at + batchHeader.batchBytes(batches, at)))
    }
  })
  return Buffer.concat(kept)
}
