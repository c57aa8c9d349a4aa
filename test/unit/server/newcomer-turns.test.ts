/** Goal: a crowd of new clients holds nobody up for longer than a short turn, and each of it has its turn. Method: a clock of the test's own. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, FiberSet } from "effect"
import { makeConnectionSet } from "#core/server/connection-set.ts"
import { serverLimits } from "#core/server/limits.ts"
import { NewcomerTurns } from "#core/server/connection-queue.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { TestClock } from "effect/testing"
import { framed, MemoryTransport } from "./memory-transport.ts"

const requestMs = 0.3

describe("the first requests of clients that come with many others", () => {
  it.effect("begin in their order, some in each turn, also behind one with a defect", () =>
    Effect.gen(function* () {
      let nowMs = 0
      const run = yield* FiberSet.makeRuntime<never, void>()
      const turns = new NewcomerTurns(() => nowMs, run)
      const begun: Array<number> = []
      for (let number = 0; number < 100; number++) {
        // The last come first.
        turns.begin(99 - number, () => {
          nowMs += requestMs
          begun.push(number)
          if (number === 10) throw new Error("a defect")
        })
      }
      assert.isEmpty(begun)
      let before = 0
      while (begun.length < 100) {
        yield* Effect.yieldNow
        assert.isAtMost(begun.length - before, Math.ceil(serverLimits.newcomersTurnMs / requestMs))
        before = begun.length
      }
      assert.deepStrictEqual(
        begun,
        begun.toSorted((left, right) => right - left)
      )
      turns.begin(100, () => void begun.push(100))
      yield* Effect.yieldNow
      yield* Effect.yieldNow
      assert.strictEqual(begun.at(-1), 100)
    })
  )

  it.effect("begin after those of clients that were there, until they are no newcomers any more", () =>
    Effect.gen(function* () {
      const counters = { connectionsAccepted: 0, connectionsFailed: 0, socketsPaused: 0 }
      const requestBudget = new RequestBudget(100_000)
      const set = yield* makeConnectionSet({ listener: "kafka", idleMs: 60_000, requestBudget, counters })
      const asked: Array<string> = []
      const dispatch = (frame: Buffer) => {
        asked.push(frame.toString())
        return Effect.succeed({ chunks: [] })
      }
      const dispatcher = { traitsOf: () => ({ overlaps: true }), dispatch }
      const policy = { frameBytesMax: 100, requestsInFlightMax: 5, dispatcher }
      const transports = Array.from({ length: serverLimits.connectionsAtOnce + 10 }, () => new MemoryTransport())
      for (const transport of transports) set.accept(transport, policy)
      yield* TestClock.adjust(1_000)
      const [known, newcomer] = [transports[0]!, transports.at(-1)!]
      for (let number = 0; number <= serverLimits.newcomerRequests + 1; number++) {
        newcomer.receive(framed(Buffer.from("newcomer")))
        known.receive(framed(Buffer.from("resident")))
        const isNew = number > 0 && number <= serverLimits.newcomerRequests
        assert.deepStrictEqual(asked, isNew ? ["resident"] : ["newcomer", "resident"])
        yield* TestClock.adjust(1)
        assert.lengthOf(asked.splice(0), 2)
      }
    })
  )
})
