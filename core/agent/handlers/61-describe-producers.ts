/**
 * DescribeProducers (key 61), v0 (KIP-664).
 *
 * Returns the idempotent and transactional producers of a partition from the log state. A producer's timestamp is the
 * commit time of its last batch or marker. Its coordinator epoch is -1 until it has ended a transaction, and then 0. A
 * partition that is listed twice is described once, because it may have thousands of producers.
 */
import { Effect } from "effect"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { lastAcceptedSequence } from "#core/log/state/producer-states.ts"
import { topicNameProblem } from "#core/model/topic-name.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { errorCodes, errorMessageOf } from "#core/protocol/error-codes.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { findPartition, confirmState } from "#core/server/topic-lookup.ts"
import { topicResource } from "#core/security/acl.ts"
import { TOPIC_DENIED } from "../security/access-checks.ts"
import { UNTRACKED_KEY } from "#core/log/state/producer-id-ranges.ts"

type Request = RequestOf<typeof DescribeProducers>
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
      lastSequence: lastAcceptedSequence(producer),
      lastTimestamp: producer.seenMs,
      coordinatorEpoch: (state.transactions.ofProducer(producerId)?.endedSeq ?? 0) > 0 ? 0 : -1,
      currentTxnStartOffset: transactions?.open.get(producerId) ?? -1
    }))

const partitionsByName = (topics: Request["topics"]): ReadonlyMap<string, ReadonlySet<number>> => {
  const byName = new Map<string, Set<number>>()
  for (const { name, partitionIndexes } of topics) {
    const known = byName.get(name) ?? new Set()
    for (const partition of partitionIndexes) known.add(partition)
    byName.set(name, known)
  }
  return byName
}

export const describeProducers = defineHandler(
  DescribeProducers,
  PER_RESOURCE,
  ({ log }) =>
    ({ topics }, _context, access) =>
      Effect.map(confirmState(log), (certainty) => ({
        throttleTimeMs: 0,
        topics: Array.from(partitionsByName(topics), ([name, partitionIndexes]) => {
          const wrongName = topicNameProblem(name)
          const topic = log.state.topicByName(name)
          const describe = (partitionIndex: number): PartitionResponse => {
            const failed = (errorCode: number, errorMessage: string | null): PartitionResponse => ({
              partitionIndex,
              errorCode,
              errorMessage,
              activeProducers: []
            })
            if (wrongName !== undefined) return failed(errorCodes.INVALID_TOPIC_EXCEPTION, errorMessageOf(wrongName))
            if (!access.authorize("Read", topicResource(name)))
              return failed(TOPIC_DENIED.errorCode, TOPIC_DENIED.errorMessage)
            const partition = findPartition(topic, { name, topicId: UUID_ZERO }, partitionIndex, certainty)
            return typeof partition === "number"
              ? failed(partition, null)
              : { ...failed(errorCodes.NONE, null), activeProducers: activeProducers(log.state, partition) }
          }
          return { name, partitions: Array.from(partitionIndexes, describe) }
        })
      }))
)
