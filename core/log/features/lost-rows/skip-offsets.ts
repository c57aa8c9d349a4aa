/**
 * Advances the end offsets of partitions past every offset that lost rows can have assigned [pure].
 *
 * The skipped range is one inline run, which holds one batch without records at the range's last offset:
 *
 *     offset    0 … 41    42 ………………………………… 42 + count - 1    42 + count …
 *               records   no batch              an empty batch    new records
 *
 * A mirror stores the gaps of its source in the same way, so all code that reads, packs or rewrites runs handles the
 * range, at format level 6 too. The run has no timestamp. Retention therefore keeps it for `retention.ms` after its entry,
 * and a consumer whose position is in the range stays within the log for that long.
 */
import { type DecideContext } from "../feature.ts"
import { assertPartition } from "#core/log/format/checks.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert } from "#core/model/assert.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { buildEmptyBatch } from "#core/records/build-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"

export interface SkipOffsets {
  readonly kind: "skip-offsets"
  /** A deleted topic that can still be restored skips its offsets too. Mirror topics and unknown partitions do not. */
  readonly partitions: ReadonlyArray<TopicPartition>
  readonly count: number
}

export const assertSkip = ({ partitions, count }: SkipOffsets): void => {
  assert(Number.isSafeInteger(count) && count > 0, "the number of skipped offsets must be a whole number > 0")
  assert(partitions.length <= logLimits.markersPerEntry, `too many partitions for one entry: ${partitions.length}`)
  partitions.forEach(assertPartition)
}

export const skipOffsets = ({ overlay, emit, databaseMs }: DecideContext, { partitions, count }: SkipOffsets): void => {
  const batches = [{ offsetCount: count, maxTimestampMs: -1, producerId: -1, producerEpoch: -1, baseSequence: -1 }]
  const stored: Array<Buffer> = []
  const runs: Array<CommittedRun> = []
  for (const { topicId, partition: index } of partitions) {
    const partition = overlay.storedPartition(topicId, index)
    // The offsets of a mirror topic must equal those of its source.
    if (partition === undefined || overlay.isMirrored(topicId)) continue
    const baseOffset = partition.nextOffset
    assert(Number.isSafeInteger(baseOffset + count), `cannot skip ${count} offsets after offset ${baseOffset}`)
    partition.nextOffset += count
    const batch = buildEmptyBatch({ baseOffset: partition.nextOffset - 1 })
    const place = { byteOffset: runs.length * BATCH_HEADER_BYTES, byteLength: batch.length, crc: crc32c(batch) }
    const offsets = { baseOffset, copied: { expectedOffset: baseOffset, transactions: [] } }
    stored.push(batch)
    runs.push({ topicId, partition: index, ...place, ...offsets, timestampType: "create", batches, excluded: [] })
  }
  if (runs.length === 0) return
  const bytes = Buffer.concat(stored)
  overlay.inline.markerCount += runs.length
  overlay.inline.addBytes(bytes.length)
  emit({ kind: "runs-inlined", appendTimeMs: databaseMs, bytes, runs })
}
