/**
 * Tracks the producers whose transactional records a pass has kept, and whose next marker it has not reached [pure].
 * That marker must stay, because it ends a transaction that still has records.
 */
import { assert } from "#core/model/assert.ts"
import * as batchHeader from "#core/records/batch-header.ts"

/** Plain data, so that it can be sent to a worker thread and back. */
export interface UnmarkedState {
  /** The last offset of each producer's kept records, or `MARKED` if a marker followed them. */
  readonly lastOffsets: ReadonlyMap<number, number>
  /** The state at the offset where the tracking started, or undefined while that state is not known. */
  readonly earlier: ReadonlyMap<number, number> | undefined
}

export class UnmarkedRecords {
  readonly #lastOffsets: Map<number, number>
  #earlier: UnmarkedState["earlier"]

  constructor(state?: UnmarkedState) {
    this.#lastOffsets = new Map(state?.lastOffsets)
    this.#earlier = state?.earlier
  }

  get state(): UnmarkedState {
    return { lastOffsets: this.#lastOffsets, earlier: this.#earlier }
  }

  /** Supplies the result of `toMap` for all batches before the first one that was added. */
  continueFrom(earlier: ReadonlyMap<number, number>): void {
    this.#earlier = earlier
  }

  get isComplete(): boolean {
    return this.#earlier !== undefined
  }

  /** Adds a kept batch, or a marker even if it is removed. Batches must be added in offset order. */
  add(batch: Buffer): void {
    if (!batchHeader.isTransactional(batch, 0) || batchHeader.recordCount(batch, 0) === 0) return
    const lastOffset = batchHeader.lastOffset(batch, 0)
    this.#lastOffsets.set(batchHeader.producerId(batch, 0), batchHeader.isControl(batch, 0) ? MARKED : lastOffset)
  }

  /** Returns whether the producer's current transaction has kept records at or after the log start. */
  has(producerId: number, startOffset: number): boolean {
    return (this.#lastOffsets.get(producerId) ?? this.#known().get(producerId) ?? MARKED) >= startOffset
  }

  /** Returns the last offset of each producer's unmarked records. */
  toMap(): ReadonlyMap<number, number> {
    const all = new Map([...this.#known(), ...this.#lastOffsets])
    return new Map(all.entries().filter(([, lastOffset]) => lastOffset !== MARKED))
  }

  #known(): ReadonlyMap<number, number> {
    assert(this.#earlier !== undefined, "the unmarked records before the plan must be known")
    return this.#earlier
  }
}

const MARKED = -1
