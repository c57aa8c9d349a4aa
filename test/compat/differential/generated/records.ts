/**
 * Generates sequences that read or write records. A reading sequence uses fetch sessions and looks up offsets by time
 * and by epoch, on shared topics that have the same records in both clusters. A writing sequence produces to its own
 * topic and deletes records from the start of the log.
 */
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { OffsetForLeaderEpoch } from "#core/protocol/api/23-offset-for-leader-epoch.ts"
import { type Random } from "./random.ts"
import { type Step, session, sessionEpoch, shared, sharedId, step, topic, topicId } from "../step.ts"

export function reading(random: Random): ReadonlyArray<Step> {
  // A client uses one Fetch version throughout, because its fetch sessions depend on the version.
  const version = random.between(Fetch.versionMin, Fetch.versionMax)
  return Array.from({ length: random.between(2, 8) }, (_, index) =>
    random.chance(0.65) ? fetch(random, version, index === 0) : random.pick(questions)(random)
  )
}

function fetch(random: Random, version: number, isFirst: boolean): Step {
  const topicOf = (name: string, indexes: ReadonlyArray<number>) => ({
    topic: shared(name),
    topicId: sharedId(name),
    partitions: indexes.map((partition) => ({
      partition,
      currentLeaderEpoch: random.mostly(-1, [0, 1]),
      fetchOffset: random.mostly(random.between(0, 12), [-1, 12, 13, 1_000], 0.8),
      lastFetchedEpoch: -1,
      logStartOffset: -1,
      partitionMaxBytes: random.mostly(1_000_000, [0, 1, 200])
    }))
  })
  const isNew = isFirst || random.chance(0.1)
  const topics = random.chance(isNew ? 0.98 : 0.5) ? [topicOf("r1", random.any([0, 1, 2]))] : []
  const forgotten = isNew ? [] : random.some([{ topic: shared("r1"), topicId: sharedId("r1"), partitions: [0] }])
  if (random.chance(0.2)) topics.push(topicOf(random.mostly("r2", ["absent"], 0.8), [0]))
  const body = {
    replicaId: -1,
    maxWaitMs: 0,
    minBytes: random.pick([0, 1]),
    maxBytes: random.mostly(10_000_000, [0, 1]),
    isolationLevel: random.pick([0, 1]),
    sessionId: isNew ? 0 : random.mostly<unknown>(session(), [0, 999]),
    sessionEpoch: isNew ? random.pick([0, 0, -1]) : random.mostly<unknown>(sessionEpoch(), [-1, 0, 77]),
    topics,
    forgottenTopicsData: forgotten,
    rackId: ""
  }
  return { api: Fetch, version, body }
}

const questions: ReadonlyArray<(random: Random) => Step> = [
  (random) => {
    const partitions = random.any([0, 1, 2, 7]).map((partitionIndex) => ({
      partitionIndex,
      currentLeaderEpoch: random.mostly(-1, [0, 1]),
      timestamp: random.pick([-1, -2, -3, 0, 1_000_000, 1_000_005, 1_000_011, 2_000_000])
    }))
    const topics = [{ name: shared(random.mostly("r1", ["r2", "absent"], 0.7)), partitions }]
    return step(random, ListOffsets, { replicaId: -1, isolationLevel: random.pick([0, 1]), topics, timeoutMs: 1_000 })
  },
  (random) => {
    const partitions = random.any([0, 1, 7]).map((partition) => ({
      partition,
      currentLeaderEpoch: random.mostly(-1, [0, 1]),
      leaderEpoch: random.pick([0, 0, 1, -1])
    }))
    return step(random, OffsetForLeaderEpoch, { replicaId: -1, topics: [{ topic: shared("r1"), partitions }] })
  },
  // These offsets delete nothing, because other sequences read the same topics.
  (random) => {
    const partitions = [{ partitionIndex: random.pick([0, 1, 7]), offset: random.pick([0, 10_000, -2]) }]
    return step(random, DeleteRecords, {
      topics: [{ name: shared(random.mostly("r1", ["absent"])), partitions }],
      timeoutMs: 1_000
    })
  }
]

const timeoutMs = 30_000

/** Creates a topic with one partition, writes, reads and deletes records in it, and deletes the topic. */
export function writing(random: Random): ReadonlyArray<Step> {
  const kind = random.mostly<ReadonlyArray<string>>(
    [],
    [
      ["message.timestamp.type", "LogAppendTime"],
      ["cleanup.policy", "compact"]
    ],
    0.7
  )
  const configs = kind.length === 0 ? [] : [{ name: kind[0], value: kind[1] }]
  const made = { name: topic("t"), numPartitions: 1, replicationFactor: 1, assignments: [], configs }
  const moves = Array.from({ length: random.between(2, 8) }, () => random.pick(aroundRecords)(random))
  return [
    { api: CreateTopics, version: 7, body: { topics: [made], timeoutMs, validateOnly: false } },
    ...moves,
    { api: DeleteTopics, version: 5, body: { topicNames: [topic("t")], timeoutMs } }
  ]
}

const produce = (random: Random): Step => {
  const values = random.mostly(["a", "b", "c"], [["one"], ["x".repeat(3_000)]])
  const records = { $: "batch", values, ageMs: random.pick([0, 1_000, 60_000]) }
  const partitionData = [{ index: random.mostly(0, [1]), records }]
  const topicData = [{ name: topic("t"), topicId: topicId("t"), partitionData }]
  const version = random.between(3, Produce.versionMax)
  return {
    api: Produce,
    version,
    body: { transactionalId: null, acks: random.mostly(-1, [1, 2]), timeoutMs, topicData }
  }
}

const aroundRecords: ReadonlyArray<(random: Random) => Step> = [
  produce,
  produce,
  produce,
  (random) => {
    const partitions = [{ partitionIndex: 0, offset: random.mostly(random.between(0, 6), [-1, -2, 99], 0.7) }]
    return step(random, DeleteRecords, { topics: [{ name: topic("t"), partitions }], timeoutMs })
  },
  (random) => {
    // Timestamp -3 (the largest timestamp) is omitted, because Kafka also considers deleted records.
    const partitions = [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: random.pick([-1, -2, 0]) }]
    return step(random, ListOffsets, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name: topic("t"), partitions }],
      timeoutMs
    })
  },
  (random) => {
    const partitions = [{ partition: 0, fetchOffset: random.between(0, 9), partitionMaxBytes: 1_000_000 }]
    const topics = [{ topic: topic("t"), topicId: topicId("t"), partitions }]
    return step(random, Fetch, { replicaId: -1, maxWaitMs: 0, minBytes: 0, topics, forgottenTopicsData: [] })
  }
]
