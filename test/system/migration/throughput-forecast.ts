/**
 * Compares the forecast of `mirror plan` with what happens to ten real producers after the promotion.
 *
 * The source is Apache Kafka, and the cluster is `playground --realistic`. Each producer has a topic of its own, so the
 * topic's end offsets show its rate. Six producers are forwarded. Four write to the source, and move to the home region
 * at the promotion. Each is far from its limit on one side or the other, if the machine lets it reach its pace.
 */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { setTimeout as pause } from "node:timers/promises"
import { type Admin } from "kafkajs"
import { type ClientList } from "#reports/clients/client-list.ts"
import { type MirrorPlan } from "#replication/mirror/plan/plan-document.ts"
import { type Promotion } from "#replication/mirror/promotion/promotion.ts"
import { type ThroughputForecast, type Verdict } from "#replication/mirror/throughput/forecast-document.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { run, type Running, start, stop } from "../../peers/child-process.ts"
import { PACED_PRODUCERS } from "../../peers/paced-producers/paced-producers.ts"
import { until } from "../../support/until.ts"
import { bundle, freePorts } from "../harness.ts"
import { applyMirror, askMirror, untilStatus } from "../mirror/mirror-commands.ts"
import { adminOf, createTopics } from "../mirror/mirror-source.ts"
import { type Context, type SystemTest } from "../system-test.ts"

interface Producer {
  readonly topic: string
  readonly library: keyof typeof PACED_PRODUCERS
  /** The records per second, or `wait` for a loop that waits for each response. */
  readonly pace: number | "wait"
  readonly settings?: ReadonlyArray<string>
  readonly partitions?: number
  /** The region whose agent forwards the writes. Without it, the producer writes to the source. */
  readonly region?: number
}

const [HOME, WEST, EUROPE] = [0, 1, 2]
const IDEMPOTENT = "enable.idempotence=true"
const SMALL_BATCHES = ["batch.size=16384", "linger.ms=20"]

const PRODUCERS: ReadonlyArray<Producer> = [
  { topic: "java-default", library: "java", pace: 300, region: EUROPE },
  { topic: "java-tuned", library: "java", pace: 300, region: EUROPE, settings: ["batch.size=1000000", "linger.ms=50"] },
  { topic: "java-quiet", library: "java", pace: 15, region: WEST, partitions: 3 },
  { topic: "librdkafka-busy", library: "librdkafka", pace: 150, region: HOME, partitions: 3, settings: [IDEMPOTENT] },
  { topic: "librdkafka-waiting", library: "librdkafka", pace: "wait", region: HOME, settings: ["linger.ms=0"] },
  { topic: "aiokafka-default", library: "aiokafka", pace: 100, region: WEST },
  { topic: "direct-java", library: "java", pace: 600 },
  { topic: "direct-small-batches", library: "librdkafka", pace: 700, settings: [IDEMPOTENT, ...SMALL_BATCHES] },
  { topic: "direct-librdkafka", library: "librdkafka", pace: 100, settings: [IDEMPOTENT] },
  { topic: "direct-quiet", library: "librdkafka", pace: 1, settings: [IDEMPOTENT] }
]

/** Large records fill batches with little CPU time. */
const RECORD_BYTES = 4_000
const MEASURED_MS = 15_000
/** After the promotion, the producers first fill their windows. */
const SETTLING_MS = 5_000
/** A producer has fallen behind if it keeps less than this share of its rate. */
const KEPT_SHARE = 0.7
const STEP_DEADLINE_MS = 120_000

export const throughputForecast: SystemTest = {
  name: "throughput forecast: of ten producers, mirror plan names those that fall behind after the promotion",
  needs: ["meridian", "kafka", "pip", "newest-confluent-kafka"],
  deadlineMs: 600_000,
  run: async (context) => {
    const { dir, say, onEnd } = context
    const kafka = await startKafka({ dir: join(dir, "kafka"), port: await freePorts(), nodes: 1, heapMiB: 384 })
    onEnd(kafka.stop)
    const source = kafka.bootstrap[0]!
    const sourceAdmin = await adminOf(source, context)
    await createTopics(
      sourceAdmin,
      PRODUCERS.map(({ topic, partitions = 1 }) => ({ topic, numPartitions: partitions }))
    )
    const cluster = await context.startCluster({ flags: ["--realistic"] })
    await applyMirror(cluster, source, { forward: true })
    await untilStatus(cluster, "all topics are mirrored", ({ topics }) => topics.length === PRODUCERS.length)

    const direct = PRODUCERS.filter(({ region }) => region === undefined)
    const atSource = await startAll(context, direct, () => source)
    const forwarded = PRODUCERS.filter(({ region }) => region !== undefined)
    await startAll(context, forwarded, ({ region }) => cluster.bootstrap[region!]!)
    const before = await measureRates(sourceAdmin)
    const { throughput } = JSON.parse(await askMirror(cluster, "plan", "old", "--json")) as MirrorPlan
    for (const line of (await askMirror(cluster, "plan", "old"))
      .match(/^throughput[^]*?(?=^next steps)/m)![0]
      .split("\n"))
      say(line)

    await Promise.all(atSource.map(stop))
    const dryRun = JSON.parse(await askMirror(cluster, "promote", "old", "--dry-run", "--json")) as Promotion
    await askMirror(cluster, "promote", "old")
    await startAll(context, direct, () => cluster.bootstrap[HOME]!)
    const after = await measureRates(await adminOf(cluster.bootstrap[HOME]!, context))
    const listed = await run(
      process.execPath,
      [bundle, "clients", "--json", "--bootstrap-server", cluster.bootstrapOfAll],
      {
        deadlineMs: STEP_DEADLINE_MS
      }
    )

    const topics = PRODUCERS.map(({ topic }) => topic)
    const behind = topics.filter((topic) => after.get(topic)! < KEPT_SHARE * before.get(topic)!).toSorted()
    for (const topic of topics) {
      const verdict = throughput!.producers.shown.find((each) => each.topics.includes(topic))?.verdict
      say(
        `${topic}: ${verdict}; ${before.get(topic)!.toFixed(1)} records/s before, ${after.get(topic)!.toFixed(1)} after`
      )
    }
    for (const { topic, pace } of PRODUCERS) {
      if (pace !== "wait" && before.get(topic)! < KEPT_SHARE * pace)
        say(`the machine is overloaded: ${topic} did not reach its ${pace} records/s before the promotion`)
    }
    assert.deepEqual([throughput!.producers.total, throughput!.gaps], [PRODUCERS.length, []])
    assert.deepEqual(topicsWith("falls-behind", throughput!), behind, "the plan names exactly those that fall behind")
    assert.equal(behind.length, 5, "half of the producers fall behind")
    assert(throughput!.verdicts["keeps-up"] >= 3, "the plan decides for most of the others")
    const isForwarded = (topic: string): boolean => forwarded.some((each) => each.topic === topic)
    assert.deepEqual(topicsWith("falls-behind", dryRun.throughput!).filter(isForwarded), behind.filter(isForwarded))
    const { applications } = JSON.parse(listed.stdout.toString()) as ClientList
    for (const { clientId, library, topics: own, limit } of applications.shown)
      say(`${clientId} (${library}, ${own.shown.join()}): ${limit?.why ?? "no limit"}`)
    const limited = applications.shown.flatMap((each) => (each.limit === null ? [] : each.topics.shown))
    assert.deepEqual(
      behind.filter((topic) => !limited.includes(topic)),
      [],
      "meridian clients reports their limits"
    )
  }
}

const topicsWith = (verdict: Verdict, { producers }: ThroughputForecast): ReadonlyArray<string> =>
  producers.shown.flatMap((each) => (each.verdict === verdict ? each.topics : [])).toSorted()

/** aiokafka keeps its default client id, because only that identifies the library. */
async function startAll(
  { dir, onEnd }: Context,
  producers: ReadonlyArray<Producer>,
  bootstrapOf: (producer: Producer) => string
): Promise<ReadonlyArray<Running>> {
  const started: Array<Running> = []
  for (const producer of producers) {
    const { topic, library, pace, settings = [] } = producer
    const { program, args, env } = await PACED_PRODUCERS[library]()
    const recordBytes = pace === "wait" ? 100 : RECORD_BYTES
    const own = [bootstrapOf(producer), topic, String(pace), String(recordBytes), ...settings]
    const running = start(program, [...args, ...own, ...(library === "aiokafka" ? [] : [`client.id=${topic}`])], {
      env: { ...(process.env as Record<string, string>), ...env },
      logFile: join(dir, `${topic}-${performance.now().toFixed()}.log`)
    })
    onEnd(async () => await stop(running))
    started.push(running)
  }
  return started
}

/** Waits until every topic grows, and then returns the records per second of each. */
async function measureRates(admin: Admin): Promise<ReadonlyMap<string, number>> {
  const readEnds = async () =>
    await Promise.all(
      PRODUCERS.map(async ({ topic }) => {
        const partitions = await admin.fetchTopicOffsets(topic)
        return { topic, end: partitions.reduce((sum, { high }) => sum + Number(high), 0), atMs: performance.now() }
      })
    )
  const idle = await readEnds()
  await until("every producer writes", STEP_DEADLINE_MS, async () =>
    (await readEnds()).every(({ end }, index) => end > idle[index]!.end)
  )
  await pause(SETTLING_MS)
  const first = await readEnds()
  await pause(MEASURED_MS)
  return new Map(
    (await readEnds()).map(({ topic, end, atMs }, index) => [
      topic,
      (1_000 * (end - first[index]!.end)) / (atMs - first[index]!.atMs)
    ])
  )
}
