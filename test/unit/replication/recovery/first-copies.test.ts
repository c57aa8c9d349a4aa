/**
 * Goal: a recovery keeps the offsets and the outcome of a source's transaction that starts at offset 0, although its first
 * batch may look like a producer's. Method: the backup lacks the mirror topic (transaction-world.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { buildBatch } from "#core/records/build-batch.ts"
import { buildMarkerRecord } from "#core/records/transaction-marker.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { idOf } from "../../log/log-builders.ts"
import { copied } from "./recovery-world.ts"
import { makeTransactionWorld } from "./transaction-world.ts"

const topicId = idOf("topic", 2)

describe.each([
  { name: "with a sequence", producerEpoch: 0, baseSequence: 0 },
  { name: "with a later sequence", producerEpoch: 0, baseSequence: 5 },
  { name: "without a sequence", producerEpoch: 0, baseSequence: -1 },
  { name: "without an epoch", producerEpoch: -1, baseSequence: 0 }
])("a mirror's first batch $name", ({ producerEpoch, baseSequence }) => {
  const producer = { isTransactional: true, producerId: 7, producerEpoch }
  const first = copied(0, 0, { ...producer, topicId, baseSequence })

  it.live.each([
    { outcome: "committed", attempts: 1, visible: "source 0 source 2" },
    { outcome: "committed", attempts: 2, visible: "source 0 source 2" },
    { outcome: "aborted", attempts: 1, visible: "source 2" }
  ] as const)("stays $outcome if the buckets have $attempts of its writes", ({ outcome, attempts, visible }) =>
    Effect.gen(function* () {
      const w = yield* makeTransactionWorld(2)
      yield* Effect.andThen(w.init, w.takeBackup)
      const records = [buildMarkerRecord(outcome)]
      const marker = buildBatch({
        ...producer,
        records,
        isControl: true,
        timestampMs: 0,
        baseOffset: 1,
        leaderEpoch: 0
      })
      for (let attempt = 0; attempt < attempts; attempt++) yield* w.put(1 + attempt, [first])
      yield* w.put(3, [buildCopy({ topicId, partition: 0, expectedOffset: 1 }, marker).batch])
      yield* w.put(4, [copied(2, 2, { topicId })])
      assert.include(yield* w.recover({ accept: true }), "agents can start now")
      assert.deepEqual(yield* w.readCommitted(`recovered-${topicId}`), [visible])
      assert.equal((yield* w.state).topicById(topicId)!.partitions[0]!.highWatermark, 3)
    })
  )
})
