/**
 * Decides whether a mirror or a producer wrote each moved batch of a partition, for stand-ins.ts [pure]. A move's output
 * does not show that, so the evidence comes from the batches' producer ids and from the mirror's copies in the buckets.
 * Those include the copies that the log refused after a promotion.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { hasOwnRange, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type MovedBatches } from "./batch-fingerprints.ts"
import { offsetsText } from "./doubts.ts"
import { overlap } from "./index-walk.ts"
import { type Source } from "./output-search.ts"

export class MovedAuthors {
  readonly #sources: ReadonlyArray<Source>
  readonly #batches: MovedBatches
  /** The last offset that is known to have a mirror's batch. */
  #copiedOffset = -1
  /** The last offset of a mirror's batch that cannot be compared, because the move has not copied that offset. */
  #uncomparedOffset = -1
  /** The creation time of the newest segment with such a batch. */
  #uncomparedMs = 0
  /** Whether the moved batches suggest a promotion, which may have refused the copies that cannot be compared. */
  #mayBePromoted = false
  /** The first offset at which the move has other records than a mirror's batch. A later match may be a producer's retry. */
  #refusedOffset = Infinity

  constructor(sources: ReadonlyArray<Source>, batches: MovedBatches) {
    this.#sources = sources
    this.#batches = batches
  }

  /** Must be called with all moved batches in order, before `matchCopy`. */
  addMoved(state: LogState, bytes: Buffer, at: number): void {
    const kind = hasOwnRange(state) && producerIdKindOf(state, batchHeader.producerId(bytes, at))
    this.#mayBePromoted ||= kind === "own"
    // Only a mirror writes the transactions of another cluster's producers.
    if (kind === "foreign" && batchHeader.isTransactional(bytes, at))
      this.#copiedOffset = batchHeader.nextOffset(bytes, at) - 1
  }

  /** Returns the offset of a mirror's batch if the move has that batch too. */
  matchCopy(bytes: Buffer, at: number, createdAtMs: number): number | undefined {
    const copy = { baseOffset: batchHeader.baseOffset(bytes, at), nextOffset: batchHeader.nextOffset(bytes, at) }
    if (!this.#sources.some((each) => each.run && overlap(each, copy))) {
      this.#uncomparedOffset = Math.max(this.#uncomparedOffset, copy.baseOffset)
      this.#uncomparedMs = Math.max(this.#uncomparedMs, createdAtMs)
    } else if (this.#batches.hasAtOffset(bytes, at)) {
      this.#copiedOffset = Math.max(this.#copiedOffset, copy.nextOffset - 1)
      return copy.baseOffset
    } else {
      // The copy was refused, or compaction has removed it. Agents compact a mirror topic only after its promotion.
      this.#mayBePromoted = true
      if (this.#batches.hasRecordsAt(copy.baseOffset))
        this.#refusedOffset = Math.min(this.#refusedOffset, copy.baseOffset)
    }
    return undefined
  }

  /** Returns whether the moved batch with this offset and time counts as a mirror's. */
  isCopy(offset: number, datedMs: number): boolean {
    if (offset <= this.#copiedOffset && offset < this.#refusedOffset) return true
    // A batch that is newer than a copy with a higher offset may have followed the refusal of that copy.
    return !this.#mayBePromoted && offset <= this.#uncomparedOffset && datedMs <= this.#uncomparedMs
  }

  /** Returns the report's lines about the stand-ins of a mirror topic whose author is not proven. */
  doubtsOf(standIns: ReadonlyArray<{ readonly baseOffset: number; readonly isCopy: boolean }>): ReadonlyArray<string> {
    const [first, produced] = [standIns[0], standIns.find(({ isCopy }) => !isCopy)]
    return [
      ...(first?.isCopy === true ? this.#assumedCopies(first.baseOffset, produced?.baseOffset ?? Infinity) : []),
      ...(produced === undefined ? [] : [this.#assumedProduced(produced.baseOffset)])
    ]
  }

  /** A later copy is no proof, but treating these batches as those of producers would promote every moved mirror topic. */
  #assumedCopies(firstOffset: number, producedOffset: number): ReadonlyArray<string> {
    const last = this.#sources.findLast(({ run, baseOffset }) => run && baseOffset < this.#uncomparedOffset)
    const fromOffset = Math.max(firstOffset, this.#copiedOffset + 1)
    const nextOffset = Math.min(last?.nextOffset ?? 0, producedOffset)
    if (this.#mayBePromoted || nextOffset <= fromOffset) return []
    return [
      `${offsetsText(fromOffset, nextOffset)} come back from a move as the mirror's copies. ` +
        "If a promotion with --without-source followed the backup, producers may have written them: repeat that promotion"
    ]
  }

  /** Treating these batches as copies could make a promoted topic a mirror topic again, so they count as those of producers. */
  #assumedProduced(fromOffset: number): string {
    return (
      `${offsetsText(fromOffset, this.#sources.at(-1)!.baseOffset)} come back from a move as records of producers. ` +
      "If the mirror had copied them, their transactions are aborted, and a carry-over would repeat the others"
    )
  }
}
