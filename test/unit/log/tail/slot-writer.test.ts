/**
 * Goal: an agent writes to a slot only directly after reading the log, and a row in a trimmed slot does no harm.
 * Method: a memory store trims as the SQL stores do. Some tails lag behind, and some calls fail on demand.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { SlotWriter } from "#core/log/tail/slot-writer.ts"
import { type LogRow, MetadataError } from "#core/ports/metadata-store.ts"
import { make as makeFaulty } from "../../../fakes/faulty-metadata-store.ts"
import { genesisAt, idOf, rowAfter } from "../log-builders.ts"
import { entropyOf, inTime, memoryStore, setClock, type Store } from "../log-harness.ts"

const begun = (name: string): ReadonlyArray<LogEffect> => [
  { kind: "epoch-begun", holder: { name, session: idOf("nonce", 999), region: "far" } }
]

interface History {
  readonly store: Store
  readonly state: MutableLogState
  readonly rows: ReadonlyArray<LogRow>
}

/** Starts the log of one sequencer in epoch 1. `goOn` appends empty rows up to a given seq. */
const historyOf = Effect.gen(function* () {
  const store = yield* memoryStore
  const state = createLogState(0)
  const rows: Array<LogRow> = []
  const append = (effects: ReadonlyArray<LogEffect>, change: Partial<LogRow>) => {
    const row = rowAfter(state, effects, change)
    rows.push(row)
    applyRow(state, row)
    return store.append(row)
  }
  yield* append(genesisAt(5), { epoch: 0, isKept: true })
  yield* append(begun("sequencer"), { epoch: 1, isKept: true })
  const goOn = Effect.fnUntraced(function* (throughSeq: number, isKept = false) {
    while (state.seq < throughSeq) yield* append([], { epoch: 1, isKept })
  })
  return { store, state, rows, goOn }
})

const tailAt = Effect.fnUntraced(function* ({ store, rows }: Pick<History, "store" | "rows">, seq: number) {
  const tail = new LogTail({ store, shard: 0, pollIntervalMs: 100, clock: yield* Clock.Clock })
  tail.applyRows(rows.slice(0, seq))
  return tail
})

const failure = (operation: string): MetadataError =>
  new MetadataError({ reason: "Unavailable", outcome: "indefinite", operation, cause: new Error("cut off") })

describe("an append to a slot that was trimmed long ago", () => {
  it.effect("is refused if the previous row was trimmed too", () =>
    Effect.gen(function* () {
      yield* setClock
      const history = yield* historyOf
      yield* history.goOn(50)
      const candidate = yield* tailAt(history, 50)
      yield* history.goOn(90)
      const [body] = encodeCheckpoint(history.state)
      yield* history.store.writeCheckpointChunk({ shard: 0, seq: 90, chunk: 0, chunkCount: 1, body: body! })
      yield* history.store.trim({ shard: 0, through: 80 })
      const writer = new SlotWriter({ store: history.store, tail: candidate, entropy: entropyOf(1) })
      const { outcome } = yield* writer.append(encodeEntry(begun("candidate")), { epoch: 2, isKept: true })
      assert.strictEqual(outcome, "lost")
      assert.strictEqual(candidate.state.seq, 90)
    })
  )

  it.effect("succeeds if the previous row was kept, but its author and other readers then skip it", () =>
    Effect.gen(function* () {
      yield* setClock
      const history = yield* historyOf
      yield* history.goOn(49)
      yield* history.goOn(50, true)
      const candidate = yield* tailAt(history, 50)
      const bystander = yield* tailAt(history, 50)
      yield* history.goOn(90)
      const [body] = encodeCheckpoint(history.state)
      yield* history.store.writeCheckpointChunk({ shard: 0, seq: 90, chunk: 0, chunkCount: 1, body: body! })
      yield* history.goOn(100)
      yield* history.store.trim({ shard: 0, through: 80 })
      const writer = new SlotWriter({ store: history.store, tail: candidate, entropy: entropyOf(1) })
      const { outcome } = yield* writer.append(encodeEntry(begun("candidate")), { epoch: 2, isKept: true })
      assert.strictEqual(outcome, "mine", "the slot was free")
      for (const tail of [candidate, bystander]) {
        for (let read = 0; read < 3; read++) yield* tail.readOnce
        assert.strictEqual(tail.ended, undefined)
        assert.strictEqual(tail.state.seq, 100)
        assert.strictEqual(tail.state.epoch, 1)
        assert.strictEqual(tail.state.holder?.name, "sequencer")
      }
    })
  )
})

describe("a row whose append has an unknown outcome", () => {
  it.effect("is read back after a timeout, and is not reported as failed", () =>
    Effect.gen(function* () {
      yield* setClock
      const history = yield* historyOf
      const store = makeFaulty(history.store, ({ operation }) =>
        operation === "append" ? { kind: "hang-after" } : undefined
      )
      // This tail does not poll, so only the writer can find the row.
      const tail = yield* tailAt(history, 2)
      const writer = new SlotWriter({ store, tail, entropy: entropyOf(1) })
      const { outcome } = yield* inTime(writer.append(encodeEntry([]), { epoch: 1 }))
      assert.strictEqual(outcome, "mine")
      assert.strictEqual(tail.state.seq, 3)
    })
  )

  it.effect("is not appended again until the log has been read", () =>
    Effect.gen(function* () {
      yield* setClock
      const history = yield* historyOf
      const calls: Array<string> = []
      let isCut = true
      const through = <A>(operation: string, call: Effect.Effect<A, MetadataError>) =>
        Effect.suspend(() => {
          calls.push(operation)
          return isCut ? Effect.fail(failure(operation)) : call
        })
      const store: Store = {
        ...history.store,
        append: (row) => through("append", history.store.append(row)),
        read: (options) => through("read", history.store.read(options))
      }
      const tail = yield* tailAt({ store, rows: history.rows }, 2)
      const writer = new SlotWriter({ store, tail, entropy: entropyOf(1) })
      const doubts: Array<unknown> = []
      const appending = yield* Effect.forkChild(
        writer.append(encodeEntry([]), { epoch: 1 }, (cause) => doubts.push(cause)),
        { startImmediately: true }
      )
      yield* inTime(Effect.sleep(10_000))
      assert.strictEqual(calls.filter((call) => call === "append").length, 1)
      assert.isAbove(calls.length, 5, "it goes on asking")
      isCut = false
      const { outcome } = yield* inTime(Fiber.join(appending))
      assert.strictEqual(outcome, "mine")
      assert.deepStrictEqual(calls.slice(-2), ["read", "append"])
    })
  )
})
