/**
 * The open and aborted transactions that have records in one partition [pure].
 *
 * Recent aborted transactions are in memory, and older ones are in "abort pages" (checkpoint/abort-page.ts). From
 * format level 5 on, they move in two steps. An `indexed` entry "seals" the transactions that are in memory. The index
 * flusher writes the sealed transactions to pages with its next window, and that window's `indexed` entry drops them:
 *
 *     marker offsets   0 ............ pagedOffset ............................ high watermark
 *                         in pages                   sealed      not sealed
 *
 * Invariants:
 * - Only an `indexed` entry changes what is sealed. Every sequencer therefore writes the same pages, even if the log
 *   start moves or the format level rises during a flush.
 * - An aborted transaction is in memory or in a page for as long as any of its records can be read.
 */
import { logLimits } from "../limits.ts"
import { type TransactionStep } from "#core/segment/run-summary.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
  /** The offset of the abort marker. */
  readonly lastOffset: number
}

/** The offsets from `fromOffset` up to, but not including, `endOffset`. */
export interface OffsetSpan {
  readonly fromOffset: number
  readonly endOffset: number
}

/** Aborted transactions in the order of their markers. The list only grows, so a reader never loses a transaction. */
export class AbortList {
  readonly #transactions: Array<AbortedTransaction> = []
  /** The largest distance from a transaction's first offset to its marker. It tells a search where to stop. */
  #lengthMax = 0

  constructor(transactions: Iterable<AbortedTransaction> = []) {
    for (const transaction of transactions) this.push(transaction)
  }

  get transactions(): ReadonlyArray<AbortedTransaction> {
    return this.#transactions
  }

  push(transaction: AbortedTransaction): void {
    this.#transactions.push(transaction)
    this.#lengthMax = Math.max(this.#lengthMax, transaction.lastOffset - transaction.firstOffset)
  }

  /** Returns the number of transactions whose markers are below the offset. */
  countBefore(offset: number): number {
    return countWhile(this.#transactions, ({ lastOffset }) => lastOffset < offset)
  }

  /** Returns the transactions that overlap the span. */
  overlapping({ fromOffset, endOffset }: OffsetSpan): ReadonlyArray<AbortedTransaction> {
    return this.#transactions
      .slice(this.countBefore(fromOffset), this.countBefore(endOffset + this.#lengthMax))
      .filter(({ firstOffset }) => firstOffset < endOffset)
  }
}

/** Describes where the aborted transactions of a partition are. */
export interface AbortIndex {
  /** Compaction has removed the records of the aborted transactions whose markers are below this offset. */
  readonly cleanedOffset: number
  /** The transactions whose markers are below this offset are in pages. */
  readonly pagedOffset: number
  /** The transactions in memory. */
  readonly resident: AbortList
  /** The number of transactions, at the start of `resident`, that the next index flush writes to pages. */
  readonly sealedCount: number
  /** No transaction that was aborted after the sealed ones has records below this offset. */
  readonly sealedStableOffset: number
}

export const NO_ABORT_PAGES = { cleanedOffset: 0, pagedOffset: 0, sealedCount: 0, sealedStableOffset: 0 }

export interface TransactionView {
  /** The first offset of each open transaction, by producer id, in offset order. */
  readonly open: ReadonlyMap<number, number>
  /** The first offset of the oldest open transaction, or undefined if none is open. */
  readonly firstOpenOffset: number | undefined
  /**
   * The object is replaced when transactions leave memory, so a reader can keep using it across awaits. Read it through
   * `findAborted` (core/fetch/aborted-transactions.ts).
   */
  readonly aborts: AbortIndex
}

interface TransactionalPartition {
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly transactions: TransactionView | undefined
}

/**
 * Returns the offset at which a read_committed consumer must stop. Retention and DeleteRecords may delete the first
 * records of an open transaction, as in Kafka, and the last stable offset is then the log start.
 */
export const lastStableOffsetOf = ({ logStartOffset, highWatermark, transactions }: TransactionalPartition): number =>
  Math.max(logStartOffset, transactions?.firstOpenOffset ?? highWatermark)

/** Returns the offset below which no reader needs the partition's abort pages. */
export const abortsStartOf = ({ logStartOffset, transactions }: TransactionalPartition): number =>
  Math.max(logStartOffset, transactions?.aborts.cleanedOffset ?? 0)

export class TransactionLog implements TransactionView {
  readonly open: Map<number, number>
  aborts: AbortIndex

  constructor(open: Iterable<readonly [number, number]> = [], aborts?: AbortIndex) {
    this.open = new Map(open)
    this.aborts = aborts ?? { ...NO_ABORT_PAGES, resident: new AbortList() }
  }

  /** The aborted transactions that are in memory. */
  get aborted(): ReadonlyArray<AbortedTransaction> {
    return this.aborts.resident.transactions
  }

  /** A log that has written pages is never empty, because its next page must start where its last page ended. */
  get isEmpty(): boolean {
    return this.open.size === 0 && this.aborted.length === 0 && this.aborts.pagedOffset === 0
  }

  get firstOpenOffset(): number | undefined {
    return this.open.size === 0 ? undefined : this.open.values().next().value
  }

  /** Whether enough aborted transactions are in memory to move them to pages. */
  get needsPages(): boolean {
    return this.aborted.length >= logLimits.abortsSealedMin
  }

  /**
   * Applies the start, commit or abort of a transaction. Steps must be applied in offset order. A marker without an
   * open transaction is ignored, because its transaction had no records in this partition.
   */
  apply({ kind, producerId, offset }: TransactionStep): void {
    const firstOffset = this.open.get(producerId)
    if (kind === "begun") {
      if (firstOffset === undefined) this.open.set(producerId, offset)
      return
    }
    this.open.delete(producerId)
    if (kind === "committed" || firstOffset === undefined) return
    this.aborts.resident.push({ producerId, firstOffset, lastOffset: offset })
  }

  /**
   * Applies an `indexed` entry: drops the sealed transactions, which are now in pages, and seals the remaining ones.
   */
  advanceWindow(highWatermark: number): void {
    const { sealedCount } = this.aborts
    if (sealedCount > 0) {
      const pagedOffset = this.aborted[sealedCount - 1]!.lastOffset + 1
      const resident = new AbortList(this.aborted.slice(sealedCount))
      this.aborts = { ...this.aborts, pagedOffset, resident, sealedCount: 0, sealedStableOffset: 0 }
    }
    if (!this.needsPages) return
    const sealedStableOffset = this.firstOpenOffset ?? highWatermark
    this.aborts = { ...this.aborts, sealedCount: this.aborted.length, sealedStableOffset }
  }

  /** Records that no aborted records remain below the offset. */
  noteCleaned(offset: number): void {
    if (offset <= this.aborts.cleanedOffset) return
    this.aborts = { ...this.aborts, cleanedOffset: offset }
    this.dropBefore(offset)
  }

  /** Drops the aborted transactions whose markers are below the offset. Nothing is dropped while any are sealed. */
  dropBefore(offset: number): void {
    const count = this.aborts.sealedCount > 0 ? 0 : this.aborts.resident.countBefore(offset)
    if (count > 0) this.aborts = { ...this.aborts, resident: new AbortList(this.aborted.slice(count)) }
  }

  /** Returns a copy that later changes do not affect. */
  capture(): TransactionLog {
    return new TransactionLog(this.open, { ...this.aborts, resident: new AbortList(this.aborted) })
  }
}
