/**
 * Goal: clients stay in their zone and spread over its agents, and nothing but a change of the agents moves a producer
 * that could reorder its records.
 * Method: agents over the memory store and a test clock (started-agent.ts), and the pure functions with many topics.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { describeLogDirs } from "#core/agent/handlers/35-describe-log-dirs.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { clientOfRequest, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { LeaderPolicy } from "#core/ports/leader-policy.ts"
import { LimitUsage } from "#core/telemetry/limit-usage.ts"
import { leaderAtTurn, turnOf } from "#regions/leader-choice.ts"
import * as Policy from "#regions/leader-policy.ts"
import { regionLimits } from "#regions/limits.ts"
import { leaderAmong } from "#regions/routing.ts"
import { makeZoneFinder } from "#regions/subnets.ts"
import { listenerOf, setTopics, startAgent } from "./started-agent.ts"

const [TOPIC, PINNED] = ["0a", "0c"].map((digits) => digits.repeat(16))
const SUBNETS = ["a=10.0.1.0/24", "b=10.0.2.0/24", "c=10.0.3.0/24", "empty=10.0.4.0/24"]
const REGION = ["a1", "a2", "b1", "c1"]
const IN_A = { peer: "10.0.1.7:1" }

const routesOf = ({ view }, changes) =>
  view.routesFor({
    listener: listenerOf("r1"),
    client: UNKNOWN_CLIENT,
    clientId: "app",
    peer: "10.9.9.9:1",
    apiVersion: 12,
    ...changes
  })

/** Returns the name of each partition's leader. */
const leadersOf = (agent, changes = {}, topicId = TOPIC) => {
  const routes = routesOf(agent, changes)
  const names = new Map(routes.brokers().map(({ nodeId, host }) => [nodeId, host.replace(".test", "")]))
  return Array.from({ length: 64 }, (_, partition) => names.get(routes.replicasOf(topicId, partition).leader))
}

const usedBy = (agent, changes = {}, topicId = TOPIC) =>
  [...new Set<string>(leadersOf(agent, changes, topicId))].toSorted()

/** Starts agents whose names start with their zone, and `far`, which is in another region and has no subnets. */
const start = Effect.fnUntraced(function* (options = {}) {
  yield* Effect.addFinalizer(() => Effect.sync(() => setTopics([])))
  const store = yield* memoryMetadata.make
  const add = (name) => startAgent(store, { name, zone: name[0], subnets: SUBNETS, ...options })
  const [a1, a2, b1, c1] = yield* Effect.forEach(REGION, (name) => add(name))
  const far = yield* startAgent(store, { name: "far", region: "r2", guests: ["r1"], ...options })
  yield* TestClock.adjust(2_000)
  return { a1, a2, b1, c1, far, add, store }
})

describe("a client's zone", () => {
  it.effect("comes from its hint or else its subnet, and the region replaces an unknown or empty zone", () =>
    Effect.gen(function* () {
      const { c1 } = yield* start()
      for (const [client, expected] of [
        [IN_A, ["a1", "a2"]],
        [{ peer: "::ffff:10.0.2.7:1" }, ["b1"]],
        [{ ...IN_A, clientId: "app,zone=b" }, ["b1"]],
        [{ clientId: "zone=c,app-StreamThread-1" }, ["c1"]],
        [{ clientId: "timezone=c" }, REGION],
        [{ ...IN_A, clientId: "app,zone=nowhere" }, REGION],
        [{ peer: "10.0.4.7:1" }, REGION],
        [{ clientId: null }, REGION]
      ]) {
        assert.deepEqual(usedBy(c1, client), expected, JSON.stringify(client))
      }
    })
  )

  it("is that of the smallest subnet, in whatever order agents report them", () => {
    const subnets = ["a=10.0.0.0/16", "c=10.0.1.0/24", "b=10.0.1.0/24", "a=fd00::/64", "from a later version"]
    for (const find of [subnets, subnets.toReversed()].map(makeZoneFinder))
      assert.deepEqual(["10.0.1.1", "10.0.2.1", "fd00::1", "10.1.0.1", ""].map(find), [
        "b",
        "a",
        "a",
        undefined,
        undefined
      ])
  })

  it.effect("gives the same leaders on every connection to every agent, also in another region", () =>
    Effect.gen(function* () {
      const { a1, a2, b1, far } = yield* start({ spreadsByAddress: true })
      for (const [port, agent] of [a2, b1, far].entries())
        assert.deepEqual(leadersOf(agent, { peer: `10.0.1.7:${port}` }), leadersOf(a1, IN_A))
    })
  )

  it.effect("is left when its last agent stops, and the clients of other zones keep their leaders", () =>
    Effect.gen(function* () {
      const { a1, b1 } = yield* start()
      const before = leadersOf(a1, IN_A)
      yield* b1.stop
      yield* TestClock.adjust(2_000)
      assert.deepEqual(usedBy(a1, { peer: "10.0.2.7:1" }), ["a1", "a2", "c1"])
      assert.deepEqual(leadersOf(a1, IN_A), before)
    })
  )

  it.effect("never takes a pinned topic out of its region, or gives kafkajs a second leader", () =>
    Effect.gen(function* () {
      const { a1 } = yield* start()
      setTopics([[PINNED, "local:r2"]])
      assert.deepEqual(usedBy(a1, IN_A, PINNED), ["far"])
      assert.match(usedBy(a1, { ...IN_A, client: clientOfRequest("Metadata", 6) }).join(), /^a\d$/)
    })
  )

  it.effect("is followed beside a silent member", () =>
    Effect.gen(function* () {
      const { a1, store } = yield* start()
      const addSilent = (name, session) => {
        const agent = { ...a1.directory.self, name, session, zone: "c", host: `${name}.test` }
        return Effect.andThen(store.register(agent, 60_000), TestClock.adjust(2_000))
      }
      const random = "ffffffffffff4fff8fffffffffffffff"
      yield* addSilent("c2", sessionWith(random, { roles: ROLES, memoryBytes: 2 ** 30 }))
      assert.deepEqual(usedBy(a1, IN_A), ["a1", "a2"])
    })
  )

  it.effect("shares all broker ids of a producer, and only its agents have aliases", () =>
    Effect.gen(function* () {
      const { a1 } = yield* start()
      const routes = routesOf(a1, { ...IN_A, brokerIds: 8 })
      const leaders = new Set(Array.from({ length: 256 }, (_, index) => routes.replicasOf(TOPIC, index).leader))
      const listed = routes.brokers().flatMap(({ rack, nodeId }) => (rack === "a" ? [nodeId] : []))
      assert.sameMembers([...leaders], listed)
      assert.deepEqual([leaders.size, routes.brokers().length], [8, 11])
    })
  )

  it.effect("decides which partitions DescribeLogDirs lists, as it does in Metadata", () =>
    Effect.gen(function* () {
      const { a1, b1 } = yield* start()
      const partitions = Array.from({ length: 64 }, (_, partition) => ({ partition, sizeBytes: 0 }))
      const log = { barrier: Effect.void, state: { topics: () => [{ name: "t", topicId: TOPIC, partitions }] } }
      const context = { listener: listenerOf("r1"), client: UNKNOWN_CLIENT, clientId: "app,zone=b", ...IN_A }
      const countAt = ({ view }) =>
        Effect.map(
          describeLogDirs.make({ log, cluster: view })({ topics: null }, context),
          ({ results }) => results[0].topics[0]?.partitions.length ?? 0
        )
      assert.deepEqual([yield* countAt(a1), yield* countAt(b1)], [0, 64])
    })
  )

  it.effect("separates cached responses exactly as far as the leaders differ", () =>
    Effect.gen(function* () {
      const { a1 } = yield* start({ spreadsByAddress: true })
      const inZones = (zones) =>
        zones.flatMap((zone) => Array.from({ length: 120 }, (_, host) => ({ peer: `10.0.${zone}.${host}:1` })))
      const byKey = (clients) => Map.groupBy(clients, (client) => routesOf(a1, client).key())
      for (const sharing of byKey(inZones([1, 2, 3, 4])).values())
        assert.lengthOf(new Set(sharing.map((client) => leadersOf(a1, client).join())), 1)
      assert.lengthOf(byKey(inZones([2])), 1)
    })
  )
})

describe("an overloaded zone", () => {
  it.effect("adds idle agents of other zones, but only for a client that keeps its order", () =>
    Effect.gen(function* () {
      const { a1, a2, b1, c1 } = yield* start()
      const [before, movable] = [leadersOf(a1, IN_A), { ...IN_A, history: { keepsOrderInMove: true } }]
      const overload = (agent, isOverloaded = true) =>
        Effect.andThen(
          Effect.sync(() => (agent.policy.isOverloaded = isOverloaded)),
          TestClock.adjust(4 * regionLimits.overloadCheckMs)
        )
      yield* overload(a1)
      assert.deepEqual(leadersOf(a1, movable), before)
      yield* Effect.andThen(overload(a2), overload(c1))
      for (const agent of [a1, b1]) {
        assert.deepEqual(usedBy(agent, movable), ["a1", "a2", "b1"])
        assert.notEqual(routesOf(agent, movable).key(), routesOf(agent, IN_A).key())
        for (const keepsOrderInMove of [false, undefined])
          assert.deepEqual(leadersOf(agent, { ...IN_A, history: { keepsOrderInMove } }), before)
      }
      yield* overload(a2, false)
      assert.deepEqual(leadersOf(b1, movable), before)
    })
  )

  it.effect("gets no consumers by their rack", () =>
    Effect.gen(function* () {
      const { a1, b1 } = yield* start()
      const readerIn = (rack) => routesOf(a1, {}).readerNear({ rack, topicId: TOPIC, partition: 0 })?.host
      for (const isOverloaded of [true, false]) {
        b1.policy.isOverloaded = isOverloaded
        yield* TestClock.adjust(4 * regionLimits.overloadCheckMs)
        assert.deepEqual(["b", "c"].map(readerIn), [isOverloaded ? undefined : "b1.test", "c1.test"])
      }
    })
  )

  it.effect("is not inferred from an agent's start, and outlasts the relief that it causes", () =>
    Effect.gen(function* () {
      const usage = { agent_thread: 0.95 }
      const { report } = yield* LeaderPolicy.pipe(
        Effect.provide(Policy.layer({ topology: { regions: [], settings: defaultSettings } })),
        Effect.provideService(LimitUsage, { ratios: () => usage })
      )
      const after = (ms) => Effect.map(TestClock.adjust(ms), () => report().isOverloaded)
      assert.deepEqual([yield* after(regionLimits.overloadWarmupMs - 1), yield* after(1)], [false, true])
      usage.agent_thread = 0.3
      assert.deepEqual([yield* after(regionLimits.overloadHoldMs - 1), yield* after(1)], [true, false])
    })
  )
})

describe("the clients of one partition", () => {
  const brokersOf = (count) => Array.from({ length: count }, (_, index) => ({ nodeId: 7 * index + 2 }))
  const busiestOf = (brokers, seed, turns) =>
    Math.max(
      ...Array.from(Map.groupBy(turns, (turn) => leaderAtTurn(brokers, seed, turn)).values(), ({ length }) => length)
    )

  it.effect("share the leader of plain rendezvous hashing if spreading is off", () =>
    Effect.gen(function* () {
      const { a1 } = yield* start({ spreadsClients: false })
      const all = a1.view.leaders(listenerOf("r1"))
      for (let number = 0; number < 64; number++) {
        const leaderFrom = (peer) => routesOf(a1, { peer }).replicasOf(TOPIC, number).leader
        assert.equal(leaderFrom(`10.9.9.${number}:1`), leaderAmong(all, TOPIC, number).nodeId)
        const inZone = all.filter(({ rack }) => rack === "a")
        assert.equal(leaderFrom(`10.0.1.${number}:1`), leaderAmong(inZone, TOPIC, number).nodeId)
      }
    })
  )

  it.effect("get different leaders by default", () =>
    Effect.gen(function* () {
      const { a1 } = yield* start()
      const leaders = Array.from({ length: 6 }, (_, number) => leadersOf(a1, { ...IN_A, clientId: `app-${number}` })[0])
      assert.sameMembers([...new Set(leaders)], ["a1", "a2"])
    })
  )

  it.effect.each([
    ["keep their leaders if NAT changes their address", {}, UNKNOWN_CLIENT, 1],
    ["are spread by their address if all agents enable that", { spreadsByAddress: true }, UNKNOWN_CLIENT, 2],
    ["are always spread by their address if they have a single leader", {}, clientOfRequest("Metadata", 6), 2]
  ])("%s", ([, options, client, expected]) =>
    Effect.gen(function* () {
      const { a1 } = yield* start(options)
      const leaders = Array.from({ length: 6 }, (_, host) => leadersOf(a1, { client, peer: `10.0.1.${host}:1` })[0])
      assert.lengthOf(new Set(leaders), expected)
    })
  )

  it("give none of three agents more than 11 of 30, if their ids or their addresses are consecutive", () => {
    for (let draw = 0; draw < 200; draw++) {
      for (const clientOf of [
        (number) => ({ host: "10.0.0.1", clientId: `app${draw}-${number}-producer,zone=az1` }),
        (number) => ({ host: `10.0.${draw}.${number + 20}`, clientId: "rdkafka" })
      ]) {
        const turns = Array.from({ length: 30 }, (_, number) => turnOf(clientOf(number)))
        assert.isAtMost(busiestOf(brokersOf(3), seedOf(TOPIC, draw), turns), 11)
      }
    }
  })

  it("mostly keep their leader when another agent leaves", () => {
    const brokers = brokersOf(6)
    const moved = [0, 1, 2].map((turn) => {
      const seeds = Array.from({ length: 3_000 }, (_, partition) => seedOf(TOPIC, partition))
      const isMoved = (seed) =>
        ![brokers[0], leaderAtTurn(brokers.slice(1), seed, turn)].includes(leaderAtTurn(brokers, seed, turn))
      return seeds.filter(isMoved).length / seeds.length
    })
    assert.deepEqual(moved.slice(0, 2), [0, 0])
    assert.closeTo(moved[2], 1 / 6, 0.03)
  })
})
