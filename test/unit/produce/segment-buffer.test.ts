// Goal: when segments close, in which order they are committed, and which answer each batch gets.
// Method: a store and a log whose answers the test gives, on the test clock.
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Logger } from "effect"
import { TestClock } from "effect/testing"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { CommitLogError } from "#core/log/commit-log.ts"
import { limits } from "#core/model/limits.ts"
import { QuorumNotReached } from "#core/ports/segment-store.ts"
import { BATCH, pending, quorumNotReached, setUp } from "./buffer-world.ts"
import { collectGarbage } from "../../support/collect-garbage.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { idempotent } from "../log/log-builders.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"

describe("SegmentBuffer", () => {
  it.effect("writes at once when idle, and gathers for the flush interval when busy", () =>
    Effect.gen(function* () {
      const { append, writes, settle } = yield* setUp({ flushIntervalMs: 250 })
      yield* TestClock.adjust(10_000)
      append(pending(0))
      yield* settle
      assert.strictEqual(writes.length, 1)
      append(pending(0))
      append(pending(1))
      yield* TestClock.adjust(249)
      assert.strictEqual(writes.length, 1)
      yield* TestClock.adjust(1)
      assert.strictEqual(writes.length, 2)
      assert.isAbove(writes[1]!.bytes, 2 * BATCH.length)
    })
  )

  it.effect("waits no longer than the interval when the clock is set back", () =>
    Effect.gen(function* () {
      const { append, writes, settle } = yield* setUp({ flushIntervalMs: 250 })
      yield* TestClock.setTime(10_000_000)
      append(pending(0))
      yield* settle
      assert.strictEqual(writes.length, 1)
      yield* TestClock.setTime(1_000_000)
      append(pending(0))
      yield* settle
      yield* TestClock.adjust(250)
      yield* settle
      assert.strictEqual(writes.length, 2)
    })
  )

  it.effect("does not wait for the interval when the segment is full", () =>
    Effect.gen(function* () {
      const { append, writes, settle } = yield* setUp({ segmentBytes: 3 * BATCH.length, flushIntervalMs: 250 })
      yield* TestClock.adjust(10_000)
      append(pending(0))
      yield* settle
      append(pending(0), pending(1))
      yield* settle
      assert.strictEqual(writes.length, 1)
      append(pending(2))
      yield* settle
      assert.strictEqual(writes.length, 2)
    })
  )

  it.effect("gives the batches behind a stale transactional batch a retriable error, until that batch is retried", () =>
    Effect.gen(function* () {
      const results = ["staleTransaction", "outOfOrderSequence"] as const
      const { append, commits, settle, written } = yield* setUp({ flushIntervalMs: 0, results })
      const transaction = { kind: "records", seenSeq: 1, addsPartition: false } as const
      const batchAt = (sequence: number) => ({ ...pending(0), summary: { ...idempotent(7, 0, sequence), transaction } })
      const inFlight = []
      for (const sequence of [0, 1]) {
        inFlight.push(append(batchAt(sequence)))
        yield* settle
        yield* written(sequence)
        yield* settle
      }
      for (const { done } of commits) yield* Deferred.succeed(done, undefined)
      yield* settle
      assert.include(inFlight[0]!.value![0], { result: "staleTransaction" })
      for (const { value } of [inFlight[1]!, append(batchAt(2))]) assert.instanceOf(value![0], CommitLogError)
      assert.isUndefined(append(batchAt(0), batchAt(1)).value, "the retries join a segment")
    })
  )

  it.effect("keeps at most so many segments in flight", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0, segmentsInFlight: 2 })
      for (let index = 0; index < 5; index++) {
        append(pending(index))
        yield* settle
      }
      assert.strictEqual(writes.length, 2)
      yield* written(0)
      yield* settle
      assert.strictEqual(writes.length, 2, "it is in flight until its commit is settled")
      yield* Deferred.succeed(commits[0]!.done, undefined)
      yield* settle
      assert.strictEqual(writes.length, 3)
      assert.isAbove(writes[2]!.bytes, 3 * BATCH.length, "what came meanwhile shares the next segment")
    })
  )

  it.effect("commits in the order of sealing, whichever is written first", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      append(pending(0))
      yield* settle
      append(pending(0))
      yield* settle
      yield* written(1)
      yield* settle
      assert.strictEqual(commits.length, 0)
      yield* written(0)
      yield* settle
      assert.deepStrictEqual(
        commits.map(({ command }) => command.segmentId),
        writes.map(({ segmentId }) => segmentId)
      )
    })
  )

  it.effect("gives each append the answers of its own batches, in its own order", () =>
    Effect.gen(function* () {
      const { append, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      const first = append(pending(7), pending(3))
      const second = append(pending(3))
      yield* settle
      yield* written(0)
      yield* settle
      assert.isUndefined(first.value)
      yield* Deferred.succeed(commits[0]!.done, undefined)
      yield* settle
      // Sorted by partition: 3 (first), 3 (second), 7 (first).
      const offsets = (outcome: typeof first) =>
        outcome.value!.map((each) => ("baseOffset" in each ? each.baseOffset : each))
      assert.deepStrictEqual(offsets(first), [2, 0])
      assert.deepStrictEqual(offsets(second), [1])
    })
  )

  it.effect("never commits a segment without quorum, fails its batches, and goes on with the next", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      const lost = append(pending(0))
      yield* settle
      const kept = append(pending(0))
      yield* settle
      yield* written(1)
      const error = new QuorumNotReached({ segmentId: writes[0]!.segmentId, needed: 2, acked: [], failures: [] })
      yield* Deferred.fail(writes[0]!.done, error)
      yield* settle
      assert.deepStrictEqual(lost.value, [error])
      assert.strictEqual(commits.length, 1)
      assert.strictEqual(commits[0]!.command.segmentId, writes[1]!.segmentId)
      yield* Deferred.succeed(commits[0]!.done, undefined)
      yield* settle
      assert.strictEqual(kept.value!.length, 1)
    })
  )

  it.effect("does not remember segments that failed, however long an outage lasts", () =>
    Effect.gen(function* () {
      const { append, writes, settle } = yield* setUp({ flushIntervalMs: 0 })
      const fail = Effect.fnUntraced(function* (count: number) {
        for (let index = 0; index < count; index++) {
          append(pending(0))
          while (writes.length === 0) yield* Effect.yieldNow
          const write = writes.pop()!
          yield* Deferred.fail(write.done, quorumNotReached(write))
        }
        yield* settle
        collectGarbage()
        return process.memoryUsage().heapUsed
      })
      const before = yield* fail(500)
      const after = yield* fail(4_000)
      assert.isAtMost(after - before, 4_000 * 100)
    }).pipe(Effect.provide(Logger.layer([])))
  )

  it.effect("logs failed segments once a while, and how many it skipped", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const { append, writes, settle } = yield* setUp({ flushIntervalMs: 0 })
      const lose = Effect.fnUntraced(function* () {
        append(pending(0))
        yield* settle
        const { segmentId, done } = writes.at(-1)!
        yield* Deferred.fail(done, new QuorumNotReached({ segmentId, needed: 2, acked: [], failures: [] }))
        yield* settle
      })
      for (let index = 0; index < 4; index++) yield* lose()
      assert.strictEqual(logs.entries.length, 1)
      yield* TestClock.adjust(limits.segmentFailureLogMs)
      yield* lose()
      assert.strictEqual(logs.entries.length, 2)
      assert.deepInclude(logs.entries[1]!.fields, { othersSinceLast: 3 })
    }).pipe(Effect.provide(logs.layer))
  })

  for (const [result, message] of [
    ["tooLate", "produce.segment_too_old"],
    ["clockAhead", "produce.segment_from_future"]
  ] as const) {
    it.effect(`logs what may be wrong when a segment is refused: ${result}`, () => {
      const logs = new LogCollector()
      return Effect.gen(function* () {
        const { append, commits, settle, written } = yield* setUp({ flushIntervalMs: 0, result })
        const refused = append(pending(0))
        yield* settle
        yield* written(0)
        yield* settle
        yield* Deferred.succeed(commits[0]!.done, undefined)
        yield* settle
        assert.deepInclude(refused.value![0], { result })
        assert.strictEqual(logs.entries.length, 1)
        assert.strictEqual(logs.entries[0]!.event, message)
      }).pipe(Effect.provide(logs.layer))
    })
  }

  it.effect("loses what a producer handed in behind a refused segment as well, where it is not committed yet", () =>
    Effect.gen(function* () {
      const { append, commits, settle, written } = yield* setUp({ flushIntervalMs: 0, result: "tooLate" })
      append(pending(0, "create", 7))
      yield* settle
      const behind = append(pending(0, "create", 7))
      yield* settle
      yield* written(0)
      yield* settle
      yield* Deferred.succeed(commits[0]!.done, undefined)
      yield* settle
      yield* written(1)
      yield* settle
      assert.strictEqual(commits.length, 1)
      assert.instanceOf(behind.value![0], CommitLogError)
    })
  )

  it.effect("takes nothing behind a batch that was refused for now, until that one is sent again", () =>
    Effect.gen(function* () {
      const { append, refuse } = yield* setUp({})
      refuse({ ...pending(0, "create", 7), summary: idempotent(7, 0, 0) })
      const behind = { ...pending(0, "create", 7), summary: idempotent(7, 0, 1) }
      assert.instanceOf(append(behind).value![0], CommitLogError)
      assert.isUndefined(append({ ...pending(0, "create", 7), summary: idempotent(7, 0, 0) }).value)
      assert.isUndefined(append(behind).value, "it is taken now")
    })
  )

  it.effect("loses what a producer handed in behind a lost batch as well, and nobody else's", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0, segmentsInFlight: 3 })
      const lost = append(pending(0, "create", 7))
      yield* settle
      const sameProducer = append(pending(0, "create", 7))
      yield* settle
      const otherProducer = append(pending(0, "create", 8))
      yield* settle
      const stillOpen = append(pending(0, "create", 7))
      yield* written(1)
      yield* written(2)
      yield* Deferred.fail(
        writes[0]!.done,
        new QuorumNotReached({ segmentId: writes[0]!.segmentId, needed: 2, acked: [], failures: [] })
      )
      yield* settle
      assert.strictEqual(lost.value!.length, 1)
      for (const outcome of [sameProducer, stillOpen]) {
        const error = outcome.value![0]!
        assert.instanceOf(error, CommitLogError)
        assert.strictEqual(error.outcome, "definite")
      }
      assert.deepStrictEqual(
        commits.map(({ command }) => command.segmentId),
        [writes[2]!.segmentId]
      )
      yield* Deferred.succeed(commits[0]!.done, undefined)
      const again = append(pending(0, "create", 7))
      yield* settle
      assert.isDefined(otherProducer.value)
      yield* written(3)
      yield* settle
      yield* Deferred.succeed(commits[1]!.done, undefined)
      yield* settle
      assert.notInstanceOf(again.value![0], CommitLogError, "what comes again is committed")
    })
  )

  it.effect("loses what a producer sent before it could hear that an earlier batch was lost", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      append(pending(0, "create", 7, 0))
      yield* settle
      yield* Deferred.fail(
        writes[0]!.done,
        new QuorumNotReached({ segmentId: writes[0]!.segmentId, needed: 2, acked: [], failures: [] })
      )
      yield* settle
      const mixed = append(pending(0, "create", 7, 1), pending(0, "create", 8, 0))
      const late = append(pending(0, "create", 7, 2))
      assert.instanceOf(late.value![0], CommitLogError)
      yield* settle
      yield* written(1)
      yield* settle
      yield* Deferred.succeed(commits[0]!.done, undefined)
      yield* settle
      assert.instanceOf(mixed.value![0], CommitLogError)
      assert.notInstanceOf(mixed.value![1], CommitLogError)
      const again = append(pending(0, "create", 7, 0), pending(0, "create", 7, 1))
      yield* settle
      yield* written(2)
      yield* settle
      yield* Deferred.succeed(commits[1]!.done, undefined)
      yield* settle
      for (const outcome of again.value!) assert.notInstanceOf(outcome, CommitLogError)
    })
  )

  it.effect(
    "loses what is behind once for all: what comes again is not lost with a doomed segment that ends late",
    () =>
      Effect.gen(function* () {
        const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
        append(pending(0, "create", 7, 0))
        yield* settle
        const isFailed = append(pending(0, "create", 7, 1))
        yield* settle
        yield* Deferred.fail(writes[0]!.done, quorumNotReached(writes[0]!))
        yield* settle
        assert.isUndefined(isFailed.value, "its write goes on")
        const again = append(pending(0, "create", 7, 0), pending(0, "create", 7, 1))
        yield* settle
        yield* written(1)
        yield* settle
        assert.instanceOf(isFailed.value![0], CommitLogError)
        yield* written(2)
        yield* settle
        assert.strictEqual(commits.length, 1)
        yield* Deferred.succeed(commits[0]!.done, undefined)
        yield* settle
        for (const outcome of again.value!) assert.notInstanceOf(outcome, CommitLogError)
      })
  )

  it.effect("loses what is behind a doomed segment at once, though that has not ended", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      append(pending(0, "create", 7, 0))
      yield* settle
      const isFailed = append(pending(0, "create", 7, 1), pending(0, "create", 8, 0))
      yield* settle
      const behindFailed = append(pending(0, "create", 8, 1))
      yield* settle
      yield* Deferred.fail(writes[0]!.done, quorumNotReached(writes[0]!))
      yield* settle
      assert.isUndefined(isFailed.value, "its write goes on")
      const late = append(pending(0, "create", 8, 2))
      assert.instanceOf(late.value![0], CommitLogError, "an earlier one of its producer will be lost")
      yield* written(2)
      yield* written(1)
      yield* settle
      for (const outcome of [...isFailed.value!, ...behindFailed.value!]) assert.instanceOf(outcome, CommitLogError)
      assert.strictEqual(commits.length, 0)
    })
  )

  it.effect("keeps a bounded number of segments behind one that hangs, also where they have failed", () =>
    Effect.gen(function* () {
      const { append, writes, settle, written } = yield* setUp({ flushIntervalMs: 0, segmentsInFlight: 2 })
      append(pending(0))
      yield* settle
      const failed = append(pending(0))
      yield* settle
      yield* Deferred.fail(writes[1]!.done, quorumNotReached(writes[1]!))
      yield* settle
      assert.isDefined(failed.value, "it is answered at once")
      append(pending(0))
      yield* settle
      assert.strictEqual(writes.length, 2)
      yield* written(0)
      yield* settle
      assert.strictEqual(writes.length, 3, "the one in front had its turn")
    })
  )

  it.effect("closes a segment at its size, also while none can be written", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({
        segmentBytes: 2 * BATCH.length,
        flushIntervalMs: 0,
        segmentsInFlight: 1
      })
      append(pending(0))
      yield* settle
      for (let index = 0; index < 7; index++) append(pending(0))
      for (let index = 0; index < 4; index++) {
        yield* written(index)
        yield* settle
        yield* Deferred.succeed(commits[index]!.done, undefined)
        yield* settle
      }
      assert.deepStrictEqual(
        commits.map(({ command }) => command.runs[0]!.batches.length),
        [1, 2, 2, 2]
      )
      assert.strictEqual(writes.length, 5)
    })
  )

  it.effect("hands on the error of a commit that was not settled", () =>
    Effect.gen(function* () {
      const { append, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      const outcome = append(pending(0))
      yield* settle
      yield* written(0)
      yield* settle
      const error = new CommitLogError({ reason: "Unavailable", outcome: "indefinite", cause: "test" })
      yield* Deferred.fail(commits[0]!.done, error)
      yield* settle
      assert.deepStrictEqual(outcome.value, [error])
    })
  )

  it.effect("splits an append whose topic changed its timestamp type, and keeps the order", () =>
    Effect.gen(function* () {
      const { append, writes, commits, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      const outcome = append(pending(0, "create"), pending(0, "append"), pending(1))
      yield* settle
      assert.strictEqual(writes.length, 2)
      yield* written(0)
      yield* written(1)
      yield* settle
      for (const { done } of commits) yield* Deferred.succeed(done, undefined)
      yield* settle
      assert.deepStrictEqual(
        commits.map(({ command }) => command.runs.map((run) => run.timestampType)),
        [["create"], ["append", "create"]]
      )
      assert.strictEqual(outcome.value!.length, 3)
    })
  )
})

describe("pooled batches", () => {
  const PAGE_BYTES = 4_096
  /** Returns a batch in a frame of three pages, and a function that reports the pages that were allocated since. */
  const allocateBatch = () => {
    const allocatedBytes = watchBuffers()
    const frame = bufferPool.allocate(3 * PAGE_BYTES)
    const batch = { ...pending(0), batch: frame.subarray(0, BATCH.copy(frame)) }
    return { frame, batch, allocatedPages: () => allocatedBytes() / PAGE_BYTES }
  }

  it.effect.each(["written", "failed"])("are released by sealing, and their segment when it is %s", (outcome) =>
    Effect.gen(function* () {
      const { append, writes, kept, settle, written } = yield* setUp({ flushIntervalMs: 0 })
      const { frame, batch, allocatedPages } = allocateBatch()
      append(batch)
      bufferPool.release(frame)
      assert.strictEqual(allocatedPages(), 3)
      yield* settle
      assert.strictEqual(allocatedPages(), 1)
      yield* outcome === "written" ? written(0) : Deferred.fail(writes[0]!.done, quorumNotReached(writes[0]!))
      yield* settle
      assert.deepStrictEqual([allocatedPages(), kept.length], [0, outcome === "written" ? 1 : 0])
    })
  )

  it.effect("are released when the agent stops, whether their segment is open or being written", () =>
    Effect.gen(function* () {
      const { frame, batch, allocatedPages } = allocateBatch()
      const appendTwice = Effect.gen(function* () {
        const { append, settle } = yield* setUp({})
        append(batch)
        yield* settle
        append(batch)
        bufferPool.release(frame)
        assert.strictEqual(allocatedPages(), 4)
      })
      yield* Effect.scoped(appendTwice)
      assert.strictEqual(allocatedPages(), 0)
    })
  )
})
