/** Goal: mirrored batches carry the transaction state that `read_committed` needs, even after source deletions. */
import { assert, describe, it } from "vitest"
import { buildBatch } from "#core/records/build-batch.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildCopy, buildGapFiller } from "#replication/mirror/copy/copied-batches.ts"

const placeAt = (expectedOffset) => ({ topicId: "0".repeat(31) + "1", partition: 0, expectedOffset })

const batchOf = (baseOffset, count, producerId) =>
  buildBatch({
    baseOffset,
    producerId,
    isTransactional: true,
    records: Array.from({ length: count }, () => ({ key: null, value: null }))
  })

describe("a mirrored batch", () => {
  it("starts its transaction at the first copied offset if copying starts within the batch", () => {
    const { batch, nextOffset } = buildCopy(placeAt(12), batchOf(10, 5, 7))
    assert.deepStrictEqual(batch.copied.transactions, [{ kind: "begun", producerId: 7, offset: 12 }])
    assert.strictEqual(batch.summary.offsetCount, 3)
    assert.strictEqual(nextOffset, 15)
  })
})

describe("the filler for an offset gap", () => {
  const markersOf = ({ batch: { batch } }) => {
    const found = []
    batchHeader.walkBatches(batch, (at) => {
      if (batchHeader.isControl(batch, at))
        found.push([batchHeader.producerId(batch, at), batchHeader.baseOffset(batch, at)])
    })
    return found
  }

  it("covers all offsets of the gap, and has no records", () => {
    const gap = buildGapFiller(placeAt(3), 10, [])
    assert.strictEqual(gap.batch.summary.offsetCount, 7)
    assert.deepStrictEqual(gap.batch.copied, { expectedOffset: 3, transactions: [] })
    assert.strictEqual(batchHeader.recordCount(gap.batch.batch, 0), 0)
  })

  it("aborts the transactions that are open before the gap, because their markers may have been in it", () => {
    const gap = buildGapFiller(placeAt(3), 10, [7, 8])
    assert.deepStrictEqual(markersOf(gap), [
      [7, 8],
      [8, 9]
    ])
    assert.deepStrictEqual(gap.batch.copied.transactions, [
      { kind: "aborted", producerId: 7, offset: 8 },
      { kind: "aborted", producerId: 8, offset: 9 }
    ])
    assert.strictEqual(gap.batch.summary.offsetCount, 7)
  })

  it("aborts all open transactions, even if the gap has too few offsets for their markers", () => {
    const gap = buildGapFiller(placeAt(9), 10, [7, 8])
    assert.deepStrictEqual(markersOf(gap), [[7, 9]])
    assert.deepStrictEqual(
      gap.batch.copied.transactions.map(({ producerId, offset }) => [producerId, offset]),
      [
        [7, 9],
        [8, 9]
      ]
    )
  })
})
