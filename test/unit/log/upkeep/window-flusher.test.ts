/**
 * Goal: a window's pages are the same however they are divided, are written concurrently, and wait for no other job.
 * Method: a memory store whose calls hang, fail or take test time, with small shares.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { type IndexPage, MetadataError } from "#core/ports/metadata-store.ts"
import { withLimits } from "../../../support/limits.ts"
import { advanceUntil } from "../../../support/until.ts"
import { appendDecided, appendEffects, sequencerWith } from "./index-flusher-harness.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, NOW_MS, runOf } from "../log-builders.ts"
import { memoryStore, type Store } from "../log-harness.ts"

const PARTITIONS = 12
const ROUNDS = 7
const FLUSH_ONLY = { keepEntries: 0, checkpointEntries: Infinity }
/** Only the number of runs makes a flush due. */
const PATIENT = { keepEntries: Infinity, checkpointEntries: Infinity, intervalMs: 1_000 }
const AWAY = new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "write", cause: "away" })

/** Commits one run to every partition. */
const produce = (store: Store, state: MutableLogState) => {
  const runs = state
    .storedTopics()
    .flatMap(({ topicId, partitions }) => partitions.map(({ partition }) => runOf([batchOf()], { topicId, partition })))
  return appendDecided(store, state, [commitOf(state.seq, runs)], NOW_MS)
}

/** Returns a log with two topics, whose next window has `ROUNDS` runs in each partition. */
const withWindow = Effect.gen(function* () {
  const store = yield* memoryStore
  const state = createLogState(0)
  yield* appendEffects(store, state, genesisAt())
  const topics = [createTopicOf("a", 1, PARTITIONS / 2), createTopicOf("b", 2, PARTITIONS / 2)]
  yield* appendDecided(store, state, topics, NOW_MS)
  for (let round = 0; round < ROUNDS; round += 1) yield* produce(store, state)
  yield* sequencerWith(store, state, FLUSH_ONLY).indexFlusher.runOnce
  yield* appendEffects(store, state, [])
  return { store, state }
})

const pagesWrittenWith = Effect.fnUntraced(function* (limits: Parameters<typeof withLimits>[0]) {
  yield* withLimits(limits)
  const { store, state } = yield* withWindow
  const pages: Array<IndexPage> = []
  const recording: Store = { ...store, writeIndexPages: (some) => Effect.sync(() => void pages.push(...some)) }
  yield* sequencerWith(recording, state, FLUSH_ONLY).indexFlusher.runOnce
  return pages.toSorted(
    (a, b) => a.topicId.localeCompare(b.topicId) || a.partition - b.partition || a.baseOffset - b.baseOffset
  )
}, Effect.scoped)

describe("the flush of a window", () => {
  it.effect("writes each page once and with the same bytes, whatever the sizes of shares, statements and slices", () =>
    Effect.gen(function* () {
      const whole = yield* pagesWrittenWith({})
      assert.deepEqual(
        whole.map(({ baseOffset }) => baseOffset),
        Array.from({ length: PARTITIONS }, () => [0, 3, 6]).flat()
      )
      assert.deepEqual(yield* pagesWrittenWith({ indexShareRuns: 1, indexPagesPerWrite: 2 }), whole)
      assert.deepEqual(yield* pagesWrittenWith({ indexShareRuns: 35, indexPageBytesPerWrite: 300 }), whole)
      assert.deepEqual(yield* pagesWrittenWith({ encodedRunsPerSlice: 1, residentRunsPerSlice: 1 }), whole)
    })
  )

  it.effect("has four statements in flight, and lets them finish when one fails", () =>
    Effect.gen(function* () {
      yield* withLimits({ indexShareRuns: ROUNDS })
      const { store, state } = yield* withWindow
      const calls = { started: 0, inFlight: 0, most: 0 }
      const writeIndexPages = Effect.fnUntraced(function* (pages: ReadonlyArray<IndexPage>) {
        if (++calls.started === 6) return yield* AWAY
        calls.most = Math.max(calls.most, ++calls.inFlight)
        yield* Effect.delay(store.writeIndexPages(pages), 65)
        calls.inFlight -= 1
      })
      yield* Effect.forkChild(sequencerWith({ ...store, writeIndexPages }, state, FLUSH_ONLY).indexFlusher.run)
      yield* advanceUntil("the window is flushed", () => state.residentRuns === 0)
      assert.deepEqual(calls, { started: PARTITIONS + 1, inFlight: 0, most: 4 })
    })
  )

  it.effect("lets other work run while it encodes the pages of one statement", () =>
    Effect.gen(function* () {
      yield* withLimits({ encodedRunsPerSlice: 1 })
      const { store, state } = yield* withWindow
      const flush = yield* Effect.forkChild(sequencerWith(store, state, FLUSH_ONLY).indexFlusher.runOnce)
      let turns = 0
      for (; flush.pollUnsafe() === undefined; turns += 1) yield* Effect.yieldNow
      yield* Fiber.join(flush)
      assert.isAtLeast(turns, 3 * PARTITIONS)
    })
  )

  it.effect("does not wait for a checkpoint that hangs", () =>
    Effect.gen(function* () {
      const { store, state } = yield* withWindow
      let isHanging = false
      const hanging: Store = { ...store, writeCheckpointChunk: () => ((isHanging = true), Effect.never) }
      yield* Effect.forkChild(sequencerWith(hanging, state, { maxMs: 0, checkpointEntries: 1 }).indexFlusher.run)
      yield* advanceUntil("the checkpoint hangs", () => isHanging)
      yield* produce(store, state)
      yield* advanceUntil("the runs leave memory", () => state.residentRuns === 0, { withinMs: 100 })
    })
  )

  it.effect("is retried within two seconds if memory fills during a long backoff", () =>
    Effect.gen(function* () {
      const { store, state } = yield* withWindow
      let failures = 0
      const failing: Store = {
        ...store,
        writeIndexPages: (pages) => (++failures <= 5 ? Effect.fail(AWAY) : store.writeIndexPages(pages))
      }
      const options = { ...PATIENT, maxMs: 0, residentRunsMax: 2 * PARTITIONS * (ROUNDS + 1) }
      yield* Effect.forkChild(sequencerWith(failing, state, options).indexFlusher.run)
      yield* advanceUntil("the backoff is long", () => failures === 5, { stepMs: 1_000 })
      yield* produce(store, state)
      yield* advanceUntil("the flush is retried", () => failures > 5, { stepMs: 100, withinMs: 2_000 })
    })
  )

  it.effect("keeps the runs in memory at about half of the limit under a steady load", () =>
    Effect.gen(function* () {
      const { store, state } = yield* withWindow
      const { runOnce } = sequencerWith(store, state, { ...PATIENT, residentRunsMax: 20 * PARTITIONS }).indexFlusher
      const residentRounds: Array<number> = []
      for (let round = 0; round < 60; round += 1) {
        yield* Effect.andThen(produce(store, state), runOnce)
        if (round > 20) residentRounds.push(state.residentRuns / PARTITIONS)
      }
      assert.isAtLeast(Math.min(...residentRounds), 9)
      assert.isAtMost(Math.max(...residentRounds), 20)
    })
  )

  it.effect("is followed by a checkpoint once enough runs have been flushed, however few entries they took", () =>
    Effect.gen(function* () {
      yield* withLimits({ checkpointRuns: PARTITIONS * (ROUNDS + 1) })
      const { store, state } = yield* withWindow
      const { runOnce } = sequencerWith(store, state, FLUSH_ONLY).indexFlusher
      const counts: Array<number> = []
      for (let round = 0; round < 4; round += 1) {
        yield* Effect.andThen(produce(store, state), runOnce)
        counts.push((yield* store.checkpoints(0)).length)
      }
      assert.deepEqual(counts, [0, 1, 1, 1])
    })
  )
})

describe("an early flush for compaction", () => {
  const COMPACT = { "cleanup.policy": "compact" }

  /** Writes 1 MiB to a topic, and counts the flushes in the next 20 seconds. Moving the run to a page takes two. */
  const countFlushes = Effect.fnUntraced(function* (configs: Readonly<Record<string, string>>) {
    const store = yield* memoryStore
    const state = createLogState(0)
    yield* appendEffects(store, state, genesisAt())
    const topic = { ...createTopicOf("a"), configs: Object.entries(configs) }
    const commit = commitOf(1, [runOf([batchOf()], { byteLength: 2 ** 20 })])
    yield* appendDecided(store, state, [{ kind: "raise-format", level: FORMAT_LEVEL }, topic, commit], NOW_MS)
    const { seq } = state
    const { indexFlusher } = sequencerWith(store, state, PATIENT)
    for (let second = 0; second < 20; second++) yield* Effect.andThen(indexFlusher.runOnce, TestClock.adjust(1_000))
    return state.seq - seq
  })

  it.effect.each([
    { configs: { ...COMPACT, "segment.ms": "100" }, flushes: 2 },
    { configs: { ...COMPACT, "max.compaction.lag.ms": "10000" }, flushes: 2 },
    { configs: { ...COMPACT, "segment.bytes": "1048576" }, flushes: 2 },
    { configs: { ...COMPACT, "segment.bytes": "2097152" }, flushes: 0 },
    { configs: COMPACT, flushes: 0 },
    { configs: { "segment.ms": "100" }, flushes: 0 }
  ])("happens $flushes times with $configs", ({ configs, flushes }) =>
    Effect.map(countFlushes(configs), (count) => assert.equal(count, flushes))
  )

  it.effect("waits when its budget is used up", () =>
    Effect.gen(function* () {
      yield* withLimits({ earlyFlushRunsBurst: 60 })
      assert.equal(yield* countFlushes({ ...COMPACT, "segment.ms": "100" }), 1)
    })
  )
})
