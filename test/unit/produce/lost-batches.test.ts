// Goal: a producer's batches are refused behind its lost batch, but only until that batch is retried.
import { assert, beforeEach, describe, it } from "vitest"
import { type LogState } from "#core/log/state/log-state.ts"
import { LostBatches } from "#core/produce/retries/lost-batches.ts"
import { producerOf } from "../log/features/transactions/transaction-driver.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { batchOf, commitOf, idempotent, runOf, settle, stateWithTopic, TOPIC } from "../log/log-builders.ts"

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
  let state: LogState
  let lost: LostBatches
  beforeEach(() => void ([state, lost] = [stateWithTopic(), new LostBatches()]))

  it("block their producer's later batches until they are retried", () => {
    lost.add(batch(7, 4), 0)
    lost.add(batch(7, 0), 0)
    lost.add(batch(7, 2), 0)
    for (const sequence of [1, 2, 4, 9]) assert.isTrue(lost.isBehindLost(batch(7, sequence), state, 0), `${sequence}`)
    assert.isFalse(lost.isBehindLost(batch(8, 3), state, 0), "another producer")
    assert.isFalse(lost.isBehindLost(batch(7, 3, 1), state, 0), "another partition")
    assert.isFalse(lost.isBehindLost(batch(7, 0), state, 0), "the retry of the lost batch")
    assert.isFalse(lost.isBehindLost(batch(7, 1), state, 0), "a later batch after the retry")
  })

  it("are not forgotten when an earlier batch is retried", () => {
    lost.add(batch(7, 4), 0)
    assert.isFalse(lost.isBehindLost(batch(7, 1), state, 0))
    assert.isTrue(lost.isBehindLost(batch(7, 5), state, 0))
  })

  it("are forgotten when they appear in the log, or their producer starts a new epoch", () => {
    lost.add(batch(7, 0), 0)
    settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])])])
    assert.isFalse(lost.isBehindLost(batch(7, 1), state, 0), "it was accepted elsewhere")
    lost.add(batch(9, 5), 0)
    assert.isFalse(lost.isBehindLost(batch(9, 8, 0, 1), state, 0))
  })

  it("block later batches even if the partition knows the producer, because a sequence error may be fatal", () => {
    settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])])])
    lost.add(batch(7, 1), 0)
    lost.add(batch(7, 2), 0)
    assert.isTrue(lost.isBehindLost(batch(7, 3), state, 0))
    settle(state, [commitOf(2, [runOf([idempotent(7, 0, 1)])])])
    assert.isTrue(lost.isBehindLost(batch(7, 3), state, 0), "the log lacks the second lost batch")
    assert.isFalse(lost.isBehindLost(batch(7, 2), state, 0))
    assert.isFalse(lost.isBehindLost(batch(7, 3), state, 0), "the next batch after the retry")
  })

  it("expire if they are not retried in time", () => {
    lost.add(batch(7, 1), 1_000)
    assert.isTrue(lost.isBehindLost(batch(7, 3), state, 1_000 + produceLimits.lostBatchHeldMs - 1))
    assert.isFalse(lost.isBehindLost(batch(7, 3), state, 1_000 + produceLimits.lostBatchHeldMs))
  })

  it("are ordered correctly when sequences wrap around", () => {
    lost.add(batch(7, 0x7fffffff), 0)
    assert.isTrue(lost.isBehindLost(batch(7, 0), state, 0))
    assert.isFalse(lost.isBehindLost(batch(7, 0x7fffff00), state, 0), "an earlier one")
  })

  it("are remembered up to a limit, and the oldest is evicted first", () => {
    for (let producer = 0; producer <= produceLimits.lostBatchesRemembered; producer += 1)
      lost.add(batch(producer, 0), 0)
    assert.isFalse(lost.isBehindLost(batch(0, 1), state, 0))
    assert.isTrue(lost.isBehindLost(batch(1, 1), state, 0))
  })
})

it("stops holding back the batches behind a lost one when their producer is fenced", () => {
  const producer = producerOf(1)
  const { identity, state } = producer
  const transaction = { kind: "records", addsPartition: false, seenSeq: state.seq } as const
  const batchAt = (baseSequence: number) => {
    return { topicId: TOPIC, partition: 0, summary: batchOf({ ...identity, baseSequence, transaction }) }
  }
  const lost = new LostBatches()
  lost.add(batchAt(0), 0)
  assert.isTrue(lost.isBehindLost(batchAt(1), state, 1))
  producer.init()
  assert.isFalse(lost.isBehindLost(batchAt(1), state, 1))
})
