/** Determines the buckets from which a segment can be copied [pure]. */
import { type Bucket } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { type ReadPlace, distanceOf } from "../quorum/bucket-distance.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"

export interface CopyPlace extends ReadPlace {
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
}

/**
 * Returns the other buckets that may have the segment, nearest first. These are the buckets of its set, or all buckets
 * if the set is unknown.
 */
export const sourcesOf = (address: SegmentAddress, target: string, place: CopyPlace): ReadonlyArray<Bucket> => {
  const set = place.bucketSets.get(address.bucketSet)
  return place.buckets
    .filter(({ name }) => name !== target && (set === undefined || allBucketsOf(set).includes(name)))
    .toSorted((left, right) => distanceOf(place, left) - distanceOf(place, right))
}
