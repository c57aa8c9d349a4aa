/** Checks the order in which calls reach the SQLite thread, with calls that the test completes. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { type CallClass } from "#backends/metadata/call-classes.ts"
import { BulkTurns } from "#backends/metadata/sqlite/store.ts"

describe("bulk calls on SQLite", () => {
  it.live("do not hold up an append, and a write overtakes the deletions that are waiting", () =>
    Effect.gen(function* () {
      const turns = new BulkTurns()
      const sent: Array<CallClass> = []
      const responds = Deferred.makeUnsafe<void>()
      const classes = ["bulk-delete", "bulk-delete", "bulk-delete", "bulk-write", "append", "request"] as const
      const calls = yield* Effect.forEach(classes, (callClass) => {
        const call = Effect.suspend(() => (sent.push(callClass), Deferred.await(responds)))
        return Effect.forkChild(turns.run(callClass, call), { startImmediately: true })
      })
      assert.deepEqual(sent.splice(0), ["bulk-delete", "append", "request"])
      yield* Deferred.succeed(responds, undefined)
      yield* Fiber.joinAll(calls)
      assert.deepEqual(sent, ["bulk-write", "bulk-delete", "bulk-delete"])
    })
  )
})
