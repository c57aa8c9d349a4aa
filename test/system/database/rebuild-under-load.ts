/**
 * A PostgreSQL database is dropped under load, and the cluster is rebuilt while its clients keep running (rebuild-load.ts).
 * The cluster also has a mirror topic whose offsets differ from the source's, a promoted topic with a reverse feed, enforced
 * ACLs, and a Kafka Streams application with `exactly_once_v2`.
 *
 *     lost with the database     verdict       what the log must have
 *     nothing                    complete      everything, at the same offsets. No client gets an error
 *     the sequencer's region     incomplete    everything that another region has acknowledged or served
 *     all agents                 incomplete    everything from before the verdict's time
 *
 * In every case:
 * - Any other acknowledged record of a segment is restored or refused, unless only the lost bucket had it.
 * - No record is duplicated or reordered, no transaction is torn, and no consumer or share group skips a record.
 * - No idempotent producer fails, the mirror continues, and every count of the Streams application is right.
 * - The state that the load does not change is identical.
 */
import { strict as assert } from "node:assert"
import { globSync, mkdirSync, readFileSync, renameSync, rmSync, statSync } from "node:fs"
import { basename, join } from "node:path"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { PLAYGROUND_REGIONS } from "../../../bin/commands/playground/plan.ts"
import { mirrorCommand } from "../../goldens/format-4/agent.ts"
import { configsOf } from "../../integration/cluster-contents.ts"
import { beginTransaction, endTransaction, produce } from "../../integration/requests.ts"
import { run } from "../../peers/child-process.ts"
import { streams } from "../../peers/exactly-once/applications.ts"
import { type PostgresServerProcess, sql, startPostgres } from "../../peers/postgres/postgres.ts"
import { until } from "../../support/until.ts"
import { PARTITIONS } from "../exactly-once/output-check.ts"
import { endInput, INPUT, Pipeline, requireNoAgentErrors, startInput, untilProgress } from "../exactly-once/pipeline.ts"
import { bucketDirectory, bundle, type ClientCluster, type Cluster, createTopic } from "../harness.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "../mirror/mirror-commands.ts"
import { startSource } from "../mirror/single-broker.ts"
import { waitAtMost } from "../outages/workload.ts"
import { type LostRanges, lostRangesOf } from "../regions/placements.ts"
import { fetchShareLag } from "../shares/group-admin.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { numberedFault } from "../workload/numbered-records.ts"
import { readAll } from "../workload/numbered-streams.ts"
import { sequencerAmong, startDatabase } from "./database-cluster.ts"
import { metadata } from "./metadata-command.ts"
import {
  checkOrder,
  checkReads,
  checkTransactions,
  type Fate,
  FATES,
  findFates,
  type RebuiltTopic
} from "./rebuild-checks.ts"
import {
  CONSUMED,
  type Load,
  LOADED,
  PROMOTED,
  SEGMENTS,
  startLoad,
  startProducer,
  type Stream,
  untilFlowing
} from "./rebuild-load.ts"
import {
  addAccessAndSnapshot,
  batchOf,
  configOf,
  ENFORCED_ACLS,
  readVisibleState,
  removeGaps,
  skippedOffsetsOf,
  untilArchived,
  withClient,
  writeDay
} from "./rebuild-steps.ts"

const deadlineMs = 120_000
const MIRRORED = "orders"
/** The sequencer's region. */
const HOME = 0
/** The database is lost when a record was acknowledged this long after the last log object of the archive. */
const ARCHIVE_LAG_MS = 600
/** About two seconds of one producer. */
const UNARCHIVED_RECORDS = 60
/** Agents may log this error until the region is abandoned. */
const LOST_PINNED_SEGMENT = / eventName=repair\.segment_lost .* key="segments\/local=/

type Loss = "alone" | "with the sequencer's region" | "with all agents"

interface Rebuilt {
  readonly loss: Loss
  /** Records that were acknowledged between the verdict's time and the start of the new agents may have been in lost rows. */
  readonly mayBeLost: (region: number, atMs: number) => boolean
  readonly topics: ReadonlyMap<string, RebuiltTopic>
}

const testOf = (loss: Loss): SystemTest => ({
  name: `rebuild: the database is dropped under load, ${loss}`,
  needs: ["postgresql", "kafka", "kcat", "confluent-kafka", "newest-confluent-kafka", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const launch = await streams.install()
    const settings = { ...ENFORCED_ACLS, ...SOON_READY, "flush.interval.ms": "50", "metadata.standby.remote": "true" }
    const prepare = async () => {
      const server = await startReplicatedDatabase(context)
      const cluster = await context.startCluster({ metadata: server.url("meridian"), settings, restart: "never" })
      await writeDay(cluster, 1)
      await addAccessAndSnapshot(cluster)
      return { server, cluster }
    }
    const [{ server, cluster }, source] = await Promise.all([prepare(), startSource(context)])
    await mirrorAndPromote(cluster, source)

    let pipeline = new Pipeline({ ...context, dir: join(context.dir, "before") }, cluster, streams, launch)
    // The input must survive completely, so it is not written inline.
    await createTopic(cluster.bootstrapOfAll, INPUT, PARTITIONS, 1, SEGMENTS)
    await cluster.createTopic(pipeline.output, PARTITIONS)
    const input = await startInput(context, cluster.bootstrapOfAll)
    await pipeline.start()
    const load = await startLoad(context, cluster, loss !== "alone")
    const atSource = await startProducer(context, source.bootstrapOfAll, { topic: MIRRORED, kind: "confluent-kafka" })
    await Promise.all([untilFlowing(load), untilProgress(input, [pipeline])])
    const expected = await readSteadyState(cluster)

    await loseDatabase({ server, cluster, load }, loss)
    const { incompleteAfterMs, skipped } = await rebuild(context, cluster, loss)
    const restartedAtMs = Date.now()
    if (loss !== "alone") await pipeline.end((running) => running.kill("SIGKILL"))
    if (loss === "with the sequencer's region") mkdirSync(bucketDirectory(cluster.dir, HOME))
    await cluster.startAgain()
    if (loss !== "alone") {
      // The report asks for both. The new process has no local state, and its consumer reads the output from the start.
      await askMirror(cluster, "confirm-owner", "old", "--topic", PROMOTED, "--owner", "meridian")
      pipeline = new Pipeline(context, cluster, streams, launch)
      await pipeline.start()
    }
    const abandoned: LostRanges = loss === "with the sequencer's region" ? await abandonHome(cluster) : new Map()
    await Promise.all([untilFlowing(load), untilProgress(input, [pipeline])])

    const [inputCount] = await Promise.all([
      endInput(input),
      atSource.end(),
      ...load.streams.map(({ producer }) => producer.end()),
      ...load.applications.map((application) => application.stopWriting())
    ])
    const hasSurvived = (region: number): boolean => loss !== "with all agents" && (loss === "alone" || region !== HOME)
    const rebuilt: Rebuilt = {
      loss,
      mayBeLost: (region, atMs) => !hasSurvived(region) && incompleteAfterMs <= atMs && atMs < restartedAtMs,
      topics: await readTopics(cluster, abandoned)
    }
    checkStreams(context, load, rebuilt)
    await checkApplications(context, load, rebuilt, hasSurvived)
    await checkShareGroup(load, loss)
    await checkMirror(cluster, source, loss)
    context.say(`Kafka Streams: ${await pipeline.verify(inputCount, skipped)}`)
    const fedBack = loss === "alone" ? expected.fedBack : []
    assert.deepEqual(await readSteadyState(cluster, skipped), { ...expected, fedBack })
    const secret = await withClient(cluster, (client) => client.describe("secret"))
    assert.equal(secret.errorCode, errorCodes.TOPIC_AUTHORIZATION_FAILED)
    await untilArchived(cluster)
    requireNoAgentErrors(cluster, loss === "with the sequencer's region" ? LOST_PINNED_SEGMENT : undefined)
  }
})

export const rebuildOfDatabaseAlone = testOf("alone")
export const rebuildAfterRegionLoss = testOf("with the sequencer's region")
export const rebuildAfterLossOfAgents = testOf("with all agents")

/** Agents write inline only if the database has a synchronous standby that counts as remote. */
async function startReplicatedDatabase(context: Context): Promise<PostgresServerProcess> {
  const primary = await startDatabase(context)
  context.onEnd((await startPostgres({ logFile: join(context.dir, "standby.log"), primary })).stop)
  const synchronous = ["ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()"]
  await sql(primary.url(), ...synchronous, "CREATE DATABASE meridian")
  return primary
}

/** The source gets no aborted record, so the offsets of the mirror topic differ from the source's after its rollback. */
async function mirrorAndPromote(cluster: Cluster, source: ClientCluster): Promise<void> {
  const include = [MIRRORED, PROMOTED]
  for (const topic of include) await source.createTopic(topic, PARTITIONS)
  // `writeDay` has set a quota that the source lacks.
  const accept = ["quota/added.producer_byte_rate"]
  await applyMirror(cluster, source.bootstrapOfAll, { topics: { include }, forward: true, reverse: true, accept })
  await untilStatus(cluster, "the mirror has no lag", ({ topics, lag }) => topics.length === 2 && lag?.records === 0)
  await askMirror(cluster, "promote", "old")
  await withClient(cluster, async (client) => {
    for (const outcome of ["aborted", "committed"] as const) {
      const transaction = await beginTransaction(client, outcome, 2, [MIRRORED])
      await produce(client, MIRRORED, { ...batchOf(outcome), baseSequence: 0 }, transaction)
      await endTransaction(client, transaction, outcome)
    }
  })
  const rollback = await askMirror(cluster, "rollback", "old", "--topic", MIRRORED)
  assert.match(rollback, /is a mirror topic again; its offsets differ/)
}

/** Reads everything except the records, offsets and groups that the load changes. */
async function readSteadyState(cluster: Cluster, skipped = 0) {
  const loaded = [...LOADED, MIRRORED, INPUT]
  const isOfLoad = (name: string): boolean =>
    loaded.includes(name) || name.startsWith(streams.name) || name.startsWith("readers-")
  const { groups, ...state } = await readVisibleState(cluster, (name) => !isOfLoad(name))
  return await withClient(cluster, async (client) => {
    const { isPaused, sourceClusterId, promoted, topics, fedBack } = await mirrorCommand(client, "status")
    const describe = async (topic: string) => {
      const { topicId, partitions } = await client.describe(topic)
      return { topicId, partitions: partitions.length, configs: await configsOf(client, RESOURCE_TYPES.topic, topic) }
    }
    return {
      ...state,
      topics: removeGaps(state.topics, skipped),
      groups: Object.entries(groups).filter(([name]) => !isOfLoad(name)),
      loaded: await Promise.all(loaded.map(describe)),
      mirror: { isPaused, sourceClusterId, promoted, topics: topics.map(({ topic }) => topic) },
      fedBack: fedBack.map(({ topic }) => topic)
    }
  })
}

interface Running {
  readonly server: PostgresServerProcess
  readonly cluster: Cluster
  readonly load: Load
}

/** Leaves an empty database, and no running agent. The archive lacks acknowledged records at the moment of the loss. */
async function loseDatabase({ server, cluster, load }: Running, loss: Loss): Promise<void> {
  const { producer } = load.streams.find(({ region }) => region === HOME)!
  const logObjects = join(bucketDirectory(cluster.dir, HOME), ARCHIVE_PREFIX, "*/log/*")
  await until("the sequencer is in its home region, and the archive is behind", deadlineMs, async () => {
    const { agent } = await sequencerAmong(cluster.agents, 0, () => true)
    const archivedAtMs = statSync(globSync(logObjects).toSorted().at(-1)!).mtimeMs
    return agent.region === HOME && producer.acknowledged.at(-1)!.atMs > archivedAtMs + ARCHIVE_LAG_MS
  })
  if (loss === "with all agents") {
    // Without a rescue, the archive lacks up to 1.5 s. Deleting its newest objects makes such a lag certain.
    const listLog = (): string[] => globSync(join(cluster.dir, "buckets/*", ARCHIVE_PREFIX, "*/log/*"))
    const archived = new Set(listLog().map((path) => basename(path)))
    await producer.acknowledgesMore(UNARCHIVED_RECORDS, deadlineMs)
    await cluster.killEverything()
    for (const path of listLog()) if (!archived.has(basename(path))) rmSync(path)
  }
  if (loss === "with the sequencer's region") {
    cluster.agents[HOME]!.signal("SIGKILL")
    renameSync(bucketDirectory(cluster.dir, HOME), join(cluster.dir, "lost-bucket"))
  }
  await sql(server.url(), "DROP DATABASE meridian WITH (FORCE)")
  await cluster.stop()
  await sql(server.url(), "CREATE DATABASE meridian")
}

interface Report {
  readonly incompleteAfterMs: number
  /** The number of offsets that each partition skips. */
  readonly skipped: number
}

async function rebuild({ say }: Context, cluster: Cluster, loss: Loss): Promise<Report> {
  const command = ["rebuild", "--config", configOf(cluster), "--accept"]
  if (loss !== "alone")
    assert.match((await metadata(command, [1])).text, /^incomplete after [^]*^nothing was changed: .*--accept-gaps/m)
  const startedAtMs = performance.now()
  const { text } = await metadata(loss === "alone" ? command : [...command, "--accept-gaps"])
  const lines = text.trimEnd().split("\n")
  for (const line of lines) say(`> ${line}`)
  say(`the rebuild took ${((performance.now() - startedAtMs) / 1_000).toFixed(1)} s`)
  if (loss !== "alone") {
    assert.match(text, new RegExp(`^held: .*${PROMOTED}[^]*^restart: every application with a transactional id`, "m"))
    const incompleteAfterMs = Date.parse(/^incomplete after (\S+): /m.exec(text)![1]!)
    return { incompleteAfterMs, skipped: skippedOffsetsOf(text) }
  }
  const withoutProgress = lines.filter((line) => !/ after \d+ s$/.test(line)).join("\n")
  assert.match(withoutProgress, /^the archive ends at .*\ncomplete: .*\n(waiting .*\n)?agents can start now$/)
  return { incompleteAfterMs: Number.POSITIVE_INFINITY, skipped: 0 }
}

async function abandonHome(cluster: Cluster): Promise<LostRanges> {
  const command = [bundle, "region", "abandon", PLAYGROUND_REGIONS[HOME], "--accept", "--json"]
  const lost = await until("the agents have accepted the empty bucket", deadlineMs, async () => {
    const args = [...command, "--bootstrap-server", cluster.bootstrap[HOME]!]
    const { code, stdout } = await run(process.execPath, args, { deadlineMs, exitCodes: [0, 1, 2] })
    return code === 0 && lostRangesOf(stdout)
  })
  assert.deepEqual(
    [...lost.keys()].filter((topic) => topic !== "async"),
    ["pinned"]
  )
  return lost
}

/** Pinned records are exported only with their own set. */
async function exportRefused(cluster: Cluster): Promise<ReadonlyArray<{ topic: string; value: string }>> {
  const exports = [[], ["--set", `local=${PLAYGROUND_REGIONS[HOME]}`]].map(async (flags, index) => {
    const file = join(cluster.dir, `refused-${index}.jsonl`)
    const { code, text } = await metadata(
      ["refused", "--config", configOf(cluster), "--export", file, ...flags],
      [0, 1]
    )
    assert(code === 0 || (flags.length === 0 && text.includes("the export does not include pinned records")), text)
    return readFileSync(file, "utf8").split("\n").slice(0, -1)
  })
  return (await Promise.all(exports)).flat().map((line) => JSON.parse(line) as { topic: string; value: string })
}

async function readTopics(cluster: Cluster, abandoned: LostRanges): Promise<Rebuilt["topics"]> {
  const refused = Map.groupBy(await exportRefused(cluster), ({ topic }) => topic)
  const read = async (topic: string): Promise<[string, RebuiltTopic]> => {
    const records = await readAll(cluster.bootstrap[HOME]!, topic)
    const ranges = abandoned.get(topic) ?? []
    return [
      topic,
      {
        records: records.map(({ partition, offset, value }) => ({ partition, offset, number: Number(String(value)) })),
        refused: new Set(refused.get(topic)?.map(({ value }) => Number(atob(value)))),
        isAbandoned: ({ partition, offset }) =>
          ranges.some((each) => each.partition === partition && each.firstOffset <= offset && offset <= each.lastOffset)
      }
    ]
  }
  return new Map(await Promise.all(CONSUMED.map(read)))
}

const requireNone = (subject: string, problems: readonly string[]): void =>
  assert(problems.length === 0, `${subject}: ${problems.slice(0, 5).join("; ")} (${problems.length} in all)`)

/** Returns the fates that a record of the stream may have, if it was acknowledged at this time. */
function allowedFates({ region, reliesOn }: Stream, { loss, mayBeLost }: Rebuilt, atMs: number): readonly Fate[] {
  const isBucketLost = reliesOn === "its region" && loss === "with the sequencer's region"
  const ofArchive: readonly Fate[] = isBucketLost ? ["kept", "abandoned"] : ["kept"]
  if (!mayBeLost(region, atMs)) return ofArchive
  return isBucketLost || reliesOn === "the database" ? FATES : ["kept", "restored", "refused"]
}

function checkStreams({ say }: Context, load: Load, rebuilt: Rebuilt): void {
  for (const stream of load.streams) {
    const { acknowledged, failed } = stream.producer
    const topic = rebuilt.topics.get(stream.topic)!
    const fates = findFates(topic, acknowledged)
    const counts = FATES.map((fate) => `${fates.filter((each) => each === fate).length} ${fate}`)
    say(`${stream.topic}: ${acknowledged.length} acknowledged: ${counts.join(", ")}`)
    const wrong = acknowledged.flatMap(({ number, atMs }, index) =>
      allowedFates(stream, rebuilt, atMs).includes(fates[index]!) ? [] : [`${number} is ${fates[index]}`]
    )
    requireNone(stream.topic, [...failed, ...wrong, ...checkOrder(topic)])
    if (rebuilt.loss === "alone") {
      const offsets = topic.records.map((record) => ({
        ...record,
        key: Buffer.of(),
        value: Buffer.from(`${record.number}`)
      }))
      assert.equal(numberedFault(acknowledged, offsets), undefined, stream.topic)
    } else if (rebuilt.loss === "with all agents" && stream === load.streams[0])
      assert(fates.includes("restored") || fates.includes("refused"), "the archive lacked no acknowledged record")
  }
}

async function checkApplications(
  { say }: Context,
  { applications }: Load,
  { loss, mayBeLost, topics }: Rebuilt,
  hasSurvived: (region: number) => boolean
): Promise<void> {
  for (const { region, topic: name, transactions, transactionErrors, otherErrors, reads } of applications) {
    const topic = topics.get(name)!
    const committed = new Set(topic.records.map(({ number }) => number))
    const acknowledged = [...transactions.keys()].filter((number) => transactions[number]!.outcome === "acknowledged")
    const lost = acknowledged.filter((number) => !committed.has(number))
    say(`${name}: ${acknowledged.length} acknowledged, ${lost.length} lost, ${transactionErrors.length} errors`)
    requireNone(name, [
      ...checkOrder(topic),
      ...checkTransactions(topic, transactions, (atMs) => mayBeLost(region, atMs)),
      ...(loss === "alone" ? transactionErrors : [])
    ])
    const checkConsumer = (): string[] =>
      [...topics].flatMap(([each, contents]) =>
        checkReads(contents, reads.get(each)!, !hasSurvived(region)).map((problem) => `${each}: ${problem}`)
      )
    await waitAtMost(deadlineMs / 2, () => checkConsumer().length === 0)
    requireNone(`the consumer in region ${region}`, [...otherErrors, ...checkConsumer()])
  }
}

/** The lost rows can have acknowledgements of jobs, and jobs that were delivered at other offsets. */
async function checkShareGroup({ workers }: Load, loss: Loss): Promise<void> {
  const { bootstraps, topic } = workers.plan
  const jobs = await workers.readJobs()
  const isAllowed = (problem: string): boolean =>
    loss !== "alone" && /after its confirmation|but is not committed/.test(problem)
  const check = (): string[] => workers.ledger.check(jobs).filter((problem) => !isAllowed(problem))
  await waitAtMost(deadlineMs / 2, () => check().length === 0)
  requireNone("the share group", check())
  await until("the share group has no lag", async () => (await fetchShareLag(bootstraps[0]!, topic)) === 0)
}

/** After an incomplete rebuild, the source gets no further record of the promoted topic. */
async function checkMirror(cluster: Cluster, source: ClientCluster, loss: Loss): Promise<void> {
  for (const topic of loss === "alone" ? [MIRRORED, PROMOTED] : [MIRRORED]) {
    const readValues = async ({ bootstrap }: ClientCluster): Promise<string> =>
      (await readAll(bootstrap[0]!, topic))
        .toSorted((left, right) => left.partition - right.partition)
        .map(({ value }) => value.toString())
        .join()
    await until(`both clusters have the same records in ${topic}`, async () => {
      const [here, there] = await Promise.all([cluster, source].map(readValues))
      return here === there
    })
  }
  await askMirror(cluster, "verify", "old")
  await askMirror(cluster, "status", "old", "--check")
}
