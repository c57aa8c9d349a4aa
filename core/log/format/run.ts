/** What the sequencer has decided about the batches and runs of a commit [pure types]. */
import { type BatchResult } from "./batch-result.ts"
import { type ForwardedBatch, type RunSummary } from "#core/segment/run-summary.ts"

/** The largest sequence number of an idempotent producer. After it, the sequence wraps to 0. */
export const SEQUENCE_MAX = 0x7fffffff

export interface ProducerIdentity {
  readonly producerId: number
  readonly producerEpoch: number
}

/** A batch that is stored in a run, but that the sequencer did not accept. */
export interface ExcludedBatch {
  /** The index of the batch in the run. */
  readonly index: number
  readonly result: Exclude<BatchResult, "accepted">
  /** For a duplicate, the base offset of the original batch. Otherwise -1. */
  readonly baseOffset: number
  /** For a duplicate, the append time of the original batch. Otherwise -1. */
  readonly appendTimeMs: number
}

export interface CommittedRun extends RunSummary {
  /**
   * The offset of the first accepted batch, or -1 if there is none. The other accepted batches follow in order, without
   * gaps.
   */
  readonly baseOffset: number
  /** The batches that were not accepted, in index order. */
  readonly excluded: ReadonlyArray<ExcludedBatch>
  /** The sequences that a carried run adds to their producers. Requires format level 6. */
  readonly carriedSequences?: ReadonlyArray<ForwardedBatch>
}
