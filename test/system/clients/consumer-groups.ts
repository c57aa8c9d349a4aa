/**
 * Checks that KIP-848 groups respond as a real Apache Kafka does, by running seeded random walks
 * (consumer-group-walk.ts) against one broker and core/groups/rules.
 *
 * Every kind of response in `seenAtLeast` must have been compared, because walks that never reach an error prove
 * nothing.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { until } from "../../support/until.ts"
import { REBALANCE_MS, type Topic, Walk } from "./consumer-group-walk.ts"
import { freePorts } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

/** The default number of walks. After changing the group code, set MERIDIAN_WALKS to run thousands. */
const SEEDS = 60
const STEPS = 100
const PARTITIONS = [3, 5, 1, 4]

const seenAtLeast = [
  "heartbeat: NONE",
  "heartbeat: FENCED_MEMBER_EPOCH",
  "heartbeat: UNKNOWN_MEMBER_ID",
  "heartbeat: UNRELEASED_INSTANCE_ID",
  "heartbeat: FENCED_INSTANCE_ID",
  "commit: NONE",
  "commit: STALE_MEMBER_EPOCH",
  "classic join: NONE",
  "classic join: MEMBER_ID_REQUIRED",
  "classic sync: NONE",
  "classic sync: REBALANCE_IN_PROGRESS",
  "classic heartbeat: NONE",
  "classic heartbeat: REBALANCE_IN_PROGRESS",
  "classic heartbeat: ILLEGAL_GENERATION",
  "description: NONE"
]

export const consumerGroups: SystemTest = {
  name: "consumer groups (KIP-848): walks are answered as by Apache Kafka",
  needs: ["kafka"],
  deadlineMs: 300_000,
  run: async ({ dir, say }) => {
    const properties = {
      "group.consumer.assignment.interval.ms": "0",
      "group.consumer.min.assignment.interval.ms": "0"
    }
    const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), properties })
    try {
      const port = Number(kafka.bootstrap[0]!.split(":")[1])
      const seeds = Number(process.env["MERIDIAN_WALKS"] ?? SEEDS)
      const seen = await walkConsumerGroups(port, { seeds, first: 1, steps: STEPS, prefix: "walk-" })
      say(`${[...seen.values()].reduce((sum, count) => sum + count, 0)} answers compared`)
      assert.deepEqual(
        seenAtLeast.filter((kind) => !seen.has(kind)),
        [],
        "kinds of answers that no walk has come to"
      )
    } finally {
      await kafka.stop()
    }
  }
}

/** Creates the topics on the broker, and returns them in the form that core/groups/rules needs. */
const createTopics = async (kafka: KafkaClient, prefix: string): Promise<ReadonlyArray<Topic>> => {
  const { topics } = await kafka.request(CreateTopics, 7, {
    topics: PARTITIONS.map((numPartitions, index) => ({
      name: `${prefix}t${index}`,
      numPartitions,
      replicationFactor: -1,
      assignments: [],
      configs: []
    }))
  })
  assert.ok(topics.every(({ errorCode }) => errorCode === errorCodes.NONE))
  return topics
    .map(({ name, topicId }) => ({ name, topicId, partitions: { length: PARTITIONS[Number(name.at(-1))]! } }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

/** A new broker creates its offsets topic only when it gets its first FindCoordinator request. */
const awaitCoordinator = (kafka: KafkaClient, groupId: string): Promise<void> =>
  until("the broker coordinates groups", 30_000, async () => {
    await kafka.request(FindCoordinator, 4, { keyType: 0, coordinatorKeys: [groupId] })
    const { members } = await kafka.request(LeaveGroup, 5, {
      groupId,
      members: [{ memberId: "nobody", groupInstanceId: null, reason: null }]
    })
    return members[0]?.errorCode === errorCodes.UNKNOWN_MEMBER_ID
  })

/** The broker's group coordinator learns of new topics later than its clients do. */
const awaitTopics = async (kafka: KafkaClient, topics: ReadonlyArray<Topic>, prefix: string): Promise<void> => {
  let asked = 0
  await until("the coordinator knows all topics", 30_000, async () => {
    asked += 1
    const groupId = `${prefix}probe${asked}`
    await awaitCoordinator(kafka, groupId)
    const { assignment } = await kafka.request(ConsumerGroupHeartbeat, 1, {
      groupId,
      memberId: "m",
      memberEpoch: 0,
      rebalanceTimeoutMs: REBALANCE_MS,
      subscribedTopicNames: topics.map(({ name }) => name),
      topicPartitions: []
    })
    return assignment?.topicPartitions.length === topics.length
  })
}

/** Returns how many responses of each kind were compared. If two differ, it throws with the walk's history. */
export const walkConsumerGroups = async (
  port: number,
  options: { readonly seeds: number; readonly first: number; readonly steps: number; readonly prefix: string }
): Promise<ReadonlyMap<string, number>> => {
  const kafka = await KafkaClient.connect(port)
  try {
    const topics = await createTopics(kafka, options.prefix)
    await awaitTopics(kafka, topics, options.prefix)
    const seen = new Map<string, number>()
    for (let seed = options.first; seed < options.first + options.seeds; seed += 1) {
      const groupId = `${options.prefix}g${seed}`
      await awaitCoordinator(kafka, groupId)
      const walk = new Walk(kafka, topics, groupId, seed, seen)
      try {
        await walk.run(options.steps)
      } catch (error) {
        throw new Error(`seed ${seed}`, { cause: error })
      }
    }
    return seen
  } finally {
    kafka.close()
  }
}
