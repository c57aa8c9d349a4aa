/**
 * DescribeProducers (key 61), v0 (KIP-664).
 *
 * Returns the idempotent and transactional producers of a partition from the log state. A producer's timestamp is the
 * commit time of its last batch or marker. Its coordinator epoch is -1 until it has ended a transaction, and then 0. A
 * partition that is listed twice is described once, because it may have thousands of producers.
 */
import { Effect } from "effect"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { lastAcceptedSequence, unlessEmpty } from "#core/log/state/producer-states.ts"
import { topicNameProblem } from "#core/model/topic-name.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { DONE, errorCodes, type Outcome, refusal } from "#core/protocol/error-codes.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { confirmState, findPartitionByName } from "#core/server/topic-lookup.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { TOPIC_DENIED } from "#core/security/requests/access-checks.ts"
import { UNTRACKED_KEY } from "#core/log/state/producer-id-ranges.ts"

type PartitionResponse = ResponseInput<typeof DescribeProducers>["topics"][number]["partitions"][number]

const activeProducers = (
  state: LogState,
  { producers, transactions }: PartitionState
): PartitionResponse["activeProducers"] =>
  [...(producers?.entries() ?? [])]
    .filter(([key]) => key !== UNTRACKED_KEY)
    .map(([producerId, producer]) => ({
      producerId,
      producerEpoch: producer.epoch,
      lastSequence: lastAcceptedSequence(unlessEmpty(producer)),
      lastTimestamp: producer.seenMs,
      coordinatorEpoch: (state.transactions.ofProducer(producerId)?.endedSeq ?? 0) > 0 ? 0 : -1,
      currentTxnStartOffset: transactions?.open.get(producerId) ?? -1
    }))

export const describeProducers = defineHandler(DescribeProducers, PER_RESOURCE, ({ log }) =>
  Effect.fnUntraced(function* (request, _context, access) {
    const certainty = yield* confirmState(log)
    const describe = (name: string, partitionIndex: number): PartitionResponse => {
      const failed = (outcome: Outcome): PartitionResponse => ({ partitionIndex, ...outcome, activeProducers: [] })
      const wrongName = topicNameProblem(name)
      if (wrongName !== undefined) return failed(refusal(errorCodes.INVALID_TOPIC_EXCEPTION, wrongName))
      if (!access.authorize("Read", topicResource(name))) return failed(TOPIC_DENIED)
      const partition = findPartitionByName(log.state, name, partitionIndex, certainty)
      if (typeof partition === "number") return failed({ errorCode: partition, errorMessage: null })
      return { partitionIndex, ...DONE, activeProducers: activeProducers(log.state, partition) }
    }
    const topics = [...Map.groupBy(request.topics, ({ name }) => name)].map(([name, listed]) => {
      const indexes = new Set(listed.flatMap(({ partitionIndexes }) => partitionIndexes))
      return { name, partitions: Array.from(indexes, (index) => describe(name, index)) }
    })
    return { topics }
  })
)
