/**
 * AddPartitionsToTxn (key 24), v0-5.
 *
 * Producers of transaction protocol 1 send v0-3. Either all partitions are added or none: if one partition has an
 * error, the others get OPERATION_NOT_ATTEMPTED.
 *
 * v4+ is the form that Kafka's brokers send to each other. It requires ClusterAction instead of permissions on the
 * transactional id and the topics, has many transactions, and can verify partitions instead of adding them.
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import { type Access, FULL_ACCESS } from "#core/security/authorization/access.ts"
import { ERROR_UNCONFIRMED, errorOfTransactionResult } from "#core/log/kafka-error.ts"
import { currentProducer } from "#core/log/features/transactions/transaction-rules.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { writeRefusalOf } from "#core/produce/write-policy.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { CLUSTER, topicResource, transactionalIdResource } from "#core/security/rules/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"
import {
  type Certainty,
  confirmState,
  findPartitionByName,
  referenceTo,
  repeatedOf
} from "#core/server/topic-lookup.ts"
import { confirmIfDenied, confirmIfMissingOrDenied } from "#core/security/requests/access-checks.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { submitTransactionCommand, transactionalIdProblem } from "../transactions/transaction-handler.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"

type Transaction = RequestOf<typeof AddPartitionsToTxn>["transactions"][number]

/** The first version that brokers send. */
const BROKER_VERSION = 4

export const addPartitionsToTxn = defineHandler(AddPartitionsToTxn, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    if (context.apiVersion >= BROKER_VERSION) {
      yield* confirmIfDenied(services.log, access, "ClusterAction", [CLUSTER])
      if (!access.authorize("ClusterAction", CLUSTER)) {
        return { errorCode: errorCodes.CLUSTER_AUTHORIZATION_FAILED, resultsByTransaction: [] }
      }
      // A transaction that is listed again must see the effect of its earlier item.
      const isOrdered = repeatedOf(request.transactions.map(({ transactionalId }) => transactionalId)).size > 0
      const results = request.transactions.map((transaction) =>
        Effect.map(addOrVerify(services, context, FULL_ACCESS, transaction), (topicResults) => ({
          transactionalId: transaction.transactionalId,
          topicResults
        }))
      )
      const resultsByTransaction = yield* isOrdered ? Effect.all(results) : changeItems(results)
      return { errorCode: errorCodes.NONE, resultsByTransaction }
    }
    const transaction: Transaction = {
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
      verifyOnly: false,
      topics: request.v3AndBelowTopics
    }
    const resource = transactionalIdResource(transaction.transactionalId)
    yield* confirmIfDenied(services.log, access, "Write", [resource])
    const resultsByTopicV3AndBelow = access.authorize("Write", resource)
      ? yield* addOrVerify(services, context, access, transaction)
      : resultsOf(transaction, () => errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    return { resultsByTopicV3AndBelow }
  })
)

const resultsOf = ({ topics }: Transaction, errorOf: (name: string, partition: number) => number) =>
  topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: errorOf(name, partitionIndex)
    }))
  }))

const addOrVerify = Effect.fnUntraced(function* (
  services: AgentServices,
  context: RequestContext,
  access: Access,
  transaction: Transaction
) {
  const { log, buffer, refusals } = services
  const { verifyOnly, topics, ...producer } = transaction
  const references = topics.map(({ name, partitions }) => ({ ...referenceTo(name), partitions }))
  // A topic that looks like a mirror topic may already have been promoted.
  const certainty = yield* verifyOnly || topics.some(({ name }) => isMirrored(log.state.topicByName(name)))
    ? confirmState(log)
    : confirmIfMissingOrDenied(log, access, "Write", references)
  const denied = new Set(
    topics.map(({ name }) => name).filter((name) => !access.authorize("Write", topicResource(name)))
  )
  const problemOf = (name: string, partition: number): number | undefined =>
    denied.has(name) ? errorCodes.TOPIC_AUTHORIZATION_FAILED : partitionProblem(services, name, partition, certainty)
  if (topics.some(({ name, partitions }) => partitions.some((partition) => problemOf(name, partition) !== undefined))) {
    const forwarded = topics.find(({ name }) => !denied.has(name) && buffer.isForwarded(log.state.topicByName(name)))
    if (forwarded !== undefined)
      yield* refusals.transactionOnForwardedTopic(context, producer.transactionalId, forwarded.name)
    return resultsOf(transaction, (name, partition) => problemOf(name, partition) ?? errorCodes.OPERATION_NOT_ATTEMPTED)
  }
  const placeOf = (name: string, partition: number): TopicPartition => ({
    topicId: log.state.topicByName(name)!.topicId,
    partition
  })
  if (verifyOnly) {
    return resultsOf(transaction, (name, partition) =>
      verify(services, transaction, placeOf(name, partition), certainty)
    )
  }
  // A client may repeat partitions without limit, but a command must fit into a log entry.
  const byName = Map.groupBy(topics, ({ name }) => name)
  const partitions = [...byName].flatMap(([name, listed]) =>
    Array.from(new Set(listed.flatMap((topic) => topic.partitions)), (partition) => placeOf(name, partition))
  )
  const { errorCode } = yield* submitTransactionCommand(services, context, {
    kind: "extend-transaction",
    ...producer,
    seenSeq: context.seenSeq,
    partitions,
    groupIds: []
  })
  return resultsOf(transaction, () => errorCode)
})

/** Returns the error for a partition that no transaction may include, or undefined if there is none. */
const partitionProblem = ({ log }: AgentServices, name: string, partition: number, certainty: Certainty) => {
  const found = findPartitionByName(log.state, name, partition, certainty)
  // Clients retry only the errors of a coordinator in this API.
  if (typeof found === "number") return found === ERROR_UNCONFIRMED ? errorCodes.COORDINATOR_NOT_AVAILABLE : found
  if (isInternalTopic(name)) return errorCodes.INVALID_TOPIC_EXCEPTION
  if (!isMirrored(found.topic)) return undefined
  const [errorCode] = writeRefusalOf(found.topic, { certainty, databaseMs: log.databaseMs() })
  return errorCode === errorCodes.POLICY_VIOLATION ? errorCode : errorCodes.COORDINATOR_LOAD_IN_PROGRESS
}

const verify = ({ log }: AgentServices, transaction: Transaction, place: TopicPartition, certainty: Certainty) => {
  if (transactionalIdProblem(transaction.transactionalId) !== undefined) return errorCodes.INVALID_REQUEST
  if (certainty === "unconfirmed") return errorCodes.COORDINATOR_NOT_AVAILABLE
  const producer = currentProducer(log.state.transactions, transaction)
  if (typeof producer === "string") return errorOfTransactionResult(producer, true)
  return producer.open?.hasPartition(place) === true ? errorCodes.NONE : errorCodes.TRANSACTION_ABORTABLE
}
