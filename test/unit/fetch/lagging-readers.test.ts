/**
 * Goal: readers of old, unmerged segments read few bytes that they do not need, and readers that share blocks cause few
 * GETs.
 * Method: the real planner, reader and cache run over a stub store, with all sizes at 1/64 of the real ones. Every block
 * contains one run of each of 16 partitions, and the cache holds eight blocks.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type PlannedFetch, planFetch } from "#core/fetch/fetch-plan.ts"
import { readPlan } from "#core/fetch/fetch-read.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { Budget } from "#core/model/budget.ts"
import { withLimits } from "../../support/limits.ts"
import { batch, type MadeSegment, makeSegment, offsetsOf } from "./made-segment.ts"
import { type Reader, readRun, StubStore, withReader } from "./run-reader-world.ts"

const VALUE_BYTES = 4_100
const RUN_BYTES = batch(1, VALUE_BYTES).length
const PARTITIONS = 16
const BLOCK_BYTES = PARTITIONS * RUN_BYTES
const BLOCKS = 64

const makeBlock = (offset: number): MadeSegment =>
  makeSegment(Array.from({ length: PARTITIONS }, () => ({ batches: [1], baseOffset: offset, valueBytes: VALUE_BYTES })))
const segments = Array.from({ length: BLOCKS }, (_, offset) => makeBlock(offset))

/** A consumer's position in one partition. */
interface Position {
  readonly state: PartitionState
  offset: number
}

const positionOf = (partition: number, offset = 0): Position => {
  const run = (index: number) => segments[index]!.runs[partition]!
  const offsets = { logStartOffset: 0, residentOffset: 0, highWatermark: BLOCKS }
  return { state: { ...offsets, runCount: BLOCKS, run, runIndexOf: (at: number) => at } as never, offset }
}

/** Fetches up to four runs of each partition, and returns the number of bytes served. */
const fetchOnce = Effect.fnUntraced(function* (runs: Reader, positions: ReadonlyArray<Position>, spanBytes = 0) {
  const wanted = positions.map((position) => ({ ...position, bytesMax: 4 * RUN_BYTES, position }))
  const share = { bytesMax: 4 * BLOCK_BYTES, shrinkTo: () => {} }
  const planned = planFetch(undefined as never, wanted, () => share, spanBytes) as PlannedFetch
  const read = yield* readPlan({ runs, fetchBudget: new Budget(Infinity) } as never, planned, () => {})
  for (const each of wanted) {
    for (const offset of offsetsOf(read.results.get(each)!.records)) assert.equal(offset, each.position.offset++)
  }
  return read.bytes
})

/** Lets the consumers fetch in turns until all have reached the end. */
const catchUp = Effect.fnUntraced(function* (
  { reader, store }: World,
  consumers: ReadonlyArray<ReadonlyArray<Position>>
) {
  const before = { bytes: store.bytesRead, gets: store.reads }
  let servedBytes = 0
  while (consumers.flat().some(({ offset }) => offset < BLOCKS)) {
    for (const positions of consumers) servedBytes += yield* fetchOnce(reader, positions)
    assert.isAtMost(reader.cacheBytes(), reader.capacityBytes)
  }
  return {
    amplification: (store.bytesRead - before.bytes) / servedBytes,
    getsPerBlock: (store.reads - before.gets) / BLOCKS
  }
})

interface World {
  readonly reader: Reader
  readonly store: StubStore
}

const withWorld = <A, E>(ageMs: number, use: (world: World) => Effect.Effect<A, E>, cacheBlocks = 8) =>
  Effect.gen(function* () {
    const store = new StubStore()
    for (const segment of segments) store.hold(segment)
    yield* withLimits({ getWorthBytes: BLOCK_BYTES / 128, fetchBlockBytesMax: 4 * BLOCK_BYTES })
    yield* TestClock.adjust(ageMs)
    return yield* withReader(store, (reader) => use({ reader, store }), cacheBlocks * BLOCK_BYTES)
  })

const OLD_MS = 2 * fetchLimits.newSegmentMs
const eachPartition = <A>(make: (partition: number) => A): Array<A> =>
  Array.from({ length: PARTITIONS }, (_, partition) => make(partition))

describe("readers of old segments", () => {
  it.effect("read only their own runs if they are alone", () =>
    withWorld(OLD_MS, (world) =>
      Effect.map(catchUp(world, [[positionOf(5)]]), (cost) => {
        assert.deepEqual(cost, { amplification: 1, getsPerBlock: 1 })
        assert.isAbove(world.reader.counters.blocksAhead, BLOCKS / 2)
      })
    )
  )

  it.effect("read at most 1.1 bytes per byte served if they are at different offsets", () =>
    withWorld(OLD_MS, (world) => {
      const consumers = eachPartition((partition) => [positionOf(partition, 3 * partition)])
      return Effect.map(catchUp(world, consumers), ({ amplification }) => assert.isAtMost(amplification, 1.1))
    })
  )

  it.effect("read each block with one GET if one fetch needs all of its partitions", () =>
    withWorld(OLD_MS, (world) =>
      Effect.map(catchUp(world, [eachPartition((partition) => positionOf(partition))]), (cost) =>
        assert.deepEqual(cost, { amplification: 1, getsPerBlock: 1 })
      )
    )
  )

  it.effect("read adjacent partitions with one GET, and partitions that are far apart with one GET each", () =>
    withWorld(OLD_MS, (world) =>
      Effect.map(catchUp(world, [[positionOf(2), positionOf(3), positionOf(9)]]), (cost) =>
        assert.deepEqual(cost, { amplification: 1, getsPerBlock: 2 })
      )
    )
  )

  it.effect("switch to whole blocks while they share them, and back to ranges when one reader is left", () =>
    withWorld(
      OLD_MS,
      Effect.fnUntraced(function* (world) {
        const together = yield* catchUp(
          world,
          eachPartition((partition) => [positionOf(partition)])
        )
        assert.isAtMost(together.amplification, 1.1)
        assert.isAtMost(together.getsPerBlock, 2, "only the blocks of the first fetches are read in ranges")

        yield* catchUp(world, [[positionOf(1)]])
        assert.isAtMost((yield* catchUp(world, [[positionOf(2)]])).amplification, 1)
      }),
      16
    )
  )

  it.effect("read the whole block once its GETs have cost as much as the block", () =>
    withWorld(
      OLD_MS,
      Effect.fnUntraced(function* ({ reader, store }) {
        yield* withLimits({ getWorthBytes: BLOCK_BYTES / 4 })
        for (const run of segments[0]!.runs) yield* readRun(reader, run)
        assert.deepEqual([store.reads, store.bytesRead], [5, 4 * RUN_BYTES + BLOCK_BYTES])
      }, Effect.scoped)
    )
  )

  it.effect("never get a corrupt range, even if each copy has a different corrupt run", () =>
    withWorld(
      OLD_MS,
      Effect.fnUntraced(function* ({ reader, store }) {
        const segment = makeBlock(7)
        const runs = segment.runs.slice(0, 2)
        const copies = runs.map(({ byteOffset }) =>
          Buffer.from(segment.bytes).fill(0xee, byteOffset + 99, byteOffset + 100)
        )
        store.hold(segment, ...copies)
        const read = yield* Effect.forEach(runs, (run) => readRun(reader, run), { concurrency: "unbounded" })
        assert.deepEqual(offsetsOf(read), [7, 7])
        for (const bytes of read) assert.notEqual(bytes[99], 0xee)
        assert.equal(store.reads, 3, "one range for both runs, and then one for each")
      })
    )
  )
})

describe("readers of new segments", () => {
  it.effect("read each block whole once, and only their own runs after it has been evicted", () =>
    withWorld(
      0,
      Effect.fnUntraced(function* (world) {
        assert.deepEqual(yield* catchUp(world, [[positionOf(0)]]), { amplification: PARTITIONS, getsPerBlock: 1 })
        assert.isAtMost((yield* catchUp(world, [[positionOf(1)]])).amplification, 1)
      })
    )
  )

  it.effect("take runs from more blocks in one fetch if the region's caches can hold these blocks", () =>
    withWorld(
      0,
      Effect.fnUntraced(function* ({ reader }) {
        const positions = () => [positionOf(0, 0), positionOf(1, 10), positionOf(2, 20)]
        assert.equal(yield* fetchOnce(reader, positions()), 4 * RUN_BYTES)
        assert.equal(yield* fetchOnce(reader, positions(), 10 * BLOCK_BYTES), 10 * RUN_BYTES)
      })
    )
  )
})
