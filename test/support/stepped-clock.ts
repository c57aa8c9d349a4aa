/**
 * A clock for agents that run in the test's process and talk over loopback sockets.
 *
 *     it.effect("stops in time", () =>
 *       Effect.gen(function* () {
 *         const nowMs = yield* steppedClock
 *         const { agents } = yield* startCluster()
 *
 * Such agents need time to pass while requests are in flight, so the test cannot move the clock by hand. This clock
 * advances by one step every few turns of the event loop, and loopback delivers a message within a turn. A busy machine
 * slows the clock as much as the agents, so a timeout fires only when something really hangs, and a test can assert on
 * elapsed time.
 *
 * The clock does not wait for other threads or processes. Do not use it with SQLite, directory buckets or child
 * processes.
 */
import { Clock, Effect, type Scope } from "effect"
import { TestClock } from "effect/testing"

const STEP_MS = 2

const nextTurn = Effect.callback<void>((resume) => void setImmediate(() => resume(Effect.void)))

/**
 * Runs the test clock until the scope closes, and returns a function that reads it. Start it before the agents: they
 * need it to stop.
 */
export const steppedClock: Effect.Effect<() => number, never, Scope.Scope> = Effect.gen(function* () {
  // Tests give their records the current date, and agents reject timestamps that are far in the future.
  yield* TestClock.setTime(Date.now())
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(nextTurn, TestClock.adjust(STEP_MS))))
  const clock = yield* Clock.Clock
  return () => clock.currentTimeMillisUnsafe()
})
