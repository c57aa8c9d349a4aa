/**
 * The commands and effects that track committed segments without a quorum [pure types]. They require format level 5.
 *
 *     commit-segment with `atRiskIn` ──▶ at risk ── confirm-copies ──▶ durable
 *                                           └────── abandon-region ──▶ abandoned
 *
 * A segment is "at risk" if it was committed when only its writer's region had it, and the log has not recorded its
 * quorum yet. A segment is "abandoned" if an operator has given it up. Its runs stay in the index, and are read as gaps.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"

export interface SegmentAtRisk extends SegmentAddress {
  readonly segmentBytes: number
  readonly ackedBuckets: ReadonlyArray<string>
  /** The only region that is known to have the segment. */
  readonly region: string
}

/**
 * Spans the runs of a partition that left memory while they were at risk in one region. The topic id zero stands for
 * runs that left it below format level 6, which may be in any index page.
 */
export interface PagedRisk extends PartitionRange {
  readonly region: string
  /** The latest creation time of their segments. The risk ends when the region has no segment at risk that is as old. */
  readonly newestMs: number
}

/** Follows the `segment-committed` effect of its segment. */
export interface PutAtRisk {
  readonly kind: "segment-at-risk"
  readonly segment: SegmentAtRisk
}

/**
 * Reports that these segments have reached a quorum. Segments that are not at risk are ignored, so the command is safe
 * to repeat. The sequencer lets it wait for an entry that other commands cause (command-queue.ts).
 */
export interface ConfirmCopies {
  readonly kind: "confirm-copies"
  readonly segmentIds: ReadonlyArray<Uuid>
}

export interface CopiesConfirmed {
  readonly kind: "copies-confirmed"
  readonly segmentIds: ReadonlyArray<Uuid>
}

/** The offsets [baseOffset, nextOffset) of a partition, of which the first and the last are lost. */
export interface LostRange {
  readonly partition: number
  readonly baseOffset: number
  readonly nextOffset: number
  /** The number of lost offsets. The other offsets of the range are transaction markers (but see `isJoined`). */
  readonly offsetCount: number
}

export interface LostOffsets {
  readonly topicId: Uuid
  /** The topic's name at the time of the loss. */
  readonly name: string
  /** The ranges in order of partition and offset. */
  readonly ranges: ReadonlyArray<LostRange>
}

/** What one run of `meridian region abandon` has given up. */
export interface Abandonment {
  readonly region: string
  readonly abandonedAtMs: number
  /** The segments that were at risk in the region and, from format level 6, single segments of its local set. */
  readonly segmentIds: ReadonlyArray<Uuid>
  /** The segments of the region's local set that were created up to this time, or -1 for none. */
  readonly localThroughMs: number
  /** The offsets are recorded because the index forgets them when it is rewritten. */
  readonly topics: ReadonlyArray<LostOffsets>
  /** True if there were too many ranges to record. Each partition then has one range, which may span intact records. */
  readonly isJoined: boolean
}

export interface AbandonRegion {
  readonly kind: "abandon-region"
  /** The seq of the log state from which the lost offsets were listed, and the number of abandonments in that state. */
  readonly seenSeq: number
  readonly seenCount: number
  /** The number of ids at the end of `segmentIds` that belong to the local set. It is absent if there are none. */
  readonly localIdCount?: number
  readonly abandonment: Abandonment
}

export interface AbandonRegionResult {
  /**
   * `changed` means that the list of lost offsets may be outdated, or that an earlier delivery of the command has taken
   * effect. `full` means that the log state has no room for the list.
   */
  readonly result: "abandoned" | "changed" | "full"
}

export interface RegionAbandoned {
  readonly kind: "region-abandoned"
  readonly abandonment: Abandonment
}

export type RiskEffect = PutAtRisk | CopiesConfirmed | RegionAbandoned
