/** References to stored records, as used by the log state, index pages and joins [pure]. */
import { type Uuid } from "#core/model/uuid.ts"
import { number, text, uuid } from "./field.ts"

/**
 * A committed segment. The runs that one entry committed share this object. Compare segments by id, because a pack
 * (features/inline) holds the runs of many entries, and has one such object for each of them.
 */
export interface SegmentRef {
  readonly segmentId: Uuid
  /** The seq of the entry that committed the segment. */
  readonly seq: number
  readonly createdAtMs: number
  readonly bucketSet: string
  readonly ackedBuckets: ReadonlyArray<string>
  readonly segmentBytes: number
  /** See CommitSegment.blockOffsets. */
  readonly blockOffsets: ReadonlyArray<number>
  readonly appendTimeMs: number
  /**
   * Set if the runs are inline and not packed yet (features/inline). No bucket has such a segment, and its address is
   * meaningless. The bytes must not be modified.
   */
  readonly inlineBytes?: Uint8Array
}

/** The location of one partition's records in the offset range [baseOffset, nextOffset). */
export interface RunRef {
  readonly segment: SegmentRef
  readonly byteOffset: number
  readonly byteLength: number
  readonly crc: number
  readonly baseOffset: number
  readonly nextOffset: number
  /** The largest timestamp of the accepted batches, or the append time if `timestampType` is `append`. */
  readonly maxTimestampMs: number
  readonly timestampType: "create" | "append"
  /**
   * The indexes of the batches that were not accepted. They have no offsets and are not served. This is almost always
   * empty.
   */
  readonly excluded: ReadonlyArray<number>
  /** Set for a mirrored run, whose stored batches already contain their offsets. */
  readonly isCopied?: true
}

export const ADDRESS_FIELDS = {
  segmentId: uuid("segment id"),
  createdAtMs: number("segment's creation time"),
  bucketSet: text("bucket set")
}
