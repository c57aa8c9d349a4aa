import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as MemoryStore from "#backends/metadata/memory.ts"
import { LogClock } from "#core/log/tail/log-clock.ts"
import { logLimits } from "#core/log/limits.ts"
import { MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"

const DATABASE_MS = 1_800_000_000_000

const setUp = Effect.gen(function* () {
  const database = { nowMs: DATABASE_MS, thereMs: 0, backMs: 0 }
  const store: MetadataStore["Service"] = {
    ...(yield* MemoryStore.make),
    now: Effect.gen(function* () {
      yield* Effect.sleep(database.thereMs)
      const { nowMs } = database
      yield* Effect.sleep(database.backMs)
      return nowMs
    })
  }
  const state = { timeMs: 0, epoch: 1, formatLevel: 2, producerTimeMs: 0 }
  const clock = yield* Clock.Clock
  const logClock = new LogClock({ store, clock, state })
  const look = Effect.gen(function* () {
    const looking = yield* Effect.forkChild(logClock.sample, { startImmediately: true })
    yield* TestClock.adjust(database.thereMs)
    yield* TestClock.adjust(database.backMs)
    yield* Fiber.join(looking)
  })
  return { database, state, logClock, look }
})

describe("LogClock", () => {
  it.effect("has a steady time at once if its warm-up is disabled, and still ignores a forward jump", () =>
    Effect.gen(function* () {
      const { database, state } = yield* setUp
      const store = { ...(yield* MemoryStore.make), now: Effect.sync(() => database.nowMs) }
      const logClock = new LogClock({ store, clock: yield* Clock.Clock, state, hasWarmup: false })
      yield* TestClock.setTime(DATABASE_MS + 86_400_000)
      yield* logClock.sample
      database.nowMs += 86_400_000
      yield* logClock.sample
      assert.strictEqual(logClock.steadyMs(), DATABASE_MS)
    })
  )

  it.effect("uses the database's clock, whatever the local clock shows", () =>
    Effect.gen(function* () {
      const { logClock, look } = yield* setUp
      yield* TestClock.setTime(DATABASE_MS + 86_400_000)
      yield* look
      assert.strictEqual(logClock.nowMs(), DATABASE_MS)
      assert.strictEqual(logClock.wallAheadMs(), 86_400_000)
      yield* TestClock.adjust(1_500)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + 1_500)
    })
  )

  it.effect("is not affected when the local clock is set back", () =>
    Effect.gen(function* () {
      const { logClock, look } = yield* setUp
      yield* TestClock.setTime(DATABASE_MS)
      yield* look
      yield* TestClock.setTime(1_000)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS)
    })
  )

  it.effect("is not adjusted by a slow response that is consistent with its current estimate", () =>
    Effect.gen(function* () {
      const { database, logClock, look } = yield* setUp
      yield* look
      yield* TestClock.adjust(10_000)
      database.nowMs = DATABASE_MS + 10_000 + 3_000
      database.thereMs = 3_000
      database.backMs = 1_000
      yield* look
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + 14_000)
      database.backMs = 0
      database.nowMs = DATABASE_MS + 14_000 + 3_000 + 500
      yield* look
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + 17_500, "ahead by 0.5 s of what was possible")
    })
  )

  it.effect("advances slowly if the database's clock is set back behind the log's time", () =>
    Effect.gen(function* () {
      const { database, state, logClock, look } = yield* setUp
      yield* TestClock.setTime(DATABASE_MS - 60_000)
      yield* look
      state.timeMs = DATABASE_MS
      database.nowMs = DATABASE_MS - 60_000
      yield* look
      assert.strictEqual(logClock.nowMs(), DATABASE_MS)
      yield* TestClock.adjust(500)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + 250)
      yield* TestClock.adjust(58_500)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + 1_000, "little ahead of the log while nothing is committed")
      yield* TestClock.adjust(3_000)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + 2_000, "reached again")
    })
  )

  it.effect("advances at half speed while it is ahead of the database, however frequent commits are", () =>
    Effect.gen(function* () {
      const { database, state, logClock, look } = yield* setUp
      yield* TestClock.setTime(DATABASE_MS - 3_600_000)
      yield* look
      state.timeMs = DATABASE_MS
      database.nowMs = DATABASE_MS - 3_600_000
      yield* look
      for (let ms = 0; ms < 10_000; ms++) {
        yield* TestClock.adjust(1)
        state.timeMs = logClock.nowMs()
      }
      assert.isAtLeast(state.timeMs, DATABASE_MS + 4_990)
      assert.isAtMost(state.timeMs, DATABASE_MS + 5_000)
    })
  )

  it.effect("reads the database's clock periodically", () =>
    Effect.gen(function* () {
      const { database, logClock } = yield* setUp
      yield* Effect.forkChild(logClock.watch, { startImmediately: true })
      yield* TestClock.adjust(0)
      database.nowMs = DATABASE_MS + logLimits.logClockReadMs + 4_000
      yield* TestClock.adjust(logLimits.logClockReadMs - 1)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + logLimits.logClockReadMs - 1)
      yield* TestClock.adjust(1)
      assert.strictEqual(logClock.nowMs(), DATABASE_MS + logLimits.logClockReadMs + 4_000)
    })
  )
})

describe("the time that elapses on the sequencer", () => {
  it.effect("is reported until the log has counted it, and restarts at zero in each epoch", () =>
    Effect.gen(function* () {
      const { database, state, logClock, look } = yield* setUp
      yield* look
      assert.strictEqual(logClock.times().uncountedMs, 0)
      yield* TestClock.adjust(5_000)
      database.nowMs = DATABASE_MS + 30 * DAY_MS
      yield* look
      const { uncountedMs } = logClock.times()
      assert.strictEqual(uncountedMs, 5_000)
      yield* TestClock.adjust(70)
      state.producerTimeMs += uncountedMs!
      assert.strictEqual(logClock.times().uncountedMs, 70)
      state.epoch += 2
      assert.strictEqual(logClock.times().uncountedMs, 0, "another sequenced meanwhile, and counted by itself")
    })
  )
})

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

/** Starts a log clock whose machine and database can each have a wrong time. `now` returns the true time. */
const watching = Effect.gen(function* () {
  const right = yield* Clock.Clock
  const now = () => right.currentTimeMillisUnsafe()
  const database = { aheadMs: 0, isAway: false }
  const machine = { aheadMs: 0 }
  const clock: Clock.Clock = Object.create(right, {
    currentTimeMillisUnsafe: { value: () => now() + machine.aheadMs }
  })
  const store: MetadataStore["Service"] = {
    ...(yield* MemoryStore.make),
    now: Effect.suspend(() => (database.isAway ? Effect.fail(AWAY) : Effect.succeed(now() + database.aheadMs)))
  }
  const state = { timeMs: 0, epoch: 1, formatLevel: 2, producerTimeMs: 0 }
  yield* TestClock.setTime(DATABASE_MS)
  const start = Effect.gen(function* () {
    const logClock = new LogClock({ store, clock, state })
    yield* Effect.forkScoped(logClock.watch, { startImmediately: true })
    return logClock
  })
  return { database, machine, state, now, start, logClock: yield* start }
})

const AWAY = new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "now", cause: "away" })

describe("when the database's clock jumps", () => {
  it.effect("forward briefly, neither record timestamps nor the log's time follow it", () =>
    Effect.gen(function* () {
      const { database, logClock, now } = yield* watching
      yield* TestClock.adjust(MINUTE_MS)
      database.aheadMs = 30 * DAY_MS
      yield* TestClock.adjust(9 * MINUTE_MS)
      assert.strictEqual(logClock.databaseMs(), now())
      assert.strictEqual(logClock.nowMs(), now())
      assert.strictEqual(logClock.reportedMs(), now() + 30 * DAY_MS)
      assert.strictEqual(logClock.wallAheadMs(), -30 * DAY_MS)
    })
  )

  it.effect("forward for over 10 minutes, it is trusted, and timestamps follow its correction at once", () =>
    Effect.gen(function* () {
      const { database, state, logClock, now } = yield* watching
      database.aheadMs = DAY_MS
      yield* TestClock.adjust(11 * MINUTE_MS)
      assert.strictEqual(logClock.databaseMs(), now() + DAY_MS)
      state.timeMs = logClock.nowMs()
      database.aheadMs = 0
      yield* TestClock.adjust(logLimits.logClockReadMs)
      assert.strictEqual(logClock.databaseMs(), now())
      assert.isAtLeast(logClock.nowMs(), state.timeMs, "what orders segments does not go back")
    })
  )

  it.effect("back briefly, new commits do not get old timestamps", () =>
    Effect.gen(function* () {
      const { database, logClock, now } = yield* watching
      database.aheadMs = -365 * DAY_MS
      yield* TestClock.adjust(9 * MINUTE_MS)
      assert.strictEqual(logClock.databaseMs(), now())
    })
  )

  it.effect("and the local clock matches neither time, the new time is trusted after 10 minutes", () =>
    Effect.gen(function* () {
      const { database, machine, logClock, now } = yield* watching
      machine.aheadMs = -2 * DAY_MS
      for (const aheadMs of [3 * DAY_MS, -DAY_MS]) {
        const before = logClock.databaseMs() - now()
        database.aheadMs = aheadMs
        yield* TestClock.adjust(10 * MINUTE_MS)
        assert.strictEqual(logClock.databaseMs(), now() + before)
        yield* TestClock.adjust(2 * logLimits.logClockReadMs)
        assert.strictEqual(logClock.databaseMs(), now() + aheadMs)
      }
    })
  )

  it.effect("before an agent starts, that agent uses the log's time, which other agents keep current", () =>
    Effect.gen(function* () {
      const { database, state, now, start } = yield* watching
      for (const aheadMs of [30 * DAY_MS, -30 * DAY_MS]) {
        database.aheadMs = aheadMs
        state.timeMs = 0
        const logClock = yield* start
        assert.strictEqual(logClock.databaseMs(), now() + aheadMs, "nothing else is known before the log is read")
        for (const ageMs of [1_000, 500]) {
          state.timeMs = now() - ageMs
          yield* logClock.sample
        }
        assert.strictEqual(logClock.databaseMs(), now())
      }
    })
  )

  it.effect("forward before an agent starts, that agent notices within a second that the log advances", () =>
    Effect.gen(function* () {
      const { database, state, now, start } = yield* watching
      database.aheadMs = 30 * DAY_MS
      state.timeMs = now()
      const logClock = yield* start
      state.timeMs += 500
      yield* TestClock.adjust(1_000)
      assert.strictEqual(logClock.databaseMs(), now())
    })
  )

  it.effect("while this machine is suspended, the agent uses the log's time when it resumes", () =>
    Effect.gen(function* () {
      const { database, machine, state, logClock, now } = yield* watching
      yield* logClock.sample
      machine.aheadMs = DAY_MS
      database.aheadMs = 30 * DAY_MS
      state.timeMs = now() + DAY_MS
      yield* logClock.sample
      assert.strictEqual(logClock.databaseMs(), now() + DAY_MS)
    })
  )

  it.effect("because this machine was suspended, timestamps follow at once, but nothing expires early", () =>
    Effect.gen(function* () {
      const { database, machine, logClock, now } = yield* watching
      yield* TestClock.adjust(20 * MINUTE_MS)
      // The monotonic clock stops during a suspension, so both the wall clock and the database's clock appear to jump.
      machine.aheadMs = DAY_MS
      database.aheadMs = DAY_MS
      yield* TestClock.adjust(logLimits.logClockReadMs)
      assert.strictEqual(logClock.databaseMs(), now() + DAY_MS)
      assert.strictEqual(logClock.steadyMs(), now())
    })
  )
})

describe("when the database's clock drifts quickly", () => {
  it.effect("a busy log follows it only within the tolerance", () =>
    Effect.gen(function* () {
      const { database, state, logClock, now } = yield* watching
      for (let step = 0; step < 10; step++) {
        database.aheadMs += logLimits.clockWrongMs / 2
        state.timeMs = logClock.nowMs()
        yield* logClock.sample
      }
      assert.strictEqual(logClock.databaseMs(), now() + logLimits.clockWrongMs)
    })
  )
})

describe("a wall clock that is behind, and that agrees with the log's time,", () => {
  it.effect("is not used by a new agent while the log is idle", () =>
    Effect.gen(function* () {
      const { machine, state, now, start } = yield* watching
      machine.aheadMs = -30 * DAY_MS
      const logClock = yield* start
      state.timeMs = now() + machine.aheadMs
      yield* Effect.all([logClock.sample, logClock.sample])
      assert.strictEqual(logClock.databaseMs(), now())
    })
  )

  it.effect("does not replace a confirmed time while the log is idle", () =>
    Effect.gen(function* () {
      const { machine, state, logClock, now } = yield* watching
      yield* logClock.sample
      state.timeMs = now()
      machine.aheadMs = -2 * MINUTE_MS
      yield* TestClock.adjust(2 * MINUTE_MS)
      assert.strictEqual(logClock.databaseMs(), now())
    })
  )

  it.effect("is ignored by a new agent if the database agrees with the log's time too", () =>
    Effect.gen(function* () {
      const { machine, state, now, start } = yield* watching
      machine.aheadMs = -logLimits.clockWrongMs - 1_000
      state.timeMs = now() - 2_000
      const logClock = yield* start
      assert.strictEqual(logClock.databaseMs(), now())
    })
  )
})

describe("the steady time, which decides expiry,", () => {
  it.effect("is unknown until the database's clock has been consistent for 10 minutes", () =>
    Effect.gen(function* () {
      const { logClock, now } = yield* watching
      yield* TestClock.adjust(10 * MINUTE_MS - 1)
      assert.isUndefined(logClock.steadyMs())
      yield* TestClock.adjust(1)
      assert.strictEqual(logClock.steadyMs(), now())
    })
  )

  it.effect("never follows one clock that is ahead", () =>
    Effect.gen(function* () {
      const { database, machine, logClock, now } = yield* watching
      for (const wrong of [database, machine]) {
        wrong.aheadMs = 8 * DAY_MS
        yield* TestClock.adjust(30 * MINUTE_MS)
        assert.strictEqual(logClock.steadyMs(), now())
        wrong.aheadMs = 0
      }
    })
  )

  it.effect("follows a forward jump of both clocks after 10 minutes, and a backward jump at once", () =>
    Effect.gen(function* () {
      const { database, machine, logClock, now } = yield* watching
      yield* TestClock.adjust(20 * MINUTE_MS)
      database.aheadMs = machine.aheadMs = DAY_MS
      yield* TestClock.adjust(10 * MINUTE_MS)
      assert.strictEqual(logClock.steadyMs(), now())
      yield* TestClock.adjust(2 * logLimits.logClockReadMs)
      assert.strictEqual(logClock.steadyMs(), now() + DAY_MS)
      database.aheadMs = -DAY_MS
      yield* TestClock.adjust(logLimits.logClockReadMs)
      assert.strictEqual(logClock.steadyMs(), now() - DAY_MS)
      database.aheadMs = 0
      yield* TestClock.adjust(10 * MINUTE_MS)
      assert.strictEqual(logClock.steadyMs(), now() - DAY_MS)
      yield* TestClock.adjust(2 * logLimits.logClockReadMs)
      assert.strictEqual(logClock.steadyMs(), now())
    })
  )

  it.effect("ignores a clock that jumps repeatedly", () =>
    Effect.gen(function* () {
      const { database, logClock, now } = yield* watching
      yield* TestClock.adjust(10 * MINUTE_MS)
      for (let n = 0; n < 20; n += 1) {
        database.aheadMs = n % 4 === 3 ? 0 : 30 * DAY_MS
        yield* TestClock.adjust(2 * MINUTE_MS)
        assert.strictEqual(logClock.steadyMs(), now())
      }
    })
  )

  it.effect("is unknown after the database has been down for 10 minutes, and known again when it responds", () =>
    Effect.gen(function* () {
      const { database, logClock, now } = yield* watching
      yield* TestClock.adjust(20 * MINUTE_MS)
      database.isAway = true
      yield* TestClock.adjust(9 * MINUTE_MS)
      assert.strictEqual(logClock.steadyMs(), now())
      yield* TestClock.adjust(2 * MINUTE_MS)
      assert.isUndefined(logClock.steadyMs())
      database.isAway = false
      database.aheadMs = 30 * DAY_MS
      yield* TestClock.adjust(MINUTE_MS)
      assert.strictEqual(
        logClock.steadyMs(),
        now(),
        "what it told before is the last that is known to have been told for long"
      )
    })
  )
})
