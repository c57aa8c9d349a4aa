/**
 * Prevents agents from using a restored database before its records are recovered.
 *
 * Agents that were running when the log entries were lost detect the loss themselves (core/log/tail/history-guard.ts).
 * Agents that start afterwards can detect it only from the buckets, and an orchestrator starts them as soon as the
 * database responds. If they appended to the log, offsets would be assigned twice. The log's time would also pass the
 * segments that were written after the backup, which could then never be committed.
 *
 * The proof of an older database is a restore guard in a bucket (replication/copies/scrub/restore-guard.ts) that the database
 * does not know, together with a segment that was created between the end of the log and that guard. A log that has
 * already continued beyond the guard's time is not stopped, because stopping it would no longer prevent the damage. A
 * bucket that does not respond is ignored.
 */
import { Effect } from "effect"
import { CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { retryAtStart } from "#core/log/retry.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { lossError, openLoss } from "#core/log/tail/log-history.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { parseSegmentKey, segmentKeyFirst, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { within } from "../quorum/timeouts.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import { readRestoreGuards } from "../copies/scrub/restore-guard.ts"

interface Parts {
  readonly store: MetadataStore["Service"]
  /** The log state, which must have applied the whole log. */
  readonly state: LogState & { readonly shard: number }
  /** All sets, including the local sets that this log has never used. */
  readonly bucketSets: ReadonlyArray<Pick<TopologyBucketSet, "name">>
}

/**
 * Fails if one of the buckets proves that the database is older than the buckets, and records the loss so that all
 * other agents stop too.
 */
export const refuseOlderDatabase = Effect.fnUntraced(function* (
  parts: Parts,
  buckets: ReadonlyArray<Bucket>
): Effect.fn.Return<void, CommitLogError> {
  const { store, state } = parts
  const check = Effect.fnUntraced(function* (bucket: Bucket) {
    const findProof = hasLaterRecords(parts, withShortTimeout(bucket))
    if (!(yield* retryAtStart(Effect.catchTag(findProof, "ObjectStoreError", () => Effect.succeed(false)))))
      return false
    // A replaced primary is also older than the buckets. From here on, no error may discard the proof.
    return yield* Effect.mapError(Effect.andThen(store.verifyPrimary, findProof), (error) =>
      unavailable("definite", error)
    )
  })
  const proofs = yield* Effect.forEach(buckets, check, { concurrency: "unbounded" })
  const bucket = buckets[proofs.indexOf(true)]?.name
  if (bucket === undefined) return
  yield* logEvent("database.older_than_buckets", { bucket, endsAt: state.seq })
  // If this write fails, the next agent finds the same evidence in the buckets, and records the loss.
  yield* Effect.ignore(openLoss(store, state.shard))
  return yield* new CommitLogError({ reason: "LogStopped", outcome: "definite", cause: lossError(state) })
})

/** The timeout covers only the bucket, so that a slow database cannot cause the check to be skipped. */
const withShortTimeout = (bucket: Bucket): Bucket => {
  const list: Bucket["store"]["list"] = (request) =>
    within(bucket, request.prefix, "list", scrubLimits.restoreCheckMs, bucket.store.list(request))
  return { ...bucket, store: { ...bucket.store, list } }
}

const hasLaterRecords = Effect.fnUntraced(function* ({ store, state, bucketSets }: Parts, bucket: Bucket) {
  const { later } = yield* readRestoreGuards(store, [bucket])
  if (later === undefined) return false
  for (const { name: bucketSet } of bucketSets) {
    const after = segmentKeyFirst({ createdAtMs: state.timeMs + 1, bucketSet })
    const [first] = yield* bucket.store.list({ prefix: segmentKeyPrefix(bucketSet), after, limit: 1 })
    const address = first === undefined ? undefined : parseSegmentKey(first.key)
    if (address !== undefined && address.createdAtMs <= later.atMs && !state.segments.has(address.segmentId))
      return true
  }
  return false
})
