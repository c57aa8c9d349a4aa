/** Deletes kept objects, under the same conditions as `meridian scrub --delete-orphans`. */
import { Array as Arr, Effect } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { hasClusterIdentity } from "#replication/buckets/bucket-identity.ts"
import { copyLimits } from "#replication/copies/limits.ts"
import { withRetries } from "#replication/copies/present.ts"
import { rowOf } from "#replication/copies/reconcile.ts"
import { findOrphanDeletionRisk, type FoundBucket } from "#replication/copies/scrub/full-scrub.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { type KeptObject } from "#replication/recovery/kept-objects.ts"
import { REFUSED_PREFIX } from "#replication/recovery/refused-keys.ts"
import { type CommandFailed, failed } from "../../../process/command-failed.ts"
import { refuseReplacedDatabase } from "../../shared/offline-archive.ts"
import { type OfflineLog } from "../../shared/offline-log.ts"

export const requireSafeDeletion = (
  { source }: OfflineLog,
  found: ReadonlyArray<FoundBucket>
): Effect.Effect<void, CommandFailed> =>
  Effect.flatMap(findOrphanDeletionRisk(source, found), (risk) => (risk ? failed(`--delete: ${risk}`) : Effect.void))

/** The archive also reveals a later database whose agents have not written a restore guard yet. */
export const requireNewestTimeline = (
  { source: { store, shard } }: OfflineLog,
  topology: Topology
): Effect.Effect<void, CommandFailed | CommitLogError> =>
  refuseReplacedDatabase(topology).pipe(
    Effect.provide(FollowedLog.layer({ shard })),
    Effect.provideService(MetadataStore, store),
    Effect.provide(Entropy.layer)
  )

/** Returns the number of deleted objects. It may be interrupted and repeated. */
export const deleteObjects = Effect.fnUntraced(function* (
  log: OfflineLog,
  found: ReadonlyArray<FoundBucket>,
  objects: ReadonlyArray<KeptObject>
): Effect.fn.Return<number, CommandFailed | MetadataError | ObjectStoreError> {
  const deletable = objects.filter(({ isDeletable }) => isDeletable)
  if (deletable.length === 0) return 0
  yield* requireSafeDeletion(log, found)
  // A row of `missing_copies` that outlived all copies would report a lost segment.
  const rows = deletable
    .filter(({ key }) => !key.startsWith(REFUSED_PREFIX))
    .flatMap(({ address }) => found.map(({ name }) => rowOf(name, { address, isDamaged: true })))
  for (const some of Arr.chunksOf(rows, limits.missingCopiesPerBatch)) yield* log.source.store.forgetMissingCopies(some)
  const copies = deletable.flatMap(({ key, copies }) => copies.map(({ bucket }) => ({ key, bucket })))
  for (const [bucket, ofBucket] of Map.groupBy(copies, ({ bucket }) => bucket)) {
    if (!(yield* hasClusterIdentity(bucket.store, log.clusterId))) {
      return yield* failed(`--delete: bucket ${bucket.name} has not confirmed that it belongs to this cluster`)
    }
    const keys = ofBucket.map(({ key }) => key)
    yield* withRetries(within(bucket, keys[0]!, "delete", copyLimits.bucketCallMs, bucket.store.deleteMany(keys)))
  }
  return deletable.length
})
