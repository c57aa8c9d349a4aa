/**
 * Writes Debian's package list to clusters on real object stores, while one store is killed and restarted.
 *
 * The list is written five times, each with another codec: before the kill, across it, while the store is down,
 * across its restart, and afterwards. Numbered producers and a consumer run throughout. All records are read back
 * through the killed store's region, and must equal the input. The cluster must then repair itself: reading the buckets
 * must show a valid copy of every committed segment in every bucket.
 *
 * The S3 test also covers a wrong secret, and an outage of two of the three stores.
 */
import { strict as assert } from "node:assert"
import { performance } from "node:perf_hooks"
import { delay, run, stop } from "../../peers/child-process.ts"
import { kcatConsume, kcatProduce, type KcatCompression } from "../../peers/kcat.ts"
import { difference } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { requireQuiet } from "../agent-log.ts"
import { countCopies } from "./count-copies.ts"
import { startBulk } from "../database/database-outage.ts"
import { bundle } from "../harness.ts"
import { flowing, decide, startStreams, type Stream } from "../workload/numbered-streams.ts"
import { packageRecords } from "../workload/package-records.ts"
import { startStoreCluster, type StoreCluster, type StorePlace } from "./store-cluster.ts"
import { startAzure, startExpress, startGcs, startS3, type StoreServer } from "./store-servers.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { type TailingConsumer, startTailing } from "../workload/tailing-consumer.ts"

const partitions = 12
const stepDeadlineMs = 120_000
const healDeadlineMs = 120_000
const awayDeadlineMs = 30_000
const scrubDeadlineMs = 300_000
/** How many records of a package list are acknowledged before a store is killed or restarted. */
const recordsBefore = 10_000
/** How many records wait for that event, so that the same producer writes before and after it. */
const recordsAfter = 1_000
const recordsPerSecond = 500
const enough = 1_000
/** The first two agents each get a numbered producer. The third gets the package lists. */
const plans = [
  { kind: "java", region: 0 },
  { kind: "confluent-kafka", region: 1 }
] as const
const bothAwayMs = 20_000
const onTheWayMs = 500
const recoveryMsMax = 20_000
const growthMiBMax = 96

const needs = ["kcat", "kafka", "confluent-kafka", "package-list", "meridian"] as const

interface Run {
  readonly context: Context
  readonly cluster: StoreCluster
  readonly places: readonly StorePlace[]
  readonly streams: readonly Stream[]
  readonly tailing: TailingConsumer
}

export const onS3: SystemTest = {
  name: "real stores: three S3 servers",
  needs: [...needs, "s3proxy"],
  deadlineMs: 600_000,
  run: async (context) => {
    const servers = await Promise.all(["east", "west", "ireland"].map((name) => startS3(context, name)))
    const [east, west, ireland] = servers
    assert(east !== undefined && west !== undefined && ireland !== undefined)
    const test = await begin(context, [
      { name: "east", region: "us-east-1", server: east },
      { name: "west", region: "us-west-2", server: west },
      { name: "ireland", region: "eu-west-1", server: ireland }
    ])
    await throughOutage(test, west, 1)
    await wrongSecret(test, ireland, "ireland")
    await twoAway(test, [east, west])
    await decideAll(test)
  }
}

export const onThreeClouds: SystemTest = {
  name: "real stores: S3, Google and Azure as one quorum",
  needs: [...needs, "s3proxy", "fake-gcs-server", "azurite"],
  deadlineMs: 1_200_000,
  run: async (context) => {
    const [s3, gcs, azure] = await Promise.all([
      startS3(context, "aws"),
      startGcs(context, "google"),
      startAzure(context, "microsoft")
    ])
    const test = await begin(context, [
      { name: "aws", region: "us-east-1", server: s3 },
      { name: "google", region: "us-west-2", server: gcs },
      { name: "microsoft", region: "eu-west-1", server: azure }
    ])
    await throughOutage(test, gcs, 1)
    await decideAll(test)
  }
}

export const onExpress: SystemTest = {
  name: "real stores: S3 Express, two of three zones",
  needs,
  deadlineMs: 600_000,
  run: async (context) => {
    const region = "us-east-1"
    const zones = ["use1-az4", "use1-az5", "use1-az6"]
    const servers = await Promise.all(zones.map((zone) => startExpress(context, zone, region)))
    const places = zones.map((zone, index) => ({ name: zone, region, zone, server: servers[index]! }))
    const test = await begin(context, places, { "flush.interval.ms": 50 })
    await throughOutage(test, servers[1]!, 1)
    await decideAll(test)
  }
}

async function begin(
  context: Context,
  places: readonly StorePlace[],
  settings: Readonly<Record<string, number>> = {}
): Promise<Run> {
  // Merging is off. In a slow run, scrub would count merged segments, but countCopies counts only producers' segments.
  const cluster = await startStoreCluster(context, places, {
    ...settings,
    "merge.delay.ms": 0,
    "inline.bytes.per.second": 0
  })
  const streams = await startStreams(context, cluster, { plans, recordsPerSecond, enough })
  const tailing = startTailing(context, cluster.bootstrap[2] ?? "", streams[0]?.topic ?? "")
  return { context, cluster, places, streams, tailing }
}

/** `victim` is the index of `server` in `places`. */
async function throughOutage(test: Run, server: StoreServer, victim: number): Promise<void> {
  const { context, cluster, places, streams } = test
  const name = places[victim]?.name ?? ""
  const logged = cluster.logFromNow()
  await send(test, "none")
  await send(test, "gzip", () => server.kill())
  const killedAtMs = performance.now()
  await flowing(streams, enough)
  await send(test, "snappy")
  await readBack(test, "none", victim)
  await untilHealthy(test, name, 0)
  const missing = cluster.missingCopies()
  assert(missing > 0, "nothing is missing, so nothing was away")
  await send(test, "lz4", () => server.startAgain())
  const returnedAtMs = performance.now()
  await send(test, "zstd")
  await flowing(streams, enough)
  await untilHealed(test, name)
  const away = seconds(returnedAtMs - killedAtMs)
  const healed = seconds(performance.now() - returnedAtMs)
  context.say(
    `${name} was killed and away for ${away}; ${missing} copies or more missed, healed ${healed} after its return`
  )
  await Promise.all((["gzip", "snappy", "lz4", "zstd"] as const).map((each) => readBack(test, each, victim)))
  context.say(`${requireQuiet(logged())} warnings in the agents' logs`)
}

/** Writes the whole package list through the third agent. `meanwhile` runs once part of it is acknowledged. */
async function send(
  { cluster, context }: Run,
  compression: KcatCompression,
  meanwhile?: () => Promise<void>
): Promise<void> {
  const topic = topicOf(compression)
  await cluster.createTopic(topic, partitions)
  const [bootstrap = "", agent] = [cluster.bootstrap[2], cluster.agents[2]]
  const acknowledged = async (): Promise<number> => (await agent?.metrics())?.sum("meridian_produce_records_total") ?? 0
  const before = await acknowledged()
  const startedAtMs = performance.now()
  const records = packageRecords()
  const isUnderWay = async (): Promise<boolean> => (await acknowledged()) >= before + recordsBefore
  const event =
    meanwhile && until("some of the package list is acknowledged", stepDeadlineMs, isUnderWay).then(meanwhile)
  await kcatProduce({
    bootstrap,
    topic,
    records: records.slice(0, -recordsAfter),
    laterRecords: Promise.resolve(event).then(() => records.slice(-recordsAfter)),
    compression,
    deadlineMs: stepDeadlineMs
  })
  context.say(`${compression}: ${records.length} records in ${seconds(performance.now() - startedAtMs)}`)
}

async function readBack({ cluster }: Run, compression: KcatCompression, region: number): Promise<void> {
  const bootstrap = cluster.bootstrap[region] ?? ""
  const read = await kcatConsume({ bootstrap, topic: topicOf(compression), deadlineMs: stepDeadlineMs })
  assert.equal(difference(packageRecords(), read), undefined, `${compression}, read through agent ${region + 1}`)
}

const topicOf = (compression: KcatCompression): string => `packages-${compression}`

/** Waits until exactly this many agents treat the bucket as a healthy member of the quorum. */
async function untilHealthy({ cluster }: Run, bucket: string, agents: number): Promise<void> {
  await until(`${agents} agents count ${bucket} for quorums`, awayDeadlineMs, async () => {
    const all = await Promise.all(cluster.agents.map((agent) => agent.metrics()))
    const healthy = all.map((metrics) => metrics?.sum("meridian_bucket_healthy", `bucket="${bucket}"`) ?? Number.NaN)
    return healthy.reduce((sum, each) => sum + each, 0) === agents
  })
}

/** Waits until the bucket is healthy again and no copy is missing. */
async function untilHealed(test: Run, bucket: string): Promise<void> {
  const { cluster } = test
  await untilHealthy(test, bucket, cluster.agents.length)
  await until("every missing copy is made", healDeadlineMs, async () => {
    const all = await Promise.all(cluster.agents.map((agent) => agent.metrics()))
    const waiting = all.map((metrics) => metrics?.sum("meridian_missing_copies_waiting") ?? Number.NaN)
    return waiting.every((rows) => rows === 0) && cluster.missingCopies() === 0
  })
}

/** Restarts the store so that it expects a different secret, and then again with the agents' secret. */
async function wrongSecret(test: Run, server: Awaited<ReturnType<typeof startS3>>, bucket: string): Promise<void> {
  const { context, cluster, streams } = test
  const logged = cluster.logFromNow()
  await server.kill()
  await server.startWithSecret("another-secret")
  await untilHealthy(test, bucket, 0)
  await flowing(streams, enough)
  const left = logged()
    .split("\n")
    .filter((line) => line.includes("bucket.suspended") && line.includes(`bucket=${bucket}`))
  assert.equal(left.length, cluster.agents.length, `each agent logs once that ${bucket} is suspended`)
  const named = new RegExp(`^bucket ${bucket} does not accept writes: (put|head|get) `)
  let told = ""
  for (const agent of cluster.agents) {
    await until(`${agent.name} says what is wrong with ${bucket}`, healDeadlineMs, async () => {
      const { status, text } = await agent.http("/ready")
      assert.equal(status, 200, "two of three are enough")
      told = (JSON.parse(text) as { degraded?: string[] }).degraded?.find((line) => named.test(line)) ?? ""
      return /SignatureDoesNotMatch.*AWS_SECRET_ACCESS_KEY/.test(told)
    })
  }
  const check = await run(process.execPath, [bundle, "buckets", "check", "--config", cluster.config], {
    env: cluster.env,
    deadlineMs: stepDeadlineMs,
    exitCodes: [1]
  })
  const [line] = check.stdout
    .toString()
    .split("\n")
    .filter((text) => /AWS_SECRET_ACCESS_KEY/.test(text))
  assert(line !== undefined, `meridian buckets check names the fix:\n${check.stdout.toString()}`)
  context.say(`wrong secret, /ready: ${told}`)
  context.say(`meridian buckets check: ${line.trim()}`)
  await server.kill()
  await server.startAgain()
  await untilHealed(test, bucket)
}

/** Kills two of the three stores and restarts them later, under more load than an agent could buffer. */
async function twoAway(test: Run, servers: readonly StoreServer[]): Promise<void> {
  const { context, cluster, streams, places } = test
  const bulk = await startBulk(context, cluster)
  const before = cluster.agents.map(({ rssMiB }) => rssMiB())
  await Promise.all(servers.map((server) => server.kill()))
  const killedAtMs = Date.now()
  let during = before
  while (Date.now() < killedAtMs + bothAwayMs) {
    await delay(500)
    const now = cluster.agents.map(({ rssMiB }) => rssMiB())
    during = during.map((most, index) => Math.max(most, now[index] ?? 0))
  }
  const startedAtMs = Date.now()
  await Promise.all(servers.map((server) => server.startAgain()))
  const answerAtMs = Date.now()
  await flowing(streams, enough)
  for (const { topic, producer } of streams) {
    const early = producer.acknowledged.filter((ack) => ack.atMs > killedAtMs + onTheWayMs && ack.atMs < startedAtMs)
    assert.deepEqual(early, [], `${topic}: acknowledged with one store of three`)
  }
  const back = streams.map(({ producer }) => {
    return (producer.acknowledged.find(({ atMs }) => atMs >= startedAtMs)?.atMs ?? Number.NaN) - answerAtMs
  })
  context.say(
    `two of three away for ${seconds(bothAwayMs)}: nothing acknowledged, first acknowledgements ` +
      `${back.map(seconds).join(", ")} after both answered again; ` +
      `memory of agents ${before.join(", ")} MiB before, at most ${during.join(", ")} MiB`
  )
  assert(Math.max(...back) <= recoveryMsMax, "it took long until acknowledgements went on")
  for (const [index, { name }] of cluster.agents.entries()) {
    const grown = (during[index] ?? 0) - (before[index] ?? 0)
    assert(grown <= growthMiBMax, `${name} has grown by ${grown} MiB`)
  }
  await stop(bulk)
  for (const { name } of places) await untilHealed(test, name)
}

/** Verifies the records, and then the copies in each bucket. */
async function decideAll(test: Run): Promise<void> {
  const { context, cluster, streams, tailing, places } = test
  await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
  const acknowledged = streams[0]?.producer.acknowledged ?? []
  context.say(`consumer: ${await tailing.sawAll(acknowledged)} records as they came, none lost or doubled`)
  for (const { name } of places) await untilHealed(test, name)
  const { segments, buckets } = await countCopies(cluster)
  for (const { bucket, copies, missing, orphans, damaged, bytes } of buckets) {
    const size = `${(bytes / 1024 / 1024).toFixed(0)} MiB`
    context.say(`${bucket}: ${copies} of ${segments} segments with committed records, ${size}, ${orphans} others`)
    assert.deepEqual(damaged, [], `${bucket} holds damaged copies`)
    assert.equal(missing, 0, `${missing} of ${segments} segments have no copy in ${bucket}`)
  }
  assert(segments > 0)
  const args = [bundle, "scrub", "--config", cluster.config, "--deep"]
  const scrub = await run(process.execPath, args, { env: cluster.env, deadlineMs: scrubDeadlineMs })
  const told = scrub.stdout.toString()
  const whole = `${segments} of ${segments} segments have ${places.length} copies`
  assert(told.includes(whole), `meridian scrub should say that ${whole}:\n${told}`)
  context.say(`meridian scrub --deep: ${whole}`)
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}
