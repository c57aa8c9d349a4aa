/**
 * The rules for the sequences of late records that are carried over [pure]. Their producer may have been switched to
 * this cluster, and may retry them before or after the step. Whichever comes second is not appended.
 */
import { type ForwardedBatch, type RunSummary } from "#core/log/format/command.ts"
import { type PartitionOverlay } from "#core/log/state/partition-overlay.ts"
import { producerIdOfKey } from "#core/log/state/producer-id-ranges.ts"
import { isAhead, sequenceResult } from "#core/log/state/producer-states.ts"

/** Returns whether a retry was accepted after the step had been built. The step must then be built again. */
export const isOvertakenByRetry = (partition: PartitionOverlay, { carried }: RunSummary): boolean =>
  carried?.sequences?.some((batch) => {
    const known = partition.producer(producerIdOfKey(batch.producerId))
    return known !== undefined && sequenceResult(known, { ...batch, maxTimestampMs: -1 }) === "duplicateWithoutOffset"
  }) === true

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
