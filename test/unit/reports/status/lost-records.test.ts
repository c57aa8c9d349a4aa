// Goal: the status learns from the log state which topics have records that are lost, or that only one region has.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { Abandoned } from "#core/log/features/risks/segment-risks.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { findUnmoved } from "#reports/status/overview/log-facts.ts"
import { watchLostRecords } from "#reports/status/lost-records.ts"
import { stateWithProducer } from "../../log/features/inline/inline-builders.ts"
import { batchOf, commitOf, NOW_MS, runOf, settle, TOPIC } from "../../log/log-builders.ts"

/** A quorum topic with two segments of two offsets in the local set of `west`. */
const start = () => {
  const state = stateWithProducer()
  for (const id of [1, 2])
    settle(state, [commitOf(id, [runOf([batchOf({ offsetCount: 2 })])], { bucketSet: "local=west" })])
  const { name, partitions } = state.topicById(TOPIC)!
  return { state, name, partition: partitions[0]! }
}

it.effect(
  "a lost segment is reported at once, then with its topics, and without them once its records are deleted",
  () =>
    Effect.gen(function* () {
      const { state, name, partition } = start()
      const [first, second] = [0, 1].map((index) => partition.run(index).segment)
      const lost = []
      const report = yield* watchLostRecords({ state }, () => lost)
      assert.isEmpty(report())
      lost.push(first)
      assert.deepEqual(report(), [{ region: "west" }])
      yield* TestClock.adjust(statusLimits.lostSearchMs)
      assert.deepEqual(report(), [{ region: "west", topics: [name] }])
      lost.push(second)
      assert.deepEqual(report(), [{ region: "west", topics: [name] }, { region: "west" }])
      lost.pop()
      const starts = [{ topicId: TOPIC, partition: 0, offset: 2, position: partition.bytePositionOf(2) }]
      settle(state, [{ kind: "delete-records", starts }])
      yield* TestClock.adjust(statusLimits.lostSearchMs)
      assert.deepEqual(report(), [{ region: "west", topics: [] }])
      lost.push(second)
      assert.deepEqual(report(), [{ region: "west" }])
    })
)

it("a quorum topic depends on a region until all of its records there are given up", () => {
  const { state, name } = start()
  const unmovedAfter = (...ends: Array<number>) => {
    const ranges = ends.map((nextOffset, index) => ({ partition: 0, baseOffset: ends[index - 1] ?? 0, nextOffset }))
    const topics = [{ topicId: TOPIC, ranges }]
    state.abandoned = new Abandoned([{ region: "west", segmentIds: [], localThroughMs: NOW_MS, topics }])
    return findUnmoved(state)
  }
  assert.deepEqual(unmovedAfter(2), [{ topic: name, region: "west" }])
  assert.isEmpty(unmovedAfter(4))
  assert.isEmpty(unmovedAfter(2, 4))
})
