/**
 * Kafka's sequence checks for one partition of the simulated source [pure].
 *
 * A broker remembers the last five batches of each producer, and responds to a retry of one of them with its offset. It
 * accepts any sequence from a producer that it does not know, or that has expired.
 */
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"

export type Verdict =
  | { readonly kind: "next" | "unknown producer" }
  | { readonly kind: "duplicate"; readonly baseOffset: number }
  | { readonly kind: "rejected"; readonly errorCode: number }

interface Appended {
  readonly producerId: number
  readonly epoch: number
  readonly baseSequence: number
  readonly count: number
  readonly baseOffset: number
}

const BATCHES_REMEMBERED = 5
const SEQUENCES = 2 ** 31

export class SourceProducers {
  /** The batches of the producers that have not expired, in the order of their offsets. */
  #appended: Array<Appended> = []

  check(batch: Buffer): Verdict {
    const { producerId, epoch, baseSequence, count } = fieldsOf(batch)
    if (producerId < 0) return { kind: "next" }
    const own = this.#appended.filter((each) => each.producerId === producerId)
    const last = own.at(-1)
    if (last === undefined) return { kind: "unknown producer" }
    if (epoch < last.epoch) return { kind: "rejected", errorCode: errorCodes.INVALID_PRODUCER_EPOCH }
    const earlier = own
      .slice(-BATCHES_REMEMBERED)
      .find((each) => each.epoch === epoch && each.baseSequence === baseSequence && each.count === count)
    if (earlier !== undefined) return { kind: "duplicate", baseOffset: earlier.baseOffset }
    const expected = epoch > last.epoch ? 0 : (last.baseSequence + last.count) % SEQUENCES
    return baseSequence === expected
      ? { kind: "next" }
      : { kind: "rejected", errorCode: errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER }
  }

  add(batch: Buffer): void {
    this.#appended.push(fieldsOf(batch))
  }

  truncate(offset: number): void {
    this.#appended = this.#appended.filter(({ baseOffset }) => baseOffset < offset)
  }

  /** Forgets the producers that have written nothing from this offset on, and returns their number. */
  expire(offset: number): number {
    const lastOffsets = new Map(this.#appended.map(({ producerId, baseOffset }) => [producerId, baseOffset]))
    this.#appended = this.#appended.filter(({ producerId }) => lastOffsets.get(producerId)! >= offset)
    return [...lastOffsets].filter(([producerId, last]) => producerId >= 0 && last < offset).length
  }
}

const fieldsOf = (batch: Buffer): Appended => ({
  baseOffset: batchHeader.baseOffset(batch, 0),
  producerId: batchHeader.producerId(batch, 0),
  epoch: batchHeader.producerEpoch(batch, 0),
  baseSequence: batchHeader.baseSequence(batch, 0),
  count: batchHeader.recordCount(batch, 0)
})
