/** The runs of a segment and their batches, as a commit describes them to the sequencer [pure types]. */
import { type Uuid } from "#core/model/uuid.ts"

/** The header fields of one record batch in a run. */
export interface BatchSummary {
  /** The number of offsets that the batch occupies: lastOffsetDelta + 1. Mirrored batches differ (see CopiedRun). */
  readonly offsetCount: number
  readonly maxTimestampMs: number
  /**
   * The producer id, or -1 for a producer that is not idempotent. In that case the epoch and the sequence are also -1.
   */
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  /** Identifies the principal of an idempotent producer (core/security/rules/producer-owner.ts). Requires format level 3. */
  readonly owner?: number
  /** Set for the records and the markers of a transaction. A marker has no sequence. Requires format level 5. */
  readonly transaction?: TransactionRole
}

export type TransactionOutcome = "committed" | "aborted"

export interface Dated {
  /**
   * The seq up to which the request is known to be current (core/agent/late-requests). If the producer's last
   * transaction ended later, the request may belong to that transaction, so it must not affect the next one.
   */
  readonly seenSeq: number
}

/** The part that a batch plays in a transaction. */
export type TransactionRole =
  /** In protocol 2, a batch adds its partition to the transaction. In protocol 1, the partition must be added first. */
  | (Dated & { readonly kind: "records"; readonly addsPartition: boolean })
  | { readonly kind: "marker"; readonly outcome: TransactionOutcome }

/** All batches of one partition in one segment. They form one byte range. */
export interface RunSummary {
  readonly topicId: Uuid
  readonly partition: number
  /** The start of the run within the segment. */
  readonly byteOffset: number
  readonly byteLength: number
  /** The CRC-32C of the run's stored bytes. */
  readonly crc: number
  /** With `append` (LogAppendTime), the batches are stamped with the commit time when they are read. */
  readonly timestampType: "create" | "append"
  readonly batches: ReadonlyArray<BatchSummary>
  /** Set only for a run that a mirror copied. */
  readonly copied?: CopiedRun
  /** Set only for a run of late records. The run is accepted if, and only if, this step of their carry-over is. */
  readonly carried?: CarriedRun
}

/** One step of a carry-over, which handles a range of the source's offsets. */
export interface CarryStep {
  /** The step is refused unless the previous step ended at this source offset. It is 0 for the first step. */
  readonly afterOffset: number
  readonly fromOffset: number
  readonly nextOffset: number
}

export interface CarriedRun extends CarryStep {
  /**
   * The source's batches that their producers may still retry, with offsets from the run's start. Requires format level
   * 6.
   */
  readonly sequences?: ReadonlyArray<ForwardedBatch>
}

/**
 * A run that a mirror copied from another cluster. Its batches already have offsets, possibly with gaps, and the
 * `offsetCount` of each batch includes the gap before it. Producer sequences are not checked, because the source
 * cluster has already checked them.
 */
export interface CopiedRun {
  /**
   * The offset at which the partition must currently end. If the partition ends at another offset, either records are
   * missing before this run, or this run has already been committed.
   */
  readonly expectedOffset: number
  /** The transaction steps, in offset order. */
  readonly transactions: ReadonlyArray<TransactionStep>
  /** The batches of idempotent producers, in order for each producer. It is never empty, and requires format level 5. */
  readonly forwarded?: ReadonlyArray<ForwardedBatch>
}

/**
 * Consecutive sequences of a producer, which a mirror has copied from its source. The owner is `SOURCE_OWNER` if the
 * source has them under the producer's own id, which requires format level 6. Otherwise it is absent.
 */
export interface ForwardedBatch extends Pick<
  BatchSummary,
  "producerId" | "producerEpoch" | "baseSequence" | "offsetCount" | "owner"
> {
  readonly baseOffset: number
  /** The source's append time for LogAppendTime topics, otherwise -1. */
  readonly appendTimeMs: number
}

/** Either the first record of a transaction in the partition, or its commit or abort marker. */
export interface TransactionStep {
  readonly kind: "begun" | "committed" | "aborted"
  readonly producerId: number
  readonly offset: number
}
