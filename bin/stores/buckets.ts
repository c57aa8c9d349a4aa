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
import { Tracing } from "#core/telemetry/tracing.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { checkedStore } from "#replication/buckets/checked-store.ts"
import { bucketLimits } from "#replication/buckets/limits.ts"
import { type OpenedBucket } from "#replication/buckets/ownership.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import { followSecrets } from "./bucket-secrets.ts"
import { openWithSecrets } from "./open-store.ts"

/** Completes when all buckets are open, or after bucketLimits.bucketOpenWaitMs at the latest. */
export const openBuckets = (
  buckets: ReadonlyArray<TopologyBucket>
): Effect.Effect<ReadonlyArray<OpenedBucket>, CommandFailed, Scope.Scope> =>
  Effect.forEach(buckets, openBucket, { concurrency: "unbounded" })

const openBucket = Effect.fnUntraced(function* (declared: TopologyBucket) {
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
  const { store, counters } = InstrumentedStore.make(traced(delegate, yield* Tracing))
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
      return yield* followSecrets(declared, { ...attempt.success, scope }, (store) => {
        opening.store = store
      })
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
