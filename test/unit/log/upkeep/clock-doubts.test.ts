/**
 * Goal: what was stamped while the database's clock was behind is kept for its whole time, and not much longer.
 * Method: a sequencer with two settable clocks stores its doubts in a log state. `DAY_MS` is the time to keep.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { expiryTimeOf, noteClockDoubt } from "#core/log/upkeep/clock-doubts.ts"
import { purgeTopics } from "#core/log/upkeep/topic-purger.ts"
import { NOW_MS, settle, stateWithTopic, TOPIC } from "../log-builders.ts"

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

const setUp = () => {
  const state = stateWithTopic()
  const submit = (command) => Effect.sync(() => settle(state, [command])[0] as never)
  const observe = (databaseMs: number, wallMs: number) => {
    const clocks = { databaseMs: () => databaseMs, reportedMs: () => databaseMs, wallMs: () => wallMs }
    Effect.runSync(noteClockDoubt({ state, submit }, clocks))
  }
  const isExpired = (stampMs: number, nowMs: number) => stampMs + DAY_MS < expiryTimeOf(state, nowMs, DAY_MS)
  return { state, submit, observe, isExpired }
}

it("a topic that was deleted while the database's clock was 8 days behind keeps its grace period", () => {
  const { state, submit, observe } = setUp()
  const trueMs = NOW_MS + 8 * DAY_MS
  observe(NOW_MS, trueMs)
  settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
  observe(trueMs + HOUR_MS, trueMs + HOUR_MS)
  const keptAt = (nowMs: number) => {
    Effect.runSync(purgeTopics({ state, submit, steadyMs: () => nowMs }))
    return state.keptTopics.size
  }
  assert.deepEqual([keptAt(trueMs + DAY_MS - 1), keptAt(trueMs + DAY_MS + HOUR_MS)], [1, 0])
})

it("a sequencer's clock that was a year ahead for an hour delays expiry by an hour, and only for that hour's times", () => {
  const { observe, isExpired } = setUp()
  observe(NOW_MS, NOW_MS + 365 * DAY_MS)
  observe(NOW_MS + HOUR_MS, NOW_MS + HOUR_MS)
  assert.isTrue(isExpired(NOW_MS - HOUR_MS, NOW_MS + DAY_MS - HOUR_MS + 1))
  assert.isFalse(isExpired(NOW_MS, NOW_MS + DAY_MS + HOUR_MS - 1))
  assert.isTrue(isExpired(NOW_MS, NOW_MS + DAY_MS + HOUR_MS))
})

it("a lasting difference needs one entry, and delays expiry only by about that difference", () => {
  const { state, observe, isExpired } = setUp()
  const { seq } = state
  for (let hour = 0; hour < 48; hour++) observe(NOW_MS + hour * HOUR_MS, NOW_MS + hour * HOUR_MS + 60_000 + hour)
  assert.equal(state.seq, seq + 1)
  assert.deepEqual(
    [60_000, 70_000].map((lateMs) => isExpired(NOW_MS, NOW_MS + DAY_MS + lateMs)),
    [false, true]
  )
})

it("any number of disagreements is stored in limited space, and none is forgotten", () => {
  const { state, observe, isExpired } = setUp()
  const times = Array.from({ length: 3 * logLimits.clockDoubtsMax }, (_, index) => NOW_MS + index * 2 * HOUR_MS)
  for (const timeMs of times) {
    observe(timeMs - HOUR_MS, timeMs)
    observe(timeMs + 1, timeMs + 1)
  }
  assert.equal(state.configsOf({ type: "broker", name: "clock-doubts" }).size, logLimits.clockDoubtsMax)
  for (const timeMs of times) assert.isFalse(isExpired(timeMs - HOUR_MS, timeMs + DAY_MS - 1))
})
