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
import { RecordCursor } from "#core/records/record-cursor.ts"
import { MirrorError } from "../mirror-error.ts"
import { readCommitted } from "./committed-reads.ts"
import { type FedPartition } from "./fed-partition.ts"
import { type Feeding } from "./feeding.ts"
import { feedLimits } from "./limits.ts"

export const LOST_FEED_STOP: FeedStop = {
  kind: "diverged",
  detail: "the source has fed records of an earlier promotion, which a recovery has lost"
}

/**
 * Compares the first record that the source has under the feed's id with the first record to feed. `batches` start at
 * the position, and the log state must include every record that was fed before they were written.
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
    if (read.here !== undefined) return !read.here.content.equals(there.content)
    offset = read.nextOffset
  }
  return true
})

/** Returns the first batch's first record at or after the offset. Its content is its key, value and headers. */
const findRecord = (
  batches: Buffer,
  fromOffset: number
): { readonly offset: number; readonly content: Buffer } | undefined => {
  const cursor = new RecordCursor()
  for (cursor.open(batches); cursor.next();) {
    const { offset, bytes, contentIndex, endIndex } = cursor
    if (offset >= fromOffset) return { offset, content: Buffer.from(bytes.subarray(contentIndex, endIndex)) }
  }
  return undefined
}
