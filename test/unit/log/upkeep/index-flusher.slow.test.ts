/**
 * Goal: whatever happens to the flushing agent, every record can be found through the log state or an index page, all
 * agents have the same state, a new agent can start, and nothing that is still needed is deleted.
 * Method: seeded histories run on a memory store. A shadow log state that is never flushed provides the expected runs.
 * An agent crashes at each store call in turn, before or after the call takes effect, and another agent continues.
 * Frozen agents with stale states write and delete late.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import { digest } from "../../../support/log-digest.ts"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { loadNewestCheckpoint } from "#core/log/tail/load-checkpoint.ts"
import { UNTRIMMED_ROWS } from "#core/log/tail/row-chain.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogRow, MetadataError } from "#core/ports/metadata-store.ts"
import { temporaryFile } from "../../../contract/metadata-store/files.ts"
import { deleteCheckpoints, writeCheckpoint } from "../../../contract/metadata-store/rows.ts"
import {
  batchOf,
  commitOf,
  createTopicOf,
  genesisAt,
  idOf,
  NOW_MS,
  runOf,
  stateWithTopic,
  TOPIC
} from "../log-builders.ts"
import { memoryStore, type Store } from "../log-harness.ts"
import { historyOf } from "../log-history.ts"
import {
  appendEffects,
  appendDecided,
  catchUp,
  effectsOf,
  flushIndexAlong,
  oldestTrimmable,
  sequencerOf,
  sequencerWith,
  Shadow,
  step,
  type TestSequencer
} from "./index-flusher-harness.ts"
import { scaled } from "../../../support/random-runs.ts"

describe("an index flusher", () => {
  for (const seed of [1, 2, 3, 4].slice(0, scaled(2))) {
    it.effect(`keeps every record findable, and followers and new agents reach the same state, seed ${seed}`, () =>
      Effect.flatMap(memoryStore, (store) => flushIndexAlong(store, seed))
    )
  }

  it.live("keeps every record findable on SQLite too", () =>
    Effect.gen(function* () {
      yield* flushIndexAlong(yield* sqlite.make({ file: yield* temporaryFile, fsync: false }), 2)
    })
  )

  it.effect("keeps only recent runs in memory", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), { keepEntries: 10, keepMs: 1_000 })
      const { state } = agent
      for (let n = 1; n <= 30; n += 1) {
        yield* commit(agent, n)
        yield* agent.indexFlusher.runOnce
      }
      assert.equal(state.indexedSeq, 0, "no second has passed")
      yield* TestClock.adjust(1_000)
      yield* agent.indexFlusher.runOnce
      assert.deepEqual([state.indexedSeq, state.residentRuns], [1, 30], "the first window ends with the first entry")
      const before = state.seq
      for (let n = 31; n <= 45; n += 1) yield* commit(agent, n)
      yield* agent.indexFlusher.runOnce
      assert.equal(state.residentRuns, 45)
      yield* TestClock.adjust(1_000)
      yield* agent.indexFlusher.runOnce
      assert.deepEqual([state.indexedSeq, state.residentRuns], [before, 15])
    })
  )

  it.effect("flushes early if memory would exceed its limit", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const options = { keepEntries: 1_000_000, keepMs: 1_000_000, residentRunsMax: 20 }
      const agent = sequencerWith(store, yield* logWithTopic(store), options)
      for (let n = 1; n <= 200; n += 1) {
        yield* commit(agent, n)
        yield* agent.indexFlusher.runOnce
        assert.isAtMost(agent.state.residentRuns, 40)
      }
    })
  )

  it.effect("appends nothing in an idle shard", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store))
      for (let n = 1; n <= 40; n += 1) yield* commit(agent, n)
      const turns = Effect.forEach(Array.from({ length: 50 }), () =>
        Effect.andThen(TestClock.adjust(60_000), agent.indexFlusher.runOnce)
      )
      yield* turns
      const { seq } = agent.state
      yield* turns
      assert.equal(agent.state.seq, seq)
    })
  )

  it.effect("deletes the pages of deleted topics", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store))
      const { state } = agent
      const pageOf = (topicId: string) =>
        store.findIndexPage({ topicId, partition: 0, query: { kind: "offset", offset: 0 } })
      yield* appendDecided(store, state, [createTopicOf("kept", 2, 1)])
      for (let n = 1; n <= 30; n += 1) {
        const runs = [runOf([batchOf()]), runOf([batchOf()], { topicId: idOf("topic", 2) })]
        yield* appendDecided(store, state, [commitOf(n, runs)], NOW_MS)
        yield* agent.indexFlusher.runOnce
      }
      assert.isDefined(yield* pageOf(TOPIC))
      yield* appendEffects(store, state, [{ kind: "topic-deleted", topicId: TOPIC }])
      for (let n = 31; n <= 60; n += 1) {
        yield* appendDecided(store, state, [commitOf(n, [runOf([batchOf()], { topicId: idOf("topic", 2) })])])
        yield* agent.indexFlusher.runOnce
      }
      assert.isUndefined(yield* pageOf(TOPIC))
      assert.isDefined(yield* pageOf(idOf("topic", 2)))
    })
  )
})

/** Starts a log with a genesis entry and the topic "orders". */
const logWithTopic = Effect.fnUntraced(function* (store: Store) {
  const state = createLogState(0)
  yield* appendEffects(store, state, genesisAt())
  yield* appendDecided(store, state, [createTopicOf("orders")], NOW_MS)
  assert.equal(state.topicById(TOPIC)!.partitions.length, stateWithTopic().topicById(TOPIC)!.partitions.length)
  return state
})

const commit = (agent: TestSequencer, n: number) =>
  appendDecided(agent.store, agent.state, [commitOf(n, [runOf([batchOf()])], { createdAtMs: NOW_MS + n })], NOW_MS + n)

/** The store operations of the index flusher. A crash can happen at any of them. */
const OPERATIONS = [
  "writeSegmentLists",
  "writeIndexPages",
  "deleteIndexPages",
  "append",
  "writeCheckpointChunk",
  "checkpoints",
  "readCheckpointChunk",
  "deleteCheckpoints",
  "noteShard",
  "trim"
] as const

/** With `half`, only the first half of a write's pages or lists is stored. Other calls treat it as `after`. */
type When = "before" | "half" | "after"

/** Wraps the store for an agent that crashes at the given call, before or after that call takes effect. */
const crashing = (store: Store, at: { readonly call: number; readonly when: When }, seen: Array<string>): Store => {
  let calls = 0
  const crash = new MetadataError({ reason: "Unavailable", outcome: "indefinite", operation: "crash", cause: "crash" })
  const wrapped: Record<string, unknown> = { ...store }
  for (const operation of OPERATIONS) {
    const call = store[operation] as (argument: unknown) => Effect.Effect<unknown, MetadataError>
    const halved = (argument: unknown) => (Array.isArray(argument) ? argument.slice(0, argument.length >> 1) : argument)
    wrapped[operation] = (argument: unknown) =>
      Effect.suspend(() => {
        calls += 1
        if (calls < at.call) return call(argument)
        if (calls > at.call) return Effect.fail(crash)
        seen.push(operation)
        if (at.when === "before") return Effect.fail(crash)
        return Effect.andThen(call(at.when === "half" ? halved(argument) : argument), Effect.fail(crash))
      })
  }
  return wrapped as unknown as Store
}

/** Returns a history with many records up to its end, so that two agents can choose different window boundaries. */
const denseHistory = (seed: number) => {
  const history = effectsOf(seed, 130)
  const runsAt = (count: number): number => {
    const shadow = createLogState(0)
    for (const row of history.slice(0, count)) {
      const prevNonce = shadow.nonce
      applyRow(shadow, { ...row, seq: shadow.seq + 1, prevNonce })
    }
    return shadow.residentRuns
  }
  assert.isAtLeast(runsAt(90) - runsAt(70), 18, "records in what the agent that dies may cut")
  assert.isAtLeast(runsAt(115) - runsAt(90), 18, "records in what the next one goes on with")
  return history
}

describe("a crash", () => {
  for (const [seed, when] of [18, 22, 30]
    .slice(0, scaled(1))
    .flatMap((each) => (["before", "half", "after"] as const).map((w) => [each, w] as const))) {
    it.effect(`loses nothing at any step (${when}), and an agent with other options continues, seed ${seed}`, () =>
      Effect.gen(function* () {
        const history = denseHistory(seed)
        const seen: Array<string> = []
        for (let call = 1; ; call += 1) {
          const before = seen.length
          const isCutOff = yield* crashAndGoOn(history, { call, when }, seen)
          if (!isCutOff && seen.length === before) break
        }
        for (const operation of [
          "writeSegmentLists",
          "writeIndexPages",
          "append",
          "writeCheckpointChunk",
          "readCheckpointChunk",
          "trim"
        ]) {
          assert.include(seen, operation, "it was cut off there")
        }
      })
    )
  }
})

/** Crashes one agent at the given call, and lets another continue. Returns whether the first one's round failed. */
const crashAndGoOn = Effect.fnUntraced(function* (
  history: ReadonlyArray<LogRow>,
  at: { readonly call: number; readonly when: When },
  seen: Array<string>
) {
  const store = yield* memoryStore
  const shadow = new Shadow()
  const healthy = yield* sequencerOf(store)
  for (const [index, row] of history.slice(0, 90).entries()) {
    yield* step(healthy, shadow, row)
    if (index < 70) yield* healthy.indexFlusher.runOnce
  }
  const { state } = yield* sequencerOf(store)
  // This agent keeps more entries in memory than its successor, so it would choose an earlier end for a window.
  const options = { keepEntries: 14 }
  const isFailed = yield* Effect.exit(sequencerWith(crashing(store, at, seen), state, options).indexFlusher.runOnce)
  const next = yield* sequencerOf(store, { keepEntries: 3, checkpointEntries: 5, keepRows: 7 })
  for (const row of history.slice(90, 115)) {
    yield* step(next, shadow, row)
    yield* next.indexFlusher.runOnce
  }
  assert.isAbove(yield* shadow.assertFound(store, next.state), 20)
  assert.equal(digest((yield* sequencerOf(store)).state), digest(next.state), `call ${at.call}`)
  assert.equal(digest(yield* catchUp(store, healthy.state)), digest(next.state))
  return Exit.isFailure(isFailed)
})

describe("a deposed sequencer that still flushes", () => {
  for (const seed of [7, 8, 9].slice(0, scaled(1))) {
    it.effect(`writes only what its successor also writes, and deletes nothing that is needed, seed ${seed}`, () =>
      Effect.gen(function* () {
        const store = yield* memoryStore
        const shadow = new Shadow()
        const agent = yield* sequencerOf(store)
        // These keep fewer and more entries in memory than the sequencer, so they would end a window later or earlier.
        const others = [2, 14].map((keepEntries) => ({ keepEntries, checkpointEntries: 3 }))
        const frozen: Array<TestSequencer> = []
        let deposed = 0
        for (const [index, row] of effectsOf(seed).entries()) {
          const late = yield* sequencerOf(store, others[index % 2]!)
          yield* step(agent, shadow, row)
          // The deposed agent writes its pages, but the slot of its `indexed` entry is already taken.
          if (index % 3 === 0) {
            const ended = yield* Effect.exit(late.indexFlusher.runOnce)
            if (Exit.isFailure(ended)) {
              assert.include(String(ended.cause), "is taken")
              deposed += 1
            }
          } else if (index % 17 === 16) frozen.push(late)
          // The sequencer flushes rarely, so that the deposed agents find work and do it first.
          if (index % 11 === 10) yield* agent.indexFlusher.runOnce
        }
        assert.isAbove(deposed, 5)
        for (const late of frozen) yield* Effect.exit(late.indexFlusher.runOnce)
        assert.isAbove(yield* shadow.assertFound(store, agent.state), 100)
        assert.equal(digest((yield* sequencerOf(store)).state), digest(agent.state))
      })
    )
  }
})

describe("trimming", () => {
  it.effect("keeps the entries of all remembered segments, so that a retried commit gets its first result", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), { keepRows: 0 })
      for (let n = 1; n <= 100; n += 1) {
        yield* commit(agent, n)
        yield* agent.indexFlusher.runOnce
      }
      const oldest = agent.state.segments.oldestSeq()!
      const oldestRow = yield* oldestTrimmable(store)
      assert.equal(oldest, 3, "all are within the orphan horizon")
      assert.equal(oldestRow, oldest)
      yield* appendDecided(
        store,
        agent.state,
        [commitOf(900, [runOf([batchOf()])], { createdAtMs: NOW_MS + 700_000 })],
        NOW_MS + 700_000
      )
      for (let n = 0; n < 40; n += 1) {
        yield* appendEffects(store, agent.state, [])
        yield* agent.indexFlusher.runOnce
      }
      const first = yield* oldestTrimmable(store)
      assert.isAbove(first, 50)
      assert.isAtMost(first, agent.state.segments.oldestSeq()!)
    })
  )

  it.effect("stops at the older checkpoint, and removes nothing while the checkpoints are unreadable", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const damaged = { ...store } as { -readonly [K in keyof Store]: Store[K] }
      damaged.readCheckpointChunk = (at) =>
        Effect.map(store.readCheckpointChunk(at), (bytes) => {
          if (bytes !== undefined) bytes[bytes.length - 1] = bytes[bytes.length - 1]! ^ 1
          return bytes
        })
      const agent = sequencerWith(damaged, yield* logWithTopic(store), { keepRows: 0 })
      for (let n = 1; n <= 60; n += 1) {
        yield* appendDecided(store, agent.state, [], NOW_MS)
        yield* agent.indexFlusher.runOnce
      }
      assert.isAbove((yield* store.checkpoints(0)).length, 0)
      assert.equal(yield* oldestTrimmable(store), 2)
      const healthy = sequencerWith(store, agent.state, { keepRows: 0 })
      for (let n = 1; n <= 60; n += 1) {
        yield* appendEffects(store, agent.state, [])
        yield* healthy.indexFlusher.runOnce
      }
      const kept = yield* store.checkpoints(0)
      assert.equal(kept.length, 2)
      const first = yield* oldestTrimmable(store)
      assert.equal(first, Math.min(kept[1]!.seq, kept[0]!.seq - UNTRIMMED_ROWS) + 1)
    })
  )

  it.effect("ignores checkpoints that are stored intact but contain an invalid state", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), { keepRows: 0 })
      const { state } = agent
      const goOn = Effect.fnUntraced(function* () {
        for (let n = 1; n <= 60; n += 1) {
          yield* appendDecided(store, state, [], NOW_MS)
          yield* agent.indexFlusher.runOnce
        }
      })
      // This makes the state invalid, so every agent would reject its checkpoint.
      state.deletedTopicIds.set(TOPIC, 0)
      yield* goOn()
      assert.equal(yield* oldestTrimmable(store), 2)
      const written = yield* store.checkpoints(0)
      assert.isAbove(written.length, 2)
      assert.isBelow(written.length, 6, "one that does not count is not followed by another at once")
      state.deletedTopicIds.delete(TOPIC)
      yield* goOn()
      assert.isAbove(yield* oldestTrimmable(store), 60)
      assert.equal(digest((yield* sequencerOf(store)).state), digest(state))
    })
  )

  it.effect("keeps the newest rows, for agents that lag behind", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const agent = sequencerWith(store, yield* logWithTopic(store), { keepRows: 40 })
      for (let n = 1; n <= 150; n += 1) {
        yield* appendEffects(store, agent.state, [])
        yield* agent.indexFlusher.runOnce
        const first = yield* oldestTrimmable(store)
        assert.isAtMost(first, Math.max(2, agent.state.seq - 40 + 1))
      }
      assert.isAbove(yield* oldestTrimmable(store), 50)
    })
  )

  it.effect("records its position in the database before it deletes rows", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const state = yield* logWithTopic(store)
      const holder = { name: "agent-1", session: idOf("nonce", 1), region: "east" }
      yield* appendEffects(store, state, [{ kind: "epoch-begun", holder }])
      const agent = sequencerWith(store, state, { keepRows: 3, homeRegion: "west" })
      for (let n = 1; n <= 80; n += 1) {
        yield* appendEffects(store, state, [])
        yield* agent.indexFlusher.runOnce
      }
      const first = yield* oldestTrimmable(store)
      const [note] = yield* store.shardNotes
      const expected = { shard: 0, epoch: 1, holder: "agent-1", holderRegion: "east", homeRegion: "west" }
      assert.deepEqual(note, { ...expected, trimmedSeq: first - 1 })
    })
  )
})

describe("loading a checkpoint", () => {
  const storeWithCheckpoints = Effect.gen(function* () {
    const store = yield* memoryStore
    const { rows } = historyOf(3)
    for (const row of rows) yield* store.append(row)
    const state = createLogState(0)
    for (const row of rows.slice(0, 100)) applyRow(state, row)
    yield* writeCheckpoint(store, { shard: 0, seq: 100, chunks: encodeCheckpoint(state) })
    for (const row of rows.slice(100, 200)) applyRow(state, row)
    return { store, chunks: encodeCheckpoint(state) }
  })

  it.effect("returns the newest valid one after the given seq", () =>
    Effect.gen(function* () {
      const { store, chunks } = yield* storeWithCheckpoints
      const seqAfter = (after: number) =>
        Effect.map(loadNewestCheckpoint({ store, shard: 0, after }), (loaded) => loaded?.seq)
      assert.equal(yield* seqAfter(0), 100)
      assert.isUndefined(yield* seqAfter(100))
      yield* writeCheckpoint(store, { shard: 0, seq: 200, chunks })
      assert.equal(yield* seqAfter(0), 200)
      assert.equal(yield* seqAfter(150), 200)
      assert.isUndefined(yield* loadNewestCheckpoint({ store, shard: 1, after: 0 }))
    })
  )

  it.effect("falls back to the previous one if the newest is damaged, has a newer format or has a wrong seq", () =>
    Effect.gen(function* () {
      const { chunks } = yield* storeWithCheckpoints
      const flipped = Buffer.from(chunks[0]!)
      flipped[flipped.length >> 1] = flipped[flipped.length >> 1]! ^ 4
      const newer = Buffer.from(chunks[0]!)
      newer[4] = 9
      for (const [seq, bad] of [
        [200, [flipped]],
        [200, [newer]],
        [201, chunks]
      ] as const) {
        const { store } = yield* storeWithCheckpoints
        yield* writeCheckpoint(store, { shard: 0, seq, chunks: bad })
        assert.equal((yield* loadNewestCheckpoint({ store, shard: 0, after: 0 }))?.seq, 100)
      }
    })
  )

  it.effect("falls back to the previous one if the log row of the newest was lost or replaced", () =>
    Effect.gen(function* () {
      const { store, chunks } = yield* storeWithCheckpoints
      yield* writeCheckpoint(store, { shard: 0, seq: 200, chunks })
      const seqNow = Effect.map(loadNewestCheckpoint({ store, shard: 0, after: 0 }), (loaded) => loaded?.seq)
      assert.equal(yield* seqNow, 200)
      const [before] = yield* store.read({ shard: 0, after: 198, limit: 1 })
      while ((yield* store.cut({ shard: 0, after: 199 })) > 0);
      assert.equal(yield* seqNow, 100)
      yield* store.append({ ...before!, seq: 200, nonce: idOf("nonce", 9_999), prevNonce: before!.nonce })
      assert.equal(yield* seqNow, 100)
    })
  )

  it.effect("searches again if the checkpoint is deleted while it is being read", () =>
    Effect.gen(function* () {
      const { store, chunks } = yield* storeWithCheckpoints
      let isFirst = true
      const racing: Store = {
        ...store,
        readCheckpointChunk: (at) =>
          Effect.suspend(() => {
            if (!isFirst) return store.readCheckpointChunk(at)
            isFirst = false
            return Effect.andThen(
              Effect.andThen(
                writeCheckpoint(store, { shard: 0, seq: 200, chunks }),
                deleteCheckpoints(store, { shard: 0, before: 200 })
              ),
              store.readCheckpointChunk(at)
            )
          })
      }
      assert.equal((yield* loadNewestCheckpoint({ store: racing, shard: 0, after: 0 }))?.seq, 200)
    })
  )
})

describe("the flusher's loop", () => {
  it.effect("backs off after failures, recovers, and stops when it is interrupted", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const state = yield* logWithTopic(store)
      let isAway = true
      let attempts = 0
      const away: Store = {
        ...store,
        writeIndexPages: (pages) =>
          Effect.suspend(() => {
            attempts += 1
            const error = { reason: "Unavailable", outcome: "definite", operation: "x", cause: "away" } as const
            return isAway ? Effect.fail(new MetadataError(error)) : store.writeIndexPages(pages)
          })
      }
      const agent = sequencerWith(away, state, { keepEntries: 2 })
      for (let n = 1; n <= 30; n += 1) yield* commit(agent, n)
      const fiber = yield* Effect.forkChild(agent.indexFlusher.run, { startImmediately: true })
      // The first pass notes the end of the window that later passes try to flush.
      yield* TestClock.adjust(1)
      for (let n = 31; n <= 40; n += 1) yield* commit(agent, n)
      yield* TestClock.adjust(logLimits.indexFlushBackoffMaxMs * 10)
      assert.isAtLeast(attempts, 5)
      assert.isAtMost(attempts, 40)
      isAway = false
      yield* TestClock.adjust(logLimits.indexFlushBackoffMaxMs)
      assert.isAbove(state.indexedSeq, 20)
      yield* Fiber.interrupt(fiber)
    })
  )
})
