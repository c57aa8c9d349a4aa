// Goal: without a flush interval, the requests of a pipelining producer share one segment, and no request waits long.
// Method: a segment buffer on the test clock, with a store and a log whose responses the test provides.
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { TestClock } from "effect/testing"
import { produceLimits } from "#core/produce/limits.ts"
import { BATCH, pending, setUp } from "./buffer-world.ts"

/** Returns a buffer that has just answered this number of concurrent requests with one segment. */
const afterRequests = Effect.fnUntraced(function* (count: number) {
  const world = yield* setUp({ flushIntervalMs: 0, segmentBytes: 10 * BATCH.length })
  const commit = Effect.fnUntraced(function* (index: number) {
    yield* world.written(index)
    yield* world.settleNow
    yield* Deferred.succeed(world.commits[index]!.done, undefined)
    yield* world.settleNow
  })
  /** Sends a request, and returns the number of segments that have been started since the first one. */
  const send = Effect.fnUntraced(function* (batches = 1) {
    world.append(...Array.from({ length: batches }, () => pending(0)))
    yield* world.settleNow
    return world.writes.length - 1
  })
  yield* world.settleNow
  for (let index = 0; index < count; index++) world.append(pending(0))
  yield* world.settleNow
  yield* commit(0)
  return { ...world, commit, send }
})

describe("a segment buffer without a flush interval", () => {
  it.effect("closes the segment as soon as all expected requests have arrived", () =>
    Effect.gen(function* () {
      const { send } = yield* afterRequests(3)
      assert.deepEqual([yield* send(), yield* send(), yield* send()], [0, 0, 1])
    })
  )

  it.effect("stops waiting at the limit, and then expects fewer requests", () =>
    Effect.gen(function* () {
      const { send, commit, writes } = yield* afterRequests(3)
      yield* send()
      yield* TestClock.adjust(produceLimits.groupFlushMs - 1)
      assert.strictEqual(yield* send(), 0)
      yield* TestClock.adjust(1)
      assert.lengthOf(writes, 2)
      yield* commit(1)
      assert.deepEqual([yield* send(), yield* send()], [1, 2])
    })
  )

  it.effect("never delays a producer that sends one request at a time", () =>
    Effect.gen(function* () {
      const { send } = yield* afterRequests(1)
      assert.strictEqual(yield* send(), 1)
    })
  )

  it.effect("does not delay the first request after a pause", () =>
    Effect.gen(function* () {
      const { send } = yield* afterRequests(3)
      yield* TestClock.adjust(produceLimits.groupFlushMs)
      assert.strictEqual(yield* send(), 1)
    })
  )

  it.effect("does not delay the rest of a request that has filled a segment", () =>
    Effect.gen(function* () {
      const { send } = yield* afterRequests(3)
      assert.strictEqual(yield* send(12), 2)
    })
  )

  it.effect("does not delay a full segment", () =>
    Effect.gen(function* () {
      assert.strictEqual(yield* (yield* afterRequests(3)).send(10), 1)
      const { send } = yield* afterRequests(3)
      assert.deepEqual([yield* send(), yield* send(9)], [0, 1])
    })
  )
})
