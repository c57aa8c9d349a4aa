// Goal: segments close at the right time and are committed in order, and each batch gets its own outcome.
// Method: a segment buffer runs on the test clock, with a store and a log whose responses the test provides.
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Logger } from "effect"
import { TestClock } from "effect/testing"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { limits } from "#core/model/limits.ts"
import { BATCH, offsetsOf, pending, quorumNotReached, setUp } from "./buffer-world.ts"
import { collectGarbage } from "../../support/collect-garbage.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { idempotent } from "../log/log-builders.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"

const ofProducer = (producerId: number, baseSequence?: number) => pending(0, "create", producerId, baseSequence)
const resultsOf = ({ value }) => value?.map((outcome) => outcome.result ?? outcome.outcome ?? outcome._tag)

describe("a segment", () => {
  it.effect("is written at once by an idle agent, and after the flush interval by a busy one", () =>
    Effect.gen(function* () {
      const { send, append, writes } = yield* setUp({ flushIntervalMs: 250 })
      yield* TestClock.adjust(10_000)
      yield* send(pending(0))
      assert.lengthOf(writes, 1)
      append(pending(0))
      append(pending(1))
      yield* TestClock.adjust(249)
      assert.lengthOf(writes, 1)
      yield* TestClock.adjust(1)
      assert.lengthOf(writes, 2)
      assert.isAbove(writes[1]!.bytes, 2 * BATCH.length)
    })
  )

  it.effect("waits no longer than the interval when the clock is set back", () =>
    Effect.gen(function* () {
      const { send, writes, settle } = yield* setUp({ flushIntervalMs: 250 })
      yield* TestClock.setTime(10_000_000)
      yield* send(pending(0))
      assert.lengthOf(writes, 1)
      yield* TestClock.setTime(1_000_000)
      yield* Effect.all([send(pending(0)), TestClock.adjust(250), settle])
      assert.lengthOf(writes, 2)
    })
  )

  it.effect("does not wait for the interval when it is full", () =>
    Effect.gen(function* () {
      const { send, writes } = yield* setUp({ segmentBytes: 3 * BATCH.length, flushIntervalMs: 250 })
      yield* Effect.all([TestClock.adjust(10_000), send(pending(0)), send(pending(0), pending(1))])
      assert.lengthOf(writes, 1)
      yield* send(pending(2))
      assert.lengthOf(writes, 2)
    })
  )

  it.effect("waits while the maximum number of segments is in flight", () =>
    Effect.gen(function* () {
      const { send, writes, write, commit } = yield* setUp({ flushIntervalMs: 0, segmentsInFlight: 2 })
      for (let index = 0; index < 5; index++) yield* send(pending(index))
      assert.lengthOf(writes, 2)
      yield* write(0)
      assert.lengthOf(writes, 2, "a segment is in flight until its commit has a result")
      yield* commit(0)
      assert.lengthOf(writes, 3)
      assert.isAbove(writes[2]!.bytes, 3 * BATCH.length, "the waiting batches share the next segment")
    })
  )

  it.effect("closes at its size limit, even while no segment can be written", () =>
    Effect.gen(function* () {
      const options = { segmentBytes: 2 * BATCH.length, flushIntervalMs: 0, segmentsInFlight: 1 }
      const { send, append, writes, commits, write, commit } = yield* setUp(options)
      yield* send(pending(0))
      for (let index = 0; index < 7; index++) append(pending(0))
      for (let index = 0; index < 4; index++) yield* Effect.all([write(index), commit(index)])
      const batchCounts = commits.map(({ command }) => command.runs[0]!.batches.length)
      assert.deepStrictEqual([batchCounts, writes.length], [[1, 2, 2, 2], 5])
    })
  )

  it.effect("closes when a topic changes its timestamp type, and the batches keep their order", () =>
    Effect.gen(function* () {
      const { send, writes, commits, write, commit } = yield* setUp({ flushIntervalMs: 0 })
      const outcome = yield* send(pending(0, "create"), pending(0, "append"), pending(1))
      assert.lengthOf(writes, 2)
      yield* Effect.all([write(0), write(1), commit(0), commit(1)])
      const types = commits.map(({ command }) => command.runs.map((run) => run.timestampType))
      assert.deepStrictEqual(types, [["create"], ["append", "create"]])
      assert.lengthOf(outcome.value!, 3)
    })
  )

  it.effect("is committed in the order of sealing, even if a later one is written first", () =>
    Effect.gen(function* () {
      const { send, writes, committedIds, write } = yield* setUp({ flushIntervalMs: 0 })
      yield* Effect.all([send(pending(0)), send(pending(0)), write(1)])
      assert.isEmpty(committedIds())
      yield* write(0)
      assert.deepStrictEqual(committedIds(), [writes[0]!.segmentId, writes[1]!.segmentId])
    })
  )

  it.effect("gives each append the results of its own batches, in the append's order", () =>
    Effect.gen(function* () {
      const { append, settle, write, commit } = yield* setUp({ flushIntervalMs: 0 })
      const [first, second] = [append(pending(7), pending(3)), append(pending(3))]
      yield* Effect.all([settle, write(0)])
      assert.isUndefined(first.value)
      yield* commit(0)
      // The segment is sorted by partition: 3 (first), 3 (second), 7 (first).
      assert.deepStrictEqual([first, second].map(offsetsOf), [[2, 0], [1]])
    })
  )
})

describe("a segment that fails", () => {
  it.effect("is never committed, and does not affect the next segment", () =>
    Effect.gen(function* () {
      const { send, writes, committedIds, write, fail, commit } = yield* setUp({ flushIntervalMs: 0 })
      const [lost, kept] = [yield* send(pending(0)), yield* send(pending(0))]
      yield* Effect.all([write(1), fail(0)])
      assert.deepStrictEqual([resultsOf(lost), committedIds()], [["QuorumNotReached"], [writes[1]!.segmentId]])
      yield* commit(0)
      assert.deepStrictEqual(resultsOf(kept), ["accepted"])
    })
  )

  it.effect("gives its batches the error of a commit whose outcome is unknown", () =>
    Effect.gen(function* () {
      const { send, commits, settle, write } = yield* setUp({ flushIntervalMs: 0 })
      const [outcome] = yield* Effect.all([send(pending(0)), write(0)])
      const error = unavailable("indefinite", "test")
      yield* Effect.all([Deferred.fail(commits[0]!.done, error), settle])
      assert.deepStrictEqual(outcome.value, [error])
    })
  )

  it.effect("returns its error at once, but counts as in flight while an earlier segment hangs", () =>
    Effect.gen(function* () {
      const { send, writes, write, fail } = yield* setUp({ flushIntervalMs: 0, segmentsInFlight: 2 })
      const [, failed] = yield* Effect.all([send(pending(0)), send(pending(0)), fail(1)])
      assert.isDefined(failed.value)
      yield* send(pending(0))
      assert.lengthOf(writes, 2)
      yield* write(0)
      assert.lengthOf(writes, 3)
    })
  )

  it.effect("leaves no memory behind, however long an outage lasts", () =>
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
      // The engine's warm-up holds up to 400 KB during the first thousands of failures.
      const after = yield* fail(8_000)
      assert.isAtMost(after - before, 8_000 * 100)
    }).pipe(Effect.provide(Logger.layer([])))
  )

  it.effect("is logged at a limited rate, with the number of suppressed events", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const { send, fail } = yield* setUp({ flushIntervalMs: 0 })
      for (let index = 0; index < 4; index++) yield* Effect.all([send(pending(0)), fail(index)])
      assert.lengthOf(logs.entries, 1)
      yield* Effect.all([TestClock.adjust(limits.segmentFailureLogMs), send(pending(0)), fail(4)])
      assert.lengthOf(logs.entries, 2)
      assert.deepInclude(logs.entries[1]!.fields, { othersSinceLast: 3 })
    }).pipe(Effect.provide(logs.layer))
  })

  it.effect.each([
    { result: "tooLate", event: "produce.segment_too_old" },
    { result: "clockAhead", event: "produce.segment_from_future" }
  ] as const)("is logged as $event if the sequencer refuses it as $result", ({ result, event }) => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const { send, write, commit } = yield* setUp({ flushIntervalMs: 0, result })
      const [refused] = yield* Effect.all([send(pending(0)), write(0), commit(0)])
      assert.deepStrictEqual([resultsOf(refused), logs.entries.map((entry) => entry.event)], [[result], [event]])
    }).pipe(Effect.provide(logs.layer))
  })
})

describe("a producer's batch gets a retriable error", () => {
  it.effect("behind a stale transactional batch, until that batch is retried", () =>
    Effect.gen(function* () {
      const results = ["staleTransaction", "outOfOrderSequence"] as const
      const { send, append, commits, settle, write } = yield* setUp({ flushIntervalMs: 0, results })
      const transaction = { kind: "records", seenSeq: 1, addsPartition: false } as const
      const batchAt = (sequence: number) => ({ ...pending(0), summary: { ...idempotent(7, 0, sequence), transaction } })
      const [stale, , behind] = yield* Effect.all([send(batchAt(0)), write(0), send(batchAt(1)), write(1)])
      for (const { done } of commits) yield* Deferred.succeed(done, undefined)
      yield* settle
      assert.deepEqual([stale, behind, append(batchAt(2))].flatMap(resultsOf), [
        "staleTransaction",
        "definite",
        "definite"
      ])
      assert.isUndefined(append(batchAt(0), batchAt(1)).value, "the retries join a segment")
    })
  )

  it.effect("behind a segment that the sequencer has refused, if its own segment is not submitted yet", () =>
    Effect.gen(function* () {
      const { send, commits, write, commit } = yield* setUp({ flushIntervalMs: 0, result: "tooLate" })
      const [, behind] = yield* Effect.all([send(ofProducer(7)), send(ofProducer(7)), write(0), commit(0), write(1)])
      assert.deepStrictEqual([resultsOf(behind), commits.length], [["definite"], 1])
    })
  )

  it.effect("behind a batch that the admission has refused, until that batch is retried", () =>
    Effect.gen(function* () {
      const { append, buffer } = yield* setUp({})
      buffer.markLost(ofProducer(7, 0))
      assert.instanceOf(append(ofProducer(7, 1)).value![0], CommitLogError)
      assert.isUndefined(append(ofProducer(7, 0)).value)
      assert.isUndefined(append(ofProducer(7, 1)).value, "it joins a segment after the retry")
    })
  )

  it.effect("behind a failed segment, while other producers' segments are committed", () =>
    Effect.gen(function* () {
      const world = yield* setUp({ flushIntervalMs: 0, segmentsInFlight: 3 })
      const { send, append, writes, committedIds, write, fail, commit } = world
      const [lost, sameProducer, otherProducer] = yield* Effect.forEach([7, 7, 8], (id) => send(ofProducer(id)))
      const stillOpen = append(ofProducer(7))
      yield* Effect.all([write(1), write(2), fail(0)])
      assert.deepEqual([lost, sameProducer, stillOpen].flatMap(resultsOf), ["QuorumNotReached", "definite", "definite"])
      assert.deepStrictEqual(committedIds(), [writes[2]!.segmentId])
      const [, retry] = yield* Effect.all([commit(0), send(ofProducer(7)), write(3), commit(1)])
      assert.deepStrictEqual([otherProducer, retry].flatMap(resultsOf), ["accepted", "accepted"])
    })
  )

  it.effect("if it arrives after an earlier batch has failed, and before that batch's retry", () =>
    Effect.gen(function* () {
      const { send, append, settle, write, fail, commit } = yield* setUp({ flushIntervalMs: 0 })
      yield* Effect.all([send(ofProducer(7, 0)), fail(0)])
      const mixed = append(ofProducer(7, 1), ofProducer(8, 0))
      assert.deepStrictEqual(resultsOf(append(ofProducer(7, 2))), ["definite"])
      yield* Effect.all([settle, write(1), commit(0)])
      assert.deepStrictEqual(resultsOf(mixed), ["definite", "accepted"])
      const [retries] = yield* Effect.all([send(ofProducer(7, 0), ofProducer(7, 1)), write(2), commit(1)])
      assert.deepStrictEqual(resultsOf(retries), ["accepted", "accepted"])
    })
  )

  it.effect("only once, even if the write of its failed segment ends after the retries have arrived", () =>
    Effect.gen(function* () {
      const { send, commits, write, fail, commit } = yield* setUp({ flushIntervalMs: 0 })
      const [, follower] = yield* Effect.all([send(ofProducer(7, 0)), send(ofProducer(7, 1)), fail(0)])
      assert.isUndefined(follower.value, "its write is still running")
      const [retries] = yield* Effect.all([send(ofProducer(7, 0), ofProducer(7, 1)), write(1)])
      assert.deepStrictEqual(resultsOf(follower), ["definite"])
      yield* Effect.all([write(2), commit(0)])
      assert.deepStrictEqual([resultsOf(retries), commits.length], [["accepted", "accepted"], 1])
    })
  )

  it.effect("at once, if an earlier batch shares a segment with the follower of another producer's lost batch", () =>
    Effect.gen(function* () {
      const { send, append, commits, write, fail } = yield* setUp({ flushIntervalMs: 0 })
      yield* send(ofProducer(7, 0))
      const shared = yield* send(ofProducer(7, 1), ofProducer(8, 0))
      const [behindShared] = yield* Effect.all([send(ofProducer(8, 1)), fail(0)])
      assert.isUndefined(shared.value, "its write is still running")
      assert.deepStrictEqual(resultsOf(append(ofProducer(8, 2))), ["definite"])
      yield* Effect.all([write(2), write(1)])
      assert.deepStrictEqual([shared, behindShared].flatMap(resultsOf), ["definite", "definite", "definite"])
      assert.isEmpty(commits)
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

  it.effect.each(["written", "failed"])(
    "are released when their segment is sealed, whose own buffer is released when it is %s",
    (outcome) =>
      Effect.gen(function* () {
        const { append, kept, settle, write, fail } = yield* setUp({ flushIntervalMs: 0 })
        const { frame, batch, allocatedPages } = allocateBatch()
        append(batch)
        bufferPool.release(frame)
        assert.strictEqual(allocatedPages(), 3)
        yield* settle
        assert.strictEqual(allocatedPages(), 1)
        yield* outcome === "written" ? write(0) : fail(0)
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
