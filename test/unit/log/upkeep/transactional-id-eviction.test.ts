/**
 * Goal: finished transactional ids make room for new ones, and ids that may still be needed stay.
 * Method: the eviction runs over a log state in memory, with a limit of 100 ids for each principal.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { logLimits } from "#core/log/limits.ts"
import { PRODUCER_IDS_RESOURCE } from "#core/log/state/producer-id-ranges.ts"
import { bytesOfTransactionalId } from "#core/log/features/transactions/transaction-table.ts"
import { evictTransactionalIds } from "#core/log/upkeep/transaction-expiry.ts"
import { withLimits } from "../../../support/limits.ts"
import { applyEffects, NOW_MS, settle } from "../log-builders.ts"
import { ProducerDriver, stateWithTransactions } from "../features/transactions/transaction-driver.ts"

const IDLE_AT_MS = NOW_MS + logLimits.evictedIdIdleMsMin

const named = (prefix: string, count: number, first = 0) =>
  Array.from({ length: count }, (_, index) => `${prefix}${first + index}`)

const start = Effect.gen(function* () {
  const state = stateWithTransactions()
  const configs = [["max.transactional.ids.per.principal", "100"] as const]
  applyEffects(state, [{ kind: "configured", resource: { type: "broker", name: "" }, configs }])
  const world = { steadyMs: undefined as number | undefined, beforeSubmit: () => {} }
  const submit = (command) => Effect.sync(() => (world.beforeSubmit(), settle(state, [command])[0] as never))
  yield* Effect.forkScoped(
    evictTransactionalIds({ state, submit, steadyMs: () => world.steadyMs, onApplied: () => () => {} })
  )
  const created = new Set<string>()
  const use = (ids: ReadonlyArray<string>, upTo: "init" | "open" | "commit" = "commit", owner = 7): void => {
    for (const id of ids) {
      const producer = new ProducerDriver(state, 1, id)
      assert.match(producer.init({ owner }), /^done/, id)
      if (upTo !== "init") producer.add({ partitions: [] })
      if (upTo === "commit") producer.end("committed")
      created.add(id)
    }
  }
  /** Lets a check run, and returns all ids that have been evicted so far. */
  const evictedAt = Effect.fnUntraced(function* (steadyMs: number | undefined) {
    world.steadyMs = steadyMs
    for (let step = 0; step < 3; step++) yield* TestClock.adjust(logLimits.idEvictionCheckMs)
    return [...created].filter((id) => state.transactions.get(id) === undefined)
  })
  return { state, world, use, evictedAt }
})

describe("the eviction of transactional ids", () => {
  it.effect("lets a job use one id per checkpoint, and keeps the ids of an idle application and a stopped job", () =>
    Effect.gen(function* () {
      const { use, evictedAt } = yield* start
      use(["payments", ...named("stopped-0-", 4)])
      for (let first = 0; first < 300; first += 20) {
        use(named("sink-0-", 20, first))
        yield* evictedAt(IDLE_AT_MS)
      }
      assert.deepEqual(yield* evictedAt(IDLE_AT_MS), named("sink-0-", 240))
    })
  )

  it.effect("keeps the last commits of a job that initializes ids without committing", () =>
    Effect.gen(function* () {
      const { use, evictedAt } = yield* start
      use(named("sink-0-", logLimits.supersedingCommitsMin + 2))
      use(named("sink-0-", 60, 100), "init")
      assert.deepEqual(yield* evictedAt(NOW_MS), named("sink-0-", 2))
    })
  )

  it.effect("evicts other ids only near the limit and after the minimum age, least recently used first", () =>
    Effect.gen(function* () {
      const { use, evictedAt } = yield* start
      use(["of-another-principal"], "commit", 8)
      use(["open"], "open")
      use(named("task-", 89))
      assert.isEmpty(yield* evictedAt(IDLE_AT_MS))
      use(["task-0", "task-89"])
      assert.isEmpty(yield* evictedAt(undefined))
      assert.isEmpty(yield* evictedAt(IDLE_AT_MS - 1))
      assert.deepEqual(yield* evictedAt(IDLE_AT_MS), named("task-", 6, 1))
    })
  )

  it.effect("keeps an id that is used again after it was chosen for eviction", () =>
    Effect.gen(function* () {
      const { world, use, evictedAt } = yield* start
      use(named("task-", 91))
      world.beforeSubmit = () => use(["task-0"])
      assert.deepEqual(yield* evictedAt(IDLE_AT_MS), named("task-", 5, 1))
    })
  )

  it.effect("fences all producers of an evicted id, but not a new one, or one from another cluster", () =>
    Effect.gen(function* () {
      const { state, use, evictedAt } = yield* start
      // The producer ids move to the cluster's own range, above those of Kafka.
      applyEffects(state, [{ kind: "configured", resource: PRODUCER_IDS_RESOURCE, configs: [] }])
      const producer = new ProducerDriver(state, 1, "app-0-0")
      use(["app-0-0"])
      const zombie = producer.identity
      use(named("app-0-", 71))
      const [successor, repeatedCommit] = [producer.identity, producer.commands.end("committed")]
      assert.include(yield* evictedAt(NOW_MS), "app-0-0")
      assert.equal(producer.init({ current: zombie }), "fenced")
      // A client reacts to this error with an epoch bump, and would then repeat the committed transaction.
      assert.equal(producer.send(repeatedCommit), "unknown-producer")
      assert.equal(producer.init({ current: successor }), "fenced")
      assert.match(producer.init(), /^done/)
      assert.match(producer.init({ transactionalId: "moved", current: { producerId: 5, producerEpoch: 0 } }), /^done/)
    })
  )

  it.effect("makes room in the memory that all principals share", () =>
    Effect.gen(function* () {
      yield* withLimits({ transactionalIdBytesMax: 10 * bytesOfTransactionalId("a0") })
      const { use, evictedAt } = yield* start
      use(named("a", 5), "commit", 8)
      use(named("b", 5))
      assert.deepEqual(yield* evictedAt(IDLE_AT_MS), ["a0", "a1"])
    })
  )
})
