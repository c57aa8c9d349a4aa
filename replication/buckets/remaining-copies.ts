/**
 * Queries the buckets for remaining copies of the data that only one region had.
 *
 * Invariant: a segment counts as lost only if every bucket of another region that may have it has confirmed that it has
 * no valid copy, and the region's own buckets have either confirmed the same or are all unresponsive.
 */
import { Effect, Result } from "effect"
import { limits } from "#core/model/limits.ts"
import { localSetOf } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type MetadataError, type MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { parseSegmentKey, type SegmentAddress, segmentKey, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { verifyCopy } from "../copies/copy-replacement.ts"
import { allBucketsOf, withoutEvacuated } from "../quorum/expected-buckets.ts"
import { confirmedWithin, within } from "../quorum/timeouts.ts"
import { withRetries } from "#replication/copies/present.ts"
import { repairLimits } from "#replication/copies/limits.ts"
import { bucketLimits } from "./limits.ts"

export interface BucketAccess {
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
  /** Returns whether the bucket currently has this cluster's identity. */
  readonly isOurs: (bucket: Bucket) => Effect.Effect<boolean>
  readonly getTimeoutMs: number
}

export interface RegionContents {
  /** The region's buckets. They all respond, or else the list is empty. */
  readonly responding: ReadonlyArray<Bucket>
  /** The creation time of the oldest segment of the local set that those buckets have, or Infinity. */
  readonly oldestLocalMs: number
}

/** Fails with a message if only some of the region's buckets respond. */
export const inspectRegion = Effect.fnUntraced(function* (
  access: BucketAccess,
  region: string
): Effect.fn.Return<RegionContents, string> {
  const buckets = withoutEvacuated(access).filter((bucket) => bucket.region === region)
  const results = yield* Effect.forEach(buckets, (bucket) => Effect.result(readOldestLocalMs(access, bucket)), {
    concurrency: "unbounded"
  })
  const responding = buckets.filter((_bucket, index) => Result.isSuccess(results[index]!))
  if (responding.length > 0 && responding.length < buckets.length) {
    const silent = namesOf(buckets.filter((bucket) => !responding.includes(bucket)))
    return yield* Effect.fail(
      `${region} is not lost, because ${namesOf(responding)} still responds. ${silent} may have the data: try again when it responds, or replace it with an empty bucket`
    )
  }
  return { responding, oldestLocalMs: Math.min(...results.filter(Result.isSuccess).map(({ success }) => success)) }
})

/** Fails with a message if an evacuated bucket of the region responds. A frozen agent may have committed records there. */
export const checkEvacuatedBuckets = Effect.fnUntraced(function* (
  access: BucketAccess,
  region: string
): Effect.fn.Return<void, string> {
  const inUse = withoutEvacuated(access)
  const evacuated = access.buckets.filter((bucket) => bucket.region === region && !inUse.includes(bucket))
  const responding = yield* Effect.filter(evacuated, (bucket) => Effect.isSuccess(readOldestLocalMs(access, bucket)))
  if (responding.length === 0) return
  return yield* Effect.fail(
    `${region} is evacuated, but ${namesOf(responding)} responds and may have the data: run \`meridian region restore ${region}\` first`
  )
})

const namesOf = (buckets: ReadonlyArray<Bucket>): string => buckets.map(({ name }) => name).join(", ")

/** Keys sort by creation time. If the first key is not a segment's, nothing is known to be absent, and the result is 0. */
const readOldestLocalMs = ({ getTimeoutMs }: BucketAccess, bucket: Bucket): Effect.Effect<number, ObjectStoreError> => {
  const prefix = segmentKeyPrefix(localSetOf(bucket.region))
  const list = within(bucket, prefix, "list", getTimeoutMs, bucket.store.list({ prefix, limit: 1 }))
  return Effect.map(withRetries(list), ([first]) =>
    first === undefined ? Infinity : (parseSegmentKey(first.key)?.createdAtMs ?? 0)
  )
}

/** Returns the ids of the matching segments of which a reader or a scrub has reported a missing or damaged copy. */
export const readReportedIds = Effect.fnUntraced(function* (
  store: Pick<MetadataStore["Service"], "missingCopies">,
  isMatch: (segment: SegmentAddress) => boolean
): Effect.fn.Return<ReadonlySet<Uuid>, MetadataError> {
  const ids = new Set<Uuid>()
  let after: MissingCopy | undefined
  do {
    const rows = yield* store.missingCopies({ ...(after && { after }), limit: repairLimits.repairRowsPerPage })
    for (const { segmentId } of rows.flatMap(({ objectKey }) => parseSegmentKey(objectKey) ?? []).filter(isMatch))
      ids.add(segmentId)
    after = rows.at(-1)
  } while (after !== undefined && ids.size < bucketLimits.lostLocalSegmentsMax)
  return ids
})

type SizedSegment = SegmentAddress & { readonly segmentBytes: number }

/** Returns the segments of which no bucket has a valid copy. Fails with a message if a bucket cannot be checked. */
export const findWithoutCopy = Effect.fnUntraced(function* (
  access: BucketAccess,
  segments: ReadonlyArray<SizedSegment>,
  { region, responding }: Pick<RegionContents, "responding"> & { readonly region: string }
): Effect.fn.Return<ReadonlyArray<SizedSegment>, string> {
  const setNames = new Set(segments.map(({ bucketSet }) => bucketSet))
  const sets = [...setNames].flatMap((name) => access.bucketSets.get(name) ?? [])
  const others = withoutEvacuated(access).filter(
    (bucket) => bucket.region !== region && sets.some((set) => allBucketsOf(set).includes(bucket.name))
  )
  yield* checkIdentities(access, [...responding, ...others])
  const isLost = Effect.fnUntraced(function* (address: SizedSegment) {
    const expected = { address, objectKey: segmentKey(address), segmentBytes: address.segmentBytes }
    for (const bucket of [...responding, ...others]) {
      const first = yield* verifyCopy(bucket, expected)
      // The network may have damaged the first read.
      const copy = first.kind === "damaged" ? yield* verifyCopy(bucket, expected) : first
      if (copy.kind === "valid") return false
      if (copy.kind === "unknown") return yield* cannotCheck(bucket, copy.error.message)
    }
    return true
  })
  return yield* Effect.filter(segments, isLost, { concurrency: limits.repairsPerBucket })
})

/** Fails with a message unless each bucket is this cluster's. An unmounted or wrong bucket reports every copy as absent. */
export const checkIdentities = Effect.fnUntraced(function* (
  access: Pick<BucketAccess, "isOurs" | "getTimeoutMs">,
  buckets: ReadonlyArray<Bucket>
): Effect.fn.Return<void, string> {
  for (const bucket of buckets) {
    const isOurs = yield* confirmedWithin(access.getTimeoutMs, access.isOurs(bucket))
    if (!isOurs) return yield* cannotCheck(bucket, "it does not respond with this cluster's identity")
  }
})

const cannotCheck = ({ name }: Bucket, why: string): Effect.Effect<never, string> =>
  Effect.fail(`bucket ${name} may have a copy, and cannot be checked (${why}): try again when it responds`)
