/**
 * Goal: a mirrored run is appended once, with its source's offsets and gaps, and no other producer writes to its topic.
 * Method: commands are decided and applied one by one, encoded, and restored from a checkpoint.
 */
import { assert, describe, it } from "vitest"
import { wantedOf } from "#core/fetch/fetch-plan.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeIndexPage, encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { decodeResult, decodeCommand, encodeResult, encodeCommand } from "#core/log/format/command-bytes.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { digest } from "../../../../support/log-digest.ts"
import { batchOf, commitOf, idempotent, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { checkLevel } from "#core/log/format/effect.ts"

const RESOURCE = { type: "topic", name: TOPIC }
const OWN = ["cleanup.policy", "delete"]
const MIRRORED = [OWN, [MIRROR_CONFIG, "old"]]

const mirrored = () => {
  const state = stateWithTopic()
  settle(state, [{ kind: "configure", resource: RESOURCE, before: [OWN], after: MIRRORED }])
  return state
}

/** Each batch with the gap before it. */
const copyOf = (expectedOffset, offsetCounts, transactions = []) =>
  runOf(
    offsetCounts.map((offsetCount) => batchOf({ offsetCount })),
    { copied: { expectedOffset, transactions } }
  )

const partitionOf = (state) => state.topicById(TOPIC).partitions[0]
const resultsOf = ([answer]) => answer.runs[0].map(({ result, baseOffset }) => [result, baseOffset])

describe("a mirrored run", () => {
  it("starts at the source's offset, and keeps the source's gaps", () => {
    const state = mirrored()
    const far = 5_000_000_000
    assert.deepStrictEqual(resultsOf(settle(state, [commitOf(1, [copyOf(0, [far, 3])])])), [
      ["accepted", 0],
      ["accepted", far]
    ])
    const partition = partitionOf(state)
    assert.strictEqual(partition.highWatermark, far + 3)
    assert.isTrue(partition.run(partition.runIndexOf(far + 1)).isCopied)
  })

  it("is accepted once, and only at the end of its partition", () => {
    const state = mirrored()
    settle(state, [commitOf(1, [copyOf(0, [10])])])
    assert.deepStrictEqual(resultsOf(settle(state, [commitOf(2, [copyOf(0, [10])])])), [["notNext", -1]])
    assert.deepStrictEqual(resultsOf(settle(state, [commitOf(3, [copyOf(11, [5])])])), [["notNext", -1]])
    assert.strictEqual(partitionOf(state).highWatermark, 10)
    // Two workers at once, in one entry.
    const { results } = decide(state, [commitOf(4, [copyOf(10, [5])]), commitOf(5, [copyOf(10, [5])])], {
      nowMs: NOW_MS
    })
    assert.deepStrictEqual(
      results.map((answer) => answer.runs[0][0].result),
      ["accepted", "notNext"]
    )
  })

  it("is the only write that a mirror topic accepts, and is refused after the promotion", () => {
    const state = mirrored()
    assert.deepStrictEqual(resultsOf(settle(state, [commitOf(1, [runOf([idempotent(1, 0, 0)])])])), [["mirrored", -1]])
    const end = { kind: "configure", resource: RESOURCE, before: MIRRORED, after: [OWN] }
    const { results } = decide(state, [end, commitOf(2, [copyOf(0, [1])]), commitOf(3, [runOf([batchOf()])])], {
      nowMs: NOW_MS
    })
    assert.deepStrictEqual(resultsOf([results[1]]), [["notNext", -1]])
    assert.deepStrictEqual(resultsOf([results[2]]), [["accepted", 0]])
  })

  it("records the source's transactions for read_committed consumers, also after a checkpoint", () => {
    const state = mirrored()
    const step = (kind, producerId, offset) => ({ kind, producerId, offset })
    const steps = [step("begun", 7, 2), step("begun", 8, 5), step("aborted", 7, 9), step("begun", 9, 12)]
    settle(state, [commitOf(1, [copyOf(0, [20], steps)])])
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    assert.strictEqual(digest(restored), digest(state))
    for (const each of [state, restored]) {
      const { transactions } = partitionOf(each)
      assert.strictEqual(transactions.firstOpenOffset, 5)
      const aborted = { producerId: 7, firstOffset: 2, lastOffset: 9 }
      const abortedIn = (fromOffset, endOffset) => transactions.aborts.resident.overlapping({ fromOffset, endOffset })
      assert.deepStrictEqual(abortedIn(0, 20), [aborted])
      assert.deepStrictEqual(abortedIn(10, 20), [])
      assert.deepStrictEqual(abortedIn(0, 2), [])
      settle(each, [commitOf(2, [copyOf(20, [3], [step("committed", 8, 20), step("committed", 9, 21)])])])
      assert.isUndefined(partitionOf(each).transactions.firstOpenOffset)
      const starts = [{ topicId: TOPIC, partition: 0, offset: 10, position: 0 }]
      settle(each, [{ kind: "delete-records", starts }])
      assert.isUndefined(partitionOf(each).transactions)
    }
  })

  it("may end several transactions at one offset, also after a checkpoint", () => {
    const state = mirrored()
    const step = (kind, producerId, offset) => ({ kind, producerId, offset })
    const steps = [step("begun", 7, 2), step("begun", 8, 5), step("aborted", 7, 9), step("aborted", 8, 9)]
    settle(state, [commitOf(1, [copyOf(0, [10], steps)])])
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    assert.strictEqual(digest(restored), digest(state))
    assert.lengthOf(partitionOf(restored).transactions.aborted, 2)
  })

  it("is read without the transactions that begin during the read", () => {
    const state = mirrored()
    const step = (kind, offset) => ({ kind, producerId: 7, offset })
    settle(state, [commitOf(1, [copyOf(0, [20], [step("begun", 2), step("aborted", 9)])])])
    const wanted = wantedOf(partitionOf(state), { offset: 0, bytesMax: 1_000, isCommittedOnly: true })
    settle(state, [commitOf(2, [copyOf(20, [5], [step("begun", 20)])])])
    settle(state, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 10, position: 0 }] }])
    assert.strictEqual(wanted.endOffset, 20)
    assert.deepStrictEqual(wanted.aborts.resident.transactions, [{ producerId: 7, firstOffset: 2, lastOffset: 9 }])
  })

  it("survives its encoding in a command and in an index page", () => {
    const state = mirrored()
    const command = commitOf(1, [copyOf(0, [4, 9], [{ kind: "begun", producerId: 3, offset: 6 }])])
    assert.deepStrictEqual(decodeCommand(encodeCommand(command)), command)
    const [answer] = settle(state, [command])
    assert.deepStrictEqual(decodeResult(command, encodeResult(command, answer)), answer)
    const partition = partitionOf(state)
    const runs = {
      topicId: TOPIC,
      partition: 0,
      runCount: partition.runCount,
      run: (index) => partition.run(index),
      position: 0
    }
    const { page } = encodeIndexPage(runs, 0)
    assert.deepStrictEqual(decodeIndexPage(page).runs.run(0), partition.run(0))
  })

  it("is not written before all agents can read it", () => {
    const state = stateWithTopic()
    settle(state, [{ kind: "configure", resource: RESOURCE, before: [OWN], after: MIRRORED }])
    const { effects } = decide(state, [commitOf(1, [copyOf(0, [4])])], { nowMs: NOW_MS })
    assert.throws(() => checkLevel(2, effects), /needs format level 3/)
    checkLevel(3, effects)
  })

  it("does not block a local producer with the id of an open source transaction", () => {
    // A recovery promotes a topic first, and aborts its open transactions only at the end.
    const state = mirrored()
    settle(state, [commitOf(1, [copyOf(0, [4], [{ kind: "begun", producerId: 7, offset: 0 }])])])
    settle(state, [{ kind: "configure", resource: RESOURCE, before: MIRRORED, after: [OWN] }])
    assert.deepStrictEqual(resultsOf(settle(state, [commitOf(2, [runOf([idempotent(7, 0, 0)])])])), [["accepted", 4]])
  })

  it("is refused if its fields are inconsistent", () => {
    const step = { kind: "begun", producerId: 3, offset: 6 }
    for (const run of [
      copyOf(0, [4], [step]),
      copyOf(7, [4], [step]),
      { ...copyOf(0, [9]), timestampType: "append" },
      runOf([idempotent(1, 0, 0)], { copied: { expectedOffset: 0, transactions: [] } }),
      copyOf(Number.MAX_SAFE_INTEGER - 3, [9])
    ]) {
      assert.throws(() => encodeCommand(commitOf(1, [run])))
    }
  })
})
