/**
 * Goal: no topic is pinned while an agent that has missed a deletion can still hold a lease.
 * Method: the holder of the lease and the pinning agent are tested separately, on the test clock.
 */
import { assert, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { unavailable } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { makeStateLease, withPinDelay } from "#core/log/state-lease.ts"
import { applyEffects, createTopicOf, settle, stateWithTopic, TOPIC } from "./log-builders.ts"

const { stateLeaseMs, stateLeaseFallbackMs } = logLimits
const PIN = [["meridian.placement", "local:west"]]
const PINNING = { kind: "configure", resource: { type: "topic", name: TOPIC }, before: [], after: PIN }

const runWithin = Effect.fnUntraced(function* (ms: number, effect: Effect.Effect<unknown, unknown>) {
  const fiber = yield* Effect.forkChild(Effect.ignore(effect), { startImmediately: true })
  yield* TestClock.adjust(ms)
  yield* Fiber.join(fiber)
})

it.effect("a lease counts from the start of its barrier", () =>
  Effect.gen(function* () {
    const barriers = { ownBarrier: Effect.sleep(stateLeaseMs - 1) }
    const { ownBarrier, lease } = makeStateLease({ barriers, clock: yield* Clock.Clock })
    yield* runWithin(stateLeaseMs - 1, ownBarrier)
    assert.isTrue(lease.isValid())
    yield* TestClock.adjust(1)
    assert.isFalse(lease.isValid())
  })
)

it.effect.each([true, false])("the sequencer renews a lease only if its entry is applied (%s)", (isApplied) =>
  Effect.gen(function* () {
    const barriers = { ownBarrier: Effect.fail(unavailable("definite", "the database is down")) }
    const submitter = {
      submit: (_, resume) => resume(isApplied ? { result: {} } : { error: unavailable("indefinite", "") })
    }
    const { lease } = makeStateLease({ barriers, submitter, clock: yield* Clock.Clock })
    yield* runWithin(stateLeaseFallbackMs, lease.renew)
    assert.strictEqual(lease.isValid(), isApplied)
  })
)

it.effect.each([
  ["a pinned creation waits", { ...createTopicOf("orders", 2), configs: PIN }, true],
  ["a pin waits", PINNING, true],
  ["a mirror's pin waits", { kind: "conditional", command: PINNING }, true],
  ["the restore of a pinned topic waits", { kind: "restore-topic", topicId: TOPIC }, true],
  ["an ordinary creation does not wait", createTopicOf("orders", 2), false],
  ["another change of a pinned topic does not wait", { ...PINNING, before: PIN }, false]
])("on an agent that has started after a deletion, %s", ([, command, isDelayed]) =>
  Effect.gen(function* () {
    const [state, clock] = [stateWithTopic(), yield* Clock.Clock]
    applyEffects(state, [{ kind: "configured", resource: PINNING.resource, configs: PIN }])
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    let submittedAtMs = 0
    const submit = () => Effect.sync(() => (submittedAtMs = clock.currentTimeMillisUnsafe()))
    yield* runWithin(2 * stateLeaseMs, withPinDelay({ state, onApplied: () => {} }, clock, submit)(command))
    assert.strictEqual(submittedAtMs > stateLeaseMs, isDelayed)
  })
)
