/**
 * The rules for the steps that carry late records over, and for their sequences [pure]. Their producer may have been
 * switched to this cluster, and may retry them before or after the step. Whichever comes second is not appended.
 */
import { type PartitionOverlay } from "#core/log/state/partition-overlay.ts"
import { producerIdOfKey } from "#core/log/state/producer-id-ranges.ts"
import { isAhead, type ProducerState, sequenceResult } from "#core/log/state/producer-states.ts"
import { type CarryStep, type ForwardedBatch, type RunSummary } from "#core/segment/run-summary.ts"
import { type DecideContext, type SharedOverlay } from "../feature.ts"
import { number, record } from "#core/log/format/field.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { assert, assertCount } from "#core/model/assert.ts"

export const carryStepField = record<CarryStep>({
  afterOffset: number("end of the previous step"),
  fromOffset: number("step's first offset"),
  nextOffset: number("step's next offset")
})

export const assertCarryStep = ({ afterOffset, fromOffset, nextOffset }: CarryStep): void => {
  for (const offset of [afterOffset, fromOffset, nextOffset]) assertCount(offset, "the offset of a carry-over")
  assert(afterOffset <= fromOffset && fromOffset < nextOffset, "a step of a carry-over must move forward")
}

/** An upper bound for the size of a step's effect. */
export const CARRY_STEP_BYTES_MAX = 96

/** Returns the source offset at which the last step of a partition's carry-over ended. */
const carriedOffsetOf = ({ carriedOffsets, applied }: SharedOverlay, place: TopicPartition): number =>
  carriedOffsets.get(partitionKeyOf(place)) ?? applied.offsetMaps.get(place.topicId, place.partition).carriedOffset

export const isNextCarryStep = (overlay: SharedOverlay, place: TopicPartition, step: CarryStep): boolean =>
  overlay.hasPartition(place) &&
  !overlay.isMirrored(place.topicId) &&
  carriedOffsetOf(overlay, place) === step.afterOffset

export const takeCarryStep = (
  { overlay, emit }: DecideContext,
  { topicId, partition }: TopicPartition,
  { afterOffset, fromOffset, nextOffset }: CarryStep,
  endOffset: number
): void => {
  const step = { afterOffset, fromOffset, nextOffset }
  overlay.carriedOffsets.set(partitionKeyOf({ topicId, partition }), step.nextOffset)
  emit({ kind: "late-records-carried", topicId, partition, step, endOffset })
}

/** Returns whether the producer has had these sequences accepted, or has left their epoch, which hides whether it has. */
export const mayHaveRetried = (
  known: ProducerState | undefined,
  batch: Omit<ForwardedBatch, "appendTimeMs">
): boolean => {
  const result = known && sequenceResult(known, { ...batch, maxTimestampMs: -1 })
  return result === "duplicateWithoutOffset" || result === "invalidProducerEpoch"
}

/** Returns whether a retry may have been accepted after the step had been built. The step must then be built again. */
export const isOvertakenByRetry = (partition: PartitionOverlay, { carried }: RunSummary): boolean =>
  carried?.sequences?.some((batch) => mayHaveRetried(partition.producer(producerIdOfKey(batch.producerId)), batch)) ===
  true

/** Adds the sequences to their producers, and returns them. It omits those that their producer has passed here. */
export const addCarriedSequences = (
  partition: PartitionOverlay,
  { carried }: RunSummary,
  runOffset: number
): ReadonlyArray<ForwardedBatch> =>
  (carried?.sequences ?? []).flatMap((relative) => {
    const known = partition.producer(relative.producerId)
    if (known !== undefined && !isAhead(known, relative)) return []
    const batch = { ...relative, baseOffset: runOffset + relative.baseOffset }
    partition.addCarried(batch)
    return [batch]
  })
