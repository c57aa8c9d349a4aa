/**
 * Topics of all placements are written under load while the home region is lost for a while, and another for good.
 *
 * - `quorum` and inline topics continue and lose nothing. A `local` topic waits for its region, and then resumes whole.
 * - An `async` topic loses exactly the offsets that `meridian region abandon` lists, and no consumer skips them
 *   earlier.
 * - The records of `local` topics contain a marker, which must be in no other region's bucket and not in the database.
 */
import { strict as assert } from "node:assert"
import { readdirSync, readFileSync, renameSync } from "node:fs"
import { join } from "node:path"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { run } from "../../peers/child-process.ts"
import { kcatProduce } from "../../peers/kcat.ts"
import { presentMeridian } from "../../peers/released-meridian.ts"
import { type AbandonResponse } from "#replication/buckets/region-requests.ts"
import { until } from "../../support/until.ts"
import { createTopic, EAGER, SHORT_TIMES } from "../compaction/compaction.ts"
import { bucketDirectory, bundle, type Cluster } from "../harness.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import {
  type Acknowledgement,
  numberedFault,
  NumberedProducer,
  type ProducerKind
} from "../workload/numbered-records.ts"
import { readAll } from "../workload/numbered-streams.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { startTailing } from "../workload/tailing-consumer.ts"

const deadlineMs = 60_000
const partitions = 2
const recordsPerSecond = 40
/** The number of acknowledgements that show that a producer is making progress. */
const enough = 50
const keys = 50
const regions = [...PLAYGROUND_REGIONS.keys()]
/** The region that is lost for good. The producer of the `async` topic writes there. */
export const doomed = 2
/** Requests cause most of the agents' CPU time, so the producers send few. */
const lingerMs = 300

interface StreamPlan {
  readonly topic: string
  readonly configs: Readonly<Record<string, string>>
  readonly kind: ProducerKind
  /** The region whose agents the producer knows at its start. */
  readonly startsIn: number
  /** The region to which the topic is pinned. */
  readonly pinnedTo?: number
}

interface Stream extends StreamPlan {
  /** The digits with which each of the topic's values starts. */
  readonly marker: string
  readonly producer: NumberedProducer
}

const SEGMENTS = { "meridian.inline": "false" }

const localTo = (region: number) => ({ "meridian.placement": `local:${PLAYGROUND_REGIONS[region]}` })

const plans: readonly StreamPlan[] = [
  { topic: "quorum", configs: SEGMENTS, kind: "confluent-kafka", startsIn: 1 },
  { topic: "inline", configs: { "meridian.inline": "true" }, kind: "confluent-kafka", startsIn: 0 },
  {
    topic: "async",
    configs: { ...SEGMENTS, "meridian.placement": "async" },
    kind: "confluent-kafka",
    startsIn: doomed
  },
  // Each producer starts in another region, which must send it to the topic's region.
  ...regions.map((region): StreamPlan => {
    const kind = region === 0 ? "java" : "confluent-kafka"
    return { topic: `local-${region}`, configs: localTo(region), kind, startsIn: (region + 1) % 3, pinnedTo: region }
  })
]

export const placements: SystemTest = {
  name: "placements: the home region is lost for a while, and another for good",
  needs: ["kcat", "kafka", "confluent-kafka", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const settings = {
      ...SHORT_TIMES.settings,
      "merge.delay.ms": "1000",
      "flush.interval.ms": "50",
      "worker.threads": "0"
    }
    const cluster = await context.startCluster({ settings })
    const admin = await adminOf(cluster.bootstrap[0]!, context)
    for (const { topic, configs } of plans) await createTopic(admin, topic, configs, partitions)
    const streams = await Promise.all(plans.map((plan, index) => startStream(context, cluster, plan, index)))
    for (const region of regions) await createTopic(admin, keyedTopicOf(region), { ...EAGER, ...localTo(region) })
    await flowing(streams)

    for (const region of regions) {
      await writeKeys(cluster)
      if (region === 0) await loseForAWhile(cluster, streams, region)
      checkResidency(cluster, streams)
    }
    for (const stream of streams) if (stream.pinnedTo !== undefined) await checkWhole(context, cluster, stream)

    // Lower limits let merging and compaction start within seconds.
    const program = await presentMeridian(SHORT_TIMES.limits!, context.onEnd)
    await cluster.killEverything()
    await cluster.startAgain({ program })
    await untilRewritten(cluster, streams)
    checkResidency(cluster, streams)

    await loseForGood(context, cluster, streams)
  }
}

async function startStream({ dir }: Context, cluster: Cluster, plan: StreamPlan, index: number): Promise<Stream> {
  const { topic, kind, startsIn } = plan
  const marker = `73182736${index}`
  const first = Number(`${marker}000000`)
  const bootstrap = cluster.bootstrap[startsIn]!
  const producer = await NumberedProducer.start({
    kind,
    bootstrap,
    topic,
    partitions,
    first,
    recordsPerSecond,
    lingerMs,
    dir
  })
  return { ...plan, marker, producer }
}

async function flowing(streams: readonly Stream[]): Promise<void> {
  await Promise.all(streams.map(({ producer }) => producer.acknowledgesMore(enough, deadlineMs)))
}

const keyedTopicOf = (region: number): string => `keyed-${region}`
const keyMarkerOf = (region: number): string => `must-stay-in-${PLAYGROUND_REGIONS[region]}`

/** Writes every key of the compacted topics once more. */
async function writeKeys({ bootstrapOfAll: bootstrap }: Cluster): Promise<void> {
  const writes = regions.map(async (region) => {
    const records = Array.from({ length: keys }, (_, index) => ({
      key: Buffer.from(`${keyMarkerOf(region)}-${index}`),
      value: Buffer.from(".")
    }))
    await kcatProduce({ bootstrap, topic: keyedTopicOf(region), records, compression: "none", deadlineMs })
  })
  await Promise.all(writes)
}

async function loseForAWhile(cluster: Cluster, streams: readonly Stream[], region: number): Promise<void> {
  const restore = await cluster.takeRegionDown(region)
  // The async stream is omitted, because a retry waits for the region if only that region has the original batch.
  // `loseForGood` shows that new writes continue.
  const others = streams.filter(({ topic, pinnedTo }) => pinnedTo !== region && topic !== "async")
  const { acknowledged } = streams.find(({ pinnedTo }) => pinnedTo === region)!.producer
  await flowing(others)
  const count = acknowledged.length
  await flowing(others)
  assert.equal(acknowledged.length, count, "a local topic gets acknowledgements while its region is down")
  await restore()
  await flowing(streams)
}

async function untilRewritten(cluster: Cluster, streams: readonly Stream[]): Promise<void> {
  for (const region of regions) {
    await until(`${keyedTopicOf(region)} is compacted`, deadlineMs, async () => {
      return (await readAll(cluster.bootstrapOfAll, keyedTopicOf(region))).length === keys
    })
    const { marker } = streams.find(({ pinnedTo }) => pinnedTo === region)!
    await until(`local-${region} is merged`, deadlineMs, () =>
      filesWith(bucketDirectory(cluster.dir, region), marker).some((file) => isOutputId(file.slice(-32)))
    )
  }
}

/** Checks that pinned records are only in their region. The expected matches prove that markers are searchable. */
function checkResidency({ dir }: Cluster, streams: readonly Stream[]): void {
  const database = Buffer.concat(["metadata.db", "metadata.db-wal"].map((file) => readFileSync(join(dir, file))))
  assert(
    database.includes(streams.find(({ topic }) => topic === "inline")!.marker),
    "no inline record is in the database"
  )
  for (const { pinnedTo, marker: valueMarker } of streams) {
    if (pinnedTo === undefined) continue
    for (const marker of [valueMarker, keyMarkerOf(pinnedTo)]) {
      const holders = regions.filter((region) => filesWith(bucketDirectory(dir, region), marker).length > 0)
      assert.deepEqual(holders, [pinnedTo], `the buckets with the marker ${marker}`)
      assert(!database.includes(marker), `the marker ${marker} is in the database`)
    }
  }
}

function filesWith(directory: string, marker: string): string[] {
  const contains = (file: string): boolean => {
    try {
      return readFileSync(file).includes(marker)
    } catch (error) {
      // An agent has just renamed or deleted the file.
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return false
      throw error
    }
  }
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter(contains)
}

/** Ends the stream's producer, and checks that every record is in the topic once and in order. Returns the records. */
async function checkWhole({ say }: Context, cluster: Cluster, { topic, producer }: Stream): Promise<Numbered[]> {
  const sent = await producer.end()
  assert.equal(producer.acknowledged.length, sent, `${topic}: records have failed, such as ${producer.failed[0]}`)
  const records = await readAll(cluster.bootstrap[0]!, topic)
  assert.equal(numberedFault(producer.acknowledged, records), undefined, topic)
  say(`${topic}: ${sent} acknowledged, none lost or doubled`)
  return records.map(({ partition, offset, value }) => ({ partition, offset, number: Number(value.toString()) }))
}

/** The other buckets are offline while the region writes its last async segments, so those segments have one copy. */
async function loseForGood(context: Context, cluster: Cluster, streams: readonly Stream[]): Promise<void> {
  const [quorum, inline, lossy] = streams as [Stream, Stream, Stream]
  const safe = await checkWhole(context, cluster, lossy)
  const writeMore = async (startsIn: number, index: number): Promise<Numbered[]> => {
    const stream = await startStream(context, cluster, { ...lossy, startsIn }, index)
    await flowing([stream])
    await stream.producer.end()
    return stream.producer.acknowledged
  }
  const others = regions.filter((region) => region !== doomed).map((region) => bucketDirectory(cluster.dir, region))
  for (const bucket of others) renameSync(bucket, `${bucket}.away`)
  const risky = await writeMore(doomed, plans.length)
  await cluster.takeRegionDown(doomed)
  for (const bucket of others) renameSync(`${bucket}.away`, bucket)
  const acknowledged = [...safe, ...risky, ...(await writeMore(0, plans.length + 1))]
  await flowing([quorum, inline])
  for (const stream of [quorum, inline]) await checkWhole(context, cluster, stream)

  const consumer = startTailing(context, cluster.bootstrap[0]!, lossy.topic)
  const refused = await regionCommand(cluster, "evacuate", [1, 2])
  assert.match(refused.stderr, /it has the only known copy of \d+ segments? of async topics/)
  let preview: LostRanges = new Map()
  await until("the region's agents are known to be down", deadlineMs, async () => {
    const { code, stdout } = await regionCommand(cluster, "abandon", [0, 1, 2], "--dry-run", "--json")
    if (code === 0) preview = lostRangesOf(stdout)
    return code === 0
  })
  const ranges = preview.get(lossy.topic) ?? []
  assert(ranges.length > 0, "the async topic has lost nothing")
  const isBeforeLoss = ({ partition, offset }: Place) =>
    !ranges.some((range) => range.partition === partition && offset >= range.firstOffset)
  const readable = acknowledged.filter(isBeforeLoss).length
  await until("the consumer has read up to the lost offsets", deadlineMs, () => consumer.seen.length >= readable)
  assert(consumer.seen.every(isBeforeLoss), "a consumer skips offsets that are not given up")

  const lost = lostRangesOf((await regionCommand(cluster, "abandon", [0], "--accept", "--json")).stdout)
  assert.deepEqual(lost, preview)
  assert.deepEqual([...lost.keys()], [lossy.topic, keyedTopicOf(doomed), `local-${doomed}`])
  const isLost = ({ partition, offset }: Place): boolean =>
    ranges.some((range) => range.partition === partition && range.firstOffset <= offset && offset <= range.lastOffset)
  const kept = acknowledged.filter((record) => !isLost(record))
  await until("the consumer has continued", deadlineMs, () => consumer.seen.length >= kept.length)
  assert.deepEqual(linesOf(consumer.seen.map((record) => ({ ...record, number: Number(record.value) }))), linesOf(kept))
  const lostCount = acknowledged.length - kept.length
  assert.equal(
    lostCount,
    ranges.reduce((sum, { offsetCount }) => sum + offsetCount, 0)
  )
  context.say(`${lossy.topic}: ${lostCount} records lost, exactly as listed, and the other ${kept.length} read`)
}

type Place = Pick<Acknowledgement, "partition" | "offset">
type Numbered = Omit<Acknowledgement, "atMs">

/** The lost ranges by topic. */
export type LostRanges = ReadonlyMap<string, AbandonResponse["losses"][number]["topics"][number]["ranges"]>

export const lostRangesOf = (json: Buffer): LostRanges =>
  new Map(
    (JSON.parse(json.toString()) as AbandonResponse).losses.flatMap(({ topics }) =>
      topics.map(({ name, ranges }) => [name, ranges] as const)
    )
  )

const linesOf = (records: readonly Numbered[]): string[] =>
  records.map(({ partition, offset, number }) => `${partition}/${offset} ${number}`).sort()

export async function regionCommand(
  cluster: Cluster,
  action: string,
  exitCodes: readonly number[],
  ...flags: string[]
) {
  const args = [bundle, "region", action, PLAYGROUND_REGIONS[doomed]!, "--bootstrap-server", cluster.bootstrap[0]!]
  return await run(process.execPath, [...args, ...flags], { deadlineMs, exitCodes })
}
