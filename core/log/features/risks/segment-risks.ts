/**
 * Tracks the committed segments that have no quorum [pure].
 *
 *     commit-segment with `atRiskIn` ──▶ at risk ── confirm-copies ──▶ durable
 *                                           └────── abandon-region ──▶ abandoned
 *
 * A segment is "at risk" if it was committed when only its writer's region had it, and the log has not recorded its
 * quorum yet. A segment is "abandoned" if an operator has given it up. Its runs stay in the index, and are read as gaps.
 */
import { flag, list, number, numberOrNone, record, text, uuid, type ValueOf } from "#core/log/format/field.ts"
import { ADDRESS_FIELDS } from "#core/log/format/run-ref.ts"
import { type RewritePlan, spansOf } from "../rewrites/format.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type OffsetRange, PARTITION_FIELDS, partitionKeyOf, type PartitionRange } from "#core/log/format/partition.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

export const segmentAtRiskField = record({
  ...ADDRESS_FIELDS,
  segmentBytes: number("segment bytes"),
  ackedBuckets: list("acked buckets", 1, text("acked bucket")),
  /** The only region that is known to have the segment. */
  region: text("segment's region")
})
export type SegmentAtRisk = ValueOf<typeof segmentAtRiskField>

/**
 * Spans the runs of a partition that left memory while they were at risk in one region. The topic id zero stands for
 * runs that left it below format level 6, which may be in any index page.
 */
export const pagedRisk = record({
  ...PARTITION_FIELDS,
  baseOffset: number("first offset at risk"),
  nextOffset: number("end of the offsets at risk"),
  region: text("region of the offsets at risk"),
  /** The latest creation time of their segments. The risk ends when the region has no segment at risk that is as old. */
  newestMs: number("time of the newest segment at risk")
})
export type PagedRisk = ValueOf<typeof pagedRisk>

/** Follows the `segment-committed` effect of its segment. */
export const putAtRiskField = record({ segment: segmentAtRiskField })
export type PutAtRisk = Tagged<"segment-at-risk", typeof putAtRiskField>

/** The offsets [baseOffset, nextOffset) of a partition, of which the first and the last are lost. */
const lostRange = record({
  partition: number("lost partition"),
  baseOffset: number("first lost offset"),
  nextOffset: number("end of the lost offsets"),
  /** The number of lost offsets. The other offsets of the range are transaction markers (but see `isJoined`). */
  offsetCount: number("number of lost offsets")
})
export type LostRange = ValueOf<typeof lostRange>

const lostOffsets = record({
  topicId: uuid("topic id"),
  /** The topic's name at the time of the loss. */
  name: text("topic name"),
  /** The ranges in order of partition and offset. */
  ranges: list("lost ranges", 4, lostRange)
})
export type LostOffsets = ValueOf<typeof lostOffsets>

export const segmentIdsField = list("segment ids", 16, uuid("segment id"))

/** The region of the gaps that `meridian metadata recover` records. */
export const NO_REGION = ""

/** What one run of `meridian region abandon`, or one step of a recovery of 0.4.0, has given up. */
export const abandonmentField = record({
  region: text("abandoned region"),
  abandonedAtMs: number("time of an abandonment"),
  /** The segments that were at risk in the region and, from format level 6, single segments of its local set. */
  segmentIds: segmentIdsField,
  /** The segments of the region's local set that were created up to this time, or -1 for none. */
  localThroughMs: numberOrNone("time of the last abandoned segment"),
  /** True if the ranges may span intact records, for example because there were too many to record them singly. */
  isJoined: flag("joined ranges"),
  /** The offsets are recorded because the index forgets them when it is rewritten. */
  topics: list("topics with lost offsets", 18, lostOffsets)
})
export type Abandonment = ValueOf<typeof abandonmentField>

/** A partition of the log state, as far as this file needs it. */
interface Partition {
  readonly topic: { readonly topicId: Uuid }
  readonly partition: number
}

const keyOf = ({ topic, partition }: Partition): string => partitionKeyOf({ topicId: topic.topicId, partition })

export const overlaps = (left: OffsetRange, right: OffsetRange): boolean =>
  Math.max(left.baseOffset, right.baseOffset) < Math.min(left.nextOffset, right.nextOffset)

/** Everything that operators have given up. The object is replaced, never modified. */
export class Abandoned {
  /** The abandonments, oldest first. */
  readonly all: ReadonlyArray<Abandonment>
  readonly #segmentIds = new Set<Uuid>()
  /** For each local set, the creation time up to which its segments are abandoned. */
  readonly #throughMs = new Map<string, number>()
  /** The ranges of each partition with lost offsets, and the ranges among them that may span intact records. */
  readonly #ranges = new Map<string, Array<LostRange>>()
  readonly #joined = new Set<LostRange>()

  constructor(all: ReadonlyArray<Abandonment>) {
    this.all = all
    for (const { region, segmentIds, localThroughMs, topics, isJoined } of all) {
      for (const segmentId of segmentIds) this.#segmentIds.add(segmentId)
      const set = localSetOf(region)
      this.#throughMs.set(set, Math.max(localThroughMs, this.#throughMs.get(set) ?? -1))
      for (const { topicId, ranges } of topics) {
        for (const range of ranges) {
          const key = partitionKeyOf({ topicId, partition: range.partition })
          this.#ranges.getOrInsert(key, []).push(range)
          if (isJoined) this.#joined.add(range)
        }
      }
    }
  }

  /** Returns whether the segment's runs are gaps. No bucket is read for them, even if one has the segment again. */
  has({ segmentId, bucketSet, createdAtMs }: SegmentAddress): boolean {
    if (this.all.length === 0) return false
    return this.#segmentIds.has(segmentId) || createdAtMs <= this.throughMsOf(bucketSet)
  }

  /** Returns the creation time up to which all segments of the set are abandoned, or -1. */
  throughMsOf(bucketSet: string): number {
    return this.#throughMs.get(bucketSet) ?? -1
  }

  /** Returns whether the partition has lost offsets. It stays true after their runs have been rewritten. */
  affects(partition: Partition): boolean {
    return this.all.length > 0 && this.#ranges.has(keyOf(partition))
  }

  /** Returns a recorded range without intact records that contains the offset. */
  gapAt(partition: Partition, offset: number): LostRange | undefined {
    const ranges = this.#ranges.get(keyOf(partition))
    return ranges?.find((range) => range.baseOffset <= offset && offset < range.nextOffset && !this.#joined.has(range))
  }

  /** Returns the first offset, from this one on, that is in no gap. */
  skipGaps(partition: Partition, fromOffset: number): number {
    let offset = fromOffset
    for (let gap; (gap = this.gapAt(partition, offset)) !== undefined;) offset = gap.nextOffset
    return offset
  }

  /** Returns the offset after the last one below `endOffset` that is certainly not lost. */
  intactEndOf({ topic: { topicId }, partition }: Partition, endOffset: number): number {
    for (let nextOffset = endOffset; ;) {
      const lost = this.lastRangeIn({ topicId, partition, baseOffset: nextOffset - 1, nextOffset })
      if (lost === undefined) return nextOffset
      nextOffset = lost.baseOffset
    }
  }

  /** Returns the parts of the recorded ranges that lie within these offsets. */
  rangesIn(partition: Partition, within: OffsetRange): ReadonlyArray<OffsetRange> {
    return (this.#ranges.get(keyOf(partition)) ?? [])
      .filter((range) => overlaps(range, within))
      .map(({ baseOffset, nextOffset }) => ({
        baseOffset: Math.max(baseOffset, within.baseOffset),
        nextOffset: Math.min(nextOffset, within.nextOffset)
      }))
  }

  /** Returns the last recorded range that overlaps these offsets. If there is none, none of them is lost. */
  lastRangeIn(offsets: PartitionRange): LostRange | undefined {
    return this.#ranges.get(partitionKeyOf(offsets))?.findLast((range) => overlaps(range, offsets))
  }
}

export const NOTHING_ABANDONED = new Abandoned([])

/** Returns the number of items that the log state holds for an abandonment. */
export const itemsOfAbandonment = ({ segmentIds, topics }: Abandonment): number =>
  topics.reduce((items, { ranges }) => items + ranges.length, 1 + segmentIds.length)

/** Returns whether the plan rewrites any of the listed offsets. */
export const coversLostOffsets = (plan: RewritePlan, { topics }: Pick<Abandonment, "topics">): boolean =>
  topics.some(({ topicId, ranges }) =>
    ranges.some(({ partition, baseOffset, nextOffset }) => {
      const span = spansOf(plan).get(partitionKeyOf({ topicId, partition }))
      return span !== undefined && span.baseOffset < nextOffset && baseOffset < span.nextOffset
    })
  )

export interface RisksView {
  /** The committed segments that are not known to have a quorum, by id, in commit order. */
  readonly atRisk: ReadonlyMap<Uuid, SegmentAtRisk>
  /** The offsets at risk that are in index pages, with at most one range for each partition and region. */
  readonly pagedRisks: ReadonlyArray<PagedRisk>
  readonly abandoned: Abandoned
}

export interface RisksState extends RisksView {
  readonly atRisk: Map<Uuid, SegmentAtRisk>
  pagedRisks: ReadonlyArray<PagedRisk>
  abandoned: Abandoned
}

/** What would be lost with a region, apart from the topics that are pinned to it. */
export interface RegionRisk {
  readonly region: string
  readonly segments: number
  readonly bytes: number
  /** The age of the oldest segment. */
  readonly oldestAgeMs: number
}

/** Returns the regions that have segments at risk, sorted by name. `nowMs` is the log's time. */
export const risksByRegion = (
  { atRisk }: { readonly atRisk: ReadonlyMap<Uuid, SegmentAtRisk> },
  nowMs: number
): ReadonlyArray<RegionRisk> =>
  Array.from(
    Map.groupBy(atRisk.values(), ({ region }) => region),
    ([region, segments]) => ({
      region,
      segments: segments.length,
      bytes: segments.reduce((sum, { segmentBytes }) => sum + segmentBytes, 0),
      oldestAgeMs: segments.reduce((ageMs, { createdAtMs }) => Math.max(ageMs, nowMs - createdAtMs), 0)
    })
  ).sort((left, right) => (left.region < right.region ? -1 : 1))

/** Tracks the changes of one entry (state/base-overlay.ts). */
export class RisksOverlay {
  abandoned: Abandoned
  readonly #atRisk: ReadonlyMap<Uuid, SegmentAtRisk>
  /** Whether a segment is at risk, for the segments whose state the entry has changed. */
  readonly #changed = new Map<Uuid, boolean>()

  constructor({ atRisk, abandoned }: RisksView) {
    this.#atRisk = atRisk
    this.abandoned = abandoned
  }

  isAtRisk(segmentId: Uuid): boolean {
    return this.#changed.get(segmentId) ?? this.#atRisk.has(segmentId)
  }

  add(segmentId: Uuid): void {
    this.#changed.set(segmentId, true)
  }

  /** Ends the segment's risk, and returns whether it was at risk. */
  end(segmentId: Uuid): boolean {
    const wasAtRisk = this.isAtRisk(segmentId)
    this.#changed.set(segmentId, false)
    return wasAtRisk
  }

  abandon(abandonment: Abandonment): void {
    for (const segmentId of abandonment.segmentIds) this.end(segmentId)
    this.abandoned = new Abandoned([...this.abandoned.all, abandonment])
  }
}
