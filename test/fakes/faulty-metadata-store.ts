/**
 * Wraps a metadata store so that it fails on demand, for tests and simulation. A plan decides the fault of each call.
 *
 * The wrapper keeps the port's contract: like a real database driver, it reports truthfully whether a failed call may
 * have taken effect. A plan must depend only on the call (or on a seed), so that a run is reproducible.
 */
import { Effect } from "effect"
import { MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { decorated, READ_OPERATIONS } from "#backends/metadata/store-calls.ts"
import { withTimeouts } from "#backends/metadata/timeouts.ts"

type Store = MetadataStore["Service"]
export type StoreOperation = keyof Store

export type Fault =
  /** The call fails without taking effect. With the outcome `indefinite`, the caller cannot know that. */
  | {
      readonly kind: "fail-before"
      readonly reason: MetadataError["reason"]
      readonly outcome: MetadataError["outcome"]
    }
  /** The call takes effect, but its response is lost. */
  | { readonly kind: "fail-after"; readonly reason: MetadataError["reason"] }
  /** The call never returns. It has taken effect with `hang-after`, but not with `hang-before`. */
  | { readonly kind: "hang-before" }
  | { readonly kind: "hang-after" }
  | { readonly kind: "delay"; readonly delayMs: number }
  /** The call runs twice, as if the driver had resent it. The caller gets the second response. */
  | { readonly kind: "duplicate" }

interface StoreCall {
  readonly operation: StoreOperation
  /** The number of earlier calls of this operation. */
  readonly index: number
}

export type FaultPlan = (call: StoreCall) => Fault | undefined

/** Returns the store with the plan's faults. As in the product, a call that hangs times out. */
export const make = (store: Store, plan: FaultPlan): Store => {
  const counts = new Map<StoreOperation, number>()
  const faulty = decorated(store, (operation, call) =>
    Effect.suspend(() => {
      const index = counts.get(operation) ?? 0
      counts.set(operation, index + 1)
      return withFault(operation, call, plan({ operation, index }))
    })
  )
  return withTimeouts(faulty)
}

const withFault = <A>(
  operation: StoreOperation,
  call: Effect.Effect<A, MetadataError>,
  fault: Fault | undefined
): Effect.Effect<A, MetadataError> => {
  const failure = (
    reason: MetadataError["reason"],
    outcome: MetadataError["outcome"]
  ): Effect.Effect<never, MetadataError> => {
    const cause = new Error(`planned fault ${fault?.kind}`)
    return Effect.fail(
      new MetadataError({ reason, outcome: READ_OPERATIONS.has(operation) ? "definite" : outcome, operation, cause })
    )
  }
  switch (fault?.kind) {
    case undefined:
      return call
    case "fail-before":
      return failure(fault.reason, fault.outcome)
    case "fail-after":
      return Effect.andThen(call, failure(fault.reason, "indefinite"))
    case "hang-before":
      return Effect.never
    case "hang-after":
      return Effect.andThen(call, Effect.never)
    case "delay":
      return Effect.andThen(Effect.sleep(fault.delayMs), call)
    case "duplicate":
      return Effect.andThen(call, call)
  }
}
