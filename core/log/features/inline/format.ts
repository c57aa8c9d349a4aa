/**
 * Inline runs [pure]: small runs whose bytes are stored in the log entry that commits them, so that they need no PUT
 * before the commit and no GET before a read. Transaction markers are written in this way, and so are the small batches
 * of the producers that inline-mode.ts allows. Requires format level 5.
 *
 * A few seconds later, the sequencer's agent writes the inline runs of many entries to one ordinary segment, which is
 * called a "pack". The `runs-packed` effect then points the runs at the pack, and agents release the bytes.
 *
 * If no quorum of buckets accepts a pack, the index flush must not wait for it, because all producers would eventually
 * stop. The pack is then "deferred": the runs are pointed at it as usual, but the log state holds its bytes until the
 * `pack-written` effect.
 *
 * Invariant: a run is packed before it moves to an index page. Index pages, segment lists, rewrites and garbage
 * collection therefore never see an inline run.
 */
import { blockOffsetsField } from "#core/log/format/batch-bytes.ts"
import { byteArray, list, number, record, text, topic, type ValueOf } from "#core/log/format/field.ts"
import { ADDRESS_FIELDS } from "#core/log/format/run-ref.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type InlineIdentity } from "./inline-id.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

export { isPackId, packIdOf } from "#core/segment/segment-id.ts"

/**
 * Commits producers' batches without a segment. The command has an id like a segment, and the same kind of result. If
 * every batch is `declined`, the command has appended nothing and never will.
 */
export interface CommitInline extends InlineIdentity {
  readonly kind: "commit-inline"
  /** The sender's previous inline commit, if the sender does not know its result yet. */
  readonly previousId: Uuid | undefined
  /** The runs cover these bytes, which must not be a pooled buffer. */
  readonly bytes: Buffer
  readonly runs: ReadonlyArray<RunSummary>
}

/** Commits transaction markers, whose bytes are in the entry itself. */
export interface RunsInlined {
  readonly kind: "runs-inlined"
  readonly appendTimeMs: number
  /** The byte offsets of the runs refer to these bytes. */
  readonly bytes: Uint8Array
  readonly runs: ReadonlyArray<CommittedRun>
}

/** The runs list all batches of the command, but `bytes` has only the accepted ones, so it may be empty. */
export interface InlineCommitted extends InlineIdentity, Omit<RunsInlined, "kind"> {
  readonly kind: "inline-committed"
}

/** Records that a commit was declined. The id comes from `declinedIdOf`. */
export interface InlineDeclined extends InlineIdentity {
  readonly kind: "inline-declined"
}

/** The location in a pack of one partition's inline runs. The runs follow each other in offset order. */
const packedPartitionField = record({
  topicId: topic("packed topic"),
  partition: number("packed partition"),
  byteOffset: number("packed partition's byte offset"),
  byteLength: number("packed partition's byte length")
})

export const ackedBucketsField = list("acked buckets", 1, text("acked bucket"))

/** A segment that holds the inline runs of the entries from `firstSeq` to `throughSeq`. */
export const packField = record({
  firstSeq: number("pack's first seq"),
  throughSeq: number("pack's last seq"),
  ...ADDRESS_FIELDS,
  /** The buckets of its quorum. There are none if the pack is deferred. */
  ackedBuckets: ackedBucketsField,
  segmentBytes: number("segment bytes"),
  /** See CommitSegment.blockOffsets. */
  blockOffsets: blockOffsetsField,
  partitions: list("packed partitions", 4, packedPartitionField)
})
export type Pack = ValueOf<typeof packField>

export const runsPackedField = record({ pack: packField })
export type RunsPacked = Tagged<"runs-packed", typeof runsPackedField>

export const DEFERRED_PACK_FIELDS = { ...ADDRESS_FIELDS, bytes: byteArray("deferred pack") }
export const deferredPackField = record(DEFERRED_PACK_FIELDS)
export type DeferredPack = ValueOf<typeof deferredPackField>
