/** The command, result and effect that commit a segment [pure]. Inline commits share most of them. */
import { type CommitInline, type InlineCommitted } from "../inline/format.ts"
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { type SegmentRef } from "#core/log/format/run-ref.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { type RememberedSegments } from "#core/log/state/remembered-segments.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"

export interface CommitSegment extends SegmentAddress {
  readonly kind: "commit-segment"
  /** Set if the segment has no quorum yet, and only this region has it (features/risks). Requires format level 5. */
  readonly atRiskIn?: string
  readonly ackedBuckets: ReadonlyArray<string>
  readonly segmentBytes: number
  /**
   * The boundaries of the segment's cache blocks (limits.blockBytes), as ascending byte offsets. The first offset is
   * the start of the first run, and the last offset is the end of the data. A block contains whole runs.
   */
  readonly blockOffsets: ReadonlyArray<number>
  readonly runs: ReadonlyArray<RunSummary>
}

/** The commands that append batches. Each has an id, by which the sequencer recognizes a resent command. */
export type CommitBatches = CommitSegment | CommitInline

export const isCommitBatches = (command: { readonly kind: string }): command is CommitBatches =>
  command.kind === "commit-segment" || command.kind === "commit-inline"

export const batchCountOf = ({ runs }: Pick<CommitBatches, "runs">): number =>
  runs.reduce((count, run) => count + run.batches.length, 0)

export interface BatchCommitResult {
  readonly result: BatchResult
  /** For a duplicate, the offset of the original batch. For any other batch that was not accepted, -1. */
  readonly baseOffset: number
  /** The commit time for LogAppendTime topics, otherwise -1. */
  readonly appendTimeMs: number
}

/** The result of each batch, in the order of the command's runs and batches. */
export interface CommitSegmentResult {
  readonly runs: ReadonlyArray<ReadonlyArray<BatchCommitResult>>
}

/** Returns whether the sequencer has refused a whole commit, so that the producers must resend its batches. */
export const isRefusedWhole = ({ runs }: CommitSegmentResult): boolean => {
  const result = runs[0]?.[0]?.result
  return result === "tooLate" || result === "clockAhead"
}

export interface SegmentCommitted extends Omit<CommitSegment, "kind" | "runs" | "atRiskIn"> {
  readonly kind: "segment-committed"
  /** The timestamp for LogAppendTime batches. */
  readonly appendTimeMs: number
  readonly runs: ReadonlyArray<CommittedRun>
}

/** The effects from which the result of a `CommitBatches` command is derived. */
export type CommitEffect = SegmentCommitted | InlineCommitted

/** Returns the reference to the segment that the entry at `seq` commits. */
export const segmentRefOf = (effect: SegmentCommitted, seq: number): SegmentRef => ({
  segmentId: effect.segmentId,
  seq,
  createdAtMs: effect.createdAtMs,
  bucketSet: effect.bucketSet,
  ackedBuckets: effect.ackedBuckets,
  segmentBytes: effect.segmentBytes,
  blockOffsets: effect.blockOffsets,
  appendTimeMs: effect.appendTimeMs
})

/** The commits of the entries that an overlay represents. */
export class CommitsOverlay {
  readonly committed = new Map<Uuid, CommitEffect>()
  /** The ids under which inline commits were declined. */
  readonly declined = new Set<Uuid>()
  readonly #remembered: RememberedSegments

  constructor(remembered: RememberedSegments) {
    this.#remembered = remembered
  }

  /** Returns whether this entry or an earlier one has used the id. */
  has(segmentId: Uuid): boolean {
    return this.committed.has(segmentId) || this.declined.has(segmentId) || this.#remembered.has(segmentId)
  }

  add(effect: CommitEffect): void {
    this.committed.set(effect.segmentId, effect)
  }

  /** Returns whether a segment of this time stays committable when these commits displace the oldest remembered ids. */
  staysCommittable(createdAtMs: number): boolean {
    return createdAtMs > this.#remembered.forgottenMsAfter(this.committed.size + this.declined.size)
  }

  /** Returns the number of remembered commits that were created in or after the second of this time, or more. */
  countSince(timeMs: number): number {
    return this.committed.size + this.#remembered.countSince(timeMs)
  }
}
