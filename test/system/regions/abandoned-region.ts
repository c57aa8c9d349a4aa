/**
 * A region is lost permanently, with records that no other region has. Real consumers wait at those offsets, and skip
 * them once `meridian region abandon` has run.
 *
 *     partition 0   a  [b  c  marker]  d      a gap in the middle, with the records of a committed transaction
 *     partition 1   e  [f]                    a gap at the end
 */
import { strict as assert } from "node:assert"
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Kafka, logLevel } from "kafkajs"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { consoleConsume } from "../../peers/apache-kafka/console-clients.ts"
import { run } from "../../peers/child-process.ts"
import { franzGoConsume } from "../../peers/franz-go/franz-go.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { configure, createTopic, producerOf } from "../compaction/compaction.ts"
import { bucketDirectory, bundle, type Cluster } from "../harness.ts"
import { SOON_READY } from "../mirror/mirror-commands.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type Context, type SystemTest } from "../system-test.ts"

const deadlineMs = 90_000
const topic = "clicks"
const [HOME, LOST, OTHER] = [0, 1, 2]
const region = PLAYGROUND_REGIONS[LOST]!

const messagesOf = (partition: number, ...values: ReadonlyArray<string>) =>
  values.map((value) => ({ key: "k", value, partition }))

const valuesOf = (records: ReadonlyArray<ConsumedRecord>): string =>
  records
    .map(({ value }) => value.toString())
    .sort()
    .join("")

export const abandonedRegion: SystemTest = {
  name: "abandoned region: consumers wait at the lost offsets, and then pass them",
  needs: ["kafka", "kcat", "franz-go", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const cluster = await context.startCluster({ restart: "never", settings: SOON_READY })
    const bootstrap = cluster.bootstrap[HOME]!
    const admin = await adminOf(bootstrap, context)
    const create = (name: string, placement: string) => createTopic(admin, name, { "meridian.placement": placement }, 2)
    await until("the cluster accepts placements", deadlineMs, () =>
      create(topic, "async").then(
        () => true,
        () => false
      )
    )
    await create("pinned", `local:${region}`)
    const lostFromMs = await writeAndLoseRegion(context, cluster)
    const producer = await producerOf(context, bootstrap)
    await producer.send({ topic, messages: messagesOf(0, "d") })

    const kafkajs = await startKafkajs(context, bootstrap)
    const librdkafka = kcatConsume({ bootstrap, topic, deadlineMs })
    const franzGo = franzGoConsume({ bootstrap, topic, deadlineMs })
    const java = consoleConsume({
      bootstrap,
      topic,
      from: { group: "java" },
      count: 4,
      isolation: "read_committed",
      deadlineMs
    })
    for (const consumer of [librdkafka, franzGo, java]) consumer.catch(() => {})
    await until("a consumer has read up to the gaps", deadlineMs, () => kafkajs.length >= 2)
    const command = (...args: ReadonlyArray<string>) =>
      run(process.execPath, [bundle, "region", ...args, region, "--bootstrap-server", bootstrap], { deadlineMs })
    await assert.rejects(command("evacuate"), /region abandon/)
    await until("the region's agents are no longer members", deadlineMs, () =>
      command("abandon", "--dry-run").then(
        () => true,
        () => false
      )
    )
    await assert.rejects(command("abandon"), /--accept/)
    assert.equal(kafkajs.toSorted().join(""), "ae", "no consumer skips a record before the command")

    context.say((await command("abandon", "--accept")).stdout.toString())
    const { losses } = JSON.parse((await command("abandon", "--accept", "--json")).stdout.toString())
    assert.deepEqual(
      losses.flatMap(({ topics }) =>
        topics.flatMap(({ name, ranges }) => ranges.map((range) => [name, ...Object.values(range)]))
      ),
      [
        [topic, 0, 1, 2, 2],
        [topic, 1, 1, 1, 1],
        ["pinned", 0, 0, 0, 1]
      ]
    )
    assert.equal(valuesOf(await librdkafka), "ade", "librdkafka reaches the end of both partitions")
    await until("kafkajs commits the end of the last gap", deadlineMs, async () => {
      const [{ partitions }] = await admin.fetchOffsets({ groupId: "kafkajs", topics: [topic] })
      return partitions.some(({ partition, offset }) => partition === 1 && offset === "2")
    })
    await producer.send({ topic, messages: messagesOf(1, "g") })
    await until("kafkajs reads past both gaps", deadlineMs, () => kafkajs.toSorted().join("") === "adeg")
    assert.equal(valuesOf(await franzGo), "adeg", "franz-go")
    assert.equal(valuesOf(await java), "adeg", "Java")
    const found = await admin.fetchTopicOffsetsByTimestamp(topic, lostFromMs)
    assert.deepEqual(
      found.map(({ partition, offset }) => `${partition}@${offset}`).sort(),
      ["0@3", "1@2"],
      "a lookup of a lost record's timestamp finds the first offset after the gap, which may be a marker"
    )

    await configure(admin, "pinned", { "meridian.placement": "quorum" })
    assert.equal(valuesOf(await kcatConsume({ bootstrap, topic: "pinned", deadlineMs })), "")
  }
}

/**
 * The region's last records reach no other bucket, because the other buckets' `segments` directories are replaced with
 * files. Returns a time between the last intact record and the first lost one.
 */
async function writeAndLoseRegion(context: Context, cluster: Cluster): Promise<number> {
  const producer = await producerOf(context, cluster.bootstrap[LOST]!)
  const transactional = await producerOf(context, cluster.bootstrap[LOST]!, "payments")
  await (
    await producerOf(context, cluster.bootstrap[HOME]!)
  ).send({ topic, messages: [...messagesOf(0, "a"), ...messagesOf(1, "e")] })
  const directories = [HOME, OTHER].map((each) => join(bucketDirectory(cluster.dir, each), "segments"))
  await until("the first records are in the buckets that will remain", deadlineMs, async () => {
    const isStored = directories.every((directory) => existsSync(directory))
    return isStored && (await cluster.agents[HOME]!.metrics())?.sum("meridian_at_risk_bytes") === 0
  })
  for (const directory of directories) {
    renameSync(directory, `${directory}.aside`)
    writeFileSync(directory, "")
  }
  const lostFromMs = Date.now()
  const transaction = await transactional.transaction()
  await transaction.send({ topic, messages: messagesOf(0, "b", "c") })
  await transaction.commit()
  await producer.send({ topic, messages: messagesOf(1, "f") })
  await producer.send({ topic: "pinned", messages: messagesOf(0, "p") })
  await cluster.takeRegionDown(LOST)
  for (const directory of directories) {
    rmSync(directory)
    renameSync(`${directory}.aside`, directory)
  }
  return lostFromMs
}

/** Returns the values that the consumer has read so far. It reads with read_committed, which is its default. */
async function startKafkajs({ onEnd }: Context, bootstrap: string): Promise<ReadonlyArray<string>> {
  const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING })
  const consumer = kafka.consumer({ groupId: "kafkajs", maxWaitTimeInMs: 200, retry: { maxRetryTime: 500 } })
  const values: Array<string> = []
  onEnd(async () => await consumer.disconnect())
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  // Without a threshold, kafkajs commits the offset of a control record only together with a later record.
  await consumer.run({
    autoCommitThreshold: 1,
    eachMessage: async ({ message }) => void values.push(String(message.value))
  })
  return values
}
