/**
 * Goal: a mirror with `forward` sends writes to its source, and idempotence holds across agents and across a promotion.
 * Method: two playgrounds, one of which is the source. The test sends its own batches, so that it can repeat them.
 */
import { assert, describe, it } from "vitest"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { until } from "../../support/until.ts"
import { KafkaClient } from "../kafka-client.ts"
import { endsOf, mirrorOf, startWith, untilCopied, writeDocument } from "./mirrored-playgrounds.ts"

const produce = async (client: KafkaClient, fields: Partial<NewBatch>, transactionalId: string | null = null) => {
  const records = buildBatch({ timestampMs: Date.now(), records: [{ key: null, value: null }], ...fields })
  const topicData = [{ name: "orders", partitionData: [{ index: 0, records }] }]
  const { responses } = await client.request(Produce, 9, { transactionalId, acks: -1, timeoutMs: 30_000, topicData })
  const { errorCode, errorMessage, baseOffset } = responses[0].partitionResponses[0]
  return errorCode === 0 ? baseOffset : `${errorName(errorCode)}: ${errorMessage}`
}

describe("a mirror with forward", () => {
  it("writes to the source exactly once, through any agent and across the promotion", async () => {
    const source = await startWith("old")
    const copy = await startWith("new", "--agents-per-region", "2")
    const admin = source.client.admin()
    await admin.connect()
    await admin.createTopics({ topics: [{ topic: "orders" }] })
    await admin.disconnect()
    const mirror = mirrorOf(copy)
    const document = writeDocument(copy, source, { include: "orders", more: "forward: true" })
    await until("the mirror is applied", async () => (await mirror("apply", document)).exitCode === 0)
    await untilCopied(source, copy, "orders")

    const [direct, bootstrap] = await Promise.all([source, copy].map(({ port }) => KafkaClient.connect(port)))
    const { brokers } = await bootstrap.request(Metadata, 9, { topics: [], allowAutoTopicCreation: false })
    const [first, second] = await Promise.all(brokers.map(({ port }) => KafkaClient.connect(port)))
    const { producerId } = await first.request(InitProducerId, 2, { transactionalId: null, transactionTimeoutMs: 0 })
    const batch = (baseSequence: number, producerEpoch = 0) => ({ producerId, producerEpoch, baseSequence })

    const ofSource = await direct.request(InitProducerId, 2, { transactionalId: null, transactionTimeoutMs: 0 })
    const switched = { ...batch(0), producerId: ofSource.producerId }
    assert.strictEqual(await produce(direct, switched), 0)
    assert.strictEqual(await produce(first, switched), 0, "a retry of a producer that is switched to this cluster")
    assert.strictEqual(await produce(first, batch(0)), 1)
    assert.strictEqual(await produce(second, batch(0)), 1, "a retry at another agent")
    assert.strictEqual(await produce(second, {}), 2, "a producer without idempotence")
    assert.strictEqual(await produce(first, batch(1)), 3)
    assert.match(await produce(first, batch(5)), /^OUT_OF_ORDER_SEQUENCE_NUMBER/)
    assert.strictEqual(await produce(first, batch(0, 1)), 4, "a new epoch")
    assert.match(await produce(second, batch(2)), /^INVALID_PRODUCER_EPOCH/)
    const transactional = { ...batch(0), producerId: producerId + 1, isTransactional: true }
    assert.match(await produce(first, transactional, "app"), /^POLICY_VIOLATION: .* moves at the promotion/)
    await untilCopied(source, copy, "orders")

    const promoted = await mirror("promote", "old", "--allow-active-clients")
    assert.strictEqual(promoted.exitCode, 0, promoted.stderr)
    assert.strictEqual(await produce(second, batch(0, 1)), 4, "a retry after the promotion")
    assert.strictEqual(await produce(first, batch(1, 1)), 5)
    assert.deepStrictEqual([await endsOf(source, "orders"), await endsOf(copy, "orders")], [["0: 5"], ["0: 6"]])
    for (const client of [direct, bootstrap, first, second]) client.close()
  })
})
