/**
 * Decides a commit whose records travel in the log entry [pure]. It is part of decide.ts. See format.ts.
 *
 * The batches pass the same checks as those of a segment (segment-rules.ts). The sequencer may also decline the whole
 * commit, and its agent then writes the batches to a segment.
 *
 * Invariants:
 * - The entry stores only the accepted batches, so no reader, pack or recovery ever sees a refused one.
 * - A declined commit is remembered like an accepted one. A late delivery of the command is declined too, and cannot
 *   repeat the records that the agent has written to a segment in the meantime.
 * - A commit is declined unless the commit before it is in the log, so no batch overtakes a declined or lost batch.
 */
import { INLINE_CONFIG, isInlineValue } from "#core/model/topic-placement.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { setTimestamps } from "#core/records/stamp-batch.ts"
import { logLimits } from "../../limits.ts"
import { batchCountOf, type CommitSegmentResult } from "../../format/command.ts"
import { type CommittedRun } from "../../format/effect.ts"
import { declinedIdOf, writeInlineId } from "./inline-id.ts"
import { type CommitInline, type InlineCommitted } from "./format.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"
import { decideRuns, isAheadOfClock, isTooLate, refuseAll, resultOfCommit } from "../segments/segment-rules.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export const commitInline = (context: DecideContext, command: CommitInline): CommitSegmentResult => {
  const { overlay, effects, entries, databaseMs } = context
  const { segmentId, createdAtMs } = command
  const first = overlay.segment(segmentId, entries)
  if (first !== undefined) return resultOfCommit(first)
  const declined = { segmentId: declinedIdOf(segmentId), createdAtMs }
  if (!hasFeature(overlay, "transactions") || overlay.hasSegment(declined.segmentId)) {
    return refuseAll(command, "declined")
  }
  if (isAheadOfClock(context, command)) return refuseAll(command, "clockAhead")
  if (!isTooLate(context, command) && !isAdmitted(context, command)) {
    overlay.decline(declined.segmentId)
    effects.push({ kind: "inline-declined", ...declined })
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
  context.inlineBytes += stored.bytes.length
  context.inlineBatches += batchCountOf(command)
  overlay.addInlineBytes(stored.bytes.length)
  overlay.addSegment(effect)
  effects.push(effect)
  return resultOfCommit(effect)
}

/** A recovery keeps within the limits of an entry itself, and may restore records whose topic is no longer inline. */
const isAdmitted = (context: DecideContext, command: CommitInline): boolean => {
  const { overlay, isRecovery } = context
  if (isRecovery) return true
  if (command.previousId !== undefined && !overlay.hasSegment(command.previousId)) return false
  return (
    hasRoom(context, command) &&
    command.runs.every(({ topicId }) => isInlineValue(overlay.topicConfig(topicId, INLINE_CONFIG)))
  )
}

const hasRoom = (context: DecideContext, command: CommitInline): boolean => {
  const { overlay, inlineBytes, inlineBatches, nowMs } = context
  return (
    inlineBytes + command.bytes.length <= logLimits.inlineBytesPerEntry &&
    inlineBatches + batchCountOf(command) <= logLimits.inlineBatchesPerEntry &&
    overlay.unwrittenBytes + command.bytes.length <= logLimits.unpackedRecordBytesMax &&
    overlay.countCommitsSince(nowMs - logLimits.inlineCommitsSpanMs) < logLimits.inlineCommitsMax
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
