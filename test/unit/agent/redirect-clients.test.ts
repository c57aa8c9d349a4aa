/** Goal: who waits for records at an agent that steps aside is told at once, and nobody stays. Method: transports in memory. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { agentLimits } from "#core/agent/limits.ts"
import { redirectClientsWhenUnadvertised } from "#core/agent/redirect-clients.ts"
import { makeConnectionSet } from "#core/server/connection-set.ts"
import { serverLimits } from "#core/server/limits.ts"
import { RequestBudget } from "#core/server/request-budget.ts"
import { fetchFrame, makeFetchAgent, partitionsAt } from "../fetch/fetch-agent.ts"
import { framed, MemoryTransport } from "../server/memory-transport.ts"

const startListener = Effect.gen(function* () {
  const counters = { connectionsAccepted: 0, connectionsFailed: 0, socketsPaused: 0 }
  const requestBudget = new RequestBudget(1_000_000)
  const set = yield* makeConnectionSet({ listener: "kafka", idleMs: 600_000, requestBudget, counters })
  const { dispatcher } = makeFetchAgent(1)
  const policy = { frameBytesMax: 1_000, requestsInFlightMax: 1, dispatcher }
  const connect = () => {
    const transport = new MemoryTransport()
    set.accept(transport, policy)
    return transport
  }
  const routing = { isServing: false, servesPinned: false }
  const isAdvertised = (name: string) => name === "kafka" && routing.isServing
  yield* Effect.forkChild(
    redirectClientsWhenUnadvertised(
      { isAdvertised, servesPinned: () => routing.servesPinned },
      { name: "kafka", redirectClients: set.redirectClients }
    )
  )
  const serve = Effect.fnUntraced(function* (isServing: boolean) {
    routing.isServing = isServing
    yield* TestClock.adjust(agentLimits.redirectCheckMs)
  })
  return { connect, serve, routing, countUnused: set.countUnused }
})

const request = framed(fetchFrame({ sessionId: 0, sessionEpoch: -1, topics: partitionsAt([0, 0]) }))

describe("a client of an agent that steps aside", () => {
  it.effect("has its long poll answered, and its connection closed later if it has stayed", () =>
    Effect.gen(function* () {
      const { connect, serve } = yield* startListener
      yield* serve(true)
      const [waiting, idle] = [connect(), connect()]
      waiting.receive(request)
      yield* TestClock.adjust(1_000)
      assert.lengthOf(waiting.written, 0)
      yield* serve(false)
      assert.deepStrictEqual([waiting.written.length, waiting.destroyed, idle.destroyed], [1, false, false])
      waiting.receive(request)
      yield* TestClock.adjust(serverLimits.redirectMs - 1_000)
      const late = connect()
      yield* TestClock.adjust(2_000)
      assert.deepStrictEqual([idle.destroyed, late.destroyed], [true, false])
      assert.isFalse(waiting.destroyed, "a request is answered before")
      yield* TestClock.adjust(serverLimits.redirectAttemptMs * serverLimits.redirectAttemptsMax)
      assert.isFalse(late.destroyed)
    })
  )

  it.effect("stays as the guest of a pinned topic until the agent stops serving pinned topics", () =>
    Effect.gen(function* () {
      const { connect, serve, routing } = yield* startListener
      routing.servesPinned = true
      yield* serve(true)
      yield* serve(false)
      const guest = connect()
      yield* TestClock.adjust(60_000)
      assert.isFalse(guest.destroyed)
      routing.servesPinned = false
      yield* TestClock.adjust(agentLimits.redirectCheckMs + serverLimits.redirectMs)
      assert.isTrue(guest.destroyed)
    })
  )

  it.effect("has its connection counted as unused only after a time without requests", () =>
    Effect.gen(function* () {
      const { connect, countUnused } = yield* startListener
      connect()
      connect().receive(request)
      yield* TestClock.adjust(serverLimits.unusedConnectionMs - 1)
      assert.equal(countUnused(), 0)
      yield* TestClock.adjust(1)
      assert.equal(countUnused(), 1)
    })
  )

  it.effect("stays where the agent serves again soon, or never did", () =>
    Effect.gen(function* () {
      const { connect, serve } = yield* startListener
      const client = connect()
      client.receive(request)
      yield* TestClock.adjust(10_000)
      assert.lengthOf(client.written, 0)
      for (const isServing of [true, false, true]) yield* serve(isServing)
      yield* TestClock.adjust(60_000)
      assert.isFalse(client.destroyed)
    })
  )
})
