/**
 * One incarnation of a transactional producer, in either protocol generation. It has one request in flight at a time.
 * Each step returns false if it has failed, and the application must then abort the transaction.
 */
import { Effect } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type Api, type ResponseOf } from "#core/protocol/schema.ts"
import { buildBatch, type NewRecord } from "#core/records/build-batch.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { recordKeyOf } from "../placements/residency.ts"
import { encodePayload } from "../workload/payload.ts"
import { type Incarnation, type SentBatch, type Transaction } from "./history.ts"
import { INPUT_TOPIC } from "./plan.ts"
import { call, type Request, sendAndAbandon, type Sender, worstError } from "./requests.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { type TransactionOutcome } from "#core/segment/run-summary.ts"

export interface Producer extends Sender {
  readonly incarnation: Incarnation
  identity: ProducerIdentity | undefined
  /** The next sequence for each partition in this epoch. */
  readonly sequences: Map<PartitionTruth, number>
  /** The partitions in which the producer has given up on a batch in this epoch. It reuses that batch's sequences. */
  readonly doubtful: Set<PartitionTruth>
  /** The partitions that are known to be in the current transaction. Only protocol 1 uses them. */
  readonly added: Set<PartitionTruth>
}

/** The producer index in the names of transactional records. It is above those of all other producers. */
const PRODUCER_INDEX = 400
const KEYS = 8
const PAYLOAD_BYTES = 24
const FENCED: ReadonlySet<number> = new Set([errorCodes.PRODUCER_FENCED, errorCodes.INVALID_PRODUCER_EPOCH])

export const newProducer = (sender: Sender, transactionalId: string): Producer => ({
  ...sender,
  actor: { ...sender.actor, client: sender.newClient("nearest") },
  incarnation: {
    transactionalId,
    number: sender.history.nextNumber(),
    protocol: sender.options.kind === "protocol-2" ? 2 : 1
  },
  identity: undefined,
  sequences: new Map(),
  doubtful: new Set(),
  added: new Set()
})

/** Gets the first identity, or bumps the epoch (KIP-360). Returns false if the producer is fenced. */
export const initialize = Effect.fnUntraced(function* (producer: Producer) {
  const { history, incarnation, identity, options } = producer
  const { transactionalId } = incarnation
  const id = history.idOf(transactionalId)
  id.initializing++
  const { errorCode, response } = yield* call(producer, {
    api: InitProducerId,
    version: 4,
    body: { transactionalId, transactionTimeoutMs: options.transactionTimeoutMs, ...identity },
    errorOf: (each) => each.errorCode,
    onAbandoned: (isStray) => {
      if (isStray && identity === undefined) id.strayInits++
    }
  })
  id.initializing--
  if (identity !== undefined && FENCED.has(errorCode)) return false
  if (errorCode !== errorCodes.NONE) {
    throw new CheckFailed("fenced", `InitProducerId fails with ${errorName(errorCode)}`, { transactionalId, identity })
  }
  id.newestIncarnation = Math.max(id.newestIncarnation, incarnation.number)
  startEpoch(producer, response)
  return true
})

const startEpoch = (producer: Producer, { producerId, producerEpoch }: ProducerIdentity): void => {
  producer.identity = { producerId, producerEpoch }
  producer.sequences.clear()
  producer.doubtful.clear()
}

export const begin = (producer: Producer): Transaction => {
  const transaction = producer.history.begin(producer.incarnation, producer.identity!)
  const { actor, options } = producer
  actor.world.trace.add(
    actor.name,
    () => `begins ${transaction.name} (${options.kind}) ${JSON.stringify(producer.identity)}`
  )
  producer.added.clear()
  return transaction
}

/** Writes one batch to each partition, and waits until all are acknowledged. */
export const write = Effect.fnUntraced(function* (
  producer: Producer,
  transaction: Transaction,
  partitions: ReadonlyArray<PartitionTruth>
) {
  if (!(yield* addPartitions(producer, transaction, partitions))) return false
  let batches = partitions.map((partition) => newBatch(producer, transaction, partition))
  for (;;) {
    const { errorCode, response } = yield* call(producer, produceRequest(producer, transaction, batches))
    batches = batches.filter((batch) => !acknowledge(producer, batch, response))
    // The batches that are left have another leader.
    if (errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER && !hasLostTopic(transaction)) continue
    const mayBeOutOfOrder = partitions.some(
      (partition) => producer.doubtful.has(partition) || partition.lostOffsets.size > 0
    )
    if (errorCode === errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER && mayBeOutOfOrder) return false
    return isSuccess(producer, transaction, errorCode)
  }
})

/** Records the batch as acknowledged if the response says so, and returns whether it does. */
const acknowledge = (producer: Producer, { sent, count }: NewBatch, response: ResponseOf<typeof Produce>): boolean => {
  const result = resultOf(sent.partition, response)
  if (errorOfBatch(result) !== errorCodes.NONE) return false
  producer.history.batchAcknowledged(sent, result.errorCode === errorCodes.NONE ? result.baseOffset : undefined)
  producer.sequences.set(sent.partition, (producer.sequences.get(sent.partition) ?? 0) + count)
  return true
}

const resultOf = (partition: PartitionTruth, { responses }: ResponseOf<typeof Produce>) =>
  responses
    .find(({ name }) => name === topicNameOf(partition))!
    .partitionResponses.find(({ index }) => index === partition.partition)!

/** Sends a batch and gives up on it at once, as a client does whose delivery timeout expires. */
export const writeAndGiveUp = Effect.fnUntraced(function* (
  producer: Producer,
  transaction: Transaction,
  partition: PartitionTruth
) {
  if (!(yield* addPartitions(producer, transaction, [partition]))) return false
  producer.doubtful.add(partition)
  yield* sendAndAbandon(producer, produceRequest(producer, transaction, [newBatch(producer, transaction, partition)]))
  return true
})

/** Sends a batch to a partition that is not in the transaction, which protocol 1 forbids. The log must refuse it. */
export const writeWithoutAdding = (producer: Producer, transaction: Transaction, partition: PartitionTruth) => {
  producer.doubtful.add(partition)
  return call(producer, produceRequest(producer, transaction, [newBatch(producer, transaction, partition)]))
}

const addPartitions = Effect.fnUntraced(function* (
  producer: Producer,
  transaction: Transaction,
  partitions: ReadonlyArray<PartitionTruth>
) {
  const missing = partitions.filter((partition) => !producer.added.has(partition))
  for (const partition of missing) transaction.partitions.add(partition)
  if (producer.incarnation.protocol === 2 || missing.length === 0) return true
  const { errorCode } = yield* call(producer, {
    ...common(producer, transaction),
    api: AddPartitionsToTxn,
    version: 3,
    body: {
      v3AndBelowTransactionalId: producer.incarnation.transactionalId,
      v3AndBelowProducerId: transaction.identity.producerId,
      v3AndBelowProducerEpoch: transaction.identity.producerEpoch,
      v3AndBelowTopics: [...Map.groupBy(missing, topicNameOf)].map(([name, ofTopic]) => ({
        name,
        partitions: ofTopic.map(({ partition }) => partition)
      }))
    },
    errorOf: ({ resultsByTopicV3AndBelow: topics }) =>
      worstError(topics.flatMap((topic) => topic.resultsByPartition.map((each) => each.partitionErrorCode)))
  })
  if (errorCode === errorCodes.NONE) for (const partition of missing) producer.added.add(partition)
  return isSuccess(producer, transaction, errorCode)
})

/** Stages the offset after the transaction's input. */
export const stageOffset = Effect.fnUntraced(function* (producer: Producer, transaction: Transaction) {
  const { groupId, to } = transaction.input!
  const { transactionalId, protocol } = producer.incarnation
  const request = { transactionalId, ...transaction.identity, groupId }
  if (protocol === 1) {
    const { errorCode } = yield* call(producer, {
      ...common(producer, transaction),
      api: AddOffsetsToTxn,
      version: 3,
      body: request,
      errorOf: (response) => response.errorCode
    })
    if (!isSuccess(producer, transaction, errorCode)) return false
  }
  const partitions = [{ partitionIndex: 0, committedOffset: to, committedMetadata: transaction.name }]
  const { errorCode } = yield* call(producer, {
    ...common(producer, transaction),
    api: TxnOffsetCommit,
    version: protocol === 2 ? 5 : producer.actor.random.whole(3, 4),
    body: { ...request, topics: [{ name: INPUT_TOPIC.name, partitions }] },
    errorOf: ({ topics }) => topics[0]!.partitions[0]!.errorCode
  })
  return isSuccess(producer, transaction, errorCode)
})

export const end = Effect.fnUntraced(function* (
  producer: Producer,
  transaction: Transaction,
  outcome: TransactionOutcome
) {
  const { transactionalId, protocol } = producer.incarnation
  transaction.requested.add(outcome)
  const { errorCode, response } = yield* call(producer, {
    ...common(producer, transaction),
    api: EndTxn,
    version: protocol === 2 ? 5 : producer.actor.random.whole(1, 4),
    body: { transactionalId, ...transaction.identity, committed: outcome === "committed" },
    errorOf: (each) => each.errorCode
  })
  if (!isSuccess(producer, transaction, errorCode)) return false
  producer.history.endAcknowledged(transaction, outcome)
  if (protocol === 2) startEpoch(producer, response)
  return true
})

/** The fields that all requests of a transaction share. */
const common = ({ options }: Producer, transaction: Transaction): Pick<Request<Api>, "onAbandoned" | "isHopeless"> => ({
  onAbandoned: () => {
    if (options.kind === "bumping") transaction.hasStrays = true
  },
  isHopeless: () => transaction.requested.size === 0 && hasLostTopic(transaction)
})

const hasLostTopic = ({ partitions }: Transaction): boolean =>
  partitions.values().some((partition) => partition.topic.isDeleted || partition.topic.name !== topicNameOf(partition))

/** A client knows a topic by its original name, even if the topic is later restored under another name. */
const topicNameOf = (partition: PartitionTruth): string => partition.topic.originalName

const isSuccess = ({ history }: Producer, transaction: Transaction, errorCode: number): boolean => {
  if (errorCode === errorCodes.NONE) return true
  if (!hasLostTopic(transaction)) history.refused(transaction, errorName(errorCode))
  return false
}

interface NewBatch {
  readonly sent: SentBatch
  readonly count: number
  readonly bytes: Buffer
}

const newBatch = (producer: Producer, transaction: Transaction, partition: PartitionTruth): NewBatch => {
  const { actor, history } = producer
  const { random, world } = actor
  const numbers = Array.from({ length: random.chance(0.7) ? 1 : 3 }, () => history.nextNumber())
  const records = numbers.map((number, index): NewRecord => {
    if (partition.keyed === undefined) {
      const value = encodePayload({ producer: PRODUCER_INDEX, number, attempt: 0 }, PAYLOAD_BYTES)
      return { key: recordKeyOf(partition.topic), value }
    }
    // The first record names the batch, so it is never a tombstone.
    const value = index > 0 && random.chance(0.4) ? null : Buffer.from(`${PRODUCER_INDEX}:${number}`)
    return { key: recordKeyOf(partition.topic, `k${Math.floor(random.magnitude(1, KEYS))}`), value }
  })
  const sent = history.addBatch(transaction, partition, `${PRODUCER_INDEX}:${numbers[0]}`)
  const baseSequence = producer.sequences.get(partition) ?? 0
  world.trace.add(actor.name, () => `sends ${sent.name} to ${partition.name}, sequence ${baseSequence}`)
  const timestampMs = Math.floor(EPOCH_MS + world.nowMs)
  const bytes = buildBatch({ records, timestampMs, ...transaction.identity, baseSequence, isTransactional: true })
  return { sent, count: records.length, bytes }
}

const errorOfBatch = ({ errorCode }: { readonly errorCode: number }): number =>
  errorCode === errorCodes.DUPLICATE_SEQUENCE_NUMBER ? errorCodes.NONE : errorCode

const produceRequest = (
  producer: Producer,
  transaction: Transaction,
  batches: ReadonlyArray<NewBatch>
): Request<typeof Produce> => ({
  ...common(producer, transaction),
  api: Produce,
  version: producer.incarnation.protocol === 2 ? 12 : producer.actor.random.whole(9, 11),
  body: {
    transactionalId: producer.incarnation.transactionalId,
    acks: -1,
    timeoutMs: 30_000,
    topicData: [...Map.groupBy(batches, ({ sent }) => topicNameOf(sent.partition))].map(([name, ofTopic]) => ({
      name,
      partitionData: ofTopic.map(({ sent, bytes }) => ({ index: sent.partition.partition, records: bytes }))
    }))
  },
  errorOf: ({ responses }: ResponseOf<typeof Produce>) =>
    worstError(responses.flatMap(({ partitionResponses }) => partitionResponses.map(errorOfBatch))),
  redirectedOf: (response) => {
    const partitions = batches
      .map(({ sent }) => sent.partition)
      .filter((partition) => resultOf(partition, response).errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER)
    return { partitions, isAll: partitions.length === batches.length }
  }
})
