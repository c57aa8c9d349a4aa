/**
 * Goal: whoever drains a region sees how many clients are left in it, and does not count the question itself. Whoever
 * watches an evacuation does not hinder others who end it.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { followCopies, progressOf } from "../../../../../bin/commands/region/region.ts"
import { programLimits } from "../../../../../bin/limits.ts"

const status = (connections, ...states) => {
  const agents = states.map((state, index) => ({ name: `east-${index}`, state, roles: ["serve"] }))
  return { answeredBy: "east-0", regions: [{ name: "east", connections, agents }] }
}

describe("the progress of a change of a region", () => {
  it("ends when no client is left, or when an agent serves them again", () => {
    assert.deepStrictEqual(progressOf(status(3, "fenced"), "drain", "east"), {
      text: "client connections remaining in east: 2",
      isDone: false
    })
    assert.isTrue(progressOf(status(1, "fenced"), "drain", "east").isDone)
    assert.isFalse(progressOf({ ...status(1, "fenced"), answeredBy: "west-0" }, "drain", "east").isDone)
    assert.deepStrictEqual(progressOf(status(0, "fenced"), "restore", "east"), {
      text: "waiting for east to serve clients again (ready agents: 0 of 1)",
      isDone: false
    })
    assert.deepStrictEqual(progressOf(status(0, "ready", "fenced"), "restore", "east"), {
      text: "east serves clients again (ready agents: 1 of 2)",
      isDone: true
    })
  })

  it("does not wait for the idle connections of clients that other regions serve", () => {
    const regions = [{ name: "east", connections: 2, unusedConnections: 2, agents: [] }]
    assert.deepStrictEqual(progressOf({ regions }, "drain", "east"), {
      text: "client connections remaining in east: 0 (not counting 2 idle)",
      isDone: true
    })
  })
})

describe("an evacuation that is watched", () => {
  it.effect("is over when somebody restores the region, which stays in service", () =>
    Effect.gen(function* () {
      const leaving = { drained: ["west"], rest: [{ bucket: "w", unchecked: [], waitMs: 0, copiesMissing: 1 }] }
      let questions = 0
      // It is restored after the second question.
      const ask = (question) => {
        assert.strictEqual(question, "watch", "anything else would take the region out again")
        questions += 1
        return Effect.succeed(questions <= 2 ? leaving : { drained: [] })
      }
      const watching = yield* Effect.forkChild(Effect.flip(followCopies(ask, "west")), { startImmediately: true })
      yield* Effect.repeat(TestClock.adjust(programLimits.regionCheckMs), {
        until: () => watching.pollUnsafe() !== undefined
      })
      assert.match((yield* Fiber.join(watching)).message, /west was restored in the meantime/)
      assert.strictEqual(questions, 3)
    })
  )
})
