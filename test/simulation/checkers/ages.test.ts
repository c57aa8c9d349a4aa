// The checker of ages excuses an early deletion only after two clocks have had the same error.
import { expect, it } from "vitest"
import { logLimits } from "#core/log/limits.ts"
import { Ages, PASSERS } from "./ages.ts"

const HOUR_MS = 3_600_000
/** The length of an error that an agent may miss. */
const SHORT_MS = 500

/** Removes offsets that are kept for an hour, after the clock has had the errors `[durationMs, aheadMs]` in turn. */
const removeAfter = (periods, agentAheadMs = 2 * HOUR_MS) => {
  const clockErrors = []
  const groupId = `${PASSERS}0`
  let nowMs = 0
  const ages = new Ages({ keepsMs: HOUR_MS, nowMs: () => nowMs, clockErrors })
  ages.agentClockIsAhead(agentAheadMs)
  ages.applied({ kind: "offsets-committed", groupId }, 1)
  for (const [durationMs, aheadMs] of [[10_000, 0], ...periods]) {
    clockErrors.push({ atMs: nowMs, aheadMs })
    nowMs += durationMs
  }
  return () => ages.applied({ kind: "offsets-removed", groupId }, 2)
}

const shortErrors = Array.from({ length: 8 }, (_, index) => [SHORT_MS, HOUR_MS + index])
const remainingMs = logLimits.clockSteadyMs - shortErrors.length * SHORT_MS

it("a clock that is ahead for long enough excuses a deletion, even if its error changes often", () => {
  expect(removeAfter([...shortErrors, [remainingMs, HOUR_MS]])).not.toThrow()
})

it("the database's clock alone excuses no deletion", () => {
  for (const aheadMs of [HOUR_MS, -HOUR_MS]) {
    expect(removeAfter([[logLimits.clockSteadyMs, aheadMs]], aheadMs)).not.toThrow()
    expect(removeAfter([[logLimits.clockSteadyMs, aheadMs]], 0)).toThrow("before its time")
  }
})

it("a clock that is not ahead for long enough excuses no deletion", () => {
  expect(removeAfter([[remainingMs, HOUR_MS]])).toThrow("before its time")
  expect(removeAfter([...shortErrors, [logLimits.clockSteadyMs, 0]])).toThrow("before its time")
  expect(removeAfter([...shortErrors, [2_000, 0], [remainingMs, HOUR_MS]])).toThrow("before its time")
})

it("repeated spikes of the clock excuse no deletion", () => {
  const spike = [
    [SHORT_MS, HOUR_MS],
    [SHORT_MS, 0]
  ]
  expect(removeAfter(Array.from({ length: logLimits.clockSteadyMs / SHORT_MS }, () => spike).flat())).toThrow(
    "before its time"
  )
})
