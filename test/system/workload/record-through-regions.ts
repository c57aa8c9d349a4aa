/** Writes one record in the first region, and reads it in every region. The receiving agent compresses it. */
import { strict as assert } from "node:assert"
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
  await client.createTopic(compression, { configs: { "compression.type": compression } })
  const records = buildBatch({ records: [{ key: null, value: Buffer.from(compression) }], timestampMs: Date.now() })
  assert.equal((await client.produce(compression, records)).errorCode, 0)
}

async function isThere(client: KafkaClient, compression: CodecName): Promise<boolean> {
  const { records: batch } = await client.fetch(compression, { maxWaitMs: 100 })
  // This region may not know the topic yet.
  if (batch === null || batch.length === 0) return false
  assert.equal(batchHeader.codec(batch, 0), CODEC_BY_NAME[compression])
  const cursor = new RecordCursor()
  cursor.open(batch, 0)
  assert(cursor.next())
  assert.equal(cursor.bytes.toString("utf8", cursor.valueStart, cursor.valueEnd), compression)
  return true
}
