/**
 * Validates the batches of a produce request in steps of limited work, on the main thread or as a job [pure].
 *
 * A step never writes to its input, so it can run again after a thread is lost.
 */
import { type Job } from "#core/model/job.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { CODEC_BY_NAME, CODEC_NONE } from "#core/records/codec-id.ts"
import {
  type BatchAccepted,
  type BatchRefused,
  type BatchRules,
  validateProduced
} from "#core/records/validate-batch.ts"
import { produceLimits } from "../limits.ts"

export type Verdict = BatchAccepted | BatchRefused

export interface UncheckedBatch {
  readonly records: Buffer
  readonly rules: BatchRules
}

export const needsRecompression = ({ records, rules: { compressionType } }: UncheckedBatch): boolean =>
  compressionType !== "producer" &&
  records.length >= batchHeader.BATCH_HEADER_BYTES &&
  CODEC_BY_NAME[compressionType] !== batchHeader.codec(records, 0)

/** Returns the work for each uncompressed byte. At gzip's levels 8 and 9, some inputs compress at less than 1 MB/s. */
export const workFactorOf = (batch: UncheckedBatch): number => {
  if (!needsRecompression(batch)) return 1
  const { compressionType, compressionLevel = 0 } = batch.rules
  const isSlow = compressionType === "gzip" && compressionLevel >= 8
  return isSlow ? produceLimits.slowRecompressionWorkFactor : produceLimits.recompressionWorkFactor
}

/** Returns the least work that a batch is expected to need. The batch may be malformed, and may need far more. */
export const expectedWorkOf = (batch: UncheckedBatch): number => {
  const { records, rules } = batch
  if (records.length < batchHeader.BATCH_HEADER_BYTES) return 0
  const areRecordsRead = rules.isHeaderTrusted !== true || rules.isCompacted
  const isDecompressed = areRecordsRead && batchHeader.codec(records, 0) !== CODEC_NONE
  return records.length * Math.max(isDecompressed ? produceLimits.compressedWorkFactor : 1, workFactorOf(batch))
}

/** Returns the work that a verdict has needed. */
export const workOf = (batch: UncheckedBatch, { uncompressedBytes, isRecompressed }: JobVerdict): number =>
  Math.max(expectedWorkOf(batch), uncompressedBytes * (isRecompressed ? workFactorOf(batch) : 1))

/** `recompressedBytes` is the part of the request's limit on recompression that is left. */
export const validateBatch = (batch: UncheckedBatch, recompressedBytes: number): Verdict =>
  validateProduced(batch.records, {
    ...batch.rules,
    recompressedBytesMax: Math.min(recompressedBytes, produceLimits.batchRecompressionWorkMax / workFactorOf(batch))
  })

export interface ValidationInput {
  readonly batches: ReadonlyArray<UncheckedBatch>
  readonly recompressedBytes: number
  readonly workMax: number
}

/** A job cannot return a view of its input, so `batch` is set only if it is a recompressed copy. */
export type JobVerdict = BatchRefused | (Omit<BatchAccepted, "batch"> & { readonly batch: Buffer | undefined })

/** Returns the verdicts of the first batches. The job ends with the batch that reaches `workMax`. */
export const validateBatches: Job<ValidationInput, ReadonlyArray<JobVerdict>> = {
  name: "validate batches",
  run: ({ batches, recompressedBytes, workMax }) => {
    const verdicts: Array<JobVerdict> = []
    let work = 0
    for (const batch of batches) {
      const verdict = validateBatch(batch, recompressedBytes)
      verdicts.push(verdict.ok && !verdict.isRecompressed ? { ...verdict, batch: undefined } : verdict)
      if (verdict.isRecompressed) recompressedBytes -= verdict.uncompressedBytes
      work += workOf(batch, verdict)
      if (work >= workMax) break
    }
    return verdicts
  }
}
