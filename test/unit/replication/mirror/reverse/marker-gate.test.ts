/** Goal: only transactional batches wait, and only for their markers. Method: entries in scripted order. */
import { assert, describe, it } from "vitest"
import { buildBatch } from "#core/records/build-batch.ts"
import { MarkerGate } from "#replication/mirror/reverse/fed-partition.ts"
import { addMarkers, addRecords, packNow, stateWithProducer } from "../../../log/features/inline/inline-builders.ts"
import { NOW_MS, TOPIC } from "../../../log/log-builders.ts"

/** The partition has a record at offset 0, and an unarchived marker after it. */
const setUp = () => {
  const state = stateWithProducer()
  const gate = new MarkerGate(state.topicById(TOPIC)!.partitions[0]!)
  addRecords(state)
  addMarkers(state)
  const archive = { settledSeq: 0 }
  const admits = (offset: number, isTransactional = true): boolean => {
    const batch = buildBatch({ records: [{ key: null, value: null }], timestampMs: NOW_MS, isTransactional })
    batch.writeBigInt64BE(BigInt(offset))
    gate.update(state.seq, archive.settledSeq)
    const read = gate.admit({ batches: [batch], nextOffset: offset + 1, gapOffset: Infinity, problem: undefined })
    assert.equal(read.nextOffset, offset + read.batches.length)
    assert.equal(gate.isClosedAt(offset), read.batches.length === 0)
    return read.batches.length > 0
  }
  return { state, archive, admits }
}

describe("the marker gate", () => {
  it("admits a batch outside a transaction at once", () => assert.isTrue(setUp().admits(0, false)))

  it("admits a transaction when its marker is archived, although later markers are waiting", () => {
    const { state, archive, admits } = setUp()
    const { seq } = state
    archive.settledSeq = seq - 1
    assert.isFalse(admits(0))
    addRecords(state)
    addMarkers(state)
    assert.isFalse(admits(0))
    archive.settledSeq = seq
    assert.deepEqual([admits(0), admits(2)], [true, false])
  })

  it("does not admit a transaction whose marker is only packed", () => {
    const { state, admits } = setUp()
    packNow(state)
    assert.isFalse(admits(0))
  })
})
