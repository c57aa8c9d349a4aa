/** Lets long computations on the main thread yield, so that the agent serves clients in between. */
import { Effect } from "effect"

/**
 * Runs a computation in slices of a few milliseconds, so that produce and fetch requests are served in between. If the
 * effect is interrupted, the generator's `finally` blocks run.
 */
export const inSlices = <A>(slices: Generator<void, A>): Effect.Effect<A> =>
  Effect.ensuring(
    runSlices(slices),
    Effect.sync(() => slices.return(undefined as A))
  )

/** Works like `inSlices`, but turns an exception of the generator into an error. */
export const tryInSlices = <A, E>(slices: Generator<void, A>, toError: (cause: unknown) => E): Effect.Effect<A, E> =>
  Effect.catchDefect(inSlices(slices), (cause) => Effect.fail(toError(cause)))

const runSlices = Effect.fnUntraced(function* <A>(slices: Generator<void, A>): Effect.fn.Return<A> {
  for (;;) {
    const slice = slices.next()
    if (slice.done === true) return slice.value
    yield* Effect.yieldNow
  }
})

/** Returns a function that counts the items that a loop has processed. Its effect yields after every `itemsMax` items. */
export const makeYielder = (itemsMax: number): ((items: number) => Effect.Effect<void>) => {
  let processed = 0
  return (items) => {
    processed += items
    if (processed < itemsMax) return Effect.void
    processed = 0
    return Effect.yieldNow
  }
}
