/**
 * `meridian metadata refused`: lists, exports or deletes what salvages have kept in the buckets
 * (replication/recovery/kept-objects.ts). Like `meridian scrub`, it works whether or not agents are running.
 *
 * The exit code is 0 only if the command has processed everything, so that a script can delete after an export.
 */
import { Effect, Schedule } from "effect"
import * as Entropy from "#backends/entropy.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { plural } from "#core/model/text/formatting.ts"
import { isLocalSet } from "#core/model/topic-placement.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { withActiveBuckets } from "#regions/active-bucket-sets.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { hasClusterIdentity } from "#replication/buckets/bucket-identity.ts"
import { forgetMissing } from "#replication/copies/copy-engine.ts"
import { copyLimits } from "#replication/copies/limits.ts"
import { withRetries, deleteKeys } from "#replication/copies/present.ts"
import { UNFINISHED_SALVAGE, findOrphanDeletionRisk, type FoundBucket } from "#replication/copies/scrub/full-scrub.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { type KeptObject, listKept } from "#replication/recovery/kept-objects.ts"
import { REFUSED_PREFIX } from "#replication/recovery/refused-keys.ts"
import { noteReleased, readSkippedRanges } from "#replication/recovery/skipped-ranges.ts"
import { programLimits } from "../../../limits.ts"
import { CommandFailed, failed, invalid } from "../../../process/command-failed.ts"
import { readTopology } from "../../../process/topology-file.ts"
import { refuseReplacedDatabase } from "../../shared/offline-archive.ts"
import { openAll } from "../../shared/offline-buckets.ts"
import { explainLog, openLog, type OfflineLog } from "../../shared/offline-log.ts"
import { print, quietly, report } from "../../shared/output.ts"
import type { RefusedFlags } from "../flags.ts"
import { openToRead } from "../metadata.ts"
import { createExport, exportObject, countFooter } from "./reading.ts"
import { problemOf, Tally, textOf } from "./report.ts"

export const run = Effect.fnUntraced(
  function* (flags: RefusedFlags) {
    const conflict = conflictOf(flags)
    if (conflict !== undefined) return yield* invalid(conflict)
    const declared = yield* readTopology(flags.config)
    const store = yield* openToRead(declared, flags.accept ? "action" : "report")
    const log = yield* openLog(store)
    const { source, tail } = log
    // A salvage that has not finished may still restore, refuse or skip any unreferenced segment.
    if (isOpen(yield* readLosses(store, source.shard))) return yield* failed(UNFINISHED_SALVAGE)
    const topology = withActiveBuckets(declared, tail.state)
    if (flags.set !== undefined && !isLocalSet(flags.set) && !topology.bucketSets.has(flags.set)) {
      return yield* invalid(`--set ${flags.set}: the topology has no such bucket set`)
    }
    const found = yield* openAll(topology, log, !flags.accept)
    if (flags.isDelete) yield* requireSafeDeletion(log, found)
    if (flags.accept) yield* requireNewestTimeline(log, declared)

    const tally = new Tally(flags, tail.state, found)
    const buckets = found.flatMap(({ bucket }) => (bucket === undefined ? [] : [withFailuresNoted(bucket, tally)]))
    const file = flags.exportFile === undefined || flags.dryRun ? undefined : yield* createExport(flags.exportFile)
    const read = (object: KeptObject): Effect.Effect<void, CommandFailed> =>
      file === undefined ? countFooter(tally, object) : exportObject(tally, object, file)
    const progress = Effect.suspend(() => print(`${plural(tally.objects, "object")} read\n`))
    yield* Effect.forkScoped(Effect.schedule(progress, Schedule.spaced(programLimits.refusedProgressMs)))

    const ranges = yield* readSkippedRanges(store, source.shard)
    yield* listKept({ source, buckets, ranges }, (objects) =>
      Effect.gen(function* () {
        const concurrency = file === undefined ? programLimits.refusedFootersAtOnce : 1
        yield* Effect.forEach(tally.select(objects), read, { concurrency, discard: true })
        if (flags.accept) tally.deleted += yield* deleteObjects(log, found, objects)
      })
    )
    if (file !== undefined) yield* file.sync
    if (flags.accept && tally.undecided === 0 && tally.unavailable.size === 0) {
      for (const range of ranges) yield* noteReleased(store, range)
    }
    const result = tally.result()
    return yield* report(result, () => textOf(result, flags), problemOf(result, flags))
  },
  Effect.catchTag("ObjectStoreError", ({ message }) => failed(message)),
  Effect.mapError((error) => (error instanceof CommandFailed ? error : explainLog(error))),
  quietly
)

const conflictOf = ({ isDelete, accept, dryRun, exportFile, topics, set }: RefusedFlags): string | undefined => {
  if (dryRun && accept) return "--dry-run and --accept exclude each other: use one of them"
  if (accept && !isDelete) return "--accept confirms only --delete"
  if (isDelete && (exportFile !== undefined || topics.length > 0 || set !== undefined)) {
    return "--delete applies to all kept records, and cannot be combined with --export, --topic or --set"
  }
  return undefined
}

/** A bucket whose listing fails is reported as unavailable, and the command continues with the others. */
const withFailuresNoted = (bucket: Bucket, { unavailable }: Tally): Bucket => {
  const list: Bucket["store"]["list"] = (request) =>
    unavailable.has(bucket.name)
      ? Effect.succeed([])
      : withRetries(within(bucket, request.prefix, "list", copyLimits.bucketCallMs, bucket.store.list(request))).pipe(
          Effect.tapError(({ message }) => Effect.sync(() => unavailable.set(bucket.name, message))),
          Effect.orElseSucceed(() => [])
        )
  return { ...bucket, store: { ...bucket.store, list } }
}

/** Kept objects are deleted under the same conditions as the orphans of `meridian scrub --delete-orphans`. */
const requireSafeDeletion = ({ source }: OfflineLog, found: ReadonlyArray<FoundBucket>) =>
  Effect.flatMap(findOrphanDeletionRisk(source, found), (risk) => (risk ? failed(`--delete: ${risk}`) : Effect.void))

/** The archive also reveals a later database whose agents have not written a restore guard yet. */
const requireNewestTimeline = ({ source: { store, shard } }: OfflineLog, topology: Topology) =>
  refuseReplacedDatabase(topology).pipe(
    Effect.provide(FollowedLog.layer({ shard })),
    Effect.provideService(MetadataStore, store),
    Effect.provide(Entropy.layer)
  )

/** Returns the number of deleted objects. It may be interrupted and repeated. */
const deleteObjects = Effect.fnUntraced(function* (
  log: OfflineLog,
  found: ReadonlyArray<FoundBucket>,
  objects: ReadonlyArray<KeptObject>
) {
  const deletable = objects.filter(({ isDeletable }) => isDeletable)
  if (deletable.length === 0) return 0
  yield* requireSafeDeletion(log, found)
  const segments = deletable.flatMap(({ key, address }) => (key.startsWith(REFUSED_PREFIX) ? [] : [address]))
  const names = found.map(({ name }) => name)
  yield* forgetMissing(log.source.store, segments, names)
  const copies = deletable.flatMap(({ key, copies }) => copies.map(({ bucket }) => ({ key, bucket })))
  for (const [bucket, ofBucket] of Map.groupBy(copies, ({ bucket }) => bucket)) {
    if (!(yield* hasClusterIdentity(bucket.store, log.clusterId))) {
      return yield* failed(`--delete: bucket ${bucket.name} has not confirmed that it belongs to this cluster`)
    }
    const keys = ofBucket.map(({ key }) => key)
    yield* withRetries(deleteKeys(bucket, keys))
  }
  return deletable.length
})
