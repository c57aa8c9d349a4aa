/**
 * Runs the current version on data that commit 61978b4 wrote (test/goldens/format-1). All data must be present, members
 * must still be in their groups, and the cluster must accept new writes.
 *
 * Invariant: the golden files are never changed. A playground of three regions opens a copy of them.
 */
import { strict as assert } from "node:assert"
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { unpack } from "../../goldens/format-1/archive.ts"
import { type Expected, type Member } from "../../goldens/format-1/history.ts"
import { startPlayground } from "../../system/harness.ts"
import { until } from "../../support/until.ts"
import { type Contents, readContents } from "../cluster-contents.ts"
import { KafkaClient } from "../kafka-client.ts"
import { produce } from "../requests.ts"

const goldens = fileURLToPath(new URL("../../goldens", import.meta.url))
/** After a failed attempt on a busy machine, repair can pause for a minute. */
const healDeadlineMs = 120_000

/** An idempotent producer that has written one batch with `sendBatch`. */
export interface StoredProducer {
  readonly producerId: number
  readonly offset: number
}

type Stored = Expected & { readonly producers?: ReadonlyArray<StoredProducer> }

export async function unpackReleasedData(
  kind: "sqlite" | "postgres",
  dir: string,
  folder = "format-1"
): Promise<Stored> {
  await unpack(join(goldens, folder, `${kind}.tar.zst`), dir)
  return JSON.parse(readFileSync(join(goldens, folder, `${kind}.json`), "utf8")) as Stored
}

/** Returns the offset of the batch. */
export async function sendBatch(
  client: KafkaClient,
  producerId: number,
  baseSequence: number,
  timestampMs = Date.now()
): Promise<number> {
  const records = [{ key: null, value: Buffer.from(`producer ${producerId}`) }]
  return await produce(client, "idempotent", { records, timestampMs, producerId, producerEpoch: 0, baseSequence })
}

/** Starts a playground on the unpacked data in `dir`, and fails on the first difference from the recorded contents. */
export async function goOnWith(dir: string, { contents, members, producers = [] }: Stored): Promise<void> {
  // Compaction would remove superseded records during the comparison. compaction-of-released.ts tests it.
  const cluster = await startPlayground(dir, { limits: { rewriteCheckMs: 600_000 } })
  try {
    const clients = await Promise.all(cluster.bootstrap.map(connect))
    for (const [region, client] of clients.entries()) {
      const found = await readContents(client)
      assert.deepEqual(recordedOf(found, contents), contents.topics, `topics, read in region ${region + 1}`)
      assert.deepEqual(found.groups, contents.groups)
      assert.deepEqual(found.quotas, contents.quotas)
      assert.equal(found.clusterId, contents.clusterId)
      // An agent keeps its configs, even if a new address has changed the broker id that clients see.
      if (region > 0) continue
      const [own, recorded] = [found.brokers[0]!, contents.brokers[0]!]
      assert.deepEqual(found.brokerConfigs[""], contents.brokerConfigs[""])
      assert.deepEqual(found.brokerConfigs[own], contents.brokerConfigs[recorded])
    }
    for (const path of ["live", "ready", "metrics"]) {
      assert.equal((await fetch(`http://127.0.0.1:${cluster.httpPort}/${path}`)).status, 200, path)
    }
    for (const member of members) assert.equal(await beat(clients[1]!, member), errorCodes.NONE, member.groupId)
    for (const { producerId, offset } of producers) {
      assert.equal(await sendBatch(clients[0]!, producerId, 0), offset, `the retry of producer ${producerId}`)
    }
    await writeOn(clients, contents)
    const endOffset = contents.topics["idempotent"]!.partitions[0]!.highWatermark + clients.length
    for (const [index, { producerId }] of producers.entries()) {
      assert.equal(await sendBatch(clients[0]!, producerId, 1), endOffset + index, `producer ${producerId} continues`)
    }
    for (const client of clients) client.close()
    await until("what a bucket lacked is copied to it", healDeadlineMs, () => haveSameSegments(dir))
  } finally {
    await cluster.stop()
  }
}

const connect = async (bootstrap: string): Promise<KafkaClient> =>
  await KafkaClient.connect(Number(bootstrap.split(":")[1]))

/**
 * Selects the topics to compare. Topics that a newer version creates itself are ignored. Deleted topics are included,
 * so that the comparison fails if one reappears.
 */
function recordedOf({ topics }: Contents, recorded: Contents): Contents["topics"] {
  return Object.fromEntries(
    Object.entries(topics).filter(([name]) => recorded.topics[name] !== undefined || name.startsWith("deleted-"))
  )
}

/** Sends a heartbeat with the member's recorded id and generation. Returns the error code. */
export async function beat(client: KafkaClient, { protocol, groupId, memberId, generation }: Member): Promise<number> {
  const beaten =
    protocol === "classic"
      ? client.request(Heartbeat, 4, { groupId, memberId, generationId: generation })
      : client.request(ConsumerGroupHeartbeat, 1, { groupId, memberId, memberEpoch: generation })
  return (await beaten).errorCode
}

/**
 * Appends to every partition from each region, and checks that the offsets continue and all regions read all records.
 */
async function writeOn(clients: ReadonlyArray<KafkaClient>, { topics }: Contents): Promise<void> {
  const places = Object.entries(topics).flatMap(([name, { partitions }]) =>
    partitions.map(({ highWatermark }, index) => ({ name, index, highWatermark }))
  )
  for (const [region, client] of clients.entries()) {
    const records = buildBatch({
      records: [{ key: Buffer.from("key"), value: Buffer.from(`region ${region + 1}`) }],
      timestampMs: Date.now()
    })
    const { responses } = await client.request(Produce, 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topicData: Object.keys(topics).map((name) => ({
        name,
        partitionData: places.filter((place) => place.name === name).map(({ index }) => ({ index, records }))
      }))
    })
    const answers = responses.flatMap(({ name, partitionResponses }) =>
      partitionResponses.map(({ index, errorCode, baseOffset }) => ({ name, index, errorCode, baseOffset }))
    )
    const wanted = places.map(({ name, index, highWatermark }) => {
      return { name, index, errorCode: errorCodes.NONE, baseOffset: highWatermark + region }
    })
    assert.deepEqual(answers, wanted)
  }
  for (const client of clients) {
    const found = await readContents(client)
    for (const { name, index, highWatermark } of places) {
      const records = found.topics[name]!.partitions[index]!.records.filter(([offset]) => offset >= highWatermark)
      const values = records.map((record) => record[3])
      assert.deepEqual(values, ["region 1", "region 2", "region 3"], `${name}/${index}`)
    }
  }
}

function haveSameSegments(dir: string): boolean {
  const [first, ...others] = readdirSync(join(dir, "buckets")).map((bucket) => {
    const names = readdirSync(join(dir, "buckets", bucket, "segments"), { recursive: true, encoding: "utf8" })
    return names.toSorted().join("\n")
  })
  return others.every((names) => names === first)
}
