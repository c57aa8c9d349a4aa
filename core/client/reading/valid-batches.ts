/**
 * Extracts the complete and valid batches from a fetch response [pure]. Format 2 batches are kept unchanged. Older
 * messages are converted, without changing offsets, timestamps or the codec.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { type Job } from "#core/model/job.ts"
import { recordLimits } from "#core/records/limits.ts"
import { convertOldMessages } from "#core/records/old-messages.ts"
import { RecordError } from "#core/records/record-error.ts"
import { type OrProblem } from "#core/model/problem.ts"

export interface ValidBatches {
  /** The concatenated batches. */
  readonly batches: Buffer
  readonly nextOffset: number
  /** The leader epoch of the last batch, or -1 if it is unknown. */
  readonly leaderEpoch: number
  /** Why the rest of the response, after `batches`, was rejected. */
  readonly problem?: string
}

/**
 * Extracts the valid batches. If the last batch of the response is truncated, it is left out, and so are the
 * batches beyond the limit on conversion. `fromOffset` is the offset that was requested.
 */
export const takeValidBatches = (records: Buffer, fromOffset: number): ValidBatches => {
  const parts: Array<Buffer> = []
  let [at, partAt] = [0, 0]
  let nextOffset = fromOffset
  let leaderEpoch = -1
  let problem: string | undefined
  let convertedBytes = 0
  while (records.length - at > batchHeader.AT_MAGIC && convertedBytes < recordLimits.conversionBytesMax) {
    const isOld = batchHeader.magic(records, at) < batchHeader.MAGIC_V2
    const found = isOld ? converted(records, at) : readBatch(records, at)
    if (found === undefined) break
    if (typeof found === "string") {
      problem = `the batch at offset ${nextOffset} ${found}`
      break
    }
    const { batch, end } = found
    // The checksum does not cover the base offset, so it is checked separately.
    const baseOffset = batchHeader.baseOffset(batch, 0)
    if (at > 0 && baseOffset < nextOffset) {
      problem = `the batch at offset ${nextOffset} has the base offset ${baseOffset}`
      break
    }
    if (isOld) {
      parts.push(records.subarray(partAt, at), batch)
      partAt = end
      convertedBytes += found.uncompressedBytes!
    }
    const batchEnd = batchHeader.nextOffset(batch, 0)
    nextOffset = Math.max(nextOffset, batchEnd)
    leaderEpoch = batchHeader.leaderEpoch(batch, 0)
    at = end
  }
  const rest = records.subarray(partAt, at)
  const batches = parts.length === 0 ? rest : Buffer.concat([...parts, rest])
  const taken = { batches, nextOffset, leaderEpoch }
  return problem === undefined ? taken : { ...taken, problem }
}

/** Returns whether `takeValidBatches` would convert messages, which takes far longer than their size suggests. */
export const hasOldMessages = (records: Buffer): boolean => {
  for (let at = 0; records.length - at > batchHeader.AT_MAGIC;) {
    if (batchHeader.magic(records, at) < batchHeader.MAGIC_V2) return true
    at += Math.max(batchHeader.batchBytes(records, at), batchHeader.BATCH_HEADER_BYTES)
  }
  return false
}

export const validBatchesJob: Job<{ readonly records: Buffer; readonly fromOffset: number }, ValidBatches> = {
  name: "convert messages",
  run: ({ records, fromOffset }) => takeValidBatches(records, fromOffset)
}

interface Found {
  /** It is set for converted messages. */
  readonly uncompressedBytes?: number
  readonly batch: Buffer
  /** The index of the first byte after the batch. */
  readonly end: number
}

/** Returns the batch, undefined if it is truncated, or a message if it is invalid. */
const readBatch = (records: Buffer, at: number): OrProblem<Found | undefined> => {
  if (batchHeader.magic(records, at) !== batchHeader.MAGIC_V2) return "has a newer format than 2"
  if (records.length - at < batchHeader.BATCH_HEADER_BYTES) return undefined
  const length = batchHeader.batchBytes(records, at)
  if (length > records.length - at) return undefined
  const isValid =
    length >= batchHeader.BATCH_HEADER_BYTES && batchHeader.computeCrc(records, at) === batchHeader.crc(records, at)
  return isValid ? { batch: records.subarray(at, at + length), end: at + length } : "is damaged"
}

const converted = (records: Buffer, at: number): OrProblem<Found | undefined> => {
  try {
    return convertOldMessages(records, at)
  } catch (cause) {
    if (cause instanceof RecordError) return `is damaged: ${cause.message}`
    throw cause
  }
}
