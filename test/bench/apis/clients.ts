/** Loads of many clients that each do very little: ten one-shot producers, or five idle consumers, for each item. */
import assert from "node:assert/strict"
import { setTimeout as delay } from "node:timers/promises"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { produceRequest } from "../../simulation/workload/list-cases.ts"
import { errorCodesOf } from "../../simulation/workload/list-cluster.ts"
import { createTopicsRequest } from "../../simulation/workload/topics.ts"
import { RawConnection, send, withConnection } from "../raw-connection.ts"
import { type RealCluster, sendUntilReady } from "./real-cluster.ts"
import { settle } from "./servers.ts"

const PARTITIONS = 10
const PRODUCERS_AT_ONCE = 500
const POLL_MS = 500
const POLLS = 6

const checked = <A>(response: A): A => {
  assert.deepEqual(errorCodesOf(response).filter(Boolean), [])
  return response
}

const createTopic = async (cluster: RealCluster): Promise<string> => {
  const name = cluster.nameOf("topic")
  await cluster.prepare(CreateTopics, 7, [createTopicsRequest([{ name, partitions: PARTITIONS }])])
  return name
}

/** Each producer connects, gets a producer id, writes one record, and disconnects. */
export async function measureProducers(cluster: RealCluster): Promise<void> {
  const name = await createTopic(cluster)
  const init = { transactionalId: null, transactionTimeoutMs: 60_000 }
  await cluster.prepare(InitProducerId, 4, [init])
  const produceOnce = async (connection: RawConnection, index: number): Promise<void> => {
    checked(await send(connection, ApiVersions, 2, {}))
    checked(await send(connection, Metadata, 12, { topics: [{ name }] }))
    const { producerId, producerEpoch } = checked(await sendUntilReady(connection, InitProducerId, 4, init))
    const records = [{ key: null, value: Buffer.alloc(100) }]
    const batch = buildBatch({ records, timestampMs: Date.now(), producerId, producerEpoch, baseSequence: 0 })
    checked(await send(connection, Produce, 9, produceRequest([name], index % PARTITIONS, batch)))
  }
  const remaining = Array.from({ length: 10 * cluster.size }).keys()
  const produceRemaining = async (): Promise<void> => {
    for (const index of remaining) await withConnection(cluster.servers.remote, (each) => produceOnce(each, index))
  }
  await cluster.measureOperation("10 one-shot producers for each item", () =>
    Promise.all(Array.from({ length: PRODUCERS_AT_ONCE }, produceRemaining))
  )
}

/** Each consumer long-polls an empty partition in a fetch session. */
export async function measureConsumers(cluster: RealCluster): Promise<void> {
  const topic = await createTopic(cluster)
  const connections: Array<RawConnection> = []
  const poll = async (connection: RawConnection, index: number): Promise<void> => {
    await delay((POLL_MS * index) / connections.length)
    const topics = [
      { topic, partitions: [{ partition: index % PARTITIONS, fetchOffset: 0, partitionMaxBytes: 1_000_000 }] }
    ]
    for (let polls = 0, sessionId = 0; polls < POLLS; polls++) {
      const session = sessionId === 0 ? { sessionEpoch: 0, topics } : { sessionId, sessionEpoch: polls, topics: [] }
      sessionId = checked(await send(connection, Fetch, 12, { maxWaitMs: POLL_MS, minBytes: 1, ...session })).sessionId
    }
  }
  try {
    while (connections.length < 5 * cluster.size) {
      connections.push(await RawConnection.open(cluster.servers.remote))
      checked(await send(connections.at(-1)!, ApiVersions, 2, {}))
    }
    await settle(cluster.servers)
    await cluster.measureOperation(`5 idle consumers for each item, ${POLLS} polls`, () =>
      Promise.all(connections.map(poll))
    )
  } finally {
    for (const connection of connections) connection.close()
  }
}
