/**
 * Goal: the records of inline topics leave the log and the checkpoints of an idle cluster in a bounded time.
 * Method: an index flusher with the default limits runs on a memory store in test time, and the test searches the store.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type Command } from "#core/log/format/command.ts"
import { logLimits } from "#core/log/limits.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { limits } from "#core/model/limits.ts"
import { withLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { appendDecided, appendEffects, catchUp } from "./index-flusher-harness.ts"
import { inlineCommitOf, nextPack, setInlineOf } from "../features/inline/inline-builders.ts"
import { createTopicOf, genesisAt, NOW_MS } from "../log-builders.ts"
import { memoryStore } from "../log-harness.ts"

const SECRET = "a record that must not stay"

/** The log has one inline record, which is also in a checkpoint, and is not packed yet. */
const start = Effect.gen(function* () {
  const store = yield* memoryStore
  const state = createLogState(0)
  const clock = { nowMs: NOW_MS }
  const submit = (command: Command) =>
    Effect.suspend(() => appendDecided(store, state, [command], clock.nowMs)).pipe(
      Effect.map(([result]) => result),
      Effect.orDie
    )
  yield* appendEffects(store, state, genesisAt())
  yield* Effect.forEach([createTopicOf("orders"), { kind: "raise-format", level: 5 }], submit)
  yield* Effect.forEach([setInlineOf(state, "true"), inlineCommitOf(1, [{ value: SECRET }])], submit)
  const parts = { store, state: () => state, shard: 0, options: { homeRegion: "east" } }
  const flusher = makeIndexFlusher({ ...parts, submit, noteTime: submit({ kind: "note-time" }) })
  yield* flusher.checkpoint
  yield* flusher.runOnce
  const wait = Effect.fnUntraced(function* (ms: number, logMs = ms) {
    clock.nowMs += logMs
    yield* TestClock.adjust(ms)
    yield* flusher.runOnce
  })
  const tablesWithRecord = Effect.gen(function* () {
    const rows = yield* store.read({ shard: 0, after: 0, limit: 100 })
    const checkpoints = yield* store.checkpoints(0)
    const chunks = yield* Effect.forEach(checkpoints, ({ seq }) =>
      store.readCheckpointChunk({ shard: 0, seq, chunk: 0 })
    )
    const tables = Object.entries({ log: rows.map(({ entry }) => entry), checkpoints: chunks })
    return tables.filter(([, all]) => all.some((bytes) => Buffer.from(bytes!).includes(SECRET))).map(([name]) => name)
  })
  const pack = (isDeferred = false) => {
    const { pack: next, bytes } = nextPack(state, clock.nowMs)
    return submit({ kind: "pack-runs", pack: next, ...(isDeferred ? { deferredBytes: bytes } : {}) })
  }
  return { store, state, submit, wait, pack, tablesWithRecord }
})

it.effect("an idle cluster removes an inline record after the time limit, and then appends nothing more", () =>
  Effect.gen(function* () {
    const { store, state, wait, pack, tablesWithRecord } = yield* start
    const lagging = yield* catchUp(store, createLogState(0))
    yield* pack()
    yield* wait(logLimits.inlineRowsKeptMs - 1)
    assert.deepEqual(yield* tablesWithRecord, ["log", "checkpoints"])
    yield* wait(1)
    assert.deepEqual(yield* tablesWithRecord, [])
    for (const agent of [lagging, createLogState(0)]) assert.equal(digest(yield* catchUp(store, agent)), digest(state))
    yield* wait(logLimits.inlineRowsKeptMs)
    const { seq } = state
    for (let round = 0; round < 3; round++) yield* wait(logLimits.inlineRowsKeptMs)
    assert.equal(state.seq, seq)
  })
)

it("the limits keep the promise of 30 minutes, and PostgreSQL's ring outlasts its rows", () => {
  const { postgresPartOpenMs, postgresRingParts } = metadataStoreLimits
  const storedMs = 2 * logLimits.inlineRowsKeptMs + postgresPartOpenMs
  assert.isBelow(storedMs, 30 * 60_000)
  assert.isBelow(storedMs, postgresRingParts * postgresPartOpenMs)
  assert.isAbove(logLimits.inlineRowsKeptMs, limits.orphanHorizonMs)
})

it.effect("a checkpoint is due after enough inline bytes, however few entries they took", () =>
  Effect.gen(function* () {
    yield* withLimits({ checkpointInlineBytes: 1_000 })
    const { store, state, submit, wait, pack } = yield* start
    yield* Effect.andThen(pack(), submit({ kind: "indexed", throughSeq: 1 }))
    const isCheckpointedAfter = Effect.fnUntraced(function* (number: number) {
      yield* Effect.andThen(submit(inlineCommitOf(number, [{ value: "x".repeat(600) }])), wait(1))
      return (yield* store.checkpoints(0))[0]!.seq === state.seq
    })
    assert.deepEqual(yield* Effect.forEach([2, 3, 4], isCheckpointedAfter), [false, true, false])
  })
)

it.effect("a row stays while a retry of its commit may need it, and is removed later", () =>
  Effect.gen(function* () {
    const { wait, pack, tablesWithRecord } = yield* start
    yield* pack()
    yield* wait(logLimits.inlineRowsKeptMs, 0)
    assert.include(yield* tablesWithRecord, "log")
    for (const ms of [1, logLimits.inlineRowsKeptMs]) yield* wait(ms)
    assert.deepEqual(yield* tablesWithRecord, [])
  })
)

it.effect.each(["not packed", "in a deferred pack"])(
  "a record that was %s is removed once the buckets have it",
  (how) =>
    Effect.gen(function* () {
      const { state, submit, wait, pack, tablesWithRecord } = yield* start
      if (how !== "not packed") yield* pack(true)
      for (let round = 0; round < 4; round++) yield* wait(logLimits.inlineRowsKeptMs)
      const [segmentId] = state.unpacked.deferred.keys()
      yield* segmentId === undefined ? pack() : submit({ kind: "confirm-pack", segmentId, ackedBuckets: ["east"] })
      for (let round = 0; round < 2; round++) yield* wait(logLimits.inlineRowsKeptMs)
      assert.deepEqual(yield* tablesWithRecord, [])
    })
)
