// Goal: a topic that was created, grown or deleted in one region is so in all of them at once, and a refused request
// changes nothing. The differential replay (test/compat) compares the error codes with those of a real Kafka.
// Method: three agents in one process, a client in each region.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestInput } from "#core/protocol/schema.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { KafkaClient } from "../kafka-client.ts"
import { recordsOf, withRegions } from "../connected-clients.ts"

type NewTopic = RequestInput<typeof CreateTopics>["topics"][number]

const timeoutMs = 30_000

const batchOf = (value: string): Buffer =>
  buildBatch({ records: [{ key: null, value: Buffer.from(value) }], timestampMs: Date.now() })

const topicOf = (name: string, more: Partial<NewTopic> = {}): NewTopic => ({
  name,
  numPartitions: 1,
  replicationFactor: 1,
  assignments: [],
  configs: [],
  ...more
})

/** Name and error of each answer. */
const resultsOf = (answers: ReadonlyArray<{ readonly name: string | null; readonly errorCode: number }>) =>
  answers.map(({ name, errorCode }) => [name, errorCode])

const create = async (client: KafkaClient, topics: ReadonlyArray<NewTopic>, validateOnly = false) =>
  resultsOf((await client.request(CreateTopics, 7, { topics, timeoutMs, validateOnly })).topics)

/** By a linearizable question: Metadata may be as old as an agent's last look at the log. */
const isThere = async (client: KafkaClient, name: string): Promise<boolean> => {
  const { errorCode } = await client.listOffset(name, -1)
  assert.strictEqual((await client.describe(name)).errorCode, errorCode)
  if (errorCode !== errorCodes.NONE) assert.strictEqual(errorCode, errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
  return errorCode === errorCodes.NONE
}

describe("creating topics", () => {
  it.live("a topic that is named twice is answered once, refused, and not created", () =>
    withRegions(async ([east, , eu]) => {
      const answers = await create(east, [topicOf("twice"), topicOf("once"), topicOf("twice", { numPartitions: 2 })])
      assert.deepStrictEqual(answers, [
        ["twice", errorCodes.INVALID_REQUEST],
        ["once", errorCodes.NONE]
      ])
      assert.isFalse(await isThere(eu, "twice"))
      assert.isTrue(await isThere(eu, "once"))
    })
  )

  it.live("a colliding name is refused, also where it is only validated", () =>
    withRegions(async ([east, west]) => {
      await east.createTopic("a.b")
      for (const validateOnly of [true, false]) {
        const answers = await create(
          west,
          [topicOf("a_b"), topicOf("a.b"), topicOf(`free-${validateOnly}`)],
          validateOnly
        )
        assert.deepStrictEqual(answers, [
          ["a_b", errorCodes.INVALID_TOPIC_EXCEPTION],
          ["a.b", errorCodes.TOPIC_ALREADY_EXISTS],
          [`free-${validateOnly}`, errorCodes.NONE]
        ])
      }
      assert.isFalse(await isThere(west, "free-true"), "validated only")
    })
  )
})

describe("growing topics", () => {
  it.live("partitions that were added in one region take records from all regions at once", () =>
    withRegions(async (clients) => {
      const [east] = clients
      await east.createTopic("t")
      for (const [round, client] of clients.entries()) {
        const count = round + 2
        const { results } = await client.request(CreatePartitions, 3, {
          topics: [{ name: "t", count, assignments: null }],
          timeoutMs,
          validateOnly: false
        })
        assert.deepStrictEqual(resultsOf(results), [["t", errorCodes.NONE]])
        const produced = await Promise.all(
          clients.map((each, index) => each.produce("t", batchOf(`${index}`), count - 1))
        )
        assert.deepStrictEqual(
          produced.map(({ errorCode }) => errorCode),
          [0, 0, 0]
        )
        assert.sameMembers(
          produced.map(({ baseOffset }) => baseOffset),
          [0, 1, 2]
        )
        for (const each of clients) {
          assert.deepInclude(await each.listOffset("t", -1, count - 1), { errorCode: 0, offset: 3 })
          assert.strictEqual((await each.describe("t")).partitions.length, count)
        }
      }
    })
  )
})

describe("deleting topics", () => {
  it.live("a topic that is named twice, in either way, is answered once, refused, and stays", () =>
    withRegions(async ([east, , eu]) => {
      const topicId = await east.createTopic("t")
      const byName = { name: "t", topicId: UUID_ZERO }
      const byId = { name: null, topicId }
      for (const topics of [
        [byName, byName],
        [byId, byId],
        [byId, byName],
        [byName, byName, byId]
      ]) {
        const { responses } = await east.request(DeleteTopics, 6, { topics, timeoutMs })
        assert.deepStrictEqual(
          responses.map(({ errorCode }) => errorCode),
          [errorCodes.INVALID_REQUEST]
        )
      }
      assert.isTrue(await isThere(eu, "t"))
      const { responses } = await eu.request(DeleteTopics, 5, { topicNames: ["t"], timeoutMs })
      assert.deepStrictEqual(resultsOf(responses), [["t", errorCodes.NONE]])
      assert.isFalse(await isThere(east, "t"))
    })
  )

  it.live("a topic made again under the same name has another id and begins at 0 in every region", () =>
    withRegions(async (clients) => {
      const [east, west, eu] = clients
      const oldId = await east.createTopic("t")
      await east.produce("t", batchOf("old"))
      assert.strictEqual(await west.deleteTopic("t"), errorCodes.NONE)
      const newId = await eu.createTopic("t")
      assert.notStrictEqual(newId, oldId)
      for (const client of clients) {
        assert.deepInclude(await client.listOffset("t", -1), { errorCode: 0, offset: 0 })
        assert.strictEqual((await client.describe("t")).topicId, newId)
        assert.strictEqual(await fetchById(client, oldId), errorCodes.UNKNOWN_TOPIC_ID)
        assert.strictEqual(await produceById(client, oldId), errorCodes.UNKNOWN_TOPIC_ID)
        assert.strictEqual(await fetchById(client, newId), errorCodes.NONE)
      }
      assert.strictEqual((await west.produce("t", batchOf("new"))).baseOffset, 0)
      const seen = recordsOf((await eu.fetch("t", { maxWaitMs: 10_000 })).records)
      assert.deepStrictEqual(
        seen.map(({ offset, value }) => [offset, value]),
        [[0, "new"]]
      )
    })
  )

  it.effect("a long poll ends with an error when its topic is deleted in another region", () =>
    Effect.flatMap(steppedClock, (nowMs) =>
      withRegions(async ([east, , eu], cluster) => {
        const topicId = await east.createTopic("t")
        assert.isTrue(await isThere(eu, "t"))
        const waiting = eu.fetch("t", { maxWaitMs: 25_000 })
        const second = await KafkaClient.connect(cluster.agents[2]!.port)
        // In a session that has seen the topic: the answer is the same if the topic is gone before the request arrives.
        const { sessionId } = await second.request(Fetch, 13, { ...fetchOf([partitionById(topicId)]), sessionEpoch: 0 })
        assert.notStrictEqual(sessionId, 0)
        const waitingById = second.request(Fetch, 13, { ...fetchOf([], 25_000), sessionId, sessionEpoch: 1 })
        const startedMs = nowMs()
        assert.strictEqual(await east.deleteTopic("t"), errorCodes.NONE)
        assert.deepInclude(await waiting, { errorCode: errorCodes.UNKNOWN_TOPIC_OR_PARTITION, highWatermark: -1 })
        const [answered] = (await waitingById).responses
        assert.deepInclude(answered, { topicId })
        assert.strictEqual(answered!.partitions[0]!.errorCode, errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
        assert.isBelow(nowMs() - startedMs, 10_000)
        second.close()
      })
    )
  )
})

describe("descriptions", () => {
  it.live("whose answer is far longer than the question are told once, however often they are asked for", () =>
    withRegions(async ([east]) => {
      await east.createTopic("t")
      const twice = <A>(value: A) => [value, value]
      const { groups } = await east.request(OffsetFetch, 9, {
        groups: twice({ groupId: "g", memberId: null, memberEpoch: -1, topics: null }),
        requireStable: false
      })
      assert.lengthOf(groups, 1)
      const producers = await east.request(DescribeProducers, 0, {
        topics: twice({ name: "t", partitionIndexes: twice(0) })
      })
      assert.deepStrictEqual(
        producers.topics.map(({ partitions }) => partitions.length),
        [1]
      )
      for (const api of [DescribeGroups, ConsumerGroupDescribe]) {
        const names = twice("g")
        const asked = { groups: names, groupIds: names, includeAuthorizedOperations: false }
        assert.lengthOf((await east.request(api as typeof DescribeGroups, 0, asked)).groups, 1)
      }
    })
  )

  it.live("of many resources at once are of each, with the configs that it has itself", () =>
    withRegions(async ([east]) => {
      for (const name of ["a", "b", "c"]) {
        const configs = name === "b" ? [{ name: "retention.ms", value: "5" }] : []
        await create(east, [topicOf(name, { configs })])
      }
      const key = ["retention.ms"]
      const asked = [
        ["a", key],
        ["b", key],
        ["c", key],
        ["nobody's", null]
      ] as const
      const { results } = await east.request(DescribeConfigs, 4, {
        resources: asked.map(([resourceName, configurationKeys], index) => ({
          resourceType: index === 3 ? 32 : 2,
          resourceName,
          configurationKeys
        }))
      })
      assert.deepStrictEqual(
        results.map(({ resourceName, configs }) => [resourceName, configs.length > 1 ? "all" : configs[0]?.value]),
        [
          ["a", "604800000"],
          ["b", "5"],
          ["c", "604800000"],
          ["nobody's", "all"]
        ]
      )
    })
  )
})

const fetchOf = (topics: RequestInput<typeof Fetch>["topics"], maxWaitMs = 0): RequestInput<typeof Fetch> => ({
  maxWaitMs,
  minBytes: 1,
  topics,
  forgottenTopicsData: []
})

const partitionById = (topicId: string) => ({
  topicId,
  partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000_000 }]
})

const fetchById = async (client: KafkaClient, topicId: string): Promise<number> => {
  const answer = await client.request(Fetch, 13, fetchOf([partitionById(topicId)]))
  assert.strictEqual(answer.errorCode, errorCodes.NONE)
  assert.strictEqual(answer.responses[0]!.topicId, topicId)
  return answer.responses[0]!.partitions[0]!.errorCode
}

const produceById = async (client: KafkaClient, topicId: string): Promise<number> => {
  const { responses } = await client.request(Produce, 13, {
    transactionalId: null,
    acks: -1,
    timeoutMs,
    topicData: [{ topicId, partitionData: [{ index: 0, records: batchOf("x") }] }]
  })
  assert.strictEqual(responses[0]!.topicId, topicId)
  return responses[0]!.partitionResponses[0]!.errorCode
}
