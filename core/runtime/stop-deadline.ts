/** Keeps the work that an agent does while it stops within the time that is left before its process must exit. */
import { type Cause, Context, Effect } from "effect"

/** Returns the time that a stopping agent may still spend. Without a deadline, it returns Infinity. */
export const StopTimeLeftMs = Context.Reference<() => number>("meridian/core/runtime/StopTimeLeftMs", {
  defaultValue: () => () => Infinity
})

/**
 * Runs a step of a finalizer for at most `limitMs`, or for less if the earlier steps have used up the time. It leaves
 * `reserveMs` to the later steps.
 */
export const withinStopTime = <A, E, R>(
  step: Effect.Effect<A, E, R>,
  limitMs: number,
  reserveMs = 0
): Effect.Effect<A, E | Cause.TimeoutError, R> =>
  StopTimeLeftMs.use((leftMs) => Effect.timeout(step, Math.max(0, Math.min(limitMs, leftMs() - reserveMs))))
