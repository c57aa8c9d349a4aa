/**
 * Tests log compaction with real clients: in comparison with a real Kafka's log cleaner, and with Kafka Streams.
 *
 * Lowered limits shorten two waits from minutes to seconds: until the index is flushed from memory, and until the clock
 * is considered steady.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { type Admin, CompressionTypes, Kafka, logLevel, Partitioners, type Producer } from "kafkajs"
import { installProgram, javaArguments } from "../../peers/apache-kafka/installation.ts"
import { type KafkaCluster, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { start, stop } from "../../peers/child-process.ts"
import { franzGoConsume } from "../../peers/franz-go/franz-go.ts"
import { kafkajsProduce, platformaticConsume } from "../../peers/javascript-clients.ts"
import { kcatConsume, kcatProduce } from "../../peers/kcat.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { type ClusterOptions, freePorts } from "../harness.ts"
import { adminOf, compressions, createTopics } from "../mirror/mirror-source.ts"
import { packageRecordSample } from "../workload/package-records.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const deadlineMs = 120_000
/** Kafka's config resource type for topics. */
const topicResource = 2
/** The longest transaction timeout that Kafka allows by default. */
const TRANSACTION_TIMEOUT_MS = 900_000
export const EAGER = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "500" }

export const SHORT_TIMES: ClusterOptions = {
  settings: { "format.upgrade.delay.ms": "1000" },
  limits: { indexFlushKeepMs: 500, indexFlushMaxMs: 1_000, logClockReadMs: 500, clockSteadyMs: 2_000 }
}

export const compactionAsKafka: SystemTest = {
  name: "compaction: the same records stay as in Kafka",
  needs: ["kafka", "kcat", "franz-go", "package-list", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const kafka = await startCleaningKafka(context)
    // The topics have more keys than this limit, so each needs several passes.
    const settings = { ...SHORT_TIMES.settings, "compaction.keys.max": "1000" }
    const cluster = await context.startCluster({ ...SHORT_TIMES, settings })
    const topics = { "tombstones-kept": "86400000", "tombstones-gone": "1000" }
    const ofKafka = await fillTopics(context, kafka.bootstrap[0]!, topics)
    await fillTopics(context, cluster.bootstrapOfAll, topics)
    for (const topic of Object.keys(topics)) {
      const read = async (bootstrap: string) => linesOf(await kcatConsume({ bootstrap, topic, deadlineMs }))
      let expected: ReadonlyArray<string> = []
      await until(`Kafka has compacted ${topic}`, deadlineMs, async () => {
        // Kafka cleans only closed segments, and removes tombstones only when the log also has dirty records.
        await ofKafka.send({ topic, messages: [{ key: LAST_KEY, value: "." }] })
        expected = await read(kafka.bootstrap[0]!)
        const isClean = new Set(expected.map((line) => line.split(" ")[1])).size === expected.length
        return isClean && expected.some((line) => line.endsWith(" ")) === (topic === "tombstones-kept")
      })
      await until(`${topic} is compacted`, deadlineMs, async () => {
        return (await read(cluster.bootstrap[0]!)).length <= expected.length
      })
      const [, second = "", third = ""] = cluster.bootstrap
      assert.deepEqual(await read(cluster.bootstrap[0]!), expected, "kcat")
      assert.deepEqual(linesOf(await franzGoConsume({ bootstrap: second, topic, deadlineMs })), expected, "franz-go")
      assert.deepEqual(linesOf(await platformaticConsume({ bootstrap: third, topic })), expected, "@platformatic/kafka")
      context.say(`${topic}: the same ${expected.length} records at the same offsets`)
    }
  }
}

/** Starts one Kafka broker whose log cleaner runs almost continuously. */
export async function startCleaningKafka({ dir, onEnd }: Context): Promise<KafkaCluster> {
  const properties = { "log.cleaner.backoff.ms": "200" }
  const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), properties })
  onEnd(kafka.stop)
  return kafka
}

export const LAST_KEY = "(last)"

export const linesOf = (records: ReadonlyArray<ConsumedRecord>): ReadonlyArray<string> =>
  records
    .filter(({ key }) => key.toString() !== LAST_KEY)
    .map(({ offset, key, value }) => `${offset} ${key.toString()} ${value.toString("base64")}`)

/**
 * Writes package records that are updated (with every codec), deleted and written again. `topics` maps each topic to
 * its `delete.retention.ms`.
 */
async function fillTopics(
  context: Context,
  bootstrap: string,
  topics: Readonly<Record<string, string>>
): Promise<Producer> {
  const admin = await adminOf(bootstrap, context)
  const producer = await producerOf(context, bootstrap)
  const packages = packageRecordSample(3_000)
  for (const [topic, retentionMs] of Object.entries(topics)) {
    await createTopic(admin, topic, { ...EAGER, "delete.retention.ms": retentionMs })
    for (const [round, compression] of compressions.entries()) {
      const records = packages
        .filter((_, index) => index % (round + 1) === 0)
        .map(({ key, value }) => ({ key, value: Buffer.concat([value, Buffer.from(compression)]) }))
      await kcatProduce({ bootstrap, topic, records, compression, deadlineMs })
      const messages = packages.filter((_, index) => index % 23 === round).map(({ key }) => ({ key, value: null }))
      await producer.send({
        topic,
        messages,
        compression: round % 2 === 0 ? CompressionTypes.GZIP : CompressionTypes.None
      })
    }
    await producer.send({ topic, messages: [{ key: LAST_KEY, value: "." }] })
  }
  return producer
}

export const compactedChangelog: SystemTest = {
  name: "compaction: Kafka Streams restores a store from its changelog",
  needs: ["kafka", "kcat", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const cluster = await context.startCluster(SHORT_TIMES)
    const bootstrap = cluster.bootstrapOfAll
    for (const topic of ["s-lines", "s-counts"]) await cluster.createTopic(topic, 3)
    const admin = await adminOf(bootstrap, context)
    const [words, lines] = [200, 10_000]
    const records = Array.from({ length: lines }, (_, index) => ({
      key: Buffer.from(String(index)),
      value: Buffer.from(`w${index % words}`)
    }))
    for (const life of [1, 2]) {
      // Each run gets an empty state directory, so all state must come from the changelog.
      const args = ["words", bootstrap, "app", join(context.dir, `state-${life}`), "s"]
      args.push("topic.segment.ms=500", "topic.min.cleanable.dirty.ratio=0", "producer.compression.type=zstd")
      const java = javaArguments(await installProgram("StreamsApp"), 256)
      const app = start("java", [...java, "StreamsApp", ...args], {
        logFile: join(context.dir, `app-${life}.log`),
        stdin: "pipe"
      })
      context.onEnd(async () => await stop(app))
      await kafkajsProduce({ bootstrap, topic: "s-lines", records })
      let counts: ReadonlyArray<ConsumedRecord> = []
      await until("all lines are counted", deadlineMs, async () => {
        counts = await kcatConsume({ bootstrap, topic: "s-counts", deadlineMs })
        return counts.length >= life * lines
      })
      const last = new Map(counts.map(({ key, value }) => [key.toString(), Number(value)]))
      assert.deepEqual([last.size, new Set(last.values())], [words, new Set([(life * lines) / words])])
      app.child.stdin?.end()
      assert.equal(await app.exited, 0)
      const topic = (await admin.listTopics()).find((name) => name.endsWith("-changelog"))!
      await until("the changelog has one record a word", deadlineMs, async () => {
        return (await kcatConsume({ bootstrap, topic, deadlineMs })).length === words
      })
    }
    context.say(`${words} counts came back from ${words} records that were left of ${lines}`)
  }
}

export async function createTopic(
  admin: Admin,
  topic: string,
  configs: Readonly<Record<string, string>>,
  numPartitions = 1
): Promise<void> {
  const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
  await createTopics(admin, [{ topic, numPartitions, configEntries }])
}

/** Replaces all of the topic's configs with these. */
export async function configure(
  admin: Admin,
  name: string,
  configs: Readonly<Record<string, string | null>>
): Promise<void> {
  const configEntries = Object.entries(configs).map(([config, value]) => ({ name: config, value: value ?? "" }))
  await admin.alterConfigs({ validateOnly: false, resources: [{ type: topicResource, name, configEntries }] })
}

export async function producerOf({ onEnd }: Context, bootstrap: string, transactionalId?: string): Promise<Producer> {
  const client = new Kafka({ clientId: "test", brokers: bootstrap.split(","), logLevel: logLevel.NOTHING })
  const producer = client.producer({
    idempotent: true,
    createPartitioner: Partitioners.DefaultPartitioner,
    ...(transactionalId === undefined ? {} : { transactionalId, transactionTimeout: TRANSACTION_TIMEOUT_MS })
  })
  onEnd(async () => await producer.disconnect())
  await producer.connect()
  return producer
}
