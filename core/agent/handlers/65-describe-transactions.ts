/**
 * DescribeTransactions (key 65), v0 (KIP-664).
 *
 * Any agent responds from its own log state after a barrier. As in Kafka, a group in a transaction is shown as a
 * partition of `__consumer_offsets`. A transactional id that is listed twice is described once, because its transaction
 * may have thousands of partitions.
 */
import { Effect } from "effect"
import { type OpenTransaction } from "#core/log/features/transactions/open-transaction.ts"
import { CONSUMER_OFFSETS, coordinatorPartitionOf } from "#core/model/internal-topics.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { topicResource, transactionalIdResource } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { transactionStartMsOf, transactionStateOf } from "../transactions/transaction-states.ts"

type Described = ResponseInput<typeof DescribeTransactions>["transactionStates"][number]

const refused = (transactionalId: string, errorCode: number): Described => ({
  errorCode,
  transactionalId,
  transactionState: "",
  transactionTimeoutMs: 0,
  transactionStartTimeMs: 0,
  producerId: 0,
  producerEpoch: 0,
  topics: []
})

export const describeTransactions = defineHandler(DescribeTransactions, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* ({ transactionalIds }, _context, access) {
    const certainty = yield* confirmState(services.log)
    const describe = (transactionalId: string): Described => {
      if (certainty === "unconfirmed") return refused(transactionalId, errorCodes.COORDINATOR_NOT_AVAILABLE)
      if (!access.authorize("Describe", transactionalIdResource(transactionalId))) {
        return refused(transactionalId, errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
      }
      if (transactionalId === "") return refused(transactionalId, errorCodes.INVALID_REQUEST)
      const producer = services.log.state.transactions.get(transactionalId)
      if (producer === undefined) return refused(transactionalId, errorCodes.TRANSACTIONAL_ID_NOT_FOUND)
      const topics = producer.open === undefined ? [] : topicsOf(services, producer.open)
      return {
        errorCode: errorCodes.NONE,
        transactionalId,
        transactionState: transactionStateOf(producer),
        transactionTimeoutMs: producer.timeoutMs,
        transactionStartTimeMs: transactionStartMsOf(producer),
        producerId: producer.producerId,
        producerEpoch: producer.producerEpoch,
        topics: topics.filter(({ topic }) => access.allows("Describe", topicResource(topic)))
      }
    }
    return { transactionStates: Array.from(new Set(transactionalIds), describe) }
  })
)

/** Lists the transaction's partitions by topic name. Deleted topics are left out. */
const topicsOf = ({ log: { state }, settings }: AgentServices, open: OpenTransaction): Described["topics"] => {
  const topics = [...Map.groupBy(open.partitions(), ({ topicId }) => topicId)].flatMap(([topicId, places]) => {
    const topic = state.topicById(topicId)?.name
    return topic === undefined ? [] : [{ topic, partitions: places.map(({ partition }) => partition) }]
  })
  const count = state.topicByName(CONSUMER_OFFSETS)?.partitions.length ?? settings.offsetsTopicPartitions
  const ofGroups = new Set(Array.from(open.groupIds(), (groupId) => coordinatorPartitionOf(groupId, count)))
  return ofGroups.size === 0 ? topics : [...topics, { topic: CONSUMER_OFFSETS, partitions: [...ofGroups] }]
}
