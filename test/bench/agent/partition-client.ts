/**
 * The requests with which `partition-life.ts` handles very many partitions. Each request covers about 1,000 partitions,
 * and every response is checked. A client library would use more CPU time than the agents do.
 */
import { strict as assert } from "node:assert"
import { setTimeout as delay } from "node:timers/promises"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type RawConnection, send, withConnection } from "../raw-connection.ts"

export interface Shape {
  readonly topics: number
  readonly partitionsPerTopic: number
}

const PARTITIONS_PER_REQUEST = 1_000
const TIMEOUT_MS = 30_000
const ATTEMPTS_MAX = 60
const RETRY_MS = 1_000
const GROUP_ID = "all-partitions"
const VALUE = Buffer.alloc(100, "v")
const FETCH_BYTES_MAX = 16 * 1024 * 1024
/** A fetch may return only some of its partitions, so it is repeated for the others, at most this often. */
const FETCH_ROUNDS_MAX = 1_000

function assertNoErrors(
  what: string,
  results: ReadonlyArray<{ readonly errorCode: number }>,
  count: number,
  acceptedCode = 0
): void {
  const failed = results.find(({ errorCode }) => errorCode !== 0 && errorCode !== acceptedCode)
  assert.equal(failed, undefined, `${what} failed with error ${failed?.errorCode}`)
  assert.equal(results.length, count, `${what} returned ${results.length} of ${count} results`)
}

export class PartitionClient {
  /** The number of requests that failed and were sent again. */
  retries = 0
  private readonly partitions: ReadonlyArray<number>
  /** The topic names of each request. */
  private readonly requests: ReadonlyArray<ReadonlyArray<string>>
  readonly total: number

  constructor({ topics, partitionsPerTopic }: Shape) {
    const names = Array.from({ length: topics }, (_, index) => `topic-${index}`)
    const size = Math.ceil(PARTITIONS_PER_REQUEST / partitionsPerTopic)
    this.requests = Array.from({ length: Math.ceil(topics / size) }, (_, at) => names.slice(at * size, (at + 1) * size))
    this.partitions = Array.from({ length: partitionsPerTopic }, (_, partition) => partition)
    this.total = topics * partitionsPerTopic
  }

  async create(address: string): Promise<void> {
    const topic = { numPartitions: this.partitions.length, replicationFactor: -1, assignments: [], configs: [] }
    await this.forEachRequest([address], async (connection, names, isRetry) => {
      const topics = names.map((name) => ({ name, ...topic }))
      const response = await send(connection, CreateTopics, 4, { topics, timeoutMs: TIMEOUT_MS })
      assertNoErrors("CreateTopics", response.topics, names.length, isRetry ? errorCodes.TOPIC_ALREADY_EXISTS : 0)
    })
  }

  /** Requests the metadata of all topics. */
  async describe(address: string): Promise<void> {
    const { topics } = await this.call(address, (connection) => send(connection, Metadata, 12, { topics: null }))
    const own = topics.filter(({ name }) => name?.startsWith("topic-"))
    assertNoErrors(
      "Metadata",
      own.flatMap(({ partitions }) => partitions),
      this.total
    )
  }

  /** Writes one record to every partition, as one idempotent producer. */
  async write(addresses: ReadonlyArray<string>): Promise<void> {
    const { producerId, producerEpoch } = await this.call(addresses[0]!, (connection) =>
      send(connection, InitProducerId, 2, { transactionalId: null, transactionTimeoutMs: TIMEOUT_MS })
    )
    const producer = { producerId, producerEpoch, baseSequence: 0 }
    const records = buildBatch({ records: [{ key: null, value: VALUE }], timestampMs: Date.now(), ...producer })
    const partitionData = this.partitions.map((index) => ({ index, records }))
    await this.forEachRequest(addresses, async (connection, names) => {
      const topicData = names.map((name) => ({ name, partitionData }))
      const { responses } = await send(connection, Produce, 9, { acks: -1, timeoutMs: TIMEOUT_MS, topicData })
      assertNoErrors(
        "Produce",
        responses.flatMap((topic) => topic.partitionResponses),
        this.countIn(names)
      )
    })
  }

  /** Reads the record of every partition. */
  async read(address: string): Promise<void> {
    await this.forEachRequest([address], async (connection, names) => {
      let unread = names.map((topic) => ({ topic, partitions: this.partitions }))
      for (let round = 0; unread.length > 0; round += 1) {
        assert(round < FETCH_ROUNDS_MAX, `topic ${unread[0]!.topic} returned no records`)
        unread = await fetchFirstRecords(connection, unread)
      }
    })
  }

  /** Commits an offset for every partition. The address must be that of the coordinator. */
  async commit(address: string): Promise<void> {
    const offset = { committedOffset: 1, committedMetadata: "" }
    const partitions = this.partitions.map((partitionIndex) => ({ partitionIndex, ...offset }))
    await this.forEachRequest([address], async (connection, names) => {
      const body = { groupId: GROUP_ID, memberId: "", topics: names.map((name) => ({ name, partitions })) }
      const { topics } = await send(connection, OffsetCommit, 8, body)
      assertNoErrors(
        "OffsetCommit",
        topics.flatMap((topic) => topic.partitions),
        this.countIn(names)
      )
    })
  }

  /** Requests all of the group's offsets at once, as `kafka-consumer-groups --describe` does. */
  async fetchOffsets(address: string): Promise<void> {
    await this.call(address, async (connection) => {
      const { topics } = await send(connection, OffsetFetch, 7, { groupId: GROUP_ID, topics: null })
      const committed = topics.flatMap(({ partitions }) => partitions).filter((each) => each.committedOffset === 1)
      assertNoErrors("OffsetFetch", committed, this.total)
    })
  }

  async delete(address: string): Promise<void> {
    await this.forEachRequest([address], async (connection, topicNames, isRetry) => {
      const { responses } = await send(connection, DeleteTopics, 5, { topicNames, timeoutMs: TIMEOUT_MS })
      assertNoErrors("DeleteTopics", responses, topicNames.length, isRetry ? errorCodes.UNKNOWN_TOPIC_OR_PARTITION : 0)
    })
  }

  private countIn(names: ReadonlyArray<string>): number {
    return names.length * this.partitions.length
  }

  /** Divides the requests among the agents, with one request in flight to each agent. */
  private async forEachRequest(
    addresses: ReadonlyArray<string>,
    request: (connection: RawConnection, names: ReadonlyArray<string>, isRetry: boolean) => Promise<void>
  ): Promise<void> {
    const remaining = this.requests.values()
    const sendRemaining = async (address: string): Promise<void> => {
      for (const names of remaining)
        await this.call(address, (connection, isRetry) => request(connection, names, isRetry))
    }
    await Promise.all(addresses.map(sendRemaining))
  }

  /** Retries after any error, because an overloaded machine causes failovers that the benchmark did not ask for. */
  private async call<A>(address: string, use: (connection: RawConnection, isRetry: boolean) => Promise<A>): Promise<A> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await withConnection(address, (connection) => use(connection, attempt > 1))
      } catch (error) {
        if (attempt === ATTEMPTS_MAX) throw error
        this.retries += 1
        await delay(RETRY_MS)
      }
    }
  }
}

interface TopicPartitions {
  readonly topic: string
  readonly partitions: ReadonlyArray<number>
}

/** Fetches from offset 0, and returns the partitions that returned no record. */
async function fetchFirstRecords(
  connection: RawConnection,
  wanted: ReadonlyArray<TopicPartitions>
): Promise<Array<TopicPartitions>> {
  const topics = wanted.map(({ topic, partitions }) => ({
    topic,
    partitions: partitions.map((partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: FETCH_BYTES_MAX }))
  }))
  const { responses } = await send(connection, Fetch, 12, {
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: FETCH_BYTES_MAX,
    topics
  })
  const count = wanted.reduce((sum, { partitions }) => sum + partitions.length, 0)
  assertNoErrors(
    "Fetch",
    responses.flatMap(({ partitions }) => partitions),
    count
  )
  return responses.flatMap(({ topic, partitions }) => {
    const unread = partitions.filter(({ records }) => records?.includes(VALUE) !== true)
    return unread.length === 0 ? [] : [{ topic, partitions: unread.map(({ partitionIndex }) => partitionIndex) }]
  })
}
