/**
 * Checks and decides a commit whose records travel in the log entry [pure]. See format.ts.
 *
 * The batches pass the same checks as those of a segment (segment-rules.ts). The sequencer may also decline the whole
 * commit, and its agent then writes the batches to a segment.
 *
 * Invariants:
 * - The entry stores only the accepted batches, so no reader, pack or recovery ever sees a refused one.
 * - A declined commit is remembered like an accepted one. A late delivery of the command is declined too, and cannot
 *   repeat the records that the agent has written to a segment in the meantime.
 * - A commit is declined unless the commit before it is in the log and was not too old, so no batch overtakes a declined
 *   or lost batch.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { setTimestamps } from "#core/records/stamp-batch.ts"
import { logLimits } from "#core/log/limits.ts"
import { createdAtMsOf, declinedIdOf, inlineIdOf, writeInlineId } from "./inline-id.ts"
import { inlineModeOf } from "./inline-mode.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type CommitInline, type InlineCommitted, type InlineDeclined } from "./format.ts"
import {
  decideRuns,
  firstCommitOf,
  isAheadOfClock,
  isTooLate,
  isTooOld,
  refuseAll,
  resultOfCommit
} from "../segments/segment-rules.ts"
import { type DecideContext } from "../feature.ts"
import { batchCountOf, type CommitSegmentResult } from "../segments/format.ts"
import { assertRuns } from "../segments/segment-check.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { assert, assertCount } from "#core/model/assert.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"

export const assertInline = (command: CommitInline): void => {
  const { segmentId, createdAtMs, previousId, bytes, runs } = command
  assertRuns(runs)
  assertCount(createdAtMs, "createdAtMs")
  assert(isUuid(segmentId) && segmentId === inlineIdOf(segmentId, createdAtMs), "segmentId must be an inline id")
  assert(previousId === undefined || isUuid(previousId), "previousId must be a UUID")
  assert(runs.length > 0, "an inline commit must have runs")
  assert(
    bytes.length <= logLimits.inlineCommitBytesMax && batchCountOf(command) <= logLimits.inlineCommitBatchesMax,
    "an inline commit is too large"
  )
  let end = 0
  for (const run of runs) {
    assert(run.byteOffset === end && run.copied === undefined, "inline runs must be contiguous, and not mirrored")
    end += run.byteLength
    const stored = bytes.subarray(run.byteOffset, end)
    assert(crc32c(stored) === run.crc && hasBatchesOf(stored, run), "an inline run must match its bytes")
  }
  assert(end === bytes.length, "the inline runs must cover all bytes")
}

/** Returns whether the bytes are exactly the run's batches of records. The packer relies on their headers. */
const hasBatchesOf = (bytes: Buffer, { batches }: RunSummary): boolean => {
  let at = 0
  for (const { offsetCount } of batches) {
    if (bytes.length - at < batchHeader.BATCH_HEADER_BYTES) return false
    const length = batchHeader.batchBytes(bytes, at)
    const isRecords = batchHeader.magic(bytes, at) === batchHeader.MAGIC_V2 && !batchHeader.isControl(bytes, at)
    if (!isRecords || length < batchHeader.BATCH_HEADER_BYTES) return false
    if (batchHeader.offsetCount(bytes, at) !== offsetCount) return false
    at += length
  }
  return at === bytes.length
}

export const commitInline = (
  context: DecideContext<InlineCommitted | InlineDeclined>,
  command: CommitInline
): CommitSegmentResult => {
  const { overlay, emit, databaseMs } = context
  const { segmentId, createdAtMs } = command
  const first = firstCommitOf(context, command)
  if (first !== undefined) return resultOfCommit(first)
  const declined = { segmentId: declinedIdOf(segmentId), createdAtMs }
  if (overlay.commits.has(declined.segmentId)) {
    return refuseAll(command, "declined")
  }
  if (isAheadOfClock(context, command)) return refuseAll(command, "clockAhead")
  if (!isTooLate(context, command) && !isAdmitted(context, command)) {
    overlay.commits.declined.add(declined.segmentId)
    emit({ kind: "inline-declined", ...declined })
    return refuseAll(command, "declined")
  }
  const stored = storeAccepted(command, decideRuns(context, command), databaseMs)
  const effect: InlineCommitted = {
    kind: "inline-committed",
    segmentId,
    createdAtMs,
    appendTimeMs: databaseMs,
    ...stored
  }
  overlay.inline.commitBytes += stored.bytes.length
  overlay.inline.commitBatches += batchCountOf(command)
  overlay.inline.addBytes(stored.bytes.length)
  overlay.commits.add(effect)
  emit(effect)
  return resultOfCommit(effect)
}

const isAdmitted = (context: DecideContext, command: CommitInline): boolean => {
  if (mayOvertakePrevious(context, command)) return false
  return hasRoom(context, command) && command.runs.every(({ topicId }) => allowsInline(context, topicId))
}

/** A commit that was refused as too late is in the log too, so the previous commit's age is also checked. */
const mayOvertakePrevious = (context: DecideContext, { previousId }: CommitInline): boolean =>
  previousId !== undefined && (!context.overlay.commits.has(previousId) || isTooOld(context, createdAtMsOf(previousId)))

/** Only the agent knows whether a producer waits for its responses, so the sequencer accepts both modes. */
const allowsInline = ({ overlay }: DecideContext, topicId: Uuid): boolean => {
  if (overlay.topic(topicId) === undefined) return false
  const configsOf = (resource: ConfigResource): ReadonlyMap<string, string> => overlay.configMapOf(resource)
  return inlineModeOf({ configsOf }, configsOf({ type: "topic", name: topicId })) !== "never"
}

const hasRoom = ({ overlay, nowMs }: DecideContext, command: CommitInline): boolean => {
  const { inline, commits } = overlay
  return (
    inline.commitBytes + command.bytes.length <= logLimits.inlineBytesPerEntry &&
    inline.commitBatches + batchCountOf(command) <= logLimits.inlineBatchesPerEntry &&
    inline.unwrittenBytes + command.bytes.length <= logLimits.unpackedRecordBytesMax &&
    commits.countSince(nowMs - logLimits.inlineCommitsSpanMs) < logLimits.inlineCommitsMax
  )
}

/**
 * Copies the accepted batches, and points the runs at the copy. Each batch gets the id of its commit and, with
 * LogAppendTime, its timestamps. A pack can then join batches of different entries without further information.
 */
const storeAccepted = (
  command: CommitInline,
  decided: ReadonlyArray<CommittedRun>,
  appendTimeMs: number
): Pick<InlineCommitted, "bytes" | "runs"> => {
  const source = command.bytes
  const bytes = Buffer.alloc(source.length)
  let end = 0
  const runs = decided.map((run) => {
    const byteOffset = end
    const excluded = new Set(run.excluded.map(({ index }) => index))
    for (let index = 0, at = run.byteOffset; index < run.batches.length; index += 1) {
      const length = batchHeader.batchBytes(source, at)
      if (!excluded.has(index)) {
        source.copy(bytes, end, at, at + length)
        writeInlineId(bytes, end, command.segmentId)
        if (run.timestampType === "append") setTimestamps(bytes, end, "append", appendTimeMs)
        end += length
      }
      at += length
    }
    return { ...run, byteOffset, byteLength: end - byteOffset, crc: crc32c(bytes.subarray(byteOffset, end)) }
  })
  return { bytes: bytes.subarray(0, end), runs }
}
