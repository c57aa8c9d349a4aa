/**
 * Port: segments stored in a set of buckets. It is implemented in replication/quorum.
 *
 * Callers do not deal with individual buckets. They write a segment and learn where it is durable. They read from the
 * nearest bucket whose bytes pass the caller's own check.
 */
import { Context, type Effect, Schema } from "effect"
import { type ObjectBody } from "./object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"

export type RelayedPutOutcome =
  | { readonly kind: "stored" }
  /** No PUT was attempted. */
  | { readonly kind: "refused"; readonly why: string }
  /** The bucket has not acknowledged the segment, but may have stored it. */
  | { readonly kind: "failed"; readonly why: string }

export interface WriteOptions {
  /** A copy whose first attempt is made by another agent. If that attempt fails, the writer writes the copy itself. */
  readonly relayed?: { readonly bucket: string; readonly put: Effect.Effect<RelayedPutOutcome> }
  readonly observer?: WriteObserver
  /** If true, an earlier write of the same bytes has an unknown outcome, so a bucket may have the segment already. */
  readonly mayExist?: boolean
}

/** Lets a commit path (core/produce/commit-path.ts) act before a write has its quorum. */
export interface WriteObserver {
  /** Called after each acknowledgement that does not complete the quorum. */
  readonly onProgress: (progress: WriteProgress) => void
  /** Returns whether the unfinished copies are still needed, although a quorum has become impossible. */
  readonly continuesWithoutQuorum?: (progress: WriteProgress) => boolean
}

export type CopyStatus = "waiting" | "running" | "acknowledged" | "failed" | "skipped"

export interface CopyProgress {
  readonly bucket: { readonly name: string; readonly region: string }
  readonly domain: string
  readonly status: CopyStatus
}

/** A live view of a write, which follows its later changes. */
export interface WriteProgress {
  /** The writer's region. */
  readonly region: string
  /** The number of failure domains in a quorum. */
  readonly needed: number
  readonly copies: ReadonlyArray<CopyProgress>
  /** Declares that the caller stops waiting. Returns false if the write has ended, or if too many writes are detached. */
  readonly tryDetach: () => boolean
  /** Reports all copies without an acknowledgement to repair, which a failed write does not do itself. */
  readonly reportMissing: () => void
}

type Copies = Pick<WriteProgress, "copies">

export const domainsOf = ({ copies }: Copies, ...statuses: ReadonlyArray<CopyStatus>): Set<string> =>
  new Set(copies.filter(({ status }) => statuses.includes(status)).map(({ domain }) => domain))

export const ackedBucketsOf = ({ copies }: Copies): ReadonlyArray<string> =>
  copies.filter(({ status }) => status === "acknowledged").map(({ bucket }) => bucket.name)

export interface SegmentWritten {
  /** The names of the buckets that had acknowledged the whole segment when the write returned. */
  readonly ackedBuckets: ReadonlyArray<string>
}

/**
 * Too few buckets in distinct failure domains acknowledged the segment to form a quorum. Some copies may exist, so the
 * segment id is never reused.
 */
export class QuorumNotReached extends Schema.TaggedError<QuorumNotReached>()("QuorumNotReached", {
  segmentId: Schema.String,
  needed: Schema.Number,
  acked: Schema.Array(Schema.String),
  /** One line for each bucket that failed or did not respond in time. */
  failures: Schema.Array(Schema.String)
}) {
  override get message(): string {
    return `segment ${this.segmentId}: ${this.acked.length} of ${this.needed} needed buckets acknowledged; ${this.failures.join("; ")}`
  }
}

/** No bucket returned bytes that pass the caller's `isValid` check. */
export class SegmentUnreadable extends Schema.TaggedError<SegmentUnreadable>()("SegmentUnreadable", {
  segmentId: Schema.String,
  failures: Schema.Array(Schema.String)
}) {
  override get message(): string {
    return `segment ${this.segmentId} cannot be read: ${this.failures.join("; ")}`
  }
}

/** Checks the bytes of one copy. The bytes are valid only until the check has completed. */
export type SegmentCheck = (bytes: Buffer) => boolean | Effect.Effect<boolean>

export class SegmentStore extends Context.Service<
  SegmentStore,
  {
    /**
     * Writes the segment to all buckets of its set concurrently, and returns once a quorum of them, in distinct failure
     * domains, has it. The other PUTs continue in the background, and a PUT that fails is recorded as a missing copy.
     * The chunks must never be modified. If they are pooled (core/model/memory/buffer-pool.ts), the caller holds its
     * reference until the effect has completed, and each PUT holds its own.
     */
    readonly write: (
      address: SegmentAddress,
      chunks: ObjectBody,
      options?: WriteOptions
    ) => Effect.Effect<SegmentWritten, QuorumNotReached>
    /**
     * Reads a byte range that passes `isValid`, trying the nearest bucket first. If a bucket lacks the object, fails,
     * or returns corrupt bytes, the problem is reported and the next bucket is tried. The caller must release the
     * returned buffer (core/model/memory/buffer-pool.ts).
     */
    readonly read: (
      address: SegmentAddress & { readonly ackedBuckets: ReadonlyArray<string> },
      range: { readonly offset: number; readonly length: number },
      isValid: SegmentCheck
    ) => Effect.Effect<Buffer, SegmentUnreadable>
  }
>()("meridian/core/ports/SegmentStore") {}
