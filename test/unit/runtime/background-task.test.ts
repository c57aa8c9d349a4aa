/** Goal: a background task runs on its owner only, and survives failures. Method: tasks that count their passes, on the test clock. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber, Latch } from "effect"
import { TestClock } from "effect/testing"
import { runUntilDefect, startBackgroundTask } from "#core/runtime/background-task.ts"
import { telemetryLimits } from "#core/telemetry/limits.ts"
import { LogCollector } from "../../support/log-collector.ts"

const PAUSE_MS = 100
const TASK = { pauseMs: PAUSE_MS, failureEvent: "gc.failed" } as const

describe("a background task", () => {
  it.effect("runs on one agent, and moves to another when that agent leaves the membership", () =>
    Effect.gen(function* () {
      let members = ["a", "b", "c"].map((session) => ({ session }))
      const ran: Array<string> = []
      for (const self of members) {
        const owner = { taskName: "task", agents: { self, members: () => members } }
        yield* startBackgroundTask({
          ...TASK,
          work: Effect.sync(() => ran.push(self.session)),
          owner,
          pausesFirst: true
        })
      }
      yield* TestClock.adjust(2 * PAUSE_MS)
      const [first] = ran
      assert.deepStrictEqual(ran.splice(0), [first, first])

      members = members.filter(({ session }) => session !== first)
      yield* TestClock.adjust(PAUSE_MS)
      assert.lengthOf(ran, 1)
      assert.notStrictEqual(ran[0], first)
    })
  )

  it.effect("continues after a defect, and logs the first defect since the last success", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const passes = [Effect.die("bug"), Effect.die("bug"), Effect.void, Effect.die("bug")]
      yield* startBackgroundTask({ ...TASK, work: Effect.suspend(() => passes.shift() ?? Effect.void) })
      yield* TestClock.adjust(4 * PAUSE_MS)
      assert.deepStrictEqual(logs.events(), ["task.internal_error", "task.internal_error"])
    }).pipe(Effect.provide(logs.layer))
  })

  it.effect("continues after work that ends with an interruption, and stops silently with its scope", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const passes = [Effect.interrupt, Effect.void, Effect.never]
      yield* Effect.scoped(
        Effect.andThen(
          startBackgroundTask({ ...TASK, work: Effect.suspend(() => passes.shift() ?? Effect.void) }),
          TestClock.adjust(4 * PAUSE_MS)
        )
      )
      assert.isEmpty(passes)
      assert.deepStrictEqual(logs.events(), ["task.internal_error"])
    }).pipe(Effect.provide(logs.layer))
  })

  it.effect("logs only the defect of work that has no failure event, however long the defect lasts", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      yield* startBackgroundTask({ work: Effect.die("bug"), pauseMs: PAUSE_MS })
      yield* TestClock.adjust(3 * telemetryLimits.failureLogMs)
      assert.deepStrictEqual(logs.events(), ["task.internal_error"])
    }).pipe(Effect.provide(logs.layer))
  })

  it.effect("logs a persistent failure once, and then its end", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      let isFailing = true
      yield* startBackgroundTask({
        ...TASK,
        work: Effect.suspend(() => (isFailing ? Effect.fail({ message: "down" }) : Effect.void))
      })
      yield* TestClock.adjust(3 * telemetryLimits.failureLogMs)
      isFailing = false
      yield* TestClock.adjust(3 * PAUSE_MS)
      assert.deepStrictEqual(logs.events(), ["gc.failed", "task.recovered"])
      assert.include(logs.fieldsOf("gc.failed")[0], { why: "down" })
      assert.include(logs.fieldsOf("task.recovered")[0], { failureEvent: "gc.failed" })
    }).pipe(Effect.provide(logs.layer))
  })

  it.effect("ends a pause early when it is woken", () =>
    Effect.gen(function* () {
      const signal = Latch.makeUnsafe()
      let passes = 0
      const work = Effect.map(signal.close, () => (passes += 1))
      yield* startBackgroundTask({ work, pauseMs: PAUSE_MS, wakeOn: signal.await })
      yield* TestClock.adjust(1)
      yield* signal.open
      yield* TestClock.adjust(1)
      assert.strictEqual(passes, 2)
      yield* TestClock.adjust(PAUSE_MS)
      assert.strictEqual(passes, 3)
    })
  )

  it.effect("counts the failures since the last success, for its pauses", () =>
    Effect.gen(function* () {
      const down = Effect.fail({ message: "down" })
      const passes = [down, down, Effect.void, down]
      const counts: Array<number> = []
      const pauseMs = (_passMs: number, _result: unknown, failures: number): number => {
        counts.push(failures)
        return PAUSE_MS
      }
      yield* startBackgroundTask({ ...TASK, work: Effect.suspend(() => passes.shift() ?? Effect.never), pauseMs })
      yield* TestClock.adjust(4 * PAUSE_MS)
      assert.deepStrictEqual(counts, [1, 2, 0, 1])
    })
  )

  it.effect("in its owner's fiber survives a failure, and stops the owner at a defect", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const down = Effect.fail({ message: "down" })
      const passes = [down, down, Effect.void, Effect.die("bug")]
      const work = Effect.suspend(() => passes.shift() ?? Effect.void)
      const events = { failureEvent: "mirror.task_failed", recoveryEvent: "mirror.task_recovered" } as const
      const owner = yield* Effect.forkScoped(runUntilDefect({ work, pauseMs: telemetryLimits.failureLogMs, ...events }))
      yield* TestClock.adjust(4 * telemetryLimits.failureLogMs)
      assert.deepStrictEqual(logs.events(), ["mirror.task_failed", "mirror.task_recovered"])
      assert.isTrue(Exit.hasDies(yield* Fiber.await(owner)))
    }).pipe(Effect.provide(logs.layer))
  })
})
