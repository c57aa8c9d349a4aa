/**
 * Goal: settings and groups are read from brokers of any age. Method: a scripted broker with the versions of Kafka 0.11, and one of today.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { makeCluster } from "#core/client/cluster.ts"
import { listGroups, fetchGroupOffsets } from "#core/client/admin/groups.ts"
import { topicConfigs } from "#core/client/admin/topic-configs.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { advertise } from "#core/protocol/registry.ts"
import { ScriptedServer } from "./scripted-server.ts"

const TODAY = advertise([Metadata, OffsetFetch, FindCoordinator, ListGroups, DescribeConfigs])
/** Newest version by API key. */
const KAFKA_0_11 = new Map([
  [Metadata.key, 4],
  [OffsetFetch.key, 3],
  [FindCoordinator.key, 1],
  [ListGroups.key, 1],
  [DescribeConfigs.key, 0]
])
const OLD = [...KAFKA_0_11].map(([apiKey, maxVersion]) => ({ apiKey, minVersion: 0, maxVersion }))

const brokers = [{ nodeId: 1, host: "test", port: 1 }]
const coordinator = { host: "test", port: 1 }

/** A cluster of one broker, whose versions and brokers are known already. */
const begin = Effect.fnUntraced(function* (server: ScriptedServer, apiKeys: typeof TODAY) {
  const making = makeCluster({ bootstrap: [{ host: "test", port: 1 }], clientId: "tester" })
  const cluster = yield* Effect.provide(making, server.layer)
  const looking = yield* Effect.forkScoped(cluster.viewAfter(0), { startImmediately: true })
  yield* askedBy(server)
  server.answer(ApiVersions, { errorCode: 0, apiKeys })
  yield* askedBy(server)
  server.answer(Metadata, { brokers, topics: [] })
  yield* Fiber.join(looking)
  return cluster
})

/** The next request has come. */
const askedBy = Effect.fnUntraced(function* (server: ScriptedServer) {
  for (let ms = 0; ms < 100 && server.requests.length === 0; ms++) yield* TestClock.adjust(1)
})

describe.each([
  ["of Kafka 0.11", OLD],
  ["of today", TODAY]
])("a broker %s", (age, apiKeys) => {
  it.effect("tells which settings were made for a topic", () =>
    Effect.gen(function* () {
      const isOld = age === "of Kafka 0.11"
      const server = new ScriptedServer()
      const cluster = yield* begin(server, apiKeys)
      const asked = yield* Effect.forkScoped(topicConfigs(cluster, ["orders", "secret"], 5_000), {
        startImmediately: true
      })
      yield* askedBy(server)
      const own = { name: "retention.ms", value: "5", readOnly: false, isSensitive: false }
      const other = { ...own, name: "cleanup.policy", value: "delete" }
      const refused = { errorCode: errorCodes.TOPIC_AUTHORIZATION_FAILED, errorMessage: "not yours", configs: [] }
      const results = [
        { errorCode: 0, errorMessage: null, resourceType: 2, resourceName: "orders" },
        { ...refused, resourceType: 2, resourceName: "secret" }
      ] as const
      if (isOld) {
        const configs = [
          { ...own, isDefault: false },
          { ...other, isDefault: true }
        ]
        server.answer(DescribeConfigs, { results: [{ ...results[0], configs }, results[1]] })
      } else {
        const configs = [
          { ...own, configSource: 1 },
          { ...other, configSource: 5 }
        ]
        server.answer(DescribeConfigs, { results: [{ ...results[0], configs }, results[1]] })
      }
      const found = yield* Fiber.join(asked)
      assert.deepStrictEqual(found.get("orders"), [
        { name: "retention.ms", value: "5", from: "topic" },
        { name: "cleanup.policy", value: "delete", from: "cluster" }
      ])
      assert.include(found.get("secret"), { reason: "Refused", cause: "not yours" })
    })
  )

  it.effect("tells its groups, and what they have committed", () =>
    Effect.gen(function* () {
      const server = new ScriptedServer()
      const cluster = yield* begin(server, apiKeys)
      const listing = yield* Effect.forkScoped(listGroups(cluster, 5_000), { startImmediately: true })
      // Requests about all groups have a connection of their own.
      yield* askedBy(server)
      server.answer(ApiVersions, { errorCode: 0, apiKeys })
      yield* askedBy(server)
      server.answer(ListGroups, { errorCode: 0, groups: [{ groupId: "readers", protocolType: "consumer" }] })
      const groups = yield* Fiber.join(listing)
      assert.deepStrictEqual(groups, [
        { groupId: "readers", protocolType: "consumer", state: "", type: "", coordinator }
      ])

      const asked = yield* Effect.forkScoped(fetchGroupOffsets(cluster, groups, { requireStable: true }), {
        startImmediately: true
      })
      yield* askedBy(server)
      const request = server.bodyOf(OffsetFetch)
      assert.include(apiKeys === OLD ? request : request.groups[0], { groupId: "readers", topics: null })
      const partitions = [
        { partitionIndex: 0, committedOffset: 42, metadata: "half", errorCode: 0 },
        { partitionIndex: 1, committedOffset: -1, metadata: null, errorCode: 0 }
      ]
      const topics = [{ name: "orders", partitions }]
      server.answer(OffsetFetch, apiKeys === OLD ? { topics } : { groups: [{ groupId: "readers", topics }] })
      const committed = [{ topic: "orders", partition: 0, offset: 42, metadata: "half" }]
      assert.deepStrictEqual(yield* Fiber.join(asked), new Map([["readers", committed]]))
    })
  )
})
