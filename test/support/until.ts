/**
 * The one way for a test to wait: for a condition, never for an amount of time.
 *
 *     const status = await until("the agent is ready", () => readStatus(port))
 *     yield* untilEffect("the socket is closed", () => server.openSockets === 0)
 *     const tookMs = yield* advanceUntil("another agent takes over", () => other.view.isActing())
 *
 * `until` and `untilEffect` wait for sockets, threads and processes. Their deadline only catches a hang, so a test must
 * not use it to prove that something is fast. `advanceUntil` moves the test clock, so its limit and its result are
 * exact on any machine.
 */
import { setTimeout as pause } from "node:timers/promises"
import { Effect } from "effect"
import { TestClock } from "effect/testing"

/** The awaited condition, in words. A function is called on failure, so it can also describe the last state. */
type Description = string | (() => string)

/** A condition returns one of these until it is met. Any other value ends the wait and is its result. */
type NotYet = false | undefined | null

/**
 * A wait for something slow, such as the start of a real Kafka broker, passes its own deadline before the condition.
 */
type WithDeadline<Condition> = [condition: Condition] | [deadlineMs: number, condition: Condition]

const DEADLINE_MS = 120_000
const PAUSE_MS_MAX = 50
const STEP_MS = 10
const WITHIN_TEST_MS = 60_000

const withDeadline = <C>(rest: WithDeadline<C>): [number, C] => (rest.length === 2 ? rest : [DEADLINE_MS, rest[0]])

const isMet = <A>(value: A | NotYet): value is A => value !== false && value !== undefined && value !== null

const gaveUp = (what: Description, after: string): Error =>
  new Error(`gave up after ${after} waiting until: ${typeof what === "string" ? what : what()}`)

/** Returns the pause between two checks. It grows with the time waited, and fails after the deadline. */
const pacer = (what: Description, deadlineMs: number): (() => Promise<void>) => {
  // Some tests replace `performance.now` and `Date.now`, so the deadline uses neither.
  const startSeconds = process.uptime()
  return async () => {
    const waitedMs = (process.uptime() - startSeconds) * 1_000
    if (waitedMs > deadlineMs) throw gaveUp(what, `${deadlineMs} ms`)
    await pause(Math.min(1 + waitedMs / 10, PAUSE_MS_MAX))
  }
}

/** Polls in real time. An exception from the condition ends the wait. */
export const until = async <A>(
  what: Description,
  ...rest: WithDeadline<() => A | NotYet | Promise<A | NotYet>>
): Promise<A> => {
  const [deadlineMs, condition] = withDeadline(rest)
  const pace = pacer(what, deadlineMs)
  for (;;) {
    const value = await condition()
    if (isMet(value)) return value
    await pace()
  }
}

/** `until` as an effect. It polls in real time even under the test clock, and does not move that clock. */
export const untilEffect = <A, E = never, R = never>(
  what: Description,
  ...rest: WithDeadline<(() => A | NotYet) | Effect.Effect<A | NotYet, E, R>>
): Effect.Effect<A, E, R> =>
  Effect.gen(function* () {
    const [deadlineMs, condition] = withDeadline(rest)
    const pace = pacer(what, deadlineMs)
    for (;;) {
      const value = Effect.isEffect(condition) ? yield* condition : condition()
      if (isMet(value)) return value
      yield* Effect.promise(pace)
    }
  })

/**
 * Advances the test clock in steps until the condition holds, and returns how many milliseconds of test time that took.
 */
export const advanceUntil = Effect.fnUntraced(function* (
  what: Description,
  condition: () => boolean,
  { stepMs = STEP_MS, withinMs = WITHIN_TEST_MS }: { readonly stepMs?: number; readonly withinMs?: number } = {}
) {
  for (let elapsedMs = 0; elapsedMs <= withinMs; elapsedMs += stepMs) {
    if (condition()) return elapsedMs
    yield* TestClock.adjust(stepMs)
  }
  throw gaveUp(what, `${withinMs} ms of test time`)
})

/**
 * Polls in test time while something else moves the test clock (stepped-clock.ts), so it cannot miss a short-lived
 * state.
 */
export const untilStepped = Effect.fnUntraced(function* <A, E, R>(
  what: Description,
  condition: Effect.Effect<A | NotYet, E, R>
) {
  for (let pausedMs = 0; pausedMs <= WITHIN_TEST_MS; pausedMs += STEP_MS) {
    const value = yield* condition
    if (isMet(value)) return value
    yield* Effect.sleep(STEP_MS)
  }
  throw gaveUp(what, `${WITHIN_TEST_MS} ms of test time`)
})
