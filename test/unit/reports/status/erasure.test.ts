/** The status reports a missed erasure deadline with its causes, and never calls an unchecked one met. */
import { assert, it } from "@effect/vitest"
import { defaultSettings } from "#core/config/settings.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { makeCollector } from "#reports/status/sections/erasure/collect.ts"
import { erasureLines } from "#reports/status/sections/erasure/view.ts"
import { away, EAST, report, statusOf, topology, WEST } from "./overview/reported-cluster.ts"

const DAY_MS = 86_400_000
const NOW_MS = 100 * DAY_MS

const statusAfter = (days, { runningMs = statusLimits.statusErasureCatchUpMs, answers = {}, settings = {} } = {}) => {
  const collector = makeCollector(() => ({
    begunAtMs: 0,
    erasedThroughMs: days === undefined ? 0 : NOW_MS - days * DAY_MS
  }))
  for (const nowMs of [5, 5 + runningMs]) collector.sample(nowMs)
  const status = statusOf(answers, {
    collector,
    databaseMs: NOW_MS,
    topology: { ...topology, settings: { ...defaultSettings, ...settings } }
  })
  return { lines: erasureLines(status.erasure), problem: status.problems.find(({ kind }) => kind === "erasure") }
}

it("says whether the deadline is met, missed or unchecked", () => {
  assert.deepEqual(statusAfter(undefined), {
    lines: ["the erasure deadline of 14 days has not been confirmed yet"],
    problem: undefined
  })
  assert.match(statusAfter(13).lines[0], /are erased, which meets/)
  assert.isUndefined(statusAfter(13).problem)
  assert.match(statusAfter(15).lines[0], /are erased, which misses/)
  assert.include(statusAfter(15).problem.why, "gc.failed")
})

it("names the bucket that delays an erasure", () => {
  const answers = Object.fromEntries(
    [EAST, WEST].map((name) => [name, { kind: "report", report: report({ buckets: away(WEST) }) }])
  )
  assert.include(statusAfter(15, { answers }).problem.why, `a bucket is unavailable: ${WEST}.`)
})

it("lets a restarted cluster catch up, and accepts that garbage collection is turned off", () => {
  assert.isUndefined(statusAfter(15, { runningMs: 60_000 }).problem)
  const { lines, problem } = statusAfter(15, { settings: { freeEnabled: false } })
  assert.include(lines, "nothing is erased while storage.free.enable is false")
  assert.isUndefined(problem)
})

it("does not call a deletion erased that garbage collection may not have noticed yet", () => {
  const settings = { erasureDeadlineMs: DAY_MS / 4, freeDelayMs: 5_000 }
  // The eraser had no work at midnight, but the records that were deleted just before then may be in new segments.
  assert.deepEqual(statusAfter(0, { settings }).lines, [
    "records that were deleted before 1970-04-10T23:15:00Z are erased, which meets the erasure deadline of 6 h"
  ])
})
