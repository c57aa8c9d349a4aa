/**
 * Filters a `read_committed` fetch response as a Kafka consumer does, and compares the result with the log.
 *
 * The agent returns aborted records too. The consumer drops a producer's batches from the first offset that
 * `abortedTransactions` lists for that producer until the producer's next abort marker. A wrong list, or a marker that
 * compaction has removed too early, therefore shows as an aborted read or as a lost write.
 */
import { type Fetch } from "#core/protocol/api/01-fetch.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Spans } from "./spans.ts"

export type FetchedPartition = ResponseOf<typeof Fetch>["responses"][number]["partitions"][number]

export interface PartitionInLog {
  readonly name: string
  readonly logStartOffset: number
  readonly spans: Spans
}

export const READ_COMMITTED = 1

/** Calls `visit` for each batch that has records, and states whether a consumer drops the batch as aborted. */
export const walkFetched = (
  fetched: FetchedPartition,
  visit: (batch: { readonly at: number; readonly lastOffset: number; readonly isDropped: boolean }) => void
): void => {
  const records = fetched.records ?? Buffer.alloc(0)
  const pending = (fetched.abortedTransactions ?? []).toSorted((one, other) => one.firstOffset - other.firstOffset)
  const abortedProducers = new Set<number>()
  batchHeader.walkBatches(records, (at) => {
    const producerId = batchHeader.producerId(records, at)
    const lastOffset = batchHeader.lastOffset(records, at)
    while (pending.length > 0 && pending[0]!.firstOffset <= lastOffset)
      abortedProducers.add(pending.shift()!.producerId)
    if (batchHeader.isControl(records, at)) {
      if (markerOf(records, at) === "aborted") abortedProducers.delete(producerId)
      return
    }
    if (batchHeader.recordCount(records, at) === 0) return
    const isDropped = batchHeader.isTransactional(records, at) && abortedProducers.has(producerId)
    visit({ at, lastOffset, isDropped })
  })
}

/** Returns the number of batches that the consumer has dropped. */
export const checkCommittedRead = (
  partition: PartitionInLog,
  fetchOffset: number,
  fetched: FetchedPartition
): number => {
  let dropped = 0
  checkLastStableOffset(partition, fetched.lastStableOffset)
  walkFetched(fetched, ({ lastOffset, isDropped }) => {
    const state = partition.spans.stateAt(lastOffset)
    const facts = { partition: partition.name, fetchOffset, offset: lastOffset, aborted: fetched.abortedTransactions }
    if (isDropped) dropped++
    if (isDropped && state !== "aborted") {
      throw new CheckFailed("lost-write", `a consumer drops a batch of a transaction that is ${state}`, facts)
    }
    if (!isDropped && state !== "committed") {
      throw new CheckFailed("aborted-read", `a consumer gets a batch of a transaction that is ${state}`, facts)
    }
  })
  return dropped
}

/** Checks that a fetched control batch is the marker that the log has at its offset. */
export const checkMarker = (spans: Spans, batches: Buffer, at: number, facts: object): void => {
  const offset = batchHeader.baseOffset(batches, at)
  const marker = spans.markers.get(offset)
  if (marker?.producerId === batchHeader.producerId(batches, at) && marker.outcome === markerOf(batches, at)) return
  throw new CheckFailed("content", "a fetched marker is not the one that the log has at its offset", {
    ...facts,
    offset
  })
}

/** An agent may lag behind the log, so its last stable offset may be lower than the log's, but never higher. */
export const checkLastStableOffset = ({ name, logStartOffset, spans }: PartitionInLog, offset: number): void => {
  if (offset <= Math.max(spans.firstOpenOffset, logStartOffset)) return
  const facts = { partition: name, offset, firstOpenOffset: spans.firstOpenOffset }
  throw new CheckFailed("aborted-read", "the last stable offset is inside an open transaction", facts)
}
