/** Tests that concurrent callers share one status, and how the agents that have left and the rates are remembered. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { RateWindow } from "#reports/status/rate-window.ts"
import { GoneAgents, shared } from "#reports/status/status-board.ts"

const fork = <A>(effect: Effect.Effect<A>) => Effect.forkChild(effect, { startImmediately: true })

describe("a shared computation", () => {
  it.effect("runs once for all callers that arrive while it runs or is cached", () =>
    Effect.gen(function* () {
      let count = 0
      const question = Effect.delay(
        Effect.sync(() => ++count),
        500
      )
      const ask = yield* shared(question, () => 1_000)
      const first = yield* fork(ask)
      yield* TestClock.adjust(400)
      const second = yield* fork(ask)
      yield* TestClock.adjust(100)
      assert.deepStrictEqual([yield* Fiber.join(first), yield* Fiber.join(second)], [1, 1])
      yield* TestClock.adjust(999)
      assert.strictEqual(yield* ask, 1)
      yield* TestClock.adjust(1)
      const third = yield* fork(ask)
      yield* TestClock.adjust(500)
      assert.strictEqual(yield* Fiber.join(third), 2)
    })
  )

  it.effect("runs again after a defect", () =>
    Effect.gen(function* () {
      let count = 0
      const ask = yield* shared(
        Effect.sync(() => (++count === 1 ? assert.fail("a defect") : count)),
        () => 1_000
      )
      assert.isTrue(Exit.isFailure(yield* Effect.exit(ask)))
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(yield* Effect.exit(ask), Exit.succeed(2))
    })
  )

  it.effect("continues for the other callers if the first one is interrupted", () =>
    Effect.gen(function* () {
      const ask = yield* shared(Effect.delay(Effect.succeed("status"), 500), () => 1_000)
      const [first, second] = [yield* fork(ask), yield* fork(ask)]
      yield* TestClock.adjust(100)
      yield* Fiber.interrupt(first)
      yield* TestClock.adjust(400)
      assert.strictEqual(yield* Fiber.join(second), "status")
    })
  )
})

describe("agents that left", () => {
  const agent = (name: string, session = name) => ({ name, session }) as AgentRecord
  const names = ({ all }: GoneAgents) => all.map(({ agent: { name }, goneAtMs }) => [name, goneAtMs])

  it("are remembered until they rejoin, within limits of time and number", () => {
    const gone = new GoneAgents({ keptMs: 1_000, countMax: 2 })
    gone.observe(
      ["a", "b", "c", "d"].map((name) => agent(name)),
      0
    )
    gone.observe([agent("a"), agent("b"), agent("c")], 100)
    assert.deepStrictEqual(names(gone), [["d", 100]])
    gone.observe([agent("a")], 200)
    assert.deepStrictEqual(names(gone), [
      ["b", 200],
      ["c", 200]
    ])
    gone.observe([agent("a"), agent("b", "another process")], 300)
    assert.deepStrictEqual(names(gone), [["c", 200]])
    gone.observe([agent("a")], 1_250)
    assert.deepStrictEqual(names(gone), [["b", 1_250]])
  })
})

it("a rate is the increase over the window, starts from 0 for a new name, and is 0 after a reset", () => {
  const window = new RateWindow(3)
  const ratesAt = (atMs: number, counts: Record<string, Array<number>>) => {
    window.add(atMs, new Map(Object.entries(counts)))
    return Object.fromEntries(window.rates())
  }
  assert.deepStrictEqual(ratesAt(0, { a: [0] }), { a: [0] })
  for (const atMs of [1_000, 2_000]) ratesAt(atMs, { a: [100] })
  assert.deepStrictEqual(ratesAt(3_000, { a: [300], b: [50] }), { a: [100], b: [25] })
  assert.deepStrictEqual(ratesAt(4_000, { a: [10] }), { a: [0] })
})
