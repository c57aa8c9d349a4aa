/** Prepares a cluster for sequences: waits for its coordinators, and creates the two topics that all sequences read. */
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { until } from "../../support/until.ts"
import { type ReferenceBroker } from "../old-versions.ts"
import { type Cluster } from "./cluster.ts"
import { hasWorked, Player } from "./player.ts"
import { type Steps, shared } from "./step.ts"
import { make, produce, timeoutMs } from "./written/set-up.ts"

const coordinatorDeadlineMs = 60_000
/** This many ids are enough to reach every partition of Kafka's internal topics for groups and transactions. */
const idsTried = 30
/** One in four random pairs of topic ids passes `areInOrder`. */
const orderedTriesMax = 100

/** Creates the marker topic, with which `Cluster.settle` detects that a broker has applied earlier changes. */
export const makeMark = make(shared("mark"), 1, { "segment.ms": "1" })

export async function prepare(cluster: Cluster, reference: ReferenceBroker): Promise<void> {
  await Promise.all([coordinate(cluster), fillTopics(cluster)])
  if (reference === "Kafka 4") await coordinateShares(cluster)
}

/** Waits until share groups work. Kafka creates its internal topic for them at first use. This needs the marker topic. */
export async function coordinateShares(cluster: Cluster): Promise<void> {
  const topics = [{ topicName: `${cluster.prefix}mark`, partitions: [{ partitionIndex: 0, startOffset: 0 }] }]
  await until(`${cluster.name} coordinates share groups`, coordinatorDeadlineMs, async () =>
    hasWorked(await cluster.request(AlterShareGroupOffsets, 0, { groupId: `${cluster.prefix}early-share`, topics }))
  )
}

/**
 * Waits until the coordinators are ready. Kafka creates its internal topics for groups and transactions on the first
 * FindCoordinator request, and then loads them.
 */
export async function coordinate(cluster: Cluster): Promise<void> {
  const wait = (what: string, isThere: () => Promise<boolean>): Promise<void> =>
    until(`${cluster.name} ${what}`, coordinatorDeadlineMs, isThere)
  for (let index = 0; index < idsTried; index++) {
    const groupId = `${cluster.prefix}early-${index}`
    await wait("coordinates groups", async () => {
      await cluster.request(FindCoordinator, 3, { key: groupId, keyType: 0 })
      const { errorCode } = await cluster.request(Heartbeat, 0, { groupId, generationId: 0, memberId: "nobody" })
      return errorCode === errorCodes.UNKNOWN_MEMBER_ID
    })
  }
  await wait("coordinates transactions", async () => {
    const { errorCode } = await cluster.request(FindCoordinator, 3, { key: "k", keyType: 1 })
    return errorCode !== errorCodes.COORDINATOR_NOT_AVAILABLE
  })
  await wait("has loaded its transactions", async () => {
    const transactionalIds = Array.from({ length: idsTried }, (_, index) => `${cluster.prefix}early-${index}`)
    const { transactionStates } = await cluster.request(DescribeTransactions, 0, { transactionalIds })
    return transactionStates.every(({ errorCode }) => errorCode === errorCodes.TRANSACTIONAL_ID_NOT_FOUND)
  })
  await wait("gives producer ids", async () => {
    const body = { transactionalId: null, transactionTimeoutMs: 60_000 }
    return (await cluster.request(InitProducerId, 4, body)).errorCode !== errorCodes.COORDINATOR_LOAD_IN_PROGRESS
  })
}

/** Creates the read-only shared topics, with the same records and timestamps in both clusters. */
async function fillTopics(cluster: Cluster): Promise<void> {
  const player = new Player(cluster)
  const play = async (...steps: Steps): Promise<void> => {
    player.begin("set-up")
    for (const step of steps) await player.settle(player.ask(step))
    await player.end()
  }
  const [r1, r2] = [shared("r1"), shared("r2")]
  // The records have timestamps in 1970, so retention must be off.
  const configs = { "retention.ms": "-1" }
  const deletion = { api: DeleteTopics, version: 5, body: { topicNames: [r1, r2], timeoutMs }, mustWork: true } as const
  await play(makeMark, make(r1, 3, configs), make(r2, 1, configs))
  for (let tries = 0; !areInOrder(cluster); tries++) {
    if (tries === orderedTriesMax) throw new Error(`${cluster.name} gives no ids in order`)
    await play(deletion, make(r1, 3, configs), make(r2, 1, configs))
  }
  const batches = [0, 10, 20, 30].map((afterMs) =>
    buildBatch({
      records: ["a", "b", "c"].map((text, each) => ({
        key: null,
        value: Buffer.from(text),
        timestampMs: 1_000_000 + afterMs + each
      }))
    })
  )
  await play(
    ...batches.flatMap((records) => [produce(r1, 0, records), produce(r1, 1, records), produce(r2, 0, records)])
  )
  player.close()
}

/**
 * Whether r1 comes before r2 in both brokers' assignors. Meridian assigns topics in the order of their ids, and Kafka
 * in the iteration order of a hash table with 16 buckets.
 */
function areInOrder({ topicIds, prefix }: Cluster): boolean {
  const [first, second] = ["r1", "r2"].map((name) => topicIds.get(prefix + name)!) as [string, string]
  const place = (id: string): number => id.match(/.{4}/g)!.reduce((place, four) => place ^ parseInt(four[3]!, 16), 0)
  return first < second && place(first) < place(second)
}
