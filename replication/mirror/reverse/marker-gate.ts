/**
 * Holds back a partition's transactional batches until the buckets have their commit markers [pure].
 *
 * A marker is only in the database until it is packed. If the database is lost before that, the recovery aborts the
 * transaction, so the source must not have any of its records.
 *
 * The gate samples the last stable offset together with the seq of the partition's last marker. When that entry is
 * packed, all transactions below the offset have durable markers. Later transactions never postpone the oldest sample.
 */
import { lastUnpackedMarkerSeqOf, type UnpackedView } from "#core/log/features/inline/inline-runs.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type CommittedRead } from "./committed-reads.ts"
import { feedLimits } from "./limits.ts"

export class MarkerGate {
  readonly #state: PartitionState
  readonly #samples: Array<{ readonly offset: number; readonly markerSeq: number }> = []
  /** The runs up to this seq have been searched for markers. */
  #searchedSeq = 0
  /** The buckets have the markers of all transactional batches below this offset. */
  #safeOffset = 0
  /** The offset of the last batch that was held back. */
  #heldOffset = -1

  constructor(state: PartitionState) {
    this.#state = state
  }

  /** Takes a sample, and releases the samples whose markers are in the buckets. */
  update(unpacked: UnpackedView): void {
    const samples = this.#samples
    const offset = lastStableOffsetOf(this.#state)
    const last = samples.at(-1)
    if (offset > (last?.offset ?? this.#safeOffset)) {
      const fromSeq = Math.max(unpacked.firstSeq, this.#searchedSeq + 1)
      const markerSeq = lastUnpackedMarkerSeqOf(this.#state, fromSeq) ?? last?.markerSeq ?? 0
      this.#searchedSeq = this.#state.lastSeq
      if (markerSeq === last?.markerSeq || samples.length === feedLimits.markerSamplesMax) samples.pop()
      samples.push({ offset, markerSeq })
    }
    // The runs of a deferred pack look packed, but no quorum of buckets has them.
    if (unpacked.deferred.size > 0) return
    while (samples.length > 0 && samples[0]!.markerSeq < unpacked.firstSeq) this.#safeOffset = samples.shift()!.offset
  }

  /** Returns the part of the read before the first batch that has to wait. */
  admit(read: CommittedRead): CommittedRead {
    const index = read.batches.findIndex(
      (batch) => batchHeader.isTransactional(batch, 0) && batchHeader.baseOffset(batch, 0) >= this.#safeOffset
    )
    if (index < 0) return read
    this.#heldOffset = batchHeader.baseOffset(read.batches[index]!, 0)
    return { ...read, batches: read.batches.slice(0, index), nextOffset: this.#heldOffset }
  }

  /** Returns whether the offset has reached a batch that is still held back, so that a read would be useless. */
  isClosedAt(offset: number): boolean {
    return this.#safeOffset <= this.#heldOffset && this.#heldOffset <= offset
  }
}
