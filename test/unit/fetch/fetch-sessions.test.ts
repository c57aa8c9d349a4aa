/**
 * Goal: a session answers only what is new, never serves deleted records, is bounded, and leaves nothing behind.
 * Method: the agent's own dispatcher over a real apply, and a clock that the test moves. Kafka's conversations are compared in
 * test/compat/differential.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { agentLimits } from "#core/agent/limits.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { walkBatches, baseOffset } from "#core/records/batch-header.ts"
import { applyEffects } from "../log/log-builders.ts"
import {
  fetchFrame,
  type FetchAnswer,
  type FetchRequest,
  makeFetchAgent,
  partitionsAt,
  readAnswer,
  TOPIC_ID
} from "./fetch-agent.ts"

type Agent = ReturnType<typeof makeFetchAgent>

const ask = (agent: Agent, request: FetchRequest) => Effect.map(agent.dispatch(fetchFrame(request)), readAnswer)

const start = <A>(effect: Effect.Effect<A>) => Effect.forkChild(effect, { startImmediately: true })

const partitionsOf = ({ responses }: FetchAnswer) => responses.flatMap(({ partitions }) => partitions)

/** Offsets of the batches in an answer, by partition. */
const offsetsIn = (answer: FetchAnswer): Record<number, ReadonlyArray<number>> =>
  Object.fromEntries(
    partitionsOf(answer).map(({ partitionIndex, records }) => {
      const offsets: Array<number> = []
      const bytes = records as unknown as Buffer
      if (bytes !== null && bytes.length > 0) walkBatches(bytes, (at) => offsets.push(baseOffset(bytes, at)) > 0)
      return [partitionIndex, offsets]
    })
  )

/** A session over the first partitions, from their beginning. */
const open = (agent: Agent, partitions: number, request: FetchRequest = {}) => {
  const topics = partitionsAt(...Array.from({ length: partitions }, (_, partition) => [partition, 0] as const))
  return Effect.map(
    ask(agent, { sessionId: 0, sessionEpoch: 0, topics, maxWaitMs: 0, ...request }),
    ({ sessionId }) => sessionId
  )
}

const cut = (offset: number) =>
  ({ kind: "delete-records", starts: [{ topicId: TOPIC_ID, partition: 0, offset, position: 0 }] }) as const

describe("a log start", () => {
  it.effect("that passes a waiting fetch ends it, and nothing below it is served", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      for (let n = 0; n < 3; n += 1) agent.append(0)
      const sessionId = yield* open(agent, 1)
      const patient = { sessionId, sessionEpoch: 1, topics: partitionsAt([0, 1]), minBytes: 1_000_000 }
      const waiting = yield* start(ask(agent, patient))
      yield* TestClock.adjust(10)
      assert.isUndefined(waiting.pollUnsafe())
      agent.notify(agent.apply([cut(2)]))
      yield* TestClock.adjust(60_000)
      const [partition] = partitionsOf(yield* Fiber.join(waiting))
      assert.deepInclude(partition!, { errorCode: errorCodes.OFFSET_OUT_OF_RANGE, highWatermark: -1 })
      const next = yield* ask(agent, { sessionId, sessionEpoch: 2, topics: partitionsAt([0, 2]) })
      assert.deepEqual(offsetsIn(next), { 0: [2] })
      assert.equal(partitionsOf(next)[0]!.logStartOffset, 2)
    })
  )
})

describe("an agent that sends its clients away", () => {
  it.effect("tells consumers of quiet partitions too, and at once where the log does not answer it", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(2)
      const sessionId = yield* open(agent, 2)
      assert.isEmpty((yield* ask(agent, { sessionId, sessionEpoch: 1, maxWaitMs: 0 })).responses)
      agent.routing.isAdvertised = false
      agent.database.isSilent = true
      const asked = yield* start(ask(agent, { sessionId, sessionEpoch: 2, maxWaitMs: 500 }))
      yield* TestClock.adjust(agentLimits.fetchErrorPauseMs)
      assert.isDefined(asked.pollUnsafe())
      const codes = partitionsOf(yield* Fiber.join(asked)).map(({ errorCode }) => errorCode)
      assert.deepStrictEqual(codes, [errorCodes.NOT_LEADER_OR_FOLLOWER, errorCodes.NOT_LEADER_OR_FOLLOWER])
      agent.routing.isAdvertised = true
      agent.notify(agent.append(1))
      assert.deepEqual(offsetsIn(yield* ask(agent, { sessionId, sessionEpoch: 3, maxWaitMs: 0 })), { 0: [], 1: [0] })
    })
  )
})

describe("a change of a topic's placement", () => {
  const configure = (agent: Agent, configs: ReadonlyArray<[string, string]>) =>
    agent.notify(
      applyEffects(agent.state, [{ kind: "configured", resource: { type: "topic", name: TOPIC_ID }, configs }])
    )

  it.effect("ends the wait of an idle session if the leaders move, and only then", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      const sessionId = yield* open(agent, 1)
      const waiting = yield* start(ask(agent, { sessionId, sessionEpoch: 1 }))
      configure(agent, [["meridian.placement", "async"]])
      yield* TestClock.adjust(agentLimits.fetchErrorPauseMs)
      assert.isUndefined(waiting.pollUnsafe())
      configure(agent, [["meridian.placement", "local:there"]])
      yield* TestClock.adjust(agentLimits.fetchErrorPauseMs)
      assert.isDefined(waiting.pollUnsafe())
      assert.equal(partitionsOf(yield* Fiber.join(waiting))[0]!.errorCode, errorCodes.NOT_LEADER_OR_FOLLOWER)
      assert.equal(agent.watches.count, 0)
    })
  )

  it.effect("decides whether an agent that serves only pinned topics redirects an idle partition", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      const sessionId = yield* open(agent, 1)
      Object.assign(agent.routing, { isAdvertised: false, servesPinned: true })
      const codeAt = (sessionEpoch: number) =>
        Effect.map(
          ask(agent, { sessionId, sessionEpoch, maxWaitMs: 0 }),
          (answer) => partitionsOf(answer)[0]?.errorCode
        )
      assert.equal(yield* codeAt(1), errorCodes.NOT_LEADER_OR_FOLLOWER)
      configure(agent, [["meridian.placement", "local:here"]])
      assert.equal(yield* codeAt(2), errorCodes.NONE)
    })
  )
})

describe("a partition that cannot be read", () => {
  it.effect("is answered after a pause, because its consumer retries at once, and holds no memory meanwhile", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      agent.append(0)
      agent.lost.add(1)
      const waiting = yield* start(ask(agent, { sessionId: 0, sessionEpoch: -1, topics: partitionsAt([0, 0]) }))
      yield* TestClock.adjust(agentLimits.fetchErrorPauseMs - 1)
      assert.isUndefined(waiting.pollUnsafe())
      assert.equal(agent.fetchBudget.held, 0)
      yield* TestClock.adjust(1)
      assert.equal(partitionsOf(yield* Fiber.join(waiting))[0]!.errorCode, errorCodes.KAFKA_STORAGE_ERROR)
      agent.release()
      assert.equal(agent.fetchBudget.held, 0)
    })
  )
})

describe("a session", () => {
  it.effect("wakes for a record of any of its partitions, and answers with that one only", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(500)
      const sessionId = yield* open(agent, 500)
      let sessionEpoch = 0
      const next = (request: FetchRequest) => ask(agent, { sessionId, sessionEpoch: (sessionEpoch += 1), ...request })
      for (const partition of [7, 499, 7]) {
        const waiting = yield* start(next({}))
        yield* TestClock.adjust(10)
        assert.isUndefined(waiting.pollUnsafe())
        agent.notify(agent.append(partition))
        assert.deepEqual(Object.keys(offsetsIn(yield* Fiber.join(waiting))), [String(partition)])
        const end = agent.state.topicById(TOPIC_ID)!.partitions[partition]!.highWatermark
        const quiet = yield* next({ topics: partitionsAt([partition, end]), maxWaitMs: 0 })
        assert.deepEqual(quiet.responses, [], "it is at the end, and knows it")
      }
    })
  )

  it.effect("is answered at once where one of its topics is deleted, though that one was quiet", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(3)
      const sessionId = yield* open(agent, 3)
      const waiting = yield* start(ask(agent, { sessionId, sessionEpoch: 1 }))
      yield* TestClock.adjust(10)
      agent.notify(agent.apply([{ kind: "delete-topic", topicId: TOPIC_ID, mayBeDone: false }]))
      const codes = partitionsOf(yield* Fiber.join(waiting)).map(({ errorCode }) => errorCode)
      assert.deepEqual(codes, Array(3).fill(errorCodes.UNKNOWN_TOPIC_OR_PARTITION))
      assert.equal(agent.watches.count, 0)
    })
  )

  it.effect("that is over watches nothing, nor does a request without one, also where its client has gone", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(20)
      const sessionId = yield* open(agent, 20)
      assert.equal(agent.watches.count, 20)
      const waiting = yield* start(ask(agent, { sessionId: 0, sessionEpoch: -1, topics: partitionsAt([3, 0], [4, 0]) }))
      yield* TestClock.adjust(10)
      assert.equal(agent.watches.count, 22)
      yield* Fiber.interrupt(waiting)
      assert.equal(agent.watches.count, 20)
      yield* ask(agent, { sessionId, sessionEpoch: -1, maxWaitMs: 0 })
      assert.deepEqual([agent.watches.count, agent.fetchSessions.count, agent.fetchSessions.partitionCount], [0, 0, 0])
    })
  )

  it.effect("is read in its order; what it gives later than with its first answer goes to the end", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(3)
      for (let partition = 0; partition < 3; partition += 1) agent.append(partition)
      // Each answer has room for one batch, which the first partition always gives.
      const sessionId = yield* open(agent, 3, { maxBytes: 1 })
      const given: Array<number> = []
      for (let sessionEpoch = 1; sessionEpoch <= 4; sessionEpoch += 1) {
        const answer = yield* ask(agent, { sessionId, sessionEpoch, maxWaitMs: 0, maxBytes: 1 })
        for (const [partition, offsets] of Object.entries(offsetsIn(answer))) {
          if (offsets.length > 0) given.push(Number(partition))
        }
      }
      assert.deepEqual(given, [0, 1, 2, 0])
    })
  )

  it.effect("gets on with its other partitions where one cannot be read", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(2)
      for (let partition = 0; partition < 2; partition += 1) agent.append(partition)
      agent.lost.add(1)
      const sessionId = yield* open(agent, 2, { maxBytes: 1 })
      const failed = yield* ask(agent, { sessionId, sessionEpoch: 1, maxWaitMs: 0, maxBytes: 1 })
      assert.equal(partitionsOf(failed)[0]!.errorCode, errorCodes.KAFKA_STORAGE_ERROR)
      const answer = yield* ask(agent, { sessionId, sessionEpoch: 2, maxWaitMs: 0, maxBytes: 1 })
      assert.deepEqual(offsetsIn(answer)[1], [0])
    })
  )

  it.effect("whose last partition is forgotten and asked for at once ends with an answer for it", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      agent.append(0)
      const sessionId = yield* open(agent, 1)
      const forgottenTopicsData = [{ topic: "", topicId: TOPIC_ID, partitions: [0] }]
      const last = { sessionId, sessionEpoch: 1, topics: partitionsAt([0, 0]), forgottenTopicsData, maxWaitMs: 0 }
      const answer = yield* ask(agent, last)
      assert.deepEqual([answer.sessionId, offsetsIn(answer)], [0, { 0: [0] }])
      assert.deepEqual([agent.fetchSessions.count, agent.watches.count], [0, 0])
    })
  )

  it.effect("ends the wait of a request before it, which then has the wrong epoch", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(2)
      const sessionId = yield* open(agent, 2)
      const first = yield* start(ask(agent, { sessionId, sessionEpoch: 1 }))
      yield* TestClock.adjust(10)
      const second = yield* start(ask(agent, { sessionId, sessionEpoch: 2 }))
      yield* TestClock.adjust(10)
      assert.deepInclude(yield* Fiber.join(first), { errorCode: errorCodes.INVALID_FETCH_SESSION_EPOCH })
      agent.notify(agent.append(1))
      assert.deepEqual(offsetsIn(yield* Fiber.join(second)), { 1: [0] })
    })
  )
})

describe("the bound of sessions", () => {
  it.effect("is for the larger one, where the smaller is not young any more", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(10, 2)
      const first = yield* open(agent, 2)
      const second = yield* open(agent, 5)
      assert.isAbove(Math.min(first, second), 0)
      assert.equal(yield* open(agent, 9), 0, "both are young")
      agent.clock.nowMs += fetchLimits.fetchSessionEvictMs + 1
      for (const sessionId of [first, second]) yield* ask(agent, { sessionId, sessionEpoch: 1, maxWaitMs: 0 })
      assert.equal(yield* open(agent, 2), 0, "no larger than the smallest")
      assert.isAbove(yield* open(agent, 3), 0)
      const gone = yield* ask(agent, { sessionId: first, sessionEpoch: 2, maxWaitMs: 0 })
      assert.equal(gone.errorCode, errorCodes.FETCH_SESSION_ID_NOT_FOUND)
      assert.equal((yield* ask(agent, { sessionId: second, sessionEpoch: 2, maxWaitMs: 0 })).errorCode, 0)
      assert.deepEqual([agent.fetchSessions.partitionCount, agent.fetchSessions.evictedCount], [8, 1])
    })
  )

  it.effect("is for anyone, where one was not used for long", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(10, 1)
      const first = yield* open(agent, 9)
      agent.clock.nowMs += fetchLimits.fetchSessionEvictMs + 1
      assert.isAbove(yield* open(agent, 1), first)
      assert.equal(agent.watches.count, 1)
    })
  )

  it.effect("is taken from one whose fetch waits: that one is answered, and watches nothing any more", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(10, 1)
      const sessionId = yield* open(agent, 9)
      // Read again from their beginnings: they are due, and at their ends.
      const topics = partitionsAt([0, 0], [1, 0])
      const waiting = yield* start(ask(agent, { sessionId, sessionEpoch: 1, topics }))
      yield* TestClock.adjust(10)
      assert.isUndefined(waiting.pollUnsafe())
      agent.clock.nowMs += fetchLimits.fetchSessionEvictMs + 1
      assert.isAbove(yield* open(agent, 1), sessionId)
      assert.equal((yield* Fiber.join(waiting)).errorCode, errorCodes.NONE)
      assert.equal(agent.watches.count, 1)
    })
  )

  it.effect("has a bound of partitions: a session that outgrows it has to begin anew", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(10)
      const first = yield* open(agent, 9)
      agent.fetchSessions.partitionCount = fetchLimits.fetchSessionPartitionsMax
      assert.equal(yield* open(agent, 1), 0)
      const more = yield* ask(agent, { sessionId: first, sessionEpoch: 1, topics: partitionsAt([9, 0]), maxWaitMs: 0 })
      assert.equal(more.errorCode, errorCodes.FETCH_SESSION_ID_NOT_FOUND)
      assert.equal(agent.watches.count, 0)
    })
  )

  it.effect("evicts only sessions that are not used", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(10)
      const sessionId = yield* open(agent, 4)
      for (const partitions of [4, 5]) yield* open(agent, partitions)
      agent.fetchSessions.partitionCount = fetchLimits.fetchSessionPartitionsMax
      agent.clock.nowMs += fetchLimits.fetchSessionEvictMs + 1
      const more = yield* ask(agent, { sessionId, sessionEpoch: 1, topics: partitionsAt([9, 0]), maxWaitMs: 0 })
      assert.equal(more.errorCode, errorCodes.NONE)
      assert.isAbove(yield* open(agent, 4), 0)
      assert.deepEqual([agent.fetchSessions.count, agent.fetchSessions.evictedCount], [2, 2])
    })
  )
})
