/** Checks how concurrent reads of index pages share calls, with a store whose calls the test completes. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { logLimits } from "#core/log/limits.ts"
import { SharedPageReads } from "#core/log/tail/shared-page-reads.ts"
import { type IndexPage, type IndexPageRange, MetadataError } from "#core/ports/metadata-store.ts"
import { TOPIC } from "../log-builders.ts"

const settle = Effect.repeat(TestClock.adjust(0), { times: 5 })

const setUp = Effect.gen(function* () {
  const calls: Array<{ partitions: Array<number>; covered: Deferred.Deferred<number, MetadataError> }> = []
  const readIndexPages = (ranges: ReadonlyArray<IndexPageRange>) => {
    const call = {
      partitions: ranges.map(({ partition }) => partition),
      covered: Deferred.makeUnsafe<number, MetadataError>()
    }
    calls.push(call)
    return Effect.map(Deferred.await(call.covered), (count) =>
      call.partitions.slice(0, count).map((partition) => [{ partition, page: new Uint8Array(1) } as IndexPage])
    )
  }
  const scope = yield* Effect.scope
  const reads = new SharedPageReads({ store: { readIndexPages }, purpose: "request", callsMax: 1, scope })
  const resumed: Array<number> = []
  const start = (...partitions: ReadonlyArray<number>) =>
    Effect.forEach(partitions, (partition) =>
      reads.pageAt({ topicId: TOPIC, partition }, 0).pipe(
        Effect.map((page) => (resumed.push(partition), page!.partition)),
        Effect.forkChild({ startImmediately: true })
      )
    ).pipe(Effect.tap(settle))
  const respond = (call: number, covered: number) =>
    Effect.andThen(Deferred.succeed(calls[call]!.covered, covered), settle)
  return { calls, resumed, start, respond }
})

describe("shared reads of index pages", () => {
  it.effect("resend the reads that a result did not cover, ahead of the reads that have arrived since", () =>
    Effect.gen(function* () {
      const { calls, start, respond } = yield* setUp
      const readers = [...(yield* start(0, 1, 2)), ...(yield* start(3))]
      assert.lengthOf(calls, 1)
      yield* respond(0, 2)
      assert.deepEqual(
        calls.map(({ partitions }) => partitions),
        [
          [0, 1, 2],
          [2, 3]
        ]
      )
      yield* respond(1, 2)
      assert.deepEqual(yield* Fiber.joinAll(readers), [0, 1, 2, 3])
    })
  )

  it.effect("continue if the caller that started the call is interrupted", () =>
    Effect.gen(function* () {
      const { start, respond } = yield* setUp
      const [first, second] = yield* start(0, 1)
      yield* Fiber.interrupt(first!)
      yield* respond(0, 2)
      assert.equal(yield* Fiber.join(second!), 1)
    })
  )

  it.effect("fail the waiting reads if a call fails, and make a new call for later reads", () =>
    Effect.gen(function* () {
      const { calls, start, respond } = yield* setUp
      const readers = [...(yield* start(0)), ...(yield* start(1))]
      const error = new MetadataError({ reason: "TimedOut", outcome: "definite", operation: "read", cause: "slow" })
      yield* Deferred.fail(calls[0]!.covered, error)
      for (const reader of readers) assert.strictEqual(yield* Effect.flip(Fiber.join(reader)), error)
      const later = yield* start(2)
      yield* respond(1, 1)
      assert.deepEqual(yield* Fiber.joinAll(later), [2])
    })
  )

  it.effect("resume the callers of a large result in slices", () =>
    Effect.gen(function* () {
      const { calls, resumed, start } = yield* setUp
      const count = 2 * logLimits.pageReadersPerSlice
      const readers = yield* start(...Array.from({ length: count }, (_, partition) => partition))
      yield* Deferred.succeed(calls[0]!.covered, count)
      assert.lengthOf(resumed, logLimits.pageReadersPerSlice)
      assert.lengthOf(yield* Fiber.joinAll(readers), count)
    })
  )
})
