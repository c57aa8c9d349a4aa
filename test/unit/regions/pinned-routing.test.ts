/**
 * Goal: the agents of a region lead the topics that are pinned to it, for the clients of every region, for as long as
 * they can serve them. Method: real membership, fencing and cluster views over the memory store, with the test clock.
 */
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { ClusterView, NO_REPLICAS } from "#core/ports/cluster-view.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { WriteCheck } from "#core/ports/write-check.ts"
import { clientViewOf } from "#regions/client-view.ts"
import * as Fencing from "#regions/fencing.ts"
import { Membership } from "#regions/membership.ts"
import { listenerOf, setRegions, setTopics, startAgent, state, TTL_MS } from "./started-agent.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"

const [PINNED, OTHER] = ["01".repeat(16), "02".repeat(16)]
const PARTITIONS = Array.from({ length: 64 }, (_, partition) => partition)
const [R1, R2] = [listenerOf("r1"), listenerOf("r2")]

afterEach(() => {
  setTopics([])
  setRegions([])
})

/** Starts the agents `a`, `b` and `c` in r1, and `x` in r2. The topic PINNED is pinned to r1. */
const started = Effect.fnUntraced(function* ({ guests } = { guests: ["r2"] }) {
  setTopics([[PINNED, "local:r1"]])
  const store = yield* memoryMetadata.make
  const starting = Effect.all(
    [
      ...["a", "b", "c"].map((name) => startAgent(store, { name, guests })),
      startAgent(store, { name: "x", region: "r2", guests: ["r1"] })
    ],
    { concurrency: "unbounded" }
  )
  const [[a, b, c, x]] = yield* Effect.all([starting, TestClock.adjust(TTL_MS)], { concurrency: 2 })
  return { store, a, b, c, x, r1: [a, b, c] }
})

/** Returns the addresses of the topic's leaders, and checks that the clients' broker list has all of them. */
const leadersOf = ({ view }, listener: string, topicId: string): ReadonlyArray<string> => {
  const ids = new Set(PARTITIONS.map((partition) => view.replicasOf(listener, topicId, partition).leader))
  ids.delete(NO_REPLICAS.leader)
  const brokers = view.brokers(listener).filter(({ nodeId }) => ids.has(nodeId))
  assert.lengthOf(brokers, ids.size, "every leader is listed once")
  return brokers.map(({ host, port }) => `${host}:${port}`).toSorted()
}

const OWN_ADDRESSES = ["a.test:9092", "b.test:9092", "c.test:9092"]
const GUEST_ADDRESSES = ["a.test:9093", "b.test:9093", "c.test:9093"]

describe("the leaders of a pinned topic", () => {
  it.effect("are all agents of its region, at their guest addresses for the clients of other regions", () =>
    Effect.gen(function* () {
      const { a, x } = yield* started()
      assert.deepStrictEqual(leadersOf(a, R1, PINNED), OWN_ADDRESSES)
      assert.deepStrictEqual(leadersOf(x, R2, PINNED), GUEST_ADDRESSES)
      assert.deepStrictEqual(leadersOf(a, R2, PINNED), GUEST_ADDRESSES)
      assert.deepStrictEqual(leadersOf(a, R2, OTHER), ["x.test:9092"])
      assert.deepStrictEqual([a.view.servesPinned(R2), a.view.isAdvertised(R2)], [true, false])
      assert.isFalse(x.view.servesPinned(R2))
      assert.isUndefined(
        a.view
          .routesFor({ listener: R2, client: UNKNOWN_CLIENT, clientId: null, peer: "10.0.0.1:1" })
          .readerNear({ rack: "r2-az1", topicId: PINNED, partition: 0 })
      )
    })
  )

  it.effect("move back to the clients' region when the topic is no longer pinned", () =>
    Effect.gen(function* () {
      const { x } = yield* started()
      assert.lengthOf(x.view.brokers(R2), 4)
      setTopics([[PINNED, "quorum"]])
      assert.deepStrictEqual(leadersOf(x, R2, PINNED), ["x.test:9092"])
      assert.lengthOf(x.view.brokers(R2), 3)
    })
  )

  it.effect("are agents without the role serve only if its region has none with that role", () =>
    Effect.gen(function* () {
      const { a, x } = yield* started()
      const agents = a.directory.members()
      const hostsIfServing = (...names: ReadonlyArray<string>) =>
        clientViewOf({
          clientsOf: "r1",
          protocol: "PLAINTEXT",
          regions: ["r1", "r2"],
          agents,
          pinnedAgents: agents.filter(({ region }) => region === "r1"),
          isServing: ({ name }) => names.includes(name),
          addressesOf: ({ name }) => (name === "x" ? x.directory.addresses : []),
          self: a.directory.self
        })
          .pinned.get("r1")!
          .leaders.map(({ host }) => host)
      assert.sameMembers(hostsIfServing("b", "x"), ["b.test"])
      assert.sameMembers(hostsIfServing("x"), ["a.test", "b.test", "c.test"])
    })
  )

  it.effect("do not exist for clients that have no listener in its region", () =>
    Effect.gen(function* () {
      const { x } = yield* started({ guests: [] })
      assert.strictEqual(x.view.replicasOf(R2, PINNED, 0), NO_REPLICAS)
    })
  )

  it.effect("do not exist while its region is down, and return before the region's clients do", () =>
    Effect.gen(function* () {
      const { store, x, r1 } = yield* started()
      yield* Effect.forEach(r1, ({ stop }) => stop)
      yield* TestClock.adjust(60_000)
      assert.isEmpty(leadersOf(x, R1, PINNED))
      assert.deepStrictEqual(leadersOf(x, R1, OTHER), ["x.test:9093"])
      yield* Effect.all([startAgent(store, { name: "a", guests: ["r2"] }), TestClock.adjust(TTL_MS)], {
        concurrency: 2
      })
      assert.deepStrictEqual(leadersOf(x, R1, PINNED), ["a.test:9092"])
      assert.deepStrictEqual(leadersOf(x, R1, OTHER), ["x.test:9093"])
    })
  )
})

/** Runs the fencing of an agent. Only `x` confirms that it can work, unless `working` names other hosts too. */
const fencing = Effect.fnUntraced(function* ({ membership, directory, view }, working = ["x.test"]) {
  const health = { reachesQuorum: true, reachesOwnBuckets: true, logSilentMs: 0 }
  const link = ({ host }) => ({ request: () => Effect.succeed({ isWriting: working.includes(host) }) })
  yield* Layer.build(Fencing.layer).pipe(
    Effect.provideService(Membership, membership),
    Effect.provideService(PeerDirectory, directory),
    Effect.provideService(ClusterView, view),
    Effect.provideService(PeerLinks, { link }),
    Effect.provideService(CommitLog, { state, ownBarrier: Effect.void }),
    Effect.provideService(LogCheck, { silentMs: () => health.logSilentMs }),
    Effect.provideService(WriteCheck, {
      isWriting: () => health.reachesQuorum,
      ask: Effect.sync(() => health.reachesQuorum),
      isWritable: (bucketSet) => bucketSet === "local=r1" && health.reachesOwnBuckets
    })
  )
  return health
})

const settle = TestClock.adjust(4 * TTL_MS)

describe("a region whose clients have moved to other regions", () => {
  it.effect("keeps serving its pinned topics without a gap while it is drained", () =>
    Effect.gen(function* () {
      const { a, x, r1 } = yield* started()
      yield* Effect.forEach(r1, (agent) => fencing(agent))
      setRegions([["r1", "drained"]])
      for (let elapsedMs = 0; elapsedMs < 2 * TTL_MS; elapsedMs += 500) {
        yield* TestClock.adjust(500)
        assert.deepStrictEqual(leadersOf(x, R2, PINNED), GUEST_ADDRESSES)
        assert.deepStrictEqual(leadersOf(a, R1, PINNED), OWN_ADDRESSES)
      }
      assert.deepStrictEqual(leadersOf(a, R1, OTHER), ["x.test:9093"])
      assert.deepStrictEqual(x.directory.members(), [x.directory.self], "drained agents get no other work")
    })
  )

  it.effect("serves them with each agent that reaches the log and the region's buckets, but no quorum", () =>
    Effect.gen(function* () {
      const { a, b, x, r1 } = yield* started()
      const healths = yield* Effect.forEach(r1, (agent) => fencing(agent))
      for (const health of healths) health.reachesQuorum = false
      healths[1].reachesOwnBuckets = false
      healths[2].logSilentMs = Infinity
      yield* settle
      assert.deepStrictEqual(leadersOf(x, R2, PINNED), ["a.test:9093"])
      assert.deepStrictEqual([a.view.servesPinned(R1), a.view.isAdvertised(R1)], [true, false])
      assert.isFalse(b.view.servesPinned(R1))
      yield* a.membership.leave
      yield* TestClock.adjust(TTL_MS / 3)
      assert.isEmpty(leadersOf(x, R2, PINNED), "a stopping agent ends its lease")
    })
  )

  it.effect("has no rows in the database if no topic is pinned to it", () =>
    Effect.gen(function* () {
      const { store, x, r1 } = yield* started()
      setTopics([[PINNED, "local:r2"]])
      yield* Effect.forEach(r1, (agent) => fencing(agent))
      setRegions([["r1", "drained"]])
      yield* settle
      assert.deepStrictEqual(yield* store.agents, [x.directory.self])
    })
  )
})

it.effect("a fenced agent leaves the pinned topics to the working agents of its region", () =>
  Effect.gen(function* () {
    const { a, x } = yield* started()
    const health = yield* fencing(a, ["b.test"])
    health.reachesQuorum = false
    yield* settle
    assert.deepStrictEqual(leadersOf(x, R2, PINNED), GUEST_ADDRESSES.slice(1))
    assert.isFalse(a.view.servesPinned(R2))
  })
)

it.effect("a pretended outage has the leaders of a real one, and does not change those of other clients", () =>
  Effect.gen(function* () {
    const { x } = yield* started()
    const [down, returning] = (["down", "returning"] as const).map((phase) =>
      x.view.listenerDuring(R1, { region: "r1", phase })
    )
    assert.deepStrictEqual(
      x.view.brokers(down).map(({ host }) => host),
      ["x.test"]
    )
    assert.deepStrictEqual(leadersOf(x, down, OTHER), ["x.test:9093"])
    assert.isEmpty(leadersOf(x, down, PINNED))
    assert.deepStrictEqual(leadersOf(x, returning, OTHER), ["x.test:9093"])
    assert.deepStrictEqual(leadersOf(x, returning, PINNED), OWN_ADDRESSES)
    assert.deepStrictEqual(leadersOf(x, R1, OTHER), OWN_ADDRESSES)
    assert.deepStrictEqual([x.view.isAdvertised(down), x.view.isAdvertised(R1)], [true, false])
    assert.strictEqual(x.view.clientRegionAt(down), "r1")
  })
)
