/** Decides from the log's producer states and offsets whether a batch may be forwarded, or is already stored [pure]. */
import {
  duplicateIndexOf,
  isAhead,
  NUMBERS_PER_BATCH,
  originalOffsetsOf,
  type ProducerState,
  sequenceResult
} from "#core/log/state/producer-states.ts"
import { linkOf, shiftOf, termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { decidingProducerOf } from "#core/log/state/producer-id-ranges.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

/**
 * Returns the result of a batch that the log already has or must refuse, or undefined if the source has to decide. The
 * source cannot recognize the retry of a batch from an earlier term, because each term has its own producer ids.
 */
export const resultInLog = ({ producers }: PartitionState, batch: BatchSummary): BatchCommitResult | undefined => {
  const known = decidingProducerOf((key) => producers?.get(key), batch)
  if (known === undefined || known.epoch < batch.producerEpoch) return undefined
  const at = duplicateIndexOf(known, batch)
  if (at >= 0) return { result: "duplicate", baseOffset: known.batches[at + 2]!, appendTimeMs: known.batches[at + 3]! }
  if (isAhead(known, batch)) return undefined
  return { result: sequenceResult(known, batch), baseOffset: -1, appendTimeMs: -1 }
}

/**
 * Returns whether a batch could overtake its producer's first batch of this term, which another agent may have. The
 * source would accept it, because it accepts any sequence from a producer that it does not know.
 */
export const mayOvertakeFirstBatch = (partition: PartitionState, batch: BatchSummary): boolean => {
  const known = partition.producers?.get(batch.producerId)
  if (known !== undefined && known.firstSequence > 0) return sequenceResult(known, batch) !== "accepted"
  const lastBaseOffset = known?.batches.at(2 - NUMBERS_PER_BATCH)
  if (known === undefined || lastBaseOffset === undefined) return false
  return lastBaseOffset < termStartOf(partition) && sequenceResult(known, batch) !== "accepted"
}

/**
 * Returns undefined unless the log has accepted all sequences of a batch that was read from the source. Otherwise it
 * returns their offset, or -1 if the log no longer knows it.
 */
export const acceptedOffsetOf = (
  producer: ProducerState | undefined,
  batches: Buffer,
  at: number
): number | undefined => {
  const batch = {
    producerId: batchHeader.producerId(batches, at),
    producerEpoch: batchHeader.producerEpoch(batches, at),
    baseSequence: batchHeader.baseSequence(batches, at),
    offsetCount: batchHeader.offsetCount(batches, at),
    maxTimestampMs: -1
  }
  if (producer === undefined || sequenceResult(producer, batch) !== "duplicateWithoutOffset") return undefined
  return originalOffsetsOf(producer, batch, -1).baseOffset
}

export const hasAccepted = (producer: ProducerState | undefined, batches: Buffer, at: number): boolean =>
  acceptedOffsetOf(producer, batches, at) !== undefined

/**
 * Returns the lowest offset that the source can give a batch which the log lacks. Without topic ids, only a lower offset
 * reveals a recreated topic.
 */
export const sourceOffsetMinOf = (partition: PartitionState): number =>
  linkOf(partition.topic)?.sourceTopicId !== undefined ? 0 : partition.highWatermark - shiftOf(partition)
