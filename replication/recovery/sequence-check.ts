/**
 * Decides what a recovery does with the batches of idempotent producers that the log's sequence check rejects.
 *
 * The check cannot show what the lost log acknowledged, for three reasons: the recovery also commits segments whose
 * writes had failed, a segment may be missing, and the order of the commits may differ. So a rejected batch is dropped
 * only if one of these proofs shows that it is a duplicate:
 * - The log has a batch with the same epoch, sequence and records. Comparing the records matters, because some
 *   producers (kafkajs) reuse the sequence of a failed write for other records.
 * - The log has accepted the sequence and at least five later batches. A producer has at most five requests in flight,
 *   so it cannot use such a sequence for new records.
 * - A segment that is not committed yet has a retry of the batch in the same epoch. This is the usual case for a batch
 *   that is out of order.
 *
 * Every other batch is restored like a batch without idempotence. Each batch is decided when its segment is committed,
 * so a recovery that is killed loses no pending batches. Transactional batches have their own rules
 * (transactional-batches.ts).
 */
import { Effect } from "effect"
import { isDuplicate } from "#core/log/format/batch-result.ts"
import { logLimits } from "#core/log/limits.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { isSequenceAfter, NUMBERS_PER_BATCH, sequenceAfter, sequenceCountOf } from "#core/log/state/producer-states.ts"
import { type LogRecovery } from "#core/log/upkeep/log-recovery.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { bytesOfRun, type FoundSegment, NO_PRODUCER, recordCrcOf } from "./found-segment.ts"
import { readRunBatches } from "./later-outputs.ts"
import { type RecoveryLedger } from "./ledger.ts"
import { recoveryLimits } from "./limits.ts"
import { isSameBatch, type Retries, type SentBatch } from "./retries.ts"
import { type Checking, readAgain } from "./segment-loader.ts"
import { type SegmentQueue } from "./segment-queue.ts"
import { compareWithLog, hasOtherRecords, type LogParts } from "./source-records.ts"
import { type CommitBatches, type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

export interface SequenceParts extends LogParts {
  readonly recovery: Pick<LogRecovery, "isResumed">
  readonly queue: Pick<SegmentQueue, "readAhead">
  readonly retries: Retries
  readonly history: ProducerHistory
  readonly ledger: RecoveryLedger
  /** The time ranges in which earlier invocations of the recovery could not restore some segments. */
  readonly passedGaps: ReadonlyArray<unknown>
  readonly report: (text: string) => Effect.Effect<void>
}

export interface FoundBatch extends SentBatch {
  readonly segment: FoundSegment
  readonly run: RunSummary
  readonly partition: PartitionState
}

interface RejectedBatch extends FoundBatch {
  readonly outcome: CommitSegmentResult["runs"][number][number]
}

/**
 * Returns the command to commit, given the log's result for the unchanged segment. In the returned command, rejected
 * batches that are not proven duplicates have no producer id, so the log accepts them. The function returns `segment`
 * itself if no batch has to change.
 */
export const amendSequences = Effect.fnUntraced(function* (
  parts: SequenceParts,
  segment: FoundSegment,
  result: CommitSegmentResult
): Checking<CommitBatches> {
  const { state, history, ledger, report } = parts
  const unsequenced = new Set<BatchSummary>()
  for (let number = 0; number < segment.runs.length; number += 1) {
    const run = segment.runs[number]!
    const partition = state.topicById(run.topicId)?.partitions[run.partition]
    if (partition === undefined) continue
    if ((run.copied?.forwarded ?? run.carried?.sequences) !== undefined) history.noteCopy(partition)
    for (let index = 0; index < run.batches.length; index += 1) {
      const batch = run.batches[index]!
      const outcome = result.runs[number]![index]!
      if (batch.producerId < 0 || batch.transaction !== undefined) continue
      const sent = { batch, crc: segment.recordCrcs[number]![index]! }
      if (outcome.result === "accepted") history.add(partition, sent, "accepted")
      else if (!(yield* checkDuplicate(parts, { ...sent, segment, run, partition, outcome }))) {
        const line = ledger.outOfSequence(segment.stored.key, run, batch)
        if (history.get(partition, batch.producerId).isInSequence) yield* report(line)
        history.add(partition, sent, "unsequenced")
        unsequenced.add(batch)
      }
    }
  }
  if (unsequenced.size === 0) return segment
  const amended = (batch: BatchSummary) => (unsequenced.has(batch) ? { ...batch, ...NO_PRODUCER } : batch)
  return { ...segment, runs: segment.runs.map((run) => ({ ...run, batches: run.batches.map(amended) })) }
})

/** Remembers the batches of a segment that the log has accepted completely. */
export const noteAccepted = ({ state, history }: SequenceParts, { runs, recordCrcs }: FoundSegment): void => {
  runs.forEach(({ topicId, partition: index, batches }, run) => {
    const partition = state.topicById(topicId)!.partitions[index]!
    batches.forEach((batch, number) => {
      if (batch.producerId >= 0) history.add(partition, { batch, crc: recordCrcs[run]![number]! }, "accepted")
    })
  })
}

/** Returns whether the batch is a proven duplicate. */
const checkDuplicate = Effect.fnUntraced(function* (parts: SequenceParts, rejected: RejectedBatch): Checking<boolean> {
  const { history, recovery, passedGaps } = parts
  const { partition, batch, outcome } = rejected
  const { accepted, unsequenced } = history.get(partition, batch.producerId)
  if ([...accepted, ...unsequenced].some((other) => isSameBatch(other, rejected))) return true
  if (!isDuplicate(outcome.result)) return yield* findRetry(parts, rejected)
  if (accepted.some((other) => doSequencesOverlap(other.batch, batch))) return false
  if (outcome.result === "duplicateWithoutOffset") {
    if (isRecutBatch(partition, batch)) return false
    parts.ledger.notCompared(partition)
    return true
  }
  // If the original batch is deleted, it must be in the backup, unless an earlier invocation accepted a gap. Only
  // agents delete records, and without an accepted gap no agent can have run since the restore.
  const isDeleted = outcome.baseOffset < partition.logStartOffset
  const wouldBeRemembered = !recovery.isResumed && !history.mayHaveForgotten
  const isFirstInBackup = passedGaps.length === 0 && (wouldBeRemembered || isDeleted)
  if (!isFirstInBackup) {
    if ((yield* readRecordCrc(parts, partition, outcome.baseOffset)) === rejected.crc) return true
    // A carry-over adds headers, so its copy of the same records has another checksum.
    const retry = { batch: yield* readBatch(rejected), comparesTimestamps: true }
    return (yield* compareWithLog(parts, partition, outcome.baseOffset, retry)) === "whole"
  }
  // If the original batch with this sequence is in the backup, the lost log treated this batch as its duplicate too.
  if (!history.mayBeCopy(partition, outcome.baseOffset)) return true
  // A forced promotion may have refused the copy. The lost log then accepted this batch, whatever its records are.
  return !(yield* hasOtherRecords(parts, partition, outcome.baseOffset, yield* readBatch(rejected)))
})

const readBatch = Effect.fnUntraced(function* ({ segment, run, batch }: FoundBatch): Checking<Buffer> {
  const bytes = bytesOfRun(segment.kind === "commit-inline" ? segment.bytes : yield* readAgain(segment.stored), run)
  return batchHeader.splitBatches(bytes)[run.batches.indexOf(batch)]!
})

export const doSequencesOverlap = (left: BatchSummary, right: BatchSummary): boolean =>
  left.producerEpoch === right.producerEpoch &&
  isSequenceAfter(sequenceAfter(left), right.baseSequence) &&
  isSequenceAfter(sequenceAfter(right), left.baseSequence)

/** Returns whether the batch overlaps one of the producer's last five batches in the log, but starts or ends at another sequence. */
const isRecutBatch = (partition: PartitionState, batch: BatchSummary): boolean => {
  const producer = partition.producers?.get(batch.producerId)
  if (producer?.epoch !== batch.producerEpoch) return false
  for (let at = 0; at < producer.batches.length; at += NUMBERS_PER_BATCH) {
    const [first, last] = [producer.batches[at]!, producer.batches[at + 1]!]
    const overlaps = !isSequenceAfter(batch.baseSequence, last) && isSequenceAfter(sequenceAfter(batch), first)
    if (overlaps) return first !== batch.baseSequence || sequenceCountOf(first, last) !== batch.offsetCount
  }
  return false
}

/** Returns whether the producer sent the batch again, later in its segment or in a segment that is not committed yet. */
export const findRetry = Effect.fnUntraced(function* (
  { retries, queue }: SequenceParts,
  rejected: FoundBatch
): Checking<boolean> {
  const { segment, run, batch } = rejected
  const crcs = segment.recordCrcs[segment.runs.indexOf(run)]!
  const position = run.batches.indexOf(batch)
  const isRetry = (other: BatchSummary, index: number): boolean =>
    index > position &&
    other.producerId === batch.producerId &&
    isSameBatch({ batch: other, crc: crcs[index]! }, rejected)
  if (run.batches.some(isRetry)) return true
  // This segment is the copy of a segment that was left out (gap-notes.ts). The queue may contain the same copy, which
  // must not be mistaken for a retry.
  if (segment.segmentId !== segment.stored.address.segmentId) return false
  const untilMs = segment.createdAtMs + recoveryLimits.recoveryRetrySearchMs
  while (!retries.has(run, rejected)) if (!(yield* queue.readAhead(untilMs))) return false
  return true
})

/** Reads the CRC of the records of the batch that starts at the offset. Returns undefined if the log no longer has that batch. */
export const readRecordCrc = Effect.fnUntraced(function* (
  { partsAt, buckets }: SequenceParts,
  partition: PartitionState,
  offset: number
): Checking<number | undefined> {
  // If the log start offset is inside the batch, the first run still contains the whole batch.
  const liveOffset = Math.max(offset, partition.logStartOffset)
  if (liveOffset >= partition.highWatermark) return undefined
  const [part] = yield* partsAt(partition, liveOffset)
  const batches = part?.run === undefined ? undefined : yield* readRunBatches(buckets, part.run)
  if (batches === undefined) return undefined
  let crc: number | undefined
  batchHeader.walkBatches(batches, (at, length) => {
    if (batchHeader.baseOffset(batches, at) === offset) crc = recordCrcOf(batches, at, length)
  })
  return crc
})

export interface RestoredBatches {
  /** The batches that passed the log's sequence check, oldest first. */
  readonly accepted: Array<SentBatch>
  /** The batches that were restored without their sequence, oldest first. */
  readonly unsequenced: Array<SentBatch>
  /** Whether the last restored batch passed the sequence check. */
  isInSequence: boolean
}

type ByProducer = Map<PartitionState, Map<number, RestoredBatches>>

/** Remembers the last batches that a recovery has restored for each producer and partition. */
export class ProducerHistory {
  /** When `#recent` is full, it replaces `#earlier`. */
  #recent: ByProducer = new Map()
  #earlier: ByProducer = new Map()
  #recentCount = 0
  /** For each partition, the offset from which restored copies have added sequences. The history lacks their batches. */
  readonly #copiedFrom = new Map<PartitionState, number>()
  /** Whether a producer may have been dropped to limit memory. */
  mayHaveForgotten = false

  get(partition: PartitionState, producerId: number): RestoredBatches {
    const recent = this.#recent.get(partition)?.get(producerId)
    if (recent !== undefined) return recent
    const batches = this.#earlier.get(partition)?.get(producerId) ?? {
      accepted: [],
      unsequenced: [],
      isInSequence: true
    }
    if (this.#recentCount >= recoveryLimits.recoveryProducersRemembered / 2) {
      this.mayHaveForgotten ||= this.#earlier.size > 0
      this.#earlier = this.#recent
      this.#recent = new Map()
      this.#recentCount = 0
    }
    this.#recent.set(
      partition,
      (this.#recent.get(partition) ?? new Map<number, RestoredBatches>()).set(producerId, batches)
    )
    this.#recentCount += 1
    return batches
  }

  add(partition: PartitionState, sent: SentBatch, kind: "accepted" | "unsequenced"): void {
    const batches = this.get(partition, sent.batch.producerId)
    if (batches[kind].push(sent) > logLimits.producerBatchesRemembered) batches[kind].shift()
    batches.isInSequence = kind === "accepted"
  }

  /** Must be called before a copied or carried run with sequences is committed. */
  noteCopy(partition: PartitionState): void {
    if (!this.#copiedFrom.has(partition)) this.#copiedFrom.set(partition, partition.highWatermark)
  }

  mayBeCopy(partition: PartitionState, offset: number): boolean {
    return offset >= (this.#copiedFrom.get(partition) ?? Infinity)
  }
}
