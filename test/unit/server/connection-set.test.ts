// Goal: what a listener counts of its connections. Method: transports in memory, and requests that never end.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { makeConnectionSet } from "#core/server/connection-set.ts"
import { serverLimits } from "#core/server/limits.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { fetchFrame, makeFetchAgent, partitionsAt } from "../fetch/fetch-agent.ts"
import { framed, MemoryTransport } from "./memory-transport.ts"

const POLICY = {
  frameBytesMax: 100,
  requestsInFlightMax: 1,
  dispatcher: { traitsOf: () => ({ overlaps: true }), dispatch: () => Effect.never }
}

const makeSet = Effect.fnUntraced(function* (budgetBytes = 1_000, options = {}) {
  const counters = { connectionsAccepted: 0, connectionsFailed: 0, socketsPaused: 0 }
  const requestBudget = new RequestBudget(budgetBytes)
  const set = yield* makeConnectionSet({ listener: "kafka", idleMs: 60_000, requestBudget, counters, ...options })
  return { set, counters, requestBudget }
})

describe("a connection set", () => {
  it.effect("counts connections, those that end badly, and pauses of their sockets", () =>
    Effect.gen(function* () {
      const { set, counters } = yield* makeSet()
      const [first, second] = [new MemoryTransport(), new MemoryTransport()]
      for (const transport of [first, second]) set.accept(transport, POLICY)
      first.receive(framed(Buffer.alloc(8)))
      assert.deepStrictEqual(counters, { connectionsAccepted: 2, connectionsFailed: 0, socketsPaused: 0 })
      first.receive(framed(Buffer.alloc(8)))
      assert.isTrue(first.paused)
      second.receive(framed(Buffer.alloc(101)))
      assert.deepStrictEqual(counters, { connectionsAccepted: 2, connectionsFailed: 1, socketsPaused: 1 })
      assert.strictEqual(set.count(), 1)
    })
  )

  it.effect("warns once a minute about each host whose connections it closes", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const { set, counters } = yield* makeSet(1_000, { listener: "peers", isPaced: false })
      const misbehave = (peer: string): void => {
        const transport = Object.assign(new MemoryTransport(), { peer })
        set.accept(transport, POLICY)
        transport.receive(framed(Buffer.alloc(101)))
      }
      for (let port = 1; port <= 500; port++) misbehave(`10.0.0.1:${port}`)
      misbehave("10.0.0.2:1")
      yield* TestClock.adjust(serverLimits.closedLogMs)
      misbehave("10.0.0.1:501")
      yield* Effect.yieldNow
      assert.deepStrictEqual(
        logs.fieldsOf("connection.closed").map(({ peer, othersSinceLast }) => [peer, othersSinceLast]),
        [
          ["10.0.0.1:1", 0],
          ["10.0.0.2:1", 0],
          ["10.0.0.1:501", 499]
        ]
      )
      assert.strictEqual(counters.connectionsFailed, 502)
    }).pipe(Effect.provide(logs.layer))
  })

  it.effect("begins with many connections one after the other, and not with those that have ended", () =>
    Effect.gen(function* () {
      const { set, counters } = yield* makeSet()
      let ended = 0
      const policy = { ...POLICY, onEnd: () => void ended++ }
      const transports = Array.from({ length: 1_000 }, () => new MemoryTransport())
      for (const transport of transports) set.accept(transport, policy)
      assert.strictEqual(counters.connectionsAccepted, serverLimits.connectionsAtOnce)
      assert.strictEqual(set.count(), 1_000)
      assert.isTrue(transports.at(-1)!.paused)
      transports.at(-2)!.destroy()
      yield* TestClock.adjust(1_000)
      const afterSecond = serverLimits.connectionsAtOnce + serverLimits.connectionsPerSecond
      assert.approximately(counters.connectionsAccepted, afterSecond, 5)
      yield* TestClock.adjust(4_000)
      assert.deepStrictEqual([counters.connectionsAccepted, set.count(), ended], [999, 999, 1])
      assert.isFalse(transports.at(-1)!.paused)
    })
  )

  it.effect("begins with the others that wait where one hits a defect", () =>
    Effect.gen(function* () {
      const { set } = yield* makeSet()
      let ended = 0
      const policy = { ...POLICY, onEnd: () => void ended++ }
      const transports = Array.from({ length: 100 }, () => new MemoryTransport())
      const odd = transports[50]!
      odd.readInto = () => {
        throw new Error("a defect")
      }
      for (const transport of transports) set.accept(transport, policy)
      yield* TestClock.adjust(2_000)
      assert.deepStrictEqual([set.count(), ended, odd.destroyed, transports.at(-1)!.paused], [99, 1, true, false])
    })
  )

  it.effect("ends idle connections also where the check of one fails", () =>
    Effect.gen(function* () {
      const { set } = yield* makeSet()
      const overdue = () => {
        throw new Error("a defect")
      }
      const [odd, idle] = [new MemoryTransport(), new MemoryTransport()]
      set.accept(odd, { ...POLICY, overdue })
      set.accept(idle, POLICY)
      yield* TestClock.adjust(70_000)
      assert.deepStrictEqual([odd.destroyed, idle.destroyed], [false, true])
    })
  )

  it.effect("ends a connection that holds memory that others wait for, and hardly sends, within five seconds", () =>
    Effect.gen(function* () {
      const { set, requestBudget } = yield* makeSet(4 * 50_000)
      const slowClient = new MemoryTransport()
      set.accept(slowClient, { ...POLICY, frameBytesMax: 50_000 })
      slowClient.receive(framed(Buffer.alloc(50_000)).subarray(0, 20_000))
      yield* TestClock.adjust(3_000)
      assert.isFalse(slowClient.destroyed, "nobody waits")
      let isGranted = false
      requestBudget.reserve(50_000, () => (isGranted = true))
      yield* TestClock.adjust(5_000)
      assert.deepStrictEqual([slowClient.destroyed, isGranted], [true, true])
    })
  )

  it.effect("has a fetch answered that waits for records, where others wait for the memory of its request", () =>
    Effect.gen(function* () {
      const frame = fetchFrame({ sessionId: 0, sessionEpoch: -1, topics: partitionsAt([0, 0]) })
      const { set, requestBudget } = yield* makeSet(4 * frame.length)
      const patient = new MemoryTransport()
      const { dispatcher } = makeFetchAgent(1)
      set.accept(patient, { frameBytesMax: 1_000, requestsInFlightMax: 1, dispatcher })
      patient.receive(framed(frame))
      yield* TestClock.adjust(5_000)
      assert.lengthOf(patient.written, 0, "nobody waits")
      let isGranted = false
      requestBudget.reserve(frame.length, () => (isGranted = true))
      yield* TestClock.adjust(2_000)
      assert.deepStrictEqual([patient.written.length, isGranted], [1, true])
    })
  )

  it.effect("reads small requests while others, small as well, hold their memory until records are durable", () =>
    Effect.gen(function* () {
      const { set, counters, requestBudget } = yield* makeSet(4 * 8)
      const dispatcher = {
        traitsOf: (head: Buffer) => ({ overlaps: true, holdsUntilDurable: head[1] === 0 }),
        dispatch: () => Effect.never
      }
      const policy = { frameBytesMax: 100, requestsInFlightMax: 2, dispatcher }
      const [producer, member] = [new MemoryTransport(), new MemoryTransport()]
      for (const transport of [producer, member]) set.accept(transport, policy)
      producer.receive(framed(Buffer.alloc(8, 0)))
      member.receive(framed(Buffer.alloc(8, 12)))
      assert.deepStrictEqual([requestBudget.heldBytes, counters.socketsPaused], [16, 0])
      for (const transport of [producer, member]) transport.destroy()
      assert.strictEqual(requestBudget.heldBytes, 0)
    })
  )
})
