/**
 * Opens the topology's buckets, and lets an agent start without the buckets that are unavailable.
 *
 * When a region is down, its bucket is down too, and agents in other regions may restart at exactly that time. Those
 * agents must start with the remaining buckets. So each bucket gets a store at once, and the store's calls fail with
 * `Unavailable` until a background task has opened the bucket. A problem that only an operator can fix stops the agent
 * from starting instead, for example a directory that belongs to another bucket, or missing credentials.
 */
import { Deferred, Effect, Exit, Scope } from "effect"
import * as InstrumentedStore from "#backends/object/instrumented.ts"
import { traced } from "#backends/object/traced.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { SEGMENTS_PREFIX } from "#core/segment/segment-key.ts"
import { Tracing } from "#core/telemetry/tracing.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { checkedStore } from "#replication/buckets/checked-store.ts"
import { bucketLimits } from "#replication/buckets/limits.ts"
import { type OpenedBucket } from "#replication/buckets/ownership.ts"
import { type StoreAccess } from "#backends/object/store-access.ts"
import { limits } from "#core/model/limits.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import { type OpenedStore, openWithSecrets, resolveStoreAccess } from "./open-store.ts"
import { programLimits } from "../limits.ts"

type Decorate = (store: ObjectStore, declared: TopologyBucket) => ObjectStore

/**
 * Completes when all buckets are open, or after bucketLimits.bucketOpenWaitMs at the latest. Metrics and traces measure
 * the stores that `decorate` returns.
 */
export const openBuckets = (
  buckets: ReadonlyArray<TopologyBucket>,
  decorate: Decorate = (store) => store
): Effect.Effect<ReadonlyArray<OpenedBucket>, CommandFailed, Scope.Scope> =>
  Effect.forEach(buckets, (declared) => openBucket(declared, decorate), { concurrency: "unbounded" })

const openBucket = Effect.fnUntraced(function* (declared: TopologyBucket, decorate: Decorate) {
  const { name, region, zone } = declared
  const opening: Opening = { store: undefined, why: "it is being opened" }
  const first = yield* Deferred.make<void, CommandFailed>()
  yield* Effect.forkScoped(keepOpening(declared, opening, first))
  yield* Effect.timeoutOption(Deferred.await(first), bucketLimits.bucketOpenWaitMs)
  // Nothing waits for `first` any more, so a later failure must not stop the attempts.
  yield* Deferred.succeed(first, undefined)
  const delegate = checkedStore(
    name,
    () => opening.store?.interruptFrees,
    () => opening.store ?? opening.why
  )
  const { store, counters } = InstrumentedStore.make(
    traced(decorate(delegate, declared), yield* Tracing, SEGMENTS_PREFIX)
  )
  return { bucket: { name, region, zone, store }, counters, isOpen: () => opening.store !== undefined }
})

interface Opening {
  store: ObjectStore | undefined
  /** The reason why the bucket is not open yet. */
  why: string
}

/** Completes `first` after the first attempt. Returns when the bucket is open. */
const keepOpening = Effect.fnUntraced(function* (
  declared: TopologyBucket,
  opening: Opening,
  first: Deferred.Deferred<void, CommandFailed>
) {
  const startedAtMs = yield* monotonicMs
  for (let attempts = 1; ; attempts++) {
    const scope = yield* Scope.fork(yield* Effect.scope)
    const attempt = yield* Effect.result(Scope.provide(openWithSecrets(declared), scope))
    if (attempt._tag === "Success") {
      opening.store = attempt.success.store
      const waitedMs = (yield* monotonicMs) - startedAtMs
      if (yield* Deferred.isDone(first)) yield* logEvent("bucket.opened", { bucket: declared.name, waitedMs })
      yield* Deferred.succeed(first, undefined)
      return yield* followSecrets(declared, { ...attempt.success, scope }, opening)
    }
    yield* Scope.close(scope, Exit.void)
    const { failure } = attempt
    const why = causeText(failure.cause)
    if (needsOperator(failure, declared)) {
      if (yield* Deferred.fail(first, invalid(`bucket ${declared.name}: ${why}`))) return
    }
    if (opening.why !== why) {
      opening.why = why
      yield* logEvent("bucket.open_failed", { bucket: declared.name, why })
    }
    yield* Deferred.succeed(first, undefined)
    yield* Effect.sleep(
      pauseAfter(attempts, { firstMs: bucketLimits.bucketReopenMs, maxMs: bucketLimits.bucketReopenMsMax })
    )
  }
})

/**
 * Returns whether only a configuration change can fix the error. For a bucket that is reached over a network, even a
 * `Corrupt` error may be temporary.
 */
const needsOperator = ({ reason }: ObjectStoreError, { location }: TopologyBucket): boolean =>
  reason === "InvalidRequest" || (reason === "Corrupt" && location.kind === "file")

/**
 * Reopens a bucket when its secrets change while an agent is running. Only secrets in files can change.
 *
 * The new secrets may not work, for example because the file is half written or they are not valid yet. The old secrets
 * then stay in use, and the new ones are retried. After a switch, the old connections stay open for
 * `limits.putStuckMs`, so that their calls can finish.
 *
 * `opened.scope` owns the open store. Starts no task if the bucket has no secrets in files.
 */
const followSecrets = Effect.fnUntraced(function* (
  bucket: TopologyBucket,
  opened: OpenedStore & { readonly scope: Scope.Closeable },
  opening: Opening
): Effect.fn.Return<void, never, Scope.Scope> {
  const { access, name } = bucket
  if (access === undefined || !hasFiles([...Object.values(access.credentials), access.proxy ?? ""])) return
  const outer = yield* Effect.scope
  let held = opened
  let logged: string | undefined
  const logOnce = (why: string): Effect.Effect<void> => {
    if (why === logged) return Effect.void
    logged = why
    return logEvent("bucket.secrets_reload_failed", { bucket: name, why })
  }
  const reload = Effect.gen(function* () {
    const found = yield* Effect.result(resolveStoreAccess(access))
    if (found._tag === "Failure") return yield* logOnce(found.failure)
    if (secretsIn(found.success) === secretsIn(held.access)) return
    const scope = yield* Scope.fork(outer)
    const attempt = yield* Effect.result(Scope.provide(openWithSecrets(bucket, "existing"), scope))
    if (attempt._tag === "Failure") {
      yield* Scope.close(scope, Exit.void)
      return yield* logOnce(causeText(attempt.failure.cause))
    }
    opening.store = attempt.success.store
    logged = undefined
    yield* logEvent("bucket.secrets_reloaded", { bucket: name })
    const old = held.scope
    yield* Effect.forkIn(Effect.andThen(Effect.sleep(limits.putStuckMs), Scope.close(old, Exit.void)), outer)
    held = { ...attempt.success, scope }
  })
  yield* startBackgroundTask({ work: reload, pauseMs: programLimits.secretCheckMs, pausesFirst: true })
})

const hasFiles = (texts: ReadonlyArray<string>): boolean => texts.some((text) => text.includes("${file:"))

const secretsIn = ({ credentials, proxy }: StoreAccess): string =>
  JSON.stringify([credentials, proxy === process.env ? "environment" : proxy])
