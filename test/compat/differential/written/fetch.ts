/** Covers every version of Fetch. */
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { UNKNOWN_ID } from "../player.ts"
import { type Body, type Questions, type Steps, ask, each, topic, topicId, versionsOf } from "../step.ts"
import { make, produce, timeoutMs } from "./set-up.ts"

/** First version with topic ids instead of names. */
const FETCH_IDS = 13
const valueBytes = 1_000
const batches = 5
const recordsPerBatch = 3
/** Longer than the whole test, so a fetch that waits this long counts as unanswered. */
const longWaitMs = 600_000
const end = batches * recordsPerBatch

export const fetches = (nowMs: number): Steps => [
  make("f1", 2),
  make("f2"),
  make("f-empty"),
  ...Array.from({ length: batches }, (_, batch) => batchOf(nowMs, batch)).flatMap((records) => [
    produce("f1", 0, records),
    produce("f1", 1, records),
    produce("f2", 0, records)
  ]),
  ...versionsOf(Fetch).flatMap((version) => [
    ...ask(Fetch, version, {
      ...offsets(version),
      ...limits,
      ...absent(version),
      ...(version < 7 ? {} : sessions),
      ...epochs(version),
      ...replicas
    }),
    ...deletion(version)
  ])
]

const batchOf = (nowMs: number, batch: number): Buffer =>
  buildBatch({
    records: Array.from({ length: recordsPerBatch }, (_, index) => ({
      key: null,
      value: Buffer.alloc(valueBytes, `${batch}${index}`)
    })),
    timestampMs: nowMs - 1_000_000 + batch
  })

const from = (fetchOffset: number, more: Body = {}): Body => ({
  partition: 0,
  fetchOffset,
  partitionMaxBytes: 1_000_000,
  ...more
})

const of = (name: string, ...partitions: ReadonlyArray<Body>): Body => ({
  topic: topic(name),
  topicId: topicId(name),
  partitions
})

const request = (...topics: ReadonlyArray<Body>): Body => ({ replicaId: -1, maxWaitMs: 0, minBytes: 1, topics })

const offsets = (version: number): Questions => {
  const f1 = (...partitions: ReadonlyArray<Body>) => request(of("f1", ...partitions))
  const starts = [0, 1, recordsPerBatch, end - 1, end, end + 1, -1, 2 ** 52]
  return {
    ...each(starts, (offset) => [`from ${offset}`, f1(from(offset))]),
    ...each(starts, (offset) => [`committed from ${offset}`, { ...f1(from(offset)), isolationLevel: 1 }]),
    "of an empty topic": request(of("f-empty", from(0))),
    "of an empty topic, from 1": request(of("f-empty", from(1))),
    "a short wait at the end": { ...f1(from(end)), maxWaitMs: 20 },
    "no bytes wanted": { ...f1(from(end)), maxWaitMs: longWaitMs, minBytes: 0 },
    "of two topics": request(of("f2", from(0)), of("f1", from(3))),
    "an error ends the wait": { ...f1(from(end), from(99, { partition: 1 })), maxWaitMs: longWaitMs },
    "the same partition twice": f1(from(12), from(0)),
    "from a log start": version >= 5 && f1(from(0, { logStartOffset: 5 }))
  }
}

const both = (first: number, second: number): Body =>
  request(of("f1", from(0, { partitionMaxBytes: first }), from(0, { partition: 1, partitionMaxBytes: second })))

const limits: Questions = {
  "one byte per partition": both(1, 1),
  "no byte per partition": both(0, 0),
  "negative bytes per partition": both(-1, -1),
  "two batches per partition": both(7_000, 7_000),
  "one byte in all": { ...both(1_000_000, 1_000_000), maxBytes: 1 },
  "no byte in all": { ...both(1_000_000, 1_000_000), maxBytes: 0 },
  "negative bytes in all": { ...both(1_000_000, 1_000_000), maxBytes: -1 },
  "the second partition's rest": { ...both(4_000, 1_000_000), maxBytes: 11_000 },
  "at the end first": { ...request(of("f1", from(end), from(0, { partition: 1, partitionMaxBytes: 1 }))), maxBytes: 1 }
}

const f2 = (more: Body = {}): Body => request(of("f2", from(12, more)))

const absent = (version: number): Questions => {
  const beside = (it: Body) => request({ ...it, partitions: [from(0)] }, of("f2", from(12)))
  return {
    "of nothing": request(),
    "of absent partitions": request(of("f1", from(0, { partition: 2 }), from(0, { partition: -1 }), from(12))),
    ...(version >= FETCH_IDS
      ? { "of absent topics": beside({ topicId: UNKNOWN_ID }), "of the zero id": beside({ topicId: UUID_ZERO }) }
      : {
          'of "absent"': beside({ topic: topic("absent") }),
          'of ""': beside({ topic: "" }),
          'of "a b"': beside({ topic: "a b" })
        })
  }
}

const sessions = each(
  ["0 -1", "0 0", "0 1", "77 0", "77 1", "77 -1", "0 -2", "-5 3"].map((pair) => pair.split(" ").map(Number)),
  ([sessionId, sessionEpoch]) => [`session ${sessionId}, epoch ${sessionEpoch}`, { ...f2(), sessionId, sessionEpoch }]
)

const epochs = (version: number): Questions => ({
  ...each(version < 9 ? [] : [0, 1, 1_000, -2], (epoch) => [
    `current epoch ${epoch}`,
    f2({ currentLeaderEpoch: epoch })
  ]),
  ...each(version < 12 ? [] : [0, 1, -2], (epoch) => [`last epoch ${epoch}`, f2({ lastFetchedEpoch: epoch })]),
  "last epoch 0, current 0": version >= 12 && f2({ lastFetchedEpoch: 0, currentLeaderEpoch: 0 })
})

/** A consumer's replica id is -1, or -2 for debugging. Fetches from brokers are not covered. */
const replicas = each([-2, -3], (replicaId) => [
  `replica ${replicaId}`,
  { ...f2(), replicaId, replicaState: { replicaId, replicaEpoch: -1 } }
])

/** A long poll completes at once if its topic is deleted while it waits. */
const deletion = (version: number): Steps => {
  const name = `f-deleted-v${version}`
  const waiting = { ...request(of(name, from(0)), of("f2", from(end))), maxWaitMs: longWaitMs }
  return [
    make(name),
    ...ask(Fetch, version, { "of a topic that is deleted meanwhile": waiting }).map((step) => ({
      ...step,
      mayWait: true as const
    })),
    { api: DeleteTopics, version: 5, body: { topicNames: [topic(name)], timeoutMs }, mustWork: true }
  ]
}
