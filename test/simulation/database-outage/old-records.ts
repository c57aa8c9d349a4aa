/** A cluster whose first partition has records that only index pages locate, and the requests that read them. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { buildProduceRequest } from "#core/client/produce-request.ts"
import { type Settings } from "#core/config/settings.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { ARCHIVE_PREFIX } from "#replication/archive/layout.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { changeLimits } from "../../support/limits.ts"
import { INDEX_FLUSH_MAX_MS } from "../cluster/agent.ts"
import { RARE_POLLS } from "../cluster/cluster.ts"
import { REGIONS } from "../cluster/regions.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type SimClient } from "../workload/client.ts"
import { ScriptedCluster, TOPIC } from "./scripted-cluster.ts"

export const [LATEST, EARLIEST] = [-1, -2]
export const READ_COMMITTED = 1

/** A record's timestamp follows from its offset. */
export const timestampAt = (offset: number): number => EPOCH_MS + offset

export class OldRecords {
  readonly script: ScriptedCluster
  /** The first offsets of the aborted transactions. */
  readonly aborted: Array<number> = []
  endOffset = 0
  readonly #writer: SimClient
  readonly #reader: SimClient

  constructor(settings: Partial<Settings> = {}) {
    onTestFinished(changeLimits({ abortsSealedMin: 1 }))
    this.script = new ScriptedCluster(1, [1, 1, 1], {
      indexFlusher: undefined,
      settings: { ...RARE_POLLS, ...settings }
    })
    this.#writer = this.script.client(REGIONS[0])
    this.#reader = this.script.client(REGIONS[2])
  }

  /** Writes records and aborted transactions, and waits until they have left the log state and are archived. */
  write(rounds: number): void {
    for (let round = 0; round < rounds; round++) {
      for (let count = 0; count < 4; count++) this.append()
      const transactionalId = "aborting"
      const { producerId, producerEpoch } = this.#send(this.#writer, InitProducerId, 4, {
        transactionalId,
        transactionTimeoutMs: 10_000
      })
      this.aborted.push(this.endOffset)
      this.append({ producerId, producerEpoch, baseSequence: 0, isTransactional: true }, transactionalId)
      const ended = this.#send(this.#writer, EndTxn, 5, {
        transactionalId,
        producerId,
        producerEpoch,
        committed: false
      })
      assert.strictEqual(errorName(ended.errorCode), "NONE")
      this.endOffset++
    }
    // Aborted transactions move to pages with the second flush.
    this.script.run(2 * INDEX_FLUSH_MAX_MS)
    this.append()
    this.script.run(2 * INDEX_FLUSH_MAX_MS + archiveLimits.trickleIntervalMs)
    const partition = this.script.cluster.agents[0]!.running!.log.state.topicByName(TOPIC)!.partitions[0]!
    assert.strictEqual(partition.residentOffset, this.endOffset)
    assert.isAbove(partition.transactions!.aborts!.pagedOffset, this.aborted.at(-1)!)
  }

  append(fields: Partial<NewBatch> = {}, transactionalId: string | null = null): void {
    assert.strictEqual(this.#produce(this.#writer, fields, transactionalId), "NONE")
    this.endOffset++
  }

  /** Returns a function that removes everything that has been added to the archive in the meantime, until it is undone. */
  markArchive(): () => () => void {
    const { buckets } = this.script.cluster
    const known = new Set(buckets.flatMap((bucket) => bucket.keys(ARCHIVE_PREFIX)))
    return () => {
      const added = buckets.flatMap((bucket) =>
        bucket
          .keys(ARCHIVE_PREFIX)
          .flatMap((key) => (known.has(key) ? [] : [{ bucket, key, bytes: bucket.stored(key)! }]))
      )
      for (const { bucket, key } of added) bucket.lose(key)
      return () => added.forEach(({ bucket, key, bytes }) => bucket.plant(key, bytes))
    }
  }

  /** All requests except those of `write` and `append` go to the agent of the last region. */
  request<A extends Api>(api: A, version: number, body: RequestInput<A>): ResponseOf<A> {
    return this.#send(this.#reader, api, version, body)
  }

  /** Opens a new connection, and returns whether the agent has accepted it. */
  connect(): boolean {
    const { process, close, session } = this.#reader
    return this.script.complete(process, Effect.isSuccess(Effect.andThen(close, session)))
  }

  produce(): string {
    return this.#produce(this.#reader, {}, null)
  }

  fetch(fetchOffset: number, isolationLevel = 0, topic = TOPIC) {
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 200 }] }]
    const { responses } = this.request(Fetch, 11, { maxWaitMs: 0, minBytes: 0, isolationLevel, topics })
    const { errorCode, records, abortedTransactions } = responses[0]!.partitions[0]!
    const bytes = Buffer.concat([records ?? []].flat())
    const offsets: Array<number> = []
    batchHeader.walkBatches(bytes, (at) => {
      const offset = batchHeader.baseOffset(bytes, at)
      if (!batchHeader.isControl(bytes, at))
        assert.strictEqual(batchHeader.maxTimestamp(bytes, at), timestampAt(offset))
      offsets.push(offset)
    })
    const aborted = (abortedTransactions ?? []).map(({ firstOffset }) => firstOffset)
    return { error: errorName(errorCode), offsets, aborted }
  }

  /** Reads the whole partition with read_committed, and checks every offset and every aborted transaction. */
  checkAllReadable(): void {
    const aborted = new Set<number>()
    for (let next = 0; next < this.endOffset;) {
      const read = this.fetch(next, READ_COMMITTED)
      assert.deepEqual([read.error, read.offsets[0]], ["NONE", next])
      for (const offset of read.aborted) aborted.add(offset)
      next += read.offsets.length
    }
    assert.deepEqual([...aborted], this.aborted)
  }

  /** Returns the offset, or the name of the error. */
  listOffset(timestamp: number): number | string {
    const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, timestamp }] }]
    const response = this.request(ListOffsets, 5, { replicaId: -1, isolationLevel: 0, topics })
    const { errorCode, offset } = response.topics[0]!.partitions[0]!
    return errorCode === 0 ? Number(offset) : errorName(errorCode)
  }

  #produce(client: SimClient, fields: Partial<NewBatch>, transactionalId: string | null): string {
    const record = { key: null, value: Buffer.from("value"), timestampMs: timestampAt(this.endOffset) }
    const batch = { topic: TOPIC, partition: 0, records: buildBatch({ records: [record], ...fields }) }
    const { responses } = this.#send(client, Produce, 12, buildProduceRequest([batch], 5_000, transactionalId))
    return errorName(responses[0]!.partitionResponses[0]!.errorCode)
  }

  #send<A extends Api>(client: SimClient, api: A, version: number, body: RequestInput<A>): ResponseOf<A> {
    return this.script.complete(client.process, client.ask(api, version, body)).answer
  }
}
