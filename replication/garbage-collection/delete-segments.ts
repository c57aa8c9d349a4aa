/**
 * Deletes segments from all buckets of their set.
 *
 * Immediately before each batch of deletions, the agent checks that all buckets belong to this cluster, and that no
 * bucket's restore guard has recorded a later log than the database has. It also waits until the archive has the
 * entries that made the segments garbage. Evacuated buckets are neither queried nor
 * changed.
 */
import { Array as Arr, Effect, Schema } from "effect"
import { type ListedSegment } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type BucketSets, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { allBucketsOf, withoutEvacuated } from "#replication/quorum/expected-buckets.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { withRetries } from "#replication/copies/scrub/bucket-scrub.ts"
import { laterLogText, readRestoreGuards } from "#replication/copies/scrub/restore-guard.ts"
import { gcLimits } from "./limits.ts"

export class DeletionHeld extends Schema.TaggedError<DeletionHeld>()("DeletionHeld", { message: Schema.String }) {}

export type DeleteError = MetadataError | ObjectStoreError | DeletionHeld

export interface DeleterParts {
  readonly store: MetadataStore["Service"]
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
  readonly isOurs: (bucket: Bucket) => Effect.Effect<boolean>
}

/** Succeeds only when every bucket of the set has confirmed all deletions. */
export const deleteSegments = (
  parts: DeleterParts,
  set: TopologyBucketSet,
  segments: ReadonlyArray<ListedSegment>
): Effect.Effect<void, DeleteError> =>
  Effect.forEach(
    Arr.chunksOf(segments, gcLimits.gcDeletesInFlight * portLimits.deleteKeysMax),
    (batch) => deleteBatch(parts, set, batch),
    { discard: true }
  )

const deleteBatch = Effect.fnUntraced(function* (
  parts: DeleterParts,
  set: TopologyBucketSet,
  segments: ReadonlyArray<ListedSegment>
): Effect.fn.Return<void, DeleteError> {
  const { store, isOurs } = parts
  if (!(yield* (yield* ArchiveWaits).forEntries))
    return yield* new DeletionHeld({ message: "the archive is behind the log, and may still refer to the segments" })
  const sets = [...parts.bucketSets.values()]
  const buckets = withoutEvacuated(parts).filter(({ name }) => sets.some((each) => allBucketsOf(each).includes(name)))
  const { later } = yield* readRestoreGuards(store, buckets)
  if (later !== undefined) return yield* new DeletionHeld({ message: laterLogText(later) })
  const names = allBucketsOf(set)
  const keys = segments.map((segment) => segmentKey({ ...segment, bucketSet: set.name }))
  const deleteIn = Effect.fnUntraced(function* (name: string) {
    const bucket = buckets.find((each) => each.name === name)
    if (bucket === undefined || !(yield* isOurs(bucket))) {
      return yield* new DeletionHeld({ message: `bucket ${name} does not have this cluster's identity` })
    }
    yield* Effect.forEach(
      Arr.chunksOf(keys, portLimits.deleteKeysMax),
      (some) => withRetries(within(bucket, some[0], "delete", gcLimits.gcCallMs, bucket.store.deleteMany(some))),
      { concurrency: gcLimits.gcDeletesInFlight, discard: true }
    )
  })
  // The rows of missing copies are deleted first, so that repair does not copy a segment that is being deleted.
  yield* forgetMissingCopies(store, segments, names)
  const inUse = names.filter((name) => set.evacuated?.includes(name) !== true)
  yield* Effect.forEach(inUse, deleteIn, { concurrency: "unbounded", discard: true })
})

const forgetMissingCopies = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  segments: ReadonlyArray<ListedSegment>,
  buckets: ReadonlyArray<string>
): Effect.fn.Return<void, MetadataError> {
  // The table is usually empty, and one query then saves dozens of statements.
  if ((yield* store.missingCopies({ limit: 1 })).length === 0) return
  const rows = segments.flatMap(({ segmentId }) =>
    buckets.map((bucket) => ({ segmentId, bucket, isDamaged: true as const }))
  )
  yield* Effect.forEach(Arr.chunksOf(rows, limits.missingCopiesPerBatch), (some) => store.forgetMissingCopies(some), {
    concurrency: gcLimits.gcCallsInFlight,
    discard: true
  })
})
