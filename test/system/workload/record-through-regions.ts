/** Writes one record in the first region, and reads it in every region. The receiving agent compresses it. */
import { strict as assert } from "node:assert"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type CodecName, CODEC_BY_NAME } from "#core/records/codec-id.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { until } from "../../support/until.ts"

const timeoutMs = 10_000

export async function recordThroughRegions(ports: readonly number[], compression: CodecName): Promise<void> {
  const clients = await Promise.all(ports.map((port) => KafkaClient.connect(port)))
  try {
    await produce(clients[0]!, compression)
    for (const [region, client] of clients.entries()) {
      await until(`region ${region + 1} has the record`, timeoutMs, async () => await isThere(client, compression))
    }
  } finally {
    for (const client of clients) client.close()
  }
}

/** The topic is named after its compression. */
async function produce(client: KafkaClient, compression: CodecName): Promise<void> {
  const configs = [{ name: "compression.type", value: compression }]
  const topic = { name: compression, numPartitions: 1, replicationFactor: -1, assignments: [], configs }
  const created = await client.request(CreateTopics, 5, { topics: [topic], timeoutMs, validateOnly: false })
  assert.equal(created.topics[0]?.errorCode, 0)
  const records = buildBatch({ records: [{ key: null, value: Buffer.from(compression) }], timestampMs: Date.now() })
  const topicData = [{ name: compression, partitionData: [{ index: 0, records }] }]
  const { responses } = await client.request(Produce, 9, { transactionalId: null, acks: -1, timeoutMs, topicData })
  assert.equal(responses[0]?.partitionResponses[0]?.errorCode, 0)
}

async function isThere(client: KafkaClient, compression: CodecName): Promise<boolean> {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000_000 }]
  const topics = [{ topic: compression, partitions }]
  const { responses } = await client.request(Fetch, 11, {
    maxWaitMs: 100,
    minBytes: 1,
    topics,
    forgottenTopicsData: []
  })
  const batch = responses[0]?.partitions[0]?.records ?? null
  // This region may not know the topic yet.
  if (batch === null || batch.length === 0) return false
  assert.equal(batchHeader.codec(batch, 0), CODEC_BY_NAME[compression])
  const cursor = new RecordCursor()
  cursor.open(batch, 0)
  assert(cursor.next())
  assert.equal(cursor.bytes.toString("utf8", cursor.valueStart, cursor.valueEnd), compression)
  return true
}
