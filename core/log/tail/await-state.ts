/** Waits until the log state meets a condition. */
import { Effect, Latch } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"

/**
 * Checks the condition now and after every entry. It completes when the condition is met, or after `timeoutMs`, so the
 * caller must check the log state again.
 */
export const awaitState = (
  log: Pick<CommitLog["Service"], "onApplied">,
  isMet: () => boolean,
  timeoutMs: number
): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (isMet()) return Effect.void
    const met = Latch.makeUnsafe()
    const stop = log.onApplied(() => void (isMet() && met.openUnsafe()))
    return Effect.ensuring(Effect.asVoid(Effect.timeoutOption(met.await, timeoutMs)), Effect.sync(stop))
  })
