/** A segment or an inline commit that the log lacks, with the command that its agent would have sent [pure]. */
import { type CommitBatches } from "#core/log/features/segments/format.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { checkProducerFields } from "#core/records/validate-batch.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"

export interface FoundCommit {
  readonly command: CommitBatches
  /** The bytes to which the runs' offsets refer. */
  readonly bytes: Buffer
  /** The segment's set, or that of the inline commit's pack. */
  readonly bucketSet: string
}

export const batchesOf = (bytes: Buffer, run: RunSummary): ReadonlyArray<SegmentBatch> => {
  const { topicId, partition, timestampType, byteOffset, byteLength } = run
  return batchHeader
    .splitBatches(bytes.subarray(byteOffset, byteOffset + byteLength))
    .map((batch, index) => ({ topicId, partition, timestampType, batch, summary: run.batches[index]! }))
}

/** An agent accepts no other batch from a producer. Only the segments of mirrors up to 0.4.0 have others. */
export const isProduced = ({ batch }: SegmentBatch): boolean =>
  batchHeader.baseOffset(batch, 0) === 0 &&
  batchHeader.recordCount(batch, 0) === batchHeader.offsetCount(batch, 0) &&
  !batchHeader.isControl(batch, 0) &&
  checkProducerFields(batch, 0) === undefined

/** The log has forgotten all transactional ids, so it refuses such a batch whatever the other fields are. */
const IN_TRANSACTION = { kind: "records", seenSeq: 0, addsPartition: false } as const

export const withTransactions = (bytes: Buffer, run: RunSummary): RunSummary => ({
  ...run,
  batches: batchesOf(bytes, run).map(({ batch, summary }) =>
    summary.producerId >= 0 && batchHeader.isTransactional(batch, 0)
      ? { ...summary, transaction: IN_TRANSACTION }
      : summary
  )
})
