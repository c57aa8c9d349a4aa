/**
 * Finds the aborted transactions that belong to some batches, in memory and in abort pages. Fetches, compaction and
 * mirrors all read aborted transactions through this file.
 *
 * Invariant: a result is complete for the batches, or the search fails. The caller must take the `AbortSearch` before
 * it selects the runs to read. Compaction may otherwise forget a transaction whose records the caller has already read.
 */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type AbortedTransaction, type AbortIndex, type OffsetSpan } from "#core/log/state/transaction-log.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type FetchRead, type PartitionRead } from "./fetch-read.ts"
import { type IndexPages, type IndexPageUnreadable } from "./index-pages.ts"

/** The aborted transactions of a partition at one moment, for records that are read from `offset` onwards. */
export interface AbortSearch {
  readonly state: PartitionState
  readonly offset: number
  readonly aborts?: AbortIndex | undefined
}

export const abortSearchOf = (state: PartitionState, offset: number): AbortSearch => ({
  state,
  offset: Math.max(offset, state.logStartOffset),
  aborts: state.transactions?.aborts
})

/**
 * Returns the aborted transactions that overlap the transactional batches, in the order of their markers. It reads no
 * page if there are no such batches.
 */
export const findAborted = Effect.fnUntraced(function* (
  pages: Pick<IndexPages["Service"], "loadAborts">,
  { state, offset, aborts }: AbortSearch,
  batches: ReadonlyArray<Buffer>
): Effect.fn.Return<ReadonlyArray<AbortedTransaction>, IndexPageUnreadable> {
  const span = aborts && transactionalSpanOf(batches, Math.max(offset, aborts.cleanedOffset))
  if (aborts === undefined || span === undefined) return []
  let found: ReadonlyArray<AbortedTransaction> = []
  for (let next = span.fromOffset; next < aborts.pagedOffset;) {
    const page = yield* pages.loadAborts(state, next)
    found = found.concat(page.aborted.overlapping(span))
    if (page.stableOffset >= span.endOffset) return found
    next = page.nextOffset
  }
  return found.concat(aborts.resident.overlapping(span))
})

/** Returns the span of the transactional batches that end at or after the offset, or undefined if there are none. */
const transactionalSpanOf = (batches: ReadonlyArray<Buffer>, offset: number): OffsetSpan | undefined => {
  let fromOffset = Infinity
  let endOffset = 0
  for (const chunk of batches) {
    batchHeader.walkBatches(chunk, (at) => {
      const lastOffset = isTransactionalWithRecords(chunk, at) ? batchHeader.lastOffset(chunk, at) : -1
      if (lastOffset < offset) return
      fromOffset = Math.min(fromOffset, lastOffset)
      endOffset = lastOffset + 1
    })
  }
  return endOffset === 0 ? undefined : { fromOffset, endOffset }
}

const isTransactionalWithRecords = (chunk: Buffer, at: number): boolean =>
  batchHeader.isTransactional(chunk, at) && batchHeader.recordCount(chunk, at) > 0

/** Adds the aborted transactions to a read_committed read. A partition whose pages are unreadable gets no records. */
export const withAborted = (pages: IndexPages["Service"], read: FetchRead): Effect.Effect<FetchRead> => {
  const affected = [...read.results].filter(([{ aborts }, { bytes }]) => aborts !== undefined && bytes > 0)
  if (affected.length === 0) return Effect.succeed(read)
  const results = new Map(read.results)
  let { bytes } = read
  const complete = ([wanted, partition]: (typeof affected)[number]) =>
    Effect.map(completeRead(pages, wanted, partition), (completed) => {
      results.set(wanted, completed)
      bytes += completed.bytes - partition.bytes
    })
  const options = { concurrency: limits.indexPageReadsInFlight, discard: true } as const
  return Effect.map(Effect.forEach(affected, complete, options), () => ({ results, bytes }))
}

const completeRead = (
  pages: IndexPages["Service"],
  search: AbortSearch,
  read: PartitionRead
): Effect.Effect<PartitionRead> =>
  Effect.match(findAborted(pages, search, read.records), {
    // IndexPages has already logged the failure.
    onFailure: () => ({ ...read, ...NO_RECORDS, errorCode: errorCodes.KAFKA_STORAGE_ERROR }),
    onSuccess: (candidates) => ({ ...read, ...listAborted(read.records, candidates) })
  })

const NO_RECORDS = { records: [], bytes: 0, offsetCount: 0, nextOffset: -1 }

interface CommittedRead {
  /** No chunk is empty, because `withEndMarker` reads the last batch of the last one. */
  readonly records: ReadonlyArray<Buffer>
  readonly aborted: ReadonlyArray<AbortedTransaction>
  /** Set if the response ends early. */
  readonly nextOffset?: number
}

/**
 * Selects the aborted transactions that a fetch response lists. A consumer drops a listed producer's records from the
 * transaction's first offset until it reads an abort marker, and forgets the list after each response. Therefore:
 *
 * - A transaction is listed only if the response has one of its records or its marker. If compaction has removed both,
 *   a consumer would drop the producer's later records.
 * - If a listed transaction has no marker, the response ends before the producer's next records. A mirror leaves such
 *   transactions if its source deleted their markers before they were copied.
 * - Transactions are listed in the order in which they first appear in the response, because kafkajs takes at most one
 *   transaction from the head of the list for each record.
 */
export const listAborted = (
  records: ReadonlyArray<Buffer>,
  candidates: ReadonlyArray<AbortedTransaction>
): CommittedRead => {
  if (candidates.length === 0) return { records, aborted: [] }
  // Each producer's next transaction is the last element of its array.
  const pending = Map.groupBy(candidates.toReversed(), ({ producerId }) => producerId)
  const dropping = new Map<number, AbortedTransaction | undefined>()
  const aborted: Array<AbortedTransaction> = []
  for (const [index, chunk] of records.entries()) {
    for (let at = 0; at < chunk.length; at += batchHeader.batchBytes(chunk, at)) {
      if (!isTransactionalWithRecords(chunk, at)) continue
      const producerId = batchHeader.producerId(chunk, at)
      const offset = batchHeader.lastOffset(chunk, at)
      let current = dropping.get(producerId)
      if (current !== undefined && offset > current.lastOffset) {
        const nextOffset = batchHeader.baseOffset(chunk, at)
        const head = at === 0 ? [] : [chunk.subarray(0, at)]
        return { records: [...records.slice(0, index), ...head], aborted, nextOffset }
      }
      if (current === undefined) {
        current = takeTransactionAt(pending.get(producerId), offset)
        if (current === undefined) continue
        aborted.push(current)
      }
      dropping.set(producerId, batchHeader.isControl(chunk, at) ? undefined : current)
    }
  }
  return { records, aborted }
}

/** Removes the transactions that start at or before the offset, and returns the one that contains it, if any. */
const takeTransactionAt = (
  pending: Array<AbortedTransaction> | undefined,
  offset: number
): AbortedTransaction | undefined => {
  while (pending !== undefined && pending.length > 0 && pending.at(-1)!.firstOffset <= offset) {
    const transaction = pending.pop()!
    if (offset <= transaction.lastOffset) return transaction
  }
  return undefined
}
