/**
 * Goal: the transaction APIs handle the cases that a comparison with Kafka cannot reach: format levels, late requests,
 * limits, failovers and an unavailable database. Method: the handlers of one agent (transaction-agent.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { offsetDelete } from "#core/agent/handlers/47-offset-delete.ts"
import { describeTransactions } from "#core/agent/handlers/65-describe-transactions.ts"
import { listTransactions } from "#core/agent/handlers/66-list-transactions.ts"
import { clientOfSoftware } from "#core/model/client-libraries.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { withLimits } from "../../support/limits.ts"
import { joinAlone, TOPIC_NAME as name } from "../groups/coordinator/coordinator-world.ts"
import { applyEffects } from "../log/log-builders.ts"
import { GROUP, producerOf } from "../log/features/transactions/transaction-driver.ts"
import { start } from "./transaction-requests.ts"

it.effect("closes the connection of librdkafka only while its announced offsets are missing", () =>
  Effect.gen(function* () {
    const { agent, connect, use, init, find, addOffsets, addPartitions, stage, end } = yield* start()
    const closesAfter = (...steps: Array<Effect.Effect<string>>) =>
      Effect.map(Effect.all(steps), () => agent.wouldClose())
    assert.isFalse(yield* closesAfter(init(), addOffsets()), "another library")
    use(connect(clientOfSoftware("librdkafka", "2.16.0")))
    assert.isTrue(yield* closesAfter(find()), "after a reconnect")
    assert.isFalse(yield* closesAfter(stage(3), find()))
    assert.isTrue(yield* closesAfter(addOffsets()), "the second offsets of one transaction")
    assert.isFalse(yield* closesAfter(end(3)))
    assert.isFalse(yield* closesAfter(addPartitions()), "a later transaction")
  })
)

describe("requests of producers", () => {
  it.effect("refuses requests that arrived before the last transaction ended, also after forwarding", () =>
    Effect.gen(function* () {
      const { state, init, addPartitions, addOffsets, stage, end, write } = yield* start()
      yield* Effect.all([init(), addPartitions()])
      const seenSeq = state.seq
      yield* Effect.all([end(3), addPartitions(), addOffsets()])
      const late = yield* Effect.all([
        addPartitions([0], seenSeq),
        stage(3, {}, seenSeq),
        write(9, "payments", seenSeq)
      ])
      assert.deepEqual(late, ["CONCURRENT_TRANSACTIONS", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_ENOUGH_REPLICAS"])
      assert.deepEqual([yield* stage(3), yield* write(9)], ["NONE", "NONE"])
    })
  )

  it.effect("chooses the error code by the request's version", () =>
    Effect.gen(function* () {
      const { init, stage, end, write } = yield* start()
      yield* init()
      const notAdded = ["INVALID_TXN_STATE", "TRANSACTION_ABORTABLE"]
      assert.deepEqual(yield* Effect.all([write(10), write(11), stage(3), stage(4)]), [...notAdded, ...notAdded])
      yield* init()
      assert.deepEqual(yield* Effect.all([end(1), end(2), stage(5), write(12)]), [
        "INVALID_PRODUCER_EPOCH",
        "PRODUCER_FENCED",
        "INVALID_PRODUCER_EPOCH",
        "INVALID_PRODUCER_EPOCH"
      ])
    })
  )

  it.effect("refuses a batch under another transactional id, even if its partition is in the transaction", () =>
    Effect.gen(function* () {
      const { world, init, write } = yield* start()
      yield* Effect.all([init(), init({ transactionalId: "other" }), write(12)])
      assert.equal(yield* write(12, "other"), "INVALID_PRODUCER_ID_MAPPING")
      assert.equal(yield* write(12, null), "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
      world.isDatabaseThere = false
      assert.equal(yield* write(12, "other"), "NOT_ENOUGH_REPLICAS")
    })
  )

  it.effect("accepts a batch of a producer that the agent learns about only through the barrier", () =>
    Effect.gen(function* () {
      const { state, agent, write } = yield* start()
      agent.onBarrier = () => producerOf(2, state)
      assert.equal(yield* write(12), "NONE")
    })
  )

  it.effect("sends the producer elsewhere if the agent is fenced or cannot reach the log", () =>
    Effect.gen(function* () {
      const { world, agent, init, submitted } = yield* start()
      agent.isAdvertised = false
      assert.deepEqual([yield* init(), submitted], ["NOT_COORDINATOR", []])
      agent.isAdvertised = true
      world.isDatabaseThere = false
      assert.equal(yield* init(), "COORDINATOR_NOT_AVAILABLE")
    })
  )

  it.effect("refuses ids and identities that the log cannot store, without submitting them", () =>
    Effect.gen(function* () {
      const { state, find, init, end, submitted } = yield* start()
      producerOf(1, state)
      const long = "x".repeat(1_025)
      assert.deepEqual(
        [yield* find(long), yield* init({ transactionalId: long })],
        ["INVALID_REQUEST", "INVALID_REQUEST"]
      )
      assert.equal(yield* end(3, { producerEpoch: -1 }), "PRODUCER_FENCED")
      assert.equal(yield* end(3, { producerId: 2 ** 62 }), "INVALID_PRODUCER_ID_MAPPING")
      assert.equal(yield* init({ producerId: -5, producerEpoch: 0 }), "PRODUCER_FENCED")
      assert.isEmpty(submitted)
    })
  )

  it.effect("accepts a long timeout as soon as any agent has raised the maximum", () =>
    Effect.gen(function* () {
      const { state, agent, init } = yield* start()
      const hour = { transactionTimeoutMs: 3_600_000 }
      assert.equal(yield* init(hour), "INVALID_TRANSACTION_TIMEOUT")
      const configs = [["transaction.max.timeout.ms", "3600000"] as const]
      agent.onBarrier = () =>
        applyEffects(state, [{ kind: "configured", resource: { type: "broker", name: "" }, configs }])
      assert.equal(yield* init(hour), "NONE")
    })
  )

  it.effect("logs the fix for an id or a timeout that is too long, because clients do not show it", () =>
    Effect.gen(function* () {
      const { find, init, logs } = yield* start()
      yield* Effect.all([find(""), find("x".repeat(1_024)), init({ transactionTimeoutMs: 900_000 })])
      assert.deepEqual(logs.events(), [])
      yield* Effect.all([find("x".repeat(1_025)), init({ transactionTimeoutMs: 900_001 })])
      assert.deepEqual(logs.events(), ["transaction.id_refused", "transaction.timeout_refused"])
      assert.include(logs.entries[0]!.fields["fix"], "use 1 to 1024")
      assert.match(String(logs.entries[1]!.fields["fix"]), /to 900000, or .* transaction.max.timeout.ms to 900001$/)
    })
  )

  it.effect("logs each limit that refuses a request once, with the limit's name", () =>
    Effect.gen(function* () {
      yield* withLimits({ transactionalIdBytesMax: 400, transactionPartitionsMax: 1 })
      const { init, addPartitions, logs } = yield* start()
      yield* init()
      const refused = yield* Effect.all([
        init({ transactionalId: "b" }),
        init({ transactionalId: "c" }),
        addPartitions([0, 1])
      ])
      assert.deepEqual([...new Set(refused)], ["POLICY_VIOLATION"])
      assert.deepEqual(logs.events(), ["transaction.id_limit_reached", "transaction.too_large"])
      assert.include(logs.entries[0]!.fields["fix"], "User:app in max.transactional.ids.per.principal.overrides")
      assert.equal(yield* addPartitions([0, 0, 0]), "NONE")
    })
  )
})

describe("groups", () => {
  it.effect("keeps a group that has only staged offsets through a failover and through expiry", () =>
    Effect.gen(function* () {
      const { world, init, stage, end, fetchOffset } = yield* start({
        settings: { offsetsRetentionCheckIntervalMs: 500 }
      })
      yield* Effect.all([init(), stage(5)])
      world.sequence(1)
      for (let step = 0; step < 12; step += 1) yield* TestClock.adjust(100)
      const groups = Array.from(world.agents[1]!.coordinator.groups()!, ({ groupId }) => groupId)
      assert.deepEqual(groups, [GROUP])
      assert.deepEqual([yield* fetchOffset(true), yield* fetchOffset(false)], ["UNSTABLE_OFFSET_COMMIT -1", "NONE -1"])
      yield* end(5)
      assert.equal(yield* fetchOffset(true), "NONE 5")
    })
  )

  it.effect("does not expire a committed offset for which a new value is staged", () =>
    Effect.gen(function* () {
      const { world, init, stage, end, fetchOffset } = yield* start({
        settings: { offsetsRetentionCheckIntervalMs: 500 }
      })
      yield* Effect.all([init(), stage(5), end(5), stage(5, { producerEpoch: 1 })])
      world.nowMs += 30 * 86_400_000
      for (let step = 0; step < 6; step += 1) yield* TestClock.adjust(100)
      assert.equal(yield* fetchOffset(false), "NONE 5")
    })
  )

  it.effect("drops a staged offset at OffsetDelete", () =>
    Effect.gen(function* () {
      const { send, init, stage, end, fetchOffset } = yield* start()
      yield* Effect.all([init(), stage(5)])
      yield* send(offsetDelete, 0, { groupId: GROUP, topics: [{ name, partitions: [{ partitionIndex: 0 }] }] })
      assert.deepEqual([yield* end(5), yield* fetchOffset(true)], ["NONE", "NONE -1"])
    })
  )

  it.effect("fences a member of an old generation, but not a producer that identifies no member", () =>
    Effect.gen(function* () {
      const { world, init, stage } = yield* start()
      const joining = yield* Effect.forkChild(joinAlone(world.agents[0]!, GROUP), { startImmediately: true })
      yield* TestClock.adjust(300)
      const member = yield* Fiber.join(joining)
      yield* init()
      assert.equal(yield* stage(5, { ...member, generationId: member.generationId - 1 }), "ILLEGAL_GENERATION")
      assert.equal(yield* stage(5, { ...member, memberId: "gone" }), "UNKNOWN_MEMBER_ID")
      assert.equal(yield* stage(5, { ...member, memberId: "gone", producerEpoch: 9 }), "INVALID_PRODUCER_EPOCH")
      assert.deepEqual([yield* stage(5, { ...member }), yield* stage(5)], ["NONE", "NONE"])
    })
  )
})

describe("requests of operators", () => {
  it.effect("refuses a commit marker, and audits an abort", () =>
    Effect.gen(function* () {
      const { send, init, write, mark, logs } = yield* start()
      yield* Effect.all([init(), write(12)])
      const described = Effect.map(
        Effect.suspend(() => send(describeTransactions, 0, { transactionalIds: ["payments"] })),
        ({ transactionStates }) => transactionStates[0]!.transactionState
      )
      assert.deepEqual([yield* mark(true), yield* described], ["INVALID_REQUEST", "Ongoing"])
      assert.deepEqual([yield* mark(false), yield* described], ["NONE", "CompleteAbort"])
      assert.deepEqual(logs.events(), ["transaction.commit_marker_refused", "audit.abort_transaction"])
    })
  )

  it.effect("lists the ids at only one agent, in linear time, and refuses an oversized pattern", () =>
    Effect.gen(function* () {
      const { world, agent, send, init } = yield* start()
      yield* Effect.all([init(), init({ transactionalId: `${"a".repeat(200)}!` })])
      const list = (transactionalIdPattern: string | null) =>
        Effect.map(
          send(listTransactions, 2, { stateFilters: [], producerIdFilters: [], transactionalIdPattern }),
          ({ errorCode, transactionStates }) => `${errorName(errorCode)} ${transactionStates.length}`
        )
      assert.deepEqual(
        yield* Effect.all([list(null), list("pay.*"), list("pay"), list("(a+)+"), list("(a{999}){999}")]),
        ["NONE 2", "NONE 1", "NONE 0", "NONE 0", "INVALID_REGULAR_EXPRESSION 0"]
      )
      world.isDatabaseThere = false
      assert.equal(yield* list(null), "COORDINATOR_LOAD_IN_PROGRESS 0")
      agent.lister = { ...agent.lister, nodeId: 3 }
      assert.equal(yield* list(null), "NONE 0")
    })
  )
})
