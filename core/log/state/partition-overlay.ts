/** A partition as it would be after further batches [pure]. It is part of a state overlay (base-overlay.ts). */
import { type PartitionLog } from "./partition-log.ts"
import {
  awaitBatch,
  type AcceptedBatch,
  copyOfProducerState,
  expectedSequence,
  newProducerState,
  type ProducerState,
  raiseEpoch,
  rememberBatch,
  startEpoch
} from "./producer-states.ts"
import { type ProducerIdentity } from "../format/run.ts"
import { type BatchSummary, type ForwardedBatch } from "#core/segment/run-summary.ts"

export class PartitionOverlay {
  /** The offset that the next accepted record will get. */
  nextOffset: number
  logStartOffset: number
  private readonly committed: PartitionLog | undefined
  private producers: Map<number, ProducerState> | undefined = undefined
  /**
   * The last accepted batch, until it is added to `producers`. Most entries have one batch for a partition, and then
   * its producer's state is never copied.
   */
  private deferred: (AcceptedBatch & ProducerIdentity) | undefined = undefined
  /** The first offset of each producer's open transaction. An undefined value marks a transaction that has ended. */
  private transactionStarts: Map<number, number | undefined> | undefined = undefined

  constructor(committed: PartitionLog | undefined) {
    this.committed = committed
    this.nextOffset = committed?.highWatermark ?? 0
    this.logStartOffset = committed?.logStartOffset ?? 0
  }

  /** Returns a producer's state, which the caller must not modify. */
  producer(producerId: number): ProducerState | undefined {
    this.rememberDeferred()
    return this.producers?.get(producerId) ?? this.committed?.producers?.get(producerId)
  }

  /** Returns the first offset of the producer's open transaction, or undefined if it has no records here. */
  transactionStartOf(producerId: number): number | undefined {
    const starts = this.transactionStarts?.has(producerId) ? this.transactionStarts : this.committed?.transactions?.open
    return starts?.get(producerId)
  }

  /** `appendTimeMs` is -1 unless the topic uses LogAppendTime. */
  addBatch(batch: BatchSummary, appendTimeMs: number): void {
    const { producerId, producerEpoch, baseSequence, offsetCount, transaction } = batch
    if (transaction?.kind === "marker") return this.addMarker(batch)
    const baseOffset = this.nextOffset
    this.nextOffset += offsetCount
    if (producerId < 0) return
    const beginsTransaction = transaction !== undefined && this.transactionStartOf(producerId) === undefined
    this.rememberDeferred()
    this.deferred = {
      producerId,
      producerEpoch,
      baseSequence,
      offsetCount,
      baseOffset,
      appendTimeMs,
      beginsTransaction
    }
    if (beginsTransaction) this.setTransactionStart(producerId, baseOffset)
  }

  /** The counterpart of `ProducerTable.acceptForwarded`, for a batch that is ahead of its producer. */
  addCarried(batch: ForwardedBatch): void {
    this.rememberDeferred()
    const producer = this.producerToChange(batch)
    if (expectedSequence(producer, batch.producerEpoch) !== batch.baseSequence)
      startEpoch(producer, batch.producerEpoch)
    rememberBatch(producer, batch, 0)
  }

  addMarker(marker: ProducerIdentity): void {
    this.nextOffset += 1
    this.setTransactionStart(marker.producerId, undefined)
    if (this.producer(marker.producerId) !== undefined) raiseEpoch(this.producerToChange(marker), marker.producerEpoch)
  }

  /** See `mustAwait`. */
  expectFirstBatch(batch: BatchSummary): void {
    this.rememberDeferred()
    const isNew = this.producer(batch.producerId) === undefined
    awaitBatch(this.producerToChange(batch), batch, isNew)
  }

  private rememberDeferred(): void {
    const { deferred } = this
    this.deferred = undefined
    if (deferred === undefined) return
    // The batch's entry may have been applied since. The log state's producer then has the batch already.
    const isApplied = deferred.baseOffset < (this.committed?.highWatermark ?? 0)
    if (isApplied && this.producers?.has(deferred.producerId) !== true) return
    rememberBatch(this.producerToChange(deferred), deferred, 0)
  }

  private setTransactionStart(producerId: number, offset: number | undefined): void {
    this.transactionStarts ??= new Map()
    this.transactionStarts.set(producerId, offset)
  }

  /** Returns the overlay's own copy of a producer's state. An unknown producer starts with the given epoch. */
  private producerToChange({ producerId, producerEpoch }: ProducerIdentity): ProducerState {
    this.producers ??= new Map()
    const overlaid = this.producers.get(producerId)
    if (overlaid !== undefined) return overlaid
    const committed = this.committed?.producers?.get(producerId)
    const copy = committed === undefined ? newProducerState(producerEpoch) : copyOfProducerState(committed)
    this.producers.set(producerId, copy)
    return copy
  }
}
