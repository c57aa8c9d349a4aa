/**
 * Goal: a share session belongs to one principal and connection, and sessions and their commands stay within their limits.
 * Method: the sessions of one agent, over a log that records commands and responds when the test lets it.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber, Latch } from "effect"
import { TestClock } from "effect/testing"
import { configLimits } from "#core/config/limits.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { shareLimits } from "#core/groups/shares/limits.ts"
import { makeShareSessions } from "#core/groups/shares/share-sessions.ts"
import { withLimits } from "../../../support/limits.ts"

const PLACE = { topicId: "0a".repeat(16), partition: 0 }
const HELD = { baseOffset: 0, nextOffset: 5, lockId: 1, deliveryCount: 0, untilMs: Infinity }

const start = Effect.gen(function* () {
  const [commands, responds] = [[], Latch.makeUnsafe()]
  const submit = (command) => {
    commands.push(command)
    return Effect.as(responds.await, { results: command.settlements.map(() => "settled") })
  }
  const shares = yield* makeShareSessions({ state: createLogState(0), submit, onApplied: () => () => {} }, "east")
  const admit = (fields) => {
    const session = shares.admit({
      groupId: "g",
      memberId: "m",
      principal: "User:a",
      epoch: 0,
      connection: { isClosed: false },
      added: [PLACE],
      forgotten: [],
      ...fields
    })
    return "errorCode" in session ? errorName(session.errorCode) : session
  }
  return { shares, admit, commands, responds }
})

it.effect("a session continues only with its next epoch and its own principal", () =>
  Effect.gen(function* () {
    const { admit } = yield* start
    const session = admit({})
    assert.equal(admit({ epoch: 1, principal: "User:b" }), "SHARE_SESSION_NOT_FOUND")
    assert.strictEqual(admit({ epoch: 1, forgotten: [PLACE] }), session)
    assert.deepEqual([admit({ epoch: 1 }), session.partitions.size], ["INVALID_SHARE_SESSION_EPOCH", 0])
  })
)

it.effect("too many sessions or partitions are refused, and a closed connection makes room", () =>
  Effect.gen(function* () {
    const { admit } = yield* start
    const added = Array.from({ length: shareLimits.shareSessionPartitionsMax + 1 }, (_, partition) => ({
      ...PLACE,
      partition
    }))
    assert.equal(admit({ added }), "SHARE_SESSION_LIMIT_REACHED")
    const sessions = Array.from({ length: configLimits.shareSessionsMax }, (_, number) =>
      admit({ memberId: `m${number}` })
    )
    assert.equal(admit({}), "SHARE_SESSION_LIMIT_REACHED")
    sessions.at(-1).connection.isClosed = true
    yield* TestClock.adjust(shareLimits.shareSweepMs)
    assert.isObject(admit({}))
  })
)

it.effect("the sessions of an agent share a limit on partitions, and a refused session uses none of it", () =>
  Effect.gen(function* () {
    yield* withLimits({ shareSessionsPartitionsMax: 1 })
    const { shares, admit } = yield* start
    const first = admit({})
    assert.equal(admit({ memberId: "other" }), "SHARE_SESSION_LIMIT_REACHED")
    shares.close(first)
    assert.isObject(admit({ memberId: "other" }))
  })
)

it.effect("a full queue refuses a settlement at once, and does not report the limit on ranges", () =>
  Effect.gen(function* () {
    yield* withLimits({ shareStepsQueued: 1 })
    const { shares, admit, commands } = yield* start
    const session = admit({})
    const [, refused] = [1, 2].map((lockId) =>
      shares.settle(session, PLACE, [{ ...HELD, lockId, outcome: "finished" }])
    )
    shares.steps.flush()
    assert.lengthOf(commands[0].settlements, 1)
    assert.equal(yield* refused, "unknown")
  })
)

it.effect("the settlements of many sessions share a command while the log is busy", () =>
  Effect.gen(function* () {
    const { shares, admit, commands, responds } = yield* start
    for (let number = 0; number < 100; number++) {
      const session = admit({ memberId: `m${number}` })
      session.hold(PLACE, [HELD])
      shares.close(session)
    }
    assert.lengthOf(commands, shareLimits.shareCommandsInFlight)
    yield* Effect.andThen(responds.open, TestClock.adjust(1))
    assert.lengthOf(commands.at(-1).settlements, 100 - shareLimits.shareCommandsInFlight)
  })
)

it.effect("a leaving agent waits until its consumers hold no records", () =>
  Effect.gen(function* () {
    const { shares, admit } = yield* start
    const session = admit({})
    session.hold(PLACE, [HELD])
    const draining = yield* Effect.forkChild(shares.drain)
    yield* TestClock.adjust(100)
    assert.deepEqual([shares.isDraining, draining.pollUnsafe()], [true, undefined])
    session.forget(PLACE, [HELD])
    yield* Effect.andThen(TestClock.adjust(100), Fiber.join(draining))
  })
)

it.effect("a session that ends while its agent stops does not use up a job's last delivery", () =>
  Effect.gen(function* () {
    const { shares, admit, commands } = yield* start
    for (const isDraining of [false, true]) {
      const session = admit({})
      session.hold(PLACE, [{ ...HELD, deliveryCount: 4 }])
      shares.isDraining = isDraining
      shares.close(session)
    }
    const ranges = commands.flatMap(({ settlements }) => settlements[0].ranges)
    assert.deepEqual(
      ranges.map(({ outcome, deliveryCount }) => `${outcome} ${deliveryCount}`),
      ["discarded 5", "released 4"]
    )
  })
)
