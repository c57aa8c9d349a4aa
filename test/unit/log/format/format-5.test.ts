/** Goal: the bytes of format level 5 keep their meaning. Method: the bytes in test/goldens/format-5, whose write.ts has their history. */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { decodeAbortPage } from "#core/log/checkpoint/abort-page.ts"
import { restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { markerOf, sequenceRangeOf } from "#core/records/transaction-marker.ts"
import { digest } from "../../../support/log-digest.ts"
import { applyEffects, NOW_MS, TOPIC } from "../log-builders.ts"

const golden = JSON.parse(readFileSync(new URL("../../../goldens/format-5/bytes.json", import.meta.url), "utf8"))
const bytesOf = (hex: string): Buffer => Buffer.from(hex, "hex")

const replayed = (): MutableLogState => {
  const state = createLogState(0)
  for (const entry of golden.entries.map(bytesOf)) applyEffects(state, decodeEntry(entry), { entry })
  return state
}

describe("the bytes of format level 5", () => {
  it("entries and commands are written as they are read", () => {
    for (const hex of golden.entries) assert.equal(encodeEntry(decodeEntry(bytesOf(hex))).toString("hex"), hex)
    for (const [commandHex, resultHex] of golden.commands) {
      const command = decodeCommand(bytesOf(commandHex))
      assert.equal(encodeCommand(command).toString("hex"), commandHex)
      assert.equal(encodeResult(command, decodeResult(command, bytesOf(resultHex))).toString("hex"), resultHex)
    }
  })

  it("the entries and the checkpoint give the same transactions", () => {
    const state = createLogState(0)
    restoreLogState(state, golden.checkpoint.map(bytesOf))
    assert.equal(digest(state), digest(replayed()))
    const [payments, audit, ...others] = state.transactions.values()
    assert.deepInclude(payments, { transactionalId: "payments", producerEpoch: 2, owner: 7, timeoutMs: 60_000 })
    assert.deepInclude(audit, { transactionalId: "audit", producerEpoch: 1, lastOutcome: "aborted", open: undefined })
    assert.isEmpty(others)
    assert.equal(payments!.open!.startedAtMs, NOW_MS + 16)
    assert.deepInclude(payments!.open!.groups()[0]!.offsets[0], { partition: 1, offset: 50, metadata: "note" })
    const [first, second] = state.topicById(TOPIC)!.partitions
    assert.deepEqual([first!.highWatermark, lastStableOffsetOf(first!), second!.trailingMarkers], [15, 12, 1])
    assert.deepEqual(
      first!.transactions!.aborted.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
      [
        [4, 7],
        [8, 11]
      ]
    )
    assert.lengthOf(state.unpacked.entries, 1)
  })

  it("the log finds the markers in the pack", () => {
    const partition = replayed().topicById(TOPIC)!.partitions[0]!
    const pack = bytesOf(golden.pack)
    const [commitAt, abortAt] = [3, 7].map((offset) => partition.run(partition.runIndexOf(offset)).byteOffset)
    assert.deepEqual([markerOf(pack, commitAt!), markerOf(pack, abortAt!)], ["committed", "aborted"])
    assert.deepEqual(Object.values(sequenceRangeOf(pack, abortAt!)!), [1, 0, 2])
  })

  it("the abort page lists its transactions", () => {
    const page = decodeAbortPage({ ...golden.abortPage, page: bytesOf(golden.abortPage.page) })
    assert.deepInclude(page, { baseOffset: 0, nextOffset: 12, stableOffset: 12 })
    assert.deepEqual(page.aborted.transactions, [
      { producerId: 1, firstOffset: 4, lastOffset: 7 },
      { producerId: 2, firstOffset: 2, lastOffset: 11 }
    ])
  })
})
