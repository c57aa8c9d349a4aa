/**
 * Determines which buckets should hold a segment, given its set and its age [pure]. Readers, repair and scrub all use
 * this rule.
 *
 * A set's segments either stay in its buckets, or are moved to other buckets by tiering (docs/internals/decisions/0018). With
 * tiering, the set's own buckets should hold the young segments, and the targets should hold the old ones. For a while
 * both may have a segment, so readers try all of these buckets, in an order that follows from this rule. A bucket that
 * is leaving the set (regions/bucket-members.ts) is not required to hold any segments.
 *
 * This rule never causes a deletion. A deletion requires the recorded progress of tiering.
 */
import { limits } from "#core/model/limits.ts"
import { type BucketSets, type TopologyBucketSet } from "#regions/topology/topology.ts"

type BucketSet = Pick<TopologyBucketSet, "buckets" | "moves" | "leaving">

interface ExpectedBuckets {
  /** The buckets that should have the segment. If one of them lacks it, it must be copied there. */
  readonly should: ReadonlyArray<string>
  /**
   * The buckets that may still have the segment, or may already have it. They can serve as sources, but it is no
   * problem if they lack it.
   */
  readonly may: ReadonlyArray<string>
}

/**
 * The tiering state of a segment in a bucket. `leaving` means that the segment is old enough to move, but may not have
 * reached its target yet. `left` means that the segment has reached the target. `stays` means that the segment belongs
 * in this bucket.
 */
export type Stay = "stays" | "leaving" | "left"

/** Returns the buckets that receive the set's segments, either directly or through tiering. */
export const membersOf = ({ buckets, moves }: BucketSet): ReadonlyArray<string> => [...buckets, ...(moves?.to ?? [])]

/** Returns all buckets that may hold a segment of the set, starting with those that it is written to. */
export const allBucketsOf = (set: BucketSet): ReadonlyArray<string> => [...membersOf(set), ...(set.leaving ?? [])]

/**
 * Returns the buckets whose response a background task may wait for. An evacuated bucket is omitted, because it may be
 * switched off.
 */
export const withoutEvacuated = <B extends { readonly name: string }>(place: {
  readonly buckets: ReadonlyArray<B>
  readonly bucketSets: BucketSets
}): ReadonlyArray<B> => {
  const evacuated = [...place.bucketSets.values()].flatMap((set) => set.evacuated ?? [])
  return place.buckets.filter(({ name }) => !evacuated.includes(name))
}

/** Returns whether the bucket should hold segments of the set, of any age. */
export const isMemberOf = (set: BucketSet, bucket: string): boolean => membersOf(set).includes(bucket)

/** A caller that writes to or deletes from buckets must pass the log's time as `nowMs`. Readers may use any clock. */
export const bucketsOf = (set: BucketSet, createdAtMs: number, nowMs: number): ExpectedBuckets => {
  const { buckets, moves, leaving = [] } = set
  if (moves === undefined) return { should: buckets, may: leaving }
  return isOld(moves, createdAtMs, nowMs)
    ? { should: moves.to, may: [...buckets, ...leaving] }
    : { should: buckets, may: [...moves.to, ...leaving] }
}

/**
 * Returns whether a reader that does not find the segment in the bucket must report a missing copy. For a tiering
 * target, that is only the case once the segment's move is `limits.moveOverdueMs` overdue.
 */
export const isUnexpectedAbsence = (
  set: BucketSet,
  bucket: string,
  segment: { readonly createdAtMs: number; readonly nowMs: number }
): boolean => {
  const { createdAtMs, nowMs } = segment
  if (!bucketsOf(set, createdAtMs, nowMs).should.includes(bucket)) return false
  const { moves } = set
  return moves === undefined || !moves.to.includes(bucket) || nowMs - createdAtMs >= moves.holdMs + limits.moveOverdueMs
}

const isOld = ({ holdMs }: NonNullable<TopologyBucketSet["moves"]>, createdAtMs: number, nowMs: number): boolean =>
  nowMs - createdAtMs >= holdMs
