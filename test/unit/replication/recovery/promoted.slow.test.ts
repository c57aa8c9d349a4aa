/** Goal: a recovery repeats no record that a promoted topic has from its source. Method: see recovery-world.ts. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { buildLateBatch } from "#replication/mirror/carry-over/late-records.ts"
import { restoredRangesOf, unknownRangesProblem } from "#replication/mirror/carry-over/restored-ranges.ts"
import { abandonedCopiesOf } from "#replication/mirror/ownership/abandoned-copies.ts"
import { forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, mirroredWorld, produced, sequenced } from "./recovery-world.ts"
import { makeTransactionWorld } from "./transaction-world.ts"

const carried = (offset: number, last = offset): SegmentBatch => {
  const to = { mirror: "old", issuer: { clusterId: "", nextProducerId: 0 }, promotion: undefined, producers: undefined }
  const { batch } = buildLateBatch(to, copied(offset, last).batch, { fromOffset: offset, nextOffset: last + 1 })
  return { ...produced(""), batch, summary: summarizeBatch(batch, 0, "create") }
}

it.live("a recovery restores each step of a carry-over once, and the source offset that it had reached", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveryWorld()
    for (const [index, offset] of [7, 7, 9, 8, 9].entries()) yield* world.put(1 + index, [carried(offset)])
    assert.include(yield* world.recover({ accept: true }), "3 restored, 2 with duplicates only")
    assert.deepEqual(yield* world.read(), ["0 source 7", "1 source 9", "2 source 8"])
    assert.equal((yield* world.state).offsetMaps.get(TOPIC, 0).carriedOffset, 10)
  })
)

it.live(
  "a failed write of a mirror's first batch is not restored into a topic that was promoted before the backup",
  () =>
    Effect.gen(function* () {
      const { backup, put, recover, read } = yield* makeRecoveryWorld()
      const configured = { kind: "configured", resource: { type: "topic", name: TOPIC } } as const
      yield* backup.append([{ ...configured, configs: [[MIRROR_CONFIG, "old"]] }])
      yield* put(-1, [copied(0, 0)])
      yield* put(0, [copied(0, 0)], { isInBackup: true })
      yield* backup.append([{ ...configured, configs: [] }])
      yield* put(1, [produced("own", { leaderEpoch: 0 })])
      yield* recover({ accept: true })
      assert.deepEqual(yield* read(), ["0 source 0", "1 own"])
    })
)

const ACCEPT = { accept: true }
const CONSENT = { accept: true, acceptGaps: true }
const ONLY_B2 = { holders: ["b2"] }
const sourceRecords = (...offsets: ReadonlyArray<number>) => offsets.map((offset, index) => `${index} source ${offset}`)

for (const appendsMax of [Infinity, 11, 12, 13, 14, 15, 16, 17]) {
  it.live(
    `overlapping copies and carry-overs are restored once if the recovery stops after ${appendsMax} entries`,
    () =>
      Effect.gen(function* () {
        const { put, recover, read, state } = yield* mirroredWorld
        const batches = [copied(0, 2), carried(1, 3), carried(6), carried(2, 7)]
        for (const [index, batch] of batches.entries()) yield* put(1 + index, [batch])
        assert.include(yield* recover({}), "8 records can come back")
        yield* recover({ ...ACCEPT, appendsMax })
        yield* recover(ACCEPT)
        assert.deepEqual(yield* read(), sourceRecords(0, 1, 2, 3, 6, 4, 5, 7))
        assert.equal((yield* state).offsetMaps.get(TOPIC, 0).carriedOffset, 8)
      })
  )
}

it.live("a carried record is restored if its copy belongs to a transaction that the promotion aborts", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* mirroredWorld
    yield* put(1, [copied(0, 1, { isTransactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 })])
    yield* put(2, [carried(1)])
    yield* recover(ACCEPT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1, 1))
  })
)

for (const last of [0, 1]) {
  it.live(`a carried batch is restored from a segment that also has ${last + 1} copied batches`, () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* mirroredWorld
      const topicId = idOf("topic", 7)
      yield* put(1, [{ ...carried(4), topicId }])
      yield* put(2, [copied(0, last), { ...carried(5), topicId }])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(`recovered-${topicId}`), sourceRecords(4, 5))
      assert.isTrue((yield* state).topicById(TOPIC).configs.has(MIRROR_CONFIG))
    })
  )
}

it.live("the next carry-over starts after a copy that is restored into a promoted topic", () =>
  Effect.gen(function* () {
    const { put, recover, state } = yield* mirroredWorld
    const batches = [copied(0, 1), produced("own", { partition: 1 }), copied(2, 3)]
    for (const [index, batch] of batches.entries()) yield* put(1 + index, [batch])
    yield* recover(ACCEPT)
    assert.equal((yield* state).offsetMaps.get(TOPIC, 0).carriedOffset, 4)
  })
)

it.live("a second recovery restores only the carried records that the first one has missed", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [carried(1, 2)], { holders: ["b2"] })
    yield* put(2, [carried(2, 3)])
    yield* recover({ ...ACCEPT, unavailable: ["b2"] })
    yield* recover({ ...ACCEPT, searchAgain: true })
    assert.deepEqual(yield* read(), sourceRecords(2, 3, 1))
  })
)

it.live("a topic that has only a mirror's first batch is held if it is restored under a name of the source", () =>
  Effect.gen(function* () {
    const { put, recover } = yield* mirroredWorld
    const topicId = idOf("topic", 7)
    yield* put(1, [copied(0, 0, { topicId })])
    assert.include(yield* recover({ ...ACCEPT, topicName: [`${topicId}=clicks`] }), "topic clicks: writes are refused")
  })
)

it.live("a first copy that looks like a producer's batch is not repeated by its carry-over", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [copied(0, 0)])
    yield* put(2, [carried(0, 1)])
    yield* recover(ACCEPT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1))
  })
)

it.live("a switched producer's retry after a promotion does not repeat the batch that it wrote to the source", () =>
  Effect.gen(function* () {
    const { backup, put, recover, read } = yield* mirroredWorld
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    yield* put(1, [copied(0, 0)])
    yield* put(2, [copied(1, 1, { producerId: 1, producerEpoch: 0, baseSequence: 0 })])
    yield* put(3, [sequenced("source 1", 0)])
    yield* recover(ACCEPT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1))
  })
)

it.live("no part of a copy that a promotion refused before the backup is appended after the producers' records", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(-1, [copied(0, 2)])
    yield* put(0, [produced("own")], { isInBackup: true })
    assert.include(yield* recover(ACCEPT), "offsets that the partition has passed")
    assert.deepEqual(yield* read(), ["0 own"])
  })
)

for (const [first, last, appended] of [
  [4, 7, []],
  [3, 7, ["8 source 3"]],
  [4, 8, ["8 source 8"]]
] as const) {
  it.live(`a carry-over of offsets ${first} to ${last} adds only the records that copies with a gap lack`, () =>
    Effect.gen(function* () {
      const { put, recover, read, buckets } = yield* mirroredWorld
      const batches = [copied(0, 1), copied(2, 3), copied(4, 5), copied(6, 7), carried(first, last)]
      const keys = yield* Effect.forEach(batches, (batch, index) => put(1 + index, [batch]))
      for (const { store } of buckets) yield* store.replace(keys[1], [Buffer.from("damaged")])
      yield* recover({ ...ACCEPT, acceptGaps: true })
      assert.deepEqual(yield* read(), [...[0, 1, 4, 5, 6, 7].map((at) => `${at} source ${at}`), ...appended])
    })
  )
}

for (const appendsMax of [Infinity, 14, 15, 16]) {
  it.live(
    `the progress of a carry-over stays before a missing step if the recovery stops after ${appendsMax} entries`,
    () =>
      Effect.gen(function* () {
        const world = yield* mirroredWorld
        yield* world.put(1, [copied(0, 1)])
        yield* world.put(2, [carried(2, 3)], ONLY_B2)
        for (const second of [3, 4]) yield* world.put(second, [carried(4, 5)])
        assert.match(yield* world.recover({ unavailable: ["b2"] }), /orders\/0 may lack late records/)
        for (const stop of [{ appendsMax }, {}]) yield* world.recover({ ...CONSENT, unavailable: ["b2"], ...stop })
        const state = yield* world.state
        assert.equal(state.offsetMaps.get(TOPIC, 0).carriedOffset, 0)
        assert.deepEqual(restoredRangesOf(state, "old", state.topicById(TOPIC).partitions[0]), [
          { fromOffset: 4, nextOffset: 6 }
        ])
        yield* world.recover({ ...CONSENT, searchAgain: true })
        assert.deepEqual(yield* world.read(), sourceRecords(0, 1, 4, 5, 2, 3))
      })
  )
}

for (const lastSecond of [5, 5_000]) {
  it.live(`a second recovery carries over the copies that producers have overtaken at ${lastSecond} s`, () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* mirroredWorld
      yield* put(1, [copied(0, 1)])
      for (const [index, batch] of [copied(2, 3), copied(2, 4), copied(5, 5)].entries())
        yield* put(2 + index, [batch], ONLY_B2)
      yield* put(lastSecond, [produced("own")])
      yield* recover({ ...ACCEPT, unavailable: ["b2"] })
      assert.match(
        yield* recover({ searchAgain: true }),
        /orders\/0 source offsets 2 to 3 are carried over[^]*\n4 records can[^]*FAILED/
      )
      for (let runs = 0; (yield* recover({ ...CONSENT, searchAgain: true, appendsMax: 11 })).includes("FAILED");)
        assert.isBelow(++runs, 20)
      assert.deepEqual((yield* read()).slice(2), ["2 own", "3 source 2", "4 source 3", "5 source 4", "6 source 5"])
      assert.equal((yield* state).offsetMaps.get(TOPIC, 0).carriedOffset, 6)
    })
  )
}

it.live("an overtaken copy repeats neither a carried record nor a retry", () =>
  Effect.gen(function* () {
    const { backup, put, recover, read } = yield* mirroredWorld
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    const retried = copied(2, 2, { producerId: 1, producerEpoch: 0, baseSequence: 0 })
    const batches = [copied(0, 1), sequenced("source 2", 0), carried(4), retried, copied(3, 5)]
    for (const [index, batch] of batches.entries()) yield* put(1 + index, [batch])
    yield* recover(CONSENT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1, 2, 4, 3, 5))
  })
)

it.live("a second recovery appends no part of a copy that a promotion refused before the backup", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(-1, [copied(0, 2)], ONLY_B2)
    yield* put(0, [produced("own")], { isInBackup: true })
    yield* recover({ ...ACCEPT, unavailable: ["b2"] })
    assert.include(yield* recover({ ...ACCEPT, searchAgain: true }), "agents can start now")
    assert.deepEqual(yield* read(), ["0 own"])
  })
)

it.live("an overtaken copy is kept if another producer with the same id has used its sequence", () =>
  Effect.gen(function* () {
    const { backup, put, recover, read } = yield* mirroredWorld
    yield* backup.settle([{ kind: "allocate-producer-ids" }])
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    const producerId = forwardedIdOf({ clusterId: backup.clusterId, term: 0 }, 1)
    const batches = [copied(0, 1), sequenced("own", 0), copied(2, 2, { producerId, producerEpoch: 0, baseSequence: 0 })]
    for (const [index, batch] of batches.entries()) yield* put(1 + index, [batch])
    yield* recover(CONSENT)
    assert.deepEqual((yield* read()).slice(2), ["2 own", "3 source 2"])
  })
)

it.live.each(["before", "after"])(
  "a forwarded first record is restored once if its failed retry comes %s it",
  (order) =>
    Effect.gen(function* () {
      const { backup, put, recover, read } = yield* makeRecoveryWorld()
      yield* backup.settle([{ kind: "raise-format", level: 6 }])
      yield* backup.settle([{ kind: "allocate-producer-ids" }])
      const clientId = backup.state.nextProducerId - 1
      const producerId = forwardedIdOf({ clusterId: backup.clusterId, term: 0 }, clientId)
      const batches = [
        sequenced("source 0", 0, { producerId: clientId }),
        copied(0, 0, { producerId, producerEpoch: 0, baseSequence: 0 })
      ]
      for (const [index, batch] of (order === "before" ? batches : batches.toReversed()).entries())
        yield* put(1 + index, [batch])
      assert.include(yield* recover(ACCEPT), "agents can start now")
      assert.deepEqual(yield* read(), ["0 source 0"])
    })
)

it.live.each(["first", "second"])(
  "a %s recovery keeps a forwarded first record that a producer has overtaken",
  (which) =>
    Effect.gen(function* () {
      const { backup, put, recover, read } = yield* mirroredWorld
      yield* backup.settle([{ kind: "raise-format", level: 6 }])
      yield* backup.settle([{ kind: "allocate-producer-ids" }])
      const producerId = forwardedIdOf({ clusterId: backup.clusterId, term: 0 }, backup.state.nextProducerId - 1)
      yield* put(which === "first" ? 2 : 1, [copied(0, 0, { producerId, producerEpoch: 0, baseSequence: 0 })], ONLY_B2)
      yield* put(which === "first" ? 1 : 2, [produced("own")])
      if (which === "second") yield* recover({ ...CONSENT, unavailable: ["b2"] })
      const report = yield* recover({ ...CONSENT, searchAgain: true })
      assert.deepEqual(yield* read(), ["0 own", "1 source 0"])
      assert.include(report, "source offsets 0 to 0 are carried over")
      assert.notInclude(report, "would repeat")
    })
)

const [OWN, RETRY] = [produced("own"), sequenced("source 2", 0)]
const IN_TRANSACTION = { isTransactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 }

for (const [name, batches, line, values] of [
  ["a retry after its carry-over", [carried(1, 2), RETRY], "offsets 3 to 3 may repeat", ["source 2", "source 2"]],
  ["a retry before its carry-over", [RETRY, carried(2)], "offsets 2 to 2 may repeat", ["source 2", "source 2"]],
  ["an overtaken transaction", [OWN, copied(2, 3, IN_TRANSACTION)], "offsets 2 to 3 are missing", ["own"]],
  ["the copies after a vanished one", [copied(3, 4), OWN], "offsets 2 to 4 are missing", ["own"]],
  [
    "a vanished copy whose place a producer has",
    [copied(3, 4), OWN, copied(5, 6)],
    "offsets 2 to 6 are missing",
    ["own"]
  ],
  ["a copy whose place a failed write has", [OWN, OWN, copied(3, 3)], "offsets 3 to 3 are missing", ["own", "own"]]
] as const) {
  it.live(`a recovery lists ${name}, and needs the operator's consent`, () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* mirroredWorld
      for (const [index, batch] of [copied(0, 1), ...batches].entries()) yield* put(1 + index, [batch])
      for (const flags of [{}, ACCEPT, ACCEPT])
        assert.match(yield* recover(flags), new RegExp(`orders/0 ${line}[^]*FAILED`))
      assert.include(yield* recover(CONSENT), "agents can start now")
      assert.deepEqual(
        (yield* read()).slice(2),
        values.map((value, index) => `${2 + index} ${value}`)
      )
    })
  )
}

for (const [name, topicId] of [
  ["orders", TOPIC],
  [`recovered-${idOf("topic", 7)}`, idOf("topic", 7)]
]) {
  it.live(`a recovery that has stopped at a vanished copy of ${name} restores all records once the copy is back`, () =>
    Effect.gen(function* () {
      const { put, recover, read, areAgentsBlocked } = yield* topicId === TOPIC ? mirroredWorld : makeRecoveryWorld()
      yield* put(1, [copied(0, 1, { topicId })])
      yield* put(3, [copied(3, 4, { topicId })])
      yield* put(5_000, [produced("own", { topicId })])
      for (const flags of [{}, ACCEPT, ACCEPT]) assert.match(yield* recover(flags), /offsets 2 to [^]*FAILED/)
      assert.isTrue(yield* areAgentsBlocked)
      assert.match(
        yield* recover(ACCEPT),
        topicId === TOPIC ? /agents cannot start until/ : /has stopped before the gap/
      )
      yield* put(2, [copied(2, 2, { topicId })])
      assert.include(yield* recover(ACCEPT), "agents can start now")
      assert.deepEqual(yield* read(name), [...sourceRecords(0, 1, 2, 3, 4), "5 own"])
    })
  )
}

it.live("a second recovery lists the records with which it cannot compare a carried batch", () =>
  Effect.gen(function* () {
    const { put, recover, buckets } = yield* mirroredWorld
    yield* put(1, [carried(5)], ONLY_B2)
    const key = yield* put(2, [carried(5)])
    yield* recover({ ...CONSENT, unavailable: ["b2"] })
    for (const { store } of buckets) yield* store.replace(key, [Buffer.from("damaged")])
    assert.match(yield* recover({ ...ACCEPT, searchAgain: true }), /orders\/0 offsets 0 to 0 cannot be read[^]*FAILED/)
  })
)

it.live("a second recovery lists a batch that may be the first copy of a promoted partition", () =>
  Effect.gen(function* () {
    const { put, recover } = yield* mirroredWorld
    yield* put(1, [copied(0, 0)], ONLY_B2)
    yield* put(2, [OWN])
    yield* recover({ ...ACCEPT, unavailable: ["b2"] })
    assert.match(yield* recover({ ...ACCEPT, searchAgain: true }), /orders\/0 gets 1 records .* first copy[^]*FAILED/)
  })
)

it.live("a topic gets no late records after the recovery has restored the copies that followed a rollback", () =>
  Effect.gen(function* () {
    const world = yield* mirroredWorld
    for (const [index, batch] of [copied(0, 1), OWN, copied(3, 3)].entries()) yield* world.put(1 + index, [batch])
    assert.include(yield* world.recover(ACCEPT), "4 records are back")
    const state = yield* world.state
    assert.isDefined(unknownRangesProblem(state, "old", state.topicById(TOPIC)))
  })
)

/** Opens a transaction after the backup. `producerId` is the id under which `clientId` is forwarded after a rollback. */
const openPayment = Effect.gen(function* () {
  const w = yield* makeTransactionWorld(2)
  yield* w.init
  yield* w.backup.settle([{ kind: "raise-format", level: 6 }])
  yield* w.backup.settle([{ kind: "allocate-producer-ids" }])
  const clientId = w.backup.state.nextProducerId - 1
  const producerId = forwardedIdOf({ clusterId: w.backup.clusterId, term: 1 }, clientId)
  yield* w.takeBackup
  yield* w.write([w.batch("payment", 0, 0)])
  return { w, clientId, producerId }
})

it.live.each([
  ["are restored", [], "payment source 2"],
  ["replace a first attempt that the rollback refused", ["first attempt"], "payment source 2"],
  ["still fit if a failed write has taken the marker's offset", ["first attempt", "plain"], "payment plain source 2"]
] as const)("copies that follow a transaction's marker and a rollback %s", ([_name, refused, expected]) =>
  Effect.gen(function* () {
    const { w, clientId, producerId } = yield* openPayment
    yield* Effect.andThen(w.end("committed"), w.pack())
    for (const [index, value] of refused.entries())
      yield* w.put(5 + index, [
        value === "plain" ? produced(value) : sequenced("source 2", 0, { producerId: clientId })
      ])
    yield* w.put(8, [copied(2, 2, { producerId, producerEpoch: 0, baseSequence: 0 })])
    assert.include(yield* w.recover(ACCEPT), "agents can start now")
    assert.deepEqual(yield* w.readCommitted(), [expected, ""])
  })
)

it.live("a refused batch and its copy wait for a transaction's newer batch in another partition", () =>
  Effect.gen(function* () {
    const { w, clientId, producerId } = yield* openPayment
    yield* w.put(2, [sequenced("source 2", 0, { producerId: clientId })])
    w.wait(3)
    yield* w.write([w.batch("receipt", 1, 0)])
    yield* Effect.andThen(w.end("committed"), w.pack())
    yield* w.put(8, [copied(2, 2, { producerId, producerEpoch: 0, baseSequence: 0 })])
    assert.include(yield* w.recover(ACCEPT), "agents can start now")
    assert.deepEqual(yield* w.readCommitted(), ["payment source 2", "receipt"])
  })
)

it.live("copies that follow a rollback are restored after the marker of a transaction that has lost a part", () =>
  Effect.gen(function* () {
    const w = yield* makeTransactionWorld(2)
    yield* w.init
    yield* w.takeBackup
    yield* w.write([w.batch("payment", 0, 0)])
    yield* w.write([w.batch("lost", 1, 0)], { holders: [] })
    yield* Effect.andThen(w.end("committed"), w.pack())
    yield* w.put(8, [copied(2, 2)])
    assert.notInclude(yield* w.recover(CONSENT), "is not restored")
    assert.deepEqual(yield* w.readCommitted(), ["source 2", ""])
  })
)

for (const producerId of [1, 2]) {
  it.live(
    `the failed write of a ${producerId === 1 ? "switched" : "new"} producer does not overtake its previous batch`,
    () =>
      Effect.gen(function* () {
        const { backup, put, recover, read } = yield* mirroredWorld
        yield* backup.settle([{ kind: "raise-format", level: 6 }])
        const source = [copied(0, 0), copied(1, 1, { producerId: 1, producerEpoch: 0, baseSequence: 0 })]
        const sent = [2, 1, 2].map((sequence) => sequenced(`sequence ${sequence}`, sequence, { producerId }))
        for (const [index, batch] of [...source, OWN, ...sent].entries()) yield* put(1 + index, [batch])
        yield* recover(ACCEPT)
        assert.deepEqual((yield* read()).slice(3), ["3 sequence 1", "4 sequence 2"])
      })
  )
}

const OLD_BACKUP = { ...CONSENT, freeDelayMs: 1_000 }
const TO_RESTART = [{ topic: "orders", fix: "restart", isReplaceable: false }]

for (const appendsMax of [Infinity, 11, 12, 13, 14, 15]) {
  it.live(`the mirror reports a gap between its copies, once, if the recovery stops after ${appendsMax} entries`, () =>
    Effect.gen(function* () {
      const { put, recover, state } = yield* mirroredWorld
      yield* Effect.andThen(put(1, [copied(0, 1)]), put(2, [copied(4, 5)]))
      yield* recover({ ...OLD_BACKUP, appendsMax })
      yield* recover(OLD_BACKUP)
      const log = yield* state
      assert.deepEqual(abandonedCopiesOf(log, "old", undefined), TO_RESTART)
      assert.deepEqual(
        log.abandoned.all.flatMap(({ topics }) => topics[0]!.ranges),
        [{ partition: 0, baseOffset: 2, nextOffset: 4, offsetCount: 2 }]
      )
    })
  )
}

it.live("the mirror reports the gap of a segment of the backup that no bucket has", () =>
  Effect.gen(function* () {
    const { put, recover, state, storeOf } = yield* mirroredWorld
    const key = yield* put(1, [copied(0, 1)])
    yield* put(2, [copied(2, 3)])
    yield* recover(ACCEPT)
    assert.isEmpty(abandonedCopiesOf(yield* state, "old", undefined))
    for (const name of ["b1", "b2", "b3"]) yield* storeOf(name).deleteMany([key])
    assert.include(yield* recover(OLD_BACKUP), "offsets 0 to 1 are lost")
    assert.deepEqual(abandonedCopiesOf(yield* state, "old", undefined), TO_RESTART)
  })
)
