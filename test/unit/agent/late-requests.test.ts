/**
 * Goal: a request on a connection that its client has left does not change later work, and a client that really returns
 * to such a connection continues after one retry. Method: one producer or consumer with several connections to the
 * handlers of an agent. No connection is ever closed, so only the exact rules apply.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { vi } from "vitest"
import { produce } from "#core/agent/handlers/00-produce.ts"
import { offsetCommit } from "#core/agent/handlers/08-offset-commit.ts"
import { clientOfRequest } from "#core/model/client-libraries.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { joinAlone, TOPIC_NAME as name } from "../groups/coordinator/coordinator-world.ts"
import { GROUP } from "../log/features/transactions/transaction-driver.ts"
import { PRODUCER, start } from "./transaction-requests.ts"

const STALE = "CONCURRENT_TRANSACTIONS"
const LOADING = "COORDINATOR_LOAD_IN_PROGRESS"
const KAFKAJS = clientOfRequest("EndTxn", 1)

const offsetsAt = (committedOffset: number) => ({
  topics: [{ name, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: null }] }]
})

/** The producer begins a transaction, ends it through another connection, and begins the next one there. */
const failOver = Effect.fnUntraced(function* (committed: boolean, client?: typeof KAFKAJS) {
  const parts = yield* start()
  const { connect, use, init, addPartitions, addOffsets, end, state } = parts
  const [left, unused] = [connect(client), connect(client)]
  use(left)
  yield* Effect.all([init(), addPartitions()])
  const current = connect(client)
  use(current)
  assert.deepEqual(yield* Effect.all([end(3, { committed }), addPartitions(), addOffsets()]), ["NONE", "NONE", "NONE"])
  use(left)
  return { ...parts, unused, current, isOpen: () => state.transactions.get("payments")!.open !== undefined }
})

describe("a transactional request on a connection that the producer has left", () => {
  it.effect.each([true, false])("does not end the next transaction (committed: %s)", (committed) =>
    Effect.gen(function* () {
      const { find, addPartitions, end, isOpen } = yield* failOver(committed)
      // The responses to other delayed requests must not make EndTxn look new.
      assert.deepEqual(yield* Effect.all([find(), addPartitions([1]), end(3, { committed })]), ["NONE", STALE, STALE])
      assert.isTrue(isOpen())
      assert.equal(yield* end(3, { committed }), "NONE")
    })
  )

  it.effect("does not fence the running producer", () =>
    Effect.gen(function* () {
      const { use, unused, init, isOpen } = yield* failOver(true)
      use(unused)
      assert.deepEqual([yield* init(), isOpen(), yield* init()], [STALE, true, "NONE"])
    })
  )

  it.effect("adds neither the records nor the offsets of an aborted transaction to the next one", () =>
    Effect.gen(function* () {
      const { write, stage } = yield* failOver(false)
      const codes = yield* Effect.all([write(9), stage(3), write(9), stage(3)])
      assert.deepEqual(codes, ["NOT_ENOUGH_REPLICAS", LOADING, "NONE", "NONE"])
    })
  )

  it.effect.each([
    { client: undefined, retried: [1, 0] },
    { client: KAFKAJS, retried: [1] }
  ])("accepts all batches of a retry that has other partitions: $retried", ({ client, retried }) =>
    Effect.gen(function* () {
      const { use, current, unused, addPartitions, send } = yield* failOver(false, client)
      use(current)
      yield* addPartitions([1])
      use(unused)
      const records = buildBatch({
        ...PRODUCER,
        records: [{ key: null, value: null }],
        baseSequence: 0,
        isTransactional: true
      })
      const write = Effect.fnUntraced(function* (partitions: ReadonlyArray<number>) {
        const topicData = [{ name, partitionData: partitions.map((index) => ({ index, records })) }]
        const { responses } = yield* send(produce, 7, {
          transactionalId: "payments",
          acks: -1,
          timeoutMs: 1_000,
          topicData
        })
        return [...new Set(responses[0]!.partitionResponses.map(({ errorCode }) => errorName(errorCode)))]
      })
      assert.deepEqual([yield* write([0]), yield* write(retried)], [["NOT_ENOUGH_REPLICAS"], ["NONE"]])
    })
  )

  it.effect("is still refused if the agent has forgotten the abort", () =>
    Effect.gen(function* () {
      yield* withLimits({ abortsRemembered: 0 })
      assert.equal(yield* (yield* failOver(false)).write(9), "NOT_ENOUGH_REPLICAS")
    })
  )

  it.effect("does not replace the offset that the next transaction has staged", () =>
    Effect.gen(function* () {
      const { use, current, unused, stage, end, fetchOffset } = yield* failOver(true)
      use(current)
      yield* stage(3, offsetsAt(9))
      use(unused)
      assert.equal(yield* stage(3, offsetsAt(5)), LOADING)
      use(current)
      assert.deepEqual([yield* end(3), yield* fetchOffset(true)], ["NONE", "NONE 9"])
    })
  )
})

describe("a producer that has not left its connections", () => {
  it.effect("is never refused while it commits, although each kind of request has its own connection", () =>
    Effect.gen(function* () {
      const { connect, use, init, addPartitions, addOffsets, stage, write, end } = yield* start()
      const [coordinator, group, leader] = [connect(), connect(), connect()]
      use(coordinator)
      const codes = [yield* init()]
      for (let round = 0; round < 3; round++) {
        codes.push(yield* addPartitions(), yield* addOffsets())
        use(leader)
        if (round === 2) codes.push(yield* write(9))
        use(group)
        codes.push(yield* stage(3))
        use(coordinator)
        codes.push(yield* end(3))
      }
      assert.deepEqual([...new Set(codes)], ["NONE"])
    })
  )

  it.effect("commits without a retry through an older connection to a leaving agent, if it is kafkajs", () =>
    Effect.gen(function* () {
      const { use, unused, agent, end, stage } = yield* failOver(false, KAFKAJS)
      assert.deepEqual([yield* end(1), yield* stage(1)], [STALE, "UNKNOWN_TOPIC_OR_PARTITION"])
      use(unused)
      agent.isAdvertised = false
      assert.equal(yield* end(1), "NONE")
    })
  )
})

describe("transactional offsets that arrive while the coordinator changes", () => {
  it.effect.each([
    { client: KAFKAJS, error: "NOT_COORDINATOR", isAdvertised: false, isReplaced: true },
    { client: KAFKAJS, error: "COORDINATOR_NOT_AVAILABLE", isAdvertised: true, isReplaced: true },
    { client: KAFKAJS, error: "COORDINATOR_NOT_AVAILABLE", isAdvertised: false, isReplaced: false },
    { client: KAFKAJS, error: "INVALID_PRODUCER_EPOCH", isAdvertised: true, isReplaced: false },
    { client: undefined, error: "NOT_COORDINATOR", isAdvertised: true, isReplaced: false }
  ] as const)("get the error that kafkajs retries instead of $error: $isReplaced", (row) =>
    Effect.gen(function* () {
      const { connect, use, init, addOffsets, stage, end, fetchOffset, agent, coordinator } = yield* start()
      use(connect(row.client))
      yield* Effect.all([init(), addOffsets()])
      agent.isAdvertised = row.isAdvertised
      vi.spyOn(coordinator, "submit").mockImplementationOnce((api, request) =>
        Effect.succeed(api.refusalOf(request, 1)(errorCodes[row.error]))
      )
      assert.equal(yield* stage(1), row.isReplaced ? "UNKNOWN_TOPIC_OR_PARTITION" : row.error)
      assert.deepEqual([yield* stage(1), yield* end(1)], ["NONE", "NONE"])
      agent.isAdvertised = true
      assert.equal(yield* fetchOffset(true), "NONE 5")
    })
  )
})

describe("the connection of a kafkajs producer", () => {
  it.effect.each([true, false])("is closed only if its transaction has ended elsewhere: %s", (endsElsewhere) =>
    Effect.gen(function* () {
      const { connect, use, init, addPartitions, end, agent } = yield* start()
      use(connect(KAFKAJS))
      yield* Effect.all([init(), addPartitions()])
      assert.isFalse(agent.wouldClose())
      const { wouldClose } = agent
      if (endsElsewhere) use(connect(KAFKAJS))
      yield* Effect.all([end(1), addPartitions()])
      assert.equal(wouldClose(), endsElsewhere)
    })
  )

  it.effect("stays open if the cluster has aborted its transaction, so that the producer learns the reason", () =>
    Effect.gen(function* () {
      const { connect, use, init, addPartitions, agent } = yield* start()
      use(connect(KAFKAJS))
      yield* Effect.all([init(), addPartitions()])
      use(connect())
      assert.deepEqual([yield* init(), agent.wouldClose()], ["NONE", false])
    })
  )
})

describe("an offset commit on a connection that the consumer has left", () => {
  const startConsumer = Effect.fnUntraced(function* (isMember: boolean) {
    const parts = yield* start()
    const join = isMember
      ? joinAlone(parts.world.agents[0]!, GROUP)
      : Effect.succeed({ memberId: "", generationId: -1 })
    const joining = yield* Effect.forkChild(join, { startImmediately: true })
    while (joining.pollUnsafe() === undefined) yield* TestClock.adjust(500)
    const joined = yield* Fiber.join(joining)
    const member = { groupId: GROUP, memberId: joined.memberId, generationIdOrMemberEpoch: joined.generationId }
    const commit = Effect.fnUntraced(function* (connection: ReturnType<typeof parts.connect>, offset: number) {
      parts.use(connection)
      const response = yield* parts.send(offsetCommit, 8, { ...member, ...offsetsAt(offset) })
      return "hangup" in response ? "closed" : errorName(response.topics[0]!.partitions[0]!.errorCode)
    })
    const left = parts.connect()
    assert.equal(yield* commit(left, 4), "NONE")
    return { ...parts, left, commit }
  })

  it.effect("does not lower the offset, even behind a harmless commit", () =>
    Effect.gen(function* () {
      const { connect, left, commit, fetchOffset } = yield* startConsumer(true)
      yield* commit(connect(), 9)
      assert.deepEqual(yield* Effect.all([commit(left, 9), commit(left, 5), fetchOffset(false)]), [
        "NONE",
        "closed",
        "NONE 9"
      ])
      assert.equal(yield* commit(connect(), 5), "NONE")
    })
  )

  it.effect("does not skip the records to which the consumer has returned", () =>
    Effect.gen(function* () {
      const { connect, left, commit } = yield* startConsumer(true)
      assert.deepEqual([yield* commit(connect(), 1), yield* commit(left, 5)], ["NONE", "closed"])
    })
  )

  it.effect("is also refused by the next coordinator", () =>
    Effect.gen(function* () {
      const { connect, left, commit, world } = yield* startConsumer(true)
      yield* commit(connect(), 9)
      world.sequence(1)
      assert.equal(yield* commit(left, 5), "closed")
    })
  )

  it.effect("is not confused with a reset by the consumer itself, or by a tool with the same client id", () =>
    Effect.gen(function* () {
      const { connect, left, commit } = yield* startConsumer(false)
      const tool = connect()
      assert.deepEqual(yield* Effect.all([commit(left, 3), commit(tool, 2), commit(left, 1)]), ["NONE", "NONE", "NONE"])
    })
  )

  it.effect("of a non-member waits for the close once, and the following commits do not wait", () =>
    Effect.gen(function* () {
      yield* withLimits({ closeWaitMs: 2_000 })
      const { connect, left, commit } = yield* startConsumer(false)
      yield* commit(connect(), 9)
      for (const offset of [5, 6, 7]) {
        const startMs = yield* Clock.currentTimeMillis
        assert.equal(yield* commit(left, offset), "NONE")
        assert.equal((yield* Clock.currentTimeMillis) - startMs >= 2_000, offset === 5)
      }
    })
  )

  it.effect("is not confused with a reset by a new member whose connection is older than the coordinator", () =>
    Effect.gen(function* () {
      const { left, commit } = yield* startConsumer(true)
      const old = { ...left, history: new ConnectionHistory({ seq: 0, atMs: 0 }) }
      assert.equal(yield* commit(old, 1), "NONE")
    })
  )
})

describe("the history of a connection", () => {
  it("does not take a request that arrived before a refusal for its retry", () => {
    const history = new ConnectionHistory({ seq: 7, atMs: 0 })
    history.noteArrival(0)
    const duplicate = history.noteArrival(0)
    history.noteRefusal("end", 20)
    assert.deepEqual([history.recognizeRetry("end", duplicate), history.sentAfterSeq], [false, 7])
    assert.deepEqual([history.recognizeRetry("end", history.noteArrival(0)), history.sentAfterSeq], [true, 20])
  })

  it("recognizes a retry among thousands of refusals, and after refusals that were never retried", () => {
    const history = new ConnectionHistory({ seq: 0, atMs: 0 })
    for (let partition = 0; partition < 5_000; partition++) history.noteRefusal(`${partition}`, partition)
    history.noteArrival(10_000)
    history.noteRefusal("later", 5_000)
    for (const key of ["1", "later"]) assert.isTrue(history.recognizeRetry(key, history.noteArrival(10_000)))
  })
})
