/**
 * Goal: a PUT budget allows the rate that it promises, and no more. Method: the tests pass in the time. They try fixed
 * and random loads on the budget alone, and then a segment buffer that has a budget.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { PutBudget } from "#core/produce/flush-policy.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { BATCH, pending, setUp } from "./buffer-world.ts"

describe("a PUT budget", () => {
  it("of 0 sets no limit", () => {
    const budget = new PutBudget(0)
    for (let index = 0; index < 1_000; index++) {
      assert.strictEqual(budget.waitMs(0), 0)
      budget.take(0)
    }
  })

  it("starts with the tokens of one second, and never saves more", () => {
    for (const idleMs of [0, 3_600_000]) {
      const budget = new PutBudget(4)
      for (let index = 0; index < 4; index++) {
        assert.strictEqual(budget.waitMs(idleMs), 0)
        budget.take(idleMs)
      }
      assert.strictEqual(budget.waitMs(idleMs), 250)
      assert.strictEqual(budget.waitMs(idleMs + 100), 150)
      assert.strictEqual(budget.waitMs(idleMs + 250), 0)
    }
  })

  it("returns a wait in whole milliseconds, after which a token is available", () => {
    for (const perSecond of [1, 3, 7, 40, 9_999]) {
      const budget = new PutBudget(perSecond)
      let nowMs = 0
      for (let index = 0; index < 500; index++) {
        const waitMs = budget.waitMs(nowMs)
        assert.isTrue(Number.isSafeInteger(waitMs))
        nowMs += waitMs
        assert.strictEqual(budget.waitMs(nowMs), 0)
        budget.take(nowMs)
      }
    }
  })

  it("has no debt after segments that were full", () => {
    const budget = new PutBudget(2)
    for (let index = 0; index < 100; index++) budget.take(0)
    assert.strictEqual(budget.waitMs(0), 500)
  })

  it("tolerates a clock that stands still or goes back", () => {
    const budget = new PutBudget(1)
    budget.take(1_000)
    assert.strictEqual(budget.waitMs(500), 1_000)
    assert.strictEqual(budget.waitMs(1_500), 0)
  })

  it("allows at most its rate plus the saved tokens, under any load", () => {
    const random = pseudoRandom(7)
    for (let run = 0; run < 200; run++) {
      const perSecond = 1 + Math.floor(random() * 50)
      const budget = new PutBudget(perSecond)
      const taken: Array<number> = []
      let nowMs = 0
      while (nowMs < 5_000) {
        nowMs += Math.floor(random() ** 4 * 400)
        if (budget.waitMs(nowMs) > 0) {
          nowMs++
          continue
        }
        budget.take(nowMs)
        taken.push(nowMs)
      }
      const saved = Math.max(1, (perSecond * produceLimits.putBudgetSavedMs) / 1_000)
      let excess = -Infinity
      for (let from = 0; from < taken.length; from++) {
        for (let to = from; to < taken.length; to++) {
          const bound = saved + (perSecond * (taken[to]! - taken[from]!)) / 1_000
          excess = Math.max(excess, to - from + 1 - bound)
        }
      }
      assert.isAtMost(excess, 1e-6, `run ${run}`)
    }
  })
})

describe("a segment buffer with a PUT budget", () => {
  it.effect("writes at once while it has saved up PUT budget, and at the budget's pace when it is spent", () =>
    Effect.gen(function* () {
      const { append, writes, settle, written } = yield* setUp({
        flushIntervalMs: 10,
        putBudgetPerSecond: 4,
        segmentsInFlight: 64
      })
      yield* TestClock.adjust(10_000)
      const writeAll = Effect.gen(function* () {
        for (let ms = 0; ms < 1_000; ms += 10) {
          append(pending(0))
          yield* settle
          for (const index of writes.keys()) yield* written(index)
          yield* TestClock.adjust(10)
        }
      })
      yield* writeAll
      assert.isAtLeast(writes.length, 7, "four tokens were saved, and more have accrued since")
      assert.isAtMost(writes.length, 8)
      const before = writes.length
      yield* writeAll
      assert.strictEqual(writes.length - before, 4)
      yield* TestClock.adjust(10_000)
      const idle = writes.length
      append(pending(0))
      yield* settle
      assert.strictEqual(writes.length - idle, 1, "an idle agent has budget again")
    })
  )

  it.effect("does not delay full segments", () =>
    Effect.gen(function* () {
      const { append, writes, settle } = yield* setUp({
        segmentBytes: 2 * BATCH.length,
        putBudgetPerSecond: 1,
        segmentsInFlight: 8
      })
      yield* TestClock.adjust(10_000)
      for (let index = 0; index < 5; index++) {
        append(pending(0), pending(1))
        yield* settle
      }
      assert.strictEqual(writes.length, 5)
      append(pending(0))
      yield* TestClock.adjust(999)
      assert.strictEqual(writes.length, 5, "the full segments have used the tokens")
      yield* TestClock.adjust(1)
      assert.strictEqual(writes.length, 6, "they have left no debt")
    })
  )
})

/** Pseudo-random numbers from 0 to 1, the same each time. */
const pseudoRandom = (seed: number): (() => number) => {
  let state = seed
  return () => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647
}
