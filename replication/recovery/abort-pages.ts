/**
 * Rebuilds the abort pages that the lost log had deleted (core/log/checkpoint/abort-page.ts).
 *
 * Garbage collection deletes a partition's first abort pages after their records were deleted or compacted. If only the
 * log's rows are lost, the recovered log has those records again, and `read_committed` consumers need the pages. The
 * markers in the partition show which transactions were aborted.
 */
import { Effect } from "effect"
import { encodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type TransactionStep } from "#core/segment/run-summary.ts"
import { abortPageKeyOf } from "#core/log/state/generations.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { AbortList, abortsStartOf, TransactionLog } from "#core/log/state/transaction-log.ts"
import {
  type IndexPage,
  type IndexPageRange,
  type MetadataError,
  type MetadataStore
} from "#core/ports/metadata-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { markerOf } from "#core/records/transaction-marker.ts"

type Store = Pick<MetadataStore["Service"], "findIndexPage" | "writeIndexPages">

/** Returns the page that `findMissingAbortPages` reads first, if the partition should have abort pages. */
export const firstAbortPageOf = (partition: PartitionState): ReadonlyArray<IndexPageRange> => {
  const [fromOffset, toOffset] = [abortsStartOf(partition), partition.transactions?.aborts.pagedOffset ?? 0]
  const key = abortPageKeyOf(partition.topic.topicId, partition.partition)
  return fromOffset < toOffset ? [{ ...key, fromOffset, toOffset, pagesMax: 1 }] : []
}

/** Returns the offsets whose abort pages are missing, if any. Pages are deleted in ascending order. */
export const findMissingAbortPages = Effect.fnUntraced(function* (
  store: Pick<Store, "findIndexPage">,
  partition: PartitionState
): Effect.fn.Return<OffsetRange | undefined, MetadataError> {
  const baseOffset = abortsStartOf(partition)
  const pagedOffset = partition.transactions?.aborts.pagedOffset ?? 0
  if (baseOffset >= pagedOffset) return undefined
  const key = abortPageKeyOf(partition.topic.topicId, partition.partition)
  const covering = yield* store.findIndexPage({ ...key, query: { kind: "offset", offset: baseOffset } })
  if (covering !== undefined && covering.nextOffset > baseOffset) return undefined
  const query = { kind: "since", timestampMs: Number.MIN_SAFE_INTEGER, fromOffset: baseOffset } as const
  const next = yield* store.findIndexPage({ ...key, query })
  return { baseOffset, nextOffset: Math.min(next?.baseOffset ?? Infinity, pagedOffset) }
})

/** Returns undefined if the batch has neither records nor a marker of a transaction. */
export const transactionStepOf = (batches: Buffer, at: number): TransactionStep | undefined => {
  if (!batchHeader.isTransactional(batches, at) || batchHeader.recordCount(batches, at) === 0) return undefined
  const kind = batchHeader.isControl(batches, at) ? markerOf(batches, at) : "begun"
  return kind && { kind, producerId: batchHeader.producerId(batches, at), offset: batchHeader.baseOffset(batches, at) }
}

/** Collects the aborted transactions of an offset range from its batches, which must be added in offset order. */
export class AbortScan {
  readonly #range: OffsetRange
  /** The ranges whose batches are lost, in descending order. */
  readonly #gaps: Array<OffsetRange>
  readonly #log = new TransactionLog()

  constructor(range: OffsetRange, gaps: ReadonlyArray<OffsetRange>) {
    this.#range = range
    this.#gaps = gaps.toReversed()
  }

  add(batches: Buffer): void {
    batchHeader.walkBatches(batches, (at) => {
      const offset = batchHeader.lastOffset(batches, at)
      if (offset < this.#range.baseOffset || offset >= this.#range.nextOffset) return
      this.#passGaps(offset)
      const step = transactionStepOf(batches, at)
      if (step !== undefined) this.#log.apply(step)
    })
  }

  /** A gap may have held the abort marker of any transaction that is open before it. */
  #passGaps(offset: number): void {
    while ((this.#gaps.at(-1)?.baseOffset ?? Infinity) <= offset) {
      const { baseOffset } = this.#gaps.pop()!
      for (const producerId of Array.from(this.#log.open.keys())) {
        this.#log.apply({ kind: "aborted", producerId, offset: baseOffset })
      }
    }
  }

  /** Writes the pages in descending order, so that `findMissingAbortPages` finds the rest after an interruption. */
  write(store: Store, { topic, partition }: PartitionState): Effect.Effect<void, MetadataError> {
    const { baseOffset, nextOffset } = this.#range
    const lastOffset = nextOffset - 1
    this.#passGaps(lastOffset)
    // A page must end with an aborted transaction. If the last marker is gone, an entry without records takes its place.
    const filler =
      this.#log.aborted.at(-1)?.lastOffset === lastOffset
        ? []
        : [{ producerId: 0, firstOffset: lastOffset, lastOffset }]
    const resident = new AbortList([...this.#log.aborted, ...filler])
    const sealedCount = resident.transactions.length
    const sealedStableOffset = this.#log.firstOpenOffset ?? nextOffset
    const index = { cleanedOffset: 0, pagedOffset: baseOffset, resident, sealedCount, sealedStableOffset }
    const pages: Array<IndexPage> = []
    for (let first = 0; first < sealedCount;) {
      const { page, count } = encodeAbortPage(abortPageKeyOf(topic.topicId, partition), index, first)
      pages.push(page)
      first += count
    }
    return Effect.forEach(pages.toReversed(), (page) => store.writeIndexPages([page]), { discard: true })
  }
}
