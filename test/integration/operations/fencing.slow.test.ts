/**
 * Goal: an agent that cannot do its work, for want of its buckets or of the database, is named to no client, and says so to those
 * that come all the same; it is back when it can. Where no agent of the region can, clients are sent to another region, and where
 * nobody can, to all.
 * Method: agents of one region on real sockets (cluster.ts), with short timeouts on the stepped clock. One agent has its own path
 * to the buckets, which the test cuts. All sleeps are in test time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Duration, Effect } from "effect"
import { FaultPlan, make as makeFaulty } from "../../fakes/faulty-object-store.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { untilStepped } from "../../support/until.ts"
import * as faultyMetadata from "../../fakes/faulty-metadata-store.ts"
import { REGIONS, settingsOf, startAgent, startCluster, type TestAgent } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected } from "../connected-clients.ts"

const SETTINGS = { "membership.ttl.ms": 1_000 }

const SHORT = {
  writeCheckIntervalMs: 50,
  writeCheckSuspectMs: 300,
  writeCheckIdleMs: 500,
  writeCheckRetryMs: 100,
  writeCheckMs: 500,
  writeCheckHangMs: 1_000,
  writeCheckFreshMs: 200,
  fenceAfterMs: 200,
  fenceAfterOutageMs: 200,
  clientsHomeAfterMs: 500,
  unfenceAfterMs: 300,
  fencedCheckMs: 200,
  logCheckMs: 50,
  logCheckTimeoutMs: 300,
  metadataTimeoutMs: 500,
  metadataHungMs: 600,
  logSilentMs: 500,
  logResponseMs: 300,
  logPromptMs: 300,
  addressCheckMs: 50,
  // These clients do not connect again.
  redirectMs: 600_000
}

/** Ports of the agents that a client is told, and of the leader of the topic's partition. */
const toldBy = (client: KafkaClient) =>
  Effect.promise(async () => {
    const topics = [{ name: "orders", topicId: UUID_ZERO }]
    const { brokers, topics: answered } = await client.request(Metadata, 12, { topics, allowAutoTopicCreation: true })
    const leader = answered[0]!.partitions[0]?.leaderId
    return { ports: brokers.map(({ port }) => port), leader: brokers.find(({ nodeId }) => nodeId === leader)?.port }
  })

/** Until each agent tells its clients of these, by their ports. */
const untilTold = Effect.fnUntraced(function* (clients: ReadonlyArray<KafkaClient>, agents: ReadonlyArray<TestAgent>) {
  const wanted = agents.map(({ port }) => port).toSorted((left, right) => left - right)
  for (const client of clients) {
    const isListed = Effect.map(
      toldBy(client),
      ({ ports }) => ports.toSorted((left, right) => left - right).join() === wanted.join()
    )
    yield* untilStepped(`the brokers are at ports ${wanted.join()}`, isListed)
  }
})

const produce = (client: KafkaClient) =>
  Effect.promise(async () => {
    const records = buildBatch({ records: [{ key: null, value: Buffer.from("a") }], timestampMs: Date.now() })
    return (await client.produce("orders", records)).errorCode
  })

const untilAccepted = (client: KafkaClient) =>
  untilStepped(
    "a write is accepted",
    Effect.map(produce(client), (errorCode) => errorCode === errorCodes.NONE)
  )

const untilAllRegions = (client: KafkaClient) =>
  untilStepped(
    "every region has a broker",
    Effect.map(toldBy(client), ({ ports }) => ports.length >= REGIONS.length)
  )

const untilLeaderIs = (client: KafkaClient, { port, region }: TestAgent) =>
  untilStepped(
    `the leader is in ${region}`,
    Effect.map(toldBy(client), ({ leader }) => leader === port)
  )

const untilLeaderIsNot = (client: KafkaClient, { port, region }: TestAgent) =>
  untilStepped(
    `the leader has left ${region}`,
    Effect.map(toldBy(client), ({ leader }) => leader !== port)
  )

const fetch = (client: KafkaClient) => Effect.promise(async () => (await client.fetch("orders")).errorCode)

/** A cluster, and in its first region one more agent, whose way to the buckets the plan cuts. */
const startWithOther = Effect.gen(function* () {
  yield* steppedClock
  yield* withLimits(SHORT)
  const cluster = yield* startCluster({ settings: SETTINGS })
  const near = cluster.agents[0]!
  const plan = new FaultPlan()
  const stores = cluster.stores.map((bucket) => ({ ...bucket, store: makeFaulty(bucket.store, plan) }))
  const settings = settingsOf(SETTINGS)
  const other = yield* startAgent({ name: "other", region: near.region, settings, metadata: cluster.metadata, stores })
  const clients = { near: yield* connected(near.port), other: yield* connected(other.port) }
  yield* untilTold([clients.near, clients.other], [near, other])
  assert.strictEqual(yield* produce(clients.other), errorCodes.NONE)
  return { cluster, near, other, plan, clients }
})

describe("an agent that does not reach its buckets", () => {
  for (const [how, fault] of [
    [
      "is refused",
      { operation: "put", fault: { kind: "fail", when: "before", reason: "AccessDenied", outcome: "definite" } }
    ],
    ["hangs", { fault: { kind: "hang", when: "before" } }]
  ] as const) {
    it.effect(`is named to nobody, sends its clients away, and comes back (${how})`, () =>
      Effect.gen(function* () {
        const { near, other, plan, clients } = yield* startWithOther
        const heal = plan.add(fault)
        yield* untilTold([clients.other, clients.near], [near])
        assert.strictEqual((yield* toldBy(clients.other)).leader, near.port)
        assert.strictEqual(yield* produce(clients.other), errorCodes.NOT_LEADER_OR_FOLLOWER)
        assert.strictEqual(yield* fetch(clients.other), errorCodes.NOT_LEADER_OR_FOLLOWER)
        assert.strictEqual(yield* produce(clients.near), errorCodes.NONE)
        heal()
        yield* untilTold([clients.other, clients.near], [near, other])
        assert.strictEqual(yield* produce(clients.other), errorCodes.NONE)
        assert.strictEqual(yield* fetch(clients.other), errorCodes.NONE)
      })
    )
  }

  it.effect("leaves the cluster if it has no clients, even if no other region accepts guests", () =>
    Effect.gen(function* () {
      yield* steppedClock
      yield* withLimits(SHORT)
      const { agents, metadata, ...cluster } = yield* startCluster({ settings: SETTINGS })
      const plan = new FaultPlan()
      const stores = cluster.stores.map((bucket) => ({ ...bucket, store: makeFaulty(bucket.store, plan) }))
      const settings = settingsOf(SETTINGS)
      yield* startAgent({ name: "worker", region: "cloud", roles: ["background"], settings, metadata, stores })
      yield* untilStepped(
        "the agent has joined",
        Effect.sync(() => agents[0]!.memberCount() === 4)
      )
      plan.add({ fault: { kind: "bucket-vanished" } })
      yield* untilStepped(
        "the agent has left",
        Effect.sync(() => agents[0]!.memberCount() === 3)
      )
    })
  )

  it.effect("stays where the others of its region do not reach them either", () =>
    Effect.gen(function* () {
      const { cluster, near, other, plan, clients } = yield* startWithOther
      const fault = { kind: "bucket-vanished" } as const
      const heals = [plan, ...cluster.faults.values()].map((each) => each.add({ fault }))
      yield* untilStepped(
        "a write fails",
        Effect.map(produce(clients.other), (errorCode) => errorCode !== errorCodes.NONE)
      )
      // Many times as long as it takes to leave.
      for (let look = 0; look < 30; look++) {
        yield* Effect.sleep(100)
        for (const client of [clients.near, clients.other]) assert.lengthOf((yield* toldBy(client)).ports, 2)
      }
      for (const heal of heals) heal()
      yield* untilAccepted(clients.other)
      yield* untilTold([clients.other, clients.near], [near, other])
    })
  )

  for (const [what, cut] of [
    ["its buckets", "buckets"],
    ["the database", "database"]
  ] as const) {
    it.effect(
      `sends clients to another region, if it is the only one of its own, and takes them back: cut from ${what}`,
      () =>
        Effect.gen(function* () {
          yield* steppedClock
          yield* withLimits(SHORT)
          const metadata = yield* makeMemoryMetadata
          const buckets = REGIONS.map((region) => ({
            name: region,
            region,
            zone: region,
            store: makeMemoryBucket({ bucket: region })
          }))
          const plan = new FaultPlan()
          let isDatabaseAway = false
          const settings = settingsOf(SETTINGS)
          const start = (region: string) => {
            if (region !== REGIONS[0])
              return startAgent({ name: region, region, settings, metadata, stores: buckets, hasGuests: true })
            const faults: faultyMetadata.FaultPlan = () => (isDatabaseAway ? { kind: "hang-before" } : undefined)
            const stores = buckets.map((bucket) => ({ ...bucket, store: makeFaulty(bucket.store, plan) }))
            return startAgent({
              name: region,
              region,
              settings,
              metadata: faultyMetadata.make(metadata, faults),
              stores,
              hasGuests: true
            })
          }
          const [home] = yield* Effect.forEach(REGIONS, start)
          const client = yield* connected(home!.port)
          yield* untilAllRegions(client)
          assert.strictEqual((yield* toldBy(client)).leader, home!.port)
          assert.strictEqual(yield* produce(client), errorCodes.NONE)
          const heal =
            cut === "buckets" ? plan.add({ fault: { kind: "hang", when: "before" } }) : () => (isDatabaseAway = false)
          isDatabaseAway = cut === "database"
          yield* untilLeaderIsNot(client, home!)
          assert.strictEqual(yield* produce(client), errorCodes.NOT_LEADER_OR_FOLLOWER)
          // As a consumer asks that subscribes to a pattern.
          const [told] = yield* Effect.timed(
            Effect.promise(() => client.request(Metadata, 12, { topics: null, allowAutoTopicCreation: false }))
          )
          assert.isBelow(Duration.toMillis(told), 4_000, "clients wait for what leads them away")
          const { leader } = yield* toldBy(client)
          const away = yield* connected(leader!)
          yield* untilAccepted(away)
          assert.strictEqual((yield* toldBy(away)).leader, leader)
          heal()
          yield* untilLeaderIs(away, home!)
          assert.strictEqual(yield* produce(away), errorCodes.NOT_LEADER_OR_FOLLOWER)
          yield* untilAccepted(client)
        })
    )
  }
})

describe("a database that all agents lose, and that one finds again later than the others", () => {
  it.effect("sends nobody's clients away", () =>
    Effect.gen(function* () {
      // Much more than the one is late.
      yield* steppedClock
      yield* withLimits({ ...SHORT, fenceAfterOutageMs: 5_000 })
      const metadata = yield* makeMemoryMetadata
      const away = new Set<string>()
      const settings = settingsOf(SETTINGS)
      const stores = REGIONS.map((name) => {
        return { name, region: name, zone: name, store: makeMemoryBucket({ bucket: name }) }
      })
      const agents = yield* Effect.forEach(REGIONS, (region) => {
        const faults: faultyMetadata.FaultPlan = () => (away.has(region) ? { kind: "hang-before" } : undefined)
        const own = faultyMetadata.make(metadata, faults)
        return startAgent({ name: region, region, settings, metadata: own, stores, hasGuests: true })
      })
      const [late, ...others] = yield* Effect.forEach(agents, ({ port }) => connected(port))
      for (const client of [late!, ...others]) {
        yield* untilAllRegions(client)
        assert.strictEqual(yield* produce(client), errorCodes.NONE)
      }
      for (const region of REGIONS) away.add(region)
      // Long enough for each to ask the others whether they can work.
      yield* Effect.sleep(2_000)
      for (const region of REGIONS.slice(1)) away.delete(region)
      for (const client of others) yield* untilAccepted(client)
      for (let look = 0; look < 20; look++) {
        yield* Effect.sleep(50)
        assert.strictEqual((yield* toldBy(late!)).leader, agents[0]!.port)
      }
      away.delete(REGIONS[0])
      yield* untilAccepted(late!)
    })
  )
})

describe("a region that is drained", () => {
  it.effect("sends its clients to another region, though it works, and takes them back, as often as it is asked", () =>
    Effect.gen(function* () {
      yield* steppedClock
      yield* withLimits(SHORT)
      const { agents } = yield* startCluster({ settings: SETTINGS, hasGuests: true })
      const home = agents[0]!
      const client = yield* connected(home.port)
      yield* untilAllRegions(client)
      const set = (drained: ReadonlyArray<string>) =>
        changeConfigs(
          { log: agents[1]!.log },
          REGIONS_RESOURCE,
          () => new Map(drained.map((each) => [each, "drained"]))
        )
      for (let time = 0; time < 2; time++) {
        assert.strictEqual((yield* set([home.region])).errorCode, errorCodes.NONE)
        yield* untilLeaderIsNot(client, home)
        assert.strictEqual(yield* produce(client), errorCodes.NOT_LEADER_OR_FOLLOWER)
        const away = yield* connected((yield* toldBy(client)).leader!)
        yield* untilAccepted(away)
        // Its membership ends, so that agents of older versions name others too.
        yield* untilStepped(
          "the membership ends",
          Effect.sync(() => agents[1]!.memberCount() < REGIONS.length)
        )
        assert.strictEqual((yield* set([])).errorCode, errorCodes.NONE)
        yield* untilLeaderIs(away, home)
        yield* untilAccepted(client)
      }
    })
  )

  /** The first region reaches its buckets, the others do until `plan` has a fault. */
  const startWithOthersToCut = Effect.gen(function* () {
    yield* steppedClock
    yield* withLimits(SHORT)
    const metadata = yield* makeMemoryMetadata
    const settings = settingsOf(SETTINGS)
    const plan = new FaultPlan()
    const near = REGIONS.map((name) => ({ name, region: name, zone: name, store: makeMemoryBucket({ bucket: name }) }))
    const cut = near.map((bucket) => ({ ...bucket, store: makeFaulty(bucket.store, plan) }))
    const [home, other] = yield* Effect.forEach(REGIONS, (region) => {
      const stores = region === REGIONS[0] ? near : cut
      return startAgent({ name: region, region, settings, metadata, stores, hasGuests: true })
    })
    const client = yield* connected(home!.port)
    yield* untilAllRegions(client)
    const drain = changeConfigs({ log: home!.log }, REGIONS_RESOURCE, () => new Map([[home!.region, "drained"]]))
    return { home: home!, other: other!, client, plan, drain }
  })

  it.effect("keeps its clients while the agents of other regions cannot write", () =>
    Effect.gen(function* () {
      const { home, client, plan, drain } = yield* startWithOthersToCut
      const heal = plan.add({ fault: { kind: "hang", when: "before" } })
      yield* Effect.sleep(1_000)
      yield* drain
      for (let look = 0; look < 20; look++) {
        yield* Effect.sleep(50)
        assert.strictEqual(yield* produce(client), errorCodes.NONE)
      }
      heal()
      yield* untilLeaderIsNot(client, home)
      assert.strictEqual(yield* produce(client), errorCodes.NOT_LEADER_OR_FOLLOWER)
    })
  )

  it.effect("serves the clients of the others when those cannot write any more", () =>
    Effect.gen(function* () {
      const { home, other, client, plan, drain } = yield* startWithOthersToCut
      yield* drain
      yield* untilLeaderIsNot(client, home)
      const guest = yield* connected(other.port)
      assert.strictEqual((yield* toldBy(guest)).leader, other.port)
      const heal = plan.add({ fault: { kind: "hang", when: "before" } })
      // The third region may be named before it steps aside too.
      const isServedElsewhere = Effect.gen(function* () {
        const { leader } = yield* toldBy(guest)
        return leader !== other.port && (yield* produce(yield* connected(leader!))) === errorCodes.NONE
      })
      yield* untilStepped("another region serves the guest", isServedElsewhere)
      assert.strictEqual(yield* produce(client), errorCodes.NONE)
      heal()
      yield* untilAccepted(guest)
      yield* untilLeaderIsNot(client, home)
    })
  )
})
