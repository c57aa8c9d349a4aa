/** The requests of a transactional producer, and the requests that show their effects, as steps of a sequence. */
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { WriteTxnMarkers } from "#core/protocol/api/27-write-txn-markers.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import {
  type Body,
  type ProducerBatch,
  type Reference,
  type Step,
  type Steps,
  group,
  producerEpoch,
  producerId,
  topic,
  topicId,
  transactionalId
} from "./step.ts"
import { timeoutMs } from "./written/set-up.ts"

/** In generation 2 (KIP-890), a write adds its partition to the transaction, and each transaction has its own epoch. */
export type Generation = 1 | 2
export const GENERATIONS: ReadonlyArray<Generation> = [1, 2]

/** A partition of one of the sequence's own topics. */
export type Partition = readonly [topic: string, index: number]

export const READ_UNCOMMITTED = 0
export const READ_COMMITTED = 1

/** Builds the requests of one producer, in the newest versions of its protocol generation. */
export class TransactionalProducer {
  /** The transactional id, without the prefix of the sequence. */
  readonly name: string
  readonly generation: Generation
  readonly #epochPlus: number

  constructor(name: string, generation: Generation, epochPlus = 0) {
    this.name = name
    this.generation = generation
    this.#epochPlus = epochPlus
  }

  /** Returns the same producer with a wrong epoch. With -1, its requests are those of a zombie, or retries. */
  withEpoch(plus: number): TransactionalProducer {
    return new TransactionalProducer(this.name, this.generation, plus)
  }

  get identity(): { readonly producerId: Reference; readonly producerEpoch: Reference } {
    return { producerId: producerId(this.name), producerEpoch: producerEpoch(this.name, this.#epochPlus) }
  }

  get #sender(): Body {
    return { slot: this.name, transactionalId: transactionalId(this.name) }
  }

  /** Starts a new instance of the producer. */
  init(): Step {
    return { api: InitProducerId, version: 5, body: { ...this.#sender, transactionTimeoutMs: 600_000 } }
  }

  /** Requests the next epoch for the running instance (KIP-360). */
  bumpEpoch(): Step {
    return changed(this.init(), this.identity)
  }

  addPartitions(...partitions: ReadonlyArray<Partition>): Step {
    const body = {
      v3AndBelowTransactionalId: transactionalId(this.name),
      v3AndBelowProducerId: this.identity.producerId,
      v3AndBelowProducerEpoch: this.identity.producerEpoch,
      v3AndBelowTopics: byTopic(partitions).map(([name, indexes]) => ({ name, partitions: indexes }))
    }
    return { api: AddPartitionsToTxn, version: 3, body }
  }

  addOffsets(groupName: string): Step {
    return { api: AddOffsetsToTxn, version: 4, body: { ...this.#sender, ...this.identity, groupId: group(groupName) } }
  }

  produce([name, index]: Partition, batch: Partial<ProducerBatch> = {}): Step {
    const records: ProducerBatch = {
      $: "producerBatch",
      slot: this.name,
      partition: `${name}-${index}`,
      epochPlus: this.#epochPlus,
      sequencePlus: 0,
      isTransactional: true,
      ...batch
    }
    const topicData = [{ name: topic(name), topicId: topicId(name), partitionData: [{ index, records }] }]
    const version = this.generation === 1 ? 11 : 13
    return { api: Produce, version, body: { ...this.#sender, acks: -1, timeoutMs, topicData } }
  }

  commitOffsets(groupName: string, committedOffset: number, ...partitions: ReadonlyArray<Partition>): Step {
    const topics = byTopic(partitions).map(([name, indexes]) => ({
      name,
      partitions: indexes.map((partitionIndex) => ({ partitionIndex, committedOffset, committedMetadata: "metadata" }))
    }))
    const body = { ...this.#sender, ...this.identity, groupId: group(groupName), topics }
    return { api: TxnOffsetCommit, version: this.generation === 1 ? 4 : 5, body }
  }

  end(result: "commit" | "abort"): Step {
    const body = { ...this.#sender, ...this.identity, committed: result === "commit" }
    return { api: EndTxn, version: this.generation === 1 ? 4 : 5, body }
  }

  /** Writes one record in the transaction, as a client does. */
  write(partition: Partition): Steps {
    return required(...(this.generation === 1 ? [this.addPartitions(partition)] : []), this.produce(partition))
  }

  /** Adds one committed offset to the transaction, as a client does. */
  sendOffset(groupName: string, offset: number, partition: Partition): Steps {
    const added = this.generation === 1 ? [this.addOffsets(groupName)] : []
    return required(...added, this.commitOffsets(groupName, offset, partition))
  }

  /** The request with which an admin client aborts a hanging transaction in one partition. */
  writeMarker([name, index]: Partition, marker: Body = {}): Step {
    const topics = [{ name: topic(name), partitionIndexes: [index] }]
    const markers = [{ ...this.identity, transactionResult: false, topics, coordinatorEpoch: 0, ...marker }]
    return { api: WriteTxnMarkers, version: 2, body: { markers } }
  }

  describe(): Step {
    return { api: DescribeTransactions, version: 0, body: { transactionalIds: [transactionalId(this.name)] } }
  }
}

export const changed = (step: Step, change: Body): Step => ({ ...step, body: { ...step.body, ...change } })

/** Marks steps that later steps depend on. */
export const required = (...steps: Steps): Steps => steps.map((step) => ({ ...step, mustWork: true }))

/** Sets the text that identifies the steps in a report of differences, and in allowed.ts. Required steps get none. */
export const titled = (what: string, ...steps: Steps): Steps =>
  steps.map((step) => {
    if (step.mustWork === true) return step
    return { ...step, what: step.what === undefined ? what : `${what}, ${step.what}` }
  })

export const fetchRecords = ([name, partition]: Partition, isolationLevel: number, fetchOffset = 0): Step => {
  const partitions = [{ partition, fetchOffset, partitionMaxBytes: 1_000_000 }]
  const topics = [{ topic: topic(name), topicId: topicId(name), partitions }]
  return { api: Fetch, version: 12, body: { replicaId: -1, maxWaitMs: 0, minBytes: 0, isolationLevel, topics } }
}

export const listOffset = ([name, partitionIndex]: Partition, isolationLevel: number, timestamp = -1): Step => {
  const topics = [{ name: topic(name), partitions: [{ partitionIndex, timestamp }] }]
  return { api: ListOffsets, version: 9, body: { replicaId: -1, isolationLevel, topics } }
}

export const describeProducers = ([name, index]: Partition): Step => ({
  api: DescribeProducers,
  version: 0,
  body: { topics: [{ name: topic(name), partitionIndexes: [index] }] }
})

/** Without partitions, the step fetches all offsets of the group. */
export const fetchOffsets = (
  groupName: string,
  requireStable: boolean,
  ...partitions: ReadonlyArray<Partition>
): Step => {
  const named = byTopic(partitions).map(([name, partitionIndexes]) => ({
    name,
    topicId: topicId(name.name),
    partitionIndexes
  }))
  const request = { groupId: group(groupName), topics: named.length === 0 ? null : named }
  return { api: OffsetFetch, version: 9, body: { ...request, groups: [request], requireStable } }
}

const byTopic = (partitions: ReadonlyArray<Partition>) =>
  [...Map.groupBy(partitions, ([name]) => name)].map(
    ([name, own]) => [topic(name), own.map(([, index]) => index)] as const
  )
