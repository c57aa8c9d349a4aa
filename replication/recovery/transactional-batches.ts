/**
 * Decides which transactional batches of a segment a recovery appends to their producers' open transactions.
 *
 * Segments also contain the batches that the lost log rejected: retries, batches that were out of order, and late
 * batches of transactions that had ended. The sequence number decides what happens to a batch:
 *
 *     | The batch                                                 | Action                                        |
 *     |-----------------------------------------------------------|-----------------------------------------------|
 *     | has the next sequence                                     | Appends it                                    |
 *     | has an older epoch or an earlier sequence                 | Omits it                                      |
 *     | has the sequence of another batch in the open transaction | Omits it, and aborts the transaction          |
 *     | skips sequences, and its producer sent it again           | Omits it, because the retry takes its place   |
 *     | starts a new epoch, or skips sequences without a retry    | Aborts the open transaction, and begins a new |
 *
 * The third case occurs because some producers (kafkajs) reuse the sequence of a failed write for other records. Nothing
 * shows which of the two batches the lost log accepted.
 *
 * Invariant: the batches of an open transaction have consecutive sequences of one epoch. A transaction is therefore
 * complete if its first and last sequences are those in its marker (transaction-replay.ts).
 */
import { Effect } from "effect"
import { type EndRecoveredTransaction } from "#core/log/features/transactions/format.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import {
  isSequenceAfter,
  lastAcceptedSequence,
  lastSequenceOf,
  nextSequenceOf,
  NUMBERS_PER_BATCH,
  sequenceAfter,
  unlessAwaiting
} from "#core/log/state/producer-states.ts"
import { type SequenceRange } from "#core/records/transaction-marker.ts"
import { openRangeOf } from "./ended-transactions.ts"
import { type FoundSegment } from "./found-segment.ts"
import { isSameBatch, type SentBatch } from "./retries.ts"
import { type Checking } from "./segment-loader.ts"
import { doSequencesOverlap, findRetry, type FoundBatch, readRecordCrc, type SequenceParts } from "./sequence-check.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

export interface TransactionalPlan {
  /** The transactions that must be aborted before the segment is committed, and right after it in the same entry. */
  readonly before: Array<EndRecoveredTransaction>
  readonly after: Array<EndRecoveredTransaction>
  readonly omitted: Set<BatchSummary>
  /** The report lines for the transactions that the plan aborts. */
  readonly lines: Array<string>
}

/** The state of one producer in a partition while the batches of a run are examined. */
interface Producer {
  epoch: number
  nextSequence: number
  /** Whether the batches continue a transaction that is open in the log. */
  continuesOpen: boolean
  /** The batches of this run that will be appended. */
  appended: Array<SentBatch>
  hasRival: boolean
}

export const planTransactionalBatches = Effect.fnUntraced(function* (
  parts: SequenceParts,
  segment: FoundSegment
): Checking<TransactionalPlan> {
  const plan: TransactionalPlan = { before: [], after: [], omitted: new Set(segment.replaced), lines: [] }
  for (const [number, run] of segment.runs.entries()) {
    const partition = parts.state.topicById(run.topicId)?.partitions[run.partition]
    if (partition === undefined) continue
    const producers = new Map<number, Producer>()
    for (const [index, batch] of run.batches.entries()) {
      if (batch.transaction === undefined) continue
      if (!producers.has(batch.producerId)) producers.set(batch.producerId, producerIn(partition, batch.producerId))
      const found = { batch, crc: segment.recordCrcs[number]![index]!, segment, run, partition }
      yield* planBatch(parts, plan, producers.get(batch.producerId)!, found)
    }
    for (const [producerId, producer] of producers) {
      if (!producer.hasRival) continue
      plan.after.push(abortOf({ producerId, producerEpoch: producer.epoch }, [run]))
      plan.lines.push(parts.ledger.batchesAborted(run, producerId, pendingRangeOf(partition, producerId, producer)!))
    }
  }
  return plan
})

const producerIn = (partition: PartitionState, producerId: number): Producer => {
  const known = unlessAwaiting(partition.producers?.get(producerId))
  return {
    epoch: known?.epoch ?? -1,
    nextSequence: nextSequenceOf(lastAcceptedSequence(known)),
    continuesOpen: partition.transactions?.open.has(producerId) === true,
    appended: [],
    hasRival: false
  }
}

/** Returns the sequences of the producer's current transaction, in the log and in this run. */
const pendingRangeOf = (
  partition: PartitionState,
  producerId: number,
  { epoch, continuesOpen, appended }: Producer
): SequenceRange | undefined => {
  const open = continuesOpen ? openRangeOf(partition, producerId) : undefined
  if (appended.length === 0) return open
  const last = appended.at(-1)!.batch
  return {
    producerEpoch: epoch,
    firstSequence: open?.firstSequence ?? appended[0]!.batch.baseSequence,
    lastSequence: lastSequenceOf(last.baseSequence, last.offsetCount)
  }
}

const planBatch = Effect.fnUntraced(function* (
  parts: SequenceParts,
  plan: TransactionalPlan,
  producer: Producer,
  found: FoundBatch
): Checking<void> {
  const { batch, run } = found
  const isNewEpoch = batch.producerEpoch > producer.epoch
  const expected = isNewEpoch ? 0 : producer.nextSequence
  if (batch.producerEpoch < producer.epoch) return void plan.omitted.add(batch)
  if (!isNewEpoch && isSequenceAfter(expected, batch.baseSequence)) {
    producer.hasRival ||=
      producer.appended.some((other) => doSequencesOverlap(other.batch, batch) && !isSameBatch(other, found)) ||
      (producer.continuesOpen && (yield* isRival(parts, found.partition, found)))
    return void plan.omitted.add(batch)
  }
  const skipsSequences = batch.baseSequence !== expected
  if (skipsSequences && (yield* findRetry(parts, found))) return void plan.omitted.add(batch)
  if (isNewEpoch || skipsSequences) {
    const identity = { producerId: batch.producerId, producerEpoch: Math.max(0, producer.epoch) }
    const pending = pendingRangeOf(found.partition, batch.producerId, producer)
    if (pending !== undefined) plan.lines.push(parts.ledger.batchesAborted(run, batch.producerId, pending))
    if (producer.continuesOpen) plan.before.push(abortOf(identity, [run]))
    // No marker can be placed within a run, so the earlier transaction's batches in this run are omitted.
    for (const earlier of producer.appended) plan.omitted.add(earlier.batch)
    Object.assign(producer, { continuesOpen: false, appended: [], hasRival: false })
  }
  producer.appended.push(found)
  producer.epoch = batch.producerEpoch
  producer.nextSequence = sequenceAfter(batch)
})

/**
 * Returns whether the batch shares a sequence with one of the last five batches of the producer's open transaction, but
 * is not a retry of that batch. A producer has at most five requests in flight, so it cannot reuse an earlier sequence.
 */
export const isRival = Effect.fnUntraced(function* (
  parts: SequenceParts,
  partition: PartitionState,
  { batch, crc }: SentBatch
): Checking<boolean> {
  if (openRangeOf(partition, batch.producerId)?.producerEpoch !== batch.producerEpoch) return false
  const { batches } = partition.producers!.get(batch.producerId)!
  for (let at = 0; at < batches.length; at += NUMBERS_PER_BATCH) {
    const [first, last, offset] = [batches[at]!, batches[at + 1]!, batches[at + 2]!]
    if (isSequenceAfter(batch.baseSequence, last) || !isSequenceAfter(sequenceAfter(batch), first)) continue
    if (first !== batch.baseSequence || nextSequenceOf(last) !== sequenceAfter(batch)) return true
    // Only agents delete records, so a deleted batch is one that the lost log had accepted too.
    return offset >= partition.logStartOffset && (yield* readRecordCrc(parts, partition, offset)) !== crc
  }
  return false
})

/** Builds the command that aborts a producer's open transaction in these partitions, and discards its staged offsets. */
export const abortOf = (
  { producerId, producerEpoch }: Pick<BatchSummary, "producerId" | "producerEpoch">,
  partitions: ReadonlyArray<TopicPartition>
): EndRecoveredTransaction => ({
  kind: "end-recovered-transaction",
  producerId,
  producerEpoch,
  outcome: "aborted",
  commitsOffsets: false,
  partitions
})
