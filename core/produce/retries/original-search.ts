/**
 * Locates the original of a duplicate that is older than the batches which its partition remembers.
 *
 * The search reads batch headers, newest first. A producer's sequences ascend with their offsets, so its other batches
 * enclose the original even if that is lost, or if compaction has removed it:
 *
 *     offset      10   11   12   13   14
 *     sequence    6    ?    ?    8    9        sequence 7 is within [11, 13)
 */
import { Effect } from "effect"
import { type PartitionState, type RunRef, type SegmentRef } from "#core/log/state/log-state.ts"
import { isSequenceAfter, sequenceAfter } from "#core/log/state/producer-states.ts"
import { type SegmentUnreadable } from "#core/ports/segment-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type IndexPageUnreadable } from "#core/fetch/index-pages.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { sliceRun } from "#core/fetch/run-bytes.ts"
import { loadRunAt } from "#core/fetch/run-lookup.ts"
import { type SearchServices } from "#core/fetch/timestamp-search.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type BatchSummary } from "#core/log/format/run.ts"

interface SearchScope {
  /** A range that contains the original. */
  readonly within: OffsetRange
  readonly mayRead: (segment: SegmentRef) => boolean
}

/** If `wasRead` is false, the range contains whatever the search has not seen of the original. */
interface Location extends OffsetRange {
  readonly wasRead: boolean
}

type StoredBatch = OffsetRange & Pick<BatchSummary, "baseSequence" | "offsetCount">

/** Returns undefined if the search reaches its limits. */
export const locateOriginal = Effect.fnUntraced(function* (
  { log: { state }, pages, runs }: SearchServices,
  partition: PartitionState,
  retry: BatchSummary,
  { within, mayRead }: SearchScope
): Effect.fn.Return<Location | undefined, SegmentUnreadable | IndexPageUnreadable> {
  let { nextOffset } = within
  let offset = nextOffset - 1
  for (let runCount = 0, bytes = 0; offset >= Math.max(within.baseOffset, partition.logStartOffset); runCount++) {
    if (runCount >= fetchLimits.searchRunsMax || bytes >= fetchLimits.searchBytesMax) return undefined
    const run = yield* loadRunAt(pages, partition, offset)
    offset = (state.abandoned.gapAt(partition, run.baseOffset) ?? run).baseOffset - 1
    if (state.abandoned.has(run.segment) || !mayRead(run.segment)) continue
    bytes += run.byteLength
    const read = runs.read(run, (stored) => batchesOfProducer(stored, run, retry))
    for (const batch of (Array.isArray(read) ? read : yield* read).toReversed()) {
      if (isSequenceAfter(batch.baseSequence, retry.baseSequence)) {
        const followsOriginal = !isSequenceAfter(sequenceAfter(retry), batch.baseSequence)
        if (followsOriginal) nextOffset = Math.min(nextOffset, batch.baseOffset)
        continue
      }
      return isSequenceAfter(sequenceAfter(retry), sequenceAfter(batch))
        ? { baseOffset: batch.nextOffset, nextOffset, wasRead: false }
        : { baseOffset: batch.baseOffset, nextOffset: batch.nextOffset, wasRead: true }
    }
  }
  return { baseOffset: within.baseOffset, nextOffset, wasRead: false }
})

const batchesOfProducer = (
  bytes: Buffer,
  run: RunRef,
  { producerId, producerEpoch }: BatchSummary
): Array<StoredBatch> => {
  const batches: Array<StoredBatch> = []
  const whole = { fromOffset: run.baseOffset, bytesMax: bytes.length, minOneBatch: true }
  for (const chunk of sliceRun(bytes, run, whole).chunks) {
    batchHeader.walkBatches(chunk, (at) => {
      const isOwn =
        batchHeader.producerId(chunk, at) === producerId && batchHeader.producerEpoch(chunk, at) === producerEpoch
      if (!isOwn || batchHeader.isControl(chunk, at)) return
      batches.push({
        baseOffset: batchHeader.baseOffset(chunk, at),
        nextOffset: batchHeader.nextOffset(chunk, at),
        baseSequence: batchHeader.baseSequence(chunk, at),
        offsetCount: batchHeader.offsetCount(chunk, at)
      })
    })
  }
  return batches
}
