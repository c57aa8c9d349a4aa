/**
 * Extracts from a segment the data that the log needs to commit it [pure], so that a segment whose entry was lost can
 * be committed again.
 */
import { storedTimestampOf } from "#core/model/stored-timestamp.ts"
import { type OrProblem } from "#core/model/problem.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { RecordError } from "#core/records/record-error.ts"
import { blockOffsetsOf } from "./segment-builder.ts"
import { checkSegmentHeader, SegmentFormatError, type SegmentRun, decodeIndex } from "./segment-format.ts"
import { inspectSegment } from "./segment-inspect.ts"
import { type BatchSummary, type RunSummary } from "./run-summary.ts"

export interface SegmentSummary {
  readonly segmentBytes: number
  readonly blockOffsets: ReadonlyArray<number>
  readonly runs: ReadonlyArray<RunSummary>
}

/** Returns the summary, or the first problem of the object. The checksums of the footer and the runs cover every byte. */
export const summarizeSegment = (bytes: Buffer): OrProblem<SegmentSummary> => {
  const runs = readRuns(bytes)
  if (runs === undefined) return inspectSegment(bytes, { records: false }).problems[0]!
  return { segmentBytes: bytes.length, blockOffsets: blockOffsetsOf(runs), runs }
}

/** Returns undefined if the segment is damaged. */
const readRuns = (bytes: Buffer): ReadonlyArray<RunSummary> | undefined => {
  try {
    checkSegmentHeader(bytes)
    const runs = decodeIndex(bytes).runs.map((run) => readRun(bytes, run))
    return runs.every((run) => run !== undefined) ? runs : undefined
  } catch (error) {
    if (error instanceof SegmentFormatError || error instanceof RecordError) return undefined
    throw error
  }
}

const readRun = (segment: Buffer, run: SegmentRun): RunSummary | undefined => {
  const { topicId, partition, byteOffset, byteLength, crc, timestampType } = run
  const bytes = segment.subarray(byteOffset, byteOffset + byteLength)
  if (crc32c(bytes) !== crc) return undefined
  const batches: Array<BatchSummary> = []
  batchHeader.walkBatches(bytes, (at) => void batches.push(summarizeBatch(bytes, at, timestampType)))
  // `slice` drops the spare capacity of the array. A salvage holds many of these summaries.
  return { topicId, partition, byteOffset, byteLength, crc, timestampType, batches: batches.slice() }
}

/** Returns the summary of the stored batch at `at`. */
export const summarizeBatch = (
  bytes: Buffer,
  at: number,
  timestampType: RunSummary["timestampType"]
): BatchSummary => ({
  offsetCount: batchHeader.offsetCount(bytes, at),
  // The produce path summarizes timestamps in the same way.
  maxTimestampMs: timestampType === "append" ? -1 : storedTimestampOf(batchHeader.maxTimestamp(bytes, at)),
  // The produce path accepts any negative id as "no producer", but an entry can store only -1.
  producerId: Math.max(batchHeader.producerId(bytes, at), -1),
  producerEpoch: batchHeader.producerEpoch(bytes, at),
  baseSequence: batchHeader.baseSequence(bytes, at)
})
