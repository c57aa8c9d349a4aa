/** Goal: a read_committed fetch keeps exactly the committed records. Method: a partition with two interleaved producers. */
import { assert, it } from "vitest"
import { committedBatches } from "#core/client/reading/fetch-once.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"

it("drops a producer's batches from the first offset of an aborted transaction to its marker", () => {
  const log = ["1", "1 marker", "1", "2", "1", "1 marker", "1", "2 marker", "1 marker"]
  const batches = log.map((entry, baseOffset) => {
    const header = {
      baseOffset,
      producerId: Number(entry[0]),
      isTransactional: true,
      isControl: entry.includes("marker")
    }
    return buildBatch({ ...header, records: [{ key: null, value: null }] })
  })
  const offsetsWithout = (...aborts: ReadonlyArray<readonly [number, number]>): ReadonlyArray<number> => {
    const listed = aborts.map(([producerId, firstOffset]) => ({ producerId, firstOffset }))
    const kept = committedBatches(Buffer.concat(batches), listed)
    const offsets: Array<number> = []
    batchHeader.walkBatches(kept, (at) => void offsets.push(batchHeader.baseOffset(kept, at)))
    return offsets
  }
  assert.deepStrictEqual(offsetsWithout([1, 2]), [0, 3, 6])
  assert.deepStrictEqual(offsetsWithout([1, 6], [2, 3], [1, 0]), [2, 4])
})
