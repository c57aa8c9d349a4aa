// A block whose bucket hangs delays a reader only once, and is read again as soon as the bucket responds.
// The test uses a stub segment store on the test clock.
import { assert, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { TestClock } from "effect/testing"
import { timed } from "../replication/quorum/quorum-world.ts"
import { makeSegment } from "./made-segment.ts"
import { readRun, StubStore, withReader } from "./run-reader-world.ts"

it.effect("stalled blocks fail at once, are retried one at a time, and recover together", () => {
  const store = new StubStore()
  const segments = [0, 1, 2].map((baseOffset) => makeSegment([{ batches: [1], baseOffset }]))
  return withReader(
    store,
    Effect.fnUntraced(function* (reader) {
      const readAll = timed(
        Effect.forEach(segments, ({ runs }) => Effect.isSuccess(readRun(reader, runs[0])), { concurrency: 3 })
      )
      store.delayMs = 5_000
      assert.deepEqual(yield* readAll, { exit: Exit.succeed([false, false, false]), tookMs: 5_000 })
      store.runningMax = 0
      assert.deepEqual(yield* readAll, { exit: Exit.succeed([false, false, false]), tookMs: 0 })
      assert.strictEqual(store.runningMax, 1)

      store.delayMs = 10
      for (const segment of segments) store.hold(segment)
      yield* Effect.ignore(readRun(reader, segments[0].runs[0]))
      yield* TestClock.adjust(10)
      assert.deepEqual((yield* readAll).exit, Exit.succeed([true, true, true]))
    })
  )
})
