/** The requests of one transactional producer, sent to the handlers of transaction-agent.ts. */
import { Effect } from "effect"
import { produce } from "#core/agent/handlers/00-produce.ts"
import { offsetFetch } from "#core/agent/handlers/09-offset-fetch.ts"
import { findCoordinator } from "#core/agent/handlers/10-find-coordinator.ts"
import { initProducerId } from "#core/agent/handlers/22-init-producer-id.ts"
import { addPartitionsToTxn } from "#core/agent/handlers/24-add-partitions-to-txn.ts"
import { addOffsetsToTxn } from "#core/agent/handlers/25-add-offsets-to-txn.ts"
import { endTxn } from "#core/agent/handlers/26-end-txn.ts"
import { writeTxnMarkers } from "#core/agent/handlers/27-write-txn-markers.ts"
import { txnOffsetCommit } from "#core/agent/handlers/28-txn-offset-commit.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { TOPIC_NAME as name } from "../groups/coordinator/coordinator-world.ts"
import { GROUP } from "../log/features/transactions/transaction-driver.ts"
import { makeTransactionAgent } from "./transaction-agent.ts"

export const PRODUCER = { transactionalId: "payments", producerId: 0, producerEpoch: 0 }

export type Changes = Readonly<Record<string, unknown>>

/** Starts an agent. Each of the returned requests yields the name of its first error code. */
export const start = Effect.fnUntraced(function* (options?: Parameters<typeof makeTransactionAgent>[0]) {
  const parts = yield* makeTransactionAgent(options)
  const { send } = parts
  const named = <Response>(sent: Effect.Effect<Response>, codeOf: (response: Response) => number) =>
    Effect.map(sent, (response) => errorName(codeOf(response)))
  const topLevel = ({ errorCode }: { readonly errorCode: number }): number => errorCode
  const requests = {
    find: (key = "payments") => named(send(findCoordinator, 3, { keyType: 1, key }), topLevel),
    init: (changes: Changes = {}) =>
      named(
        send(initProducerId, 4, { transactionalId: "payments", transactionTimeoutMs: 1_000, ...changes }),
        topLevel
      ),
    addPartitions: (partitions = [0], seenSeq?: number) => {
      const body = { v3AndBelowTransactionalId: "payments", v3AndBelowProducerId: 0, v3AndBelowProducerEpoch: 0 }
      const sent = send(addPartitionsToTxn, 3, { ...body, v3AndBelowTopics: [{ name, partitions }] }, seenSeq)
      return named(sent, (response) => response.resultsByTopicV3AndBelow[0]!.resultsByPartition[0]!.partitionErrorCode)
    },
    addOffsets: () => named(send(addOffsetsToTxn, 3, { ...PRODUCER, groupId: GROUP }), topLevel),
    stage: (version: number, changes: Changes = {}, seenSeq?: number) => {
      const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset: 5, committedMetadata: null }] }]
      const sent = send(txnOffsetCommit, version, { ...PRODUCER, groupId: GROUP, topics, ...changes }, seenSeq)
      return named(sent, (response) => response.topics[0]!.partitions[0]!.errorCode)
    },
    end: (version: number, changes: Changes = {}) =>
      named(send(endTxn, version, { ...PRODUCER, committed: true, ...changes }), topLevel),
    write: (version: number, transactionalId: string | null = "payments", seenSeq?: number, baseSequence = 0) => {
      const records = buildBatch({
        ...PRODUCER,
        records: [{ key: null, value: null }],
        baseSequence,
        isTransactional: true
      })
      const topicData = [{ name, partitionData: [{ index: 0, records }] }]
      const sent = send(produce, version, { transactionalId, acks: -1, timeoutMs: 1_000, topicData }, seenSeq)
      return named(sent, (response) => response.responses[0]!.partitionResponses[0]!.errorCode)
    },
    mark: (transactionResult: boolean) => {
      const marker = { ...PRODUCER, transactionResult, coordinatorEpoch: 0, topics: [{ name, partitionIndexes: [0] }] }
      const sent = send(writeTxnMarkers, 1, { markers: [marker] })
      return named(sent, (response) => response.markers[0]!.topics[0]!.partitions[0]!.errorCode)
    },
    fetchOffset: (requireStable: boolean) =>
      Effect.map(
        send(offsetFetch, 7, { groupId: GROUP, topics: [{ name, partitionIndexes: [0] }], requireStable }),
        ({ topics }) => `${errorName(topics[0]!.partitions[0]!.errorCode)} ${topics[0]!.partitions[0]!.committedOffset}`
      )
  }
  return { ...parts, ...requests }
})
