/**
 * A real three-broker Kafka cluster with the cases that a mirror must get right: every codec, a compacted topic with
 * offset gaps, a topic whose first records are deleted, committed and aborted transactions, and producers that never
 * stop.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { type Admin, type ITopicConfig, Kafka, logLevel, type SASLOptions } from "kafkajs"
import { type KafkaCluster, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { type Running, eachLine, start } from "../../peers/child-process.ts"
import { systemPython } from "../../peers/confluent-kafka/confluent-kafka.ts"
import { type KcatCompression, kcatConsume, kcatProduce } from "../../peers/kcat.ts"
import { until } from "../../support/until.ts"
import { freePorts } from "../harness.ts"
import { packageRecords } from "../workload/package-records.ts"
import { type Context } from "../system-test.ts"

export const stepDeadlineMs = 120_000
export const partitions = 3
export const compressions: ReadonlyArray<KcatCompression> = ["none", "gzip", "snappy", "lz4", "zstd"]

/** The first records of this topic are deleted. */
export const packagesTopic = "packages"
export const compactedTopic = "registry"
/** `SteadyWriter` writes to these two topics continuously. */
export const ordersTopic = "orders"
export const paymentsTopic = "payments"
export const topics = [packagesTopic, compactedTopic, ordersTopic, paymentsTopic]

const compactedRecords = 4_000
const compactedKeys = 50
const deletedOffsets = 1_000
/** Kafka's config resource type for topics. */
const topicResource = 2

/** Returns a connected kafkajs admin client, which is disconnected when the test ends. */
export async function adminOf(bootstrap: string, { onEnd }: Context, sasl?: SASLOptions): Promise<Admin> {
  const brokers = bootstrap.split(",")
  const client = new Kafka({ clientId: "test", brokers, logLevel: logLevel.NOTHING, ...(sasl && { sasl }) })
  const admin = client.admin()
  onEnd(async () => await admin.disconnect())
  await admin.connect()
  return admin
}

/** The wait of kafkajs fails if a broker has not heard of a new topic yet, which is normal with KRaft. */
export async function createTopics(admin: Admin, topics: ITopicConfig[]): Promise<void> {
  await admin.createTopics({ topics, waitForLeaders: false })
  await until("the new topics have leaders", stepDeadlineMs, async () => {
    const known = await admin.fetchTopicMetadata({ topics: topics.map(({ topic }) => topic) }).catch(() => undefined)
    return known?.topics.every((each) => each.partitions.every(({ leader }) => leader >= 0)) === true
  })
}

export async function startSource({ dir, onEnd }: Context): Promise<KafkaCluster> {
  const properties = { "log.cleaner.backoff.ms": "200" }
  const options = { dir: join(dir, "kafka"), port: await freePorts(), nodes: 3, heapMiB: 384, properties }
  const kafka = await startKafka(options)
  onEnd(kafka.stop)
  return kafka
}

/** Writes the data that exists before the mirror starts. */
export async function fillSource(bootstrap: string, admin: Admin): Promise<void> {
  const configEntries = [{ name: "segment.bytes", value: "1048576" }]
  await createTopics(admin, [
    ...[packagesTopic, ordersTopic, paymentsTopic].map((topic) => ({ topic, numPartitions: partitions })),
    { topic: compactedTopic, numPartitions: 1, configEntries }
  ])
  const all = packageRecords()
  for (const [index, compression] of compressions.entries()) {
    const records = all.filter((_, at) => at % compressions.length === index)
    await kcatProduce({ bootstrap, topic: packagesTopic, records, compression, deadlineMs: stepDeadlineMs })
  }
  const deleted = Array.from({ length: partitions }, (_, partition) => ({ partition, offset: String(deletedOffsets) }))
  // kafkajs learns the topic's leaders only after a request about that topic.
  await admin.fetchTopicOffsets(packagesTopic)
  await admin.deleteTopicRecords({ topic: packagesTopic, partitions: deleted })
  await compact(bootstrap, admin, configEntries)
}

/**
 * Enables compaction only after all records are written. The cleaner then finishes in one pass, so the source does not
 * change afterwards.
 */
async function compact(
  bootstrap: string,
  admin: Admin,
  configEntries: Array<{ readonly name: string; readonly value: string }>
): Promise<void> {
  const records = Array.from({ length: compactedRecords }, (_, number) => ({
    key: Buffer.from(`key-${number % compactedKeys}`),
    value: Buffer.from(`${number} `.padEnd(1_024, "."))
  }))
  const place = { bootstrap, topic: compactedTopic, deadlineMs: stepDeadlineMs }
  await kcatProduce({ ...place, records, compression: "none" })
  const cleaned = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01" }
  const resource = {
    type: topicResource,
    name: compactedTopic,
    configEntries: [...configEntries, ...Object.entries(cleaned).map(([name, value]) => ({ name, value }))]
  }
  await admin.alterConfigs({ validateOnly: false, resources: [resource] })
  await until("the cleaner has run", stepDeadlineMs, async () => {
    return (await kcatConsume(place)).length < compactedRecords / 2
  })
}

/** The outcomes of the records that `SteadyWriter` sent, identified by their numbers. */
export interface Written {
  readonly acknowledged: ReadonlyArray<{ readonly number: number; readonly partition: number; readonly offset: number }>
  readonly committed: ReadonlyArray<number>
  readonly aborted: ReadonlyArray<number>
}

const writer = join(import.meta.dirname, "../../peers/confluent-kafka/steady_writer.py")

/** Writes to `ordersTopic` and `paymentsTopic` until `end` is called. */
export class SteadyWriter {
  readonly #running: Running
  readonly #lines: Array<string> = []

  constructor(bootstrap: string, dir: string) {
    this.#running = start(systemPython, [writer, bootstrap, ordersTopic, String(partitions), paymentsTopic], {
      logFile: join(dir, "writer.log"),
      stdin: "pipe",
      onStdout: eachLine((line) => void this.#lines.push(line))
    })
  }

  async end(): Promise<Written> {
    this.#running.child.stdin?.end()
    await until("the writer has ended", stepDeadlineMs, () => {
      return this.#lines.at(-1) === "END" || !this.#running.isRunning()
    })
    const words = this.#lines.map((line) => line.split(" "))
    const failed = this.#lines.filter((line) => !/^(ACK|COMMITTED|ABORTED|END)\b/.test(line))
    assert.deepEqual([failed, this.#lines.at(-1)], [[], "END"], "the writer failed")
    const numbersOf = (kind: string): ReadonlyArray<number> =>
      words.flatMap(([first, number]) => (first === kind ? [Number(number)] : []))
    return {
      acknowledged: words.flatMap(([kind, number, partition, offset]) =>
        kind === "ACK" ? [{ number: Number(number), partition: Number(partition), offset: Number(offset) }] : []
      ),
      committed: numbersOf("COMMITTED"),
      aborted: numbersOf("ABORTED")
    }
  }
}
