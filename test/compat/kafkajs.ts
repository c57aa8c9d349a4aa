/**
 * Scenarios for kafkajs. Its consumer works only in groups, and its admin client uses the old AlterConfigs and
 * OffsetFetch.
 */
import { strict as assert } from "node:assert"
import { type Consumer, Kafka, logLevel } from "kafkajs"
import { until } from "../support/until.ts"
import { type Place, type Scenario, stepDeadlineMs } from "./scenario.ts"

const partitions = 6
/** kafkajs has an enum for this value, but Node does not detect it as a named export. */
const TOPIC_RESOURCE = 2

function kafkaOf(place: Place, client: number): Kafka {
  const brokers = place.bootstrap(client).split(",")
  return new Kafka({ clientId: `compat-${client}`, brokers, logLevel: logLevel.NOTHING, retry: { retries: 10 } })
}

async function createTopic(place: Place, topic: string): Promise<void> {
  const admin = kafkaOf(place, 0).admin()
  await admin.connect()
  try {
    await admin.createTopics({ topics: [{ topic, numPartitions: partitions, replicationFactor: 1 }] })
  } finally {
    await admin.disconnect()
  }
}

async function produce(place: Place, topic: string, from: number, to: number): Promise<void> {
  const producer = kafkaOf(place, 2).producer({ idempotent: true })
  await producer.connect()
  try {
    const messages = Array.from({ length: to - from }, (_, index) => ({
      key: `k${index}`,
      value: String(from + index)
    }))
    await producer.send({ topic, acks: -1, messages })
  } finally {
    await producer.disconnect()
  }
}

interface Member {
  readonly consumer: Consumer
  readonly read: Set<number>
  owned: ReadonlyArray<number>
}

async function join(place: Place, client: number, group: string, topic: string): Promise<Member> {
  const consumer = kafkaOf(place, client).consumer({ groupId: group, sessionTimeout: 10_000, heartbeatInterval: 500 })
  const member: Member = { consumer, read: new Set(), owned: [] }
  consumer.on("consumer.group_join", ({ payload }) => {
    member.owned = payload.memberAssignment[topic] ?? []
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => {
      member.read.add(Number(message.value?.toString()))
    }
  })
  return member
}

const hasAll = (members: readonly Member[], from: number, to: number): boolean =>
  Array.from({ length: to - from }, (_, index) => from + index).every((n) => members.some(({ read }) => read.has(n)))

const isShared = (members: readonly Member[]): boolean =>
  members.every(({ owned }) => owned.length === partitions / members.length) &&
  new Set(members.flatMap(({ owned }) => owned)).size === partitions

export const kafkajsScenarios: readonly Scenario[] = [
  {
    client: "kafkajs",
    name: "a group shares partitions, and the rest goes on when a member leaves",
    needs: [],
    isBrief: true,
    run: async (place) => {
      const [topic, group] = [place.named("shared"), place.named("group")]
      await createTopic(place, topic)
      await produce(place, topic, 0, 500)
      const members = [await join(place, 0, group, topic), await join(place, 1, group, topic)]
      try {
        await until("two members share six partitions", stepDeadlineMs, () => isShared(members))
        await until("all records are read", stepDeadlineMs, () => hasAll(members, 0, 500))
        await members[0]!.consumer.disconnect()
        await until("the second has all partitions", stepDeadlineMs, () => isShared(members.slice(1)))
        await produce(place, topic, 500, 700)
        await until("it reads what is new", stepDeadlineMs, () => hasAll(members.slice(1), 500, 700))
      } finally {
        await Promise.all(members.map(({ consumer }) => consumer.disconnect()))
      }
    }
  },
  {
    client: "kafkajs",
    name: "the admin client sees, resets and deletes a group, and changes configs and records",
    needs: [],
    run: async (place) => {
      const [topic, group] = [place.named("admin"), place.named("group")]
      await createTopic(place, topic)
      await produce(place, topic, 0, 100)
      const admin = kafkaOf(place, 1).admin()
      await admin.connect()
      try {
        const member = await join(place, 0, group, topic)
        try {
          await until("all records are read", stepDeadlineMs, () => hasAll([member], 0, 100))
          const { groups } = await admin.describeGroups([group])
          assert.equal(groups[0]?.state, "Stable")
          assert.equal(groups[0]?.members.length, 1)
        } finally {
          await member.consumer.disconnect()
        }
        const sum = async (): Promise<number> => {
          const [of] = await admin.fetchOffsets({ groupId: group, topics: [topic] })
          return (of?.partitions ?? []).reduce((total, { offset }) => total + Number(offset), 0)
        }
        assert.equal(await sum(), 100, "committed offsets")
        await admin.setOffsets({ groupId: group, topic, partitions: [{ partition: 0, offset: "0" }] })
        await admin.resetOffsets({ groupId: group, topic, earliest: true })
        assert((await sum()) <= 0, "offsets after a reset to the beginning")
        assert((await admin.listGroups()).groups.some(({ groupId }) => groupId === group))
        await admin.deleteGroups([group])
        assert(!(await admin.listGroups()).groups.some(({ groupId }) => groupId === group))

        const resource = { type: TOPIC_RESOURCE, name: topic }
        const retention = [{ name: "retention.ms", value: "3600000" }]
        await admin.alterConfigs({ validateOnly: false, resources: [{ ...resource, configEntries: retention }] })
        await until("the retention is an hour", stepDeadlineMs, async () => {
          const { resources } = await admin.describeConfigs({ includeSynonyms: false, resources: [resource] })
          return (
            resources[0]?.configEntries.find(({ configName }) => configName === "retention.ms")?.configValue ===
            "3600000"
          )
        })
        const ends = await admin.fetchTopicOffsets(topic)
        await admin.deleteTopicRecords({
          topic,
          partitions: ends.map(({ partition, high }) => ({ partition, offset: high }))
        })
        for (const { low, high } of await admin.fetchTopicOffsets(topic)) assert.equal(low, high, "deleted records")
      } finally {
        await admin.disconnect()
      }
    }
  }
]
