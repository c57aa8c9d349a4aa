/**
 * A PostgreSQL database is dropped under load, one region's bucket is lost, and the cluster is rebuilt from the other
 * two buckets. It has topics of all placements, a mirror whose offsets differ from the source's after a rollback,
 * enforced ACLs, and a Kafka Streams application with `exactly_once_v2`.
 *
 * - The state that the load does not change is identical afterwards.
 * - A record that was acknowledged before the end of the archive keeps its offset, unless only the lost bucket had it.
 * - The mirror and the application's input continue, and every count of the application is right.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorCommand } from "../../goldens/format-4/agent.ts"
import { configsOf } from "../../integration/cluster-contents.ts"
import { beginTransaction, endTransaction, produce } from "../../integration/requests.ts"
import { streams } from "../../peers/exactly-once/applications.ts"
import { type PostgresServerProcess, sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { startSource } from "../mirror/single-broker.ts"
import { PARTITIONS } from "../exactly-once/output-check.ts"
import { endInput, INPUT, Pipeline, requireNoAgentErrors, startInput, untilProgress } from "../exactly-once/pipeline.ts"
import { bucketDirectory, type ClientCluster, type Cluster, createTopic, killPids } from "../harness.ts"
import { applyMirror, askMirror, untilStatus } from "../mirror/mirror-commands.ts"
import { doomed, type LostRanges, lostRangesOf, regionCommand } from "../regions/placements.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { NumberedProducer } from "../workload/numbered-records.ts"
import { readAll } from "../workload/numbered-streams.ts"
import { startDatabase } from "./database-cluster.ts"
import { metadata } from "./metadata-command.ts"
import {
  addAccessAndSnapshot,
  batchOf,
  configOf,
  ENFORCED_ACLS,
  readVisibleState,
  untilArchived,
  withClient,
  writeDay
} from "./rebuild-steps.ts"

const deadlineMs = 120_000
const recordsPerSecond = 50
const MIRRORED = "orders"
const SEGMENTS = { "meridian.inline": "false" }

/** The topics under load. Their producers start in the region whose bucket is lost. */
const LOADED: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  quorum: SEGMENTS,
  inline: { "meridian.inline": "true" },
  async: { ...SEGMENTS, "meridian.placement": "async" },
  pinned: { "meridian.placement": "local:us-east-1" },
  "pinned-and-lost": { "meridian.placement": "local:eu-west-1" }
}

export const rebuildUnderLoad: SystemTest = {
  name: "rebuild: the database is dropped under load, and a bucket is lost",
  needs: ["postgresql", "kafka", "kcat", "confluent-kafka", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const launch = await streams.install()
    const [server, source] = await Promise.all([startReplicatedDatabase(context), startSource(context)])
    const settings = { ...ENFORCED_ACLS, "flush.interval.ms": "50", "metadata.standby.remote": "true" }
    const cluster = await context.startCluster({ metadata: server.url("meridian"), settings })
    await writeDay(cluster, 1)
    await addAccessAndSnapshot(cluster)
    await mirrorAndRollBack(cluster, source)

    const before = new Pipeline({ ...context, dir: join(context.dir, "before") }, cluster, streams, launch)
    // The input must survive completely, so it is not written inline.
    for (const [topic, configs] of Object.entries({ ...LOADED, [INPUT]: SEGMENTS, [before.output]: {} }))
      await createTopic(cluster.bootstrapOfAll, topic, PARTITIONS, 1, configs)
    const input = await startInput(context, cluster.bootstrapOfAll)
    await before.start()
    await untilProgress(input, [before])
    const startProducer = (bootstrap: string, topic: string): Promise<NumberedProducer> => {
      const load = { partitions: PARTITIONS, first: 0, recordsPerSecond, dir: context.dir }
      return NumberedProducer.start({ kind: "confluent-kafka", bootstrap, topic, ...load })
    }
    const producers = new Map<string, NumberedProducer>()
    for (const topic of Object.keys(LOADED))
      producers.set(topic, await startProducer(cluster.bootstrap[doomed]!, topic))
    const atSource = await startProducer(source.bootstrapOfAll, MIRRORED)
    await untilProgress(input, [before])
    const expected = await readSteadyState(cluster)
    await untilArchived(cluster)
    await untilProgress(input, [before])

    await sql(server.url(), "DROP DATABASE meridian WITH (FORCE)")
    await cluster.killEverything()
    await before.end((running) => running.kill("SIGKILL"))
    await killPids(Array.from(producers.values(), ({ pid }) => pid))
    rmSync(bucketDirectory(cluster.dir, doomed), { recursive: true })
    await sql(server.url(), "CREATE DATABASE meridian")
    const archivedUntilMs = await rebuild(context, cluster)
    mkdirSync(bucketDirectory(cluster.dir, doomed))
    await cluster.startAgain()

    assert.deepEqual(await readSteadyState(cluster), expected)
    const secret = await withClient(cluster, (client) => client.describe("secret"))
    assert.equal(secret.errorCode, errorCodes.TOPIC_AUTHORIZATION_FAILED)
    const lost = await abandonLostRecords(cluster)
    for (const [topic, producer] of producers)
      context.say(await checkRecords(cluster, { topic, producer, archivedUntilMs, lost }))
    await atSource.end()
    await checkMirror(cluster, source)

    // The new process has no local state, and its consumer reads the output from the start.
    const after = new Pipeline(context, cluster, streams, launch)
    await after.start()
    await untilProgress(input, [after])
    context.say(await after.verify(await endInput(input)))
    await untilArchived(cluster)
    requireNoAgentErrors(cluster)
  }
}

/** Agents write inline only if the database has a synchronous standby that counts as remote. */
async function startReplicatedDatabase(context: Context): Promise<PostgresServerProcess> {
  const primary = await startDatabase(context)
  context.onEnd((await startPostgres({ logFile: join(context.dir, "standby.log"), primary })).stop)
  const synchronous = ["ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()"]
  await sql(primary.url(), ...synchronous, "CREATE DATABASE meridian")
  return primary
}

/** The source gets no aborted record, so the offsets of the two clusters differ after the rollback. */
async function mirrorAndRollBack(cluster: Cluster, source: ClientCluster): Promise<void> {
  await source.createTopic(MIRRORED, PARTITIONS)
  await applyMirror(cluster, source.bootstrapOfAll, { topics: { include: [MIRRORED] }, forward: true, reverse: true })
  await untilMirrored(cluster)
  await askMirror(cluster, "promote", "old")
  await withClient(cluster, async (client) => {
    for (const outcome of ["aborted", "committed"] as const) {
      const transaction = await beginTransaction(client, outcome, 2, [MIRRORED])
      await produce(client, MIRRORED, { ...batchOf(outcome), baseSequence: 0 }, transaction)
      await endTransaction(client, transaction, outcome)
    }
  })
  assert.match(await askMirror(cluster, "rollback", "old"), /is a mirror topic again; its offsets differ/)
}

const untilMirrored = (cluster: Cluster): Promise<void> =>
  untilStatus(cluster, "the mirror has no lag", ({ topics, lag }) => topics.length > 0 && lag?.records === 0)

/** Reads everything except the records and offsets that the load changes. */
async function readSteadyState(cluster: Cluster) {
  const loaded = [...Object.keys(LOADED), MIRRORED, INPUT]
  const isOfStreams = (name: string): boolean => name.startsWith(streams.name)
  const { groups, ...state } = await readVisibleState(cluster, (name) => !loaded.includes(name) && !isOfStreams(name))
  return await withClient(cluster, async (client) => {
    const { isPaused, sourceClusterId, promoted, topics } = await mirrorCommand(client, "status")
    const describe = async (topic: string) => {
      const { topicId, partitions } = await client.describe(topic)
      return { topicId, partitions: partitions.length, configs: await configsOf(client, RESOURCE_TYPES.topic, topic) }
    }
    return {
      ...state,
      groups: Object.entries(groups).filter(([name]) => !isOfStreams(name)),
      loaded: await Promise.all(loaded.map(describe)),
      mirror: { isPaused, sourceClusterId, promoted, topics: topics.map(({ topic }) => topic) }
    }
  })
}

/** Returns the time at which the archive ends. */
async function rebuild({ say }: Context, cluster: Cluster): Promise<number> {
  const command = ["rebuild", "--config", configOf(cluster), "--accept"]
  assert.match((await metadata(command, [1])).text, /segments of pinned topics may be missing[^]*--accept-gaps/)
  const { text } = await metadata([...command, "--accept-gaps"])
  say(text)
  return Date.parse(/^the archive ends at .* at about (\S+)$/m.exec(text)![1]!)
}

async function abandonLostRecords(cluster: Cluster): Promise<LostRanges> {
  const lost = await until("the agents have accepted the empty bucket", deadlineMs, async () => {
    const { code, stdout } = await regionCommand(cluster, "abandon", [0, 1, 2], "--accept", "--json")
    return code === 0 && lostRangesOf(stdout)
  })
  assert.deepEqual(
    [...lost.keys()].filter((topic) => topic !== "async"),
    ["pinned-and-lost"]
  )
  return lost
}

interface Written {
  readonly topic: string
  readonly producer: NumberedProducer
  readonly archivedUntilMs: number
  readonly lost: LostRanges
}

/** Returns a summary. */
async function checkRecords(cluster: Cluster, { topic, producer, archivedUntilMs, lost }: Written): Promise<string> {
  const records = await readAll(cluster.bootstrap[0]!, topic)
  const offsets = new Map(records.map(({ value, offset }) => [Number(value.toString()), offset]))
  assert.equal(offsets.size, records.length, `${topic} has a record twice`)
  const { archived = [], later = [] } = Object.groupBy(producer.acknowledged, ({ atMs }) =>
    atMs < archivedUntilMs ? "archived" : "later"
  )
  assert(archived.length > 0, `${topic} has no archived record`)
  for (const { number, partition, offset } of archived) {
    const isLost = lost
      .get(topic)
      ?.some((range) => range.partition === partition && range.firstOffset <= offset && offset <= range.lastOffset)
    assert.equal(offsets.get(number), isLost === true ? undefined : offset, `the offset of ${number} in ${topic}`)
  }
  const missing = later.filter(({ number }) => !offsets.has(number))
  if (topic === "quorum" || topic === "pinned") assert.deepEqual(missing, [], `${topic} lacks newer records`)
  return `${topic}: ${archived.length} archived records, and ${later.length} newer ones, of which ${missing.length} are lost`
}

async function checkMirror(cluster: Cluster, source: ClientCluster): Promise<void> {
  const readValues = async ({ bootstrap }: ClientCluster): Promise<string> =>
    (await readAll(bootstrap[0]!, MIRRORED))
      .toSorted((left, right) => left.partition - right.partition)
      .map(({ value }) => value.toString())
      .join()
  const values = await readValues(source)
  await until("the mirror topic has the source's records", async () => (await readValues(cluster)) === values)
  await askMirror(cluster, "verify", "old")
  await askMirror(cluster, "status", "old", "--check")
}
