/** Keeps the pooled buffers of a load alive until its readers have finished with them (see README.md). */
import { Deferred, Effect, type Exit, type Scope } from "effect"
import { type Hold } from "#core/server/request.ts"

/** Runs an effect, and then the release functions that it has passed to `hold`, however it ends. */
export const withHold = <A, E>(use: (hold: Hold) => Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.acquireUseRelease(
    Effect.sync((): Array<() => void> => []),
    (releases) => use((release) => void releases.push(release)),
    (releases) => Effect.sync(() => releases.forEach((release) => release()))
  )

/** A load that several readers may wait for. Its buffers are released when it has ended and all readers have left. */
export class SharedLoad<A, E = never> {
  readonly #done = Deferred.makeUnsafe<A, E>()
  readonly #releases: Array<() => void> = []
  /** The readers that have joined and not left, plus one until the load ends. */
  #users = 1

  /** Waits for the end of the load, without using its result. */
  get ended(): Effect.Effect<unknown> {
    return Effect.exit(Deferred.await(this.#done))
  }

  /**
   * Joins a load that has not ended, and returns an Effect that waits for its result. The result stays valid until
   * `hold` releases it. A load may end while it starts, so its first reader must join before `start`.
   */
  join(hold: Hold): Effect.Effect<A, E> {
    this.#users++
    hold(() => this.#leave())
    return Deferred.await(this.#done)
  }

  /**
   * Starts the load in the scope, so that interrupting a reader does not affect it. Unlike a finalizer, `onExit` is
   * called even if the scope is already closed. The caller must run the result without interruption, because the
   * readers of a load that never started would wait forever.
   */
  start(
    load: (hold: Hold) => Effect.Effect<A, E>,
    scope: Scope.Scope,
    onExit: (exit: Exit.Exit<A, E>) => void
  ): Effect.Effect<void> {
    const loading = load((release) => void this.#releases.push(release))
    return Effect.map(Effect.forkIn(loading, scope, { startImmediately: true }), (fiber) => {
      fiber.addObserver((exit) => {
        onExit(exit)
        this.#leave()
        Deferred.doneUnsafe(this.#done, exit)
      })
    })
  }

  #leave(): void {
    if (--this.#users === 0) for (const release of this.#releases) release()
  }
}
