/**
 * Keeps bulk calls from starving appends on SQLite, where one thread runs all calls in the order of their arrival.
 *
 * Only one bulk call is sent to the thread at a time, so any other call waits for at most one of them. Only one bulk
 * deletion waits for that turn, so the writes of a flush never queue behind a whole purge. Deletions are also followed
 * by a pause, in which other processes can take the database's write lock.
 */
import { Effect, Semaphore } from "effect"
import { isBulk, type CallClass } from "#backends/metadata/call-classes.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"

export class BulkTurns {
  private readonly thread = Semaphore.makeUnsafe(1)
  private readonly deletions = Semaphore.makeUnsafe(1)

  /** Runs the call when it is its turn. */
  run<A, E>(callClass: CallClass, call: Effect.Effect<A, E>): Effect.Effect<A, E> {
    if (!isBulk(callClass)) return call
    const inTurn = this.thread.withPermits(1)(call)
    return callClass === "bulk-delete" ? this.deletions.withPermits(1)(Effect.tap(inTurn, () => pause)) : inTurn
  }
}

/** The pause uses a real timer, because the other processes poll for the lock in real time. */
const pause = Effect.callback<void>((resume) => {
  const timer = setTimeout(() => resume(Effect.void), metadataStoreLimits.sqliteDeletePauseMs)
  return Effect.sync(() => clearTimeout(timer))
})
