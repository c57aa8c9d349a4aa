/**
 * Decides the commit of a segment [pure]: it assigns offsets, detects the duplicates of idempotent producers, and
 * admits batches to their transactions.
 */
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { type BatchResult, isDuplicate } from "#core/log/format/batch-result.ts"
import { resultsOfRun } from "./run-results.ts"
import { type PartitionOverlay } from "#core/log/state/partition-overlay.ts"
import { duplicateIndexOf, mustAwait, sequenceResult, unlessAwaiting } from "#core/log/state/producer-states.ts"
import { REGIONS_RESOURCE, removedAtMsOf } from "../placement/quorum-members.ts"
import { decidingProducerOf, mayBeUntracked } from "#core/log/state/producer-id-ranges.ts"
import { duplicateRefusal } from "../risks/lost-copy-rules.ts"
import { isHeldByRollback, mirrorRefusal } from "../ownership/mirror-rules.ts"
import { transactionalBatchRefusal } from "../transactions/transaction-rules.ts"
import { type DecideContext, type SharedOverlay } from "../feature.ts"
import { isHeldBackInEntry } from "../snapshots/snapshots.ts"
import { type CommittedRun, type ExcludedBatch } from "#core/log/format/run.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"
import {
  type CommitBatches,
  type CommitEffect,
  type CommitSegment,
  type CommitSegmentResult,
  type SegmentCommitted
} from "./format.ts"
import { addCarriedSequences, isNextCarryStep, isOvertakenByRetry, takeCarryStep } from "../offset-maps/carry-over.ts"

type Exclusion = Omit<ExcludedBatch, "index">

export const commitSegment = (context: DecideContext, command: CommitSegment): CommitSegmentResult => {
  const { overlay, emit, databaseMs } = context
  const first = firstCommitOf(context, command)
  if (first !== undefined) return resultOfCommit(first)
  // This refusal has no effect, because the same command may be accepted later.
  if (isAheadOfClock(context, command)) return refuseAll(command, "clockAhead")
  const runs = decideRuns(context, command)
  const { segmentId, createdAtMs, bucketSet, ackedBuckets, segmentBytes, blockOffsets } = command
  const effect: SegmentCommitted = {
    kind: "segment-committed",
    segmentId,
    createdAtMs,
    bucketSet,
    ackedBuckets,
    segmentBytes,
    blockOffsets,
    appendTimeMs: databaseMs,
    runs
  }
  overlay.commits.add(effect)
  emit(effect)
  const { atRiskIn: region } = command
  if (region !== undefined && runs.some(({ baseOffset }) => baseOffset >= 0)) {
    overlay.risks.add(segmentId)
    const segment = { segmentId, createdAtMs, bucketSet, segmentBytes, ackedBuckets, region }
    emit({ kind: "segment-at-risk", segment })
  }
  return resultOfCommit(effect)
}

/** The steps of a carry-over are rare, and depend on the offset maps of the log state. */
export const isCommitPipelined = ({ createdAtMs, runs }: CommitBatches, { commits }: SharedOverlay): boolean =>
  commits.staysCommittable(createdAtMs) && runs.every(({ carried }) => carried === undefined)

/** Returns the effect of an earlier delivery of the command, in this entry or before it. */
export const firstCommitOf = (context: DecideContext, { segmentId }: CommitBatches): CommitEffect | undefined =>
  context.overlay.commits.committed.get(segmentId) ?? context.rememberedCommit(segmentId)

/** Decides each batch. The batches of a commit that is too late are all refused. */
export const decideRuns = (context: DecideContext, command: CommitBatches): ReadonlyArray<CommittedRun> =>
  isTooLate(context, command) || hasOutdatedQuorum(context, command)
    ? command.runs.map((run) => refuseRun(run, "tooLate"))
    : command.runs.map((run) => decideRun(context, command, run))

export const isAheadOfClock = ({ nowMs, reportedMs }: DecideContext, { createdAtMs }: CommitBatches): boolean =>
  createdAtMs > Math.max(nowMs, reportedMs) + logLimits.segmentAheadMaxMs

export const isTooOld = ({ overlay, nowMs }: DecideContext, createdAtMs: number): boolean =>
  createdAtMs + limits.orphanHorizonMs < nowMs || !overlay.isCommittable(createdAtMs)

export const isTooLate = (context: DecideContext, command: CommitBatches): boolean =>
  isTooOld(context, command.createdAtMs) ||
  (command.kind === "commit-segment" && context.overlay.risks.abandoned.has(command))

/** An evacuation does not wait for the copies of segments that were created after its notice period. */
const hasOutdatedQuorum = ({ overlay }: DecideContext, command: CommitBatches): boolean =>
  command.kind === "commit-segment" &&
  command.ackedBuckets.some((bucket) => {
    const removedAtMs =
      removedAtMsOf(overlay.applied.configsOf(REGIONS_RESOURCE), bucket, command.bucketSet) ?? Infinity
    return command.createdAtMs > removedAtMs + logLimits.evacuationNoticeMs
  })

export const resultOfCommit = (effect: CommitEffect): CommitSegmentResult => ({
  runs: effect.runs.map((run) => resultsOfRun(run, effect.appendTimeMs))
})

/** Returns one of the results that are never stored in a run, for all batches. */
export const refuseAll = (command: CommitBatches, batchResult: "clockAhead" | "declined"): CommitSegmentResult => ({
  runs: command.runs.map((run) => run.batches.map(() => ({ result: batchResult, baseOffset: -1, appendTimeMs: -1 })))
})

const NOTHING_EXCLUDED: ReadonlyArray<ExcludedBatch> = []

const decideRun = (context: DecideContext, command: CommitBatches, run: RunSummary): CommittedRun => {
  const { overlay, databaseMs } = context
  const topic = overlay.topic(run.topicId)
  if (topic === undefined) return refuseRun(run, "unknownTopic")
  const partition = topic.partition(run.partition)
  if (partition === undefined) return refuseRun(run, "unknownPartition")
  const baseOffset = partition.nextOffset
  const ofMirror = mirrorRefusal(overlay, run, baseOffset)
  if (ofMirror !== undefined) return refuseRun(run, ofMirror)
  if (run.carried !== undefined && !isNextCarryStep(overlay, run, run.carried)) return refuseRun(run, "notNext")
  if (isOvertakenByRetry(partition, run)) return refuseRun(run, "notNext")
  const appendTimeMs = run.timestampType === "append" ? databaseMs : -1
  const moment = { seq: overlay.seq, atMs: databaseMs }
  let excluded: Array<ExcludedBatch> | undefined
  for (let index = 0; index < run.batches.length; index += 1) {
    const batch = run.batches[index]!
    const refused = exclusionOf(context, run, partition, batch)
    if (refused === undefined) {
      partition.addBatch(batch, appendTimeMs)
      if (batch.transaction?.kind === "records") overlay.transactions.noteRecords(batch.producerId, run, moment)
      continue
    }
    if (mustAwait(overlay, batch, refused.result)) partition.expectFirstBatch(batch)
    const unsafe = isDuplicate(refused.result) ? duplicateRefusal(context, command, run, batch) : undefined
    excluded ??= []
    excluded.push({ index, ...(unsafe === undefined ? refused : refusal(unsafe)) })
  }
  const isAnyAccepted = partition.nextOffset > baseOffset
  const decided = committed(run, isAnyAccepted ? baseOffset : -1, excluded ?? NOTHING_EXCLUDED)
  if (!isAnyAccepted || run.carried === undefined) return decided
  takeCarryStep(context, run, run.carried, partition.nextOffset)
  const carriedSequences = addCarriedSequences(partition, run, baseOffset)
  return carriedSequences.length === 0 ? decided : { ...decided, carriedSequences }
}

/** Returns the reason why the batch is excluded, or undefined if it is accepted. */
const exclusionOf = (
  { overlay }: DecideContext,
  run: RunSummary,
  partition: PartitionOverlay,
  batch: BatchSummary
): Exclusion | undefined => {
  if (run.copied === undefined && isHeldByRollback(overlay, run, batch.producerId)) return refusal("held")
  if (batch.producerId < 0) return undefined
  const transactionStart = partition.transactionStartOf(batch.producerId)
  if (batch.transaction === undefined) {
    if (mayBeUntracked(overlay.applied, (key) => partition.producer(key), batch)) return refusal("unverifiable")
    // A transaction that a mirror has copied does not count, because its producer id is one of the source cluster.
    const isInTransaction =
      transactionStart !== undefined && overlay.transactions.ofProducer(batch.producerId) !== undefined
    return isInTransaction ? refusal("notInTransaction") : sequenceExclusion(partition, batch)
  }
  const ofTransaction = transactionalBatchRefusal(overlay, run, batch)
  if (ofTransaction !== undefined) return refusal(ofTransaction)
  if (isHeldBackInEntry(overlay, batch.producerId, run.topicId)) return refusal("snapshotPending")
  const hasOwnEpoch = batch.transaction.kind === "records" && batch.transaction.addsPartition
  const mustBeFirst = hasOwnEpoch || partition.nextOffset === 0
  if (mustBeFirst && batch.baseSequence > 0 && unlessAwaiting(partition.producer(batch.producerId)) === undefined) {
    return refusal("outOfOrderSequence")
  }
  const exclusion = sequenceExclusion(partition, batch)
  return isOfEarlierTransaction(exclusion, transactionStart) ? refusal("outOfOrderSequence") : exclusion
}

/** Returns the reason why the batch's sequences exclude it, or undefined if they are the next ones. */
export const sequenceExclusion = (
  partition: Pick<PartitionOverlay, "producer">,
  batch: BatchSummary
): Exclusion | undefined => {
  const known = decidingProducerOf((key) => partition.producer(key), batch)
  if (known === undefined) return undefined
  const at = duplicateIndexOf(known, batch)
  if (at >= 0) return { result: "duplicate", baseOffset: known.batches[at + 2]!, appendTimeMs: known.batches[at + 3]! }
  const batchResult = sequenceResult(known, batch)
  return batchResult === "accepted" ? undefined : refusal(batchResult)
}

/**
 * Returns whether a batch repeats sequences that an earlier transaction used. A client that has given up on a batch may
 * reuse its sequences for other records. If those were acknowledged as duplicates, the transaction would commit without
 * them.
 */
const isOfEarlierTransaction = (exclusion: Exclusion | undefined, transactionStart: number | undefined): boolean => {
  if (exclusion?.result === "duplicate") return exclusion.baseOffset < (transactionStart ?? Infinity)
  return exclusion?.result === "duplicateWithoutOffset" && transactionStart === undefined
}

const refusal = (batchResult: Exclude<BatchResult, "accepted">): Exclusion => ({
  result: batchResult,
  baseOffset: -1,
  appendTimeMs: -1
})

const refuseRun = (run: RunSummary, batchResult: Exclude<BatchResult, "accepted">): CommittedRun =>
  committed(
    run,
    -1,
    run.batches.map((_batch, index) => ({ index, ...refusal(batchResult) }))
  )

const committed = (run: RunSummary, baseOffset: number, excluded: ReadonlyArray<ExcludedBatch>): CommittedRun => {
  const { topicId, partition, byteOffset, byteLength, crc, timestampType, batches, copied } = run
  const plain = { topicId, partition, byteOffset, byteLength, crc, timestampType, batches, baseOffset, excluded }
  return copied === undefined ? plain : { ...plain, copied }
}
