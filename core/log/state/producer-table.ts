/**
 * The idempotent producers of one partition, in the order of their last activity [pure].
 *
 * Invariant: the table depends only on the log. Producers expire by the times in entries and by a size limit, never by
 * a local clock, so every agent forgets the same producers at the same entry. Deleting a partition's records does not
 * remove its producers. A producer with an open transaction in the partition does not expire.
 *
 * The producers form a linked list, so that a batch moves its producer to the end without allocating. Most partitions
 * have few producers, and search that list. Only a partition with many producers has an index.
 */
import { Tally } from "#core/model/collections/tally.ts"
import { type ProducerOwner, SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { logLimits } from "../limits.ts"
import {
  awaitBatch,
  type AcceptedBatch,
  copyOfProducerState,
  expectedSequence,
  isAhead,
  newProducerState,
  type ProducerClaim,
  type ProducerState,
  raiseEpoch,
  rememberBatch,
  startEpoch
} from "./producer-states.ts"
import { type BatchSummary, type ForwardedBatch } from "#core/segment/run-summary.ts"
import { type TransactionView } from "./transaction-log.ts"

/** A table gets an index when it has more producers than this. */
const UNINDEXED_MAX = 8

interface Producer extends ProducerState {
  readonly producerId: number
  older: Producer | undefined
  newer: Producer | undefined
}

interface Index {
  readonly byId: Map<number, Producer>
  readonly byOwner: Tally<ProducerOwner>
}

/** Counts the producers of each owner in all partitions. The methods that add or remove producers update it. */
export type Totals = Tally<ProducerOwner>

export class ProducerTable {
  /** The partition that uses this table. The partition sets this field. */
  partition: { readonly transactions: TransactionView | undefined } | undefined = undefined
  size = 0
  private oldest: Producer | undefined = undefined
  private newest: Producer | undefined = undefined
  private index: Index | undefined = undefined

  get(producerId: number): ProducerState | undefined {
    return this.find(producerId)
  }

  /** `seenMs` must never decrease. */
  accept(producerId: number, batch: AcceptedBatch, seenMs: number, totals: Totals): void {
    const known = this.find(producerId)
    if (known !== undefined) this.touch(known)
    const producer = known ?? this.create(producerId, batch, totals)
    const { owner } = producer
    rememberBatch(producer, batch, seenMs)
    if (producer.owner === owner) return
    for (const tally of [totals, this.index?.byOwner]) {
      tally?.add(owner, -1)
      tally?.add(producer.owner, 1)
    }
  }

  /**
   * Applies a batch that a mirror's source has accepted. Compaction at the source can leave a gap before it. The
   * producer's earlier batches are then forgotten, because its accepted sequences must be contiguous.
   */
  acceptForwarded(batch: ForwardedBatch, seenMs: number, totals: Totals): void {
    const known = this.find(batch.producerId)
    if (known !== undefined && known.epoch > batch.producerEpoch) return
    const hasOwnId = batch.owner === SOURCE_OWNER
    // The source cannot recognize a delayed batch that its producer has since retried under its other id.
    if (known !== undefined && hasOwnId !== (known.owner === SOURCE_OWNER) && !isAhead(known, batch)) return
    if (known !== undefined && expectedSequence(known, batch.producerEpoch) !== batch.baseSequence) {
      startEpoch(known, batch.producerEpoch)
    }
    this.accept(batch.producerId, batch, seenMs, totals)
  }

  /** Gives a forwarded producer its owner. The mirror may not have copied any of its batches yet. */
  claim(claim: ProducerClaim, seenMs: number, totals: Totals): void {
    const known = this.find(claim.producerId)
    if (known === undefined) this.create(claim.producerId, claim, totals).seenMs = seenMs
    if (known === undefined || known.owner !== undefined) return
    this.forget(known, totals)
    totals.add(claim.owner, 1)
    this.insert(claim.producerId, { ...known, owner: claim.owner, seenMs })
  }

  /** Applies a transaction marker. A marker does not create a producer. */
  acceptMarker({ producerId, producerEpoch }: BatchSummary, seenMs: number): void {
    const known = this.find(producerId)
    if (known === undefined) return
    this.touch(known)
    raiseEpoch(known, producerEpoch)
    known.seenMs = seenMs
  }

  /** See `mustAwait`. */
  expectFirstBatch(batch: BatchSummary, seenMs: number, totals: Totals): void {
    const known = this.find(batch.producerId)
    const state = known ?? Object.assign(this.create(batch.producerId, batch, totals), { seenMs })
    awaitBatch(state, batch, known === undefined)
  }

  /** Forgets a producer id that will never be used again. */
  retire(producerId: number, totals: Totals): void {
    const known = this.find(producerId)
    if (known !== undefined) this.forget(known, totals)
  }

  /** Returns whether any producer has been idle for longer than `expirationMs`. */
  hasIdle(logTimeMs: number, expirationMs: number): boolean {
    return this.oldest !== undefined && logTimeMs - this.oldest.seenMs > expirationMs
  }

  /**
   * Forgets producers that have been idle for longer than `expirationMs`. If `owners` is given, it forgets only their
   * producers.
   */
  expire(logTimeMs: number, expirationMs: number, totals: Totals, owners?: ReadonlySet<ProducerOwner>): void {
    for (let each = this.oldest; each !== undefined && logTimeMs - each.seenMs > expirationMs; each = each.newer) {
      if (!this.isInTransaction(each) && (owners === undefined || owners.has(each.owner))) this.forget(each, totals)
    }
  }

  /** Adds this partition's producers to `totals`, or subtracts them. */
  addTo(totals: Totals, sign: 1 | -1): void {
    for (let each = this.oldest; each !== undefined; each = each.newer) totals.add(each.owner, sign)
  }

  /** Yields the producers, least recently active first. */
  *entries(): Iterable<readonly [producerId: number, state: ProducerState]> {
    for (let each = this.oldest; each !== undefined; each = each.newer) yield [each.producerId, each]
  }

  capture(): ProducerTable {
    const capture = new ProducerTable()
    for (let each = this.oldest; each !== undefined; each = each.newer) {
      capture.insert(each.producerId, copyOfProducerState(each))
    }
    return capture
  }

  private find(producerId: number): Producer | undefined {
    if (this.size > UNINDEXED_MAX) return this.indexed().byId.get(producerId)
    let each = this.oldest
    while (each !== undefined && each.producerId !== producerId) each = each.newer
    return each
  }

  /** Returns the index, which is built on first use. */
  private indexed(): Index {
    if (this.index !== undefined) return this.index
    const index: Index = { byId: new Map(), byOwner: new Tally() }
    for (let each = this.oldest; each !== undefined; each = each.newer) index.byId.set(each.producerId, each)
    this.addTo(index.byOwner, 1)
    return (this.index = index)
  }

  private isInTransaction({ producerId }: Producer): boolean {
    return this.partition?.transactions?.open.has(producerId) === true
  }

  private create(
    producerId: number,
    { producerEpoch, owner }: Pick<AcceptedBatch, "producerEpoch" | "owner">,
    totals: Totals
  ): Producer {
    if (this.size >= logLimits.producersPerPartition) this.evict(totals)
    totals.add(owner, 1)
    return this.insert(producerId, newProducerState(producerEpoch, owner))
  }

  /**
   * Evicts the least recently active producer of the owner with the most producers, so a principal that fills a
   * partition loses only its own producers. A producer in a transaction is evicted only if that owner has no other.
   */
  private evict(totals: Totals): void {
    const { byOwner } = this.indexed()
    const { largest } = byOwner
    let firstOfOwner: Producer | undefined
    for (let each = this.oldest; each !== undefined; each = each.newer) {
      if (byOwner.of(each.owner) !== largest) continue
      if (!this.isInTransaction(each)) return this.forget(each, totals)
      firstOfOwner ??= each
    }
    this.forget(firstOfOwner!, totals)
  }

  /** Adds a producer as the most recently active one. A checkpoint must add them in the order of `entries`. */
  insert(producerId: number, state: ProducerState): Producer {
    const { owner, epoch, seenMs, acceptedCount, batches, firstSequence } = state
    const producer = {
      owner,
      epoch,
      seenMs,
      acceptedCount,
      batches,
      firstSequence,
      producerId,
      older: undefined,
      newer: undefined
    }
    this.link(producer)
    this.size += 1
    this.index?.byId.set(producerId, producer)
    this.index?.byOwner.add(owner, 1)
    return producer
  }

  private forget(producer: Producer, totals: Totals): void {
    this.unlink(producer)
    this.size -= 1
    this.index?.byId.delete(producer.producerId)
    this.index?.byOwner.add(producer.owner, -1)
    if (this.size <= UNINDEXED_MAX / 2) this.index = undefined
    totals.add(producer.owner, -1)
  }

  /** Makes the producer the most recently active one. */
  private touch(producer: Producer): void {
    if (producer === this.newest) return
    this.unlink(producer)
    this.link(producer)
  }

  private link(producer: Producer): void {
    producer.older = this.newest
    producer.newer = undefined
    if (this.newest === undefined) this.oldest = producer
    else this.newest.newer = producer
    this.newest = producer
  }

  /** The producer keeps its own links, so that a loop can continue after it. */
  private unlink({ older, newer }: Producer): void {
    if (older === undefined) this.oldest = newer
    else older.newer = newer
    if (newer === undefined) this.newest = older
    else newer.older = older
  }
}
