/**
 * Goal: transactions time out whatever the database's clock does, and idle transactional ids expire.
 * Method: the upkeep runs over a log state in memory, with a test clock and a database clock that the test sets.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { TestClock } from "effect/testing"
import { configLimits } from "#core/config/limits.ts"
import { type CommitLog, unavailable } from "#core/log/commit-log.ts"
import { abortTimedOutTransactions, expireTransactionalIds } from "#core/log/upkeep/transaction-expiry.ts"
import { withLimits } from "../../../support/limits.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { applyEffects, NOW_MS, settle } from "../log-builders.ts"
import { producerOf, stateWithTransactions } from "../features/transactions/transaction-driver.ts"

const TIMEOUT_MS = 5_000

const start = Effect.gen(function* () {
  const state = stateWithTransactions()
  const world = { databaseMs: NOW_MS, isSequencer: true, isDown: false }
  const logs = new LogCollector()
  const submit: CommitLog["Service"]["submit"] = (command) =>
    world.isDown
      ? Effect.fail(unavailable("indefinite", "down"))
      : Effect.sync(() => settle(state, [command])[0] as never)
  const parts = { state, submit, databaseMs: () => world.databaseMs, isSequencer: () => world.isSequencer }
  const clock = yield* Clock.Clock
  yield* Effect.forkScoped(Effect.provide(abortTimedOutTransactions({ ...parts, clock }), logs.layer), {
    startImmediately: true
  })
  const begin = (transactionalId = "payments") => {
    const producer = producerOf(1, state, transactionalId)
    producer.init({ timeoutMs: TIMEOUT_MS })
    producer.add()
    return producer
  }
  const expireAt = (steadyMs: number | undefined) =>
    Effect.provide(expireTransactionalIds({ state, submit, steadyMs: () => steadyMs }), logs.layer)
  return { state, world, logs, begin, expireAt }
})

describe("transaction timeouts", () => {
  it.effect("aborts a transaction that is old by the database's clock at the first check", () =>
    Effect.gen(function* () {
      const { world, logs, begin } = yield* start
      const producer = begin()
      world.databaseMs += TIMEOUT_MS + 1
      yield* TestClock.adjust(1_000)
      assert.equal(producer.known.lastOutcome, "aborted")
      assert.deepEqual(logs.events(), ["transaction.timed_out"])
      assert.include(logs.entries[0]!.fields, { transactionalId: "payments", timeoutMs: TIMEOUT_MS })
    })
  )

  it.effect("aborts on time at a new sequencer although the database's clock was set back", () =>
    Effect.gen(function* () {
      const { world, begin } = yield* start
      const producer = begin()
      Object.assign(world, { databaseMs: NOW_MS - 3_600_000, isSequencer: false })
      yield* TestClock.adjust(2 * TIMEOUT_MS)
      assert.isDefined(producer.known.open)
      world.isSequencer = true
      yield* TestClock.adjust(1_000)
      assert.isUndefined(producer.known.open)
    })
  )

  it.effect("measures each transaction of a busy producer separately", () =>
    Effect.gen(function* () {
      const producer = (yield* start).begin()
      for (let round = 0; round < 4; round += 1) {
        yield* TestClock.adjust(TIMEOUT_MS - 1_000)
        assert.equal(producer.end("committed"), "done 0/1")
        producer.add()
      }
    })
  )

  it.effect("retries after a failure, and clears a backlog in batches without waiting for the next check", () =>
    Effect.gen(function* () {
      yield* withLimits({ abortsPerCheck: 2 })
      const { state, world, begin } = yield* start
      for (const name of ["a", "b", "c"]) begin(name)
      Object.assign(world, { databaseMs: NOW_MS + 2 * TIMEOUT_MS, isDown: true })
      yield* TestClock.adjust(1_000)
      world.isDown = false
      yield* TestClock.adjust(1_000)
      assert.lengthOf(state.transactions.openValues(), 1)
      yield* TestClock.adjust(100)
      assert.isEmpty(state.transactions.openValues())
    })
  )
})

describe("the expiry of transactional ids", () => {
  it.effect("removes idle ids in batches, only by the steady clock, and keeps ids with open transactions", () =>
    Effect.gen(function* () {
      yield* withLimits({ expiredIdsPerCommand: 2 })
      const { state, logs, begin, expireAt } = yield* start
      for (const name of ["a", "b", "c"]) producerOf(2, state, name)
      begin()
      yield* expireAt(undefined)
      yield* expireAt(NOW_MS + configLimits.transactionalIdExpirationMs - 1)
      assert.equal(state.transactions.count, 4)
      const configs = [["transactional.id.expiration.ms", "1000"] as const]
      applyEffects(state, [{ kind: "configured", resource: { type: "broker", name: "" }, configs }])
      const seq = state.seq
      yield* expireAt(NOW_MS + 1_000)
      assert.deepEqual([state.transactions.count, state.seq - seq], [1, 2])
      assert.deepEqual(
        logs.entries.map(({ event, fields }) => [event, fields["count"]]),
        [["transaction.ids_expired", 3]]
      )
    })
  )
})
