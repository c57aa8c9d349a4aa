/** Goal: a fenced producer learns that it is fenced, even if one of its batches was lost. Method: a log state in memory. */
import { assert, it } from "vitest"
import { LostBatches } from "#core/produce/retries/lost-batches.ts"
import { batchOf, TOPIC } from "../log/log-builders.ts"
import { producerOf } from "../log/features/transactions/transaction-driver.ts"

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
