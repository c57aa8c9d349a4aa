/** The transactions of one partition, derived only from the order of its batches and markers. */
import { type TransactionOutcome } from "#core/segment/run-summary.ts"

/** The part of a transaction that is in one partition. */
export interface Span {
  readonly producerId: number
  readonly firstOffset: number
  /** Undefined while the transaction is open. */
  outcome: TransactionOutcome | undefined
}

export interface Marker {
  readonly producerId: number
  readonly outcome: TransactionOutcome
  /** Undefined if the transaction has no records in the partition. */
  readonly span: Span | undefined
}

export class Spans {
  /** By producer id. */
  readonly open = new Map<number, Span>()
  /** By offset. */
  readonly markers = new Map<number, Marker>()
  /** True if a mirror has written to the partition. The transactions of copied runs are not tracked here. */
  hasCopies = false
  readonly #byOffset = new Map<number, Span>()

  addRecords(producerId: number, baseOffset: number, count: number): void {
    const span = this.open.get(producerId) ?? { producerId, firstOffset: baseOffset, outcome: undefined }
    this.open.set(producerId, span)
    for (let offset = baseOffset; offset < baseOffset + count; offset++) this.#byOffset.set(offset, span)
  }

  addMarker(producerId: number, offset: number, outcome: TransactionOutcome): void {
    const span = this.open.get(producerId)
    if (span !== undefined) span.outcome = outcome
    this.open.delete(producerId)
    this.markers.set(offset, { producerId, outcome, span })
  }

  /** Returns the state of the record at an offset. A record outside of any transaction counts as committed. */
  stateAt(offset: number): TransactionOutcome | "open" {
    const span = this.#byOffset.get(offset)
    return span === undefined ? "committed" : (span.outcome ?? "open")
  }

  get isUsed(): boolean {
    return !this.hasCopies && this.#byOffset.size + this.markers.size > 0
  }

  spanAt(offset: number): Span | undefined {
    return this.#byOffset.get(offset)
  }

  /** The first offset of the oldest open transaction, or Infinity if none is open. */
  get firstOpenOffset(): number {
    return Math.min(...this.open.values().map(({ firstOffset }) => firstOffset))
  }
}
