/**
 * Goal: a recovery restores a mirror's batch at offset 0 once and with its transaction's outcome, although it may look
 * like a producer's batch. Method: see recovery-world.ts.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { setTimestamps } from "#core/records/stamp-batch.ts"
import { buildMarkerRecord } from "#core/records/transaction-marker.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, mirroredWorld } from "./recovery-world.ts"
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

describe("a first batch that the mirror has written twice", () => {
  const record = { key: null, value: Buffer.from("first") }
  const place = { topicId: TOPIC, partition: 0, expectedOffset: 0 }

  it.live.each([
    { name: "no leader epoch, like a converted message", leaderEpoch: -1, timestampMs: 5 },
    { name: "a timestamp long before 1970", leaderEpoch: 0, timestampMs: -(2 ** 52) }
  ])("does not promote its topic if it has $name", ({ leaderEpoch, timestampMs }) =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* mirroredWorld
      const bytes = buildBatch({ records: [record], leaderEpoch, timestampMs: 5 })
      setTimestamps(bytes, 0, "create", timestampMs)
      const { batch } = buildCopy(place, bytes)
      for (const [index, each] of [batch, batch, copied(1, 1)].entries()) yield* put(1 + index, [each])
      yield* recover({ accept: true })
      assert.deepEqual(yield* read(), ["0 first", "1 source 1"])
      assert.isTrue(isMirrored((yield* state).topicById(TOPIC)!))
    })
  )

  it.live("is restored once if only its compacted offsets show that it is a copy", () =>
    Effect.gen(function* () {
      const { put, recover, state } = yield* makeRecoveryWorld()
      const bytes = buildBatch({ records: [{ ...record, offsetDelta: 2 }], leaderEpoch: 0, timestampMs: 5 })
      for (const second of [1, 2]) yield* put(second, [buildCopy({ ...place, topicId }, bytes).batch])
      yield* recover({ accept: true })
      assert.equal((yield* state).topicById(topicId)!.partitions[0]!.highWatermark, 3)
    })
  )
})
