/** A simulated cluster with a share group, whose workers send one request at a time under the control of a test. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { buildProduceRequest } from "#core/client/produce-request.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { ACCEPT, RENEW } from "#core/groups/shares/acknowledgements.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedCluster, TOPIC } from "../database-outage/scripted-cluster.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type SimClient } from "../workload/client.ts"

export const GROUP = "workers"
const GROUP_RESOURCE = 32

export class JobQueue {
  readonly script: ScriptedCluster
  readonly admin: SimClient
  readonly topicId: string

  constructor(configs = {}, agentsPerRegion = [1, 1, 1], plan = {}) {
    this.script = new ScriptedCluster(1, agentsPerRegion, plan)
    this.admin = this.script.client(REGIONS[1])
    this.script.run(1_000)
    this.topicId = this.state.topicByName(TOPIC)!.topicId
    const changes = Object.entries({ "share.auto.offset.reset": "earliest", ...configs }).map(([name, value]) => ({
      name,
      value,
      configOperation: 0
    }))
    const resources = [{ resourceType: GROUP_RESOURCE, resourceName: GROUP, configs: changes }]
    assert.equal(this.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false }).responses[0].errorCode, 0)
  }

  get state() {
    return this.script.cluster.agents.find(({ region }) => region === REGIONS[1])!.running!.log.state
  }

  request(api, version, body, client = this.admin) {
    return this.script.complete(client.process, client.ask(api, version, body)).answer
  }

  /** Writes one batch to the first partition. */
  add(count, { transactionalId = null, ...fields } = {}): void {
    const record = { key: null, value: Buffer.from("job"), timestampMs: EPOCH_MS + Math.floor(this.script.world.nowMs) }
    const records = buildBatch({ records: Array.from({ length: count }, () => record), ...fields })
    const { responses } = this.request(
      Produce,
      12,
      buildProduceRequest([{ topic: TOPIC, partition: 0, records }], 5_000, transactionalId)
    )
    assert.equal(responses[0].partitionResponses[0].errorCode, 0)
  }

  /** Returns the start offset and the lag. */
  progress(partition = 0) {
    const groups = [{ groupId: GROUP, topics: [{ topicName: TOPIC, partitions: [partition] }] }]
    const [{ startOffset, lag }] = this.request(DescribeShareGroupOffsets, 1, { groups }).groups[0].topics[0].partitions
    return [startOffset, lag]
  }

  join(region: number): Worker {
    const worker = new Worker(this, this.script.client(REGIONS[region]))
    assert.equal(worker.heartbeat({ subscribedTopicNames: [TOPIC] }).errorCode, 0)
    return worker
  }
}

export class Worker {
  readonly client: SimClient
  readonly ids: { groupId: string; memberId: string }
  sessionEpoch = 0
  memberEpoch = 0
  accepted = 0
  readonly #queue: JobQueue

  constructor(queue: JobQueue, client: SimClient) {
    this.#queue = queue
    this.client = client
    this.ids = { groupId: GROUP, memberId: client.process.name }
  }

  heartbeat(fields = {}) {
    const response = this.#queue.request(
      ShareGroupHeartbeat,
      1,
      { ...this.ids, memberEpoch: this.memberEpoch, ...fields },
      this.client
    )
    if (response.errorCode === 0) this.memberEpoch = response.memberEpoch
    return response
  }

  /** Returns the acquired ranges as `FIRST-LAST#COUNT`, or the name of the error. A batch is `[first, last, ...types]`. */
  fetch(maxRecords = 500, batches = [], fields = {}): string {
    const { errorCode, acquired } = this.#queue.script.complete(
      this.client.process,
      this.fetching(maxRecords, batches, fields)
    )
    if (errorCode !== 0) return errorName(errorCode)
    return acquired
      .map(({ firstOffset, lastOffset, deliveryCount }) => `${firstOffset}-${lastOffset}#${deliveryCount}`)
      .join(" ")
  }

  fetching(maxRecords, batches = [], fields = {}) {
    const limits = { maxRecords, maxWaitMs: 1_000, minBytes: 1, batchSize: maxRecords, shareAcquireMode: 1 }
    const request = { ...this.#next(batches), ...limits, forgottenTopicsData: [], ...fields }
    return Effect.map(this.client.ask(ShareFetch, 2, request), ({ answer }) => {
      const {
        errorCode = 0,
        acknowledgeErrorCode = 0,
        acquiredRecords: acquired = [],
        records
      } = answer.responses[0]?.partitions[0] ?? {}
      const has = (offset) =>
        batchHeader.someBatch(
          records,
          (bytes, at) => batchHeader.baseOffset(bytes, at) <= offset && offset < batchHeader.nextOffset(bytes, at)
        )
      assert(
        acquired.every(({ firstOffset, lastOffset }) => has(firstOffset) && has(lastOffset)),
        "the response has the acquired records"
      )
      return { errorCode: answer.errorCode || acknowledgeErrorCode || errorCode, acquired }
    })
  }

  acknowledge(...batches): string {
    const isRenewAck = batches.some((batch) => batch.slice(2).includes(RENEW))
    const { errorCode, responses } = this.#queue.request(
      ShareAcknowledge,
      2,
      { ...this.#next(batches), isRenewAck },
      this.client
    )
    return errorName(errorCode || responses[0].partitions[0].errorCode)
  }

  /** Accepts jobs in the background, and takes `jobMs` for each. */
  work(jobMs: number): void {
    const cycle = (batches) =>
      Effect.flatMap(this.fetching(500, batches), ({ acquired }) => {
        const count = acquired.reduce((sum, { firstOffset, lastOffset }) => sum + lastOffset - firstOffset + 1, 0)
        this.accepted += count
        return Effect.flatMap(Effect.sleep(count * jobMs), () =>
          cycle(acquired.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset, ACCEPT]))
        )
      })
    this.client.process.fork(cycle([]))
  }

  #next(batches) {
    const acknowledgementBatches = batches.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => ({
      firstOffset,
      lastOffset,
      acknowledgeTypes
    }))
    const topics = [{ topicId: this.#queue.topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }]
    return { ...this.ids, shareSessionEpoch: this.sessionEpoch++, topics }
  }
}
