/**
 * Goal: after a recovery, a `read_committed` consumer sees each committed transaction whole and once, or not at all, and
 * never sees another one. Method: the real command on a database and buckets in memory (transaction-world.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { abortPageKeyOf } from "#core/log/state/generations.ts"
import { formatReport, inspectSegment } from "#core/segment/segment-inspect.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { withLimits } from "../../../support/limits.ts"
import { createTopicOf, idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, produced } from "./recovery-world.ts"
import { makeTransactionWorld } from "./transaction-world.ts"

const ACCEPT = { accept: true }
type World = Effect.Success<ReturnType<typeof makeTransactionWorld>>

/** Checks that every invocation lists the loss, and that only `--accept-gaps` accepts it. */
const recoverWithConsent = Effect.fnUntraced(function* (w: World, line: string) {
  for (const flags of [{}, ACCEPT, ACCEPT])
    assert.match(yield* w.recover(flags), new RegExp(`${line}[^]*FAILED.*--accept-gaps`))
  assert.equal((yield* w.state).seq, w.backup.state.seq)
  assert.match(yield* w.recover({ ...ACCEPT, acceptGaps: true }), new RegExp(`${line}[^]*agents can start now`))
})

/**
 * Interrupts the recovery until it is complete, and returns the number of interruptions. Each invocation starts with 10
 * entries. One further entry gets through, and a second one if that was an index flush.
 */
const recoverInSteps = Effect.fnUntraced(function* (w: World, flags: object = ACCEPT) {
  let count = 0
  while ((yield* w.recover({ ...flags, appendsMax: 11 })).includes("FAILED")) assert.isBelow(++count, 100)
  return count
})

/** Runs a test on a producer that was initialized before the backup. */
const test = (title: string, protocol: 1 | 2, script: (w: World) => Generator<any, void, any>) =>
  it.live(title, () =>
    Effect.gen(function* () {
      const w = yield* makeTransactionWorld(protocol)
      yield* w.init
      yield* script(w)
    })
  )

describe.each([1, 2] as const)("a recovery of transactions in protocol %i", (protocol) => {
  /** Writes the nth transaction of the producer, with one record in each partition, in two segments. */
  const transact = Effect.fnUntraced(function* (w: World, n: number, outcome?: "committed" | "aborted") {
    const sequence = protocol === 1 ? n : 0
    const keys = [yield* w.write([w.batch(`a${n}`, 0, sequence)]), yield* w.write([w.batch(`b${n}`, 1, sequence)])]
    if (outcome !== undefined) yield* w.end(outcome)
    return keys
  })

  test("restores committed transactions, aborts all others, and fences the producer", protocol, function* (w) {
    yield* w.takeBackup
    for (const [n, outcome] of (["committed", "aborted", "committed"] as const).entries())
      yield* transact(w, n, outcome)
    yield* w.pack()
    yield* transact(w, 3, "committed")
    assert.include(yield* w.recover({}), "transactions: 2 to restore, 2 to abort\n")
    const printed = yield* w.recover(ACCEPT)
    assert.match(
      printed,
      /transactions: 2 restored, 2 aborted\n {2}1 had been aborted .*\n {2}1 have no marker .*\n.*input twice/
    )
    assert.deepEqual(yield* w.readCommitted(), ["a0 a2", "b0 b2"])
    const state = yield* w.state
    assert.deepEqual([state.transactions.count, state.unpacked.byteLength], [0, 0])
    assert.notInclude(yield* w.recover(ACCEPT), "transactions:")
  })

  test("keeps the unpacked markers of the backup, and ignores repeated packs and batches", protocol, function* (w) {
    yield* w.write([w.batch("a0", 0, 0), w.batch("b0", 1, 0)], { isLost: true })
    yield* transact(w, 0, "committed")
    yield* w.takeBackup
    const retry = w.batch("a1", 0, protocol === 1 ? 1 : 0)
    yield* transact(w, 1, "committed")
    yield* w.pack({ isLost: true })
    yield* w.write([retry], { isLost: true })
    yield* transact(w, 2, "committed")
    yield* w.pack({ isLost: true })
    assert.match(yield* w.recover(ACCEPT), /3 batches are retries.*\ntransactions: 2 restored, 0 aborted/)
    assert.deepEqual(yield* w.readCommitted(), ["a0 a1 a2", "b0 b1 b2"])
  })

  for (const outcome of ["committed", "aborted", undefined] as const) {
    test(
      `resolves an open transaction of the backup and its offsets: ${outcome ?? "no marker"}`,
      protocol,
      function* (w) {
        yield* w.write([w.batch("a0", 0, 0)])
        yield* w.stage(7)
        yield* w.takeBackup
        yield* w.write([w.batch("b0", 1, 0)])
        if (outcome !== undefined) yield* Effect.andThen(w.end(outcome), w.pack())
        yield* w.recover(ACCEPT)
        assert.deepEqual(yield* w.readCommitted(), outcome === "committed" ? ["a0", "b0"] : ["", ""])
        assert.equal(yield* w.committedOffset, outcome === "committed" ? 7 : undefined)
      }
    )
  }

  test("notices that the lost rows only committed a transaction", protocol, function* (w) {
    yield* transact(w, 0)
    yield* w.takeBackup
    yield* Effect.andThen(w.end("committed"), w.pack())
    yield* w.recover(ACCEPT)
    assert.deepEqual(yield* w.readCommitted(), ["a0", "b0"])
  })

  test("does not commit the offsets of an aborted transaction without records", protocol, function* (w) {
    yield* w.stage(7)
    yield* w.takeBackup
    yield* w.end("aborted")
    yield* Effect.andThen(transact(w, 0, "committed"), w.pack())
    yield* w.recover(ACCEPT)
    assert.deepEqual([yield* w.readCommitted(), yield* w.committedOffset], [["a0", "b0"], undefined])
  })

  test("needs consent to abort a committed transaction whose segment has vanished", protocol, function* (w) {
    yield* w.takeBackup
    yield* w.remove((yield* transact(w, 0, "committed"))[1]!)
    yield* Effect.andThen(transact(w, 1, "committed"), w.pack())
    yield* recoverWithConsent(w, "producer 0 committed at .* is aborted: its records in orders/1 are missing")
    assert.deepEqual(yield* w.readCommitted(), ["a1", "b1"])
  })

  test("lists every commit that it aborts for lack of markers", protocol, function* (w) {
    yield* w.takeBackup
    yield* transact(w, 0, "committed")
    yield* w.remove(yield* w.pack())
    yield* Effect.andThen(transact(w, 1, "aborted"), w.pack())
    for (const n of [2, 3]) yield* transact(w, n, "committed")
    const expected =
      protocol === 1
        ? ["0 to 1", "2 to 3"].map((sequences) => `${sequences} of producer 0 in epoch 0`)
        : [0, 2, 3].map((epoch) => `0 to 0 of producer 0 in epoch ${epoch}`)
    for (const flags of [{}, ACCEPT])
      assert.deepEqual((yield* w.recover(flags)).match(/(?<=orders\/1: sequences ).*(?= are aborted)/g), expected)
    assert.deepEqual(yield* w.readCommitted(), ["", ""])
  })

  test("does not commit aborted records with the next transaction if their pack has vanished", protocol, function* (w) {
    yield* w.takeBackup
    yield* transact(w, 0, "aborted")
    yield* w.remove(yield* w.pack())
    for (const n of [1, 2]) yield* transact(w, n, "committed")
    yield* w.pack()
    yield* protocol === 1 ? recoverWithConsent(w, "is aborted") : w.recover(ACCEPT)
    assert.deepEqual(yield* w.readCommitted(), protocol === 1 ? ["a2", "b2"] : ["a1 a2", "b1 b2"])
  })

  test("asks for --accept-gaps if a pack is damaged, and then discards staged offsets", protocol, function* (w) {
    yield* w.write([w.batch("a0", 0, 0)])
    yield* w.stage(7)
    yield* w.takeBackup
    yield* w.end("aborted")
    const key = yield* w.pack()
    for (const { store } of w.buckets) yield* store.replace(key, [Buffer.from("damaged")])
    yield* w.write([w.batch("b1", 1, 0)])
    yield* Effect.andThen(w.end("committed"), w.pack())
    assert.match(yield* w.recover(ACCEPT), /left out: .* its transactions are aborted[^]*FAILED.*--accept-gaps/)
    yield* w.recover({ ...ACCEPT, acceptGaps: true })
    assert.deepEqual([yield* w.readCommitted(), yield* w.committedOffset], [["", "b1"], undefined])
  })

  test("orders transactions whose segments come from agents with different clocks", protocol, function* (w) {
    yield* w.takeBackup
    yield* w.write([w.batch("a0", 0, 0)], { skewMs: 2_000 })
    yield* w.write([w.batch("b0", 1, 0)], { skewMs: 3_000 })
    yield* w.end("committed")
    yield* Effect.andThen(transact(w, 1, "committed"), w.pack())
    yield* w.recover(ACCEPT)
    assert.deepEqual(yield* w.readCommitted(), ["a0 a1", "b0 b1"])
  })

  test(
    "restores a transaction that lasts an hour, and one whose batch was first out of order",
    protocol,
    function* (w) {
      yield* w.takeBackup
      yield* w.write([w.batch("a", 0, 0)])
      yield* w.write([w.batch("c", 0, 2)])
      yield* w.write([w.batch("b", 0, 1), w.batch("c", 0, 2)])
      w.wait(3_600)
      yield* w.write([w.batch("d", 1, 0)])
      yield* Effect.andThen(w.end("committed"), w.pack())
      yield* w.recover(ACCEPT)
      assert.deepEqual(yield* w.readCommitted(), ["a b c", "d"])
    }
  )

  test("never shows the batches of a fenced producer", protocol, function* (w) {
    yield* w.takeBackup
    yield* w.write([w.batch("first", 0, 0)])
    const late = [w.batch("zombie", 0, 1), w.batch("zombie", 1, 0)]
    yield* w.init
    yield* w.write([late[1]!, w.batch("b", 1, 0)])
    yield* w.write([w.batch("a", 0, 0), late[0]!])
    yield* Effect.andThen(w.end("committed"), w.pack())
    yield* w.recover(ACCEPT)
    assert.deepEqual(yield* w.readCommitted(), ["a", "b"])
  })

  test("finds markers that left the committable range before an interruption", protocol, function* (w) {
    yield* withLimits({ segmentsRemembered: 1, recoveryBatchesWaiting: 0 })
    yield* w.takeBackup
    yield* Effect.andThen(transact(w, 0, "committed"), w.pack())
    for (const value of "cdefgh") {
      w.wait(10)
      yield* w.write([produced(value)])
    }
    yield* recoverInSteps(w)
    assert.deepEqual(yield* w.readCommitted(), ["a0 c d e f g h", "b0"])
  })

  test("continues after an interruption at any entry, with few runs and markers in memory", protocol, function* (w) {
    yield* withLimits({ residentRunsMax: 4, recoveryMarkersAhead: 2, abortsSealedMin: 1 })
    yield* w.write([w.batch("a0", 0, 0)])
    yield* w.stage(7)
    yield* w.takeBackup
    yield* w.write([w.batch("b0", 1, 0)])
    yield* Effect.andThen(w.end("committed"), w.pack())
    for (const n of [1, 2, 3, 4]) yield* Effect.andThen(transact(w, n, n % 2 === 1 ? "aborted" : "committed"), w.pack())
    yield* transact(w, 5)
    assert.isAbove(yield* recoverInSteps(w), 15)
    assert.deepEqual([yield* w.readCommitted(), yield* w.committedOffset], [["a0 a2 a4", "b0 b2 b4"], 7])
  })
})

describe("a recovery of transactions while a bucket is unavailable", () => {
  const [LOGS, WITHOUT_B2] = [{ topicId: idOf("topic", 2) }, { ...ACCEPT, unavailable: ["b2"] }]
  const CONSENT = { ...WITHOUT_B2, acceptGaps: true }
  const createLogs = (w: World, placement: string) =>
    w.submit({ ...createTopicOf("logs", 2, 1), configs: [["meridian.placement", placement]] })

  const pinLogs = (w: World, placement: string) =>
    w.submit({
      kind: "configure",
      resource: { type: "topic", name: LOGS.topicId },
      before: [["meridian.placement", placement]],
      after: [["meridian.placement", "local:b2"]]
    })

  for (const [inBackup, bucketSet] of [
    ["local:b2", "local=b2"],
    ["async", "quorum"],
    ["quorum", "local=b2"],
    ["quorum", "quorum"]
  ]) {
    test(
      `keeps the other records if only that bucket has a ${bucketSet} segment of a ${inBackup} topic`,
      2,
      function* (w) {
        if (bucketSet !== "quorum") yield* w.submit({ kind: "raise-format", level: 6 })
        yield* Effect.andThen(createLogs(w, inBackup), w.takeBackup)
        if (bucketSet !== "quorum") yield* pinLogs(w, inBackup)
        for (const [n, outcome] of (["committed", "aborted", "committed"] as const).entries()) {
          yield* w.write([w.batch(`payment${n}`, 0, 0)])
          yield* w.write([w.batch(`log${n}`, 0, 0, LOGS)], { bucketSet, holders: ["b2"] })
          yield* w.end(outcome)
        }
        yield* w.pack()
        assert.match(
          yield* w.recover(WITHOUT_B2),
          /stays committed, but loses records in logs\/0 \(of sequences 0 to 0\)[^]*FAILED.*--accept-gaps/
        )
        for (let invocations = 0; ; assert.isBelow(++invocations, 30)) {
          const printed = yield* w.recover({ ...CONSENT, appendsMax: 11 })
          assert.notInclude(printed, "is aborted")
          if (!printed.includes("FAILED")) break
        }
        assert.deepEqual(yield* w.readCommitted(), ["payment0 payment2", ""])
        assert.include(yield* w.recover({ ...ACCEPT, searchAgain: true }), "read_committed consumers do not get them")
        assert.deepEqual([yield* w.readCommitted(), yield* w.readCommitted("logs")], [["payment0 payment2", ""], [""]])
      }
    )
  }

  test("keeps the other records if an interrupted recovery has passed the bucket's recreation", 2, function* (w) {
    yield* withLimits({ segmentsRemembered: 1 })
    yield* Effect.andThen(createLogs(w, "async"), w.takeBackup)
    yield* w.write([w.batch("payment", 0, 0)])
    yield* w.write([w.batch("log", 0, 0, LOGS)], { holders: [] })
    yield* Effect.andThen(w.end("committed"), w.pack())
    const identity = { clusterId: w.backup.clusterId, id: "0c".repeat(16), emptySinceMs: Math.ceil(w.backup.nowMs) }
    yield* w.storeOf("b2").put(CLUSTER_KEY, [encodeIdentity(identity)])
    for (const value of "abc") {
      w.wait(3)
      yield* w.write([produced(value)])
    }
    yield* recoverInSteps(w, { ...ACCEPT, acceptGaps: true })
    assert.deepEqual(yield* w.readCommitted(), ["payment a b c", ""])
  })

  for (const cause of ["damaged", "deleted as garbage", "ambiguous"]) {
    test(`aborts a transaction whose batch in a quorum topic is ${cause}`, 1, function* (w) {
      yield* w.takeBackup
      yield* w.write([w.batch("debit", 0, 0)])
      if (cause === "ambiguous") yield* w.write([w.batch("failed", 1, 0)], { isLost: true })
      const key = yield* w.write([w.batch("credit", 1, 0)])
      if (cause === "damaged") for (const { store } of w.buckets) yield* store.replace(key, [Buffer.from("damaged")])
      if (cause === "deleted as garbage") yield* w.remove(key)
      yield* Effect.andThen(w.end("committed"), w.pack())
      const freeDelayMs = cause === "deleted as garbage" ? 1 : undefined
      assert.include(yield* w.recover({ ...CONSENT, freeDelayMs }), "is aborted: its records in orders/1")
      assert.deepEqual(yield* w.readCommitted(), ["", ""])
    })
  }
})

describe("a recovery of a producer that reuses the sequence of a failed write", () => {
  for (const place of ["earlier", "same", "later"] as const) {
    test(`aborts the transaction if the failed write is in the ${place} segment`, 1, function* (w) {
      yield* w.takeBackup
      yield* w.write([w.batch("a0", 0, 0)])
      yield* w.end("aborted")
      const [failed, real] = [w.batch("failed", 0, 1), w.batch("a1", 0, 1)]
      if (place === "earlier") yield* w.write([failed], { isLost: true })
      if (place === "same") yield* w.write([failed, real], { isLost: true })
      // With this skew, the next transaction's segment comes between the two.
      if (place === "later") yield* w.write([failed], { isLost: true })
      const key = yield* w.write([real], { skewMs: place === "later" ? 1_000 : 0 })
      if (place === "same") yield* w.remove(key)
      yield* w.end("committed")
      yield* w.write([w.batch("a2", 0, 2)])
      yield* Effect.andThen(w.end("committed"), w.pack())
      yield* recoverWithConsent(w, "its records in orders/0 are missing or ambiguous")
      assert.deepEqual(yield* w.readCommitted(), ["a2", ""])
    })
  }
})

describe("a recovery of transactions", () => {
  it.live("raises the format level of a backup that is older than the first transaction", () =>
    Effect.gen(function* () {
      const w = yield* makeTransactionWorld(2, 1)
      yield* Effect.andThen(w.takeBackup, w.init)
      const topicId = idOf("topic", 2)
      yield* w.submit(createTopicOf("later", 2))
      // librdkafka sets the leader epoch to 0, so its first batches look like those of a mirror.
      yield* w.write([w.batch("a", 0, 0, { leaderEpoch: 0 })])
      yield* w.write([w.batch("b", 0, 0, { topicId, leaderEpoch: 0 })])
      yield* Effect.andThen(w.end("committed"), w.pack())
      yield* w.recover(ACCEPT)
      assert.equal((yield* w.state).formatLevel, 6)
      assert.deepEqual([yield* w.readCommitted(), yield* w.readCommitted(`recovered-${topicId}`)], [["a", ""], ["b"]])
    })
  )

  it.live("takes the first transactional batch after a backup without transactions for that of a mirror", () =>
    Effect.gen(function* () {
      const w = yield* makeTransactionWorld(2, 4)
      const topicId = idOf("topic", 2)
      yield* w.put(1, [
        copied(0, 0, { topicId, isTransactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 })
      ])
      yield* w.recover(ACCEPT)
      assert.deepEqual(yield* w.readCommitted(`recovered-${topicId}`), [""])
    })
  )

  test("finds the sequences of a transaction in its markers, which `segment inspect` shows", 1, function* (w) {
    for (const sequences of [[0], [1, 2]]) {
      yield* w.write(sequences.map((sequence) => w.batch("a", 0, sequence)))
      yield* w.end("committed")
    }
    const { bytes } = yield* w.storeOf("b1").get(yield* w.pack())
    const text = formatReport(inspectSegment(bytes, { records: false }))
    assert.match(
      text,
      /marker for sequences 0 to 0 of epoch 0.*marker for sequences 1 to 2 of epoch 0.*marker,.*marker,/s
    )
  })

  test("ignores the markers of a producer id that was retired before the backup", 2, function* (w) {
    yield* withLimits({ producerEpochMax: 0 })
    yield* w.write([w.batch("a", 0, 0)], { isLost: true })
    yield* w.write([w.batch("a", 0, 0)])
    yield* Effect.andThen(w.end("committed"), w.pack())
    // After another epoch bump, the transactional id no longer remembers the first producer id.
    yield* w.end("aborted")
    yield* w.takeBackup
    yield* w.recover({ ...ACCEPT, appendsMax: 10 })
    yield* w.recover(ACCEPT)
    assert.deepEqual(yield* w.readCommitted(), ["a", ""])
  })

  test("aborts transactions that ended in the same millisecond, because their markers look alike", 1, function* (w) {
    yield* w.takeBackup
    for (const [n, outcome] of (["committed", "aborted", "committed"] as const).entries()) {
      yield* w.write([w.batch(`a${n}`, 0, n), ...(n === 0 ? [w.batch("b0", 1, 0)] : [])], { skewMs: 100 * n })
      yield* w.end(outcome)
      w.wait(-0.1)
    }
    w.wait(1)
    yield* w.pack()
    yield* recoverWithConsent(w, "is aborted")
    assert.deepEqual(yield* w.readCommitted(), ["", ""])
  })

  test("deletes a segment list that names the lost pack of the backup's markers", 2, function* (w) {
    yield* w.write([w.batch("a", 0, 0)])
    yield* w.end("committed")
    yield* w.takeBackup
    const period = { shard: 0, bucketSet: "quorum", periodMs: periodOf(w.backup.nowMs) }
    const lostPack = { ...parseSegmentKey(yield* w.pack())!, segmentBytes: 100 }
    yield* w.store.writeSegmentLists([encodeSegmentList({ ...period, throughSeq: w.backup.state.seq }, [lostPack])])
    yield* Effect.andThen(w.put(60, [produced("plain")]), w.recover(ACCEPT))
    assert.isEmpty(yield* w.store.segmentLists({ ...period, fromMs: 0, beforeMs: period.periodMs + 1, limit: 10 }))
  })

  test("rebuilds the abort pages that the lost log had deleted", 2, function* (w) {
    yield* withLimits({ residentRunsMax: 2, abortsSealedMin: 1, abortsPerPage: 1 })
    yield* w.takeBackup
    for (let n = 0; n < 10; n++) {
      yield* w.write([w.batch(`a${n}`, 0, 0)])
      yield* w.end(n % 2 === 0 ? "aborted" : "committed")
    }
    yield* Effect.andThen(w.pack(), w.recover(ACCEPT))
    assert.isAtLeast((yield* w.store.deleteIndexPagesBefore([{ ...abortPageKeyOf(TOPIC, 0), offset: 10 }])).pages, 2)
    yield* Effect.andThen(w.put(60, [produced("plain", { partition: 1 })]), w.recover(ACCEPT))
    assert.deepEqual(yield* w.readCommitted(), ["a1 a3 a5 a7 a9", "plain"])
  })
})

test(
  "a recovery restores a forgotten producer's batch that precedes the one which the backup awaits",
  1,
  function* (w) {
    yield* w.submit({ kind: "raise-format", level: 6 })
    yield* w.write([w.batch("a", 1, 0), produced("plain")])
    yield* w.end("committed")
    yield* w.remove(yield* w.write([w.batch("c", 0, 8)], { isStale: true }))
    assert.equal([...w.backup.state.topicById(TOPIC)!.partitions[0]!.producers!.entries()][0][1].firstSequence, 8)
    yield* w.takeBackup
    yield* w.write([w.batch("b", 0, 7)])
    yield* w.write([w.batch("c", 0, 8)])
    yield* w.end("committed")
    yield* w.pack()
    assert.include(yield* w.recover(ACCEPT), "agents can start now")
    assert.deepEqual(yield* w.readCommitted(), ["plain b c", "a"])
  }
)
