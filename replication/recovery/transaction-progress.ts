/**
 * Compares the transactions in the lost log's packs with the log state [pure].
 *
 * The log state alone shows how much of a transaction has been restored, so an interrupted recovery can continue where
 * it stopped, and no transaction is restored twice.
 */
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import {
  isSequenceAfter,
  lastAcceptedSequence,
  nextSequenceOf,
  transactionRangeOf
} from "#core/log/state/producer-states.ts"
import { type SequenceRange } from "#core/records/transaction-marker.ts"
import { type EndedTransaction, isAfterRange, isSameRange, type TransactionPart } from "./ended-transactions.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"

/** The partition may belong to a deleted topic that can still be restored. */
export const storedPartitionOf = (
  state: LogState,
  { topicId, partition }: TopicPartition
): PartitionState | undefined => state.storedTopicById(topicId)?.partitions[partition]

/** Returns the batches of the producer's open transaction in the partition, or undefined if there are none. */
export const openRangeOf = (partition: PartitionState | undefined, producerId: number): SequenceRange | undefined =>
  partition?.transactions?.open.has(producerId) === true
    ? transactionRangeOf(partition.producers?.get(producerId))
    : undefined

/** Returns whether the producer's open transaction in the partition consists of exactly the batches of the part. */
export const isRestored = (state: LogState, producerId: number, part: TransactionPart): boolean => {
  const open = openRangeOf(storedPartitionOf(state, part), producerId)
  return open !== undefined && isSameRange(open, part)
}

/** Returns whether the producer's open transaction in the partition began with this part, or before it. */
export const isBegun = (state: LogState, producerId: number, part: TransactionPart): boolean => {
  const open = openRangeOf(storedPartitionOf(state, part), producerId)
  return open !== undefined && !isAfterRange(open.producerEpoch, open.firstSequence, part)
}

/** Returns whether the producer's open transaction in the partition has batches, all of which belong to the part. */
export const isWithin = (state: LogState, producerId: number, part: TransactionPart): boolean => {
  const open = openRangeOf(storedPartitionOf(state, part), producerId)
  return (
    open?.producerEpoch === part.producerEpoch &&
    !isSequenceAfter(part.firstSequence, open.firstSequence) &&
    !isSequenceAfter(open.lastSequence, part.lastSequence)
  )
}

/** Returns whether the part lacks its last batches or all of them, and none of its batches was skipped or aborted. */
export const isCutShort = (state: LogState, producerId: number, part: TransactionPart): boolean => {
  const missing = missingSequenceOf(state, producerId, part)
  if (missing === undefined) return false
  const open = openRangeOf(storedPartitionOf(state, part), producerId)
  return !isSequenceAfter(open?.firstSequence ?? missing, part.firstSequence)
}

/** Returns the sequence of the next batch that the part needs, or undefined if the log has reached its last batch. */
export const missingSequenceOf = (state: LogState, producerId: number, part: TransactionPart): number | undefined => {
  const producer = storedPartitionOf(state, part)?.producers?.get(producerId)
  if (producer === undefined || producer.epoch < part.producerEpoch) return part.firstSequence
  const next = nextSequenceOf(lastAcceptedSequence(producer))
  return isAfterRange(producer.epoch, next, part) ? undefined : next
}

/**
 * Returns whether the transaction has already ended in the log, either before the backup or in an earlier invocation of
 * the recovery. `firstLostProducerId` is the first producer id that the backup had not allocated.
 */
export const hasEnded = (state: LogState, transaction: EndedTransaction, firstLostProducerId: number): boolean => {
  const { producerId, endedAtMs, parts } = transaction
  const known = state.transactions.ofProducer(producerId)
  if (known?.producerId !== producerId && producerId < firstLostProducerId) return true
  return parts.values().every((part) => {
    // A partition forgets idle producers.
    if (storedPartitionOf(state, part)?.producers?.get(producerId) === undefined) {
      return known !== undefined && endedAtMs <= known.changedAtMs
    }
    return missingSequenceOf(state, producerId, part) === undefined && !isBegun(state, producerId, part)
  })
}
