/** A request for the metadata of very many partitions must not block the thread. The tests count described partitions. */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { type AgentServices } from "#core/agent/handler.ts"
import { metadata } from "#core/agent/handlers/03-metadata.ts"
import { MetadataCache } from "#core/agent/metadata-cache.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { createTopicOf, settle } from "../log/log-builders.ts"
import { fixedRoutes, NO_SPREADING } from "../../fakes/fixed-routes.ts"

const brokersOf = (nodeId: number) => [{ nodeId, host: "agent", port: 9092, rack: null }]

/** Returns the handler of an agent that has two topics of 5,000 partitions. */
const largeCluster = () => {
  const state = createLogState(0)
  settle(state, [createTopicOf("first", 1, 5_000), createTopicOf("second", 2, 5_000)])
  const world = { described: 0, brokers: brokersOf(1) }
  const cluster = {
    leaderOf: () => world.brokers[0],
    ...fixedRoutes(
      () => world.brokers,
      () => {
        world.described += 1
        return { leader: world.brokers[0]!.nodeId, nodeIds: [], inSync: [], offline: [] }
      }
    )
  }
  const services = {
    log: { state, barrier: Effect.void },
    cluster,
    spreading: NO_SPREADING,
    metadataCache: new MetadataCache()
  }
  const handle = metadata.make(services as unknown as AgentServices)
  const request = handle({ topics: null } as never, { apiVersion: 12, listener: "", history: {} } as RequestContext)
  return { world, start: Effect.forkChild(request, { startImmediately: true }) }
}

it.effect("describes all partitions in slices, and only once for concurrent requests", () =>
  Effect.gen(function* () {
    const { world, start } = largeCluster()
    const fibers = [yield* start, yield* start]
    assert.equal(world.described, 5_000)
    yield* Fiber.joinAll(fibers)
    assert.equal(world.described, 10_000)
  })
)

it.effect("lists every leader as a broker if the brokers change between two slices", () =>
  Effect.gen(function* () {
    const { world, start } = largeCluster()
    const fiber = yield* start
    world.brokers = brokersOf(2)
    const { topics } = (yield* Fiber.join(fiber)) as { topics: Array<{ partitions: Array<{ leaderId: number }> }> }
    assert.deepEqual(
      topics.map(({ partitions }) => partitions[0]!.leaderId),
      [2, 2]
    )
  })
)
