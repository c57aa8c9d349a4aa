/**
 * Recognizes the records that the feed of a lost promotion has written to the source.
 *
 * A feed's producer id depends only on the topic's term and on the offset of the promotion. If a recovery has lost a
 * promotion, a forced promotion at the same offset therefore gets the same id. Its feed must not take the earlier feed's
 * records for its own, or the source would never get the records that have the same sequence numbers.
 */
import { Effect } from "effect"
import { type FeedStop } from "#core/log/features/feeds/feed-progress.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { MirrorError } from "../mirror-error.ts"
import { readCommitted } from "./committed-reads.ts"
import { type FedPartition } from "./fed-partition.ts"
import { type Feeding } from "./feeding.ts"
import { feedLimits } from "./limits.ts"

export const LOST_FEED_STOP: FeedStop = {
  kind: "diverged",
  detail: "the source contains records from the feed of an earlier promotion, which a recovery has lost"
}

/**
 * Returns true if the source's first record under the feed's id differs from the first record to feed, or if there is
 * no record to feed. `batches` start at the position. The log state must include every record that was fed before them.
 */
export const isOfLostFeed = Effect.fnUntraced(function* (
  feeding: Feeding,
  { state, position }: FedPartition,
  batches: Buffer
): Effect.fn.Return<boolean, MirrorError> {
  const there = findRecord(batches, position.sourceOffset)
  // Retention or compaction may have removed the record at the source.
  if (there?.offset !== position.sourceOffset) return false
  for (let { offset } = position; offset < lastStableOffsetOf(state);) {
    const read = yield* readCommitted(feeding, [{ state, offset }], feedLimits.partitionReadBytes, ([each]) => {
      const [first] = each!.batches
      return { ...each!, here: first && findRecord(first, offset) }
    })
    if (read.problem !== undefined) return yield* new MirrorError({ message: read.problem })
    // The caller reports records that this cluster has lost.
    if (read.gapOffset < (read.here?.offset ?? read.nextOffset)) return false
    if (read.here !== undefined) return read.here.digest !== there.digest
    offset = read.nextOffset
  }
  return true
})

/** Returns the first batch's first record at or after the offset. A source may change timestamps and headers. */
const findRecord = (
  batches: Buffer,
  fromOffset: number
): { readonly offset: number; readonly digest: string } | undefined => {
  const cursor = new RecordCursor()
  for (cursor.open(batches); cursor.next();) {
    if (cursor.offset >= fromOffset) return { offset: cursor.offset, digest: digestOfRecord(cursor, 0, 0) }
  }
  return undefined
}
