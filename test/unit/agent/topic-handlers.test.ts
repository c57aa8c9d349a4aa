/**
 * Goal: what is asked of topics concerns those that there are now, also at an agent that does not know of them yet.
 * Method: handlers over a log state that lags behind its log until it is asked to read on.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { MetadataCache } from "#core/agent/metadata-cache.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { metadata } from "#core/agent/handlers/03-metadata.ts"
import { findCoordinator } from "#core/agent/handlers/10-find-coordinator.ts"
import { createTopics } from "#core/agent/handlers/19-create-topics.ts"
import { deleteTopics } from "#core/agent/handlers/20-delete-topics.ts"
import { deleteRecords } from "#core/agent/handlers/21-delete-records.ts"
import { createPartitions } from "#core/agent/handlers/37-create-partitions.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { type Command } from "#core/log/format/command.ts"
import { CONSUMER_OFFSETS } from "#core/model/internal-topics.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { type CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { type CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { type DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { type DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { batchOf, commitOf, createTopicOf, stateWithTopic, idOf, runOf, settle, TOPIC } from "../log/log-builders.ts"
import { fixedRoutes, NO_SPREADING } from "../../fakes/fixed-routes.ts"

/** Knows the topic "orders" with two partitions; `unread` is in the log, too. */
const agentWith = (unread: ReadonlyArray<Command>, beforeAppend: Effect.Effect<void> = Effect.void) => {
  const state = stateWithTopic()
  const left = [...unread]
  const readOn = Effect.sync(() => {
    for (const command of left.splice(0)) settle(state, [command])
  })
  let ids = 100
  const broker = { nodeId: 1, host: "here", port: 9092, rack: null }
  return {
    state,
    services: {
      checkName: () => Effect.undefined,
      log: {
        state,
        barrier: readOn,
        submit: (command: Command) =>
          Effect.andThen(
            Effect.andThen(beforeAppend, readOn),
            Effect.sync(() => settle(state, [command])[0])
          )
      },
      cluster: {
        leaders: () => [broker],
        leaderOf: () => broker,
        ...fixedRoutes(
          () => [broker],
          () => REPLICAS
        ),
        selfNodeId: 1
      },
      spreading: NO_SPREADING,
      metadataCache: new MetadataCache(),
      entropy: { uuid: () => idOf("topic", ++ids) },
      settings: defaultSettings
    } as unknown as AgentServices
  }
}

const REPLICAS = { leader: 1, nodeIds: [1], inSync: [1], offline: [] }
const context = { apiVersion: 3, listener: "kafka", history: {} } as unknown as RequestContext
const again = [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }, createTopicOf("orders", 2, 1)] as const

describe("a topic that was made again elsewhere", () => {
  it.effect("is deleted by its name", () =>
    Effect.gen(function* () {
      const { state, services } = agentWith(again)
      const request = { topics: [], topicNames: ["orders"], timeoutMs: 1_000 }
      const answer = yield* deleteTopics.make(services)(request, context)
      assert.strictEqual((answer as ResponseInput<typeof DeleteTopics>).responses[0]!.errorCode, errorCodes.NONE)
      assert.isUndefined(state.topicByName("orders"))
    })
  )

  it.effect("gets as many partitions as it is to have", () =>
    Effect.gen(function* () {
      const { state, services } = agentWith(again)
      const topics = [{ name: "orders", count: 2, assignments: null }]
      const answer = yield* createPartitions.make(services)({ topics, timeoutMs: 1_000, validateOnly: false }, context)
      assert.strictEqual((answer as ResponseInput<typeof CreatePartitions>).results[0]!.errorCode, errorCodes.NONE)
      assert.lengthOf(state.topicByName("orders")!.partitions, 2)
    })
  )
})

describe("a topic's configs", () => {
  it.effect("may have as many bytes when it is created as they may later, or they could never be changed", () =>
    Effect.gen(function* () {
      const { state, services } = agentWith([])
      const replicas = (bytes: number) => "1000:1,".repeat(bytes / 7).slice(0, -1)
      const topics = [10_000, 32_767].map((bytes) => ({
        name: `of-${bytes}`,
        numPartitions: 1,
        replicationFactor: -1,
        assignments: [],
        configs: ["follower", "leader"].map((side) => ({
          name: `${side}.replication.throttled.replicas`,
          value: replicas(bytes)
        }))
      }))
      const answer = yield* createTopics.make(services)({ topics, timeoutMs: 1_000, validateOnly: false }, context)
      assert.deepStrictEqual(
        (answer as ResponseInput<typeof CreateTopics>).topics.map(({ errorCode }) => errorCode),
        [errorCodes.NONE, errorCodes.INVALID_CONFIG]
      )
      assert.isUndefined(state.topicByName("of-32767"))
    })
  )
})

describe("topics that clients ask for", () => {
  it.effect("are created together", () =>
    Effect.gen(function* () {
      const all = yield* Deferred.make<void>()
      let asked = 0
      const { state, services } = agentWith(
        [],
        Effect.suspend(() => (++asked === 3 ? Effect.asVoid(Deferred.succeed(all, undefined)) : Deferred.await(all)))
      )
      const topics = ["a", "b", "c"].map((name) => ({ name, topicId: "0".repeat(32) }))
      const request = { topics, allowAutoTopicCreation: true }
      yield* metadata.make(services)(request as never, context)
      assert.lengthOf(state.topics(), 4)
    })
  )
})

describe("the topic of committed offsets", () => {
  it.effect("is created when groups are first used", () =>
    Effect.gen(function* () {
      const { state, services } = agentWith([])
      const coordinator = { nodeId: () => 1 } as unknown as AgentServices["coordinator"]
      const ask = findCoordinator.make({ ...services, coordinator })
      const request = { key: "g", keyType: 0, coordinatorKeys: [] }
      const isFound = (answer: unknown) => (answer as ResponseInput<typeof FindCoordinator>).errorCode === 0
      assert.isTrue(isFound(yield* ask(request, context)))
      assert.lengthOf(state.topicByName(CONSUMER_OFFSETS)!.partitions, 50)
      assert.isTrue(isFound(yield* ask(request, context)))
    })
  )
})

describe("records that are deleted", () => {
  it.effect("go up to the offset or the high watermark, and each partition is answered for itself", () =>
    Effect.gen(function* () {
      const runs = [0, 1].map((partition) => runOf([batchOf({ offsetCount: 5 })], { partition }))
      const { state, services } = agentWith([commitOf(1, runs)])
      const partitions = [
        { partitionIndex: 0, offset: -1 },
        { partitionIndex: 7, offset: 0 },
        { partitionIndex: 1, offset: 3 }
      ]
      const request = { topics: [{ name: "orders", partitions }], timeoutMs: 1_000 }
      const answer = yield* deleteRecords.make(services)(request, context)
      assert.deepStrictEqual((answer as ResponseInput<typeof DeleteRecords>).topics[0]!.partitions, [
        { partitionIndex: 0, lowWatermark: 5, errorCode: errorCodes.NONE },
        { partitionIndex: 7, lowWatermark: -1, errorCode: errorCodes.UNKNOWN_TOPIC_OR_PARTITION },
        { partitionIndex: 1, lowWatermark: 3, errorCode: errorCodes.NONE }
      ])
      assert.deepStrictEqual(
        state.topicByName("orders")!.partitions.map(({ logStartOffset }) => logStartOffset),
        [5, 3]
      )
    })
  )
})

describe("metadata that is asked for repeatedly", () => {
  it.effect("is kept for clients of each listener, also while those of others ask", () =>
    Effect.gen(function* () {
      const { services } = agentWith([])
      const brokers = new Map(["own", "guests"].map((host) => [host, [{ nodeId: 1, host, port: 9092, rack: null }]]))
      const cluster = {
        ...services.cluster,
        brokers: (listener: string) => brokers.get(listener) ?? brokers.get("own")
      }
      const { make } = metadata as unknown as {
        make: (given: unknown) => (request: unknown, asked: unknown) => Effect.Effect<unknown>
      }
      const handle = make({ ...services, cluster })
      const ask = (listener: string) =>
        handle({ topics: [{ name: "orders", topicId: UUID_ZERO }] }, { apiVersion: 9, listener, history: {} })
      yield* ask("own")
      const ofOne = services.metadataCache.bytes
      yield* ask("guests")
      assert.isAbove(services.metadataCache.bytes, ofOne * 1.5)
    })
  )
})
