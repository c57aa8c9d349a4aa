/**
 * A transactional producer for a Kafka cluster with `transaction.version` 2 (KIP-890).
 *
 * In that protocol, the first write or offset begins a transaction, and every transaction has its own producer epoch.
 * Every request is therefore safe to repeat, and is retried until `timeoutMs` has passed.
 *
 * After an error, the transaction's outcome is unknown and the producer must not be used again. Create a new producer
 * with the same transactional id, which aborts the transaction if it is still open.
 */
import { Effect } from "effect"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type Cluster, type ClusterError, type BrokerRequest } from "./cluster.ts"
import { atCoordinator, atGroup } from "./coordinators.ts"
import { fetchGroupOffsets, PENDING_OFFSET } from "./admin/groups.ts"
import { checkErrorCode, retrying, unavailable, checkErrorCodes } from "./leaders.ts"
import { byTopic, type PartitionOffset } from "./admin/list-offsets.ts"
import { type ProducerBatch, sendBatch } from "./producer.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"

export interface TransactionalProducer {
  /** Each partition may have only one call in progress. */
  readonly produce: (batch: Omit<ProducerBatch, "codec">) => Effect.Effect<void, ClusterError>
  /** The group gets these offsets if the transaction commits. The group must have no members. */
  readonly sendOffsets: (groupId: string, offsets: ReadonlyArray<PartitionOffset>) => Effect.Effect<void, ClusterError>
  /** Call this only after all other calls of the transaction have succeeded. */
  readonly end: (outcome: "commit" | "abort") => Effect.Effect<void, ClusterError>
}

export interface TransactionalOptions {
  readonly transactionalId: string
  /** The cluster aborts a transaction that stays open for longer. It also limits the retries of each request. */
  readonly timeoutMs: number
}

/** These versions of TxnOffsetCommit and EndTxn select `transaction.version` 2. */
const PROTOCOL_2 = { versionMin: 5, versionMax: 5 } as const

/** Fences the previous producer of the transactional id, and aborts its open transaction. */
export const initTransactionalProducer = Effect.fnUntraced(function* (
  cluster: Cluster,
  { transactionalId, timeoutMs }: TransactionalOptions
): Effect.fn.Return<TransactionalProducer, ClusterError> {
  const coordinator = { type: "transaction", key: transactionalId, timeoutMs } as const
  const requestIdentity = <A extends typeof InitProducerId | typeof EndTxn>(request: BrokerRequest<A>) =>
    atCoordinator(cluster, { ...coordinator, operation: request.api.name }, (address) =>
      Effect.flatMap(cluster.request(address, request), (response) => {
        const { errorCode, producerId, producerEpoch } = response as ResponseOf<typeof InitProducerId | typeof EndTxn>
        return Effect.as(checkErrorCode(errorCode, request.api.name), { producerId, producerEpoch })
      })
    )
  const initBody = { transactionalId, transactionTimeoutMs: timeoutMs }
  let identity = yield* requestIdentity({ api: InitProducerId, body: initBody })
  /** The next sequence number of each partition. A new epoch starts again at 0. */
  const sequences = new Map<string, number>()

  return {
    produce: Effect.fnUntraced(function* (batch) {
      const place = `${batch.topic}/${batch.partition}`
      const baseSequence = sequences.get(place) ?? 0
      const records = buildBatch({ ...batch, ...identity, baseSequence, isTransactional: true })
      const operation = `Produce to ${place}`
      yield* retrying(cluster, { operation, timeoutMs, topic: batch.topic }, (view) =>
        sendBatch({ cluster, view, batch, records, operation, timeoutMs, transactionalId })
      )
      sequences.set(place, baseSequence + batch.records.length)
    }),
    sendOffsets: (groupId, offsets) =>
      atGroup(cluster, { groupId, timeoutMs }, "TxnOffsetCommit", function* (address) {
        const body = { transactionalId, groupId, ...identity, topics: offsetsByTopic(offsets) }
        const { topics } = yield* cluster.request(address, { api: TxnOffsetCommit, ...PROTOCOL_2, body })
        const results = topics.flatMap(({ partitions }) => partitions)
        yield* checkErrorCodes(results, "TxnOffsetCommit")
      }),
    end: Effect.fnUntraced(function* (outcome) {
      const body = { transactionalId, ...identity, committed: outcome === "commit" }
      identity = yield* requestIdentity({ api: EndTxn, ...PROTOCOL_2, body })
      sequences.clear()
    })
  }
})

/** Returns a group's committed offsets, once no open transaction can change them. */
export const fetchStableOffsets = (
  cluster: Cluster,
  groupId: string,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<PartitionOffset>, ClusterError> => {
  const operation = `OffsetFetch of ${groupId}`
  return atGroup(cluster, { groupId, timeoutMs }, operation, function* (coordinator) {
    const group = { groupId, coordinator }
    const offsets = (yield* fetchGroupOffsets(cluster, [group], { requireStable: true })).get(groupId)!
    if ("_tag" in offsets) return yield* offsets
    if (offsets.every(({ offset }) => offset !== PENDING_OFFSET)) return offsets
    return yield* unavailable(operation, "a transaction has pending offsets")
  })
}

const offsetsByTopic = (offsets: ReadonlyArray<PartitionOffset>) =>
  byTopic(offsets, ({ partition, offset }) => ({
    partitionIndex: partition,
    committedOffset: offset,
    committedMetadata: null
  }))
