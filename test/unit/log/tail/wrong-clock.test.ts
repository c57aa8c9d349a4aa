/**
 * Goal: a wrong database clock deletes no recent data and blocks no writes, however far it has advanced the log's time.
 * Timestamps are correct again as soon as the clock is.
 * Method: agents share a store whose clock jumps. Lowered limits shorten minutes to seconds.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { withLimits } from "../../../support/limits.ts"
import { batchOf, commitOf, createTopicOf, idempotent, runOf, TOPIC } from "../log-builders.ts"
import { agentOf, inTime, type LogAgent, makeWorld, nowMs, setClock, type Store } from "../log-harness.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"

const DAY_MS = 86_400_000
const RETENTION_MS = 20_000

const setUp = Effect.gen(function* () {
  yield* setClock
  yield* withLimits({ retentionCheckMs: 500, logClockReadMs: 500, clockSteadyMs: 5_000 })
  const world = yield* makeWorld
  const database = { aheadMs: 0 }
  const store: Store = { ...world.store, now: Effect.map(nowMs, (ms) => ms + database.aheadMs) }
  let segments = 0
  /** Writes one record to each partition. Partition 0 uses the producer's time, and partition 1 the append time. */
  const produce = (agent: LogAgent, batch = batchOf()) =>
    Effect.gen(function* () {
      const runs = [
        runOf([{ ...batch, maxTimestampMs: yield* nowMs }]),
        runOf([batchOf({ maxTimestampMs: -1 })], { partition: 1, timestampType: "append" })
      ]
      const commit = commitOf(++segments, runs, { createdAtMs: agent.log.nowMs() })
      const { runs: results }: CommitSegmentResult = yield* inTime(agent.log.submit(commit))
      return { result: results[0]![0]!.result, appendTimeMs: results[1]![0]!.appendTimeMs }
    })
  return { database, produce, start: agentOf(world, { store }) }
})

const createTopic = ({ log }: LogAgent) =>
  inTime(log.submit({ ...createTopicOf("orders"), configs: [["retention.ms", String(RETENTION_MS)]] }))

const logStarts = ({ log }: LogAgent) => log.state.topicById(TOPIC)!.partitions.map((each) => each.logStartOffset)

describe("when the database's clock is 30 days ahead", () => {
  it.effect("for a moment, no entry gets the wrong time", () =>
    Effect.gen(function* () {
      const { database, produce, start } = yield* setUp
      const agent = yield* inTime(start)
      yield* createTopic(agent)
      yield* inTime(Effect.sleep(6_000))
      database.aheadMs = 30 * DAY_MS
      yield* inTime(Effect.sleep(3_000))
      const { appendTimeMs } = yield* produce(agent)
      assert.approximately(appendTimeMs, yield* nowMs, 1_000)
      assert.approximately(agent.log.state.timeMs, yield* nowMs, 1_000)
      yield* inTime(Effect.sleep(1_000))
      assert.deepEqual(logStarts(agent), [0, 0])
    })
  )

  it.effect("while an agent starts and writes, writes after the correction behave normally", () =>
    Effect.gen(function* () {
      const { database, produce, start } = yield* setUp
      database.aheadMs = 30 * DAY_MS
      const first = yield* inTime(start)
      yield* createTopic(first)
      yield* produce(first, idempotent(7, 0, 0))
      const driven = first.log.state.timeMs
      assert.isAbove(driven, (yield* nowMs) + 29 * DAY_MS)
      database.aheadMs = 0
      yield* inTime(Effect.sleep(1_000))
      const second = yield* inTime(start)
      for (let sequence = 1; sequence < 10; sequence += 1) {
        const { result, appendTimeMs } = yield* produce(sequence % 2 === 0 ? first : second, idempotent(7, 0, sequence))
        assert.strictEqual(result, "accepted")
        assert.approximately(appendTimeMs, yield* nowMs, 1_000, "right again at once")
        yield* inTime(Effect.sleep(1_000))
      }
      const goneMs = first.log.state.timeMs - driven
      assert.isAbove(goneMs, 3_000, "segments are forgotten by a time that goes on")
      assert.isBelow(goneMs, 6_000, "at half its pace, so that it is reached again")
      assert.strictEqual((yield* produce(first, idempotent(7, 0, 3))).result, "duplicateWithoutOffset")
      assert.deepEqual(logStarts(first), [0, 0], "nothing is old yet")
      yield* inTime(Effect.sleep(RETENTION_MS + 1_000))
      // The record with the wrong append time blocks retention in its partition until that time has passed.
      assert.deepEqual(logStarts(first), [10, 0])
    })
  )

  it.effect("together with the local clock, no records or producers expire early", () =>
    Effect.gen(function* () {
      const machine = { aheadMs: 0 }
      const right = yield* Clock.Clock
      const wallMs = () => right.currentTimeMillisUnsafe() + machine.aheadMs
      const clock: Clock.Clock = Object.create(right, { currentTimeMillisUnsafe: { value: wallMs } })
      const { database, produce, start } = yield* setUp
      yield* withLimits({ formatUpgradeDelayMs: 1_000, producerIdExpirationMs: 10_000 })
      const agent = yield* inTime(Effect.provideService(start, Clock.Clock, clock))
      yield* createTopic(agent)
      yield* inTime(Effect.sleep(6_000))
      assert.strictEqual(agent.log.state.formatLevel, FORMAT_LEVEL)
      yield* produce(agent, idempotent(7, 0, 0))
      machine.aheadMs = 30 * DAY_MS
      database.aheadMs = 30 * DAY_MS
      yield* inTime(Effect.sleep(2_000))
      assert.isAbove((yield* produce(agent, idempotent(8, 0, 0))).appendTimeMs, (yield* nowMs) + 29 * DAY_MS)
      machine.aheadMs = 0
      database.aheadMs = 0
      yield* inTime(Effect.sleep(2_000))
      const producers = () =>
        Array.from(agent.log.state.topicById(TOPIC)!.partitions[0]!.producers!.entries(), ([producerId]) => producerId)
      assert.approximately((yield* produce(agent, idempotent(8, 0, 1))).appendTimeMs, yield* nowMs, 1_000)
      assert.deepEqual(producers(), [7, 8])
      assert.deepEqual(logStarts(agent), [0, 0])
      yield* inTime(Effect.sleep(7_000))
      yield* produce(agent, idempotent(8, 0, 2))
      assert.deepEqual(producers(), [8], "silent for 10 s")
    })
  )
})
