/** Goal: only transactional batches wait, and only for their markers. Method: entries and packs in scripted order. */
import { assert, describe, it } from "vitest"
import { buildBatch } from "#core/records/build-batch.ts"
import { MarkerGate } from "#replication/mirror/reverse/fed-partition.ts"
import {
  addMarkers,
  addRecords,
  commitPack,
  inlineCommitOf,
  nextPack,
  packNow,
  setInlineOf,
  stateWithProducer
} from "../../../log/features/inline/inline-builders.ts"
import { NOW_MS, settle, TOPIC } from "../../../log/log-builders.ts"

/** The partition has a record at offset 0, and an unpacked marker after it. */
const setUp = () => {
  const state = stateWithProducer()
  const gate = new MarkerGate(state.topicById(TOPIC)!.partitions[0]!)
  addRecords(state)
  addMarkers(state)
  const admits = (offset: number, isTransactional = true): boolean => {
    const batch = buildBatch({ records: [{ key: null, value: null }], timestampMs: NOW_MS, isTransactional })
    batch.writeBigInt64BE(BigInt(offset))
    gate.update(state.unpacked)
    const read = gate.admit({ batches: [batch], nextOffset: offset + 1, gapOffset: Infinity, problem: undefined })
    assert.equal(read.nextOffset, offset + read.batches.length)
    assert.equal(gate.isClosedAt(offset), read.batches.length === 0)
    return read.batches.length > 0
  }
  return { state, admits }
}

describe("the marker gate", () => {
  it("admits a batch outside a transaction at once", () => assert.isTrue(setUp().admits(0, false)))

  it("admits a transaction after its pack, although later markers are waiting", () => {
    const { state, admits } = setUp()
    assert.isFalse(admits(0))
    const { pack } = nextPack(state)
    addRecords(state)
    addMarkers(state)
    assert.isFalse(admits(0))
    commitPack(state, pack)
    assert.deepEqual([admits(0), admits(2)], [true, false])
  })

  it("does not wait for later inline records, which are packed less often", () => {
    const { state, admits } = setUp()
    packNow(state)
    settle(state, [setInlineOf(state, "true")])
    settle(state, [inlineCommitOf(1, [{ value: "a" }])])
    assert.equal(state.unpacked.firstSeq, state.seq)
    assert.isTrue(admits(0))
  })

  it("waits until a deferred pack is written", () => {
    const { state, admits } = setUp()
    const { pack, bytes } = nextPack(state)
    settle(state, [{ kind: "pack-runs", pack: { ...pack, ackedBuckets: [] }, deferredBytes: bytes }])
    assert.isFalse(admits(0))
    settle(state, [{ kind: "confirm-pack", segmentId: pack.segmentId, ackedBuckets: pack.ackedBuckets }])
    assert.isTrue(admits(0))
  })
})
