/**
 * Goal: readers never see released bytes, and once they have finished, only the cache holds pooled buffers.
 * Method: the real planner, reader and cache run over a stub store that returns pooled buffers. Released memory is
 * poisoned.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { blockOf } from "#core/fetch/cache/blocks.ts"
import { type PlannedFetch, planFetch } from "#core/fetch/fetch-plan.ts"
import { readPlan } from "#core/fetch/fetch-read.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { stampRun } from "#core/fetch/run-bytes.ts"
import { withHold } from "#core/fetch/cache/shared-load.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { Budget } from "#core/model/budget.ts"
import { type Hold } from "#core/server/request.ts"
import { withLimits } from "../../support/limits.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"
import { type MadeSegment, makeSegment } from "./made-segment.ts"
import { pooledCopyOf, type Reader, readRun, StubStore, withReader } from "./run-reader-world.ts"

/** The memory of a block of four runs. */
const BLOCK_BYTES = 32 * 1024
const RUN = { batches: [1], baseOffset: 0, valueBytes: 8_000 }
const SEGMENTS = Array.from({ length: 4 }, () => makeSegment([RUN, RUN, RUN, RUN]))
const [FIRST, SECOND, THIRD] = SEGMENTS as [MadeSegment, MadeSegment, MadeSegment]

const storedOf = (run: RunRef): Buffer => {
  const { bytes } = SEGMENTS.find(({ runs }) => runs.includes(run))!
  return Buffer.from(bytes.subarray(run.byteOffset, run.byteOffset + run.byteLength))
}

/** Fetches each run as a partition of its own. Returns a function that checks the records of the response. */
const fetchRuns = Effect.fnUntraced(function* (reader: Reader, runs: ReadonlyArray<RunRef>, hold: Hold) {
  const wanted = runs.map((run) => {
    const offsets = { logStartOffset: 0, residentOffset: 0, highWatermark: 1 }
    const state = { ...offsets, runCount: 1, run: () => run, runIndexOf: () => 0 } as never
    return { state, offset: 0, bytesMax: BLOCK_BYTES }
  })
  const share = { bytesMax: 16 * BLOCK_BYTES, shrinkTo: () => {} }
  const planned = planFetch(undefined as never, wanted, () => share) as PlannedFetch
  const { results } = yield* readPlan({ runs: reader, fetchBudget: new Budget(Infinity) } as never, planned, hold)
  return (): void => {
    for (const [index, run] of runs.entries()) {
      const stamped = storedOf(run)
      stampRun(stamped, run)
      assert.isTrue(Buffer.concat(results.get(wanted[index]!)!.records).equals(stamped))
    }
  }
})

const fetchAndCheck = (reader: Reader, runs: ReadonlyArray<RunRef>) =>
  withHold((hold) => Effect.map(fetchRuns(reader, runs, hold), (check) => check()))

interface World {
  readonly reader: Reader
  readonly store: StubStore
  readonly allocatedBytes: () => number
}

/** Runs the test, and checks that closing the reader releases all buffers. */
const withWorld = <E>(cacheBytes: number, use: (world: World) => Effect.Effect<void, E>) =>
  Effect.gen(function* () {
    const allocatedBytes = watchBuffers()
    const store = new StubStore()
    for (const segment of SEGMENTS) store.hold(segment)
    yield* withReader(store, (reader) => use({ reader, store, allocatedBytes }), cacheBytes)
    assert.strictEqual(allocatedBytes(), 0)
  })

const started = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.tap(Effect.forkChild(effect, { startImmediately: true }), TestClock.adjust(1))

describe("the buffers of a fetch", () => {
  it.effect("keep an evicted block until the response is released", () =>
    withWorld(
      2.5 * BLOCK_BYTES,
      Effect.fnUntraced(function* ({ reader, allocatedBytes }) {
        yield* withHold(
          Effect.fnUntraced(function* (hold) {
            const check = yield* fetchRuns(reader, FIRST.runs, hold)
            for (const { runs } of SEGMENTS.slice(1)) yield* fetchAndCheck(reader, runs)
            assert.strictEqual(allocatedBytes(), 3 * BLOCK_BYTES)
            check()
          })
        )
        assert.strictEqual(allocatedBytes(), 2 * BLOCK_BYTES)
      })
    )
  )

  it.effect("keep cache hits during a wait, but not the blocks of which the fetch needs little", () =>
    withWorld(
      2.5 * BLOCK_BYTES,
      Effect.fnUntraced(function* ({ reader, store, allocatedBytes }) {
        yield* fetchAndCheck(reader, [...FIRST.runs, ...SECOND.runs])
        store.gate = yield* Deferred.make<void>()
        const fetching = yield* started(fetchAndCheck(reader, [...FIRST.runs, SECOND.runs[0]!, ...THIRD.runs]))
        const block = blockOf(SEGMENTS[3]!.runs[0]!)
        reader.putWritten(block, pooledCopyOf(SEGMENTS[3]!.bytes.subarray(block.byteOffset)))
        assert.strictEqual(allocatedBytes(), 2.25 * BLOCK_BYTES, "the first block, one run and the written block")
        yield* Deferred.succeed(store.gate, undefined)
        yield* Fiber.join(fetching)
        assert.strictEqual(allocatedBytes(), 2 * BLOCK_BYTES)
      })
    )
  )

  it.effect("serve blocks that are too large for the cache to all readers of a load", () =>
    withWorld(
      BLOCK_BYTES / 2,
      Effect.fnUntraced(function* ({ reader, store, allocatedBytes }) {
        const fetches = [FIRST.runs, FIRST.runs.slice(1, 2)].map((runs) => fetchAndCheck(reader, runs))
        yield* Effect.all(fetches, { concurrency: "unbounded" })
        assert.deepStrictEqual([store.reads, allocatedBytes()], [1, 0])
      })
    )
  )

  it.effect("end when the fetch is interrupted, while its load continues for other readers", () =>
    withWorld(
      1.5 * BLOCK_BYTES,
      Effect.fnUntraced(function* ({ reader, store, allocatedBytes }) {
        yield* fetchAndCheck(reader, FIRST.runs)
        store.gate = yield* Deferred.make<void>()
        const interrupted = yield* started(fetchAndCheck(reader, [...FIRST.runs, ...SECOND.runs]))
        const other = yield* started(fetchAndCheck(reader, SECOND.runs))
        yield* Fiber.interrupt(interrupted)
        assert.strictEqual(allocatedBytes(), 0)
        yield* Deferred.succeed(store.gate, undefined)
        yield* Fiber.join(other)
        assert.strictEqual(allocatedBytes(), BLOCK_BYTES)
      })
    )
  )

  it.effect("end when a run is corrupt, and the other runs are read as ranges", () =>
    withWorld(
      4_096,
      Effect.fnUntraced(function* ({ reader, store, allocatedBytes }) {
        const damaged = Buffer.from(FIRST.bytes)
        damaged[100]! ^= 1
        store.hold(FIRST, damaged)
        const failing = Effect.flip(readRun(reader, FIRST.runs[0]!))
        yield* Effect.all([failing, fetchAndCheck(reader, FIRST.runs.slice(1))], { concurrency: "unbounded" })
        assert.strictEqual(allocatedBytes(), 0)
      })
    )
  )
})

describe("the buffers of a response to another agent", () => {
  it.effect("are copies that live until the response is released", () =>
    withWorld(
      4_096,
      Effect.fnUntraced(function* ({ reader, allocatedBytes }) {
        yield* withLimits({ getWorthBytes: 100 })
        yield* TestClock.adjust(2 * fetchLimits.newSegmentMs)
        const [block, sparse] = [blockOf(FIRST.runs[0]!), [FIRST.runs[0]!, FIRST.runs[2]!]]
        for (const sent of [sparse, FIRST.runs]) {
          yield* withHold((hold) =>
            Effect.map(reader.serveRuns(block, sent, hold), (bytes) => {
              assert.isTrue(bytes.equals(Buffer.concat(sent.map(storedOf))))
              assert.strictEqual(allocatedBytes(), (sent.length * BLOCK_BYTES) / 4)
            })
          )
          assert.strictEqual(allocatedBytes(), 0)
        }
      })
    )
  )
})
