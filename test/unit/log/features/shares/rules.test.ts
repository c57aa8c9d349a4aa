/**
 * Goal: whatever agents repeat or delay, an offset has one lock, only its holder finishes it, and it then stays finished.
 * The state has a fixed format, stays within its limits, and does not grow with time.
 * Method: commands against a log state, random ones beside a lookahead and a model of single offsets, and golden bytes.
 */
import { assert, it, onTestFinished } from "vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { lockedBy } from "#core/log/features/shares/share-partition.ts"
import { commandBytesMax } from "#core/log/format/command.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { Lookahead } from "#core/log/sequencer/lookahead.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { ACCEPT, RELEASE, settledRangesOf } from "#core/groups/shares/acknowledgements.ts"
import { digest } from "../../../../support/log-digest.ts"
import { scaled, testSeed } from "../../../../support/random-runs.ts"
import { bodyOf } from "../../checkpoint/checkpoint-builders.ts"
import { readGolden, readGoldenBytes } from "../../goldens.ts"
import {
  commitOf,
  idempotent,
  NOW_MS,
  randomOf,
  rowAfter,
  runOf,
  settle,
  stateWithTopic,
  TOPIC
} from "../../log-builders.ts"

const PLACE = { groupId: "workers", topicId: TOPIC, partition: 0 }
const [END, LOCK_MS] = [1_000_000, 1_000]

const resetOf = (fields = {}) => ({
  kind: "reset-shares",
  groupId: PLACE.groupId,
  groupEpoch: 0,
  offsets: [{ topicId: TOPIC, partition: 0, offset: 0 }],
  removed: [],
  ends: false,
  ...fields
})

const joinOf = (memberId) => {
  const member = {
    memberId,
    previousEpoch: 0,
    rackId: "a",
    clientId: "c",
    clientHost: "/h",
    topicNames: ["t"],
    assigned: [{ topicId: TOPIC, partitionCount: 2 }]
  }
  return { kind: "change-share-member", epoch: 0, groupId: PLACE.groupId, memberId, member }
}

const acquireOf = (lockId, recordsMax, readableOffset = END) => {
  const partitions = [{ topicId: TOPIC, partition: 0, readableOffset, hasYielded: false }]
  const acquisition = {
    groupId: PLACE.groupId,
    region: "east",
    lockId,
    lockMs: LOCK_MS,
    recordsMax,
    pendingMax: 100,
    deliveryLimit: 5,
    partitions
  }
  return { kind: "deliver-shares", settlements: [], acquisitions: [acquisition] }
}

const settleOf = (...ranges) => ({
  kind: "deliver-shares",
  settlements: [{ ...PLACE, ranges, lockMs: LOCK_MS }],
  acquisitions: []
})
const rangeOf = (baseOffset, nextOffset, outcome, lockId = 1) => ({
  baseOffset,
  nextOffset,
  outcome,
  lockId,
  deliveryCount: 1
})

const buildState = () => {
  const state = stateWithTopic()
  settle(state, [commitOf(1, [runOf([{ ...idempotent(7, 0, 0), offsetCount: END }])]), resetOf()])
  return state
}

const commit = (state, commands, nowMs = NOW_MS) => {
  const decided = decide(state, commands, { nowMs, databaseMs: nowMs })
  const row = rowAfter(state, decided.effects)
  applyRow(state, row)
  return { ...decided, row }
}

const offsetsOf = ({ baseOffset, nextOffset }) =>
  Array.from({ length: nextOffset - baseOffset }, (_, at) => baseOffset + at)
const byOffset = ({ pending }) => new Map(pending.flatMap((range) => offsetsOf(range).map((offset) => [offset, range])))
const sharesOf = (effects) => effects.filter(({ kind }) => kind.startsWith("share"))

const drawCommand = (whole, { pending }, sent) => {
  const locked = pending.filter(({ lockId }) => lockId > 0)
  if (sent.length > 0 && whole(4) === 0) return sent.at(-1 - whole(Math.min(sent.length, 30)))
  if (locked.length === 0 || whole(3) === 0) return acquireOf(sent.length + 1, 1 + whole(30))
  const range = locked[whole(locked.length)]
  const baseOffset = range.baseOffset + whole(2) * whole(range.nextOffset - range.baseOffset)
  return settleOf(
    rangeOf(baseOffset, range.nextOffset, ["finished", "discarded", "released", "renewed"][whole(4)], range.lockId)
  )
}

const checkStep = (before, after, { settlements }, nowMs) => {
  const [old, current, named] = [byOffset(before), byOffset(after), settlements[0]?.ranges[0]]
  assert.isAtMost(current.size, 100)
  for (const offset of current.keys())
    assert(old.has(offset) || offset >= before.endOffset, "a finished offset returns")
  for (let offset = before.endOffset; offset < after.endOffset; offset++)
    assert(current.has(offset), "an offset is skipped")
  for (const [offset, { lockId, lockedUntilMs, deliveryCount }] of old) {
    if (named?.lockId === lockId && named.baseOffset <= offset && offset < named.nextOffset) continue
    assert(current.get(offset)?.deliveryCount === deliveryCount, "only the holder finishes or counts a delivery")
    assert(current.get(offset).lockId === lockId || lockedUntilMs <= nowMs, "a lock is taken early")
  }
}

it("keeps its invariants under repeated and late commands, ahead of the log state and across checkpoints", () => {
  const random = randomOf(testSeed())
  const whole = (max) => Math.floor(random() * max)
  const [state, lagging, sent, inFlight, results] = [buildState(), buildState(), [], [], new Set()]
  let lookahead = new Lookahead(lagging)
  for (let step = 0; step < scaled(600); step++) {
    const [before, nowMs] = [state.shares.partition(PLACE), NOW_MS + 100 * step]
    const command = drawCommand(whole, before, sent)
    sent.push(command)
    // The command is delayed, and may arrive later.
    if (whole(5) === 0) continue
    lookahead = lookahead.continueWith([command])
    const [ahead, serial] = [lookahead.decide([command], { nowMs }), commit(state, [command], nowMs)]
    assert.deepEqual([ahead.effects, ahead.results], [serial.effects, serial.results])
    assert.isAtMost(ahead.entry.length, commandBytesMax(command))
    checkStep(before, state.shares.partition(PLACE), command, nowMs)
    for (const result of serial.results[0].results) results.add(result)
    if (inFlight.push(serial.row) > 4) applyRow(lagging, inFlight.shift())
  }
  const restored = createLogState(0)
  restoreLogState(restored, encodeCheckpoint(lagging))
  for (const row of inFlight) applyRow(restored, row)
  assert.deepEqual([digest(restored), restored.shares.usage], [digest(state), state.shares.usage])
  assert.sameMembers([...results], ["settled", "lock-lost"])
})

it("locks nothing more for a repeated acquisition, and fails a whole settlement that has lost a lock", () => {
  const state = buildState()
  commit(state, [acquireOf(1, 10), acquireOf(1, 10)])
  commit(state, [acquireOf(2, 2)], NOW_MS + LOCK_MS)
  const before = state.shares.partition(PLACE)
  assert.deepEqual(commit(state, [settleOf(rangeOf(0, 3, "finished"), rangeOf(5, 6, "finished"))]).results, [
    { results: ["lock-lost"] }
  ])
  assert.deepEqual([before.endOffset, state.shares.partition(PLACE)], [10, before])
})

it("skips a gap of any length in one step, but never the offsets before it", () => {
  const state = buildState()
  commit(state, [acquireOf(1, 10), settleOf(rangeOf(11, 20, "skipped")), settleOf(rangeOf(4, END, "skipped"))])
  const share = state.shares.partition(PLACE)
  assert.deepEqual([[...byOffset(share).keys()], share.endOffset], [[0, 1, 2, 3], END])
  commit(state, [resetOf(), settleOf(rangeOf(4, END, "skipped"))])
  assert.equal(state.shares.partition(PLACE).endOffset, 0)
})

it("refuses a reset that a member has overtaken", () => {
  const results = settle(buildState(), [
    joinOf("m"),
    { ...joinOf("m"), member: undefined },
    resetOf(),
    resetOf({ groupEpoch: 2 })
  ])
  assert.deepEqual(
    results.map(({ result }) => result),
    ["done", "done", "not-empty", "done"]
  )
})

const configureBrokers = (state, name, value) =>
  settle(state, [{ kind: "configure", resource: { type: "broker", name: "" }, before: [], after: [[name, value]] }])

it("takes a lock that ends after the longest possible one, because the clock was set back", () => {
  const isTaken = (state, backMs) => {
    commit(state, [acquireOf(1, 1)], NOW_MS + backMs)
    commit(state, [acquireOf(2, 1)], NOW_MS)
    return lockedBy(state.shares.partition(PLACE), 1).length === 0
  }
  const raised = buildState()
  configureBrokers(raised, "group.share.max.record.lock.duration.ms", "900000")
  assert.deepEqual(
    [isTaken(buildState(), 70_000), isTaken(buildState(), 90_000), isTaken(raised, 900_000)],
    [false, true, false]
  )
})

const lowerLimits = (changes) => {
  const before = { ...shareLogLimits }
  onTestFinished(() => void Object.assign(shareLogLimits, before))
  Object.assign(shareLogLimits, changes)
}

it("refuses new members and groups at the limit on bytes, until a member leaves", () => {
  const state = buildState()
  settle(state, [joinOf("a")])
  lowerLimits({ groupsBytesMax: state.shares.usage.groupBytes })
  const leave = { ...joinOf("a"), member: undefined }
  const results = settle(state, [joinOf("b"), resetOf({ groupId: "other" }), leave, joinOf("b")])
  assert.deepEqual(
    results.map(({ result }) => result),
    ["full", "full", "done", "done"]
  )
})

it("limits the ranges of one lock, and leaves the other ranges to the next lock", () => {
  const state = buildState()
  lowerLimits({ lockRangesMax: 2 })
  const scattered = settleOf(...[1, 3, 5].map((offset) => rangeOf(offset, offset + 1, "released")))
  settle(state, [acquireOf(1, 10), scattered, acquireOf(2, 10, 10), acquireOf(3, 10, 10)])
  assert.deepEqual(
    [2, 3].map((lockId) => lockedBy(state.shares.partition(PLACE), lockId).flatMap(offsetsOf)),
    [[1, 3], [5]]
  )
})

it("refuses growth at its limits, and still finishes records", () => {
  const state = buildState()
  lowerLimits({ groupsMax: 1, partitionsMax: 1, rangesMax: 1 })
  configureBrokers(state, "group.share.max.size", "1")
  const second = resetOf({ offsets: [{ topicId: TOPIC, partition: 1, offset: 0 }] })
  const results = settle(state, [resetOf({ groupId: "other", offsets: [] }), second, joinOf("a"), joinOf("b")])
  assert.deepEqual(
    results.map(({ result }) => result),
    ["full", "full", "done", "group-full"]
  )
  const scattered = settleOf(...[1, 3, 5, 7].map((offset) => rangeOf(offset, offset + 1, "finished")))
  const settled = settle(state, [acquireOf(1, 10), scattered, settleOf(rangeOf(0, 10, "finished"))])
  assert.deepEqual(
    settled.flatMap((each) => each.results),
    ["full", "settled"]
  )
})

it("does not grow during a day in which 1 % of the jobs always fail", () => {
  const [state, sizes] = [buildState(), []]
  let [lockId, deliveries] = [0, 0]
  for (let minute = 5; minute <= 24 * 60; minute += 5) {
    for (;;) {
      commit(state, [acquireOf(++lockId, 100, 20 * minute)], NOW_MS + minute * 60_000)
      const share = state.shares.partition(PLACE)
      const held = lockedBy(share, lockId)
      if (held.length === 0) break
      if (minute % 60 === 0) sizes.push(bodyOf(state).length)
      const batches = held.map((range) => ({
        firstOffset: range.baseOffset,
        lastOffset: range.nextOffset - 1,
        acknowledgeTypes: offsetsOf(range).map((offset) => (offset % 100 === 7 ? RELEASE : ACCEPT))
      }))
      deliveries += held.flatMap(offsetsOf).length
      commit(state, [
        settleOf(...settledRangesOf(batches, { held, share, startOffset: 0, config: { deliveryLimit: 5 } }))
      ])
    }
  }
  assert.deepEqual([deliveries, state.shares.usage.ranges], [28_800 + 4 * 288, 0])
  assert.isAtMost(Math.max(...sizes), sizes[0] + 8)
})

it("never changes in entries and checkpoints", () => {
  const state = buildState()
  const reset = resetOf({ removed: [{ topicId: TOPIC, partition: 1 }] })
  const effects = sharesOf(
    commit(state, [
      reset,
      joinOf("m"),
      acquireOf(1, 10),
      settleOf(rangeOf(2, 4, "finished"), rangeOf(4, 5, "released"))
    ]).effects
  )
  assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-shares"))
  assert.deepEqual(decodeEntry(readGoldenBytes("entry-v1-shares")), effects)
  assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-shares"))
})

it("a lock expires on time while the log's time is ahead of the database's", () => {
  const state = buildState()
  commit(state, [acquireOf(1, 1, 1)])
  const holders = [0, LOCK_MS - 1, LOCK_MS].map((elapsedMs, at) => {
    const times = { nowMs: NOW_MS, databaseMs: NOW_MS - 3_600_000 + elapsedMs }
    applyRow(state, rowAfter(state, decide(state, [acquireOf(2 + at, 1, 1)], times).effects))
    return state.shares.partition(PLACE).pending[0].lockId
  })
  assert.deepEqual(holders, [2, 2, 4])
})
