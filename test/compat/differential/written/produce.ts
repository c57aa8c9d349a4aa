/** Covers every version of Produce with valid and invalid input, and fetches what was stored. */
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { topics as verdictTopics, verdictCases } from "../../../goldens/records/verdict-cases.ts"
import { UNKNOWN_ID } from "../player.ts"
import { type Body, type Steps, ask, each, topic, topicId, versionsOf } from "../step.ts"
import { make, timeoutMs } from "./set-up.ts"

/** First version with topic ids instead of names. */
const PRODUCE_IDS = 13
const INT32_MAX = 2_147_483_647

export const produces = (nowMs: number): Steps => [
  make("p1", 3),
  make("p2"),
  make("p3", 3),
  ...versionsOf(Produce).flatMap((version) => basics(nowMs, version)),
  ...results(nowMs),
  ...[3, 9, 12, 13].flatMap((version) => sequences(nowMs, version))
]

const batchOf = (nowMs: number, text: string, more: Partial<Parameters<typeof buildBatch>[0]> = {}): Buffer =>
  buildBatch({ records: [{ key: Buffer.from("k"), value: Buffer.from(text) }], timestampMs: nowMs - 5_000, ...more })

const to = (name: string, ...partitionData: ReadonlyArray<Body>): Body => ({
  name: topic(name),
  topicId: topicId(name),
  partitionData
})

const request = (acks: number, ...topicData: ReadonlyArray<Body>): Body => ({
  transactionalId: null,
  acks,
  timeoutMs,
  topicData
})

const basics = (nowMs: number, version: number): Steps => {
  const one = (index: number, text = "x") => ({ index, records: batchOf(nowMs, text) })
  const good = request(-1, to("p1", one(0)))
  const control = { index: 0, records: batchOf(nowMs, "x", { isControl: true }) }
  const transactional = { isTransactional: true, producerId: 77, producerEpoch: 0, baseSequence: 0 }
  const absent =
    version >= PRODUCE_IDS
      ? [UNKNOWN_ID, UUID_ZERO].map((id) => ({ topicId: id, partitionData: [one(0)] }))
      : [topic("absent"), "a b", ""].map((name) => ({ name, partitionData: [one(0)] }))
  return ask(Produce, version, {
    "of nothing": request(-1),
    "of no partition": request(-1, to("p1")),
    ...each([-1, 1, 2, -2, 32_767], (acks) => [`acks ${acks}`, request(acks, to("p1", one(0), one(1)))]),
    "of two topics": request(-1, to("p1", one(2), one(0)), to("p2", one(0))),
    "of absent partitions": request(-1, to("p1", one(0), one(3), one(-1), one(INT32_MAX))),
    "of absent topics": request(-1, ...absent, to("p1", one(1))),
    // Null records are not covered. Kafka's error handling fails on them, so it never responds. Meridian returns
    // INVALID_RECORD.
    "of no bytes": request(-1, to("p1", { index: 0, records: Buffer.alloc(0) }, one(1))),
    "of a partition twice": request(-1, to("p3", one(0, "first"), one(0, "second"))),
    "of a topic twice": request(-1, to("p3", one(1, "first")), to("p3", one(2, "second"))),
    "timeout 0": { ...good, timeoutMs: 0 },
    "timeout -1": { ...good, timeoutMs: -1 },
    "of control records": request(-1, to("p1", control, one(1))),
    "transactional, without id": request(-1, to("p1", { index: 0, records: batchOf(nowMs, "t", transactional) })),
    "acks 0": request(0, to("p2", one(0, "quiet"))),
    "acks 0, bad": request(0, to("p2", control))
  })
}

/** For these cases Kafka fails the whole request, and Meridian only the partition. They are therefore sent alone. */
const harmsOthers = /^batch length (13|0|-1|2147483647)|^magic (3|-1)$|transactional/

/**
 * Cases that Meridian rejects, and that Kafka accepts or fails with UNKNOWN_SERVER_ERROR. The reasons are in
 * core/records/validate-batch.ts. These cases use separate topics, so that the offsets of the other cases stay equal.
 */
const areWeStricter =
  /^record: (length|offset delta)|^offset delta 1 into|^producer with epoch -1|^compressed: gzip followed by 4 bytes/

/** Sends each batch of the goldens next to valid batches, in the versions before and after each change in behavior. */
const results = (nowMs: number): Steps => {
  const good = { index: 0, records: batchOf(nowMs, "good beside") }
  const cases = verdictCases(nowMs).flatMap(({ name, topic, apiVersion, records }) => {
    if (records === null) return []
    const bad = { index: 1, records }
    const body = areWeStricter.test(name)
      ? request(-1, to(`stricter-${topic}`, { ...bad, index: 0 }))
      : request(-1, to(`verdict-${topic}`, ...(harmsOthers.test(name) ? [bad] : [good, bad, { ...good, index: 2 }])))
    const what = `${areWeStricter.test(name) ? "stricter" : "result"}: ${name}`
    const versions = apiVersion === 8 ? [8, 12, 13] : [apiVersion]
    return versions.flatMap((version) => ask(Produce, version, { [what]: body }))
  })
  return [
    ...Object.entries(verdictTopics).flatMap(([name, configs]) => [
      make(`verdict-${name}`, 3, configs),
      make(`stricter-${name}`, 1, configs)
    ]),
    ...cases,
    ...Object.keys(verdictTopics).flatMap((name) => readAll(`verdict-${name}`, 1))
  ]
}

/** Fetches all records of a partition. */
const readAll = (name: string, partition: number): Steps => {
  const partitions = [{ partition, fetchOffset: 0, partitionMaxBytes: 50_000_000 }]
  const topics = [{ topic: topic(name), partitions }]
  return ask(Fetch, 11, { [`all of ${name}`]: { replicaId: -1, maxWaitMs: 0, minBytes: 1, topics } })
}

type Sent = readonly [what: string, producerId: number, epoch: number, sequence: number, count?: number]

/** Batches of idempotent producers. A producer id need not have been assigned, so both brokers get the same bytes. */
const sent: ReadonlyArray<Sent> = [
  ["first", 900, 0, 0],
  ["second, of two", 900, 0, 1, 2],
  ["the second again", 900, 0, 1, 2],
  ["the first again", 900, 0, 0],
  ["half of the second", 900, 0, 1],
  ["its other half", 900, 0, 2],
  ["over the second's end", 900, 0, 2, 2],
  ["a gap", 900, 0, 5],
  ...[3, 4, 5, 6, 7].map((sequence): Sent => [`number ${sequence}`, 900, 0, sequence]),
  ["older than five batches", 900, 0, 0],
  ["the fifth last", 900, 0, 3],
  ["next epoch, not from 0", 900, 1, 8],
  ["next epoch, from 0", 900, 1, 0],
  ["the old epoch's next", 900, 0, 8],
  ["the old epoch's last again", 900, 0, 7],
  ["next epoch's first again", 900, 1, 0],
  ["an epoch far ahead", 900, 32_767, 0],
  ["unknown producer, from 42", 901, 3, 42],
  ["and on", 901, 3, 43],
  ["before its first", 901, 3, 41],
  ["over its first", 901, 3, 41, 2],
  ["over its last", 901, 3, 43, 2],
  ["near the largest sequence", 902, 0, INT32_MAX - 1],
  ["the largest sequence", 902, 0, INT32_MAX],
  ["after the largest, not 0", 902, 0, 1],
  ["after the largest, 0", 902, 0, 0],
  ["the largest again", 902, 0, INT32_MAX],
  ["three before the wrap", 903, 0, INT32_MAX - 3],
  ["over the wrap", 903, 0, INT32_MAX - 2, 4],
  ["over the wrap again", 903, 0, INT32_MAX - 2, 4],
  ["after the wrap", 903, 0, 1]
]

const sequences = (nowMs: number, version: number): Steps => {
  const name = `idempotent-${version}`
  const steps = sent.flatMap(([what, producerId, producerEpoch, baseSequence, count = 1], index) => {
    const records = buildBatch({
      records: Array.from({ length: count }, () => ({ key: null, value: Buffer.from(what) })),
      timestampMs: nowMs - 4_000,
      producerId,
      producerEpoch,
      baseSequence
    })
    return ask(Produce, version, { [`idempotent ${index}, ${what}`]: request(-1, to(name, { index: 0, records })) })
  })
  return [make(name), ...steps, ...readAll(name, 0)]
}
