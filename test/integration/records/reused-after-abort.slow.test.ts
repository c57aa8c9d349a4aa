// librdkafka can abort without the response to a stored batch, and then uses its sequences for other records.
// It also treats a successful response as acknowledging all earlier batches.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { startAsyncCluster } from "../placements/async-cluster.ts"

const WITHHELD = "NOT_ENOUGH_REPLICAS_AFTER_APPEND"
const OUT_OF_ORDER = "OUT_OF_ORDER_SEQUENCE_NUMBER"

/** Returns a producer of transaction protocol 1 whose aborted transaction has used the first `abortedCount` sequences. */
const startAfterAbort = Effect.fnUntraced(function* (abortedCount, versions = { produce: 9, others: 3 }) {
  const { east, baseMs, create, isolated } = yield* startAsyncCluster()
  yield* create("orders", "quorum")
  const send = (...request) => Effect.promise(() => east.request(...request))
  const transactionalId = "shop"
  const ids = yield* send(InitProducerId, versions.others, { transactionalId, transactionTimeoutMs: 600_000 })
  const producer = { transactionalId, producerId: ids.producerId, producerEpoch: ids.producerEpoch }
  const begin = send(AddPartitionsToTxn, versions.others, {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: ids.producerId,
    v3AndBelowProducerEpoch: ids.producerEpoch,
    v3AndBelowTopics: [{ name: "orders", partitions: [0] }]
  })
  const write = (baseSequence) => {
    const batch = { ...producer, isTransactional: true, baseSequence, timestampMs: baseMs }
    const records = buildBatch({ ...batch, records: [{ key: null, value: null }] })
    const topicData = [{ name: "orders", partitionData: [{ index: 0, records }] }]
    const sent = send(Produce, versions.produce, { transactionalId, acks: -1, timeoutMs: 1_000, topicData })
    return Effect.map(sent, ({ responses }) => errorName(responses[0].partitionResponses[0].errorCode))
  }
  yield* begin
  for (let sequence = 0; sequence < abortedCount; sequence++) assert.equal(yield* write(sequence), "NONE")
  assert.equal((yield* send(EndTxn, versions.others, { ...producer, committed: false })).errorCode, 0)
  yield* begin
  /** The write fails, because it reaches only one bucket. */
  const fail = (sequence) =>
    Effect.map(isolated(write(sequence)), (error) => assert.equal(error, "NOT_ENOUGH_REPLICAS"))
  return { write, fail }
})

it.effect.each([1, 2])("no acknowledgement follows a failed batch that reuses sequences (%d aborted)", (count) =>
  Effect.gen(function* () {
    const { write, fail } = yield* startAfterAbort(count)
    yield* fail(0)
    const outcomes = yield* Effect.forEach([1, 2, 3], write, { concurrency: "unbounded" })
    assert.deepEqual(outcomes, [count === 1 ? WITHHELD : OUT_OF_ORDER, WITHHELD, WITHHELD])
    assert.equal(yield* write(0), OUT_OF_ORDER)
  })
)

it.effect("a transaction continues after a failed batch that reuses no sequences", () =>
  Effect.gen(function* () {
    const { write, fail } = yield* startAfterAbort(1)
    yield* fail(1)
    assert.equal(yield* write(2), "NOT_ENOUGH_REPLICAS")
    assert.deepEqual(yield* Effect.forEach([1, 2, 3], write), ["NONE", "NONE", "NONE"])
  })
)

it.effect("kafkajs is not asked for a needless retry, because it could choose another partition", () =>
  Effect.gen(function* () {
    const { write, fail } = yield* startAfterAbort(1, { produce: 7, others: 1 })
    yield* fail(0)
    assert.equal(yield* write(1), "NONE")
  })
)
