/** Checks the commands and effects that commit batches, and bounds their size [pure]. */
import { type Pack } from "../inline/format.ts"
import { type SharedOverlay } from "../feature.ts"
import {
  assertIdentity,
  assertOwner,
  assertProducerId,
  EFFECT_BYTES_MAX,
  isTime,
  stringsBytesMax,
  VARINT_BYTES_MAX
} from "#core/log/format/checks.ts"
import { type CommittedRun, SEQUENCE_MAX } from "#core/log/format/run.ts"
import { type BatchSummary, type CopiedRun, type ForwardedBatch, type RunSummary } from "#core/segment/run-summary.ts"
import { type PartitionOverlay } from "#core/log/state/partition-overlay.ts"
import { assert, assertAbout, assertCount } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { isUuid } from "#core/model/uuid.ts"
import { type CommitEffect, type CommitSegment } from "./format.ts"
import { assertCarryStep, CARRY_STEP_BYTES_MAX } from "../offset-maps/carry-over.ts"

/**
 * The maximum number of bytes that a run takes for its topic index, partition, offsets, sizes and checksum, and for its
 * topic id in the dictionary.
 */
export const RUN_BYTES_MAX = 72

const BATCH_BYTES_MAX = 48
/** The extra bytes for a batch that was not accepted. */
const EXCLUDED_BYTES_MAX = 24
/** The maximum size of one transaction step, in bytes. */
const STEP_BYTES_MAX = 1 + 2 * VARINT_BYTES_MAX

export const addressBytesMax = ({ bucketSet, blockOffsets, ackedBuckets }: CommitSegment | Pack): number =>
  EFFECT_BYTES_MAX + blockOffsets.length * VARINT_BYTES_MAX + stringsBytesMax([bucketSet, ...ackedBuckets])

export const runsBytesMax = (runs: ReadonlyArray<RunSummary>): number => {
  let bytes = 0
  for (const run of runs) {
    bytes += RUN_BYTES_MAX + run.batches.length * (BATCH_BYTES_MAX + EXCLUDED_BYTES_MAX)
    if (run.carried !== undefined) bytes += CARRY_STEP_BYTES_MAX
    if (run.copied !== undefined) bytes += VARINT_BYTES_MAX + run.copied.transactions.length * STEP_BYTES_MAX
    const forwarded = run.copied?.forwarded ?? run.carried?.sequences
    if (forwarded !== undefined) bytes += (1 + 6 * forwarded.length) * VARINT_BYTES_MAX
  }
  return bytes
}

export const assertSegment = (command: CommitSegment | Pack): void => {
  assert(isUuid(command.segmentId), "segmentId must be a UUID")
  assertCount(command.createdAtMs, "createdAtMs")
  assert(command.createdAtMs <= limits.timestampMsMax, "createdAtMs is out of range")
  assertCount(command.segmentBytes, "segmentBytes")
  assert(
    command.blockOffsets.length <= limits.segmentBlocksMax,
    `too many blocks in a segment: ${command.blockOffsets.length}`
  )
  let blockBefore = 0
  for (const blockOffset of command.blockOffsets) {
    assertCount(blockOffset, "blockOffsets")
    assert(blockOffset >= blockBefore, "blockOffsets must be ascending")
    blockBefore = blockOffset
  }
}

export const assertRuns = (runs: ReadonlyArray<RunSummary>): void => {
  let checkedTopicId: string | undefined
  for (const run of runs) {
    // Runs are sorted by topic, and checking an id takes longer than checking the rest of a run.
    if (checkedTopicId === undefined || run.topicId !== checkedTopicId)
      assert(isUuid(run.topicId), "topicId must be a UUID")
    checkedTopicId = run.topicId
    assertRun(run)
  }
}

const assertRun = (run: RunSummary): void => {
  assertAbout(run.partition, run.partition >>> 0 === run.partition, "partition must be a whole number >= 0")
  assertAbout(run.byteOffset, run.byteOffset >>> 0 === run.byteOffset, "byteOffset must be within a segment")
  assertAbout(run.byteLength, run.byteLength >>> 0 === run.byteLength, "byteLength must be within a segment")
  assert(run.crc >>> 0 === run.crc, "crc must be an unsigned 32-bit number")
  assert(run.batches.length > 0, "a run must have batches")
  for (const batch of run.batches) assertBatch(batch, run.copied === undefined ? SEQUENCE_MAX : OFFSET_MAX)
  if (run.copied !== undefined) assertCopied(run, run.copied)
  if (run.carried === undefined) return
  assertCarryStep(run.carried)
  assert(run.copied === undefined && run.batches.length === 1, "a carried run must be one batch that is not mirrored")
  for (const batch of run.carried.sequences ?? []) {
    assertForwarded(batch)
    assert(batch.baseOffset < run.batches[0]!.offsetCount, "a carried run must contain the batches that it lists")
  }
}

const assertForwarded = (batch: ForwardedBatch): void => {
  assertBatch({ ...batch, maxTimestampMs: batch.appendTimeMs }, SEQUENCE_MAX)
  assertCount(batch.producerId, "producerId")
  assertCount(batch.baseOffset, "baseOffset")
}

/** The largest offset. The offset after it must also be a safe integer. */
const OFFSET_MAX = Number.MAX_SAFE_INTEGER - 1

const assertCopied = ({ batches, timestampType }: RunSummary, copied: CopiedRun): void => {
  const { expectedOffset, transactions, forwarded = [] } = copied
  forwarded.forEach(assertForwarded)
  assertCount(expectedOffset, "expectedOffset")
  assert(timestampType === "create", "a mirrored run must keep its timestamps")
  assert(
    batches.every(({ producerId }) => producerId === -1),
    "a mirrored run must not carry producer ids"
  )
  const nextOffset = batches.reduce((sum, { offsetCount }) => sum + offsetCount, expectedOffset)
  assert(nextOffset <= OFFSET_MAX, `a mirrored run ends beyond the largest offset, at ${nextOffset}`)
  let before = expectedOffset
  for (const { producerId, offset } of transactions) {
    assertProducerId(producerId)
    assert(
      offset >= before && offset < nextOffset,
      `a transaction step at offset ${offset} is outside ${before} to ${nextOffset}`
    )
    before = offset
  }
}

const assertBatch = (batch: BatchSummary, offsetsMax: number): void => {
  const { offsetCount, maxTimestampMs, producerId, producerEpoch, baseSequence, transaction } = batch
  assert(
    offsetCount > 0 && offsetCount <= offsetsMax && Number.isInteger(offsetCount),
    "a batch must have a valid offset count"
  )
  assertAbout(
    maxTimestampMs,
    Number.isSafeInteger(maxTimestampMs) && Math.abs(maxTimestampMs) <= limits.timestampMsMax,
    "maxTimestampMs must be within 2^51 of 1970"
  )
  if (producerId === -1) {
    assert(producerEpoch === -1 && baseSequence === -1, "a batch without a producer id must have no epoch or sequence")
    return assert(transaction === undefined, "a transactional batch must have a producer id")
  }
  assertIdentity(batch)
  assertOwner(batch.owner)
  if (transaction?.kind === "marker") {
    return assert(offsetCount === 1 && baseSequence === -1, "a marker must have one offset and no sequence")
  }
  if (transaction !== undefined) assertCount(transaction.seenSeq, "seenSeq")
  assert(
    Number.isInteger(baseSequence) && baseSequence >= 0 && baseSequence <= SEQUENCE_MAX,
    "a sequence must be an int32"
  )
}

export const checkCommit = (overlay: SharedOverlay, effect: CommitEffect): void => {
  assert(!overlay.commits.has(effect.segmentId), `segment ${effect.segmentId} is committed again`)
  assert(isTime(effect.createdAtMs) && isTime(effect.appendTimeMs), "a segment's times are out of range")
  assert(effect.appendTimeMs >= 0, "a segment's append time is before 1970")
  overlay.commits.add(effect)
  const moment = { seq: overlay.seq, atMs: effect.appendTimeMs }
  for (const run of effect.runs) {
    assert(run.baseOffset < 0 || overlay.isCommittable(effect.createdAtMs), "a segment is too old to be committed")
    checkRun(overlay.topic(run.topicId)?.partition(run.partition), run)
    overlay.transactions.noteRun(run, moment)
  }
}

export const checkRun = (partition: PartitionOverlay | undefined, run: CommittedRun): void => {
  if (run.baseOffset < 0) return assert(run.excluded.length === run.batches.length, "accepted batches have no offset")
  if (partition?.nextOffset !== run.baseOffset) {
    const place = `partition ${run.partition} of topic ${run.topicId}`
    assert(partition !== undefined, `records for ${place}, which does not exist`)
    throw new Error(`offset ${run.baseOffset} for ${place}, expected ${partition.nextOffset}`)
  }
  let excludedAt = 0
  for (let index = 0; index < run.batches.length; index += 1) {
    const { offsetCount, maxTimestampMs } = run.batches[index]!
    assert(isTime(maxTimestampMs), "a batch's largest timestamp is out of range")
    if (run.excluded[excludedAt]?.index === index) excludedAt += 1
    else partition.nextOffset += offsetCount
  }
  assert(partition.nextOffset > run.baseOffset, "a run has an offset but no records")
}
