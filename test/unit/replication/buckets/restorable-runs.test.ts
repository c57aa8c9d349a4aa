/** Goal: a restore omits only the transactional batches of an old run, and only if they may have been compacted. */
import { assert, it } from "vitest"
import { type RunRef } from "#core/log/state/log-state.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { isUnchanged, withoutTransactions } from "#replication/buckets/restorable-runs.ts"

it("keeps the batches before, between and after the transactional ones", () => {
  const batches = [false, true, true, false, false, true, false].map((isTransactional, index) => {
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: index, isTransactional }
    const batch = buildBatch({ records: [{ key: null, value: null }], timestampMs: 0, ...producer })
    batch.writeBigInt64BE(BigInt(10 + index))
    return batch
  })
  const bytes = Buffer.concat(batches)
  const parts = withoutTransactions({ baseOffset: 10, nextOffset: 17 } as RunRef, bytes)
  assert.deepEqual(
    parts.map(({ baseOffset, nextOffset }) => `${baseOffset}-${nextOffset}`),
    ["10-11", "13-15", "16-17"]
  )
  for (const { baseOffset, nextOffset, fromByte, toByte } of parts)
    assert.deepEqual(bytes.subarray(fromByte, toByte), Buffer.concat(batches.slice(baseOffset - 10, nextOffset - 10)))
})

it.each([
  ["its copies have all its bytes", [[0, 6, 600]], [], true],
  ["a run whose segment is lost has the rest", [[4, 6, 200]], [[0, 4, 400]], true],
  [
    "the runs of two moves overlap",
    [[4, 6, 200]],
    [
      [0, 6, 600],
      [0, 4, 400],
      [0, 2, 200]
    ],
    true
  ],
  ["compaction has removed bytes", [[4, 6, 300]], [[0, 4, 400]], false],
  ["nothing is known about some offsets", [[4, 6, 600]], [], false]
])("whether a lost run is unchanged since its move, if %s", (_name, copies, others, expected) => {
  const runOf = ([baseOffset, nextOffset, byteLength]: Array<number>) =>
    ({ baseOffset, nextOffset, byteLength }) as RunRef
  assert.equal(isUnchanged(runOf([0, 6, 600]), copies.map(runOf), [...others, ...copies].map(runOf)), expected)
})
