/**
 * Finds out which segments exist by listing the buckets. It keeps the ids of one time range in memory, at 16 bytes
 * each.
 */
import { Effect } from "effect"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"
import { recoveryLimits } from "./limits.ts"
import { listSegments, type StoredSegment } from "./unknown-segments.ts"

/**
 * Returns whether the segment is in no bucket. The result is false for a segment outside the time range that is being
 * checked. It is also false if the segment's set is not in the topology, or if no bucket of the set's `movesTo` is
 * available.
 */
export type IsGone = (address: SegmentAddress) => boolean

/**
 * Calls `check` for consecutive time ranges, which together cover the time from `sinceMs` on. `buckets` are the
 * available buckets. Returns the merged and compacted segments, newest first.
 */
export const scanStoredSegments = Effect.fnUntraced(function* <E>(
  {
    sets,
    buckets,
    sinceMs
  }: { readonly sinceMs: number; readonly sets: Iterable<TopologyBucketSet>; readonly buckets: ReadonlyArray<Bucket> },
  check: (isGone: IsGone) => Effect.Effect<void, E>
): Effect.fn.Return<ReadonlyArray<SegmentAddress>, E | ObjectStoreError> {
  const membersBySet = new Map<string, ReadonlyArray<Bucket>>()
  const judged = new Set<string>()
  for (const set of sets) {
    const members = buckets.filter(({ name }) => allBucketsOf(set).includes(name))
    membersBySet.set(set.name, members)
    if (members.some(({ name }) => set.moves?.to.includes(name) ?? true)) judged.add(set.name)
  }
  const outputs: Array<SegmentAddress> = []
  let numbers: Array<number> = []
  let fromMs = sinceMs
  let lastMs = -Infinity
  const checkBefore = (beforeMs: number): Effect.Effect<void, E> => {
    const sorted = Float64Array.from(numbers).sort()
    const startMs = fromMs
    numbers = []
    fromMs = beforeMs
    return check(
      ({ segmentId, bucketSet, createdAtMs }) =>
        startMs <= createdAtMs &&
        createdAtMs < beforeMs &&
        judged.has(bucketSet) &&
        !includes(sorted, numberOf(segmentId))
    )
  }
  const take = Effect.fnUntraced(function* (segments: ReadonlyArray<StoredSegment>) {
    for (const { address, copies } of segments) {
      const { segmentId, bucketSet, createdAtMs } = address
      if (!copies.some(({ bucket }) => membersBySet.get(bucketSet)?.includes(bucket) === true)) continue
      if (numbers.length >= recoveryLimits.recoverySegmentIdsAtOnce && createdAtMs > lastMs)
        yield* checkBefore(createdAtMs)
      numbers.push(numberOf(segmentId))
      lastMs = createdAtMs
      if (isOutputId(segmentId)) outputs.push(address)
    }
  })
  yield* listSegments([...new Set([...membersBySet.values()].flat())], { fromMs: sinceMs, untilMs: Infinity }, take)
  yield* checkBefore(Infinity)
  return outputs.reverse()
})

/**
 * Returns 48 random bits of the id. With 10 million segments, one in 28 million deleted segments is mistaken for an
 * existing one.
 */
const numberOf = (segmentId: Uuid): number => Number.parseInt(segmentId.slice(-12), 16)

const includes = (ascending: Float64Array, value: number): boolean => {
  let low = 0
  for (let high = ascending.length; low < high;) {
    const middle = (low + high) >>> 1
    if (ascending[middle]! < value) low = middle + 1
    else high = middle
  }
  return ascending[low] === value
}
