/**
 * Checks that the worker writes the bytes that released agents write, survives the loss of a thread at every job, and
 * releases its buffers on every path. The jobs run inline, behind a fake `Workers` that can lose a thread.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Latch } from "effect"
import { TestClock } from "effect/testing"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { inlineWorkers, WorkerLost, Workers } from "#core/ports/workers.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { inspectSegment } from "#core/segment/segment-inspect.ts"
import { rewriteLimits } from "#replication/rewrite/limits.ts"
import { withLimits } from "../../../support/limits.ts"
import { watchBuffers } from "../../../support/watch-buffers.ts"
import { PlannedRewrite, RELEASED_DIGESTS } from "./planned-rewrite.ts"

/** Runs jobs inline, and replaces the call with the number `faultAt` by `fault`. */
const fakeWorkers = (faultAt = -1, fault: Effect.Effect<never, WorkerLost> = Effect.never) => {
  const counts = { calls: 0, statefulJobs: 0 }
  const attempt = <A>(call: Effect.Effect<A, WorkerLost>) =>
    Effect.suspend(() => (counts.calls++ === faultAt ? fault : call))
  const workers: Workers = {
    run: (job, input) =>
      Effect.suspend(() => {
        // A lost thread may have written anything to the targets.
        if (counts.calls === faultAt) for (const target of job.targetsOf?.(input) ?? []) target.fill(0x55)
        return attempt(inlineWorkers.run(job, input))
      }),
    start: Effect.fnUntraced(function* (job, setup) {
      const count = (change: number) => Effect.sync(() => (counts.statefulJobs += change))
      yield* Effect.acquireRelease(count(1), () => count(-1))
      const step = yield* attempt(inlineWorkers.start(job, setup))
      let isLost = false
      return (input) =>
        Effect.suspend(() => {
          isLost ||= counts.calls === faultAt
          return attempt(isLost ? fault : step(input))
        })
    })
  }
  return { counts, provide: Effect.provideService(Workers, workers) }
}

/** Fails the test unless all buffers that it has allocated are released at its end. */
const expectNoLeak = Effect.suspend(() => {
  const allocatedBytes = watchBuffers()
  return Effect.addFinalizer(() => Effect.sync(() => assert.equal(allocatedBytes(), 0)))
})

const countCalls = Effect.fnUntraced(function* (kind: "merge" | "compact") {
  const { counts, provide } = fakeWorkers()
  yield* provide((yield* PlannedRewrite.start(kind)).work)
  assert.isAbove(counts.calls, 1)
  return counts.calls
})

const changingGets =
  (change: (bytes: Buffer) => Buffer) =>
  (get: ObjectStore["get"]): ObjectStore["get"] =>
  (...request) =>
    Effect.map(get(...request), (object) => ({ ...object, bytes: change(object.bytes) }))

describe.each(["merge", "compact"] as const)("the worker of a %s plan", (kind) => {
  it.effect.each([1, 2 ** 30])("writes the bytes of released agents, with their CRC, in steps of %i bytes", (bytes) =>
    Effect.gen(function* () {
      yield* expectNoLeak
      yield* withLimits({ rewriteJobBytes: bytes, sliceBytes: bytes })
      const rewrite = yield* PlannedRewrite.start(kind, { memoryBytes: bytes })
      yield* rewrite.work
      assert.equal(rewrite.digest, RELEASED_DIGESTS[kind])
      for (const put of rewrite.puts) {
        assert.equal(put.crc32c, crc32c(put.bytes))
        assert.deepEqual(inspectSegment(put.bytes, { records: false }).problems, [])
      }
    })
  )

  it.effect("writes the same bytes if the buffer pool is full", () =>
    Effect.gen(function* () {
      const { bytesMax } = bufferPool
      yield* Effect.addFinalizer(() => Effect.sync(() => (bufferPool.bytesMax = bytesMax)))
      bufferPool.bytesMax = 0
      const rewrite = yield* PlannedRewrite.start(kind)
      yield* rewrite.work
      assert.equal(rewrite.digest, RELEASED_DIGESTS[kind])
    })
  )

  it.effect.each([
    ["damaged", (bytes: Buffer) => bytes.fill(1, bytes.length - 1)],
    ["truncated", (bytes: Buffer) => bytes.subarray(0, -1)]
  ] as const)("reads from another bucket if its own copies are %s", ([, change]) =>
    Effect.gen(function* () {
      yield* expectNoLeak
      const rewrite = yield* PlannedRewrite.start(kind, { wrapGet: changingGets(change) })
      yield* rewrite.work
      assert.equal(rewrite.digest, RELEASED_DIGESTS[kind])
      assert.equal(rewrite.counters.readBytes.own, 0)
    })
  )

  it.effect("retries the plan and writes the same bytes, whichever job loses its thread", () =>
    Effect.gen(function* () {
      yield* expectNoLeak
      for (let call = (yield* countCalls(kind)) - 1; call >= 0; call--) {
        const { counts, provide } = fakeWorkers(call, Effect.fail(new WorkerLost({ message: "it crashed" })))
        const rewrite = yield* PlannedRewrite.start(kind)
        const { reason, message } = yield* Effect.flip(provide(rewrite.work))
        assert.deepEqual([reason, message, rewrite.steps], ["unavailable", "it crashed", []])
        yield* TestClock.adjust(rewriteLimits.rewriteCheckMs)
        yield* provide(rewrite.work)
        assert.deepEqual([rewrite.digest, counts.statefulJobs], [RELEASED_DIGESTS[kind], 0], `call ${call}`)
      }
    })
  )

  it.effect("releases its buffers and jobs if the agent stops during any job", () =>
    Effect.gen(function* () {
      yield* expectNoLeak
      for (let call = (yield* countCalls(kind)) - 1; call >= 0; call--) {
        const reached = Latch.makeUnsafe()
        const { counts, provide } = fakeWorkers(call, Effect.andThen(reached.open, Effect.never))
        const rewrite = yield* PlannedRewrite.start(kind)
        const fiber = yield* Effect.forkChild(provide(rewrite.work))
        yield* reached.await
        yield* Fiber.interrupt(fiber)
        yield* rewrite.compaction.dropKeyMaps
        assert.deepEqual([rewrite.steps, counts.statefulJobs], [[], 0])
      }
    })
  )
})

it.effect("keeps the ranges that a merge is reading within their share of the memory", () =>
  Effect.gen(function* () {
    const memoryBytes = 800_000
    const reading = { bytes: 0, peakBytes: 0 }
    const wrapGet =
      (get: ObjectStore["get"]): ObjectStore["get"] =>
      (key, range, into) =>
        Effect.gen(function* () {
          reading.peakBytes = Math.max(reading.peakBytes, (reading.bytes += into!.length))
          yield* Effect.yieldNow
          reading.bytes -= into!.length
          return yield* get(key, range, into)
        })
    yield* (yield* PlannedRewrite.start("merge", { memoryBytes, wrapGet })).work
    assert.isAtMost(reading.peakBytes, memoryBytes * rewriteLimits.rewriteReadingShare)
    assert.isAbove(reading.peakBytes, 100_000, "two ranges fit")
  })
)

it.effect("finishes a compaction plan whose key map leaves the cache meanwhile", () =>
  Effect.gen(function* () {
    const { counts, provide } = fakeWorkers()
    const jobsAfterDrop: Array<number> = []
    const wrapGet =
      (get: ObjectStore["get"]): ObjectStore["get"] =>
      (...request) =>
        Effect.gen(function* () {
          yield* rewrite.compaction.dropKeyMaps
          jobsAfterDrop.push(counts.statefulJobs)
          return yield* get(...request)
        })
    const rewrite: PlannedRewrite = yield* PlannedRewrite.start("compact", { wrapGet })
    yield* provide(rewrite.work)
    assert.deepEqual([rewrite.digest, jobsAfterDrop.at(-1), counts.statefulJobs], [RELEASED_DIGESTS.compact, 1, 0])
  })
)

it.effect("writes and reports nothing once a topic of the plan is pinned to another region", () =>
  Effect.gen(function* () {
    const wrapGet =
      (get: ObjectStore["get"]): ObjectStore["get"] =>
      (...request) =>
        Effect.suspend(() => {
          rewrite.topicConfigs.set("meridian.placement", "local:west")
          return get(...request)
        })
    const rewrite: PlannedRewrite = yield* PlannedRewrite.start("merge", { wrapGet })
    yield* rewrite.work
    assert.deepEqual([rewrite.puts.length, rewrite.steps.length], [0, 0])
  })
)

it.effect.each([
  { role: "is not needed", isWritable: true, puts: 0 },
  { role: "is needed for the quorum", isWritable: false, puts: 2 },
  {
    role: "is a target of tiering",
    isWritable: true,
    set: { buckets: [], moves: { to: ["east"], holdMs: 0 } },
    puts: 2
  }
])("a suspended bucket that $role gets $puts PUTs", ({ isWritable, set, puts }) =>
  Effect.gen(function* () {
    const rewrite = yield* PlannedRewrite.start("merge")
    Object.assign(rewrite.bucketSet, set)
    Object.assign(rewrite.quorum, {
      buckets: () => [{ name: "east", writes: "suspended" }],
      isWritable: () => isWritable
    })
    yield* rewrite.work
    assert.lengthOf(rewrite.puts, puts)
  })
)
