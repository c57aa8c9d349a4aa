/**
 * Goal: a fetch returns the same bytes before and after markers are packed, and reads and counts each pack only once.
 * Method: a real log state, in which records and markers alternate, is read through the real run reader.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { NOTHING_ABANDONED } from "#core/log/features/risks/segment-risks.ts"
import { type PlannedFetch, planFetch } from "#core/fetch/fetch-plan.ts"
import { readPlan } from "#core/fetch/fetch-read.ts"
import { firstAtOrAfter } from "#core/fetch/timestamp-search.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { Budget } from "#core/model/budget.ts"
import { limits } from "#core/model/limits.ts"
import {
  addMarkers,
  addRecords,
  MARKER_BYTES,
  packNow,
  stateWithProducer
} from "../log/features/inline/inline-builders.ts"
import { NOW_MS, TOPIC } from "../log/log-builders.ts"
import { offsetsOf } from "./made-segment.ts"
import { type Reader, StubStore, withReader } from "./run-reader-world.ts"
import { isShared } from "#core/model/memory/buffer-pool.ts"

const TRANSACTIONS = 20

/** Returns a partition with a record at each even offset, and an inline marker at each odd offset. */
const alternating = () => {
  const state = stateWithProducer()
  const store = new StubStore()
  const hold = (segmentId: string, bytes: Buffer) => store.hold({ bytes, runs: [{ segment: { segmentId } } as never] })
  for (let count = 0; count < TRANSACTIONS; count += 1) {
    const { segmentId, bytes } = addRecords(state)
    hold(segmentId, bytes)
    addMarkers(state)
  }
  const pack = (): void => {
    const { pack: built, bytes } = packNow(state)
    hold(built.segmentId, bytes)
  }
  return { state, store, pack, partition: state.topicById(TOPIC)!.partitions[0]! }
}

const fetchAll = Effect.fnUntraced(function* (
  runs: Reader,
  state: MutableLogState,
  range = { offset: 0, bytesMax: limits.fetchBytesMax }
) {
  const wanted = { state: state.topicById(TOPIC)!.partitions[0]!, ...range }
  const pages = undefined as never
  const planned = planFetch(pages, [wanted], () => ({ bytesMax: wanted.bytesMax, shrinkTo: () => {} })) as PlannedFetch
  const read = yield* readPlan({ runs, pages, fetchBudget: new Budget(limits.fetchBytesInFlight) }, planned, () => {})
  return { blockBytes: planned.blockBytes, records: read.results.get(wanted)!.records }
})

describe("a fetch of records and markers", () => {
  it.effect("reads no bucket for inline markers, and later one block for all markers of a pack", () => {
    const { state, store, pack } = alternating()
    return withReader(store, (reader) =>
      Effect.gen(function* () {
        const inline = yield* fetchAll(reader, state)
        assert.deepEqual(offsetsOf(inline.records), [...Array(2 * TRANSACTIONS).keys()])
        assert.equal(store.reads, TRANSACTIONS)
        assert.isTrue(isShared(inline.records[1]!), "the marker is copied out of Node's buffer pool")
        pack()
        const packed = yield* fetchAll(reader, state)
        assert.isTrue(Buffer.concat(packed.records).equals(Buffer.concat(inline.records)))
        assert.equal(store.reads, TRANSACTIONS + 1)
        assert.equal(packed.blockBytes - inline.blockBytes, 2 * TRANSACTIONS * MARKER_BYTES)
      })
    )
  })

  it.effect.each([false, true])("reads ahead the blocks of records, and each pack once (packed: %s)", (isPacked) => {
    const { store, pack, state } = alternating()
    if (isPacked) pack()
    return withReader(store, (reader) =>
      Effect.gen(function* () {
        for (const offset of [0, 1, 2]) yield* fetchAll(reader, state, { offset, bytesMax: 1 })
        yield* fetchAll(reader, state)
        assert.isAbove(reader.counters.blocksAhead, 0)
        assert.equal(store.reads, TRANSACTIONS + Number(isPacked))
        assert.equal(reader.counters.blockReadsFailed, 0)
      })
    )
  })
})

describe("a timestamp search", () => {
  it.effect.each([false, true])("finds a marker, as in Kafka (packed: %s)", (isPacked) => {
    const { store, pack, partition } = alternating()
    if (isPacked) pack()
    return withReader(store, (runs) =>
      Effect.map(
        firstAtOrAfter({ runs, log: { state: { abandoned: NOTHING_ABANDONED } } } as never, partition, NOW_MS),
        (found) => assert.deepEqual(found, { offset: 1, timestampMs: NOW_MS })
      )
    )
  })
})
