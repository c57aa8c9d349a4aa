/**
 * Spark reads a snapshot through a read-only agent group, while plain and transactional producers of both transaction
 * protocols continue. It reads the snapshot again after retention and compaction have run, and must get the same
 * records, and only whole transactions.
 *
 * Each of the snapshot's two topics has a twin that gets the same records and configs, but is in no snapshot. The twins
 * show that retention and compaction would have removed the records.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { type Admin, Kafka, logLevel, Partitioners } from "kafkajs"
import { type SnapshotRanges } from "#replication/snapshots/snapshot-requests.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { eachLine, run, type Running, start, stop } from "../../peers/child-process.ts"
import { kcatConsume, kcatMetadata } from "../../peers/kcat.ts"
import { javaCommand, javaVersionNewest, javaVersionOldest } from "../../peers/numbered-clients/numbered-clients.ts"
import { type SparkRecord, startSpark } from "../../peers/spark/spark.ts"
import { until } from "../../support/until.ts"
import { EAGER, SHORT_TIMES } from "../compaction/compaction.ts"
import { FAST_GARBAGE_COLLECTION } from "./garbage-collection.ts"
import { build, bundle, type Cluster, freePorts } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { NO_AUTOMATIC_GUESTS, startAgentProcess } from "../../support/agent-process.ts"

const deadlineMs = 120_000
/** Kafka's config resource type for topics. */
const TOPIC_RESOURCE = 2
const TOPICS = ["orders", "orders-twin", "balances", "balances-twin"]
const WRITERS = { "protocol-1": javaVersionOldest, "protocol-2": javaVersionNewest }
const PRODUCERS_PER_WRITER = 4

interface Stage {
  readonly context: Context
  readonly cluster: Cluster
  readonly admin: Admin
  readonly snapshot: (...args: ReadonlyArray<string>) => Promise<string>
}

export const sparkSnapshot: SystemTest = {
  name: "snapshots: Spark reads the same whole transactions twice, through a read-only agent group",
  needs: ["kafka", "kcat", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const stage = await setUp(context)
    const { cluster, admin, snapshot } = stage
    const writers = await startWriters(stage)
    await timeOutOnStalledTransaction(stage)

    context.say(await snapshot("create", "nightly", "--topic", "orders,balances", "--ttl", "1h", "--wait", "20s"))
    const ranges = JSON.parse(await snapshot("show", "nightly", "--json")) as SnapshotRanges
    const options = {
      ...(JSON.parse(await snapshot("show", "nightly", "--spark")) as Record<string, string>),
      "kafka.bootstrap.servers": await startGroup(stage)
    }
    const spark = await startSpark(context.dir)
    context.onEnd(spark.stop)
    const first = await spark.read(options)
    context.say(checkWholeTransactions(first))

    await admin.createPartitions({ topicPartitions: [{ topic: "orders", count: 4 }] })
    for (const topic of ["orders", "orders-twin"]) await configure(stage, topic, { "retention.ms": "1000" })
    for (const topic of ["balances", "balances-twin"]) await configure(stage, topic, EAGER)
    await untilRemoved(cluster, ranges, "-twin")
    await assert.rejects(admin.deleteTopics({ topics: ["orders"] }), { type: "POLICY_VIOLATION" })
    await assert.rejects(admin.deleteTopicRecords({ topic: "orders", partitions: [{ partition: 0, offset: "1" }] }))
    assert.deepEqual(await spark.read(options), first)
    context.say("retention and compaction have removed the twins' records, and Spark has read the same records again")

    await snapshot("delete", "nightly")
    await untilRemoved(cluster, ranges, "")
    await snapshot("create", "brief", "--topic", "orders", "--ttl", "1s", "--wait", "20s")
    await until("the snapshot has expired", deadlineMs, async () => (await snapshot("list")).includes("no snapshots"))
    for (const writer of writers) assert.ok(writer.isRunning(), "a producer got an error")
  }
}

async function setUp(context: Context): Promise<Stage> {
  const cluster = await context.startCluster({
    ...SHORT_TIMES,
    settings: {
      ...SHORT_TIMES.settings,
      ...FAST_GARBAGE_COLLECTION,
      "log.retention.check.interval.ms": "500",
      "worker.threads": "0",
      "merge.delay.ms": "2000"
    }
  })
  await build()
  const snapshot: Stage["snapshot"] = async (...args) => {
    const all = [bundle, "snapshot", ...args, "--bootstrap-server", cluster.bootstrap.toReversed().join(",")]
    return (await run(process.execPath, all, { deadlineMs })).stdout.toString()
  }
  for (const topic of TOPICS) await cluster.createTopic(topic, 3)
  return { context, cluster, admin: await adminOf(cluster.bootstrap[0]!, context), snapshot }
}

/** Starts the writers, and waits until each has committed some transactions. */
async function startWriters({ context, cluster }: Stage): Promise<ReadonlyArray<Running>> {
  const source = join(import.meta.dirname, "../../peers/spark/OverlappingWriters.java")
  const writers: Array<Running> = []
  const warm: Array<string> = []
  for (const [index, [name, version]] of Object.entries(WRITERS).entries()) {
    const { program, args } = await javaCommand(version, source)
    const logFile = join(context.dir, `${name}.log`)
    const onStdout = eachLine((line) => warm.push(line))
    const writer = start(program, [...args, cluster.bootstrap[index]!, name, TOPICS.join()], { logFile, onStdout })
    context.onEnd(async () => await stop(writer))
    writers.push(writer)
  }
  const producerCount = writers.length * PRODUCERS_PER_WRITER
  await until("all producers have finished some rounds", deadlineMs, () => warm.length === producerCount)
  return writers
}

async function timeOutOnStalledTransaction({ cluster, snapshot }: Stage): Promise<void> {
  const kafka = new Kafka({ brokers: [cluster.bootstrap[0]!], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: "stalled", createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: "orders", messages: [{ key: "key-0", value: "aborted stalled" }] })
  await assert.rejects(snapshot("create", "nightly", "--topic", "orders", "--wait", "2s"), /did not end \(.*stalled/)
  await transaction.abort()
  await producer.disconnect()
}

/** Starts a read-only agent group with one agent, and returns its address. It must list no other agent to clients. */
async function startGroup({ context, cluster }: Stage): Promise<string> {
  const port = await freePorts()
  const place = { config: join(cluster.dir, "topology.yaml"), region: PLAYGROUND_REGIONS[2], name: "analytics-1" }
  const flags = {
    ...place,
    port,
    peerPort: port + 1,
    httpPort: port + 2,
    more: ["--group", "analytics", "--read-only", ...NO_AUTOMATIC_GUESTS]
  }
  const agent = startAgentProcess(bundle, flags, { logFile: join(context.dir, "analytics.log") })
  context.onEnd(async () => await stop(agent))
  const address = `127.0.0.1:${port}`
  await until("the group's agent lists only itself", deadlineMs, async () => {
    const { brokers = [] } = (await kcatMetadata(address).catch(() => undefined)) ?? {}
    return brokers.map(({ name }) => name).join() === address
  })
  return address
}

/** Each committed transaction has one record in each of the snapshot's topics. Returns a summary. */
function checkWholeTransactions(records: ReadonlyArray<SparkRecord>): string {
  const ofKind = (kind: string) => records.filter(({ value }) => value.startsWith(kind))
  const transactions = Map.groupBy(ofKind("committed"), ({ value }) => value)
  for (const [name, own] of transactions) {
    assert.deepEqual(
      own.map(({ topic }) => topic),
      ["balances", "orders"],
      name
    )
  }
  assert.deepEqual(ofKind("aborted"), [])
  for (const name of Object.keys(WRITERS)) assert.ok(transactions.has(`committed ${name}-0/6`), name)
  assert.ok(ofKind("plain").length > 0)
  return `Spark has read ${transactions.size} whole transactions and ${ofKind("plain").length} other records`
}

async function configure({ admin }: Stage, name: string, configs: Readonly<Record<string, string>>): Promise<void> {
  const configEntries = Object.entries(configs).map(([key, value]) => ({ name: key, value }))
  await admin.alterConfigs({ validateOnly: false, resources: [{ type: TOPIC_RESOURCE, name, configEntries }] })
}

/** Waits until the first halves of the snapshot's ranges are gone from the topics with this suffix. */
async function untilRemoved(cluster: Cluster, { topics }: SnapshotRanges, suffix: string): Promise<void> {
  for (const { topic, partitions } of topics) {
    for (const { partition, endOffset } of partitions.filter((range) => range.endOffset > 0)) {
      const first = { bootstrap: cluster.bootstrap[0]!, topic: topic + suffix, partition, count: 1, deadlineMs }
      await until(`the old records of ${first.topic}-${partition} are removed`, deadlineMs, async () =>
        (await kcatConsume(first)).every(({ offset }) => offset >= endOffset / 2)
      )
    }
  }
}
