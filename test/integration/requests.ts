/** Helpers for requests that must succeed at the first attempt. Each uses partition 0 of its topic. */
import { strict as assert } from "node:assert"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { until } from "../support/until.ts"
import { type KafkaClient } from "./kafka-client.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"

function succeeded<Response extends { readonly errorCode: number }>(response: Response): Response {
  assert.equal(errorName(response.errorCode), "NONE", JSON.stringify(response))
  return response
}

export async function clusterCommand<Result>(client: KafkaClient, command: string, args: object): Promise<Result> {
  const { result } = succeeded(await client.request(ClusterCommand, 0, { command, arguments: JSON.stringify(args) }))
  return JSON.parse(result.toString()) as Result
}

export async function configureTopic(
  client: KafkaClient,
  topic: string,
  values: Readonly<Record<string, number | string>>
): Promise<void> {
  const configs = Object.entries(values).map(([name, value]) => ({ name, configOperation: 0, value: String(value) }))
  const resources = [{ resourceType: RESOURCE_TYPES.topic, resourceName: topic, configs }]
  succeeded((await client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })).responses[0]!)
}

/** Produces a batch and returns its offset. A transactional batch uses the Produce version of its protocol. */
export async function produce(
  client: KafkaClient,
  name: string,
  batch: NewBatch,
  transaction?: Transaction
): Promise<number> {
  const records = buildBatch({ ...batch, ...(transaction && { ...transaction.producer, isTransactional: true }) })
  const { responses } = await client.request(Produce, transaction?.protocol === 2 ? 12 : 9, {
    transactionalId: transaction?.producer.transactionalId ?? null,
    acks: -1,
    timeoutMs: 60_000,
    topicData: [{ name, partitionData: [{ index: 0, records }] }]
  })
  return succeeded(responses[0]!.partitionResponses[0]!).baseOffset
}

/** A transaction as plain data, so that another process can continue it. */
export interface Transaction {
  readonly producer: ProducerIdentity & { readonly transactionalId: string }
  readonly protocol: 1 | 2
}

/** Initializes a producer for one transaction, which may write to these topics. */
export async function beginTransaction(
  client: KafkaClient,
  transactionalId: string,
  protocol: Transaction["protocol"],
  topics: ReadonlyArray<string>
): Promise<Transaction> {
  const init = { transactionalId, transactionTimeoutMs: 900_000 }
  const { producerId, producerEpoch } = succeeded(await client.request(InitProducerId, 4, init))
  if (protocol === 1) {
    // The response is not checked, because the transaction's writes fail if this request has failed.
    await client.request(AddPartitionsToTxn, 3, {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: topics.map((name) => ({ name, partitions: [0] }))
    })
  }
  return { producer: { transactionalId, producerId, producerEpoch }, protocol }
}

export async function stageOffset(
  client: KafkaClient,
  { producer, protocol }: Transaction,
  { groupId, topic, offset }: { readonly groupId: string; readonly topic: string; readonly offset: number }
): Promise<void> {
  if (protocol === 1) succeeded(await client.request(AddOffsetsToTxn, 3, { ...producer, groupId }))
  const topics = [{ name: topic, partitions: [{ partitionIndex: 0, committedOffset: offset, committedMetadata: "" }] }]
  const staged = await until("the coordinator is loaded", async () => {
    const response = await client.request(TxnOffsetCommit, protocol === 1 ? 4 : 5, { ...producer, groupId, topics })
    return response.topics[0]!.partitions.find(
      ({ errorCode }) => errorName(errorCode) !== "COORDINATOR_LOAD_IN_PROGRESS"
    )
  })
  succeeded(staged)
}

export async function endTransaction(
  client: KafkaClient,
  { producer, protocol }: Transaction,
  outcome: "committed" | "aborted"
): Promise<void> {
  succeeded(await client.request(EndTxn, protocol === 1 ? 4 : 5, { ...producer, committed: outcome === "committed" }))
}
