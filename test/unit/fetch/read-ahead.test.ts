/**
 * Goal: a consumer that reads sequentially finds the runs of its next fetch in the cache, without additional reads.
 * Method: the real planner, reader and cache run over a slow stub store. A consumer rotates its partitions as clients do.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type PlannedFetch, planFetch } from "#core/fetch/fetch-plan.ts"
import { readPlan } from "#core/fetch/fetch-read.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { withHold } from "#core/fetch/cache/shared-load.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { Budget } from "#core/model/budget.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { batch, makeSegment } from "./made-segment.ts"
import { type Reader, readRun, StubStore, withReader } from "./run-reader-world.ts"

const SEGMENTS = 40
/** A run is one batch, which fills one page of the buffer pool. */
const RUN_BYTES = 4_096
const VALUE_BYTES = 4_000 + RUN_BYTES - batch(1, 4_000).length
const GET_MS = 100

interface Position {
  readonly state: PartitionState
  offset: number
}

const positionOf = (runs: ReadonlyArray<RunRef>): Position => {
  const offsets = { logStartOffset: 0, residentOffset: 0, highWatermark: runs.length, runCount: runs.length }
  return { state: { ...offsets, run: (at: number) => runs[at], runIndexOf: (at: number) => at } as never, offset: 0 }
}

/** Returns the runs of each partition. Every segment is one block, with one run of each partition. */
const writePartitions = (store: StubStore, count = 1): ReadonlyArray<ReadonlyArray<RunRef>> => {
  const segments = Array.from({ length: SEGMENTS }, (_, baseOffset) =>
    makeSegment(Array.from({ length: count }, () => ({ batches: [1], baseOffset, valueBytes: VALUE_BYTES })))
  )
  for (const segment of segments) store.hold(segment)
  return Array.from({ length: count }, (_, partition) => segments.map(({ runs }) => runs[partition]!))
}

const writePartition = (store: StubStore): Position => positionOf(writePartitions(store)[0]!)

/** Fetches once, moves the served partitions to the end, and returns the number of runs that were selected. */
const fetchOnce = Effect.fnUntraced(function* (
  runs: Reader,
  positions: Array<Position>,
  { partitionBytes = RUN_BYTES, responseBytes = Infinity } = {}
) {
  const wanted = positions.map((position) => ({ ...position, bytesMax: partitionBytes, position }))
  const share = { bytesMax: responseBytes, shrinkTo: () => {} }
  const planned = planFetch(undefined as never, wanted, () => share) as PlannedFetch
  const services = { runs, fetchBudget: new Budget(Infinity) } as never
  const { results } = yield* withHold((hold) => readPlan(services, planned, hold))
  for (const each of wanted) {
    const { offsetCount } = results.get(each)!
    each.position.offset += offsetCount
    if (offsetCount > 0) positions.push(...positions.splice(positions.indexOf(each.position), 1))
  }
  return planned.partitions.flatMap((each) => each.runs).length
})

/** Reads to the end, and pauses for `pauseMs` after each fetch. Returns the time that the fetches waited. */
const catchUp = Effect.fnUntraced(function* (
  reader: Reader,
  positions: Array<Position>,
  { pauseMs = 0, responseBytes = Infinity } = {}
) {
  let waitedMs = 0
  const consuming = Effect.gen(function* () {
    while (positions.some(({ offset }) => offset < SEGMENTS)) {
      const startedMs = yield* Clock.currentTimeMillis
      yield* fetchOnce(reader, positions, { responseBytes })
      waitedMs += (yield* Clock.currentTimeMillis) - startedMs
      yield* Effect.sleep(pauseMs)
    }
  })
  const fiber = yield* Effect.forkChild(consuming, { startImmediately: true })
  yield* TestClock.adjust(100_000)
  yield* Fiber.join(fiber)
  return waitedMs
})

const withStore = <E>(use: (reader: Reader, store: StubStore) => Effect.Effect<void, E>, cacheBytes?: number) => {
  const store = new StubStore()
  return withReader(store, (reader) => use(reader, store), cacheBytes)
}

describe("read-ahead", () => {
  it.effect("overlaps the reads of several fetches, and reads each block once", () =>
    withStore(
      Effect.fnUntraced(function* (reader, store) {
        store.delayMs = GET_MS
        const waitedMs = yield* catchUp(reader, [writePartition(store)])
        assert.isAtMost(waitedMs, (SEGMENTS / (1 + fetchLimits.fetchesAhead) + 3) * GET_MS)
        assert.deepStrictEqual([store.reads, reader.counters.blocksAhead], [SEGMENTS, SEGMENTS - 2])
      })
    )
  )

  it.effect("continues when the consumer passes through the whole cache before any block becomes idle", () =>
    withStore(
      Effect.fnUntraced(function* (reader, store) {
        store.delayMs = 2
        const waitedMs = yield* catchUp(reader, writePartitions(store, 4).map(positionOf), { pauseMs: 3 })
        assert.deepStrictEqual([waitedMs, store.reads], [2 * store.delayMs, SEGMENTS])
      }),
      5 * 4 * RUN_BYTES
    )
  )

  it.effect("loads the partitions for which a response had no room before those that it served", () =>
    withStore(
      Effect.fnUntraced(function* (reader, store) {
        store.delayMs = 2
        const positions = Array.from({ length: 6 }, () => writePartition(store))
        const waitedMs = yield* catchUp(reader, positions, { pauseMs: 3, responseBytes: RUN_BYTES })
        assert.deepStrictEqual([waitedMs, store.reads], [store.delayMs, 6 * SEGMENTS])
      }),
      5 * RUN_BYTES
    )
  )

  it.effect("does not start for single, random or repeated reads", () =>
    withStore(
      Effect.fnUntraced(function* (reader, store) {
        const [runs] = writePartitions(store)
        const { state } = positionOf(runs!)
        for (const offset of [0, 20, 20, 10, 30, 5]) yield* fetchOnce(reader, [{ state, offset }])
        yield* fetchOnce(reader, [{ ...positionOf(runs!), offset: 6 }])
        assert.strictEqual(reader.counters.blocksAhead, 0)
        yield* fetchOnce(reader, [{ state, offset: 6 }])
        assert.strictEqual(reader.counters.blocksAhead, fetchLimits.fetchesAhead)
      })
    )
  )

  it.effect("has a limited number of loads in flight", () =>
    withStore(
      Effect.fnUntraced(function* (reader, store) {
        store.gate = yield* Deferred.make<void>()
        for (const [runs] of [writePartitions(store), writePartitions(store)]) {
          yield* reader.readAhead(runs!.map((run) => [run]))
        }
        assert.strictEqual(store.running, fetchLimits.blocksAheadInFlight)
      })
    )
  )

  it.effect("evicts only idle blocks", () =>
    withStore(
      Effect.fnUntraced(function* (reader, store) {
        for (const run of writePartitions(store)[0]!.slice(0, 9)) yield* readRun(reader, run)
        const ahead = [writePartitions(store)[0]!.slice(0, 1)]
        yield* reader.readAhead(ahead)
        assert.strictEqual(reader.counters.blocksAhead, 0)
        yield* TestClock.adjust(fetchLimits.longRunIdleMs)
        yield* reader.readAhead(ahead)
        assert.strictEqual(reader.counters.blocksAhead, 1)
        assert.isAtMost(reader.cacheBytes(), reader.capacityBytes)
      }),
      9 * RUN_BYTES
    )
  )

  it.effect("ignores an unreadable block, which then fails again for its reader", () =>
    withStore(
      Effect.fnUntraced(function* (reader) {
        const { runs } = makeSegment([{ batches: [1], baseOffset: 2 }])
        yield* reader.readAhead([runs])
        assert.deepStrictEqual([reader.counters.blocksAhead, reader.counters.blockReadsFailed], [1, 1])
        assert.instanceOf(yield* Effect.flip(readRun(reader, runs[0]!)), SegmentUnreadable)
      })
    )
  )
})

describe("a fetch of large batches", () => {
  it.effect.each([{ partitionBytes: 1.2 * RUN_BYTES }, { partitionBytes: Infinity, responseBytes: 1.2 * RUN_BYTES }])(
    "selects no run whose batch will not fit, once it knows the size of the batches: %o",
    (limits) =>
      withStore(
        Effect.fnUntraced(function* (reader, store) {
          const positions = [writePartition(store)]
          assert.strictEqual(yield* fetchOnce(reader, positions, limits), 2)
          assert.strictEqual(yield* fetchOnce(reader, positions, limits), 1)
          assert.strictEqual(yield* fetchOnce(reader, positions, { partitionBytes: 1 }), 1)
          assert.strictEqual(positions[0]!.offset, 3)
        })
      )
  )
})
