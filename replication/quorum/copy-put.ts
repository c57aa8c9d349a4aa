/**
 * Writes one copy of a segment to one bucket, with a few retries. No other layer retries PUTs. The caller limits the
 * total time.
 *
 * Invariant: the call succeeds only if the bucket has acknowledged the whole segment. Either a PUT succeeded, or an
 * earlier PUT of this call had an unknown outcome and the retry found an object of the right size (`AlreadyExists`).
 *
 * - A relayed PUT is the first attempt of its call. Unless it was refused, its failure is an unknown outcome.
 * - A visible object is not an acknowledgement. A failed PUT may leave an object that is not durable, for example in a
 *   directory that is not synced to disk yet.
 * - If the key exists although no PUT of this call had an unknown outcome, repair has already copied the segment to the
 *   bucket, because this call was delayed. The call fails, and repair later finds the copy in place.
 * - An object of a different size is an error. Segment ids are unique, so it is damaged or from another writer.
 */
import { Effect, Random, Result } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { type RelayedPutOutcome } from "#core/ports/segment-store.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type BucketCounters } from "./bucket-state.ts"
import { quorumLimits } from "./limits.ts"

interface CopyPut {
  readonly store: ObjectStore
  readonly key: string
  readonly chunks: ReadonlyArray<Uint8Array>
  readonly byteLength: number
  readonly counters: BucketCounters
  /** See `WriteOptions.mayExist`. The PUT of the earlier write counts as an attempt of this call. */
  readonly mayExist?: boolean
  readonly relayedPut?: Effect.Effect<RelayedPutOutcome> | undefined
}

export const putCopy = Effect.fnUntraced(function* (copy: CopyPut): Effect.fn.Return<void, ObjectStoreError> {
  const relayed = copy.relayedPut === undefined ? undefined : yield* copy.relayedPut
  if (relayed?.kind === "stored") return
  let mayBeStored = copy.mayExist === true || relayed?.kind === "failed"
  for (let attempt = 1; ; attempt++) {
    const put = yield* Effect.result(copy.store.put(copy.key, copy.chunks))
    if (Result.isSuccess(put)) return
    let error = put.failure
    if (error.reason === "AlreadyExists") {
      const head = yield* Effect.result(copy.store.head(copy.key))
      if (Result.isSuccess(head)) {
        if (head.success.objectBytes === copy.byteLength) return mayBeStored ? undefined : yield* error
        const conflict = { bucket: copy.store.bucket, key: copy.key, expectedBytes: copy.byteLength }
        return yield* Effect.andThen(logEvent("segment.key_conflict", conflict), Effect.fail(error))
      }
      if (!mayBeStored) return yield* error
      // The HEAD failed. The next attempt repeats the PUT, which also shows whether the object exists.
      error = head.failure
    } else mayBeStored ||= error.outcome === "indefinite"
    if (attempt >= quorumLimits.putAttemptsMax || !isWorthAnotherAttempt(error)) return yield* error
    copy.counters.putRetries++
    const pauseMs = pauseAfter(attempt, { firstMs: quorumLimits.putRetryDelayMs, maxMs: Infinity })
    yield* Effect.sleep(pauseMs * (0.5 + (yield* Random.next)))
  }
})

/**
 * `StorageFull` is not retried, because a full store will not regain space within the write's deadline of a few
 * seconds.
 */
const isWorthAnotherAttempt = (error: ObjectStoreError): boolean => error.isRetryable && error.reason !== "StorageFull"
