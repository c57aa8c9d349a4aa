/**
 * Goal: sequential readers find the next blocks in the cache, at no more reads than before, and costs others nothing.
 * Method: runs of one block each over a stub segment store that is slow; readers behave as fetches do.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type RunRef } from "#core/log/state/log-state.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { makeSegment } from "./made-segment.ts"
import { type Reader, readRun, StubStore, withReader } from "./run-reader-world.ts"

describe("what comes next of a partition that is read in order", () => {
  const BLOCKS = 40
  const PARTITION = {}
  const partition = (store: StubStore, valueBytes = 20): ReadonlyArray<RunRef> =>
    Array.from({ length: BLOCKS }, (_, index) => {
      const segment = makeSegment([{ batches: [1], baseOffset: index, valueBytes }])
      store.hold(segment)
      return segment.runs[0]!
    })
  /** Reads a run as a fetch does that takes one at a time, and passes the runs behind it. */
  const fetchRun = (reader: Reader, runs: ReadonlyArray<RunRef>, index: number, partitionRead: object = PARTITION) => {
    const { baseOffset: offset, nextOffset, byteLength: bytesMax } = runs[index]!
    const following = runs.slice(index + 1)
    return Effect.all(
      [
        readRun(reader, runs[index]!),
        reader.readAhead({ partition: partitionRead, offset, nextOffset, bytesMax, following })
      ],
      { concurrency: "unbounded", discard: true }
    )
  }
  const inTime = <A, E>(effect: Effect.Effect<A, E>) =>
    Effect.gen(function* () {
      const startedMs = yield* Clock.currentTimeMillis
      const fiber = yield* Effect.forkChild(Effect.andThen(effect, Clock.currentTimeMillis), { startImmediately: true })
      yield* TestClock.adjust(100_000)
      return (yield* Fiber.join(fiber)) - startedMs
    })

  it.effect("is there when it is asked for, and is read once all the same", () => {
    const store = new StubStore()
    const runs = partition(store)
    store.delayMs = 100
    return withReader(
      store,
      Effect.fnUntraced(function* (reader) {
        const tookMs = yield* inTime(
          Effect.forEach(runs, (_, index) => fetchRun(reader, runs, index), { discard: true })
        )
        assert.strictEqual(store.reads, BLOCKS)
        // One by one they take 4,000 ms; with two ahead three are under way at a time.
        assert.isAtMost(tookMs, (BLOCKS / (1 + fetchLimits.blocksAheadMin) + 3) * store.delayMs)
        assert.strictEqual(reader.counters.blocksAhead, BLOCKS - 2)
      })
    )
  })

  it.effect("is not read ahead for single, random or repeated reads", () => {
    const store = new StubStore()
    const runs = partition(store)
    return withReader(
      store,
      Effect.fnUntraced(function* (reader) {
        for (const index of [0, 20, 20, 10, 30, 5]) yield* fetchRun(reader, runs, index)
        assert.strictEqual(reader.counters.blocksAhead, 0)
        yield* fetchRun(reader, runs, 6, {})
        assert.strictEqual(reader.counters.blocksAhead, 0)
        yield* fetchRun(reader, runs, 6)
        assert.strictEqual(reader.counters.blocksAhead, fetchLimits.blocksAheadMin)
      })
    )
  })

  it.effect("is bounded, by one reader and by all", () => {
    const store = new StubStore()
    const partitions = Array.from({ length: 12 }, () => partition(store))
    return Effect.gen(function* () {
      store.gate = yield* Deferred.make<void>()
      yield* withReader(
        store,
        Effect.fnUntraced(function* (reader) {
          for (const runs of partitions) {
            for (const offset of [0, 1]) {
              const { nextOffset } = runs[offset]!
              const following = runs.slice(offset + 1)
              yield* reader.readAhead({ partition: runs, offset, nextOffset, bytesMax: 1e9, following })
            }
            assert.isAtMost(store.running, fetchLimits.blocksAheadInFlight)
          }
          assert.strictEqual(store.running, Math.min(fetchLimits.blocksAheadMax, fetchLimits.blocksAheadInFlight))
          yield* Deferred.succeed(store.gate!, undefined)
        })
      )
    })
  })

  it.effect("evicts idle blocks only", () => {
    const store = new StubStore()
    const inUse = partition(store, 4_000)
    const runs = partition(store, 4_000)
    const cacheBytes = 9 * 4_096
    return withReader(
      store,
      Effect.fnUntraced(function* (reader) {
        for (const run of inUse.slice(0, 7)) yield* readRun(reader, run)
        yield* fetchRun(reader, runs, 0)
        yield* fetchRun(reader, runs, 1)
        assert.strictEqual(reader.counters.blocksAhead, 0)
        yield* TestClock.adjust(fetchLimits.blockIdleMs)
        yield* fetchRun(reader, runs, 2)
        assert.isAtLeast(reader.counters.blocksAhead, 1)
        assert.isAtMost(reader.cacheBytes(), cacheBytes)
      }),
      cacheBytes
    )
  })

  it.effect("fails quietly where it cannot be read, and again for its reader", () => {
    const store = new StubStore()
    const runs = partition(store)
    const missing = makeSegment([{ batches: [1], baseOffset: 2 }]).runs[0]!
    const withHole = [runs[0]!, runs[1]!, missing]
    return withReader(
      store,
      Effect.fnUntraced(function* (reader) {
        yield* fetchRun(reader, withHole, 0)
        yield* fetchRun(reader, withHole, 1)
        assert.strictEqual(reader.counters.blocksAhead, 1)
        assert.strictEqual(reader.counters.blockReadsFailed, 1)
        assert.instanceOf(yield* Effect.flip(readRun(reader, missing)), SegmentUnreadable)
      })
    )
  })
})
