/**
 * Runs staggered attempts and returns the first success. Each attempt starts when the previous one has failed or has
 * taken too long.
 *
 * A dead server therefore costs no time, and a hanging one costs a short delay instead of its whole timeout.
 */
import { Deferred, Effect, Exit } from "effect"

/**
 * If all attempts fail, it fails with the last failure. There must be at least one attempt. `extension` runs when an
 * attempt has taken `nextAfterMs`, and delays the next one further.
 */
export const firstSuccess = <A, E, R>(
  attempts: ReadonlyArray<Effect.Effect<A, E, R>>,
  nextAfterMs: number,
  extension: (index: number) => Effect.Effect<void> = () => Effect.void
): Effect.Effect<A, E, R> =>
  Effect.scoped(
    Effect.gen(function* () {
      const first = yield* Deferred.make<A, E>()
      let running = attempts.length
      const runAttempt = Effect.fnUntraced(function* (attempt: Effect.Effect<A, E, R>) {
        const exit = yield* Effect.exit(attempt)
        running -= 1
        if (Exit.isSuccess(exit) || running === 0) yield* Deferred.done(first, exit)
      })
      for (const [index, attempt] of attempts.entries()) {
        const fiber = yield* Effect.forkScoped(runAttempt(attempt))
        const ended = Effect.callback<void>((resume) => void fiber.addObserver(() => resume(Effect.void)))
        const settled = Effect.raceFirst(ended, Effect.exit(Deferred.await(first)))
        const overdue = Effect.andThen(Effect.sleep(nextAfterMs), () => extension(index))
        yield* Effect.raceFirst(settled, overdue)
        if (yield* Deferred.isDone(first)) break
      }
      return yield* Deferred.await(first)
    })
  )
