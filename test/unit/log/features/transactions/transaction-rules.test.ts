/**
 * Goal: every transition of a transaction has the result that Kafka 4.3 gives, and late or repeated commands are
 * harmless. Method: commands are decided and applied on a log state in memory.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { type Command } from "#core/log/format/command.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { applyEffects, NOW_MS, settle, TOPIC } from "../../log-builders.ts"
import { GROUP, offsetOf, placeOf, ProducerDriver, producerOf, stateWithTransactions } from "./transaction-driver.ts"
import { type TransactionOutcome } from "#core/segment/run-summary.ts"

const limit = (changes: Parameters<typeof changeLimits>[0]): void => onTestFinished(changeLimits(changes))

const partitionOf = ({ state }: ProducerDriver, index = 0) => state.topicById(TOPIC)!.partitions[index]!

const configure = ({ state }: ProducerDriver, type: "broker" | "topic", config: readonly [string, string]): void => {
  const resource = { type, name: type === "topic" ? TOPIC : "" }
  applyEffects(state, [{ kind: "configured", resource, configs: [config] }])
}

describe("initializing a producer", () => {
  it("bumps the epoch for a new producer, and fences every command of the previous one", () => {
    const producer = producerOf(1)
    const { add, stage, end, produce, init } = producer.commands
    const old = [add(), stage(1), end("aborted"), produce(0), init({ current: producer.identity })]
    assert.equal(producer.init(), "done 0/1")
    assert.deepEqual(producer.sendAll(old), ["fenced", "fenced", "fenced", "invalidProducerEpoch", "fenced"])
  })

  it("refuses a higher epoch, another producer id and an unknown transactional id", () => {
    const producer = producerOf(1)
    const other = producerOf(1, producer.state, "refunds")
    assert.equal(producer.add({ producerEpoch: 1 }), "fenced")
    assert.equal(producer.add(other.identity), "unknown-producer")
    assert.equal(producer.add({ transactionalId: "unknown" }), "unknown-producer")
    assert.equal(producer.produce(0, { producerId: 77 }), "unknownTransactionalProducer")
  })

  it("bumps the epoch only once if a running producer repeats its request", () => {
    const producer = producerOf(1)
    const current = producer.identity
    assert.deepEqual([producer.init({ current }), producer.init({ current, timeoutMs: 5 })], ["done 0/1", "done 0/1"])
    assert.equal(producer.known.timeoutMs, 5)
  })

  it("aborts an open transaction at the next epoch, and gives a new producer the epoch after that", () => {
    const producer = producerOf(1)
    producer.add()
    assert.equal(producer.init(), "done 0/2")
    assert.deepEqual(producer.markers, ["0 aborted 1"])
    assert.deepInclude(producer.known, { lastOutcome: undefined, lastStartedAtMs: undefined, previous: undefined })
  })

  it("gives a running producer the epoch of the abort, also on a retry", () => {
    const producer = producerOf(1)
    const current = producer.identity
    producer.add()
    assert.deepEqual([producer.init({ current }), producer.init({ current })], ["done 0/1", "done 0/1"])
    assert.deepEqual(producer.markers, ["0 aborted 1"])
  })

  it("does not abort a transaction for a request with a wrong epoch, or for a late retry", () => {
    const producer = producerOf(1)
    const current = producer.identity
    producer.init({ current })
    producer.add()
    assert.equal(producer.init({ current: { ...current, producerEpoch: 7 } }), "fenced")
    const late = producer.commands.init({ current })
    assert.equal(producer.send(late), "done 0/1")
    assert.equal(producer.end("committed"), "done 0/1")
    producer.send(late)
    assert.equal(producer.end("committed"), "done 0/1", "the outcome is still known for a retry of EndTxn")
  })

  it("keeps the outcome of a transaction if a copy of the producer's InitProducerId arrives after its end", () => {
    const producer = producerOf(1)
    const current = producer.identity
    producer.init({ current })
    producer.add()
    producer.end("committed")
    assert.deepEqual([producer.init({ current }), producer.end("committed")], ["done 0/1", "done 0/1"])
  })

  it("does not let a resent request fence the producer that it initialized", () => {
    const producer = new ProducerDriver(stateWithTransactions(), 1)
    const init = producer.commands.init()
    assert.deepEqual([producer.send(init), producer.send(init)], ["done 0/0", "stale"])
  })

  it("lets a producer whose id has expired start again, and repeat that request", () => {
    const producer = producerOf(1)
    const current = producer.identity
    producer.send({ kind: "expire-transactional-ids", transactionalIds: ["payments"], seenSeq: producer.state.seq })
    assert.deepEqual([producer.init({ current }), producer.init({ current })], ["done 1/0", "done 1/0"])
  })

  it("does not let a new transactional id claim the producer id of another one", () => {
    const victim = producerOf(2)
    for (const [name, producerId] of [["existing", 0] as const, ["future", 3] as const]) {
      new ProducerDriver(victim.state, 2, name).init({ current: { producerId, producerEpoch: 0 } })
    }
    assert.equal(victim.state.transactions.ofProducer(0)?.transactionalId, "payments")
    assert.isUndefined(victim.state.transactions.ofProducer(3))
  })
})

describe("ending a transaction", () => {
  /** Returns a producer with epoch 1 in the given state. */
  const producerIn = (protocol: 1 | 2, state: "empty" | "open" | TransactionOutcome): ProducerDriver => {
    const producer = producerOf(protocol)
    if (protocol === 1 || state === "empty" || state === "open") producer.init({ current: producer.identity })
    if (state !== "empty") producer.add()
    if (state === "committed" || state === "aborted") producer.end(state)
    return producer
  }

  it.each([
    [1, "empty", 1, "invalid-state", "invalid-state"],
    [1, "open", 1, "done 0/1", "done 0/1"],
    [1, "committed", 1, "done 0/1", "invalid-state"],
    [1, "aborted", 1, "invalid-state", "done 0/1"],
    [1, "committed", 0, "fenced", "fenced"],
    [2, "empty", 1, "invalid-state", "done 0/2"],
    [2, "open", 1, "done 0/2", "done 0/2"],
    [2, "committed", 1, "invalid-state", "done 0/2"],
    [2, "aborted", 1, "invalid-state", "done 0/2"],
    [2, "empty", 0, "fenced", "fenced"],
    [2, "open", 0, "fenced", "fenced"],
    [2, "committed", 0, "done 0/1", "invalid-state"],
    [2, "aborted", 0, "fenced", "done 0/1"]
  ] as const)("protocol %i, %s at epoch 1, request with epoch %i: commit %s, abort %s", (...row) => {
    const [protocol, state, producerEpoch, ...expected] = row
    const outcomes = ["committed", "aborted"] as const
    assert.deepEqual(
      outcomes.map((outcome) => producerIn(protocol, state).end(outcome, { producerEpoch })),
      expected
    )
  })

  it.each([1, 2] as const)("publishes the markers and the offsets together in protocol %i", (protocol) => {
    const producer = producerOf(protocol)
    if (protocol === 1) producer.add({ partitions: [placeOf(0), placeOf(1)] })
    assert.deepEqual([producer.produce(0), producer.produce(0, {}, 1)], ["accepted", "accepted"])
    producer.stage(10)
    assert.deepEqual([producer.committed(), partitionOf(producer).transactions?.firstOpenOffset], [undefined, 0])
    const commit = producer.commands.end("committed")
    assert.equal(producer.send(commit), producer.send(commit))
    assert.deepEqual(producer.markers, [`0 committed ${protocol - 1}`, `1 committed ${protocol - 1}`])
    assert.deepEqual([producer.committed(), partitionOf(producer).transactions?.firstOpenOffset], [10, undefined])
  })

  it("discards the offsets of an aborted transaction, and remembers its start time", () => {
    const producer = producerOf(2)
    producer.stage(10)
    producer.nowMs += 500
    producer.end("aborted")
    assert.deepEqual([producer.committed(), producer.known.lastStartedAtMs], [undefined, NOW_MS])
  })

  it("commits a transaction whose topic has been deleted, without its offsets", () => {
    const producer = producerOf(2)
    producer.produce(0)
    producer.stage(10)
    producer.send({ kind: "delete-topic", topicId: TOPIC, mayBeDone: false })
    assert.equal(producer.end("committed"), "done 0/1")
    assert.isUndefined(producer.state.group(GROUP))
  })

  it("fences the producer after a timeout, but lets it abort or reinitialize", () => {
    const producer = producerOf(2)
    const old = producer.identity
    producer.produce(0)
    producer.send(producer.commands.timeOut())
    assert.deepEqual(producer.markers, ["0 aborted 1"])
    assert.equal(producer.produce(1, old), "invalidProducerEpoch")
    assert.equal(producer.end("committed", { ...old, bumpsEpoch: false }), "fenced")
    assert.equal(producer.end("committed", old), "fenced")
    assert.equal(producer.end("aborted", old), "done 0/1")
    assert.equal(producer.init({ current: old }), "done 0/1")
    assert.isUndefined(producer.known.lastOutcome)
  })

  it("decides a whole transaction and the start of the next one in one entry", () => {
    const producer = producerOf(2)
    const { produce, stage, end } = producer.commands
    const next = { producerEpoch: 1 }
    const results = producer.sendAll([produce(0), stage(4), end("committed"), produce(1), produce(0, next)])
    assert.deepEqual(results, ["accepted", "done 0/0", "done 0/1", "invalidProducerEpoch", "accepted"])
    assert.deepEqual([producer.committed(), partitionOf(producer).transactions?.firstOpenOffset], [4, 2])
  })
})

describe("late requests in protocol 1", () => {
  it("keeps every command that arrived during a transaction out of the next one", () => {
    const producer = producerOf(1)
    const { add, stage, end, produce, timeOut, abortMarker } = producer.commands
    producer.add()
    const late = [add(), stage(1), end("committed"), end("aborted"), timeOut(), abortMarker(), produce(0)]
    producer.end("aborted")
    producer.add()
    assert.deepEqual(producer.sendAll(late), ["stale", "stale", "stale", "stale", "stale", "stale", "staleTransaction"])
    assert.deepEqual(producer.markers, ["0 aborted 0"])
  })

  it("does not let a retry of EndTxn that arrived between two transactions commit the second one", () => {
    const producer = producerOf(1)
    producer.add()
    producer.end("committed")
    const retry = producer.commands.end("committed")
    producer.add()
    assert.deepEqual([producer.send(retry), producer.end("committed")], ["stale", "done 0/0"])
  })

  it("recognizes a late batch of protocol 2 if the transaction ended without a new epoch", () => {
    const producer = producerOf(2)
    producer.produce(0)
    const late = producer.commands.produce(1)
    producer.end("aborted", { bumpsEpoch: false })
    assert.equal(producer.send(late), "staleTransaction")
  })

  it("accepts a batch with a new epoch from an agent that has not applied the end of the last transaction", () => {
    const producer = producerOf(2)
    producer.produce(0)
    const early = producer.commands.produce(0, { producerEpoch: 1 })
    producer.end("committed")
    assert.equal(producer.send(early), "accepted")
  })

  it("does not let the second batch overtake the retry of a stale first batch", () => {
    const producer = producerOf(1)
    producer.add()
    const stale = producer.commands.produce(0)
    producer.end("committed")
    producer.add()
    assert.equal(producer.send(stale), "staleTransaction")
    assert.deepEqual([producer.produce(1), producer.produce(0)], ["outOfOrderSequence", "accepted"])
  })
})

describe("batches", () => {
  it("requires the partition and the group to be added first in protocol 1", () => {
    const producer = producerOf(1)
    assert.deepEqual([producer.produce(0), producer.stage(1)], ["notInTransaction", "invalid-state"])
    producer.add({ partitions: [placeOf(1)], groupIds: ["other"] })
    assert.deepEqual([producer.produce(0), producer.stage(1)], ["notInTransaction", "invalid-state"])
  })

  it("recognizes a duplicate within its transaction, but not in the next one", () => {
    const producer = producerOf(1)
    producer.add()
    assert.deepEqual([producer.produce(0), producer.produce(0)], ["accepted", "duplicate"])
    producer.end("aborted")
    producer.add()
    assert.deepEqual([producer.produce(0), producer.produce(1)], ["outOfOrderSequence", "accepted"])
  })

  it.each([1, 2] as const)("requires sequence 0 in an empty partition in protocol %i", (protocol) => {
    const producer = producerOf(protocol)
    producer.add()
    assert.equal(producer.produce(3), "outOfOrderSequence")
  })

  it("refuses a batch outside a transaction from a producer that has one open in the partition", () => {
    const producer = producerOf(2)
    producer.produce(0)
    assert.equal(producer.produce(1, { transaction: undefined }), "notInTransaction")
  })

  it("refuses a marker that an agent submits as a batch", () => {
    const producer = producerOf(2)
    producer.produce(0)
    assert.equal(producer.produce(-1, { transaction: { kind: "marker", outcome: "committed" } }), "notInTransaction")
  })

  it("adds no partition if one is unknown or belongs to a mirror topic", () => {
    const producer = producerOf(1)
    assert.equal(producer.add({ partitions: [placeOf(0), placeOf(9)] }), "unknown-partition")
    configure(producer, "topic", [MIRROR_CONFIG, "old"])
    assert.equal(producer.add(), "mirrored")
    assert.isUndefined(producer.known.open)
  })

  it("does not expire a producer's sequences while its transaction is open", () => {
    const open = producerOf(2)
    const ended = producerOf(2, open.state, "refunds")
    configure(open, "broker", ["producer.id.expiration.ms", "1000"])
    open.produce(0)
    ended.produce(0)
    ended.end("committed")
    applyEffects(open.state, [{ kind: "time-passed", elapsedMs: 2_000 }])
    // Producers are checked for expiry at every 1,024th entry.
    while (open.state.seq < 1_024) applyEffects(open.state, [])
    assert.deepEqual(
      Array.from(partitionOf(open).producers!.entries(), ([producerId]) => producerId),
      [0]
    )
  })
})

describe("exhausted epochs", () => {
  it("continues with a new producer id after a commit, and drops the old one from the partitions", () => {
    limit({ producerEpochMax: 0 })
    const producer = producerOf(2)
    producer.produce(0)
    const [commit, late] = [producer.commands.end("committed"), producer.commands.produce(1)]
    assert.deepEqual([producer.send(commit), producer.send(commit)], ["done 1/0", "done 1/0"])
    assert.deepEqual(producer.markers, ["0 committed 1"])
    assert.equal(producer.send(late), "invalidProducerEpoch")
    assert.isUndefined(partitionOf(producer).producers?.get(0))
    assert.equal(producer.state.producersByOwner.total, 0)
  })

  it("continues with a new producer id after an initialization, also on a retry", () => {
    limit({ producerEpochMax: 0 })
    const producer = producerOf(1)
    const current = producer.identity
    assert.deepEqual([producer.init({ current }), producer.init({ current })], ["done 1/0", "done 1/0"])
    assert.equal(producer.init(), "done 2/0")
    assert.isUndefined(producer.state.transactions.ofProducer(0))
  })
})

describe("staged offsets", () => {
  const commitOf = ({ state }: ProducerDriver, offset: number): Command => ({
    kind: "commit-offsets",
    epoch: state.epoch,
    groupId: GROUP,
    offsets: [offsetOf(offset)]
  })

  it("lets the commit that was sent later win over a transaction that ends later", () => {
    const producer = producerOf(2)
    producer.stage(1)
    producer.sendAll([commitOf(producer, 2), producer.commands.end("committed")])
    assert.equal(producer.committed(), 2)
  })

  it.each([
    ["the first, then the second", [0, 1], "committed", 2],
    ["the second, then the first", [1, 0], "committed", 2],
    ["the second with an abort, then the first", [1, 0], "aborted", 1]
  ] as const)("orders two transactions by staging time if they end in the order: %s", (_, order, second, expected) => {
    const state = stateWithTransactions()
    const producers = [producerOf(2, state, "first"), producerOf(2, state, "second")]
    for (const [index, producer] of producers.entries()) producer.stage(index + 1)
    for (const index of order) producers[index]!.end(index === 0 ? "committed" : second)
    assert.equal(producers[0]!.committed(), expected)
  })

  it("does not let a late request replace a newer offset of the same transaction", () => {
    const producer = producerOf(2)
    const late = producer.commands.stage(1)
    assert.deepEqual([producer.send(late), producer.send(late)], ["done 0/0", "done 0/0"])
    producer.stage(2)
    assert.equal(producer.send(late), "stale")
    producer.end("committed")
    assert.equal(producer.committed(), 2)
  })

  it.each([
    ["the deletion of the group drops", { kind: "change-group", records: [], ends: true }, undefined],
    ["the deletion of the offset drops", { kind: "remove-offsets", includesStaged: true }, undefined],
    ["the expiry of the committed offset spares", { kind: "remove-offsets" }, 5]
  ] as const)("%s a staged offset", (_, removal, expected) => {
    const producer = producerOf(2)
    if (expected !== undefined) producer.send(commitOf(producer, 1))
    const common = { epoch: producer.state.epoch, groupId: GROUP, offsets: [placeOf(0)], committedByMs: NOW_MS }
    producer.sendAll([producer.commands.stage(5), { ...common, ...removal }])
    producer.end("committed")
    assert.equal(producer.committed(), expected)
  })

  it("refuses offsets from the coordinator of an earlier epoch", () => {
    assert.equal(producerOf(2).stage(1, { epoch: 99 }), "deposed")
  })
})

describe("an operator's abort marker", () => {
  it("aborts the whole transaction, and succeeds for each partition of the same request", () => {
    const producer = producerOf(2)
    producer.produce(0)
    producer.produce(0, {}, 1)
    const markers = [0, 1].map((partition) => producer.commands.abortMarker({ partition }))
    assert.deepEqual(
      markers.map((marker) => producer.send(marker)),
      ["done 0/1", "done 0/0"]
    )
    assert.deepEqual(producer.markers, ["0 aborted 1", "1 aborted 1"])
  })

  it("is refused with an old epoch, and writes nothing without a transaction", () => {
    const producer = producerOf(1)
    producer.init()
    assert.equal(producer.send(producer.commands.abortMarker()), "done 0/1")
    producer.add()
    assert.equal(producer.send(producer.commands.abortMarker({ producerEpoch: 0 })), "fenced")
    assert.equal(producer.send(producer.commands.abortMarker({ partition: 9 })), "unknown-partition")
    assert.isEmpty(producer.markers)
  })

  it("ends a transaction that has no transactional id, such as one that a mirror has copied", () => {
    const producer = producerOf(2)
    producer.init()
    const { effects } = decide(producer.state, [producer.commands.produce(0)], { nowMs: NOW_MS })
    const committed = effects.find(({ kind }) => kind === "segment-committed")
    const [run] = committed.runs
    applyEffects(producer.state, [
      { ...committed, runs: [{ ...run, batches: [{ ...run.batches[0], producerId: 50 }] }] }
    ])
    assert.equal(partitionOf(producer).transactions.firstOpenOffset, 0)
    producer.send(producer.commands.abortMarker({ producerId: 50 }))
    assert.deepEqual(
      [producer.markers, partitionOf(producer).transactions?.firstOpenOffset],
      [["0 aborted 1"], undefined]
    )
  })
})

describe("limits", () => {
  it("limits the transactional ids of each principal, until one of them expires", () => {
    const first = producerOf(2)
    configure(first, "broker", ["max.transactional.ids.per.principal", "1"])
    const [second, third] = [new ProducerDriver(first.state, 2, "b"), new ProducerDriver(first.state, 2, "c")]
    const inits = [second.commands.init({ owner: 7 }), third.commands.init({ owner: 7 })]
    assert.deepEqual(first.sendAll(inits), ["done 1/0", "too-many-ids"])
    assert.equal(second.init({ owner: 7 }), "done 1/1")
    first.send({ kind: "expire-transactional-ids", transactionalIds: ["b"], seenSeq: first.state.seq })
    assert.equal(third.init({ owner: 7 }), "done 2/0")
  })

  it("limits the memory of all transactional ids", () => {
    limit({ transactionalIdBytesMax: 400 })
    assert.equal(new ProducerDriver(producerOf(2).state, 2, "second").init(), "too-many-ids")
  })

  it("limits the partitions of a transaction, which can still commit", () => {
    limit({ transactionPartitionsMax: 1 })
    const producer = producerOf(2)
    assert.deepEqual([producer.produce(0), producer.produce(0, {}, 1)], ["accepted", "transactionTooLarge"])
    assert.equal(producer.add({ partitions: [placeOf(1)] }), "too-large")
    assert.deepEqual([producer.produce(1), producer.end("committed")], ["accepted", "done 0/1"])
  })

  it("limits the memory of one transaction and of all of them, and releases it at the end", () => {
    limit({ transactionBytesMax: 600, openTransactionsBytesMax: 800 })
    const first = producerOf(2)
    const second = producerOf(2, first.state, "second")
    assert.equal(first.stage(1, { offsets: [offsetOf(1), offsetOf(1, 1)] }), "too-large")
    assert.deepEqual([first.stage(1), second.stage(1)], ["done 0/0", "too-large"])
    first.end("aborted")
    assert.equal(second.stage(1), "done 1/0")
  })

  it("accepts resent offsets in a transaction that has no room to grow", () => {
    limit({ transactionBytesMax: 600 })
    const producer = producerOf(2)
    const request = producer.commands.stage(1)
    assert.deepEqual([producer.send(request), producer.send(request)], ["done 0/0", "done 0/0"])
    assert.equal(producer.stage(2), "done 0/0", "a new value replaces the staged one")
    assert.equal(producer.stage(2, { offsets: [offsetOf(2, 1)] }), "too-large")
  })

  it("applies the limits of groups when offsets are staged", () => {
    limit({ groupOffsetsMax: 1 })
    assert.equal(producerOf(2).stage(1, { offsets: [offsetOf(1), offsetOf(1, 1)] }), "too-large")
  })

  it("postpones an end for which the entry or the memory for inline runs has no room", () => {
    limit({ markersPerEntry: 1, unpackedBytesMax: 100 })
    const state = stateWithTransactions()
    const producers = ["a", "b", "c"].map((name) => producerOf(2, state, name))
    for (const producer of producers) producer.produce(0)
    const [first, second, third] = producers.map(({ commands }) => commands.end("committed"))
    assert.deepEqual(producers[0]!.sendAll([first!, second!]), ["done 0/1", "busy"])
    assert.deepEqual([producers[0]!.send(second!), producers[0]!.send(third!)], ["done 1/1", "busy"])
  })

  it("expires no id that has an open transaction, or was used after the ids were chosen", () => {
    const state = stateWithTransactions()
    const transactionalIds = ["idle", "open", "ended", "initialized"]
    const [, open, ended, initialized] = transactionalIds.map((name) => producerOf(2, state, name))
    const seenSeq = state.seq
    open!.produce(0)
    ended!.end("aborted")
    initialized!.init()
    settle(state, [{ kind: "expire-transactional-ids", transactionalIds: [...transactionalIds, "idle", "x"], seenSeq }])
    const left = Array.from(state.transactions.values(), ({ transactionalId }) => transactionalId)
    assert.deepEqual(left, ["open", "ended", "initialized"])
  })
})
