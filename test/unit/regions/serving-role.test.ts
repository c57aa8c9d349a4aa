/** Tests which agents clients see if only some agents have the role `serve`, and how those agents take turns to restart. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { topicIdOf } from "#core/model/topic-id.ts"
import { regionLimits } from "#regions/limits.ts"
import { topologyLimits } from "#regions/topology/limits.ts"
import { RestartTurn } from "#regions/topology/restart-turns.ts"
import { memberOf } from "../../samples/profiles.ts"
import { listenerOf, startAgent } from "./started-agent.ts"

const hostsOf = (brokers) => brokers.map(({ host }) => host.replace(".test", "")).toSorted()

const settle = TestClock.adjust(2_000)

/** Starts a serving agent and a background agent in each of two regions. */
const startPools = Effect.fnUntraced(function* ({ hasGuests }) {
  const store = yield* memoryMetadata.make
  const start = (name, region, role) =>
    startAgent(store, { name, region, roles: [role], guests: hasGuests ? [region === "r1" ? "r2" : "r1"] : [] })
  const pools = {
    server: yield* start("server", "r1", "serve"),
    worker: yield* start("worker", "r1", "background"),
    farServer: yield* start("far-server", "r2", "serve"),
    farWorker: yield* start("far-worker", "r2", "background")
  }
  yield* settle
  return { ...pools, store, start }
})

const R1 = listenerOf("r1")

describe("the clients of a region with pools", () => {
  it.effect("see only serving agents, whichever agent they ask", () =>
    Effect.gen(function* () {
      const { server, worker, farServer, farWorker } = yield* startPools({ hasGuests: true })
      for (const agent of [server, worker, farServer, farWorker]) {
        assert.deepStrictEqual(hostsOf(agent.view.leaders(R1)), ["server"])
        assert.deepStrictEqual(hostsOf(agent.view.brokers(R1)), ["far-server", "server"])
        assert.strictEqual(agent.view.isAdvertised(R1), agent === server)
      }
      const { inSync } = worker.view.replicasOf(R1, topicIdOf("0f".repeat(16), 4), 0)
      assert.sameMembers(inSync, [server.view.nodeIdAt(R1), farServer.view.nodeIdAt(R1)])
    })
  )

  it.effect("fail over to the serving agents of another region, and return when their own are back", () =>
    Effect.gen(function* () {
      const { server, worker, farServer, start } = yield* startPools({ hasGuests: true })
      yield* server.stop
      yield* TestClock.adjust(regionLimits.clientsHomeAfterMs)
      for (const { view } of [worker, farServer]) assert.deepStrictEqual(hostsOf(view.brokers(R1)), ["far-server"])
      yield* start("server", "r1", "serve")
      yield* settle
      assert.deepStrictEqual(hostsOf(farServer.view.leaders(R1)), ["far-server"])
      yield* TestClock.adjust(regionLimits.clientsHomeAfterMs)
      assert.deepStrictEqual(hostsOf(farServer.view.leaders(R1)), ["server"])
    })
  )

  it.effect("use the region's other agents if they can reach no serving agent", () =>
    Effect.gen(function* () {
      const { server, worker, start } = yield* startPools({ hasGuests: false })
      yield* start("sequencer", "r1", "sequence")
      yield* server.stop
      yield* settle
      assert.deepStrictEqual(hostsOf(worker.view.leaders(R1)), ["sequencer", "worker"])
      assert.isTrue(worker.view.isAdvertised(R1))
    })
  )
})

describe("a rolling restart of pools", () => {
  const isNextDelayed = (roles) => {
    const [restarted, next] = [memberOf(1, "east", roles), memberOf(2, "east", ["sequence"])]
    const turn = new RestartTurn()
    turn.observe([next], 0)
    turn.observe([restarted, next], 1_000)
    return turn.before(next.nodeId, 1_000 + topologyLimits.topologySettleMs) !== undefined
  }

  it("waits for the clients to return after a region's only serving agent, but not after other agents", () => {
    assert.isTrue(isNextDelayed(["serve"]))
    assert.isFalse(isNextDelayed(["background"]))
  })
})
