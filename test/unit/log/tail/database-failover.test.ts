/**
 * Goal: an agent applies no row that a database failover can lose, and does not mistake a replaced primary for a loss.
 * Method: a log tail on memory stores that act as the old and the new primary.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { isHistoryIntact } from "#core/log/tail/history-guard.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { idOf, rowAfter } from "../log-builders.ts"
import { inTime, memoryStore, type Store } from "../log-harness.ts"

const state = createLogState(0)
const holder = { name: "sequencer", session: idOf("nonce", 999), region: "far" }
const ENTRIES = [[{ kind: "genesis", clusterId: idOf("cluster", 1) }], [{ kind: "epoch-begun", holder }], []] as const
const ROWS = ENTRIES.map((effects, index) => {
  const row = rowAfter(state, effects, { epoch: Math.min(index, 1), isKept: index < 2 })
  applyRow(state, row)
  return row
})

const NO_STANDBY = new MetadataError({ reason: "TimedOut", outcome: "definite", operation: "confirm", cause: "test" })

const storeThrough = (seq: number) =>
  Effect.tap(memoryStore, (store) => Effect.forEach(ROWS.slice(0, seq), (row) => store.append(row)))

const startTail = Effect.fnUntraced(function* (store: Store, appliedSeq: number) {
  const tail = new LogTail({ store, shard: 0, pollIntervalMs: 100, clock: yield* Clock.Clock })
  tail.applyRows(ROWS.slice(0, appliedSeq))
  yield* Effect.forkScoped(tail.serveBarriers)
  return tail
})

it.effect("the rows of an update behind a gap are applied as soon as a read has filled the gap", () =>
  Effect.gen(function* () {
    const tail = yield* startTail(yield* storeThrough(2), 1)
    tail.received(ROWS.slice(2), 3)
    assert.equal(tail.state.seq, 1)
    yield* tail.readOnce
    assert.equal(tail.state.seq, 3)
  })
)

it.effect("a barrier after an outage does not wait for the backoff of the poll", () =>
  Effect.gen(function* () {
    const store = yield* storeThrough(3)
    let failures = 0
    const read: Store["read"] = (query) => Effect.suspend(() => (failures++ < 8 ? NO_STANDBY : store.read(query)))
    const tail = yield* startTail({ ...store, read }, 2)
    yield* Effect.forkScoped(tail.poll)
    while (failures < 8) yield* TestClock.adjust(10)
    const barrier = yield* Effect.forkChild(tail.barrier)
    yield* TestClock.adjust(100)
    assert.isDefined(barrier.pollUnsafe())
  })
)

describe("an unconfirmed row", () => {
  const tailWith = Effect.fnUntraced(function* (confirm: Store["confirm"]) {
    const read: Store["read"] = ({ after }) =>
      Effect.succeed(ROWS.with(2, { ...ROWS[2]!, isUnconfirmed: true }).slice(after))
    return yield* startTail({ ...(yield* memoryStore), read, confirm }, 0)
  })

  it.effect("is applied only after its confirmation, even if its seq has been reported", () =>
    Effect.gen(function* () {
      const results = [Effect.fail(NO_STANDBY), Effect.void]
      const tail = yield* tailWith(() => results.shift()!)
      tail.noteTailSeq(3)
      yield* Effect.flip(tail.readOnce)
      assert.equal(tail.state.seq, 2)
      yield* tail.readOnce
      assert.equal(tail.state.seq, 3)
    })
  )

  it.effect("needs no confirmation if the sequencer's update delivers it", () =>
    Effect.gen(function* () {
      const tail = yield* tailWith(() => Effect.fail(NO_STANDBY))
      tail.received([], 2)
      const read = yield* Effect.forkChild(tail.readOnce, { startImmediately: true })
      tail.received(ROWS, 3)
      yield* inTime(Fiber.join(read))
      assert.equal(tail.state.seq, 3)
    })
  )

  it.effect("does not keep a starting agent reading a busy log forever", () =>
    Effect.gen(function* () {
      const store = yield* storeThrough(1)
      const read: Store["read"] = (options) =>
        Effect.map(store.read(options), (rows) => rows.map((row) => ({ ...row, isUnconfirmed: true })))
      const confirm: Store["confirm"] = ({ lastSeq }) => Effect.asVoid(store.append(ROWS[lastSeq]!))
      const readNext = (yield* startTail({ ...store, read, confirm }, 0)).catchUp()
      assert.deepEqual([(yield* readNext).isAtEnd, (yield* readNext).isAtEnd], [false, true])
    })
  )

  it.effect("does not block a barrier after a failover has lost it", () =>
    Effect.gen(function* () {
      const store = yield* storeThrough(3)
      const tail = yield* startTail(store, 2)
      const earlier = yield* Effect.forkChild(tail.barrier)
      yield* inTime(Effect.sleep(10))
      yield* store.cut({ shard: 0, after: 2 })
      yield* tail.barrier
      yield* inTime(Fiber.join(earlier))
    })
  )
})

const NO_PEERS = { members: () => [] } as unknown as Parameters<typeof isHistoryIntact>[1]

const CHECKS: ReadonlyArray<readonly [string, number, (tail: LogTail) => Effect.Effect<unknown, unknown>]> = [
  ["a barrier", 3, (tail) => tail.barrier],
  ["a refused append", 3, (tail) => tail.checkHistory],
  ["a takeover", 2, (tail) => Effect.raceFirst(isHistoryIntact(tail, NO_PEERS), tail.poll)]
]

describe.each(CHECKS)("when %s finds too few rows, the agent", (_name, appliedSeq, check) => {
  const stops = Effect.fnUntraced(function* (findPrimary: Effect.Effect<Store, MetadataError>) {
    let server = yield* storeThrough(2)
    const store: Store = {
      ...server,
      read: (options) => Effect.suspend(() => server.read(options)),
      tail: (shard) => Effect.suspend(() => server.tail(shard)),
      verifyPrimary: Effect.map(findPrimary, (primary) => void (server = primary))
    }
    const tail = yield* startTail(store, appliedSeq)
    tail.noteTailSeq(3)
    yield* inTime(Effect.ignore(check(tail)))
    return tail.ended !== undefined
  })

  it.effect("continues if the primary has the missing rows", () =>
    Effect.map(stops(storeThrough(3)), (hasStopped) => assert.isFalse(hasStopped))
  )
  it.effect("continues if no primary can be verified", () =>
    Effect.map(stops(Effect.fail(NO_STANDBY)), (hasStopped) => assert.isFalse(hasStopped))
  )
  it.effect("stops if the primary lacks the rows too", () =>
    Effect.map(stops(storeThrough(2)), (hasStopped) => assert.isTrue(hasStopped))
  )
})
