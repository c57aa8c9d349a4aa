/**
 * Keeps a recovery from repeating a batch of an idempotent producer if an earlier invocation has restored another attempt
 * to write that batch. The producer's state in the log may not show that attempt: it was restored out of sequence
 * (sequence-check.ts), or the producer has started a new epoch or has expired since.
 *
 *     first invocation     0         2      1 is in an unavailable bucket, so the log still expects it
 *     second invocation         1    2      both are in sequence, but the log already has 2
 *
 * The stored batches keep their sequences, so the recovery reads them back. That is expensive, so a partition is read
 * only for a segment that is older than the log's end, which an earlier invocation has therefore skipped.
 *
 * The records must match too, because a producer can reuse the sequences of a failed write for other records. A batch
 * that compaction has changed is therefore no proof.
 */
import { Effect } from "effect"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { sequenceResult } from "#core/log/state/producer-states.ts"
import { type LogRecovery, type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { type BackupFacts } from "./backup-facts.ts"
import { storedPartitionOf } from "./ended-transactions.ts"
import { type FoundSegment, recordCrcOf, withReplaced } from "./found-segment.ts"
import { recoveryLimits } from "./limits.ts"
import { type ReaderParts, visitLoggedBatches } from "./source-records.ts"
import { committableRange, type TimeRange } from "./unknown-segments.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

export interface EarlierAttempts {
  /** Returns false if `omitFrom` would not change the segment. */
  readonly mayAffect: (segment: FoundSegment) => boolean
  /** Marks the batches that the log already has, in a segment of producers. */
  readonly omitFrom: (
    reader: ReaderParts,
    segment: FoundSegment
  ) => Effect.Effect<FoundSegment, MetadataError | ObjectStoreError | RecoveryFailed>
}

interface EarlierParts extends Pick<BackupFacts, "firstBackupSeq"> {
  readonly state: LogState
  readonly recovery: Pick<LogRecovery, "isResumed">
  readonly hasEarlierGaps: boolean
  readonly notedGaps: ReadonlyArray<TimeRange>
}

/** Must be called before this invocation commits a segment. */
export const makeEarlierAttempts = (parts: EarlierParts): EarlierAttempts => {
  const { state, recovery, hasEarlierGaps, notedGaps, firstBackupSeq } = parts
  const { recoveryRetrySearchMs: retryMs, recoveryEarlierBatchesRemembered } = recoveryLimits
  const lastSeq = state.seq
  const passedMs = recovery.isResumed || hasEarlierGaps ? state.timeMs : -Infinity
  const searched = [...notedGaps, committableRange(state)]
  const readPartitions = new Set<PartitionState>()
  const restored = new BoundedMap<string, true>(recoveryEarlierBatchesRemembered)

  /** Reads the batches that may have another attempt in a segment that was created at or after `sinceMs`. */
  const readRestored = (reader: ReaderParts, partition: PartitionState, run: RunSummary, sinceMs: number) => {
    let previousMs = 0
    const isWanted = ({ segment: { seq, appendTimeMs } }: RunRef): boolean => {
      // A merged run has the batches of all the time since the run before it.
      const [firstMs, lastMs] = [previousMs - retryMs, appendTimeMs + retryMs]
      previousMs = appendTimeMs
      const isNear = sinceMs <= lastMs && searched.some(({ fromMs, untilMs }) => fromMs <= lastMs && firstMs <= untilMs)
      return isNear && firstBackupSeq < seq && seq <= lastSeq
    }
    readPartitions.add(partition)
    return visitLoggedBatches(reader, { partition, fromOffset: 0, isWanted }, (bytes, at) => {
      const batch = summarizeBatch(bytes, at, "create")
      if (batchHeader.isTransactional(bytes, at) || !isUnknownTo(partition, batch)) return
      restored.set(keyOf(run, batch, recordCrcOf(bytes, at, batchHeader.batchBytes(bytes, at))), true)
    })
  }

  const findRestored = ({ runs, recordCrcs }: FoundSegment): ReadonlyArray<BatchSummary> =>
    (restored.size === 0 ? [] : runs).flatMap((run, number) =>
      run.batches.filter(
        (batch, index) =>
          batch.transaction === undefined && restored.has(keyOf(run, batch, recordCrcs[number]![index]!))
      )
    )

  return {
    mayAffect: (segment) => createdAtMsOf(segment) <= passedMs || findRestored(segment).length > 0,
    omitFrom: Effect.fnUntraced(function* (reader, segment) {
      const createdAtMs = createdAtMsOf(segment)
      for (const run of createdAtMs <= passedMs ? segment.runs : []) {
        const partition = storedPartitionOf(state, run)
        // Segments are restored oldest first, so the first read also serves the partition's other segments.
        if (partition === undefined || readPartitions.has(partition)) continue
        if (run.batches.some((batch) => isUnknownTo(partition, batch)))
          yield* readRestored(reader, partition, run, createdAtMs)
      }
      return withReplaced(segment, new Set(findRestored(segment)))
    })
  }
}

const keyOf = (run: RunSummary, batch: BatchSummary, recordCrc: number): string =>
  [partitionKeyOf(run), batch.producerId, batch.producerEpoch, batch.baseSequence, batch.offsetCount, recordCrc].join(
    " "
  )

/** The copy of a skipped segment is newer than its original, and an inline commit is older than its pack. */
const createdAtMsOf = ({ createdAtMs, stored }: FoundSegment): number =>
  Math.min(createdAtMs, stored.address.createdAtMs)

/** Returns whether an idempotent producer has sent the batch, and its state in the partition lacks the batch's sequences. */
const isUnknownTo = ({ producers }: PartitionState, batch: BatchSummary): boolean => {
  if (batch.producerId < 0 || batch.transaction !== undefined) return false
  const producer = producers?.get(batch.producerId)
  return producer === undefined || sequenceResult(producer, batch) !== "duplicateWithoutOffset"
}
