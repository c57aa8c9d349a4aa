/** Gives a local call the duration of a call to a distant server. */
import { Effect } from "effect"

/**
 * The call takes effect when the request has arrived and the server has done its work. Its result or its error arrives
 * `oneWayMs` later.
 */
export const asRemoteCall = <A, E, R>(
  call: Effect.Effect<A, E, R>,
  { oneWayMs, serverMs }: { readonly oneWayMs: number; readonly serverMs: number }
): Effect.Effect<A, E, R> =>
  pause(oneWayMs + serverMs).pipe(Effect.andThen(Effect.exit(call)), Effect.tap(pause(oneWayMs)), Effect.flatten)

const pause = (ms: number): Effect.Effect<void> => (ms === 0 ? Effect.void : Effect.sleep(ms))
