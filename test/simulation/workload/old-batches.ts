/**
 * Batches that a correct client never sends. Some were already acknowledged, possibly long ago, and a network may
 * deliver those again. Others start before the first sequence that their partition accepted, and may overlap it.
 *
 * The first kind must always be treated as a duplicate. The second kind must never be, because that would silently lose
 * records.
 */
import { type Prng } from "../engine/prng.ts"
import { type Batch } from "./producer.ts"

const KEPT_MAX = 40
const BEFORE_CHANCE = 0.3
const BEFORE_MAX = 4

export type OldBatch =
  | { readonly kind: "again"; readonly batch: Batch }
  /** A batch with `count` sequences, which starts `before` sequences before `firstSequence`. */
  | {
      readonly kind: "before"
      readonly partition: number
      readonly firstSequence: number
      readonly before: number
      readonly count: number
    }

export class OldBatches {
  readonly #acknowledged: Array<Batch> = []
  /** The first sequence of the current producer id in each partition. */
  readonly #firstSequences = new Map<number, number>()
  /** The partitions that have accepted a batch with the current producer id. */
  readonly #knowing = new Set<number>()

  /** Records a new batch before it is sent. */
  made({ partition, baseSequence }: Batch): void {
    if (!this.#firstSequences.has(partition)) this.#firstSequences.set(partition, baseSequence)
  }

  /** Records an acknowledged batch. */
  add(batch: Batch): void {
    this.#knowing.add(batch.partition)
    this.#acknowledged.push(batch)
    if (this.#acknowledged.length > KEPT_MAX) this.#acknowledged.shift()
  }

  /**
   * Is called when the producer gets a new id. Batches with older ids are kept, because their partitions still remember
   * them.
   */
  beginAnew(): void {
    this.#firstSequences.clear()
    this.#knowing.clear()
  }

  /** Picks a batch to send, or returns undefined if no suitable batch has been acknowledged yet. */
  pick(random: Prng): OldBatch | undefined {
    if (random.chance(BEFORE_CHANCE)) {
      const knowing = [...this.#knowing]
      if (knowing.length === 0) return undefined
      const partition = random.pick(knowing)
      const firstSequence = this.#firstSequences.get(partition)!
      const before = 1 + random.below(BEFORE_MAX)
      return { kind: "before", partition, firstSequence, before, count: 1 + random.below(BEFORE_MAX) }
    }
    if (this.#acknowledged.length === 0) return undefined
    return { kind: "again", batch: random.pick(this.#acknowledged) }
  }
}
