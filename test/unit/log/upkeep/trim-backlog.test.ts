/**
 * Goal: a long backlog of log rows to trim does not delay an index flush that is due.
 * Method: a memory store that trims one row a second, in test time.
 */
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { createLogState } from "#core/log/state/log-state.ts"
import { withLimits } from "../../../support/limits.ts"
import { advanceUntil } from "../../../support/until.ts"
import { appendDecided, appendEffects, oldestTrimmable, sequencerWith } from "./index-flusher-harness.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, idOf, NOW_MS, runOf } from "../log-builders.ts"
import { memoryStore, type Store } from "../log-harness.ts"

const BACKLOG_ROWS = 60

const REASONS_TO_FLUSH = [
  { reason: "memory is full", options: { residentRunsMax: 1 } },
  { reason: "the window is old", options: { maxMs: 1_000 } }
]

it.effect.each(REASONS_TO_FLUSH)("a flush does not wait for a long trim when $reason", ({ options }) =>
  Effect.gen(function* () {
    yield* withLimits({ logRowsPerTrim: 1 })
    const store = yield* memoryStore
    const state = createLogState(0)
    yield* appendEffects(store, state, genesisAt())
    yield* appendDecided(store, state, [createTopicOf("orders", 1, 1)], NOW_MS)
    const neverTrims = sequencerWith(store, state, { keepRows: 1_000 }).indexFlusher
    while (state.seq < 2 * BACKLOG_ROWS) yield* Effect.andThen(appendEffects(store, state, []), neverTrims.runOnce)

    const startsMs: Array<number> = []
    const slow: Store = {
      ...store,
      trim: (options) =>
        Effect.flatMap(
          Clock.currentTimeMillis,
          (nowMs) => (startsMs.push(nowMs), Effect.delay(store.trim(options), 1_000))
        )
    }
    yield* Effect.forkChild(sequencerWith(slow, state, options).indexFlusher.run)
    yield* advanceUntil("trimming starts", () => startsMs.length > 0, { withinMs: 1_000 })
    yield* appendDecided(store, state, [commitOf(1, [runOf([batchOf()], { topicId: idOf("topic", 1) })])], NOW_MS)
    assert.strictEqual(state.residentRuns, 1)
    yield* advanceUntil("the run is flushed", () => state.residentRuns === 0, { withinMs: 5_000 })
    yield* advanceUntil("trimming continues", () => startsMs.length > BACKLOG_ROWS, {
      withinMs: 2 * BACKLOG_ROWS * 1_000
    })
    assert.isAbove(yield* oldestTrimmable(store), BACKLOG_ROWS)
    assert.strictEqual(startsMs[1]! - startsMs[0]!, 1_250, "the trimmer pauses between two calls")
  })
)
