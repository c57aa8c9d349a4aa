/**
 * A transactional application of a migration. It runs in the cluster that owns its topic, and sometimes tries Meridian
 * too early or for too long. It starts again after any error, because transactions/ judges the errors.
 */
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type User } from "../workload/actor.ts"
import { nameText, type RecordName } from "../workload/payload.ts"
import { type Application, batchOf, recordsOf, writeAtSource } from "./applications.ts"
import { call } from "./call.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"

interface Producer extends Application {
  readonly protocol: 1 | 2
  readonly nextRecords: ReturnType<typeof recordsOf>
  readonly sequences: Map<number, number>
  identity: ProducerIdentity
}

const TIMEOUT_MS = 8_000
const EARLY_CHANCE = 0.3
const LONG_CHANCE = 0.05

export const runTransactional = Effect.fnUntraced(function* (application: Application) {
  const { actor, topic, receipts } = application
  const { random } = actor
  while (!actor.isOver()) {
    yield* writeAtSource(application, () => topic.isLeaving)
    if (topic.owner === "source" && !random.chance(EARLY_CHANCE)) {
      yield* Effect.sleep(500)
      continue
    }
    const producer: Producer = {
      ...application,
      protocol: random.pick([1, 2] as const),
      nextRecords: recordsOf(receipts.newProducer(actor.name)),
      sequences: new Map(),
      identity: yield* initialize(actor)
    }
    let errorCode: number = errorCodes.NONE
    while (errorCode === errorCodes.NONE && !actor.isOver()) {
      errorCode = yield* runTransaction(producer)
      yield* Effect.sleep(random.between(1, 400))
    }
    if (errorCode === errorCodes.NONE) return
    topic.count(`transactions that fail with ${errorName(errorCode)}`)
    yield* initialize(actor)
  }
})

/** Gets a new epoch, which aborts the transaction that is open. */
export const initialize = (actor: User, transactionTimeoutMs = TIMEOUT_MS): Effect.Effect<ProducerIdentity> =>
  Effect.map(
    call(actor, {
      api: InitProducerId,
      version: 4,
      body: { transactionalId: actor.name, transactionTimeoutMs },
      errorOf: ({ errorCode }) => errorCode
    }),
    ({ response: { producerId, producerEpoch } }) => ({ producerId, producerEpoch })
  )

const runTransaction = Effect.fnUntraced(function* (producer: Producer) {
  const { actor, topic, receipts, protocol } = producer
  const { random } = actor
  const batches = random
    .sample(topic.pairs, random.whole(1, 2))
    .map(({ partition }) => ({ topic: topic.name, partition, names: producer.nextRecords(random.whole(1, 3)) }))
  for (const { partition, names } of batches) {
    const errorCode = yield* write(producer, partition, names)
    if (errorCode !== errorCodes.NONE) return errorCode
  }
  yield* Effect.sleep(random.chance(LONG_CHANCE) ? random.between(1_000, 4_000) : random.between(1, 200))
  const committed = random.chance(0.7)
  const { errorCode, response } = yield* call(actor, {
    api: EndTxn,
    version: protocol === 2 ? 5 : 3,
    body: { transactionalId: actor.name, ...producer.identity, committed },
    errorOf: (each) => each.errorCode
  })
  if (errorCode !== errorCodes.NONE) return errorCode
  topic.count(`transactions ${committed ? "committed" : "aborted"}`)
  if (committed) for (const batch of batches) receipts.acknowledgeWithoutOffset(batch, batch.names)
  if (protocol === 2) {
    producer.identity = { producerId: response.producerId, producerEpoch: response.producerEpoch }
    producer.sequences.clear()
  }
  return errorCode
})

const write = Effect.fnUntraced(function* (producer: Producer, partition: number, names: ReadonlyArray<RecordName>) {
  const { actor, topic, protocol, identity, sequences } = producer
  const added = protocol === 2 ? errorCodes.NONE : yield* addPartition(actor, identity, topic.name, partition)
  if (added !== errorCodes.NONE) return added
  const baseSequence = sequences.get(partition) ?? 0
  sequences.set(partition, baseSequence + names.length)
  const records = buildBatch({ ...batchOf(producer, names), ...identity, baseSequence, isTransactional: true })
  const topicData = [{ name: topic.name, partitionData: [{ index: partition, records }] }]
  const { errorCode, response } = yield* call(actor, {
    api: Produce,
    version: protocol === 2 ? 12 : 11,
    body: { transactionalId: actor.name, acks: -1, timeoutMs: 30_000, topicData },
    errorOf: ({ responses }) => responses[0]!.partitionResponses[0]!.errorCode
  })
  const { baseOffset } = response.responses[0]!.partitionResponses[0]!
  if (errorCode === errorCodes.NONE) topic.pairs[partition]!.checkOffset(nameText(names[0]!), baseOffset)
  return errorCode
})

export const addPartition = (
  actor: User,
  identity: ProducerIdentity,
  topic: string,
  partition: number
): Effect.Effect<number> =>
  Effect.map(
    call(actor, {
      api: AddPartitionsToTxn,
      version: 3,
      body: {
        v3AndBelowTransactionalId: actor.name,
        v3AndBelowProducerId: identity.producerId,
        v3AndBelowProducerEpoch: identity.producerEpoch,
        v3AndBelowTopics: [{ name: topic, partitions: [partition] }]
      },
      errorOf: ({ resultsByTopicV3AndBelow: [result] }) => result!.resultsByPartition[0]!.partitionErrorCode
    }),
    ({ errorCode }) => errorCode
  )
