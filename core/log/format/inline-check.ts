/** Validates the parts of an inline commit that a segment's commit lacks [pure]. It is part of command-check.ts. */
import { assert, assertCount } from "#core/model/assert.ts"
import { isUuid } from "#core/model/uuid.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { logLimits } from "../limits.ts"
import { batchCountOf, type RunSummary } from "./command.ts"
import { inlineIdOf } from "../features/inline/inline-id.ts"
import { type CommitInline } from "../features/inline/format.ts"

export const assertInline = (command: CommitInline): void => {
  const { segmentId, createdAtMs, previousId, bytes, runs } = command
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
