/** The result that each batch outside of a transaction must get, independently of the product. Part of truth.ts. */
import { logLimits } from "#core/log/limits.ts"
import { type PartitionTruth, type TopicTruth } from "./truth.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

export interface AcceptedBatch {
  readonly epoch: number
  readonly baseSequence: number
  readonly offsetCount: number
  readonly baseOffset: number
}

const SEQUENCES = 2 ** 31

/** Whether every sequence number of the batch belongs to some accepted batch. */
const isAllAccepted = (accepted: ReadonlyArray<AcceptedBatch>, batch: BatchSummary): boolean => {
  for (let n = 0; n < batch.offsetCount; n++) {
    const sequence = (batch.baseSequence + n) % SEQUENCES
    const isOf = ({ baseSequence, offsetCount }: AcceptedBatch): boolean =>
      (sequence - baseSequence + SEQUENCES) % SEQUENCES < offsetCount
    if (!accepted.some(isOf)) return false
  }
  return true
}

/** Restates Kafka's rules, with one extension: an old duplicate is recognized by its sequence numbers. */
const resultOf = (
  topic: TopicTruth | undefined,
  partition: PartitionTruth | undefined,
  batch: BatchSummary
): string => {
  if (topic === undefined || topic.isDeleted) return "unknownTopic"
  if (partition === undefined) return "unknownPartition"
  const known = partition.producers.get(batch.producerId)
  const last = known?.at(-1)
  if (batch.producerId < 0 || known === undefined || last === undefined) return "accepted"
  const ofEpoch = known.filter(({ epoch }) => epoch === last.epoch)
  const isRepeated = ofEpoch
    .slice(-logLimits.producerBatchesRemembered)
    .some(
      ({ epoch, baseSequence, offsetCount }) =>
        epoch === batch.producerEpoch && baseSequence === batch.baseSequence && offsetCount === batch.offsetCount
    )
  if (isRepeated) return "duplicate"
  if (batch.producerEpoch < last.epoch) return "invalidProducerEpoch"
  if (batch.producerEpoch > last.epoch) return batch.baseSequence === 0 ? "accepted" : "outOfOrderSequence"
  const next = (last.baseSequence + last.offsetCount) % SEQUENCES
  if (batch.baseSequence === next) return "accepted"
  return isAllAccepted(ofEpoch, batch) ? "duplicateWithoutOffset" : "outOfOrderSequence"
}

/**
 * Adds the rules for a duplicate whose original may be lost. Where they allow several results, the function returns
 * `found` if it is one of them. placements/at-risk.ts checks the cases in which a duplicate must wait.
 */
export const expectedResult = (
  topic: TopicTruth | undefined,
  partition: PartitionTruth | undefined,
  batch: BatchSummary,
  found: string
): string => {
  const result = resultOf(topic, partition, batch)
  if (partition === undefined || !result.startsWith("duplicate")) return result
  const { producers, lostOffsets, logStartOffset } = partition
  const offset =
    producers.get(batch.producerId)!.findLast(({ baseSequence }) => baseSequence === batch.baseSequence)?.baseOffset ??
    -1
  if (lostOffsets.has(offset) && offset >= logStartOffset) return "outOfOrderSequence"
  const mayBeLost = lostOffsets.has(offset) || (result === "duplicateWithoutOffset" && lostOffsets.size > 0)
  const mayBeAtRisk = partition.topic.placements.periods.some(({ placement }) => placement !== "quorum")
  return (found === "outOfOrderSequence" && mayBeLost) || (found === "originalAtRisk" && mayBeAtRisk) ? found : result
}
