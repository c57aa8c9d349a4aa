/**
 * Goal: a mirror copies topics unchanged, with their offsets, settings and groups. It refuses other writers until the
 * promotion, after which producers and groups continue where they were at the source.
 * Method: the real commands on two playgrounds, one of which is the source. kafkajs keeps producing to the source, and raw
 * fetches compare the two clusters.
 */
import { assert, describe, it } from "vitest"
import { until } from "../../support/until.ts"
import { commitOffset } from "../commit-offset.ts"
import { KafkaClient } from "../kafka-client.ts"
import { apply, endsOf, mirrorOf, startWith, untilCopied, writeDocument } from "./mirrored-playgrounds.ts"

const PARTITIONS = 3
const RECORDS = 3_000

/** Returns all bytes of a partition, without the leader epochs, which differ between clusters. */
const bytesOf = async (port, topic, partition) => {
  const client = await KafkaClient.connect(port)
  const chunks: Array<Buffer> = []
  let fetchOffset = 0
  while (true) {
    const { records, errorCode } = await client.fetch(topic, { partition, offset: fetchOffset })
    assert.strictEqual(errorCode, 0)
    if (records === null || records.length === 0) break
    for (let at = 0; at < records.length; at += 12 + records.readInt32BE(at + 8)) {
      records.writeInt32BE(-1, at + 12)
      fetchOffset = Number(records.readBigInt64BE(at)) + records.readInt32BE(at + 23) + 1
    }
    chunks.push(Buffer.from(records))
  }
  client.close()
  return Buffer.concat(chunks)
}

describe("a mirror", () => {
  it("follows its source, keeps others away, and takes over", async () => {
    const source = await startWith("old")
    const copy = await startWith("new", "--agents-per-region", "2")
    const admin = source.client.admin()
    const producer = source.client.producer()
    await Promise.all([admin.connect(), producer.connect()])
    const configEntries = [{ name: "retention.ms", value: "123456789" }]
    await admin.createTopics({
      topics: [{ topic: "orders", numPartitions: PARTITIONS, configEntries }, { topic: "logs" }]
    })
    const send = (from, count) =>
      producer.send({
        topic: "orders",
        messages: Array.from({ length: count }, (_, index) => ({
          key: `${(from + index) % 7}`,
          value: `${from + index}`
        }))
      })
    for (let number = 0; number < RECORDS; number += 300) await send(number, 300)
    await commitOffset(source.port, { groupId: "shipping", topic: "orders", offset: 17 })

    const mirror = mirrorOf(copy)
    const document = writeDocument(copy, source, { include: "order" })
    const wrong = await mirror("apply", document)
    assert.strictEqual(wrong.exitCode, 2)
    assert.match(wrong.stderr, /topics\.include: "order" matches nothing/)
    writeDocument(copy, source, { include: "orders" })
    const dry = await mirror("apply", "--dry-run", document)
    assert.match(dry.stdout, /orders +3 +will be copied[^]*not matched:[^]* logs: no pattern/, dry.stderr)
    await apply(mirror, document)

    const sent = RECORDS + 300
    await send(RECORDS, 300)
    const expected = await endsOf(source, "orders")
    await untilCopied(source, copy, "orders")
    const verified = await mirror("verify", "old")
    assert.match(verified.stdout, /orders: equal \(3300 records/, verified.stderr)
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const [there, here] = [
        await bytesOf(source.port, "orders", partition),
        await bytesOf(copy.port, "orders", partition)
      ]
      assert.isTrue(there.equals(here), `partition ${partition}: ${there.length} and ${here.length} bytes`)
    }

    const newAdmin = copy.client.admin()
    const newProducer = copy.client.producer({ retry: { retries: 0 } })
    await Promise.all([newAdmin.connect(), newProducer.connect()])
    const [described] = (
      await newAdmin.describeConfigs({ resources: [{ type: 2, name: "orders" }], includeSynonyms: false })
    ).resources
    assert.strictEqual(
      described.configEntries.find(({ configName }) => configName === "retention.ms").configValue,
      "123456789"
    )
    const foreign = { topic: "orders", messages: [{ value: "foreign", partition: 0 }] }
    const refusal = await newProducer.send(foreign).then(() => assert.fail("written"), String)
    assert.match(refusal, /policy/i)
    const offsetOf = async () => {
      const [{ partitions }] = await newAdmin.fetchOffsets({ groupId: "shipping", topics: ["orders"] })
      return partitions.find(({ partition }) => partition === 0)?.offset
    }
    await until("the group's position is copied", async () => (await offsetOf()) === "17")

    await commitOffset(source.port, { groupId: "shipping", topic: "orders", offset: 42 })
    const promoted = await mirror("promote", "old", "--allow-active-clients")
    assert.match(promoted.stdout, /orders is writable here, from offsets/, promoted.stderr)
    assert.strictEqual(await offsetOf(), "42", "read once more")
    const [{ baseOffset }] = await newProducer.send(foreign)
    assert.strictEqual(`0: ${baseOffset}`, expected[0], "the next offset")
    assert.strictEqual(
      sent,
      expected.reduce((sum, end) => sum + Number(end.split(" ")[1]), 0)
    )
    await until("who still writes to the source is told", async () => {
      await send(sent, 5)
      return /orders\/\d: \d+ records? written to the source after/.test((await mirror("status", "old")).stdout)
    })
    assert.strictEqual((await mirror("delete", "old")).exitCode, 0)
    await Promise.all([admin, producer, newAdmin, newProducer].map((each) => each.disconnect()))
  })
})
