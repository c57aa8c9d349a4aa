/**
 * Goal: an agent starts however slow its link to the database is, as long as it makes progress.
 * Method: the log's checkpoint has many chunks, and each read of a chunk is delayed in virtual time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { withLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { batchOf, commitOf, createTopicOf, runOf } from "../log-builders.ts"
import { agentOf, inTime, makeWorld, nowMs, setClock, type Store } from "../log-harness.ts"

const CHUNK_MS = 400

const indexFlusher = { keepEntries: 4, keepMs: 10, intervalMs: 20, checkpointEntries: 5, keepRows: 5 }

/** Builds a log whose newest checkpoint takes longer to read than the timeout for a start without progress. */
const withLargeCheckpoint = Effect.gen(function* () {
  yield* setClock
  yield* withLimits({ checkpointChunkBytesMax: 100, logStartMs: 15 * CHUNK_MS })
  const world = yield* makeWorld
  const first = yield* inTime(agentOf(world, { indexFlusher }))
  yield* inTime(first.log.submit(createTopicOf("orders")))
  for (let segment = 1; segment <= 60; segment++) {
    const createdAtMs = first.log.nowMs()
    yield* inTime(first.log.submit(commitOf(segment, [runOf([batchOf()])], { createdAtMs })))
  }
  yield* inTime(Effect.sleep(1_000))
  const [newest] = yield* Effect.orDie(world.store.checkpoints(0))
  assert.isAbove(newest!.chunkCount * CHUNK_MS, logLimits.logStartMs * 1.2)
  return { world, first, chunkCount: newest!.chunkCount }
})

/** Delays each read of a checkpoint chunk. `fault` gets the number of the read, and can make it fail. */
const slowStore = (store: Store, fault: (call: number) => Effect.Effect<void, MetadataError> = () => Effect.void) => {
  const counts = { calls: 0, chunks: 0 }
  const slow: Store = {
    ...store,
    readCheckpointChunk: (asked) =>
      Effect.suspend(() => {
        counts.calls += 1
        return Effect.andThen(fault(counts.calls), Effect.delay(store.readCheckpointChunk(asked), CHUNK_MS))
      }).pipe(Effect.tap(() => Effect.sync(() => (counts.chunks += 1))))
  }
  return { slow, counts }
}

const unavailable = new MetadataError({
  reason: "Unavailable",
  outcome: "definite",
  operation: "readCheckpointChunk",
  cause: "reset"
})

describe("a starting agent", () => {
  it.effect("reads each chunk of a large checkpoint once over a slow link, although some reads fail", () =>
    Effect.gen(function* () {
      const { world, first, chunkCount } = yield* withLargeCheckpoint
      const { slow, counts } = slowStore(world.store, (call) => (call % 10 === 0 ? unavailable : Effect.void))
      const startMs = yield* nowMs
      const late = yield* inTime(agentOf(world, { store: slow, region: "west" }))
      assert.isAbove((yield* nowMs) - startMs, logLimits.logStartMs)
      assert.strictEqual(counts.chunks, chunkCount)
      assert.strictEqual(digest(late.log.state as MutableLogState), digest(first.log.state as MutableLogState))
    })
  )

  it.effect("gives up if the database stops responding", () =>
    Effect.gen(function* () {
      const { world } = yield* withLargeCheckpoint
      const { slow } = slowStore(world.store, (call) => (call > 5 ? Effect.never : Effect.void))
      const startMs = yield* nowMs
      const exit = yield* inTime(Effect.exit(agentOf(world, { store: slow, region: "west" })))
      assert.isTrue(Exit.isFailure(exit))
      assert.isBelow((yield* nowMs) - startMs, 2 * logLimits.logStartMs + 5 * CHUNK_MS)
    })
  )

  it.effect("requests fewer rows if a large read times out", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const first = yield* inTime(agentOf(world))
      yield* inTime(first.log.submit(createTopicOf("orders")))
      for (let segment = 1; segment <= 40; segment++) {
        const createdAtMs = first.log.nowMs()
        yield* inTime(first.log.submit(commitOf(segment, [runOf([batchOf()])], { createdAtMs })))
      }
      const slow: Store = {
        ...world.store,
        read: (range) =>
          Effect.flatMap(world.store.read(range), (rows) =>
            rows.length <= 10 ? Effect.succeed(rows) : Effect.andThen(Effect.sleep(limits.metadataTimeoutMs), timedOut)
          )
      }
      const late = yield* inTime(agentOf(world, { store: slow, region: "west" }))
      assert.strictEqual(digest(late.log.state as MutableLogState), digest(first.log.state as MutableLogState))
    })
  )
})

const timedOut = new MetadataError({ reason: "TimedOut", outcome: "definite", operation: "read", cause: "slow" })
