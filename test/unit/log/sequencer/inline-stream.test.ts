/**
 * Goal: inline commits reach the sequencer whatever happens to the agent's other commands, and are decided once across a
 * failover. Method: agents with real commit logs share a database in memory, in virtual time.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber, Latch } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { withLimits } from "../../../support/limits.ts"
import { inlineCommitOf, setInlineOf } from "../features/inline/inline-builders.ts"
import { batchOf, commitOf, createTopicOf, runOf, TOPIC } from "../log-builders.ts"
import { agentOf, inTime, makeWorld, nowMs, setClock } from "../log-harness.ts"

/** Starts a sequencer and another agent. `adapt` may change the sequencer's store. */
const started = Effect.fnUntraced(function* (adapt, options = {}) {
  yield* setClock
  const world = yield* makeWorld
  const first = yield* agentOf(world, { ...options, formatUpgradeDelayMs: 10, store: adapt(world.store) })
  yield* inTime(first.log.submit(createTopicOf("orders")))
  yield* inTime(Effect.repeat(Effect.sleep(10), { until: () => first.log.state.formatLevel === FORMAT_LEVEL }))
  yield* inTime(first.log.submit(setInlineOf(first.log.state, "true")))
  const second = yield* agentOf(world, options)
  const produce = (number: number, previousId?: string) => {
    const command = inlineCommitOf(number, [{ value: "v" }], { createdAtMs: second.log.nowMs(), previousId })
    const offset = Effect.map(second.log.submit(command), ({ runs }) => runs[0][0].baseOffset)
    return { id: command.segmentId, offset }
  }
  return { world, first, second, produce }
})

it.effect("an inline commit does not wait for segments that the sequencer holds back or refuses", () =>
  Effect.gen(function* () {
    yield* withLimits({ commandsQueued: 1, commandsQueuedReserve: 0 })
    const withoutPages = (store) => ({ ...store, writeIndexPages: () => Effect.never })
    const { second, produce } = yield* started(withoutPages, { indexFlusher: { residentRunsMax: 1 } })
    const segment = (number: number) =>
      second.log.submit(commitOf(number, [runOf([batchOf()])], { createdAtMs: second.log.nowMs() }))
    yield* inTime(Effect.forEach([1, 2, 3], segment))
    const held = yield* Effect.forkChild(Effect.forEach([4, 5, 6], segment, { concurrency: 3 }))
    yield* inTime(Effect.sleep(100))
    const startedMs = yield* nowMs
    assert.equal(yield* inTime(produce(1).offset), 3)
    assert.isBelow((yield* nowMs) - startedMs, 100)
    assert.isUndefined(held.pollUnsafe())
  })
)

it.effect("inline commits without a producer id are appended once if the sequencer dies before it responds", () =>
  Effect.gen(function* () {
    const responses = Latch.makeUnsafe(true)
    const hanging = (store) => ({ ...store, append: (row) => Effect.tap(store.append(row), responses.await) })
    const { world, first, second, produce } = yield* started(hanging)
    yield* inTime(produce(1).offset)
    responses.closeUnsafe()
    const written = produce(2)
    const both = Effect.all([written.offset, produce(3, written.id).offset], { concurrency: 2 })
    const offsets = yield* Effect.forkChild(both)
    yield* inTime(Effect.sleep(10))
    world.peers.set(first.name, "gone")
    assert.deepEqual(yield* inTime(Fiber.join(offsets)), [1, 2])
    assert.isTrue(second.view.isActing())
    assert.equal(second.log.state.topicById(TOPIC).partitions[0].highWatermark, 3)
  })
)

it.effect("a row is short-lived only if it has inline records", () =>
  Effect.gen(function* () {
    yield* setClock
    const world = yield* makeWorld
    const shortLived: number[] = []
    const append = (row) =>
      Effect.tap(
        world.store.append(row),
        Effect.sync(() => row.isShortLived && shortLived.push(row.seq))
      )
    const { log } = yield* agentOf(world, { store: { ...world.store, append } })
    yield* inTime(log.submit(createTopicOf("orders")))
    yield* inTime(log.submit(setInlineOf(log.state, "true")))
    yield* inTime(log.submit(commitOf(1, [runOf([batchOf()])], { createdAtMs: log.nowMs() })))
    yield* inTime(log.submit(inlineCommitOf(2, [{ value: "v" }], { createdAtMs: log.nowMs() })))
    assert.isAbove(log.state.unpacked.lastRecordsSeq, 0)
    assert.deepEqual(shortLived, [log.state.unpacked.lastRecordsSeq])
  })
)
