/** @platformatic/kafka: groups of both protocols, and the newest versions of the admin APIs. */
import { strict as assert } from "node:assert"
import { Admin, Consumer, Producer, stringDeserializers, stringSerializers } from "@platformatic/kafka"
import { until } from "../support/until.ts"
import { type Place, type Scenario, stepDeadlineMs } from "./scenario.ts"

const partitions = 4

const baseOf = (place: Place, client: number) => ({
  clientId: `compat-${client}`,
  bootstrapBrokers: place.bootstrap(client).split(","),
  timeout: 30_000,
  retries: 10
})

async function createTopic(place: Place, topic: string): Promise<void> {
  const admin = new Admin(baseOf(place, 0))
  try {
    await admin.createTopics({ topics: [topic], partitions, replicas: 1 })
  } finally {
    await admin.close()
  }
}

async function produce(place: Place, topic: string, from: number, to: number): Promise<void> {
  const producer = new Producer({ ...baseOf(place, 2), serializers: stringSerializers, idempotent: true })
  try {
    const messages = Array.from({ length: to - from }, (_, i) => ({ topic, key: `k${i}`, value: String(from + i) }))
    await producer.send({ messages, acks: -1 })
  } finally {
    await producer.close()
  }
}

interface Member {
  readonly consumer: Consumer<string, string, string, string>
  readonly read: Set<number>
  readonly close: () => Promise<void>
}

async function join(
  place: Place,
  client: number,
  { group, topic, protocol }: { readonly group: string; readonly topic: string; readonly protocol: Protocol }
): Promise<Member> {
  const groupOptions =
    protocol === "consumer"
      ? { groupProtocol: "consumer" as const }
      : { groupProtocol: "classic" as const, sessionTimeout: 10_000, heartbeatInterval: 500 }
  const consumer = new Consumer({
    ...baseOf(place, client),
    groupId: group,
    deserializers: stringDeserializers,
    ...groupOptions
  })
  const read = new Set<number>()
  const stream = await consumer.consume({
    topics: [topic],
    mode: "committed",
    fallbackMode: "earliest",
    autocommit: 100
  })
  stream.on("data", ({ value }) => read.add(Number(value)))
  return { consumer, read, close: async () => await consumer.close(true) }
}

type Protocol = "classic" | "consumer"

const hasAll = (members: readonly Member[], from: number, to: number): boolean =>
  Array.from({ length: to - from }, (_, index) => from + index).every((n) => members.some(({ read }) => read.has(n)))

const ownedBy = ({ consumer }: Member, topic: string): ReadonlyArray<number> =>
  consumer.assignments?.find((each) => each.topic === topic)?.partitions ?? []

async function shareAndLeave(place: Place, protocol: Protocol): Promise<void> {
  const of = { topic: place.named("shared"), group: place.named("group"), protocol }
  await createTopic(place, of.topic)
  await produce(place, of.topic, 0, 300)
  const members = [await join(place, 0, of), await join(place, 1, of)]
  try {
    await until("two members share four partitions", stepDeadlineMs, () => {
      const owned = members.map((member) => ownedBy(member, of.topic))
      return owned.every(({ length }) => length === partitions / 2) && new Set(owned.flat()).size === partitions
    })
    await produce(place, of.topic, 300, 500)
    await until("all records are read", stepDeadlineMs, () => hasAll(members, 0, 500))
    await members.pop()?.close()
    const [left] = members
    await until("the first has all partitions", stepDeadlineMs, () => ownedBy(left!, of.topic).length === partitions)
    await produce(place, of.topic, 500, 600)
    await until("it reads what is new", stepDeadlineMs, () => hasAll(members, 500, 600))
  } finally {
    for (const member of members) await member.close()
  }
}

export const platformaticScenarios: readonly Scenario[] = [
  {
    client: "platformatic",
    name: "a group shares partitions, and the rest goes on when a member leaves",
    needs: [],
    isBrief: true,
    run: async (place) => await shareAndLeave(place, "classic")
  },
  {
    client: "platformatic",
    name: "a group of the new protocol does the same",
    needs: [],
    run: async (place) => await shareAndLeave(place, "consumer")
  },
  {
    client: "platformatic",
    name: "the admin client works with offsets of a group, log directories and quotas",
    needs: [],
    isBrief: true,
    run: async (place) => {
      const [topic, group] = [place.named("admin"), place.named("group")]
      await createTopic(place, topic)
      await produce(place, topic, 0, 100)
      const admin = new Admin(baseOf(place, 1))
      try {
        const partitionOffsets = [{ partition: 0, offset: 7n }]
        await admin.alterConsumerGroupOffsets({ groupId: group, topics: [{ name: topic, partitionOffsets }] })
        const [listed] = await admin.listConsumerGroupOffsets({ groups: [group] })
        assert.equal(listed?.topics[0]?.partitions[0]?.committedOffset, 7n)
        assert((await admin.listGroups()).has(group), "a group with offsets only is listed")
        await admin.deleteConsumerGroupOffsets({ groupId: group, topics: [{ name: topic, partitionIndexes: [0] }] })

        const logDirs = await admin.describeLogDirs({ topics: [{ name: topic, partitions: [0, 1, 2, 3] }] })
        const sizes = logDirs.flatMap(({ results }) =>
          results.flatMap(({ topics }) => topics.flatMap((of) => of.partitions))
        )
        assert(
          sizes.some(({ partitionSize }) => partitionSize > 0n),
          "no partition has a size"
        )

        const entities = [{ entityType: "client-id" as const, entityName: place.named("client") }]
        const ops = [{ key: "producer_byte_rate" as const, value: 1_000_000, remove: false }]
        await admin.alterClientQuotas({ entries: [{ entities, ops }] })
        await until("the quota is there", stepDeadlineMs, async () => {
          const components = [{ entityType: "client-id" as const, matchType: 0 as const, match: place.named("client") }]
          const [quota] = await admin.describeClientQuotas({ components })
          return quota?.values[0]?.value === 1_000_000
        })
        await admin.alterClientQuotas({ entries: [{ entities, ops: [{ ...ops[0]!, remove: true }] }] })
        await admin.deleteTopics({ topics: [topic] })
      } finally {
        await admin.close()
      }
    }
  }
]
