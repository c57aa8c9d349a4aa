/**
 * Marks the batches that a carry-over appends to a promoted topic [pure]. The reverse feed must not send them back to
 * the source, which has the originals.
 *
 * The mark is the epoch of a batch without a producer id, which brokers store but ignore. The records' headers cannot
 * serve as the mark, because applications copy headers from their input to their output. Produce rejects a
 * client's batch that has the mark (validate-batch.ts).
 */
import * as batchHeader from "./batch-header.ts"

/** This value is stored in the log of the topic, so it must never change. */
export const CARRIED_EPOCH = 0x4d43

/** The number of headers that a carry-over appends to a record. */
export const ORIGIN_HEADERS = 2

export const isCarriedBatch = (batches: Buffer, at: number): boolean =>
  batchHeader.producerEpoch(batches, at) === CARRIED_EPOCH && batchHeader.producerId(batches, at) < 0
