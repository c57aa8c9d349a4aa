/**
 * Lets consumers reach the end of a compacted partition whose last offset has no record [pure].
 *
 * Compaction keeps the last record (core/log/features/rewrites/compaction-pass.ts). But earlier versions of Meridian removed an expired
 * tombstone at the last offset, and left only its batch header. In such a partition, kafkajs fetches the last offset in
 * a tight loop, and librdkafka never commits it. Both clients advance past a control record without delivering it, so
 * the agent adds a control record to the response at that offset. This "end marker" belongs to no producer or
 * transaction, and is not stored.
 *
 * A response that ends with an empty batch gets the marker for the same reason, wherever the batch is. Such a batch stands
 * for abandoned offsets (gap-runs.ts), or for those that a rebuild has skipped (core/log/features/lost-rows).
 */
import { LOG_EPOCH } from "#core/model/leader-epoch.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { allowanceOf, withinAllowance } from "#core/records/compression.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { buildMarkerRecord } from "#core/records/transaction-marker.ts"

/** Whether a response that ends at `nextOffset` may need the marker. A mirror topic is served exactly as it was copied. */
export const endsCompacted = (
  state: Pick<LogState, "configsOf">,
  partition: PartitionState,
  nextOffset: number
): boolean => {
  const { highWatermark, rewrittenRanges, topic } = partition
  return (
    nextOffset === highWatermark &&
    rewrittenRanges.some((range) => range.generation > LAST_MERGE_GENERATION && range.nextOffset === highWatermark) &&
    !isMirrored(topic) &&
    effectiveTopicConfig(topic.configs, state.configsOf(ALL_BROKERS)).isCompacted
  )
}

/**
 * Appends the marker, unless the last offset has a record. `chunks` must contain whole batches, and at least one batch.
 */
export const withEndMarker = (chunks: ReadonlyArray<Buffer>): ReadonlyArray<Buffer> => {
  const chunk = chunks.at(-1)!
  let lastAt = 0
  batchHeader.walkBatches(chunk, (at) => void (lastAt = at))
  const batch = chunk.subarray(lastAt)
  const lastOffset = batchHeader.lastOffset(batch, 0)
  // A batch that is too expensive to read is served as it is stored.
  if (withinAllowance(allowanceOf(batch.length), () => hasRecordAt(batch, lastOffset)) !== false) return chunks
  const marker = buildBatch({
    baseOffset: lastOffset,
    leaderEpoch: LOG_EPOCH,
    isControl: true,
    records: [buildMarkerRecord("committed")]
  })
  const rest = batchHeader.recordCount(batch, 0) === 0 ? [] : [withoutLastOffset(batch)]
  return [...chunks.slice(0, -1), chunk.subarray(0, lastAt), ...rest, marker].filter(({ length }) => length > 0)
}

/**
 * Returns whether a batch only stands for offsets without records. It is then an end marker, or one of the empty batches
 * that compaction and lost offsets leave. A mirror receives both if its source is a Meridian cluster.
 */
export const isPlaceholder = (batches: Buffer, at: number): boolean =>
  batchHeader.producerId(batches, at) < 0 &&
  (batchHeader.recordCount(batches, at) === 0 || batchHeader.isControl(batches, at))

const hasRecordAt = (batch: Buffer, offset: number): boolean => {
  const count = batchHeader.recordCount(batch, 0)
  if (count === 0) return false
  if (count > batchHeader.lastOffsetDelta(batch, 0)) return true
  const cursor = new RecordCursor()
  try {
    cursor.open(batch)
    while (cursor.next()) if (cursor.offset === offset) return true
    return false
  } catch {
    // A batch that cannot be decoded is served as it is stored.
    return true
  } finally {
    cursor.release()
  }
}

/**
 * Returns a copy of the batch that ends one offset earlier, so that it does not overlap the end marker. The original
 * must not be changed, because it is a view of a cached block.
 */
const withoutLastOffset = (batch: Buffer): Buffer => {
  const copy = Buffer.from(batch)
  copy.writeInt32BE(batchHeader.lastOffsetDelta(batch, 0) - 1, batchHeader.AT_LAST_OFFSET_DELTA)
  batchHeader.writeCrc(copy, 0)
  return copy
}
