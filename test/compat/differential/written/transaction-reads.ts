/** What consumers and admin clients see of transactions, and how an admin client aborts one. */
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { WriteTxnMarkers } from "#core/protocol/api/27-write-txn-markers.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { ListTransactions } from "#core/protocol/api/66-list-transactions.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { oldVersionsOf } from "../../old-versions.ts"
import { UNKNOWN_PRODUCER_ID } from "../producers.ts"
import { type Sequence, type Steps, ask, askOf, producerId, topic, transactionalId, versionsOf } from "../step.ts"
import {
  type Partition,
  READ_COMMITTED,
  READ_UNCOMMITTED,
  TransactionalProducer,
  changed,
  describeProducers,
  fetchRecords,
  listOffset,
  required,
  titled
} from "../transaction-steps.ts"
import { make, produce, timeoutMs } from "./set-up.ts"

const T0: Partition = ["t", 0]
const T1: Partition = ["t", 1]
const HOUR_MS = 3_600_000

export const transactionReads = (nowMs: number): ReadonlyArray<Sequence> => [
  { name: "isolation levels", steps: isolation(nowMs) },
  { name: "markers", steps: markers() },
  { name: "ListTransactions", steps: listing() },
  { name: "WriteTxnMarkers", steps: versionsOf(WriteTxnMarkers).flatMap(aborting) }
]

export const oldMarkers = (): Steps => oldVersionsOf(WriteTxnMarkers).flatMap(aborting)

/**
 * The partition has interleaved transactions of the producers a and b, and a record p without a producer:
 *
 *   offset   0  1  2      3  4       5  6  7      8      9  10  11
 *   content  a  b  abort  a  commit  p  a  abort  abort  a  p   b
 *                  of a      of a          of a   of b   (both open)
 */
function isolation(nowMs: number): Steps {
  const [a, b] = [new TransactionalProducer("a", 1), new TransactionalProducer("b", 2)]
  const plain = (timestampMs: number) =>
    produce("t", 0, buildBatch({ records: [{ key: null, value: null }], timestampMs }))
  const laterMs = nowMs + HOUR_MS / 2
  const offsets = Array.from({ length: 14 }, (_, offset) => offset)
  const levels = [READ_UNCOMMITTED, READ_COMMITTED]
  const times = { latest: -1, earliest: -2, "largest timestamp": -3, "time of an unstable record": laterMs }
  const deleteBefore = (offset: number) => ({
    api: DeleteRecords,
    version: 2,
    body: { topics: [{ name: topic("t"), partitions: [{ partitionIndex: 0, offset }] }], timeoutMs }
  })
  const readFrom = (what: string, offset: number): Steps =>
    titled(what, fetchRecords(T0, READ_COMMITTED, offset), listOffset(T0, READ_COMMITTED), describeProducers(T0))
  return [
    make("t"),
    ...required(a.init(), b.init(), ...a.write(T0), ...b.write(T0), a.end("abort"), ...a.write(T0), a.end("commit")),
    ...required(plain(nowMs - 5_000), ...a.write(T0), a.end("abort"), b.end("abort")),
    ...required(...a.write(T0), plain(laterMs), ...b.write(T0)),
    ...levels.flatMap((level) => [
      ...versionsOf(Fetch).flatMap((version) => titled(`at level ${level}`, { ...fetchRecords(T0, level), version })),
      ...offsets.flatMap((offset) => titled(`at level ${level} from ${offset}`, fetchRecords(T0, level, offset))),
      ...versionsOf(ListOffsets).flatMap((version) =>
        titled(`at level ${level}`, { ...listOffset(T0, level), version })
      ),
      ...Object.entries(times).flatMap(([what, time]) =>
        titled(`${what} at level ${level}`, listOffset(T0, level, time))
      )
    ]),
    ...titled("of one batch", changed(fetchRecords(T0, READ_COMMITTED, 3), { maxBytes: 1 })),
    ...required(deleteBefore(2)),
    ...readFrom("after the start of an aborted transaction was deleted", 2),
    ...required(deleteBefore(10)),
    ...readFrom("after the start of an open transaction was deleted", 10),
    ...required(a.end("abort")),
    ...readFrom("after the older open transaction ended", 10)
  ]
}

/** A partition gets a marker even if the transaction has written nothing to it. */
function markers(): Steps {
  const producer = new TransactionalProducer("x", 1)
  const appended: Partition = ["append-time", 0]
  return [
    make("t", 2),
    make("append-time", 1, { "message.timestamp.type": "LogAppendTime" }),
    ...required(producer.init(), producer.addPartitions(T0, appended), producer.end("abort")),
    ...titled("of a marker without records", fetchRecords(T0, READ_COMMITTED), describeProducers(T0)),
    ...titled("of a marker with LogAppendTime", fetchRecords(appended, READ_COMMITTED)),
    ...required(...producer.write(T1), producer.end("commit")),
    ...titled("of the largest timestamp, which is a marker's", listOffset(T1, READ_COMMITTED, -3))
  ]
}

function listing(): Steps {
  const names = ["empty", "ongoing", "committed", "aborted"]
  const [empty, ongoing, committed, aborted] = names.map((name) => new TransactionalProducer(name, 2))
  const states = ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"]
  const list = (version: number): Steps =>
    askOf(
      ListTransactions,
      version,
      { stateFilters: [], producerIdFilters: [] },
      {
        "without filters": {},
        ...Object.fromEntries(states.map((state) => [`in state ${state}`, { stateFilters: [state] }])),
        "in internal states": { stateFilters: ["Dead", "PrepareEpochFence"] },
        "in unknown states": { stateFilters: ["ongoing", "", "ongoing"] },
        "in known and unknown states": { stateFilters: ["Ongoing", "Empty", "Unknown"] },
        "of two producers": { producerIdFilters: [producerId("empty"), producerId("aborted"), UNKNOWN_PRODUCER_ID] },
        "of a producer in another state": { producerIdFilters: [producerId("empty")], stateFilters: ["Ongoing"] },
        "running for over an hour": version >= 1 && { durationFilter: HOUR_MS },
        "with a negative duration": version >= 1 && { durationFilter: -2 },
        "with a pattern": version >= 2 && { transactionalIdPattern: ".*-(ongoing|.*ted)" },
        "with a pattern that matches a part": version >= 2 && { transactionalIdPattern: "ongoing" },
        "with an empty pattern": version >= 2 && { transactionalIdPattern: "" },
        "with an invalid pattern": version >= 2 && { transactionalIdPattern: "(" }
      }
    )
  return [
    make("t", 2),
    make("other"),
    ...required(...[empty!, ongoing!, committed!, aborted!].map((producer) => producer.init())),
    ...[T0, T1, ["other", 0] as const].flatMap((partition) => ongoing!.write(partition)),
    ...required(...committed!.write(T0), committed!.end("commit"), ...aborted!.write(T0), aborted!.end("abort")),
    ...versionsOf(ListTransactions).flatMap(list),
    ...ask(DescribeTransactions, 0, {
      "in every state": { transactionalIds: names.map(transactionalId) },
      "of no id": { transactionalIds: [] },
      "of an unknown and an empty id": { transactionalIds: [transactionalId("unknown"), ""] }
    })
  ]
}

function aborting(version: number): Steps {
  const producer = new TransactionalProducer(`x${version}`, 1)
  const name = `t${version}`
  const [first, second, untouched] = [0, 1, 2].map((index): Partition => [name, index])
  const mark = (what: string, ...[partition, marker]: Parameters<typeof producer.writeMarker>): Steps =>
    titled(what, { ...producer.writeMarker(partition, marker), version })
  return [
    make(name, 3),
    ...required(producer.init(), producer.init(), ...producer.write(first!), ...producer.write(second!)),
    ...ask(WriteTxnMarkers, version, { "without markers": { markers: [] } }),
    ...mark("for an unknown partition", [name, 3]),
    ...mark("for an unknown topic", ["absent", 0]),
    ...mark("with an old epoch", first!, producer.withEpoch(-1).identity),
    ...titled("after rejected markers", fetchRecords(first!, READ_COMMITTED), producer.describe()),
    ...mark("to abort", first!),
    ...titled("after an admin's abort", fetchRecords(first!, READ_COMMITTED)),
    ...titled(
      "in the rest of a transaction that an admin aborted",
      listOffset(second!, READ_COMMITTED),
      producer.end("commit")
    ),
    ...mark("without an open transaction", untouched!),
    ...titled("after a marker without an open transaction", listOffset(untouched!, READ_COMMITTED)),
    ...mark("to commit", untouched!, { transactionResult: true })
  ]
}
