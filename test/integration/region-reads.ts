/**
 * Clients of an in-process cluster (cluster.ts) that write one partition and read its tail, for tests and benchmarks.
 */
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { assert } from "#core/model/assert.ts"
import { until } from "../support/until.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type TestAgent } from "./cluster.ts"
import { KafkaClient } from "./kafka-client.ts"

/** Creates a topic, and waits until every agent knows the topic and all agents of its own region. */
export const createTopic = async (agents: ReadonlyArray<TestAgent>, name: string): Promise<void> => {
  const client = await KafkaClient.connect(agents[0]!.port)
  await client.request(Metadata, 12, { topics: [{ name, topicId: UUID_ZERO }], allowAutoTopicCreation: true })
  client.close()
  for (const { log, region, neighbourCount } of agents) {
    const ofRegion = agents.filter((agent) => agent.region === region).length
    await until(
      `an agent in ${region} knows the topic and its region`,
      () => log.state.topics().length > 0 && neighbourCount() >= ofRegion
    )
  }
}

/** Produces the batches, one request at a time. */
export const produceAll = async (agent: TestAgent, topic: string, batches: Iterable<Buffer>): Promise<void> => {
  const client = await KafkaClient.connect(agent.port)
  for (const records of batches) {
    const { errorCode } = await client.produce(topic, records)
    assert(errorCode === 0, `a produce request was answered with ${errorCode}`)
  }
  client.close()
}

/** Reads from the start of the partition up to `nextOffset`. Returns the number of record bytes received. */
export const consumeAll = async (agent: TestAgent, topic: string, nextOffset: number): Promise<number> => {
  const client = await KafkaClient.connect(agent.port)
  let offset = 0
  let bytes = 0
  while (offset < nextOffset) {
    const answer = await client.request(Fetch, 12, fetchOf(topic, offset))
    const { errorCode, records } = answer.responses[0]!.partitions[0]!
    assert(errorCode === 0, `a fetch was answered with ${errorCode}`)
    if (records === null || records.length === 0) continue
    bytes += records.length
    batchHeader.walkBatches(records, (at) => {
      const baseOffset = batchHeader.baseOffset(records, at)
      assert(baseOffset === offset, `offset ${baseOffset} comes where ${offset} is next`)
      assert(batchHeader.computeCrc(records, at) === batchHeader.crc(records, at), "a batch is not whole")
      offset += batchHeader.lastOffsetDelta(records, at) + 1
    })
  }
  client.close()
  return bytes
}

/** Builds a Fetch request for partition 0. */
export const fetchOf = (topic: string, fetchOffset: number, partitionMaxBytes = 1_048_576) => {
  const from = { currentLeaderEpoch: -1, fetchOffset, lastFetchedEpoch: -1, logStartOffset: -1 }
  return {
    replicaId: -1,
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: 50_000_000,
    isolationLevel: 0,
    sessionId: 0,
    sessionEpoch: -1,
    topics: [{ topic, partitions: [{ partition: 0, ...from, partitionMaxBytes }] }],
    forgottenTopicsData: [],
    rackId: ""
  }
}
