/**
 * Goal: a reader tells a hole from trimmed rows and from lost rows, and takes no row of the log for a stray.
 * Method: a log tail reads tables that the tests arrange in a memory store.
 */
import { assert, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { loadNewestCheckpoint } from "#core/log/tail/load-checkpoint.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { LogTrimmer } from "#core/log/upkeep/log-trimmer.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { idOf, rowAfter } from "../log-builders.ts"
import { inTime, memoryStore, type Store } from "../log-harness.ts"

const buildLog = Effect.fnUntraced(function* (lastSeq: number, level = FORMAT_LEVEL) {
  const store = yield* memoryStore
  const state = createLogState(0)
  const rows: Array<LogRow> = []
  const firstEntries = [
    [{ kind: "genesis", clusterId: idOf("cluster", 1) }],
    [{ kind: "format-raised", level }]
  ] as const
  while (state.seq < lastSeq) {
    rows.push(rowAfter(state, firstEntries[state.seq] ?? []))
    applyRow(state, rows.at(-1)!)
    yield* store.append(rows.at(-1)!)
  }
  const tailAt = Effect.fnUntraced(function* (seq: number, through: Store = store) {
    const tail = new LogTail({ store: through, shard: 0, pollIntervalMs: 100, clock: yield* Clock.Clock })
    tail.applyRows(rows.slice(0, seq))
    return tail
  })
  const remove = (seq: number) =>
    store.discard({ shard: 0, anchor: { lastSeq: 1, nonces: [rows[0]!.nonce] }, rows: [rows[seq - 1]!] })
  return { store, state, rows, tailAt, remove }
})

it.effect("an agent whose next row was trimmed restores a checkpoint, however much the trimmer may delete", () =>
  Effect.gen(function* () {
    const { store, state, tailAt } = yield* buildLog(40)
    yield* store.writeCheckpointChunk({ shard: 0, seq: 40, chunk: 0, chunkCount: 1, body: encodeCheckpoint(state)[0]! })
    const trimmer = new LogTrimmer({
      shard: 0,
      store,
      state: () => state,
      options: { keepRows: 0, homeRegion: "east" }
    })
    trimmer.allow(40)
    yield* trimmer.trimIfDue
    const [first] = yield* store.read({ shard: 0, after: 0, limit: 1 })
    for (const seq of [first!.seq - 2, first!.seq - 1]) {
      const tail = yield* tailAt(seq)
      yield* tail.checkHistory
      yield* tail.readOnce
      assert.deepEqual([tail.ended, tail.state.seq], [undefined, 40])
    }
  })
)

it.effect.each([
  ["ends the log if it is near the newest row", 24, undefined],
  ["is reported as damage otherwise", 23, "rows 24 to 24 are missing, and there is no valid checkpoint after 23"]
] as const)("a missing row %s", ([_name, seq, missing]) =>
  Effect.gen(function* () {
    const { tailAt, remove } = yield* buildLog(40)
    yield* remove(seq + 1)
    const read = yield* (yield* tailAt(seq)).catchUp()
    assert.deepEqual([read.missing, read.isAtEnd, read.strays], [missing, missing === undefined, undefined])
  })
)

it.effect.each([
  ["row and next row are missing is skipped if they are a hole", [24, 25], undefined],
  ["row and next row are missing is loaded if they may have been trimmed", [23, 24], 23],
  ["row is lost is skipped, although the next row names it", [39], undefined]
] as const)("a checkpoint whose %s", ([_name, missing, loaded]) =>
  Effect.gen(function* () {
    const { store, tailAt, remove } = yield* buildLog(40)
    const [seq] = missing
    const [body] = encodeCheckpoint((yield* tailAt(seq)).state)
    yield* store.writeCheckpointChunk({ shard: 0, seq, chunk: 0, chunkCount: 1, body: body! })
    yield* Effect.forEach(missing, remove)
    assert.equal((yield* loadNewestCheckpoint({ store, shard: 0, after: 0 }))?.seq, loaded)
  })
)

it.effect.each([
  ["is skipped if the row before it is lost", [39], undefined],
  ["is skipped if all rows since its anchor are lost", Array.from({ length: 15 }, (_, index) => 25 + index), undefined],
  ["is loaded if only rows before its anchor are missing", [23], 40]
] as const)("a checkpoint of the newest row %s", ([_name, missing, loaded]) =>
  Effect.gen(function* () {
    const { store, state, remove } = yield* buildLog(40)
    yield* store.writeCheckpointChunk({ shard: 0, seq: 40, chunk: 0, chunkCount: 1, body: encodeCheckpoint(state)[0]! })
    yield* Effect.forEach(missing, remove)
    assert.equal((yield* loadNewestCheckpoint({ store, shard: 0, after: 0 }))?.seq, loaded)
  })
)

it.effect.each([
  ["is loaded if the rows after an epoch row were trimmed", [30], 40],
  ["is skipped if an epoch row has taken the slot of the lost row", [39], undefined],
  ["is skipped if an epoch row has taken the first slot of a longer hole", [38, 39], undefined]
] as const)("a checkpoint of the newest row %s", ([_name, missing, loaded]) =>
  Effect.gen(function* () {
    const { store, state, rows, remove } = yield* buildLog(40)
    yield* store.writeCheckpointChunk({ shard: 0, seq: 40, chunk: 0, chunkCount: 1, body: encodeCheckpoint(state)[0]! })
    yield* Effect.forEach(missing, remove)
    yield* store.append({ ...rows[missing[0] - 1]!, nonce: idOf("nonce", 99), isKept: true })
    yield* store.trim({ shard: 0, through: 35 })
    assert.equal((yield* loadNewestCheckpoint({ store, shard: 0, after: 0 }))?.seq, loaded)
  })
)

it.effect("a checkpoint of level 5 is loaded although a late INSERT has refilled a trimmed slot just before it", () =>
  Effect.gen(function* () {
    const { store, state, rows } = yield* buildLog(40, 5)
    yield* store.writeCheckpointChunk({ shard: 0, seq: 40, chunk: 0, chunkCount: 1, body: encodeCheckpoint(state)[0]! })
    yield* store.trim({ shard: 0, through: 35 })
    yield* store.discard({ shard: 0, anchor: { lastSeq: 40, nonces: [state.nonce] }, rows: rows.slice(36, 38) })
    assert.equal((yield* loadNewestCheckpoint({ store, shard: 0, after: 0 }))?.seq, 40)
  })
)

it.effect("a missing row that another agent has applied is not taken for the end of the log", () =>
  Effect.gen(function* () {
    const { tailAt, remove } = yield* buildLog(10)
    yield* remove(9)
    const tail = yield* tailAt(8)
    tail.noteTailSeq(9)
    assert.match((yield* tail.readOnce).missing!, /rows 9 to 9 are missing/)
  })
)

it.effect("an agent whose last row was replaced stops, and takes the rows after it for no strays", () =>
  Effect.gen(function* () {
    const { store, rows, tailAt } = yield* buildLog(10)
    const tail = yield* tailAt(7)
    tail.applyRows([{ ...rows[7]!, nonce: idOf("nonce", 99) }])
    yield* tail.discard(yield* tail.readOnce)
    assert.deepEqual([tail.ended?.reason, (yield* store.tail(0)).seq], ["LogStopped", 10])
  })
)

it.effect("an agent whose last row has become a stray on a promoted standby deletes no row of the new sequencer", () =>
  Effect.gen(function* () {
    const { store, rows, tailAt, remove } = yield* buildLog(10)
    const tail = yield* tailAt(10)
    yield* remove(9)
    const epochRow = { ...rows[8]!, epoch: 1, nonce: idOf("nonce", 109) }
    yield* store.append(epochRow)
    // Row 10 still occupies the slot of this row's predecessor. The new sequencer will discard it and resend its own.
    const ahead = { ...epochRow, seq: 11, nonce: idOf("nonce", 111), prevNonce: idOf("nonce", 110) }
    yield* store.append({ ...ahead, anchor: { lastSeq: 9, nonces: [epochRow.nonce] } })
    yield* tail.discard(yield* tail.readOnce)
    assert.equal((yield* store.tail(0)).nonce, ahead.nonce)
  })
)

it.effect("a barrier that waits for a stray completes when another agent has discarded it", () =>
  Effect.gen(function* () {
    const { store, tailAt } = yield* buildLog(10)
    const tail = yield* tailAt(8)
    yield* Effect.forkScoped(tail.serveBarriers)
    const barrier = yield* Effect.forkChild(tail.barrier)
    yield* inTime(Effect.sleep(10))
    yield* store.cut({ shard: 0, after: 8 })
    yield* tail.readOnce
    yield* inTime(Fiber.join(barrier))
  })
)

it.effect("an unconfirmed row is not applied if an update has replaced its predecessor", () =>
  Effect.gen(function* () {
    const { store, rows, tailAt } = yield* buildLog(10)
    const read: Store["read"] = (options) =>
      Effect.map(store.read(options), (found) => found.map((row) => ({ ...row, isUnconfirmed: true })))
    const tail = yield* tailAt(8, { ...store, read })
    tail.received([], 8)
    const reading = yield* Effect.forkChild(tail.readOnce, { startImmediately: true })
    tail.received([{ ...rows[8]!, nonce: idOf("nonce", 99) }], 9)
    yield* inTime(Fiber.join(reading))
    assert.deepEqual([tail.ended, tail.state.seq], [undefined, 9])
  })
)

it.effect("a starting agent reaches the end of a log that grows during every read", () =>
  Effect.gen(function* () {
    const { store, rows, tailAt } = yield* buildLog(10)
    yield* store.cut({ shard: 0, after: 3 })
    const read: Store["read"] = (options) => Effect.andThen(store.append(rows[options.after]!), store.read(options))
    const readNext = (yield* tailAt(3, { ...store, read })).catchUp()
    assert.deepEqual([(yield* readNext).isAtEnd, (yield* readNext).isAtEnd], [false, true])
  })
)
