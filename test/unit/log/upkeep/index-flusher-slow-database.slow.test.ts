/**
 * Goal: index pages and checkpoints are written even if the database is slow or fails repeatedly, and failures do not
 * leave a growing amount of garbage.
 * Method: chunks and writes are small, and a memory store fails one operation after every few calls. The test writes
 * directly to the store to simulate other agents.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { withLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { logLimits } from "#core/log/limits.ts"
import { type CheckpointChunk, MetadataError } from "#core/ports/metadata-store.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, idOf, NOW_MS, runOf } from "../log-builders.ts"
import { memoryStore, type Store } from "../log-harness.ts"
import { writeCheckpoint } from "../../../contract/metadata-store/rows.ts"
import {
  appendEffects,
  appendDecided,
  catchUp,
  findRun,
  oldestTrimmable,
  sequencerOf,
  sequencerWith
} from "./index-flusher-harness.ts"

const timedOut = (operation: string): MetadataError =>
  new MetadataError({ reason: "TimedOut", outcome: "indefinite", operation, cause: "slow" })

interface Slow {
  readonly store: Store
  /** The number of calls that succeed between two timeouts. */
  allowance: number
  /** Whether the call that times out still takes effect. */
  isLostAnswer: boolean
  readonly chunks: Array<CheckpointChunk>
  deletes: number
}

/** Wraps the store so that the operation times out once after every `allowance` successful calls. */
const slowly = (store: Store, operation: keyof Store, allowance: number): Slow => {
  let left = allowance
  const call = store[operation] as (argument: unknown) => Effect.Effect<unknown, MetadataError>
  const slow: Slow = {
    allowance,
    isLostAnswer: false,
    chunks: [],
    deletes: 0,
    store: {
      ...store,
      [operation]: (argument: unknown) =>
        Effect.suspend(() => {
          if (operation === "writeCheckpointChunk") slow.chunks.push(argument as CheckpointChunk)
          left -= 1
          if (left >= 0) return call(argument)
          left = slow.allowance
          const failed = Effect.fail(timedOut(operation))
          return slow.isLostAnswer ? Effect.andThen(call(argument), failed) : failed
        }),
      deleteCheckpoints: (options) =>
        Effect.suspend(() => {
          slow.deletes += 1
          return store.deleteCheckpoints(options)
        })
    } as Store
  }
  return slow
}

/** Builds a log with one topic, which has `rounds` runs in each partition after the first window. */
const logOf = Effect.fnUntraced(function* (store: Store, partitions: number, rounds: number) {
  const logState = createLogState(0)
  yield* appendEffects(store, logState, genesisAt())
  yield* appendDecided(store, logState, [createTopicOf("orders", 1, partitions)], NOW_MS)
  yield* produce(store, logState, { first: 1, rounds })
  return logState
})

const produce = Effect.fnUntraced(function* (
  store: Store,
  logState: MutableLogState,
  { first, rounds }: { readonly first: number; readonly rounds: number }
) {
  for (let n = first; n < first + rounds; n += 1) {
    const runs = logState.topics()[0]!.partitions.map(({ partition }) => runOf([batchOf()], { partition }))
    yield* appendDecided(store, logState, [commitOf(n, runs, { createdAtMs: NOW_MS + n })], NOW_MS + n)
  }
})

const seqsOf = (chunks: ReadonlyArray<CheckpointChunk>): ReadonlyArray<number> => [
  ...new Set(chunks.map(({ seq }) => seq))
]

/** Counts the stored chunks of each checkpoint, including incomplete checkpoints. */
const chunksIn = Effect.fnUntraced(function* (store: Store, seqMax: number) {
  const found = new Map<number, number>()
  for (let seq = 1; seq <= seqMax; seq += 1) {
    for (let chunk = 0; chunk < 60; chunk += 1) {
      if ((yield* store.readCheckpointChunk({ shard: 0, seq, chunk })) === undefined) continue
      found.set(seq, (found.get(seq) ?? 0) + 1)
    }
  }
  return found
})

describe("a checkpoint", () => {
  for (const isLostAnswer of [false, true]) {
    const how = isLostAnswer ? "got through without an answer" : "did not get through"
    it.effect(`is completed over many rounds if a chunk sometimes ${how}`, () =>
      Effect.gen(function* () {
        yield* withLimits({ checkpointChunkBytesMax: 200 })
        const store = yield* memoryStore
        const slow = slowly(store, "writeCheckpointChunk", 3)
        slow.isLostAnswer = isLostAnswer
        const agent = sequencerWith(slow.store, yield* logOf(store, 2, 40))
        let failed = 0
        for (let turn = 0; (yield* store.checkpoints(0)).length === 0; turn += 1) {
          assert.isBelow(turn, 60, "it comes to an end")
          const exit = yield* Effect.exit(agent.indexFlusher.runOnce)
          if (Exit.isFailure(exit)) failed += 1
          yield* produce(store, agent.state, { first: 1_000 + turn, rounds: 1 })
        }
        assert.isAbove(failed, 5, "over many turns")
        assert.equal(seqsOf(slow.chunks).length, 1, "it was one checkpoint all the time")
        const again = slow.chunks.length - slow.chunks[0]!.chunkCount
        assert.isAtMost(again, failed, "what got through is not written again")
        // The checkpoint matches the log state, so another agent can start from it.
        assert.equal(digest(yield* catchUp(store, createLogState(0))), digest(agent.state))
        for (let n = 0; n < 80; n += 1) {
          yield* appendDecided(store, agent.state, [], NOW_MS + 900_000)
          yield* Effect.exit(agent.indexFlusher.runOnce)
        }
        assert.isAbove(yield* oldestTrimmable(store), 2, "and the log is trimmed")
      })
    )
  }

  it.effect("is verified only once, even if reading it back takes many rounds", () =>
    Effect.gen(function* () {
      yield* withLimits({ checkpointChunkBytesMax: 200 })
      const store = yield* memoryStore
      const agent = sequencerWith(slowly(store, "readCheckpointChunk", 4).store, yield* logOf(store, 2, 40))
      let failed = 0
      for (let turn = 0; turn < 40; turn += 1)
        if (Exit.isFailure(yield* Effect.exit(agent.indexFlusher.runOnce))) failed += 1
      assert.isAbove(failed, 3)
      assert.isBelow(failed, 30)
      assert.equal((yield* store.checkpoints(0)).length, 1)
    })
  )

  it.effect("that always fails leaves only one partial checkpoint, and does not stop trimming", () =>
    Effect.gen(function* () {
      yield* withLimits({ checkpointChunkBytesMax: 80 })
      const store = yield* memoryStore
      const logState = yield* logOf(store, 2, 20)
      const healthy = sequencerWith(store, logState)
      for (let n = 0; n < 60; n += 1) {
        yield* appendDecided(store, logState, [], NOW_MS + 30)
        yield* healthy.indexFlusher.runOnce
      }
      assert.equal((yield* store.checkpoints(0)).length, 2)
      const oldest = yield* oldestTrimmable(store)
      // This commit expires the earlier segments, so that only the older checkpoint limits trimming.
      yield* appendDecided(
        store,
        logState,
        [commitOf(900, [runOf([batchOf()])], { createdAtMs: NOW_MS + 900_000 })],
        NOW_MS + 900_000
      )
      const slow = slowly(store, "writeCheckpointChunk", 2)
      const never = {
        ...slow.store,
        writeCheckpointChunk: (chunk: CheckpointChunk) =>
          chunk.chunk < 2 ? slow.store.writeCheckpointChunk(chunk) : Effect.fail(timedOut("x"))
      }
      const agent = sequencerWith(never, logState)
      let failed = 0
      for (let turn = 0; turn < 60; turn += 1) {
        yield* appendDecided(store, logState, [], NOW_MS + 900_001)
        if (Exit.isFailure(yield* Effect.exit(agent.indexFlusher.runOnce))) failed += 1
      }
      assert.isAbove(failed, 20)
      const left = yield* chunksIn(store, logState.seq)
      assert.equal(left.size, 3, "two whole ones, and the one that is written")
      assert.equal(seqsOf(slow.chunks).length, 1)
      assert.isAbove(slow.deletes, failed - 2)
      assert.isAbove(yield* oldestTrimmable(store), oldest, "the log goes on to be trimmed")
    })
  )

  it.effect("that is incomplete is deleted if a former sequencer left it, but not if a later one writes it", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const logState = yield* logOf(store, 2, 40)
      const put = (seq: number) =>
        store.writeCheckpointChunk({ shard: 0, seq, chunk: 0, chunkCount: 9, body: Buffer.from("a") })
      for (const seq of [3, 17, logState.seq, logState.seq + 100]) yield* put(seq)
      const agent = sequencerWith(store, logState)
      yield* agent.indexFlusher.runOnce
      const whole = (yield* store.checkpoints(0)).map(({ seq }) => seq)
      const left = yield* chunksIn(store, logState.seq + 100)
      assert.deepEqual([...left.keys()], [...whole, logState.seq - 1 + 100])
    })
  )

  it.effect("is not used if a successor deleted some of its chunks while it was being written", () =>
    Effect.gen(function* () {
      yield* withLimits({ checkpointChunkBytesMax: 200 })
      const store = yield* memoryStore
      const slow = slowly(store, "writeCheckpointChunk", 5)
      // Only the first round fails.
      slow.allowance = 1_000
      const deposed = sequencerWith(slow.store, yield* logOf(store, 2, 40))
      assert.isTrue(Exit.isFailure(yield* Effect.exit(deposed.indexFlusher.runOnce)))
      const { seq } = slow.chunks[0]!
      const next = yield* sequencerOf(store)
      yield* produce(store, next.state, { first: 1_000, rounds: 1 })
      yield* next.indexFlusher.runOnce
      assert.isUndefined(yield* store.readCheckpointChunk({ shard: 0, seq, chunk: 0 }), "its successor tidied up")
      const kept = yield* store.checkpoints(0)
      const oldest = yield* oldestTrimmable(store)
      yield* Effect.exit(deposed.indexFlusher.runOnce)
      assert.isAtLeast(slow.chunks.length, slow.chunks[0]!.chunkCount, "it wrote the rest")
      assert.deepEqual(yield* store.checkpoints(0), kept)
      assert.equal(yield* oldestTrimmable(store), oldest)
      assert.equal(digest((yield* sequencerOf(store)).state), digest(next.state))
    })
  )

  it.effect("is not used if chunks that were already verified disappear before the last one is read", () =>
    Effect.gen(function* () {
      yield* withLimits({ checkpointChunkBytesMax: 200 })
      const store = yield* memoryStore
      const logState = yield* logOf(store, 2, 40)
      let reads = 0
      const racing: Store = {
        ...store,
        readCheckpointChunk: (at) =>
          Effect.suspend(() => {
            reads += 1
            if (reads !== 4) return store.readCheckpointChunk(at)
            // Remove the three chunks that were read, as a database loss or an operator could. Cleanup never does.
            const gone = store.deleteCheckpoints({ shard: 0, before: at.seq + 1, which: "all" })
            const chunks = encodeCheckpoint(logState)
            const again = Effect.forEach([...chunks.entries()].slice(3), ([chunk, body]) =>
              store.writeCheckpointChunk({ shard: 0, seq: at.seq, chunk, chunkCount: chunks.length, body })
            )
            return gone.pipe(Effect.andThen(again), Effect.andThen(store.readCheckpointChunk(at)))
          })
      }
      yield* sequencerWith(racing, logState, { checkpointEntries: 40 }).indexFlusher.runOnce
      assert.isAbove(reads, 4)
      assert.deepEqual(yield* store.checkpoints(0), [])
      assert.equal((yield* chunksIn(store, logState.seq)).size, 0, "what was left of it is gone")
    })
  )

  it.effect("is abandoned if the agent stops being the sequencer, or if another agent writes a newer one", () =>
    Effect.gen(function* () {
      yield* withLimits({ checkpointChunkBytesMax: 200 })
      const store = yield* memoryStore
      const slow = slowly(store, "writeCheckpointChunk", 2)
      const agent = sequencerWith(slow.store, yield* logOf(store, 2, 40))
      const fiber = yield* Effect.forkChild(agent.indexFlusher.run, { startImmediately: true })
      while (slow.chunks.length === 0) yield* Effect.yieldNow
      yield* Fiber.interrupt(fiber)
      assert.equal(seqsOf(slow.chunks).length, 1)
      yield* produce(store, agent.state, { first: 1_000, rounds: 1 })
      yield* Effect.exit(agent.indexFlusher.runOnce)
      assert.equal(seqsOf(slow.chunks).length, 2, "another one, of the log state as it is now")
      yield* produce(store, agent.state, { first: 2_000, rounds: 1 })
      const newest = { shard: 0, seq: agent.state.seq, chunks: encodeCheckpoint(agent.state) }
      yield* writeCheckpoint(store, newest)
      yield* Effect.exit(agent.indexFlusher.runOnce)
      const left = yield* chunksIn(store, agent.state.seq)
      assert.deepEqual([...left.keys()], [newest.seq])
      const { length } = slow.chunks
      yield* agent.indexFlusher.runOnce
      assert.equal(slow.chunks.length, length)
    })
  )
})

describe("the flush of a window", () => {
  const PARTITIONS = 40

  const assertAllFound = Effect.fnUntraced(function* (store: Store, logState: MutableLogState) {
    let paged = 0
    for (const topic of logState.topics()) {
      for (const state of topic.partitions) {
        for (let offset = 0; offset < state.highWatermark; offset += 1) {
          if (offset < state.residentOffset) paged += 1
          assert.equal((yield* findRun(store, state, offset))?.baseOffset, offset, `${state.partition} at ${offset}`)
        }
      }
    }
    return paged
  })

  /** Builds a log whose first window (the topic's creation) is flushed. The second has runs in each partition. */
  const withWindow = Effect.fnUntraced(function* (store: Store) {
    const logState = yield* logOf(store, PARTITIONS, 10)
    yield* sequencerWith(store, logState, { checkpointEntries: 1_000_000 }).indexFlusher.runOnce
    assert.equal(logState.residentRuns, PARTITIONS * 10)
    yield* produce(store, logState, { first: 1_000, rounds: 10 })
    return logState
  })

  it.effect("resumes after each failed write, and writes each page once", () =>
    Effect.gen(function* () {
      yield* withLimits({ indexPagesPerWrite: 3 })
      const store = yield* memoryStore
      const logState = yield* withWindow(store)
      const slow = slowly(store, "writeIndexPages", 2)
      const agent = sequencerWith(slow.store, logState, { checkpointEntries: 1_000_000 })
      const before = logState.indexedSeq
      let failed = 0
      while (logState.indexedSeq === before) {
        assert.isBelow(failed, 100, "it comes to an end")
        if (Exit.isFailure(yield* Effect.exit(agent.indexFlusher.runOnce))) failed += 1
      }
      // Each partition has four pages of up to three runs. A write has three pages, and every third write fails.
      assert.equal(failed, Math.floor((PARTITIONS * 4 - 1) / 3 / 2))
      assert.equal(yield* assertAllFound(store, logState), PARTITIONS * 10)
    })
  )

  it.effect("resumes each time the agent becomes the sequencer again, while topics are created and deleted", () =>
    Effect.gen(function* () {
      yield* withLimits({ indexPagesPerWrite: 3 })
      const store = yield* memoryStore
      const logState = yield* withWindow(store)
      let calls = 0
      const hanging: Store = {
        ...store,
        writeIndexPages: (pages) =>
          Effect.suspend(() => {
            calls += 1
            return calls % 3 === 0 ? Effect.never : store.writeIndexPages(pages)
          })
      }
      const agent = sequencerWith(hanging, logState, { checkpointEntries: 1_000_000 })
      const before = logState.indexedSeq
      for (let stint = 0; logState.indexedSeq === before; stint += 1) {
        assert.isBelow(stint, 60, "it comes to an end")
        const fiber = yield* Effect.forkChild(agent.indexFlusher.run, { startImmediately: true })
        yield* TestClock.adjust(20)
        yield* Fiber.interrupt(fiber)
        yield* appendDecided(store, logState, [
          createTopicOf(`a-${stint}`, 100 + stint),
          createTopicOf(`z-${stint}`, 200 + stint)
        ])
        if (stint % 2 === 0) continue
        yield* appendDecided(store, logState, [
          { kind: "delete-topic", topicId: idOf("topic", 99 + stint), mayBeDone: false }
        ])
        yield* appendDecided(store, logState, [createTopicOf(`a-${stint - 1}`, 300 + stint)])
      }
      assert.isAbove(calls, 60)
      assert.isAtLeast(yield* assertAllFound(store, logState), PARTITIONS * 10)
    })
  )

  it.effect("deletes the pages of each deleted topic once, although some deletions fail", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const logState = yield* logOf(store, 2, 1)
      const topics = Array.from({ length: 30 }, (_, n) => createTopicOf(`t-${n}`, 100 + n))
      yield* appendDecided(store, logState, topics)
      yield* appendEffects(
        store,
        logState,
        topics.map(({ topicId }) => ({ kind: "topic-deleted", topicId }))
      )
      const healthy = sequencerWith(store, logState, { keepEntries: 0, checkpointEntries: 1_000_000 })
      yield* healthy.indexFlusher.runOnce
      yield* appendDecided(store, logState, [])
      const slow = slowly(store, "deleteIndexPages", 4)
      const agent = sequencerWith(slow.store, logState, { keepEntries: 0, checkpointEntries: 1_000_000 })
      let failed = 0
      while (Exit.isFailure(yield* Effect.exit(agent.indexFlusher.runOnce))) {
        failed += 1
        assert.isBelow(failed, 30, "it comes to an end")
      }
      assert.equal(failed, 7)
    })
  )

  it.effect("starts when memory is full, even if no entry has followed the previous flush", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const logState = yield* logOf(store, 10, 10)
      const patient = { keepEntries: 1_000_000, keepMs: 1_000_000, residentRunsMax: 50 }
      const agent = sequencerWith(store, logState, patient)
      yield* agent.indexFlusher.runOnce
      assert.equal(logState.residentRuns, 100, "the first window was before them")
      yield* agent.indexFlusher.runOnce
      assert.equal(logState.residentRuns, 0)
      const { seq } = logState
      yield* agent.indexFlusher.runOnce
      assert.equal(logState.seq, seq)
      assert.equal(yield* assertAllFound(store, logState), 100)
    })
  )

  it.effect("is retried quickly while memory is full, because segments are waiting for it", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const logState = yield* logOf(store, 10, 10)
      let attempts = 0
      const away: Store = {
        ...store,
        writeIndexPages: () => Effect.suspend(() => ((attempts += 1), Effect.fail(timedOut("writeIndexPages"))))
      }
      const agent = sequencerWith(away, logState, { residentRunsMax: 50 })
      const fiber = yield* Effect.forkChild(agent.indexFlusher.run, { startImmediately: true })
      yield* TestClock.adjust(logLimits.indexFlushBackoffFullMs * 100)
      yield* Fiber.interrupt(fiber)
      assert.isAtLeast(attempts, 100)
      assert.isAtMost(attempts, 120)
    })
  )
})
