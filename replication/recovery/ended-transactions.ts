/**
 * Tracks the transactions whose markers a recovery has found in packs, and compares them with the log state [pure].
 *
 * Each marker states which batches of its partition belong to the transaction (core/records/transaction-marker.ts). All
 * markers of a transaction are in one pack, and have the same producer id, epoch and timestamp. One pack therefore
 * describes a transaction completely, even if other packs are missing.
 *
 * The log state alone shows how much of a transaction has been restored, so an interrupted recovery can continue where
 * it stopped, and no transaction is restored twice.
 */
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import {
  isSequenceAfter,
  lastAcceptedSequence,
  nextSequenceOf,
  transactionRangeOf,
  unlessAwaiting
} from "#core/log/state/producer-states.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { markerOf, type SequenceRange, sequenceRangeOf } from "#core/records/transaction-marker.ts"
import { bytesOfRun } from "./found-segment.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type RunSummary, type TransactionOutcome } from "#core/segment/run-summary.ts"

/** The batches of a transaction in one partition. */
export interface TransactionPart extends TopicPartition, SequenceRange {}

/** The identity is that of the markers. */
export interface EndedTransaction extends ProducerIdentity {
  readonly outcome: TransactionOutcome
  /** The timestamp of the markers, which is the database's time when the transaction ended. */
  readonly endedAtMs: number
  /** The creation time of the pack. The transaction's segments are older, even if the database's clock was wrong. */
  readonly packedAtMs: number
  /** The partitions in which the transaction has records, by `partitionKeyOf`. */
  readonly parts: Map<string, TransactionPart>
  /** True if two transactions of the producer ended in the same millisecond, so that their markers cannot be told apart. */
  isAmbiguous: boolean
}

/** Returns the transactions of a pack, except for those without records. */
export const transactionsInPack = (
  pack: Buffer,
  runs: ReadonlyArray<RunSummary>,
  packedAtMs: number
): ReadonlyArray<EndedTransaction> => {
  const found = new Map<string, EndedTransaction>()
  for (const run of runs) {
    const markers = bytesOfRun(pack, run)
    batchHeader.walkBatches(markers, (at) => {
      const outcome = batchHeader.isControl(markers, at) ? markerOf(markers, at) : undefined
      const range = outcome && sequenceRangeOf(markers, at)
      if (outcome === undefined || range === undefined) return
      const producerId = batchHeader.producerId(markers, at)
      const producerEpoch = batchHeader.producerEpoch(markers, at)
      const endedAtMs = batchHeader.maxTimestamp(markers, at)
      const key = `${producerId} ${producerEpoch} ${endedAtMs} ${outcome}`
      const parts = new Map<string, TransactionPart>()
      if (!found.has(key))
        found.set(key, { producerId, producerEpoch, outcome, endedAtMs, packedAtMs, parts, isAmbiguous: false })
      addPart(found.get(key)!, { topicId: run.topicId, partition: run.partition, ...range })
    })
  }
  return [...found.values()]
}

const addPart = (transaction: EndedTransaction, part: TransactionPart): void => {
  const key = partitionKeyOf(part)
  const known = transaction.parts.get(key)
  if (known === undefined) return void transaction.parts.set(key, part)
  if (isSameRange(known, part)) return
  transaction.isAmbiguous = true
  if (isSequenceAfter(part.lastSequence, known.lastSequence)) transaction.parts.set(key, part)
}

const isSameRange = (left: SequenceRange, right: SequenceRange): boolean =>
  left.producerEpoch === right.producerEpoch &&
  left.firstSequence === right.firstSequence &&
  left.lastSequence === right.lastSequence

/** Returns whether a batch with this epoch and sequence comes after all batches of the range. */
export const isAfterRange = (producerEpoch: number, sequence: number, range: SequenceRange): boolean =>
  producerEpoch === range.producerEpoch
    ? isSequenceAfter(sequence, range.lastSequence)
    : producerEpoch > range.producerEpoch

export class EndedTransactions {
  /** The number of markers that the transactions have in total. */
  markerCount = 0
  /** Each producer's transactions, in the order in which they ended. */
  readonly #byProducer = new Map<number, Array<EndedTransaction>>()

  /** A transaction is added only once, although it is in several packs if a pack had to be written again. */
  add(transaction: EndedTransaction): void {
    const all = this.#byProducer.get(transaction.producerId) ?? []
    this.#byProducer.set(transaction.producerId, all)
    let index = all.length
    for (; index > 0 && compare(all[index - 1]!, transaction) >= 0; index -= 1) {
      const known = all[index - 1]!
      if (compare(known, transaction) > 0 || known.outcome !== transaction.outcome) continue
      this.markerCount -= known.parts.size
      for (const part of transaction.parts.values()) addPart(known, part)
      known.isAmbiguous ||= transaction.isAmbiguous
      this.markerCount += known.parts.size
      return
    }
    all.splice(index, 0, transaction)
    this.markerCount += transaction.parts.size
  }

  remove(transaction: EndedTransaction): void {
    const all = this.#byProducer.get(transaction.producerId)!
    all.splice(all.indexOf(transaction), 1)
    if (all.length === 0) this.#byProducer.delete(transaction.producerId)
    this.markerCount -= transaction.parts.size
  }

  /** Returns the producer's transactions that ended before it sent a batch, among those that ended by `untilMs`. */
  before(
    batch: ProducerIdentity & TopicPartition & { readonly baseSequence: number },
    untilMs: number
  ): ReadonlyArray<EndedTransaction> {
    const all = this.#byProducer.get(batch.producerId) ?? []
    const key = partitionKeyOf(batch)
    let count = 0
    for (const [index, transaction] of all.entries()) {
      if (transaction.endedAtMs > untilMs || recordsEpochOf(transaction) > batch.producerEpoch) break
      const part = transaction.parts.get(key)
      if (part !== undefined && !isAfterRange(batch.producerEpoch, batch.baseSequence, part)) break
      // Within one epoch, only the sequences of the same partition show the order.
      if (part !== undefined || recordsEpochOf(transaction) < batch.producerEpoch) count = index + 1
    }
    return all.slice(0, count)
  }

  /** Returns the producer's transactions up to the first one that has records in the partition. */
  throughFirstIn(place: TopicPartition, producerId: number): ReadonlyArray<EndedTransaction> {
    const all = this.#byProducer.get(producerId) ?? []
    return all.slice(0, all.findIndex(({ parts }) => parts.has(partitionKeyOf(place))) + 1)
  }

  /** Returns the transactions whose markers were packed before a time. Those of one producer are in order. */
  packedBefore(beforeMs: number): ReadonlyArray<EndedTransaction> {
    return [...this.#byProducer.values()].flatMap((all) => {
      const count = all.findIndex(({ packedAtMs }) => packedAtMs >= beforeMs)
      return count < 0 ? all : all.slice(0, count)
    })
  }
}

const recordsEpochOf = ({ parts }: EndedTransaction): number => parts.values().next().value!.producerEpoch

const compare = (left: EndedTransaction, right: EndedTransaction): number =>
  recordsEpochOf(left) - recordsEpochOf(right) ||
  left.producerEpoch - right.producerEpoch ||
  left.endedAtMs - right.endedAtMs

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
  const producer = unlessAwaiting(storedPartitionOf(state, part)?.producers?.get(producerId))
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
    if (unlessAwaiting(storedPartitionOf(state, part)?.producers?.get(producerId)) === undefined) {
      return known !== undefined && endedAtMs <= known.changedAtMs
    }
    return missingSequenceOf(state, producerId, part) === undefined && !isBegun(state, producerId, part)
  })
}
