/**
 * Goal: agents write fewer segments while the cluster commits too many runs, and no other cluster is delayed. Method: the
 * tests pass in the time. They close the loop over a model of many agents, and then drive a segment buffer.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type AppliedEntry } from "#core/log/state/log-state.ts"
import { RunPace } from "#core/produce/flush-policy.ts"
import { BATCH, pending, setUp } from "./buffer-world.ts"

const LIMIT = 50_000
const AGENTS = 36
const COMMIT_MS = 250

const entryOf = (runs: number, appendTimeMs = Infinity) =>
  ({ effects: [{ kind: "segment-committed", runs: Array(runs), appendTimeMs }] }) as never as AppliedEntry

/** Lets three regions write to every partition for two minutes. Returns the intervals of the second minute. */
const intervalsOf = (partitions: number, flushIntervalMs: number): ReadonlyArray<number> => {
  const pace = new RunPace()
  const entry = entryOf(Math.round((3 * partitions) / AGENTS))
  const dueMs = Array.from({ length: AGENTS }, (_, agent) => (agent * flushIntervalMs) / AGENTS)
  const [commitsMs, intervals]: [Array<number>, Array<number>] = [[], []]
  for (let nowMs = 0; nowMs < 120_000; nowMs += 5) {
    for (; commitsMs[0]! <= nowMs; commitsMs.shift()) pace.noteApplied(entry, nowMs, nowMs)
    for (const [agent, atMs] of dueMs.entries()) {
      if (atMs > nowMs) continue
      const intervalMs = Math.max(flushIntervalMs, pace.intervalMs(LIMIT, nowMs))
      dueMs[agent] = nowMs + intervalMs
      commitsMs.push(nowMs + COMMIT_MS)
      if (nowMs > 60_000) intervals.push(intervalMs)
    }
  }
  return intervals
}

describe("the pace of runs", () => {
  it("delays nothing in a cluster below the limit", () => {
    assert.deepStrictEqual(new Set(intervalsOf(4_000, 250)), new Set([250]))
    assert.deepStrictEqual(new Set(intervalsOf(400, 25)), new Set([25]))
  })

  it.each([250, 25])("settles at about half a second for 12,000 partitions, from a flush interval of %i ms", (ms) => {
    for (const intervalMs of intervalsOf(12_000, ms)) assert.closeTo(intervalMs, 560, 120)
  })

  it("never exceeds one second, and ends with the overload", () => {
    const pace = new RunPace()
    pace.noteApplied(entryOf(10_000_000), 0, 0)
    assert.strictEqual(pace.intervalMs(LIMIT, 0), 1_000)
    assert.strictEqual(pace.intervalMs(LIMIT, 30_000), 0)
  })

  it("does not grow while an agent catches up on a log that was below the limit", () => {
    const pace = new RunPace()
    for (let atMs = 0; atMs < 60_000; atMs += 1_000) pace.noteApplied(entryOf(20_000, atMs), 0, 60_000)
    assert.strictEqual(pace.intervalMs(LIMIT, 0), 0)
  })
})

describe("a segment buffer in a cluster with too many runs", () => {
  const startOverloaded = Effect.fnUntraced(function* (segmentBytes: number) {
    const world = yield* setUp({ segmentBytes })
    yield* world.send(pending(0))
    for (const listener of world.listeners) listener(entryOf(1_000_000))
    yield* world.send(pending(0))
    return world
  })

  it.effect("waits for the longer interval", () =>
    Effect.gen(function* () {
      const { writes, settle } = yield* startOverloaded(1_000_000)
      yield* Effect.andThen(TestClock.adjust(999), settle)
      assert.lengthOf(writes, 1)
      yield* Effect.andThen(TestClock.adjust(1), settle)
      assert.lengthOf(writes, 2)
    })
  )

  it.effect("writes a full segment at once", () =>
    Effect.gen(function* () {
      const { writes, send } = yield* startOverloaded(2 * BATCH.length)
      assert.lengthOf(writes, 1)
      yield* send(pending(1))
      assert.lengthOf(writes, 2)
    })
  )
})
