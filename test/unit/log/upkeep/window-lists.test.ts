/**
 * Goal: after a window is flushed, each of its segments is in the list for its bucket set, period and window, whichever
 * agents wrote the lists. An idle cluster lists all of its segments, and then stops appending.
 * Method: memory stores record their calls and fail after a given number of them, on the test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { decodeSegmentList, listsBegin, periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { MetadataError, type SegmentList } from "#core/ports/metadata-store.ts"
import { withLimits } from "../../../support/limits.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, idOf, NOW_MS, runOf, TOPIC } from "../log-builders.ts"
import { memoryStore, type Store } from "../log-harness.ts"
import {
  appendEffects,
  appendDecided,
  knownSegments,
  listsOf,
  sequencerWith,
  type TestSequencer
} from "./index-flusher-harness.ts"

const PERIOD_MS = limits.segmentListPeriodMs

/** Starts a log with a genesis entry and the topic "orders", which has two partitions. */
const logWithTopic = Effect.fnUntraced(function* (store: Store) {
  const state = createLogState(0)
  yield* appendEffects(store, state, genesisAt())
  yield* appendDecided(store, state, [createTopicOf("orders", 1, 2)], NOW_MS)
  return state
})

/** Commits one segment with a run in both partitions of the topic. */
const commit = (
  store: Store,
  state: MutableLogState,
  n: number,
  options: { createdAtMs?: number; bucketSet?: string } = {}
) => {
  const createdAtMs = options.createdAtMs ?? NOW_MS + n
  const command = commitOf(n, [runOf([batchOf()]), runOf([batchOf()], { partition: 1 })], { createdAtMs })
  return appendDecided(store, state, [{ ...command, bucketSet: options.bucketSet ?? "quorum" }], NOW_MS + n)
}

/** Flushes all runs. That takes two rounds, because a window ends at the previous round's `indexed` entry. */
const flushAllIndexes = Effect.fnUntraced(function* ({ state, store, indexFlusher }: TestSequencer) {
  for (let round = 0; round < 2; round += 1) {
    yield* appendEffects(store, state, [])
    yield* indexFlusher.runOnce
  }
  assert.equal(state.residentRuns, 0)
})

const AT_ONCE = { keepEntries: 0, keepMs: 0 }

const idsOf = (list: SegmentList) => decodeSegmentList(list).map(({ segmentId }) => segmentId)

/** Wraps the store, and records the lists of each write. */
const watched = (store: Store): { readonly store: Store; readonly calls: Array<ReadonlyArray<SegmentList>> } => {
  const calls: Array<ReadonlyArray<SegmentList>> = []
  return {
    calls,
    store: {
      ...store,
      writeSegmentLists: (lists) => {
        calls.push(lists)
        return store.writeSegmentLists(lists)
      }
    }
  }
}

describe("segment lists of a window", () => {
  it.effect("contain each segment once, grouped by bucket set and creation period", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), AT_ONCE)
      const periodMs = periodOf(NOW_MS)
      yield* commit(store, agent.state, 1, { createdAtMs: periodMs + PERIOD_MS })
      yield* commit(store, agent.state, 2, { createdAtMs: periodMs + PERIOD_MS - 1 })
      yield* commit(store, agent.state, 3, { createdAtMs: periodMs, bucketSet: "express" })
      yield* commit(store, agent.state, 4, { createdAtMs: periodMs })
      yield* flushAllIndexes(agent)
      const found = (yield* listsOf(store, "quorum")).map((list) => [list.periodMs, idsOf(list)])
      assert.deepEqual(found, [
        [periodMs, [idOf("segment", 4), idOf("segment", 2)]],
        [periodMs + PERIOD_MS, [idOf("segment", 1)]]
      ])
      const express = yield* listsOf(store, "express")
      assert.deepEqual(express.map(idsOf), [[idOf("segment", 3)]])
      const expected = { createdAtMs: periodMs, segmentId: idOf("segment", 3) }
      assert.containsSubset(decodeSegmentList(express[0]!), [expected])
      assert.deepEqual(yield* listsOf(store, ""), [listsBegin(0)])
    })
  )

  it.effect("are written before the window's `indexed` entry is appended", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), AT_ONCE)
      yield* commit(store, agent.state, 1)
      const failing: Store = {
        ...store,
        writeSegmentLists: () => Effect.fail(timedOut)
      }
      const unlucky = sequencerWith(failing, agent.state, AT_ONCE)
      assert.isTrue(Exit.isFailure(yield* Effect.exit(unlucky.indexFlusher.runOnce)))
      assert.equal(agent.state.indexedAtSeq, 0)
      yield* flushAllIndexes(agent)
      assert.deepEqual((yield* listsOf(store, "quorum")).map(idsOf), [[idOf("segment", 1)]])
    })
  )

  it.effect("are written in calls of limited count and size, and a stored list is not sent again", () =>
    Effect.gen(function* () {
      yield* withLimits({ segmentListsPerWrite: 3, segmentListBytesPerWrite: 100 })
      const store = yield* memoryStore
      const { store: seen, calls } = watched(store)
      let left = 3
      const slow: Store = {
        ...store,
        writeSegmentLists: (lists) => ((left -= 1) >= 0 ? seen.writeSegmentLists(lists) : Effect.fail(timedOut))
      }
      const agent = sequencerWith(slow, yield* logWithTopic(store), AT_ONCE)
      const count = 20
      for (let n = 1; n <= count; n += 1) {
        yield* commit(store, agent.state, n, { createdAtMs: NOW_MS - n * PERIOD_MS })
      }
      let failures = 0
      for (let turn = 0; agent.state.residentRuns > 0; turn += 1) {
        assert.isBelow(turn, 40)
        yield* appendEffects(store, agent.state, [])
        if (Exit.isFailure(yield* Effect.exit(agent.indexFlusher.runOnce))) failures += 1
        left = 3
      }
      assert.isAbove(failures, 1)
      for (const lists of calls) {
        assert.isAtMost(lists.length, 3)
        assert.isAtMost(lists.length === 1 ? 0 : lists.reduce((sum, { list }) => sum + list.length, 0), 100)
      }
      assert.isAbove(Math.max(...calls.map(({ length }) => length)), 1, "several a call")
      const sent = calls.flat().map(({ bucketSet, periodMs }) => `${bucketSet}/${periodMs}`)
      assert.equal(new Set(sent).size, sent.length)
      assert.equal(sent.length, 1 + count)
      assert.equal((yield* knownSegments(store, agent.state)).size, count)
    })
  )

  it.effect("are collected in slices, and are not written if another agent flushes the window meanwhile", () =>
    Effect.gen(function* () {
      yield* withLimits({ residentRunsPerSlice: 3 })
      const store = yield* memoryStore
      const state = yield* logWithTopic(store)
      for (let n = 1; n <= 20; n += 1) yield* commit(store, state, n)
      yield* sequencerWith(store, state, AT_ONCE).indexFlusher.runOnce
      yield* appendEffects(store, state, [])
      const { store: seen, calls } = watched(store)
      const slow = sequencerWith(seen, state, AT_ONCE)
      const turning = yield* Effect.forkChild(slow.indexFlusher.runOnce, { startImmediately: true })
      assert.isUndefined(turning.pollUnsafe(), "it is in the middle of it")
      yield* appendDecided(store, state, [{ kind: "indexed", throughSeq: state.indexedAtSeq }])
      assert.equal(state.residentRuns, 0)
      yield* Fiber.join(turning)
      assert.deepEqual(calls, [])
    })
  )

  it.effect("keep their segments if a topic is deleted between two attempts", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const state = yield* logWithTopic(store)
      yield* appendDecided(store, state, [createTopicOf("kept", 2, 1)], NOW_MS)
      const toKept = commitOf(2, [runOf([batchOf()], { topicId: idOf("topic", 2) })], { createdAtMs: NOW_MS })
      yield* commit(store, state, 1, { createdAtMs: NOW_MS })
      yield* appendDecided(store, state, [toKept], NOW_MS)
      yield* sequencerWith(store, state, AT_ONCE).indexFlusher.runOnce
      yield* appendEffects(store, state, [])
      const dying = sequencerWith({ ...store, writeIndexPages: () => Effect.fail(timedOut) }, state, AT_ONCE)
      assert.isTrue(Exit.isFailure(yield* Effect.exit(dying.indexFlusher.runOnce)))
      const first = yield* listsOf(store, "quorum")
      assert.deepEqual(first.map(idsOf), [[idOf("segment", 1), idOf("segment", 2)]])
      yield* appendDecided(store, state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
      yield* sequencerWith(store, state, AT_ONCE).indexFlusher.runOnce
      assert.equal(state.residentRuns, 0)
      assert.deepEqual(yield* listsOf(store, "quorum"), first)
    })
  )

  it.effect("resume after the last stored list, even if a topic deletion has removed an earlier one", () =>
    Effect.gen(function* () {
      yield* withLimits({ segmentListsPerWrite: 1 })
      const store = yield* memoryStore
      const state = yield* logWithTopic(store)
      yield* appendDecided(store, state, [createTopicOf("kept", 2, 1)], NOW_MS)
      const toKept = (n: number) =>
        commitOf(n, [runOf([batchOf()], { topicId: idOf("topic", 2) })], { createdAtMs: NOW_MS + n * PERIOD_MS })
      yield* commit(store, state, 1, { createdAtMs: NOW_MS })
      yield* appendDecided(store, state, [toKept(2)], NOW_MS + 2 * PERIOD_MS)
      yield* appendDecided(store, state, [toKept(3)], NOW_MS + 4 * PERIOD_MS)
      yield* sequencerWith(store, state, AT_ONCE).indexFlusher.runOnce
      yield* appendEffects(store, state, [])
      let left = 1
      const slow: Store = {
        ...store,
        writeSegmentLists: (lists) => ((left -= 1) >= 0 ? store.writeSegmentLists(lists) : Effect.fail(timedOut))
      }
      const agent = sequencerWith(slow, state, AT_ONCE)
      assert.isTrue(Exit.isFailure(yield* Effect.exit(agent.indexFlusher.runOnce)))
      assert.lengthOf(yield* listsOf(store, "quorum"), 1)
      yield* appendDecided(store, state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
      left = 10
      yield* agent.indexFlusher.runOnce
      assert.equal(state.residentRuns, 0)
      assert.lengthOf(yield* listsOf(store, "quorum"), 3)
    })
  )

  it.effect("are not marked as complete if the log's first window was flushed without lists", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const state = yield* logWithTopic(store)
      // Flush as an older version did, without segment lists.
      yield* appendDecided(store, state, [{ kind: "indexed", throughSeq: 1 }])
      yield* commit(store, state, 1)
      const agent = sequencerWith(store, state, AT_ONCE)
      yield* flushAllIndexes(agent)
      assert.deepEqual((yield* listsOf(store, "quorum")).map(idsOf), [[idOf("segment", 1)]])
      assert.deepEqual(yield* listsOf(store, ""), [])
    })
  )
})

const timedOut = new MetadataError({
  reason: "TimedOut",
  outcome: "definite",
  operation: "writeSegmentLists",
  cause: "slow"
})

describe("a cluster with few entries", () => {
  it.effect("flushes all runs and segments within two maximum intervals, and then appends nothing more", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), { keepEntries: 2_000, keepMs: 30_000 })
      const { state, indexFlusher } = agent
      const tick = Effect.andThen(indexFlusher.runOnce, TestClock.adjust(1_000))
      yield* tick
      for (let n = 1; n <= 5; n += 1) {
        yield* commit(store, state, n)
        yield* tick
      }
      const lastSeconds = 2 * (logLimits.indexFlushMaxMs / 1_000) + 2
      for (let second = 0; second < lastSeconds; second += 1) yield* tick
      assert.equal(state.residentRuns, 0)
      assert.deepEqual((yield* listsOf(store, "quorum")).flatMap(idsOf).length, 5)
      const { seq } = state
      for (let second = 0; second < 2 * lastSeconds; second += 1) yield* tick
      assert.equal(state.seq, seq, "nothing is appended at rest")
      yield* commit(store, state, 6)
      for (let second = 0; second < lastSeconds; second += 1) yield* tick
      assert.equal(state.residentRuns, 0)
      assert.equal((yield* knownSegments(store, state)).size, 6)
    })
  )

  it.effect("keeps its runs in memory until the maximum flush interval has passed", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), { keepEntries: 2_000, keepMs: 30_000 })
      yield* commit(store, agent.state, 1)
      yield* agent.indexFlusher.runOnce
      yield* TestClock.adjust(logLimits.indexFlushMaxMs - 1)
      yield* agent.indexFlusher.runOnce
      assert.equal(agent.state.indexedAtSeq, 0)
      yield* TestClock.adjust(1)
      yield* agent.indexFlusher.runOnce
      assert.isAbove(agent.state.indexedAtSeq, 0)
    })
  )
})
