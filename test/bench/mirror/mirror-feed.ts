/**
 * Compares the reverse feed with MirrorMaker 2. Both copy the same records from one Meridian playground to one Kafka
 * broker, one after the other, and mirror.ts measures them as it does for the other direction.
 *
 * The records are written while the mirror is paused, so each tool starts with the whole backlog.
 */
import { join } from "node:path"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { startKafka } from "../../peers/apache-kafka/kafka.ts"
import { installMirrorMaker, startMirrorMaker } from "../../peers/apache-kafka/mirror-maker.ts"
import { stop } from "../../peers/child-process.ts"
import { type Cluster, freePorts, startPlayground } from "../../system/harness.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "../../system/mirror/mirror-commands.ts"
import { until } from "../../support/until.ts"
import { type Benchmark, type Figures, median, printTable, quantile, rounded } from "../benchmark.ts"
import { copied, type Copy, countOf, createTopics, followed, measure, writeRecords } from "./mirror.ts"

interface Setup {
  readonly dir: string
  readonly meridian: Cluster
  readonly kafka: { readonly port: number; readonly pids: ReadonlyArray<number> }
  readonly records: number
  readonly quick: boolean
}

export const mirrorFeed: Benchmark = {
  name: "mirror-feed",
  needsKafka: true,
  run: async ({ dir, quick }) => {
    await installMirrorMaker()
    const port = await freePorts()
    const broker = await startKafka({ dir: join(dir, "kafka"), port, heapMiB: 1_024, compiled: "fast" })
    let meridian: Cluster | undefined
    try {
      meridian = await startPlayground(join(dir, "playground"), { settings: SOON_READY })
      const setup = { dir, meridian, kafka: { port, pids: broker.pids }, records: quick ? 100_000 : 300_000, quick }
      await promoteAndFill(setup)
      const feed = await measureFeed(setup)
      await emptyKafka(setup)
      return report(feed, await measureMirrorMaker(setup))
    } finally {
      await meridian?.stop()
      await broker.stop()
    }
  }
}

const portOf = ({ bootstrap }: Cluster): number => Number(bootstrap[0]!.split(":")[1])

const agentPidsOf = (cluster: Cluster): ReadonlyArray<number> =>
  cluster.bootstrap.flatMap((_, region) => cluster.pidsOf(region))

async function promoteAndFill({ meridian, kafka, records }: Setup): Promise<void> {
  await createTopics(`127.0.0.1:${kafka.port}`)
  await applyMirror(meridian, `127.0.0.1:${kafka.port}`, { reverse: true })
  await untilStatus(meridian, "both topics are mirrored", ({ topics }) => topics.length === 2)
  await askMirror(meridian, "promote", "old", "--allow-active-clients")
  await askMirror(meridian, "pause", "old")
  await writeRecords(meridian.bootstrap[0]!, records)
}

const measureFeed = (setup: Setup): Promise<Copy> => {
  const { meridian, kafka } = setup
  const begin = async () => void (await askMirror(meridian, "resume", "old"))
  return measure(
    { port: kafka.port, pids: agentPidsOf(meridian), targetPids: kafka.pids, begin },
    portOf(meridian),
    setup
  )
}

async function emptyKafka({ meridian, kafka }: Setup): Promise<void> {
  await askMirror(meridian, "status", "old", "--check")
  await askMirror(meridian, "delete", "old")
  const client = await KafkaClient.connect(kafka.port)
  try {
    await client.request(DeleteTopics, 5, { topicNames: [copied, followed], timeoutMs: 30_000 })
    await until("the topics are deleted", 30_000, async () => (await countOf(client, copied, 1)) === 0)
  } finally {
    client.close()
  }
}

/** The agents serve MirrorMaker's fetches, so their CPU time counts as that of the clusters. */
async function measureMirrorMaker(setup: Setup): Promise<Copy> {
  const { dir, meridian, kafka } = setup
  const [source, target] = [meridian.bootstrap[0]!, `127.0.0.1:${kafka.port}`]
  const maker = await startMirrorMaker({ dir, source, target, topics: [copied, followed] })
  const targetPids = [...kafka.pids, ...agentPidsOf(meridian)]
  try {
    return await measure(
      { port: kafka.port, pids: [maker.pid], targetPids, begin: async () => {} },
      portOf(meridian),
      setup
    )
  } finally {
    await stop(maker)
  }
}

function report(feed: Copy, mirrorMaker: Copy): Figures {
  const figuresOf = ({ recordsPerSecond, copierMicros, allMicros, lagMs }: Copy) => ({
    recordsPerSecond: Math.round(recordsPerSecond),
    copierMicros: rounded(copierMicros, 1),
    allMicros: rounded(allMicros, 1),
    lagP50Ms: rounded(median(lagMs), 1),
    lagP99Ms: rounded(quantile(lagMs, 0.99), 1)
  })
  const ratio = rounded(feed.recordsPerSecond / mirrorMaker.recordsPerSecond, 2)
  printTable([
    ["1 KiB records", "records/s", "µs a record", "with both clusters", "lag p50 ms", "lag p99 ms"],
    ["the reverse feed", ...Object.values(figuresOf(feed)).map(String)],
    ["MirrorMaker 2", ...Object.values(figuresOf(mirrorMaker)).map(String)],
    ["ratio (target: 3)", String(ratio), "", "", "", ""]
  ])
  return { feed: figuresOf(feed), mirrorMaker: figuresOf(mirrorMaker), ratio }
}
