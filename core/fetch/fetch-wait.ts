/** The long poll of a fetch: it sleeps until one of its partitions changes (partition-watches.ts). */
import { Effect } from "effect"
import { hasEnough } from "./fetch-plan.ts"
import { type FetchSession } from "./fetch-sessions.ts"
import { type Waiter } from "./partition-watches.ts"

/** Waits until at least `minBytes` can be read, one of the session's topics is deleted or moved, or `waitMs` has passed. */
export const waitForBytes = (
  session: FetchSession,
  { minBytes, waitMs }: { readonly minBytes: number; readonly waitMs: number }
): Effect.Effect<void> => {
  const woken = Effect.callback<void>((resume) => {
    const waiter: Waiter = {
      check: () => {
        if (!session.isWaitOver && !hasEnough(session.wanted(), minBytes)) return
        stop()
        resume(Effect.void)
      }
    }
    const stop = (): void => {
      if (session.waiter === waiter) session.waiter = undefined
    }
    session.waiter = waiter
    // Entries may have been applied since the request was last checked.
    waiter.check()
    return Effect.sync(stop)
  })
  return Effect.asVoid(Effect.timeoutOption(woken, waitMs))
}
