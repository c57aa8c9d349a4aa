/**
 * Applications move from Apache Kafka to Meridian one at a time, some of them return after a rollback, and all of them
 * move again. The test for CI stops them before the second promotion instead.
 *
 * | application | first move | after the rollback | second move |
 * |---|---|---|---|
 * | Java producer, librdkafka group, Streams with `at_least_once` | before the promotion | stay | |
 * | franz-go producer | before the promotion | stays | |
 * | librdkafka producer, Java group | before the promotion | return | before the promotion |
 * | franz-go group | after the promotion | returns | after the promotion |
 * | transactional producer, Streams with `exactly_once_v2` | at the promotion | return | at the promotion |
 *
 * Transactions and late records make the offsets of the two clusters differ, so every move after the first promotion
 * depends on translated offsets. checks.ts decides the result.
 */
import { strict as assert } from "node:assert"
import { until } from "../../support/until.ts"
import { requireNoAgentErrors, untilTransactionVersion2 } from "../exactly-once/pipeline.ts"
import { type Cluster } from "../harness.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "../mirror/mirror-commands.ts"
import { stepDeadlineMs, createTopics } from "../mirror/mirror-source.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { type Applications, groupsOf, installApplications, ORDERS, PARTITIONS } from "./applications.ts"
import { checkRecords, requireNoSequenceErrors, type Sides } from "./checks.ts"
import { Operator } from "./operator.ts"
import { ACCEPTED, allowMirrorToWrite, APPLICATIONS, MIRROR, type Source, startKafka2, startKafka4 } from "./source.ts"

const PROMOTION_PAUSE_MS_MAX = 5_000
const TRANSACTIONS_REJECTED = /PolicyViolationException: transactional writes to orders .* moves at the promotion/

interface Migration extends Applications, Sides {
  readonly source: Source
  readonly cluster: Cluster
  readonly operator: Operator
  /** The longest pause that a promotion may cause. */
  readonly pauseMsMax: number
}

interface Variant extends Pick<Migration, "pauseMsMax"> {
  readonly startSource: (context: Context) => Promise<Source>
  readonly recordIntervalMs?: number
  /** Follows the return. It ends with the topics promoted, and with all applications stopped. */
  readonly finish: (migration: Migration) => Promise<void>
}

const migrationTest = (title: string, { startSource, pauseMsMax, recordIntervalMs, finish }: Variant): SystemTest => ({
  name: `migration: applications ${title}`,
  needs: ["meridian", "kafka", "kcat", "newest-confluent-kafka", "franz-go"],
  deadlineMs: 900_000,
  run: async (context) => {
    const applications = await installApplications(context.dir, recordIntervalMs)
    const source = await startSource(context)
    const cluster = await context.startCluster({
      settings: {
        ...SOON_READY,
        "mirror.allowed.secrets": `env:MIRROR_PASSWORD@${source.bootstrap.replaceAll(",", "+")}`,
        "mirror.open.access": "old:write"
      },
      env: { MIRROR_PASSWORD: MIRROR.password }
    })
    context.onFailure(async () => (await askMirror(cluster, "status", "old", "--partitions", "--groups")).split("\n"))
    const operator = new Operator(context, cluster, applications)
    const kafka = { name: "Kafka", bootstrap: source.bootstrap, login: APPLICATIONS } as const
    const meridian = { name: "Meridian", bootstrap: cluster.bootstrapOfAll } as const
    const migration: Migration = { ...applications, source, cluster, operator, kafka, meridian, pauseMsMax }
    const hasFaults = source.brokers !== undefined

    await startOnKafka(migration)
    await startMirror(migration)
    await moveOneByOne(migration)
    if (hasFaults) await killAgentAndBroker(migration)
    await promote(migration)
    const restoreRegion = hasFaults ? await killRegionAndBroker(migration) : undefined
    await carryOverLateRecords(migration)
    await rollBack(migration)
    await restoreRegion?.()
    await returnToKafka(migration)
    await finish(migration)

    await untilStatus(cluster, "the source has all records", ({ fedBack }) =>
      fedBack.every(({ partitions }) => partitions.every(({ lagRecords }) => lagRecords === 0))
    )
    operator.say(await checkRecords(migration, applications, hasFaults))
    await askMirror(cluster, "verify", "old")
    await askMirror(cluster, "status", "old", "--check")
    requireNoAgentErrors(cluster)
    if (!hasFaults) requireNoSequenceErrors(context.dir)
  }
})

export const migrationWithFaults = migrationTest(
  "move, return and move again, from three brokers of Kafka 4.3, with faults",
  { startSource: startKafka4, pauseMsMax: PROMOTION_PAUSE_MS_MAX, finish: moveAgain }
)

/** This test runs in CI, so it must pass on a machine of any speed. */
export const briefMigration = migrationTest("move from Kafka 2.8, and return", {
  startSource: startKafka2,
  pauseMsMax: Infinity,
  recordIntervalMs: 150,
  finish: stopAndPromote
})

async function startOnKafka(migration: Migration): Promise<void> {
  const { source, operator, kafka, java, librdkafka, franzGo, transactional, atLeastOnce, exactlyOnce } = migration
  const names = [ORDERS, atLeastOnce.output, exactlyOnce.output]
  await createTopics(
    source.admin,
    names.map((topic) => ({ topic, numPartitions: PARTITIONS }))
  )
  for (const producer of [java.producer, librdkafka.producer, franzGo.producer, transactional]) producer.start(kafka)
  for (const consumer of [...groupsOf(migration), atLeastOnce, exactlyOnce]) operator.startConsumer(consumer, kafka)
  // After a promotion, the output reaches these consumers only through the reverse feed.
  for (const application of [atLeastOnce, exactlyOnce]) application.follow(kafka)
  await operator.untilProgress("all applications run on Kafka")
}

async function startMirror({ source, cluster, operator }: Migration): Promise<void> {
  const login = { username: MIRROR.username, password: "${env:MIRROR_PASSWORD}" }
  const security = { protocol: "SASL_PLAINTEXT", mechanism: "PLAIN", ...login }
  const fields = { source: { bootstrap: source.bootstrap, security }, forward: true, reverse: true, accept: ACCEPTED }
  const dryRun = (): Promise<string> => applyMirror(cluster, source.bootstrap, fields, "--dry-run")
  await untilTransactionVersion2(cluster)
  await assert.rejects(dryRun(), /cannot write to the source: allow it Write on topics/)
  await allowMirrorToWrite(source)
  await applyMirror(cluster, source.bootstrap, fields)
  await untilStatus(cluster, "the initial sync is complete", ({ topics, lag }) => {
    return topics.some(({ topic }) => topic === ORDERS) && lag !== undefined && lag.seconds < 1
  })
  operator.say("the dry run found the missing permission, and the mirror runs")
}

async function moveOneByOne(migration: Migration): Promise<void> {
  const { cluster, operator, kafka, meridian, java, librdkafka, franzGo, transactional, atLeastOnce } = migration
  await Promise.all([operator.moveProducer(java.producer, meridian), operator.moveConsumer(librdkafka.group, meridian)])
  await operator.untilProgress("the Java producer and the librdkafka group have moved")
  const moveTooEarly = async (): Promise<void> => {
    await operator.moveProducer(transactional, meridian)
    assert.match(await transactional.untilRejected(), TRANSACTIONS_REJECTED)
    transactional.start(kafka)
  }
  await Promise.all([
    operator.moveProducer(librdkafka.producer, meridian),
    operator.moveConsumer(java.group, meridian),
    moveTooEarly()
  ])
  await operator.untilProgress("the librdkafka producer and the Java group have moved, and a transaction was rejected")
  await Promise.all([
    assert.rejects(askMirror(cluster, "promote", "old", "--dry-run"), /topic orders: it is written directly/),
    operator.moveConsumer(atLeastOnce, meridian)
  ])
  await operator.moveProducer(franzGo.producer, meridian)
  await operator.untilProgress("Streams and the franz-go producer have moved")
}

/** Both faults hit forwarded writes. The playground restarts the agent. */
async function killAgentAndBroker({ source, cluster, operator }: Migration): Promise<void> {
  await cluster.killRegion(0)
  await operator.untilProgress("an agent was killed")
  const broker = await leaderOfOrders(source)
  source.brokers!.kill(broker, "SIGKILL")
  await source.brokers!.startAgain(broker)
  await until("the broker is in sync again", stepDeadlineMs, async () => {
    const { topics } = await source.admin.fetchTopicMetadata({ topics: [ORDERS] })
    return topics[0]!.partitions.every(({ isr }) => isr.includes(broker))
  })
  await operator.untilProgress("a source broker was killed and restarted")
}

/**
 * The transactional applications are stopped for the promotion. All other producers are on Meridian, and keep running.
 */
async function promote(migration: Migration): Promise<void> {
  const { operator, meridian, java, librdkafka, franzGo, transactional, exactlyOnce } = migration
  await Promise.all([transactional.stop(), operator.stopConsumer(exactlyOnce)])
  const producers = [java.producer, librdkafka.producer, franzGo.producer]
  const { output, pauseMs } = await operator.switchOwner("promote", producers)
  assert.match(output, /^orders is writable here/m)
  assert(pauseMs <= migration.pauseMsMax, `a producer paused for ${pauseMs} ms`)
  transactional.start(meridian)
  operator.startConsumer(exactlyOnce, meridian)
  // After this wait, the group moves from a position at which the offsets of the two clusters differ.
  await operator.untilProgress("the transactional producer has moved", [franzGo.group])
  await operator.moveConsumer(franzGo.group, meridian)
  await operator.untilProgress("Streams and the franz-go group have moved")
}

/** Both faults hit the reverse feed. The broker stays down. Returns the function that restores the region. */
async function killRegionAndBroker({ source, cluster, operator }: Migration): Promise<() => Promise<void>> {
  source.brokers!.kill(await leaderOfOrders(source), "SIGKILL")
  const restore = await cluster.takeRegionDown(1)
  await operator.untilProgress("a region and a source broker were killed")
  return restore
}

async function carryOverLateRecords({ cluster, operator, kafka, late }: Migration): Promise<void> {
  late.start(kafka)
  await late.running!.acknowledgesMore(2 * PARTITIONS, stepDeadlineMs)
  await late.stop()
  await untilStatus(cluster, "the reverse feed has stopped", ({ fedBack }) => {
    return fedBack!.find(({ topic }) => topic === ORDERS)!.partitions.every(({ stop }) => stop === "foreign")
  })
  await assert.rejects(askMirror(cluster, "rollback", "old"), /meridian mirror carry-over old --topic orders/)
  await askMirror(cluster, "carry-over", "old", "--topic", ORDERS)
  await operator.untilProgress("late records stopped the reverse feed, and were carried over")
}

/** The transactional producer keeps running, so the rollback has to wait for its open transaction. */
async function rollBack(migration: Migration): Promise<void> {
  const { operator, kafka, java, librdkafka, franzGo, transactional, atLeastOnce, exactlyOnce } = migration
  await operator.stopConsumer(exactlyOnce)
  const { output } = await operator.switchOwner("rollback", [java.producer, librdkafka.producer, franzGo.producer])
  assert.match(output, /^orders is a mirror topic again; its offsets differ/m)
  assert(output.includes(`${atLeastOnce.output} is a mirror topic again; its offsets are the same`), output)
  assert.match(await transactional.untilRejected(), TRANSACTIONS_REJECTED)
  transactional.start(kafka)
  operator.startConsumer(exactlyOnce, kafka)
  await operator.untilProgress("the transactional producer has returned", groupsOf(migration))
}

async function returnToKafka({ operator, kafka, java, librdkafka, franzGo }: Migration): Promise<void> {
  await Promise.all([
    operator.moveProducer(librdkafka.producer, kafka),
    operator.moveConsumer(java.group, kafka),
    operator.moveConsumer(franzGo.group, kafka)
  ])
  await operator.untilProgress("Streams, the librdkafka producer, the Java group and the franz-go group have returned")
}

async function moveAgain(migration: Migration): Promise<void> {
  const { operator, meridian, java, librdkafka } = migration
  await Promise.all([operator.moveProducer(librdkafka.producer, meridian), operator.moveConsumer(java.group, meridian)])
  await operator.untilProgress("the librdkafka producer and the Java group have moved again")
  await promote(migration)
  await operator.stopAll()
}

async function stopAndPromote({ cluster, operator }: Migration): Promise<void> {
  await operator.stopAll()
  assert.match(await askMirror(cluster, "promote", "old"), /^orders is writable here/m)
}

const leaderOfOrders = async ({ admin }: Source): Promise<number> =>
  (await admin.fetchTopicMetadata({ topics: [ORDERS] })).topics[0]!.partitions[0]!.leader
