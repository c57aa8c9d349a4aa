/**
 * Gives every call to a metadata store a deadline (invariant 11). Each adapter has its own, shorter timeouts. This
 * deadline is a safety net in case an adapter's own timeouts fail to end a call.
 *
 * A write that times out may still take effect, so the outcome of its error is `indefinite` (invariant 5).
 */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { type MetadataCalls, MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { decorated, outcomeOf } from "./store-calls.ts"

/** The only function that turns an adapter's calls into a `MetadataStore`. */
export const withTimeouts = (calls: MetadataCalls): MetadataStore["Service"] =>
  decorated(calls, (operation, call) => withTimeout(call, operation, limits.metadataHungMs)) as MetadataStore["Service"]

export const withTimeout = <A>(call: Effect.Effect<A, MetadataError>, operation: string, timeoutMs: number) =>
  Effect.timeoutOrElse(call, {
    duration: timeoutMs,
    orElse: () => {
      const cause = new Error(`no response within ${timeoutMs} ms`)
      return Effect.fail(new MetadataError({ reason: "TimedOut", outcome: outcomeOf(operation), operation, cause }))
    }
  })
