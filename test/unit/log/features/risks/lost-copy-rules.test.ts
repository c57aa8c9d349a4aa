/**
 * Goal: no retry and no transaction is acknowledged on the strength of a copy that may be lost, and a deleted topic
 * without such copies does not keep its region. Method: commands against a log state.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { findTopicsAtRisk } from "#core/log/features/risks/sole-copies.ts"
import { decodeCommand, encodeCommand } from "#core/log/format/command-bytes.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { localNeedOf } from "#replication/buckets/local-needs.ts"
import { commitOf, idempotent, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { producerOf, stateWithTransactions } from "../transactions/transaction-driver.ts"
import { mayHaveRecordsIn } from "#core/log/features/placement/placement-rules.ts"

const AT_RISK = { atRiskIn: "west", ackedBuckets: ["west"] }
const LOCAL = { bucketSet: "local=west" }
let segments = 2_000_000

/** The batch with this sequence has one record, which gets the same offset. */
const write = (sequence, where = {}) => commitOf(++segments, [runOf([idempotent(7, 0, sequence)])], where)
const lastResult = (state, ...commands) => settle(state, commands).at(-1).runs[0][0].result

const abandon = (state, offset, change = {}) => {
  const ranges = [{ partition: 0, baseOffset: offset, nextOffset: offset + 1, offsetCount: 1 }]
  const topics = [{ topicId: TOPIC, name: "orders", ranges }]
  const lost = { segmentIds: [...state.atRisk.keys()], localThroughMs: -1, isJoined: false, topics, ...change }
  const abandonment = { region: "west", abandonedAtMs: NOW_MS, ...lost }
  return { kind: "abandon-region", seenSeq: state.seq, seenCount: state.abandoned.all.length, abandonment }
}

const flushAndRestart = (state) => {
  settle(state, [{ kind: "indexed", throughSeq: state.seq }])
  const restored = createLogState(0)
  restoreLogState(restored, encodeCheckpoint(state))
  return restored
}

describe.each([
  ["in memory", (state) => state],
  ["in an index page", (state) => flushAndRestart(flushAndRestart(state))]
])("a retry whose original is %s", (_name, age) => {
  const stateWith = (where) => {
    const state = stateWithTransactions()
    settle(state, [write(0), write(1, where), write(2)])
    return age(state)
  }
  const retryAll = (state) => [0, 1, 2].map((sequence) => lastResult(state, write(sequence)))

  it.each([AT_RISK, LOCAL])("waits while only another region has the original (%o)", (where) => {
    const state = stateWith(where)
    assert.deepEqual(retryAll(state), ["duplicate", "originalAtRisk", "duplicate"])
    assert.equal(lastResult(state, write(1, { atRiskIn: "east" })), "originalAtRisk")
    assert.equal(lastResult(state, write(1, where)), "duplicate")
  })

  it("is acknowledged once the original has a quorum", () => {
    const state = stateWith(AT_RISK)
    const confirm = { kind: "confirm-copies", segmentIds: [...state.atRisk.keys()] }
    settle(state, [confirm, write(3, { ...AT_RISK, createdAtMs: NOW_MS })])
    assert.equal(lastResult(state, write(1)), "duplicate")
  })

  it.each([false, true])("fails once the original is abandoned (joined ranges: %s)", (isJoined) => {
    const state = stateWith(AT_RISK)
    assert.equal(lastResult(state, abandon(state, 1, { isJoined }), write(1)), "outOfOrderSequence")
    assert.deepEqual(retryAll(state), ["duplicate", "outOfOrderSequence", "duplicate"])
  })

  it("is not acknowledged after five later batches either", () => {
    const state = stateWith(AT_RISK)
    for (const sequence of [3, 4, 5, 6]) settle(state, [write(sequence)])
    assert.equal(lastResult(state, write(1)), "originalAtRisk")
    assert.equal(lastResult(state, abandon(state, 1), write(1)), "outOfOrderSequence")
  })
})

it.each([AT_RISK, LOCAL])("a retry waits for an original in its own entry (%o)", (where) => {
  assert.equal(lastResult(stateWithTransactions(), write(0, where), write(0)), "originalAtRisk")
})

it("a retry waits for an original that was paged before the migration from format level 5", () => {
  let state = stateWithTopic(5)
  settle(state, [write(0)])
  settle(state, [write(1, AT_RISK)])
  state = flushAndRestart(state)
  settle(state, [{ kind: "raise-format", level: 6 }])
  state = flushAndRestart(state)
  assert.equal(lastResult(state, write(1)), "originalAtRisk")
  settle(state, [{ kind: "confirm-copies", segmentIds: [...state.atRisk.keys()] }])
  assert.equal(lastResult(state, write(1)), "duplicate")
})

describe("a commit from an agent that has not seen the transaction's last batch", () => {
  const commitNow = ({ state, commands }) =>
    decodeCommand(encodeCommand(commands.end("committed", { checkedSeq: state.seq })))

  it.each([AT_RISK, LOCAL])("must be checked again if only one region has the batch (%o)", (where) => {
    const producer = producerOf(2)
    const { state, commands } = producer
    const outdated = commitNow(producer)
    assert.deepEqual(producer.sendAll([{ ...commands.produce(0), ...where }, outdated]), ["accepted", "busy"])
    assert.equal(producer.send(outdated), "busy")
    const current = commitNow(producer)
    settle(state, [write(0, where), { kind: "indexed", throughSeq: state.seq }])
    assert.equal(producer.send(outdated), "busy")
    assert.match(producer.send(current), /done/)
  })

  it("succeeds if the batch has a quorum", () => {
    const producer = producerOf(2)
    const outdated = commitNow(producer)
    producer.sendAll([write(0, AT_RISK), producer.commands.produce(0)])
    assert.match(producer.send(outdated), /done/)
  })
})

describe.each([1, 2] as const)("the commit of a transaction at offset 1, in protocol %i", (protocol) => {
  it.each([
    [0, "committed"],
    [1, "aborted"],
    [2, "committed"]
  ])("after the loss of offset %i leaves it %s", (offset, outcome) => {
    const producer = producerOf(protocol)
    const { state, commands } = producer
    producer.sendAll([write(0), commands.add(), commands.produce(0), commands.stage(5), write(1)])
    settle(state, [abandon(state, offset)])
    const commit = commands.end("committed")
    const isAborted = outcome === "aborted"
    for (const attempt of ["first", "retry"])
      assert.match(producer.send(commit), isAborted ? /fenced/ : /done/, attempt)
    assert.deepEqual([producer.known.lastOutcome, producer.committed()], [outcome, isAborted ? undefined : 5])
  })
})

it("a segment that is not at risk is abandoned only if the command declares it as local", () => {
  const state = stateWithTransactions()
  const segment = write(0, LOCAL)
  settle(state, [segment])
  const command = abandon(state, 0, { segmentIds: [segment.segmentId] })
  const sent = decodeCommand(encodeCommand({ ...command, localIdCount: 1 }))
  assert.deepEqual(settle(state, [command, sent]), [{ result: "changed" }, { result: "abandoned" }])
})

it("the last intact offset precedes all adjacent losses", () => {
  const state = stateWithTransactions()
  for (const offset of [2, 1]) settle(state, [abandon(state, offset)])
  const [partition] = state.topics()[0].partitions
  assert.deepEqual(
    [3, 4].map((end) => state.abandoned.intactEndOf(partition, end)),
    [1, 4]
  )
})

it.each([
  { what: "can be restored", isNeeded: true },
  { what: "has no grace period", configs: [["meridian.delete.grace.ms", "0"]], isNeeded: false },
  { what: "has lost all records", isAbandoned: true, isNeeded: false },
  { what: "has records from after the loss", isAbandoned: true, hasMore: true, isNeeded: true }
])(
  "a deleted pinned topic that $what keeps its region: $isNeeded",
  ({ configs = [], isAbandoned, hasMore, isNeeded }) => {
    const state = stateWithTransactions()
    const resource = { type: "topic", name: TOPIC }
    const after = [...configs, ["meridian.placement", "local:west"]]
    settle(state, [{ kind: "configure", resource, before: [...state.configsOf(resource)], after }, write(0, LOCAL)])
    if (isAbandoned) settle(state, [abandon(state, 0, { localThroughMs: NOW_MS - 1 })])
    if (hasMore) settle(state, [write(1, { ...LOCAL, createdAtMs: NOW_MS })])
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    assert.equal(localNeedOf(state, "west") !== undefined, isNeeded)
    assert.equal(mayHaveRecordsIn(state, "local=west"), isNeeded)
  }
)

it("a quorum topic is at risk until its async segment is confirmed", () => {
  let state = stateWithTopic()
  const counts = () => [AT_RISK.atRiskIn, "elsewhere"].map((region) => findTopicsAtRisk(state, region).length)
  settle(state, [write(0, AT_RISK)])
  assert.deepEqual(counts(), [1, 0])
  state = flushAndRestart(state)
  assert.deepEqual(counts(), [1, 0])
  settle(state, [{ kind: "confirm-copies", segmentIds: [...state.atRisk.keys()] }])
  assert.deepEqual(counts(), [0, 0])
})
