/**
 * The rules for the sequences of late records that are carried over [pure]. Their producer may have been switched to
 * this cluster, and may retry them before or after the step. Whichever comes second is not appended.
 */
import { type PartitionOverlay } from "#core/log/state/partition-overlay.ts"
import { producerIdOfKey } from "#core/log/state/producer-id-ranges.ts"
import { isAhead, type ProducerState, sequenceResult } from "#core/log/state/producer-states.ts"
import { type ForwardedBatch, type RunSummary } from "#core/log/format/run.ts"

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
