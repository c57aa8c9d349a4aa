/**
 * Lets running consumers continue after a rebuild that has lost the last rows of the log [pure]. A consumer may have read
 * offsets that the log no longer has, and `skip-offsets` keeps them from being assigned again. Only the rebuild submits it,
 * while no agent runs. It works at every format level at which agents run.
 */
import { type DecideContext, type Internal, type LogFeature } from "../feature.ts"
import { RUN_BYTES_MAX } from "../segments/segment-check.ts"
import { assertPartition, EFFECT_BYTES_MAX } from "#core/log/format/checks.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { logLimits } from "#core/log/limits.ts"
import { assert } from "#core/model/assert.ts"
import { buildEmptyBatch } from "#core/records/build-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { type Verdict } from "#core/log/format/kinds.ts"
import { emitMarkerRuns } from "../transactions/transaction-rules.ts"

/**
 * Advances the end offsets of partitions past every offset that lost rows can have assigned.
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
export interface SkipOffsets {
  readonly kind: "skip-offsets"
  /** A deleted topic that can still be restored skips its offsets too. Mirror topics and unknown partitions do not. */
  readonly partitions: ReadonlyArray<TopicPartition>
  readonly count: number
}

const assertSkip = ({ partitions, count }: SkipOffsets): void => {
  assert(Number.isSafeInteger(count) && count > 0, "the number of skipped offsets must be a whole number > 0")
  assert(partitions.length <= logLimits.markersPerEntry, `too many partitions for one entry: ${partitions.length}`)
  partitions.forEach(assertPartition)
}

const skipOffsets = (context: DecideContext, { partitions, count }: SkipOffsets): Verdict<"skipped"> => {
  const { overlay } = context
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
  emitMarkerRuns(context, runs, Buffer.concat(stored))
  return { result: "skipped" }
}

/** The run of a skipped range, with its batch's summary and bytes. */
const SKIP_BYTES_MAX = 2 * RUN_BYTES_MAX + BATCH_HEADER_BYTES

export const LOST_ROWS: LogFeature<{ commands: Internal<SkipOffsets, Verdict<"skipped">>; effects: never }> = {
  commands: {
    "skip-offsets": {
      route: "internal",
      check: assertSkip,
      bytesMax: ({ partitions }) => EFFECT_BYTES_MAX + partitions.length * SKIP_BYTES_MAX,
      decide: skipOffsets
    }
  },
  effects: {}
}
