// Goal: consumers of one group on agents of several regions share a topic's partitions, read every record, and commit.
// Method: three agents in one process, kafkajs and @platformatic/kafka as they come, a raw client for what they do not show.
import { Consumer as PlatformaticConsumer, stringDeserializers } from "@platformatic/kafka"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { Kafka, logLevel } from "kafkajs"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { until } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected } from "../connected-clients.ts"

const PARTITIONS = 4
const RECORDS = 200
const settings = { "group.initial.rebalance.delay.ms": 100, "group.min.session.timeout.ms": 500 }

const fill = async (client: KafkaClient, topic: string): Promise<void> => {
  await client.createTopic(topic, { partitions: PARTITIONS })
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const records = Array.from({ length: RECORDS / PARTITIONS }, (_, index) => ({
      key: null,
      value: Buffer.from(`${partition}:${index}`)
    }))
    await client.produce(topic, buildBatch({ records, timestampMs: Date.now() }), partition)
  }
}

interface Member {
  readonly client: KafkaClient
  readonly memberId: string
  readonly generationId: number
}

const protocols = [{ name: "range", metadata: Buffer.from("00") }]

const join = async (client: KafkaClient, groupId: string, memberId = "") => {
  const body = { groupId, sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000, protocolType: "test", protocols }
  const first = await client.request(JoinGroup, 9, { ...body, memberId })
  if (first.errorCode !== errorCodes.MEMBER_ID_REQUIRED) return first
  return await client.request(JoinGroup, 9, { ...body, memberId: first.memberId })
}

/** A group of one, stable. */
const joinAlone = async (client: KafkaClient, groupId: string): Promise<Member> => {
  const { memberId, generationId, errorCode } = await join(client, groupId)
  assert.strictEqual(errorCode, errorCodes.NONE)
  const synced = await client.request(SyncGroup, 5, {
    groupId,
    generationId,
    memberId,
    protocolType: "test",
    protocolName: "range",
    assignments: [{ memberId, assignment: Buffer.from("all") }]
  })
  assert.strictEqual(synced.errorCode, errorCodes.NONE)
  assert.strictEqual(synced.assignment.toString(), "all")
  return { client, memberId, generationId }
}

const beat = async ({ client, memberId, generationId }: Member, groupId: string): Promise<number> =>
  (await client.request(Heartbeat, 4, { groupId, generationId, memberId })).errorCode

const commit = async (client: KafkaClient, groupId: string, topic: string, offset: number, member?: Member) => {
  const partitions = [{ partitionIndex: 0, committedOffset: offset, committedMetadata: `at ${offset}` }]
  const answer = await client.request(OffsetCommit, 9, {
    groupId,
    generationIdOrMemberEpoch: member?.generationId ?? -1,
    memberId: member?.memberId ?? "",
    topics: [{ name: topic, partitions }]
  })
  return answer.topics[0]!.partitions[0]!.errorCode
}

const committed = async (client: KafkaClient, groupId: string, topic: string) => {
  const groups = [{ groupId, topics: [{ name: topic, partitionIndexes: [0] }] }]
  const answer = await client.request(OffsetFetch, 9, { groups })
  return answer.groups[0]!.topics[0]!.partitions[0]!
}

describe("consumer groups", () => {
  it.live("of kafkajs share a topic over agents of two regions, and go on where they were", () =>
    Effect.gen(function* () {
      const { agents } = yield* startCluster({ settings })
      const client = yield* connected(agents[0]!.port)
      yield* Effect.promise(() => fill(client, "shared"))
      yield* Effect.promise(async () => {
        const seen: Array<string> = []
        const owners = new Map<string, Set<number>>()
        const consumers = [agents[1]!, agents[2]!].map((agent) => {
          const kafka = new Kafka({
            brokers: [`127.0.0.1:${agent.port}`],
            clientId: agent.region,
            logLevel: logLevel.NOTHING
          })
          const times = { sessionTimeout: 10_000, heartbeatInterval: 200, maxWaitTimeInMs: 200 }
          return { name: agent.region, consumer: kafka.consumer({ groupId: "readers", ...times }) }
        })
        try {
          for (const { name, consumer } of consumers) {
            await consumer.connect()
            await consumer.subscribe({ topics: ["shared"], fromBeginning: true })
            consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
              owners.set(name, new Set(payload.memberAssignment["shared"] ?? []))
            })
            await consumer.run({
              eachMessage: async ({ partition, message }) => {
                seen.push(`${partition}/${message.offset}`)
              }
            })
          }
          const isShared = () => [...owners.values()].filter(({ size }) => size === PARTITIONS / 2).length === 2
          await until(
            () => `both have half of the partitions: ${JSON.stringify([...owners].map(([k, v]) => [k, [...v]]))}`,
            isShared
          )
          await until(
            () => `all records are read: ${new Set(seen).size} of ${RECORDS}`,
            () => new Set(seen).size === RECORDS
          )
        } finally {
          for (const { consumer } of consumers) await consumer.disconnect()
        }
      })
      const { groups } = yield* Effect.promise(() =>
        client.request(OffsetFetch, 9, { groups: [{ groupId: "readers", topics: null }] })
      )
      const offsets = groups[0]!.topics[0]!.partitions.map(({ committedOffset }) => committedOffset)
      assert.deepStrictEqual(
        offsets,
        Array.from({ length: PARTITIONS }, () => RECORDS / PARTITIONS)
      )
    })
  )

  it.live("of @platformatic/kafka read every record once", () =>
    Effect.gen(function* () {
      const { agents } = yield* startCluster({ settings })
      const client = yield* connected(agents[0]!.port)
      yield* Effect.promise(() => fill(client, "stream"))
      yield* Effect.promise(async () => {
        const consumer = new PlatformaticConsumer({
          clientId: "p",
          groupId: "streamers",
          bootstrapBrokers: [`127.0.0.1:${agents[1]!.port}`],
          deserializers: stringDeserializers,
          sessionTimeout: 10_000,
          heartbeatInterval: 500
        })
        const seen: Array<string> = []
        try {
          const stream = await consumer.consume({
            topics: ["stream"],
            mode: "earliest",
            autocommit: true,
            maxWaitTime: 200
          })
          stream.on("data", ({ partition, offset }) => void seen.push(`${partition}/${offset}`))
          await until(
            () => `all records are read: ${seen.length} of ${RECORDS}`,
            () => seen.length >= RECORDS
          )
          await stream.close()
        } finally {
          await consumer.close(true)
        }
        assert.strictEqual(new Set(seen).size, RECORDS)
        assert.strictEqual(seen.length, RECORDS)
      })
    })
  )

  it.live("are answered by every agent, wherever the coordinator is", () =>
    Effect.gen(function* () {
      const { agents } = yield* startCluster({ settings })
      const clients = yield* Effect.forEach(agents, ({ port }) => connected(port))
      yield* Effect.promise(async () => {
        await clients[0]!.createTopic("t")
        for (const [index, client] of clients.entries()) {
          const groupId = `g${index}`
          const member = await joinAlone(client, groupId)
          for (const other of clients)
            assert.strictEqual(await beat({ ...member, client: other }, groupId), errorCodes.NONE)
          assert.strictEqual(await commit(client, groupId, "t", 7, member), errorCodes.NONE)
          for (const other of clients) {
            const { committedOffset, metadata } = await committed(other, groupId, "t")
            assert.deepStrictEqual([committedOffset, metadata], [7, "at 7"])
          }
          const { groups } = await clients[2]!.request(DescribeGroups, 6, {
            groups: [groupId],
            includeAuthorizedOperations: false
          })
          assert.strictEqual(groups[0]!.groupState, "Stable")
          assert.deepStrictEqual(
            groups[0]!.members.map(({ clientId, clientHost }) => [clientId, clientHost]),
            [["test", "/127.0.0.1"]]
          )
          const deleted = await client.request(DeleteGroups, 2, { groupsNames: [groupId] })
          assert.strictEqual(deleted.results[0]!.errorCode, errorCodes.NON_EMPTY_GROUP)
        }
      })
    })
  )

  it.live("of the consumer protocol (KIP-848) are assigned by the coordinator, for members at any agent", () =>
    Effect.gen(function* () {
      const { agents } = yield* startCluster({
        settings: { ...settings, "group.consumer.assignment.interval.ms": 0 }
      })
      const clients = yield* Effect.forEach(agents, ({ port }) => connected(port))
      yield* Effect.promise(async () => {
        const topicId = await clients[0]!.createTopic("new", { partitions: 2 })
        const heartbeat = async (client: number, memberEpoch: number, partitions: ReadonlyArray<number> | null) => {
          const answer = await clients[client]!.request(ConsumerGroupHeartbeat, 1, {
            groupId: "c",
            memberId: `m${client}`,
            memberEpoch,
            rebalanceTimeoutMs: 60_000,
            subscribedTopicNames: ["new"],
            topicPartitions: partitions === null ? null : partitions.length === 0 ? [] : [{ topicId, partitions }]
          })
          const given = answer.assignment?.topicPartitions.flatMap((topic) => topic.partitions) ?? null
          return [answer.errorCode, answer.memberEpoch, given]
        }
        assert.deepStrictEqual(await heartbeat(0, 0, []), [errorCodes.NONE, 2, [0, 1]])
        assert.deepStrictEqual(await heartbeat(1, 0, []), [errorCodes.NONE, 3, []])
        assert.deepStrictEqual(await heartbeat(0, 2, [0, 1]), [errorCodes.NONE, 2, [0]])
        assert.deepStrictEqual(await heartbeat(0, 2, [0]), [errorCodes.NONE, 3, [0]])
        assert.deepStrictEqual(await heartbeat(1, 3, []), [errorCodes.NONE, 3, [1]])
        const described = await clients[2]!.request(ConsumerGroupDescribe, 1, {
          groupIds: ["c"],
          includeAuthorizedOperations: false
        })
        assert.strictEqual(described.groups[0]!.groupState, "Stable")
        const topics = [{ name: "new", partitionIndexes: [0] }]
        const fetched = async (memberEpoch: number) => {
          const groups = [{ groupId: "c", memberId: "m0", memberEpoch, topics }]
          return (await clients[2]!.request(OffsetFetch, 9, { groups })).groups[0]!.errorCode
        }
        assert.deepStrictEqual([await fetched(3), await fetched(2)], [errorCodes.NONE, errorCodes.STALE_MEMBER_EPOCH])
      })
    })
  )

  it.live("have one coordinator for each listener, which alone lists them", () =>
    Effect.gen(function* () {
      const { agents } = yield* startCluster({ settings, agentsPerRegion: 2 })
      const clients = yield* Effect.forEach(agents, ({ port }) => connected(port))
      yield* Effect.promise(async () => {
        const isAcquainted = () => agents.every(({ neighbourCount }) => neighbourCount() === 2)
        await until("agents of a region know each other", isAcquainted)
        await clients[0]!.createTopic("t")
        for (const groupId of ["a", "b"])
          assert.strictEqual(await commit(clients[0]!, groupId, "t", 1), errorCodes.NONE)
        for (const region of [0, 2, 4]) {
          const ofRegion = [clients[region]!, clients[region + 1]!]
          const named = new Set<number>()
          const listed: Array<string> = []
          for (const client of ofRegion) {
            const { coordinators } = await client.request(FindCoordinator, 4, {
              keyType: 0,
              coordinatorKeys: ["a", "b"]
            })
            for (const { port } of coordinators) named.add(port)
            const { groups } = await client.request(ListGroups, 5, { statesFilter: [], typesFilter: [] })
            listed.push(...groups.map(({ groupId }) => groupId))
          }
          assert.strictEqual(named.size, 1)
          assert.deepStrictEqual(listed.toSorted(), ["a", "b"])
        }
      })
    })
  )
})
