/**
 * Goal: if kafkajs reports success for a `sendBatch` with pinned and unpinned topics, each record is stored once.
 * Method: the real client, with metadata from before each change of the leaders, against three agents in this process.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { Kafka, logLevel } from "kafkajs"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { withLimits } from "../../support/limits.ts"

const [EAST, WEST, EUROPE] = REGIONS
const SETTINGS = { "membership.ttl.ms": 2_000, "group.initial.rebalance.delay.ms": 0 }

const connect = (client) =>
  Effect.acquireRelease(
    Effect.promise(() => client.connect().then(() => client)),
    () => Effect.promise(() => client.disconnect())
  )

/** The clients are in the east. Each region has a pinned topic with the region's name. */
const start = Effect.gen(function* () {
  yield* withLimits({ clientsHomeAfterMs: 0, unfenceAfterMs: 100, fencedCheckMs: 100 })
  const { agents } = yield* startCluster({ settings: SETTINGS, hasGuests: true })
  const [{ log, port }] = agents
  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, retry: { retries: 10 } })
  const admin = yield* connect(kafka.admin())
  const pinned = REGIONS.map((topic) => ({
    topic,
    configEntries: [{ name: "meridian.placement", value: `local:${topic}` }]
  }))
  yield* Effect.promise(() => admin.createTopics({ topics: [{ topic: "plain" }, ...pinned] }))
  const setDrained = Effect.fnUntraced(function* (isDrained: boolean) {
    const before = [...log.state.configsOf(REGIONS_RESOURCE)]
    const after = isDrained ? [...before, [EAST, "drained"]] : before.filter(([name]) => name !== EAST)
    yield* log.submit({ kind: "configure", resource: REGIONS_RESOURCE, before, after })
    yield* untilEffect("all agents have changed the leader", () =>
      agents.every(({ view }) => (view.regionsFor(EAST)[0] !== EAST) === isDrained)
    )
  })
  const countRecords = (topic: string): number => log.state.topicByName(topic).partitions[0].highWatermark
  const send = Effect.fnUntraced(function* (producer, topics: ReadonlyArray<string>) {
    const expected = topics.map((topic) => countRecords(topic) + 1)
    const topicMessages = topics.map((topic) => ({ topic, messages: [{ value: "x", partition: 0 }] }))
    yield* Effect.promise(() => producer.sendBatch({ topicMessages }))
    yield* log.barrier
    assert.deepEqual(topics.map(countRecords), expected, `the records of ${topics.join(", ")}`)
  })
  return { agents, kafka, setDrained, send }
})

it.live("a batch with pinned and unpinned topics is stored once when the client's region is drained and restored", () =>
  Effect.gen(function* () {
    const { kafka, setDrained, send } = yield* start
    const sends = yield* Effect.forEach([[WEST], [EUROPE], [EAST], [WEST, EUROPE], REGIONS], (pinned) =>
      Effect.map(connect(kafka.producer({ idempotent: true })), (producer) => send(producer, ["plain", ...pinned]))
    )
    yield* Effect.all(sends)
    yield* setDrained(true)
    yield* Effect.all(sends)
    yield* setDrained(false)
    yield* Effect.all(sends)
  })
)

it.live("a client without pinned topics leaves a drained region that has some", () =>
  Effect.gen(function* () {
    const { agents, kafka, setDrained, send } = yield* start
    const producer = yield* connect(kafka.producer())
    yield* send(producer, ["plain"])
    yield* setDrained(true)
    yield* send(producer, ["plain"])
    assert.equal(agents[0].metrics.counters.produceRecords, 1)
  })
)

it.live("the leader of a client's pinned topic serves its unpinned topic, also on a new connection", () =>
  Effect.gen(function* () {
    const { agents, kafka, send } = yield* start
    const producer = yield* connect(kafka.producer())
    yield* send(producer, [WEST])
    yield* Effect.promise(() => producer.disconnect().then(producer.connect))
    yield* send(producer, ["plain"])
    assert.equal(agents[1].metrics.counters.produceRecords, 2)

    const consumer = yield* connect(kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 100 }))
    const read = new Set<string>()
    yield* Effect.promise(() => consumer.subscribe({ topics: ["plain", WEST], fromBeginning: true }))
    yield* Effect.promise(() => consumer.run({ eachMessage: ({ topic }) => Promise.resolve(void read.add(topic)) }))
    yield* untilEffect("the consumer has read both topics", () => read.size === 2)
  })
)
