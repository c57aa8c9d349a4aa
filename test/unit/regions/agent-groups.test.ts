/** Tests which agents the clients of production and of agent groups see, and the checks of a joining agent. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Layer } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { sessionWith } from "#core/model/agent-profile.ts"
import { GiB } from "#core/model/byte-units.ts"
import { topicIdOf } from "#core/model/topic-id.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { checked } from "#regions/agent-group-join.ts"
import { pinnedLeaseOf } from "#regions/pinned-lease.ts"
import { onLog } from "../../support/log-collector.ts"
import { groupMemberOf, memberOf } from "../../samples/profiles.ts"
import { listenerOf, startAgent } from "./started-agent.ts"

const R1 = listenerOf("r1")

const hostsOf = (agents) => agents.map(({ host }) => host.replace(".test", "")).toSorted()

const settle = TestClock.adjust(2_000)

/** Starts production and the agent group `analytics` in two regions, and the agent group `etl` in one. */
const startGroups = Effect.gen(function* () {
  const store = yield* memoryMetadata.make
  const start = (name, region, group) =>
    startAgent(store, {
      name,
      region,
      guests: [region === "r1" ? "r2" : "r1"],
      ...(group !== undefined && { roles: ["serve"], agentGroup: { name: group, isReadOnly: false } })
    })
  const agents = {
    server: yield* start("server", "r1"),
    farServer: yield* start("far-server", "r2"),
    analyst: yield* start("analyst", "r1", "analytics"),
    farAnalyst: yield* start("far-analyst", "r2", "analytics"),
    loader: yield* start("loader", "r1", "etl")
  }
  yield* settle
  return { ...agents, start, store }
})

describe("the clients of a cluster with agent groups", () => {
  it.effect("see only the agents of the agent group that they connect to", () =>
    Effect.gen(function* () {
      const { server, analyst, farAnalyst, loader } = yield* startGroups
      assert.deepStrictEqual(hostsOf(server.view.brokers(R1)), ["far-server", "server"])
      assert.deepStrictEqual(hostsOf(loader.view.brokers(R1)), ["loader"])
      for (const { view, directory } of [analyst, farAnalyst]) {
        assert.deepStrictEqual(hostsOf(view.brokers(R1)), ["analyst", "far-analyst"])
        assert.deepStrictEqual(hostsOf(view.leaders(R1)), ["analyst"])
        assert.lengthOf(directory.allMembers(), 5)
      }
    })
  )

  it.effect("see no replicas outside their agent group, whatever the replication factor", () =>
    Effect.gen(function* () {
      const { loader } = yield* startGroups
      const { nodeIds, offline } = loader.view.replicasOf(R1, topicIdOf("0f".repeat(16), 3), 0)
      assert.deepStrictEqual([nodeIds, offline], [[loader.view.nodeIdAt(R1)], []])
    })
  )

  it.effect("fail over to another region of their agent group, and not to the other agents of their region", () =>
    Effect.gen(function* () {
      const { server, farServer, analyst, farAnalyst } = yield* startGroups
      yield* analyst.stop
      yield* settle
      assert.deepStrictEqual(hostsOf(farAnalyst.view.leaders(R1)), ["far-analyst"])
      yield* server.stop
      yield* settle
      assert.deepStrictEqual(hostsOf(farServer.view.leaders(R1)), ["far-server"])
    })
  )

  it.effect("are not sent outside their agent group by its last agent, even if that agent is fenced", () =>
    Effect.gen(function* () {
      const { loader } = yield* startGroups
      loader.membership.setFenced("agent")
      assert.deepStrictEqual(hostsOf(loader.view.brokers(R1)), ["loader"])
      assert.isEmpty(yield* loader.membership.others)
    })
  )

  it.effect("keep their cached metadata when an agent group is added or removed", () =>
    Effect.gen(function* () {
      const { server, loader, start } = yield* startGroups
      const before = server.view.brokers(R1)
      yield* loader.stop
      yield* start("newcomer", "r1", "adhoc")
      yield* settle
      assert.include(hostsOf(server.directory.allMembers()), "newcomer")
      assert.strictEqual(server.view.brokers(R1), before)
    })
  )
})

describe("an agent that joins an agent group", () => {
  const self = groupMemberOf(1, "r1")
  const holder = memberOf(2, "r1", ["serve"])

  const join = Effect.fnUntraced(function* (state, others = []) {
    const steps: Array<string> = []
    const membership = Layer.sync(PeerDirectory, () => {
      steps.push("registered")
      return { self, allMembers: () => [self, ...others] }
    })
    const joining = Effect.scoped(Layer.build(checked(membership))).pipe(
      Effect.provideService(FollowedLog, { tail: { state } }),
      Effect.provide(onLog(({ event }) => void steps.push(event)))
    )
    return { steps, fiber: yield* Effect.forkChild(joining) }
  })

  it.effect("waits for the first production agent of a new cluster", () =>
    Effect.gen(function* () {
      const state = {}
      const { steps, fiber } = yield* join(state, [holder])
      yield* TestClock.adjust(60_000)
      Object.assign(state, { holder })
      yield* TestClock.adjust(5_000)
      yield* settle
      yield* Fiber.join(fiber)
      assert.deepStrictEqual(steps, ["agent.waiting_for_production", "registered"])
    })
  )

  it.effect("warns if it has less memory than the production agents", () =>
    Effect.gen(function* () {
      const large = { session: sessionWith("0".repeat(32), { roles: ["serve"], memoryBytes: 4 * GiB }) }
      const { steps, fiber } = yield* join({ holder }, [large])
      yield* Fiber.join(fiber)
      assert.deepStrictEqual(steps, ["registered", "agent.smaller_than_production"])
    })
  )
})

it.effect("production knows the agents of an agent group that serve only pinned topics, but does not list them", () =>
  Effect.gen(function* () {
    const { store, server, analyst, loader } = yield* startGroups
    yield* analyst.membership.leave
    for (const { directory } of [analyst, loader]) yield* store.register(pinnedLeaseOf(directory.self), 60_000)
    yield* settle
    assert.deepStrictEqual(
      [hostsOf(server.directory.allAgents()), server.directory.pinnedOnly()],
      [["analyst", ...hostsOf(server.directory.allMembers())], []]
    )
  })
)
