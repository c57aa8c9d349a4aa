/**
 * Lets readers pass the runs of abandoned segments (core/log/features/risks) [pure].
 *
 * Such a run is read as one empty batch at its last offset, like a run whose records compaction has all removed. A
 * rewrite stores that batch, so consumers see the same gap before and after it.
 */
import { type RunRef } from "#core/log/format/run-ref.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { buildEmptyBatch } from "#core/records/build-batch.ts"

export const gapBatchOf = ({ nextOffset }: Pick<RunRef, "nextOffset">): Buffer =>
  buildEmptyBatch({ baseOffset: nextOffset - 1 })

/** Returns an inline run that stands for the abandoned run, or for its part below `endOffset`. */
export const gapRunOf = (run: RunRef, endOffset = Infinity): RunRef => {
  const nextOffset = Math.min(run.nextOffset, endOffset)
  const batch = gapBatchOf({ nextOffset })
  return {
    segment: { ...run.segment, inlineBytes: batch },
    byteOffset: 0,
    byteLength: batch.length,
    crc: crc32c(batch),
    baseOffset: run.baseOffset,
    nextOffset,
    maxTimestampMs: -1,
    timestampType: "create",
    excluded: [],
    isCopied: true
  }
}
