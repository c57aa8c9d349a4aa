/**
 * Goal: repair treats a listed segment as garbage only if the index proves that no reader can reach it.
 * Method: the tests run single rounds (gc-world.ts), and repeat a write of segment lists after the deletion.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { listReader, readGarbageIds } from "#replication/garbage-collection/garbage-lists.ts"
import { readTasks } from "#replication/garbage-collection/tasks.ts"
import { repairLimits } from "#replication/copies/limits.ts"
import { checkUnswept } from "#replication/copies/repair/orphans.ts"
import { TOPIC } from "../../log/log-builders.ts"
import { ALL, startWorld } from "./gc-world.ts"

const start = Effect.fnUntraced(function* () {
  const world = yield* startWorld({ gapMs: 2 * 86_400_000 })
  yield* world.round()
  const check = Effect.suspend(() =>
    Effect.forEach(world.segments, ({ address }) => checkUnswept(world.parts, address))
  )
  return { ...world, check }
})

it.effect("a deleted segment that a late write lists again is garbage, and the next round sweeps it", () =>
  Effect.gen(function* () {
    const { store, segments, cut, round, twoRounds, copies, check } = yield* start()
    const lists = yield* listReader(store, ALL)
    yield* cut(2, 1)
    yield* twoRounds()
    assert.deepEqual(yield* copies, [0, 3, 3])
    yield* store.writeSegmentLists(lists)
    yield* round()
    assert.isEmpty(yield* readGarbageIds(store, ALL))
    assert.deepEqual(yield* check, [true, false, false])
    yield* round()
    assert.deepEqual([...(yield* readGarbageIds(store, ALL))], [segments[0]!.address.segmentId])
  })
)

it.effect("a segment that no summary covers is not garbage", () =>
  Effect.gen(function* () {
    const { log, segments, flush, check } = yield* start()
    segments.push(yield* log.lay())
    yield* flush
    assert.deepEqual(yield* check, [false, false, false, false])
  })
)

it.effect("a segment is not garbage if its index pages are missing", () =>
  Effect.gen(function* () {
    const { store, check } = yield* start()
    yield* store.deleteIndexPages(TOPIC)
    assert.deepEqual(yield* check, [false, false, false])
  })
)

it.effect("a segment is not garbage if the search hangs, but its sweep is scheduled", () =>
  Effect.gen(function* () {
    const { store, parts, segments, pass } = yield* start()
    const tasksBefore = yield* readTasks(parts)
    const hanging = { ...parts, store: { ...store, readIndexPages: () => Effect.never } }
    const search = yield* Effect.forkChild(checkUnswept(hanging, segments[0]!.address), { startImmediately: true })
    yield* pass(repairLimits.repairIndexSearchMs)
    assert.isFalse(yield* Fiber.join(search))
    assert.strictEqual((yield* readTasks(parts)).length, tasksBefore.length + 1)
  })
)
