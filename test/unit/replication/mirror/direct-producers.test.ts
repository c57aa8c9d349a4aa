/** Goal: the plan lists exactly the producers that have recently written to the source without this cluster. */
import { assert, it } from "vitest"
import { buildBatch, buildEmptyBatch, type NewBatch } from "#core/records/build-batch.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { findSwitched } from "#replication/mirror/forward/switched-producers.ts"
import { ForwardTally } from "#replication/mirror/forward/reports.ts"
import { DirectProducers, withoutSwitched } from "#replication/mirror/plan/direct-producers.ts"
import { forwardedFieldsOf } from "#replication/mirror/source/source-producer-ids.ts"

const SCOPE = { clusterId: "new", term: 0, nextProducerId: 10, configsOf: () => new Map() }
const NOW_MS = 1_000_000_000
const BACKLOG_END = 100

const batch = (fields: Partial<NewBatch>): Buffer =>
  buildBatch({ baseOffset: BACKLOG_END, timestampMs: NOW_MS, records: [{ key: null, value: null }], ...fields })

const idsAfter = (batches: ReadonlyArray<Buffer>, laterMs = 0): ReadonlyArray<number> => {
  const producers = new DirectProducers(SCOPE, 0)
  producers.add(Buffer.concat(batches), BACKLOG_END, NOW_MS)
  return producers.report(NOW_MS + laterMs).map(({ producerId }) => producerId)
}

it("ignores forwarded writes, markers and empty batches", () => {
  const forwarded = [3, -1].map((producerId) =>
    batch(forwardedFieldsOf(SCOPE, { producerId, producerEpoch: 0, baseSequence: 0 }))
  )
  const withoutRecords = [batch({ producerId: 4, isControl: true }), buildEmptyBatch({ baseOffset: BACKLOG_END })]
  assert.deepEqual(idsAfter([...forwarded, ...withoutRecords, batch({ producerId: 3 })]), [3])
})

it("trusts an old timestamp only in the backlog, and forgets a producer that has stopped", () => {
  const batches = [batch({ producerId: 1, baseOffset: 99, timestampMs: 0 }), batch({ producerId: 2, timestampMs: 0 })]
  assert.deepEqual(idsAfter(batches), [2])
  assert.deepEqual(idsAfter(batches, mirrorLimits.mirrorRecentWritesMs + 1), [])
})

it("does not claim that no producer is left if switched producers fill a partition's list", () => {
  const full = Array.from({ length: mirrorLimits.mirrorLateProducersShown }, (_, producerId) => ({ producerId }))
  assert.isUndefined(withoutSwitched([{ partition: 0, direct: full }], "orders", () => true))
  assert.isEmpty(withoutSwitched([{ partition: 0, direct: full.slice(1) }], "orders", () => true))
})

it("lists a producer that is forwarded in some partitions, and writes to another one directly", () => {
  const [tally, producer] = [new ForwardTally(), { producerId: 7, sourceOffset: 5 }]
  for (const partition of [0, 2]) tally.addSwitched({ ...producer, sourceTopic: "orders", partition })
  const isSwitched = findSwitched(new Map([["agent", { forwarded: tally.report(0) }]]))
  const countIn = (partition: number) =>
    withoutSwitched([{ partition, direct: [producer] }], "orders", isSwitched).length
  assert.deepEqual([0, 1, 2].map(countIn), [0, 1, 0])
})

it.each([0, 10, -10])("lists a producer that writes directly just after a forwarded batch (shift %i)", (shift) => {
  const [tally, producers] = [new ForwardTally(), new DirectProducers(SCOPE, shift)]
  tally.addSwitched({ sourceTopic: "orders", partition: 0, producerId: 7, sourceOffset: 200 })
  const isSwitched = findSwitched(new Map([["agent", { forwarded: tally.report(0) }]]))
  const countAfter = (sourceOffset: number) => {
    producers.add(batch({ producerId: 7, baseOffset: sourceOffset + shift }), BACKLOG_END, NOW_MS)
    return withoutSwitched([{ partition: 0, direct: producers.report(NOW_MS) }], "orders", isSwitched).length
  }
  assert.deepEqual([200, 201].map(countAfter), [0, 1])
})
