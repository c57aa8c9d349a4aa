/** Checks that the CRC index verifies large runs exactly as a direct CRC does, with one job for each block. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { blockOf } from "#core/fetch/cache/blocks.ts"
import { crcIndexJob, crcOfRange } from "#core/fetch/cache/crc-index.ts"
import { inlineWorkers, WorkerLost, Workers } from "#core/ports/workers.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { withLimits } from "../../support/limits.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"
import { makeSegment, offsetsOf } from "./made-segment.ts"
import { pooledCopyOf, type Reader, readRun, StubStore, withReader } from "./run-reader-world.ts"

describe("crcOfRange", () => {
  it("returns the CRC of every range", () => {
    const bytes = Buffer.from(Array.from({ length: 50 }, (_, index) => index * 37 + 11))
    const index = crcIndexJob.run({ bytes, strideBytes: 8 })
    for (let start = 0; start <= bytes.length; start++) {
      for (let end = start; end <= bytes.length; end++) {
        const range = bytes.subarray(start, end)
        assert.strictEqual(crcOfRange(index, range, start), crc32c(range), `${start} to ${end}`)
      }
    }
  })
})

const SEGMENT = makeSegment([10, 20, 30].map((baseOffset) => ({ batches: [1], baseOffset, valueBytes: 2_000 })))
const BLOCK = blockOf(SEGMENT.runs[0]!)

/** Returns the segment with a wrong byte in the middle of a run, which only the index covers. */
const damagedIn = (run: number): Buffer => {
  const bytes = Buffer.from(SEGMENT.bytes)
  bytes[SEGMENT.runs[run]!.byteOffset + 1_000]! ^= 1
  return bytes
}

const readAll = Effect.fnUntraced(function* (reader: Reader, concurrency: number) {
  const runs = yield* Effect.forEach(SEGMENT.runs, (run) => readRun(reader, run), { concurrency })
  assert.deepStrictEqual(offsetsOf(runs), [10, 20, 30])
  for (const bytes of runs) assert.strictEqual(bytes[1_000], 1)
})

describe.each([false, true])("a reader of large runs (threads are lost: %s)", (isLost) => {
  /** Runs the test with jobs that complete later, and returns their number. */
  const countJobs = Effect.fnUntraced(function* <E>(store: StubStore, use: (reader: Reader) => Effect.Effect<void, E>) {
    const allocatedBytes = watchBuffers()
    yield* withLimits({ indexedRunBytes: 2_000, indexedBlockBytes: 4_000, crcStrideBytes: 128 })
    let jobs = 0
    const run: Workers["run"] = (job, input) => {
      jobs++
      return Effect.andThen(
        Effect.yieldNow,
        isLost ? Effect.fail(new WorkerLost({ message: "" })) : inlineWorkers.run(job, input)
      )
    }
    yield* Effect.provideService(withReader(store, use), Workers, { run, start: inlineWorkers.start })
    assert.strictEqual(allocatedBytes(), 0)
    return jobs
  })

  it.effect("rejects a corrupt copy of a needed run", () =>
    Effect.gen(function* () {
      const store = new StubStore()
      store.hold(SEGMENT, damagedIn(0), SEGMENT.bytes)
      assert.strictEqual(yield* countJobs(store, (reader) => readAll(reader, 1)), 2)
      assert.strictEqual(store.reads, 1)
    })
  )

  it.effect("indexes a written block on first use, and reads a corrupt run from a bucket", () =>
    Effect.gen(function* () {
      const store = new StubStore()
      store.hold(SEGMENT)
      const use = Effect.fnUntraced(function* (reader: Reader) {
        reader.putWritten(BLOCK, pooledCopyOf(damagedIn(2).subarray(BLOCK.byteOffset)))
        const serving = reader.serveRuns(BLOCK, SEGMENT.runs.slice(0, 1), (release) => release())
        yield* Effect.all([serving, readAll(reader, 3)], { concurrency: 2 })
        assert.deepStrictEqual([reader.counters.cache.misses, reader.counters.runsCorrupt], [0, 1])
      })
      assert.strictEqual(yield* countJobs(store, use), 1)
      assert.strictEqual(store.bytesRead, SEGMENT.runs[2]!.byteLength)
    })
  )
})
