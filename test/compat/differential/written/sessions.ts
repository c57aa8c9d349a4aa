/**
 * Covers fetch sessions (KIP-227). Each request continues the session of the previous one. The steps compare session
 * epochs, the partitions that incremental responses omit, forgotten partitions, and the order of partitions when the
 * size limit does not allow data for all of them.
 */
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type Body, type Step, type Steps, ask, session, sessionEpoch, topic, topicId, versionsOf } from "../step.ts"
import { make, produce, timeoutMs } from "./set-up.ts"

const SESSIONS = 7
const FETCH_IDS = 13
const partitionCount = 4
const indexes = Array.from({ length: partitionCount }, (_, index) => index)

export const sessions = (nowMs: number): Steps =>
  versionsOf(Fetch, SESSIONS).flatMap((version) => conversation(nowMs, version))

const at = (partition: number, fetchOffset: number): Body => ({
  partition,
  fetchOffset,
  partitionMaxBytes: 1_000_000
})

const all = (fetchOffset: number): ReadonlyArray<Body> => indexes.map((partition) => at(partition, fetchOffset))

function conversation(nowMs: number, version: number): Steps {
  const a = topic(`s${version}-a`)
  const b = topic(`s${version}-b`)
  const gone = topic(`s${version}-gone`)
  const absent = topic(`s${version}-absent`)
  type Name = typeof a
  const of = ({ name }: Name, ...partitions: ReadonlyArray<Body>) => ({
    topic: topic(name),
    topicId: topicId(name),
    partitions
  })
  const records = buildBatch({ records: [{ key: null, value: Buffer.alloc(1_000, "v") }], timestampMs: nowMs - 5_000 })
  const put = (index: number, batches = 1): Steps =>
    Array.from({ length: batches }, () => produce(a.name, index, records))
  /** The next request of a client's session. */
  const next = (what: string, topics: ReadonlyArray<Body> = [], { slot = "first", ...more }: Body = {}): Steps =>
    ask(Fetch, version, {
      [`in a session: ${what}`]: {
        replicaId: -1,
        maxWaitMs: 0,
        minBytes: 1,
        sessionId: session(String(slot)),
        sessionEpoch: sessionEpoch(String(slot)),
        topics,
        slot,
        ...more
      }
    })
  const forgetting = ({ name }: Name, ...partitions: ReadonlyArray<number>) => ({
    forgottenTopicsData: [{ topic: topic(name), topicId: topicId(name), partitions }]
  })
  const deleted = [{ name: a, partitions: [{ partitionIndex: 1, offset: 2 }] }]
  const setUp = (api: Step["api"], version: number, body: Body): Step => ({ api, version, body, mustWork: true })
  const otherVersion = version < FETCH_IDS ? FETCH_IDS : FETCH_IDS - 1
  return [
    make(a.name, partitionCount),
    make(b.name),
    make(gone.name),
    ...indexes.flatMap((index) => put(index, 3)),

    // An incremental response omits what the consumer already knows.
    ...next("all from the beginning", [of(a, ...all(0)), of(b, at(0, 0))]),
    ...next("again, not having moved"),
    ...next("all from the end", [of(a, ...all(3))]),
    ...next("nothing new"),
    ...next("nothing new, after a wait", [], { maxWaitMs: 20 }),
    ...put(2),
    ...next("one has a record"),
    ...next("one still has"),
    ...next("it was read", [of(a, at(2, 4))]),
    ...next("nothing new again"),
    setUp(DeleteRecords, 2, { topics: deleted, timeoutMs }),
    ...next("a log start has moved"),
    ...next("and is known"),
    ...next("an offset below it", [of(a, at(1, 1))]),
    ...next("and again"),
    ...next("an offset at it", [of(a, at(1, 2))]),
    ...next("back to the end", [of(a, at(1, 3))]),

    ...next("an epoch that is over", [], { sessionEpoch: sessionEpoch("first", -1) }),
    ...next("an epoch to come", [], { sessionEpoch: sessionEpoch("first", 1) }),
    ...next("the other way to name topics", [of(a, at(0, 0))]).map((step) => ({ ...step, version: otherVersion })),
    ...next("after all of these"),

    ...next("one more, one absent", [of(a, at(9, 0)), of(b, at(0, 0))]),
    ...next("the absent one is told again"),
    ...next("it is forgotten", [], forgetting(a, 9, 3)),
    ...put(3),
    ...next("so is what came for another"),
    ...next("an absent topic", [of(absent, at(0, 0))]),
    ...next("is told again"),
    ...next("and forgotten", [], forgetting(absent, 0)),
    ...next("a topic that will go", [of(gone, at(0, 0))]),
    setUp(DeleteTopics, 5, { topicNames: [gone], timeoutMs }),
    ...next("it has gone"),
    ...next("it is still gone"),
    ...next("forgotten as well", [], forgetting(gone, 0)),

    // If only one partition fits in a response, the partitions take turns.
    ...indexes.flatMap((index) => put(index, 2)),
    ...next("room for one", [of(a, ...all(2))], { maxBytes: 1 }),
    ...[1, 2, 3, 4, 5, 6].flatMap((turn) => next(`room for one, turn ${turn}`, [], { maxBytes: 1 })),

    ...next("a new one for the old", [of(a, at(0, 3))], { slot: "second", sessionId: session("first") }),
    ...next("the old one"),
    ...next("the new one", [], { slot: "second" }),
    ...next("nothing is left", [], { slot: "second", ...forgetting(a, 0) }),
    ...next("and so it is over", [], { slot: "second" }),
    ...next("another", [of(a, at(0, 3))], { slot: "third" }),
    ...next("the last words", [of(a, at(0, 4))], { slot: "third", sessionEpoch: -1 }),
    ...next("after them", [], { slot: "third" }),
    ...next("of nothing", [], { slot: "fourth" }),
    ...next("to which something is added", [of(a, at(0, 4))], { slot: "fourth" })
  ]
}
