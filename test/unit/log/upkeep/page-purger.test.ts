/**
 * Goal: purging a large topic does not delay index flushes, and no page is left behind by a failure or a new sequencer.
 * Method: a memory store whose deletions hang or fail on demand, with small deletion batches.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { createLogState } from "#core/log/state/log-state.ts"
import { type IndexPageCursor, MetadataError } from "#core/ports/metadata-store.ts"
import { addToBacklog, readBacklog } from "#core/log/upkeep/page-purger.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { withLimits } from "../../../support/limits.ts"
import { advanceUntil } from "../../../support/until.ts"
import { appendDecided, appendEffects, sequencerWith } from "./index-flusher-harness.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, idOf, NOW_MS, runOf } from "../log-builders.ts"
import { memoryStore, type Store } from "../log-harness.ts"

const AT_ONCE = { keepEntries: 0, maxMs: 0, checkpointEntries: 1_000_000 }
const [OLD, NEWER, LIVE] = [idOf("topic", 1), idOf("topic", 2), idOf("topic", 3)]
const PAGES = 6

/** Three topics with pages, of which the first two are deleted. */
const withDeletedTopics = Effect.gen(function* () {
  yield* withLimits({ indexPagesPerDelete: 2 })
  const store = yield* memoryStore
  const state = createLogState(0)
  yield* appendEffects(store, state, genesisAt())
  yield* appendDecided(
    store,
    state,
    [1, 2, 3].map((n) => createTopicOf(`t-${n}`, n, 1)),
    NOW_MS
  )
  for (const topicId of [OLD, NEWER]) {
    const page = { topicId, partition: 0, maxTimestampMs: 0, page: Uint8Array.of(1) }
    yield* store.writeIndexPages(
      Array.from({ length: PAGES }, (_, n) => ({ ...page, baseOffset: n, nextOffset: n + 1 }))
    )
    yield* appendEffects(store, state, [{ kind: "topic-deleted", topicId }])
  }
  const hasPages = (topicId: string): boolean =>
    Effect.runSync(store.findIndexPage({ topicId, partition: 0, query: { kind: "offset", offset: PAGES } })) !==
    undefined
  return { store, state, hasPages }
})

describe("the pages of a purged topic", () => {
  it.effect("do not delay the flush of other topics, and are deleted by the next sequencer", () =>
    Effect.gen(function* () {
      const { store, state, hasPages } = yield* withDeletedTopics
      const hanging: Store = { ...store, deleteIndexPages: () => Effect.never }
      yield* appendDecided(store, state, [commitOf(1, [runOf([batchOf()], { topicId: LIVE })])], NOW_MS)
      assert.strictEqual(state.residentRuns, 1)
      const first = yield* Effect.forkChild(sequencerWith(hanging, state, AT_ONCE).indexFlusher.run)
      yield* advanceUntil("the live topic is flushed", () => state.residentRuns === 0, { withinMs: 1_000 })
      yield* Fiber.interrupt(first)
      assert.isTrue(hasPages(OLD) && hasPages(NEWER))
      yield* Effect.forkChild(sequencerWith(store, state, AT_ONCE).indexFlusher.run)
      yield* advanceUntil("the pages are deleted", () => !hasPages(OLD) && !hasPages(NEWER), { withinMs: 1_000 })
    })
  )

  it.effect("are deleted in batches, and a failure does not reset the cursor", () =>
    Effect.gen(function* () {
      const { store, state, hasPages } = yield* withDeletedTopics
      const cursors: Array<IndexPageCursor | undefined> = []
      const timedOut = new MetadataError({
        reason: "TimedOut",
        outcome: "indefinite",
        operation: "delete",
        cause: "slow"
      })
      const failingOnce: Store = {
        ...store,
        deleteIndexPages: (topicId, after) =>
          topicId === OLD && cursors.push(after) === 2 ? Effect.fail(timedOut) : store.deleteIndexPages(topicId, after)
      }
      yield* Effect.forkChild(sequencerWith(failingOnce, state, AT_ONCE).indexFlusher.run)
      yield* appendDecided(store, state, [commitOf(1, [runOf([batchOf()], { topicId: LIVE })])], NOW_MS)
      yield* advanceUntil("the pages are deleted", () => !hasPages(OLD), { withinMs: 1_000 })
      assert.deepStrictEqual(
        cursors.slice(0, 4).map((cursor) => cursor?.baseOffset),
        [undefined, 1, 1, 3]
      )
    })
  )

  it.effect(
    "do not delay the flush that forgets the topic's id, and the next sequencer finds them in the backlog",
    () =>
      Effect.gen(function* () {
        yield* withLimits({ deletedTopicIdsKept: 1, purgeBacklogRowsPerRead: 1 })
        const { store, state, hasPages } = yield* withDeletedTopics
        yield* appendEffects(store, state, [{ kind: "topic-deleted", topicId: LIVE }])
        const hanging: Store = { ...store, deleteIndexPages: () => Effect.never }
        const first = yield* Effect.forkChild(sequencerWith(hanging, state, AT_ONCE).indexFlusher.run)
        yield* advanceUntil("the ids are forgotten", () => state.deletedTopicIds.size === 1, { withinMs: 1_000 })
        yield* Fiber.interrupt(first)
        assert.deepEqual([OLD, NEWER].map(hasPages), [true, true])
        assert.isDefined(yield* readBacklog({ shard: 0, store }, state.seq))
        yield* sequencerWith(store, state, AT_ONCE).indexFlusher.runOnce
        assert.deepEqual([OLD, NEWER].map(hasPages), [false, false])
        assert.isUndefined(yield* readBacklog({ shard: 0, store }, state.seq))
      })
  )

  it.effect("stay if the backlog names a topic that exists again, or if its row is damaged", () =>
    Effect.gen(function* () {
      yield* withLimits({ deletedTopicIdsKept: 2 })
      const { store, state, hasPages } = yield* withDeletedTopics
      const row = { partition: 0, baseOffset: 1, nextOffset: 2, maxTimestampMs: 0, page: Buffer.alloc(30) }
      yield* store.writeIndexPages([LIVE, UUID_ZERO].map((topicId) => ({ ...row, topicId })))
      yield* addToBacklog({ shard: 0, store }, [{ topicId: LIVE, seq: 2 }])
      yield* appendDecided(store, state, [commitOf(1, [runOf([batchOf()], { topicId: LIVE })])], NOW_MS)
      const logs = new LogCollector()
      const { runOnce } = sequencerWith(store, state, AT_ONCE).indexFlusher
      yield* Effect.provide(Effect.andThen(runOnce, runOnce), logs.layer)
      assert.isUndefined(yield* readBacklog({ shard: 0, store }, state.seq))
      assert.isTrue(hasPages(LIVE))
      assert.isTrue(logs.entries.some(({ event }) => event === "index.page_damaged"))
    })
  )

  it.effect("are deleted while the deletion of another topic hangs", () =>
    Effect.gen(function* () {
      const { store, state, hasPages } = yield* withDeletedTopics
      const hanging: Store = {
        ...store,
        deleteIndexPages: (topicId, after) =>
          topicId === NEWER ? Effect.never : store.deleteIndexPages(topicId, after)
      }
      yield* appendDecided(store, state, [commitOf(1, [runOf([batchOf()], { topicId: LIVE })])], NOW_MS)
      yield* Effect.forkChild(sequencerWith(hanging, state, AT_ONCE).indexFlusher.run)
      yield* advanceUntil("the pages are deleted", () => !hasPages(OLD), { withinMs: 1_000 })
    })
  )
})
