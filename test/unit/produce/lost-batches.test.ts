// Goal: behind a lost batch nothing of its producer is taken until it comes again, and no longer.
import { assert, describe, it } from "vitest"
import { LostBatches } from "#core/produce/retries/lost-batches.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { commitOf, stateWithTopic, idempotent, runOf, settle, TOPIC } from "../log/log-builders.ts"

const batch = (
  producerId: number,
  baseSequence: number,
  partition = 0,
  producerEpoch = 0
): Parameters<LostBatches["add"]>[0] => ({
  topicId: TOPIC,
  partition,
  summary: idempotent(producerId, producerEpoch, baseSequence)
})

describe("lost batches", () => {
  it("hold back what comes behind them, until they come again", () => {
    const state = stateWithTopic()
    const lost = new LostBatches()
    lost.add(batch(7, 4), 0)
    lost.add(batch(7, 0), 0)
    lost.add(batch(7, 2), 0)
    for (const sequence of [1, 2, 4, 9]) assert.isTrue(lost.isBehindLost(batch(7, sequence), state, 0), `${sequence}`)
    assert.isFalse(lost.isBehindLost(batch(8, 3), state, 0), "another producer")
    assert.isFalse(lost.isBehindLost(batch(7, 3, 1), state, 0), "another partition")
    assert.isFalse(lost.isBehindLost(batch(7, 0), state, 0), "the lost one again")
    assert.isFalse(lost.isBehindLost(batch(7, 1), state, 0), "and then those behind it")
  })

  it("are not forgotten for an older batch that comes again", () => {
    const state = stateWithTopic()
    const lost = new LostBatches()
    lost.add(batch(7, 4), 0)
    assert.isFalse(lost.isBehindLost(batch(7, 1), state, 0))
    assert.isTrue(lost.isBehindLost(batch(7, 5), state, 0))
  })

  it("are forgotten when the log has them after all, or the producer begins a new epoch", () => {
    const state = stateWithTopic()
    const lost = new LostBatches()
    lost.add(batch(7, 0), 0)
    settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])])])
    assert.isFalse(lost.isBehindLost(batch(7, 1), state, 0), "it was accepted elsewhere")
    lost.add(batch(9, 5), 0)
    assert.isFalse(lost.isBehindLost(batch(9, 8, 0, 1), state, 0))
  })

  it("hold back what comes behind them also where the partition knows the producer: out of order may be fatal to it", () => {
    const state = stateWithTopic()
    settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])])])
    const lost = new LostBatches()
    lost.add(batch(7, 1), 0)
    lost.add(batch(7, 2), 0)
    assert.isTrue(lost.isBehindLost(batch(7, 3), state, 0))
    settle(state, [commitOf(2, [runOf([idempotent(7, 0, 1)])])])
    assert.isTrue(lost.isBehindLost(batch(7, 3), state, 0), "the second lost one is not there yet")
    assert.isFalse(lost.isBehindLost(batch(7, 2), state, 0))
    assert.isFalse(lost.isBehindLost(batch(7, 3), state, 0), "behind it, in order")
  })

  it("are given up when they have not come again for long", () => {
    const state = stateWithTopic()
    const lost = new LostBatches()
    lost.add(batch(7, 1), 1_000)
    assert.isTrue(lost.isBehindLost(batch(7, 3), state, 1_000 + produceLimits.lostBatchHeldMs - 1))
    assert.isFalse(lost.isBehindLost(batch(7, 3), state, 1_000 + produceLimits.lostBatchHeldMs))
  })

  it("go by sequences that wrap", () => {
    const state = stateWithTopic()
    const lost = new LostBatches()
    lost.add(batch(7, 0x7fffffff), 0)
    assert.isTrue(lost.isBehindLost(batch(7, 0), state, 0))
    assert.isFalse(lost.isBehindLost(batch(7, 0x7fffff00), state, 0), "an earlier one")
  })

  it("are remembered up to a bound, the first go first", () => {
    const state = stateWithTopic()
    const lost = new LostBatches()
    for (let producer = 0; producer <= produceLimits.lostBatchesRemembered; producer += 1)
      lost.add(batch(producer, 0), 0)
    assert.isFalse(lost.isBehindLost(batch(0, 1), state, 0))
    assert.isTrue(lost.isBehindLost(batch(1, 1), state, 0))
  })
})
