/**
 * A mirror takes over from a real Kafka. It copies while producers write and processes are killed, and consumers must
 * read the same records from both clusters. After the promotion, producers and a consumer group continue on Meridian at
 * the offsets that they had reached on Kafka.
 *
 * kcat reads both clusters, and the group's member is Kafka's console consumer. `meridian mirror verify` must agree.
 */
import { strict as assert } from "node:assert"
import { Effect } from "effect"
import { type Admin } from "kafkajs"
import { consoleConsume } from "../../peers/apache-kafka/console-clients.ts"
import { kcatConsume, kcatProduce } from "../../peers/kcat.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { applyMirror, askMirror, SOON_READY, untilStatus } from "./mirror-commands.ts"
import {
  adminOf,
  compactedTopic,
  compressions,
  fillSource,
  ordersTopic,
  packagesTopic,
  paymentsTopic,
  startSource,
  SteadyWriter,
  stepDeadlineMs,
  topics,
  type Written
} from "./mirror-source.ts"
import { clusterAt, codecsOf, readBatches, run } from "./source-reader.ts"
import { type SystemTest } from "../system-test.ts"

const readByGroup = 20_000

export const mirrorOfKafka: SystemTest = {
  name: "mirror: takes over from Kafka 4.3",
  needs: ["meridian", "kafka", "kcat", "confluent-kafka", "package-list"],
  deadlineMs: 600_000,
  run: async (context) => {
    const { dir, say, startCluster } = context
    const [kafka, cluster] = await Promise.all([
      startSource(context),
      startCluster({ agentsPerRegion: 2, settings: SOON_READY })
    ])
    const [source, copy] = [kafka.bootstrap.join(","), cluster.bootstrapOfAll]
    const [there, here] = [await adminOf(source, context), await adminOf(copy, context)]
    await fillSource(source, there)
    const writer = new SteadyWriter(source, dir)
    const group = { topic: packagesTopic, from: { group: "readers" }, deadlineMs: stepDeadlineMs }
    const before = await consoleConsume({ ...group, bootstrap: source, count: readByGroup })
    say("the source is filled")

    assert.match(await applyMirror(cluster, source), /^payments .*has transactional producers$/m)
    const follows = async (what: string): Promise<void> => {
      const startedAtMs = performance.now()
      await followsTo(await endsSoon(there), here, what)
      say(`${what}: copied so far after ${Math.round(performance.now() - startedAtMs)} ms`)
    }
    await untilStatus(cluster, "agents copy", ({ lag }) => (lag?.recordsPerSecond ?? 0) > 0)
    process.kill(cluster.pidsOf(0)[0]!, "SIGKILL")
    await follows("an agent was killed")
    await cluster.killRegion(1)
    await follows("a region was killed")
    kafka.kill(0, "SIGKILL")
    await follows("a broker was killed")
    await kafka.startAgain(0)
    await follows("the broker is back")

    const written = await writer.end()
    await follows("the writers have ended")
    const verified = await askMirror(cluster, "verify", "old")
    for (const topic of topics) assert.match(verified, new RegExp(`^${topic}: equal \\([^)]+\\)$`, "m"))
    say(verified.trim().replaceAll("\n", "; "))
    await checkCopies({ source, copy }, written)

    const ends = await endsSoon(there)
    const promoted = await askMirror(cluster, "promote", "old", "--allow-active-clients")
    for (const topic of topics) assert.match(promoted, new RegExp(`^${topic} is writable here`, "m"))
    await checkGoesOn(copy, ends)
    const records = [{ key: Buffer.from("late"), value: Buffer.from("late") }]
    await kcatProduce({
      bootstrap: source,
      topic: ordersTopic,
      records,
      compression: "none",
      deadlineMs: stepDeadlineMs
    })
    await untilStatus(cluster, "the late write is named", ({ lateWrites: [late, other] }) => {
      return late?.topic === ordersTopic && late.records === 1 && late.producerIds.length === 1 && other === undefined
    })
    const packages = await kcatConsume({ bootstrap: copy, topic: packagesTopic, deadlineMs: stepDeadlineMs })
    const after = await consoleConsume({ ...group, bootstrap: copy, count: packages.length - readByGroup })
    assert.deepEqual(
      [...before, ...after].map(placeOf).toSorted(),
      packages.map(placeOf).toSorted(),
      "the group read each record once"
    )
  }
}

/** High watermarks, by "topic/partition". */
type Ends = ReadonlyMap<string, number>

async function endsOf(admin: Admin): Promise<Ends> {
  const found = await Promise.all(topics.map(async (topic) => ({ topic, ends: await admin.fetchTopicOffsets(topic) })))
  return new Map(
    found.flatMap(({ topic, ends }) => ends.map(({ partition, high }) => [`${topic}/${partition}`, Number(high)]))
  )
}

/** Retries `endsOf`, because kafkajs fails if a broker has just died. */
async function endsSoon(admin: Admin): Promise<Ends> {
  let ends: Ends | undefined
  await until("the partitions have leaders", stepDeadlineMs, async () => {
    ends = await endsOf(admin).catch(() => undefined)
    return ends !== undefined
  })
  return ends!
}

async function followsTo(wanted: Ends, copy: Admin, what: string): Promise<void> {
  await until(`${what}, and the copy follows`, stepDeadlineMs, async () => {
    // This can fail: the mirror creates its topics one at a time, and an address may belong to a dead agent.
    const ends = await endsOf(copy).catch(() => undefined)
    return ends !== undefined && [...wanted].every(([place, end]) => (ends.get(place) ?? 0) >= end)
  })
}

const placeOf = ({ partition, offset }: ConsumedRecord): string => `${partition}/${offset}`

/** Checks that consumers read the same records from both clusters, and that these match the acknowledgements. */
async function checkCopies(
  { source, copy }: { readonly source: string; readonly copy: string },
  { acknowledged, committed, aborted }: Written
): Promise<void> {
  const read = async (bootstrap: string, topic: string, isolation: "read_committed" | "read_uncommitted") =>
    byPlace(await kcatConsume({ bootstrap, topic, isolation, deadlineMs: stepDeadlineMs }))
  const readSame = async (topic: string, isolation: "read_committed" | "read_uncommitted" = "read_committed") => {
    const [there, here] = [await read(source, topic, isolation), await read(copy, topic, isolation)]
    assert(there.size > 0, `${topic} has records`)
    assert.equal(here.size, there.size, `records in ${topic}, ${isolation}`)
    for (const [place, text] of there) assert(here.get(place) === text, `${topic}/${place} differs, ${isolation}`)
    return here
  }
  await readSame(packagesTopic)
  await readSame(compactedTopic)
  const orders = await readSame(ordersTopic)
  assert.equal(orders.size, acknowledged.length, "no record is lost or doubled")
  for (const { number, partition, offset } of acknowledged) {
    assert.equal(numberIn(orders.get(`${partition}/${offset}`)), number)
  }
  const numbers = (records: ReadonlyMap<string, string>) => Array.from(records.values(), numberIn).toSorted(ascending)
  assert(aborted.length > 0, "transactions were aborted")
  assert.deepEqual(numbers(await readSame(paymentsTopic)), committed)
  assert.deepEqual(
    numbers(await readSame(paymentsTopic, "read_uncommitted")),
    [...committed, ...aborted].toSorted(ascending)
  )
  const count = acknowledged.filter(({ partition }) => partition === 0).length
  const batches = await run(
    Effect.flatMap(clusterAt(copy.split(",")[0]!), (cluster) => readBatches(cluster, ordersTopic, count))
  )
  assert.equal(new Set(codecsOf(batches)).size, compressions.length)
}

const ascending = (left: number, right: number): number => left - right

/** Each record's value starts with its number. */
const numberIn = (record: string | undefined): number => Number(record?.split("\0")[1]?.split(" ")[0])

const byPlace = (records: ReadonlyArray<ConsumedRecord>): ReadonlyMap<string, string> => {
  const found = new Map(
    records.map((record) => [placeOf(record), `${record.key.toString("latin1")}\0${record.value.toString("latin1")}`])
  )
  assert.equal(found.size, records.length, "each offset is read once")
  return found
}

/** Checks that the next record produced to each topic gets the offset at which the source ended. */
async function checkGoesOn(copy: string, ends: Ends): Promise<void> {
  const records = [{ key: Buffer.from("next"), value: Buffer.from("next") }]
  for (const topic of topics) {
    await kcatProduce({ bootstrap: copy, topic, records, compression: "none", deadlineMs: stepDeadlineMs })
    const read = await kcatConsume({ bootstrap: copy, topic, deadlineMs: stepDeadlineMs })
    const next = read.filter(({ key }) => key.toString() === "next")
    assert.equal(next.length, 1)
    assert.equal(next[0]!.offset, ends.get(`${topic}/${next[0]!.partition}`), topic)
  }
}
