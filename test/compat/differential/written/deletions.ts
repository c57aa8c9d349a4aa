/**
 * Covers DeleteRecords, the log start offset in other responses, DescribeLogDirs, and DescribeTopicPartitions paging.
 */
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { OffsetForLeaderEpoch } from "#core/protocol/api/23-offset-for-leader-epoch.ts"
import { DescribeLogDirs } from "#core/protocol/api/35-describe-log-dirs.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { oldVersionsOf } from "../../old-versions.ts"
import { type Body, type Steps, ask, each, topic, versionsOf } from "../step.ts"
import { make, produce, timeoutMs } from "./set-up.ts"

const batches = 4
const recordsPerBatch = 5
const recordCount = batches * recordsPerBatch

export const deletions = (nowMs: number): Steps => [
  make("x1", 3),
  make("x2", 1, { "cleanup.policy": "compact" }),
  make("x3", 1, { "cleanup.policy": "compact,delete" }),
  ...Array.from({ length: batches }, (_, batch) => batchOf(nowMs, batch)).flatMap((records) => [
    produce("x1", 0, records),
    produce("x1", 1, records),
    produce("x2", 0, records),
    produce("x3", 0, records)
  ]),
  ...versionsOf(DescribeLogDirs).flatMap(sizes),
  ...versionsOf(DeleteRecords).flatMap((version) => deletion(nowMs, version)),
  ...ask(DeleteRecords, 2, { "to the end": of("x1", [0, -1]) }),
  ...starts(nowMs, "the end"),
  produce("x1", 0, batchOf(nowMs, batches)),
  ...starts(nowMs, "a record behind the end"),
  ...pages()
]

export const oldLogDirs = (nowMs: number): Steps => [
  make("x1", 3),
  produce("x1", 0, batchOf(nowMs, 0)),
  ...oldVersionsOf(DescribeLogDirs).flatMap(sizes)
]

const batchOf = (nowMs: number, batch: number): Buffer =>
  buildBatch({
    records: Array.from({ length: recordsPerBatch }, (_, record) => ({
      key: Buffer.from(`key ${record}`),
      value: Buffer.alloc(100, "v"),
      // Timestamps decrease with the offset, so the first record has the largest one.
      timestampMs: nowMs - 1_000 * (batch * recordsPerBatch + record)
    })),
    codec: batch
  })

const sizes = (version: number): Steps => {
  const x1 = (...partitions: ReadonlyArray<number>) => ({ topic: topic("x1"), partitions })
  return ask(DescribeLogDirs, version, {
    "of a topic": { topics: [x1(0, 1, 2)] },
    "of some, one absent": { topics: [x1(1, 7), { topic: topic("absent"), partitions: [0] }] },
    "of none": { topics: [] },
    "twice the same": { topics: [x1(1, 1)] }
  })
}

function of(name: string, ...starts: ReadonlyArray<readonly [partitionIndex: number, offset: number]>): Body {
  const partitions = starts.map(([partitionIndex, offset]) => ({ partitionIndex, offset }))
  return { topics: [{ name: topic(name), partitions }], timeoutMs }
}

const deletion = (nowMs: number, version: number): Steps => {
  const first = 2 + version * 6
  return [
    ...ask(DeleteRecords, version, { forward: of("x1", [0, first]) }),
    ...starts(nowMs, `${version} after ${first}`),
    ...ask(DeleteRecords, version, {
      again: of("x1", [0, first]),
      back: of("x1", [0, 1]),
      "beyond the end": of("x1", [0, recordCount + 1]),
      "to the end of an empty one, and beyond": of("x1", [2, -1], [2, 1]),
      twice: of("x1", [1, 1 + version], [1, 2 + version]),
      negative: of("x1", [0, -2]),
      "of absent partitions": of("x1", [3, 0], [-1, 0], [0, 0]),
      "of an absent topic": of("absent", [0, 0]),
      "of no partition": of("x1"),
      "of a compacted topic": of("x2", [0, 1]),
      "of one that is compacted and deleted from": of("x3", [0, 1 + version]),
      "of nothing": { topics: [], timeoutMs }
    })
  ]
}

/** Sends the other requests whose responses depend on the log start offset of x1-0. */
function starts(nowMs: number, when: string): Steps {
  const listed = (timestamp: number) => ({
    replicaId: -1,
    topics: [{ name: topic("x1"), partitions: [{ partitionIndex: 0, timestamp }] }]
  })
  const fetched = (fetchOffset: number) => ({
    replicaId: -1,
    maxWaitMs: 0,
    minBytes: 1,
    topics: [{ topic: topic("x1"), partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000_000 }] }]
  })
  const epochs = [{ topic: topic("x1"), partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 0 }] }]
  return [
    ...ask(ListOffsets, 9, {
      ...each([-1, -2, -3, -4, -5, 0], (time) => [`${time}: ${when}`, listed(time)]),
      ...each([3, 9, 16, 30], (ago) => [`${ago} s ago: ${when}`, listed(nowMs - 1_000 * ago)])
    }),
    ...ask(
      Fetch,
      11,
      each([0, 1, 2, 7, 8, 13, 14, 19, 20], (offset) => [`from ${offset}: ${when}`, fetched(offset)])
    ),
    ...ask(OffsetForLeaderEpoch, 4, { [when]: { replicaId: -1, topics: epochs } })
  ]
}

const pages = (): Steps => {
  const named = (...names: ReadonlyArray<string>) => ({ topics: names.map((name) => ({ name: topic(name) })) })
  const all = named("x3", "x1", "x2")
  const from = (name: string, partitionIndex: number) => ({ cursor: { topicName: topic(name), partitionIndex } })
  return ask(DescribeTopicPartitions, 0, {
    "by name": all,
    "twice the same": named("x1", "x1"),
    "with an absent one": named("x1", "absent"),
    "of a bad name": { topics: [{ name: "a b" }] },
    ...each([-1, 0, 1, 2, 3, 4], (limit) => [`at most ${limit}`, { ...all, responsePartitionLimit: limit }]),
    "from a cursor": { ...all, ...from("x1", 1), responsePartitionLimit: 2 },
    "from the cursor's last partition": { ...all, ...from("x1", 2), responsePartitionLimit: 2 },
    "from beyond its partitions": { ...all, ...from("x1", 9), responsePartitionLimit: 2 },
    "from a negative partition": { ...all, ...from("x1", -1) },
    "from a topic that is not named": { ...named("x1"), ...from("x2", 0) },
    "from a topic before all that are named": { ...named("x2"), ...from("x1", 0) },
    "all, from the last": { topics: [], ...from("x3", 0), responsePartitionLimit: 1 }
  })
}
