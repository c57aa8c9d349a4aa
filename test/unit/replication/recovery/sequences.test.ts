/**
 * Goal: a recovery restores every batch of an idempotent producer unless it can prove that the batch is a duplicate, and it does not
 * repeat the records of an ordinary retry. Method: the real command on a database and buckets in memory (recovery-world.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { rewriteBatch } from "#replication/rewrite/compaction/cleaner/rewrite-batch.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { withLimits } from "../../../support/limits.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"
import { buildMoveToBase } from "#core/log/features/producers/feature.ts"

const ACCEPT = { accept: true }
/** Beyond the orphan horizon of the first segments. */
const MUCH_LATER = 3_000

describe("a recovery and idempotent producers", () => {
  it.live("restores a refused batch only once if its producer sends it again, in the dry run too", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      const other = produced("other", { partition: 1 })
      for (const [second, sequence] of [0, 0, 2].entries()) yield* put(second, [sequenced(`v${sequence}`, sequence)])
      for (let second = 10; second < 280; second += 5) yield* put(second, [other])
      for (const sequence of [1, 2]) yield* put(280 + sequence, [sequenced(`v${sequence}`, sequence)])
      for (const flags of [{}, ACCEPT]) {
        const printed = yield* recover(flags)
        assert.match(printed, /2 with duplicates only, 0 refused, 0 left out\n2 batches are duplicates/)
        assert.notMatch(printed, /out of sequence|--accept-gaps/)
      }
      assert.deepEqual(yield* read(), ["0 v0", "1 v1", "2 v2"])
    })
  )

  it.live("restores a refused batch if its retry is beyond the limit of the search", () =>
    Effect.gen(function* () {
      yield* withLimits({ recoveryBatchesAhead: 1, recoverySegmentsAtOnce: 1 })
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const [index, sequence] of [0, 2, 1, 1, 1, 2].entries()) {
        yield* put(40 * index, [sequenced(`v${sequence}`, sequence)])
      }
      assert.include(yield* recover(ACCEPT), "orders/0: producer 1 is out of sequence at 2")
      assert.deepEqual(yield* read(), ["0 v0", "1 v2", "2 v1", "3 v2"])
    })
  )

  it.live("does not restore the retry of a deleted batch of the backup when it is resumed", () =>
    Effect.gen(function* () {
      const { put, recover, backup, state } = yield* makeRecoveryWorld()
      const builder = new SegmentBuilder()
      builder.add(sequenced("a", 0))
      const address = { segmentId: idOf("segment", 1), createdAtMs: backup.state.timeMs, bucketSet: "quorum" }
      const { segmentBytes, blockOffsets, runs } = builder.seal(address)
      yield* backup.settle([
        { kind: "commit-segment", ...address, ackedBuckets: ["b1", "b2"], segmentBytes, blockOffsets, runs }
      ])
      yield* backup.settle([
        { kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 1, position: runs[0]!.byteLength }] }
      ])
      yield* Effect.andThen(put(1, [produced("other", { partition: 1 })]), recover(ACCEPT))
      yield* Effect.andThen(put(2, [sequenced("a", 0)]), recover(ACCEPT))
      assert.strictEqual((yield* state).topicById(TOPIC)!.partitions[0]!.highWatermark, 1)
    })
  )

  it.live("compares a retry with a partly deleted batch after a gap was accepted", () =>
    Effect.gen(function* () {
      const { put, recover, backup, state, storeOf } = yield* makeRecoveryWorld()
      const records = ["a", "b"].map((value) => ({ key: null, value: Buffer.from(value) }))
      const builder = new SegmentBuilder()
      builder.add(sequenced("", 0, { records }))
      const address = { segmentId: idOf("segment", 1), createdAtMs: backup.state.timeMs, bucketSet: "quorum" }
      const { segmentBytes, blockOffsets, runs, chunks } = builder.seal(address)
      yield* storeOf("b1").put(segmentKey(address), chunks)
      yield* backup.settle([
        { kind: "commit-segment", ...address, ackedBuckets: ["b1", "b2"], segmentBytes, blockOffsets, runs }
      ])
      yield* backup.settle([
        { kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 1, position: 0 }] }
      ])
      yield* storeOf("b1").replace(yield* put(1, [produced("lost")], { holders: ["b1"] }), [Buffer.from("damaged")])
      yield* recover({ ...ACCEPT, acceptGaps: true })
      yield* put(2, [sequenced("", 0, { records })])
      assert.include(yield* recover({ ...ACCEPT, acceptGaps: true }), "0 restored, 1 with duplicates only")
      assert.strictEqual((yield* state).topicById(TOPIC)!.partitions[0]!.highWatermark, 2)
    })
  )

  it.live("restores the batches behind a jump, however slowly they were sent", () =>
    Effect.gen(function* () {
      for (const seconds of [1, 10, 1_000]) {
        const { put, recover, read } = yield* makeRecoveryWorld()
        for (const [index, sequence] of [0, 2, 2, 3, 4, 5, 6, 7, 8].entries()) {
          const other = produced(`other ${index}`, { producerId: 2, producerEpoch: 0, baseSequence: index })
          yield* put(index * seconds, [other, sequenced(`v${sequence}`, sequence), produced("", { partition: 1 })])
        }
        for (const flags of [{}, ACCEPT]) {
          const printed = yield* recover(flags)
          assert.match(printed, /^orders\/0: producer 1 is out of sequence at 2[^]*^26 records (can come|are) back$/m)
          assert.notInclude(printed, "FAILED")
        }
        const values = (yield* read()).flatMap((record) => /v\d/.exec(record) ?? [])
        assert.deepEqual(values, ["v0", "v2", "v3", "v4", "v5", "v6", "v7", "v8"])
      }
    })
  )

  it.live("restores a few batches behind a jump, because they may have been acknowledged", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const [second, sequence] of [0, 2, 3, 3].entries()) yield* put(second, [sequenced(`v${sequence}`, sequence)])
      assert.match(yield* recover(ACCEPT), /^2 batches are restored out of sequence[^]*^agents can start now$/m)
      assert.deepEqual(yield* read(), ["0 v0", "1 v2", "2 v3"])
    })
  )

  it.live("restores all batches of two segments whose sequences require opposite orders", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      const other = (sequence: number) => sequenced(`w${sequence}`, sequence, { partition: 1, producerId: 2 })
      yield* put(1, [sequenced("v0", 0), other(0)])
      yield* put(2, [sequenced("v2", 2), other(1)])
      yield* put(3, [sequenced("v1", 1), other(2)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 v0", "1 v2", "2 v1"])
      assert.deepEqual(yield* read("orders", 1), ["0 w0", "1 w1", "2 w2"])
    })
  )

  it.live("restores a batch of an older epoch unless the log has its records", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      yield* put(1, [sequenced("a", 0)])
      yield* put(2, [sequenced("c", 0, { producerEpoch: 1 })])
      yield* put(3, [sequenced("a", 0), sequenced("b", 1)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 a", "1 c", "2 b"])
    })
  )

  it.live("does not take other records with the same sequence for the retry of a refused batch", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      yield* put(1, [sequenced("a", 0), sequenced("first", 2)])
      yield* put(2, [sequenced("b", 1), sequenced("second", 2)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 a", "1 first", "2 b", "3 second"])
    })
  )

  it.live("compares a duplicate with the batch that an interrupted recovery has committed", () =>
    Effect.gen(function* () {
      const records = ["x", "y"].map((value) => ({ key: null, value: Buffer.from(value) }))
      for (const [failed, before] of [
        [sequenced("x", 0), ["0 x"]],
        [sequenced("", 0, { records }), ["0 x", "1 y"]]
      ] as const) {
        const { put, recover, read } = yield* makeRecoveryWorld()
        yield* put(1, [failed])
        // The first invocation sees only the first segment, like one that is killed after it.
        yield* recover(ACCEPT)
        yield* put(2, [failed])
        for (const second of [3, 4]) yield* put(second, [sequenced("acknowledged", 0)])
        yield* recover(ACCEPT)
        assert.deepEqual(yield* read(), [...before, `${before.length} acknowledged`])
      }
    })
  )

  it.live("restores a batch that lies before one which the lost log never committed", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const [second, sequence] of [1, 0, 1, 2].entries()) yield* put(second, [sequenced(`v${sequence}`, sequence)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 v0", "1 v1", "2 v2"])
    })
  )

  it.live("does not take other records for duplicates of a write that missed its quorum", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      yield* put(1, [sequenced("failed", 0)], { holders: ["b1"] })
      yield* put(2, [sequenced("failed", 0)], { holders: ["b2"] })
      yield* put(3, [sequenced("acknowledged", 0)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 failed", "1 acknowledged"])
    })
  )

  it.live("compares records with those of a write that reached every bucket, and ignores new timestamps", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      yield* put(1, [sequenced("failed", 0)])
      yield* put(2, [sequenced("failed", 0, { timestampMs: 6 })])
      yield* put(3, [sequenced("acknowledged", 0)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 failed", "1 acknowledged"])
    })
  )

  it.live("continues in a second run with a producer whose sequence differs from the one in the lost log", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      const records = ["a", "b"].map((value) => ({ key: null, value: Buffer.from(value) }))
      yield* put(1, [sequenced("failed", 0)])
      yield* put(2, [sequenced("", 0, { records })])
      yield* recover(ACCEPT)
      yield* put(MUCH_LATER, [sequenced("c", 2)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 failed", "1 a", "2 b", "3 c"])
    })
  )

  it.live("restores the end of an epoch although a segment with the next epoch is needed early", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      const other = (value: string, producerEpoch: number) =>
        sequenced(value, 0, { partition: 1, producerId: 2, producerEpoch })
      yield* put(1, [sequenced("b", 1)])
      yield* put(2, [other("old epoch", 0)])
      yield* put(3, [sequenced("a", 0), other("new epoch", 1)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read("orders", 1), ["0 old epoch", "1 new epoch"])
    })
  )

  it.live("restores and reports a refused batch although a new epoch has the same records", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      yield* put(1, [sequenced("a", 0), sequenced("c", 2)])
      yield* put(2, [sequenced("b", 0, { producerEpoch: 1 }), sequenced("c", 1, { producerEpoch: 1 })])
      assert.include(yield* recover(ACCEPT), "producer 1 is out of sequence at 2")
      assert.deepEqual(yield* read(), ["0 a", "1 c", "2 b", "3 c"])
    })
  )

  for (const timestampType of ["create", "append"] as const) {
    it.live(`does not take equal records of another epoch for duplicates, with ${timestampType} time`, () =>
      Effect.gen(function* () {
        const { put, recover, read } = yield* makeRecoveryWorld()
        const ping = (sequence: number, producerEpoch: number) => ({
          ...sequenced("ping", sequence, { producerEpoch }),
          timestampType
        })
        yield* put(0, [ping(0, 0)])
        for (let sequence = 1; sequence <= 7; sequence += 1) yield* put(sequence, [ping(sequence, 1)])
        const printed = yield* recover(ACCEPT)
        assert.notInclude(printed, "batches are duplicates")
        assert.include(printed, "7 batches are restored out of sequence")
        assert.lengthOf(yield* read(), 8)
      })
    )
  }

  it.live("restores both attempts if a batch follows a failed write and is retried in a new epoch", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const [index, value] of ["a", "failed", "b"].entries()) yield* put(index, [sequenced(value, index)])
      yield* put(3, [sequenced("b", 0, { producerEpoch: 1 })])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 a", "1 failed", "2 b", "3 b"])
    })
  )

  it.live("commits the oldest segment early if too many batches wait for their order", () =>
    Effect.gen(function* () {
      yield* withLimits({ recoveryBatchesWaiting: 2, recoveryGroupBatches: 1 })
      const { put, recover, read } = yield* makeRecoveryWorld()
      yield* put(1, [sequenced("v0", 0)])
      yield* put(1, [sequenced("v2", 2)])
      for (let count = 0; count < 5; count += 1) yield* put(1, [produced("other", { partition: 1 })])
      yield* put(1, [sequenced("v1", 1)])
      assert.include(yield* recover(ACCEPT), "producer 1 is out of sequence at 2")
      assert.deepEqual(yield* read(), ["0 v0", "1 v2", "2 v1"])
    })
  )

  it.live("restores the batches behind a segment that is left out, also in a second invocation", () =>
    Effect.gen(function* () {
      const { put, recover, read, storeOf } = yield* makeRecoveryWorld()
      yield* put(0, [sequenced("a", 0)])
      yield* storeOf("b1").replace(yield* put(1, [sequenced("b", 1)], { holders: ["b1"] }), [Buffer.from("damaged")])
      yield* put(2_000, [sequenced("c", 2)])
      yield* recover({ ...ACCEPT, acceptGaps: true })
      yield* put(4_000, [sequenced("d", 3)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 a", "1 c", "2 d"])
    })
  )

  it.live("commits consecutive segments in one entry, and stops the group at a duplicate", () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* makeRecoveryWorld()
      const sequences = [0, 1, 2, 3, 3, 4, 5]
      for (const [index, sequence] of sequences.entries()) yield* put(index / 8, [sequenced(`v${sequence}`, sequence)])
      assert.include(yield* recover(ACCEPT), "segments: 6 restored, 1 with duplicates only")
      assert.deepEqual(yield* read(), ["0 v0", "1 v1", "2 v2", "3 v3", "4 v4", "5 v5"])
      const partition = (yield* state).topicByName("orders")!.partitions[0]!
      const entries = [0, 1, 2, 3, 4, 5].map((run) => partition.run(run).segment.seq - partition.run(0).segment.seq)
      assert.deepEqual(entries, [0, 1, 1, 1, 3, 3])
    })
  )

  it.live("gives out other producer ids if the same backup is recovered again", () =>
    Effect.gen(function* () {
      const nextProducerId = Effect.gen(function* () {
        const { put, recover, state } = yield* makeRecoveryWorld()
        yield* Effect.andThen(put(1, [produced("a")]), recover(ACCEPT))
        const recovered = yield* state
        const { base } = buildMoveToBase({ clusterId: recovered.clusterId, nextProducerId: 0 })
        assert.isAbove(recovered.nextProducerId, base, "the lost rows may have issued ids from the cluster's base")
        return recovered.nextProducerId
      })
      assert.notStrictEqual(yield* nextProducerId, yield* nextProducerId)
    })
  )
})

it.live("a recovery skips producer ids even if no bucket shows that the database is a backup", () =>
  Effect.gen(function* () {
    const { recover, state, backup } = yield* makeRecoveryWorld()
    assert.match(yield* recover({}), /no records are missing[^]*--accept` recovers the log\n$/)
    yield* recover(ACCEPT)
    assert.isAbove((yield* state).nextProducerId, buildMoveToBase(backup.state).base)
  })
)

it.live("a segment that is needed early does not overtake the batches of a producer without idempotence", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [sequenced("second", 1, { partition: 1 })])
    yield* put(2, [produced("a")])
    yield* put(3, [produced("b"), sequenced("first", 0, { partition: 1 })])
    yield* recover(ACCEPT)
    assert.deepEqual([...(yield* read()), ...(yield* read("orders", 1))], ["0 a", "1 b", "0 first", "1 second"])
  })
)

it.live("a segment that is needed early does not overtake its producer's batches before a missing sequence", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [sequenced("second", 1, { partition: 1 })])
    yield* put(2, [sequenced("a", 0)])
    yield* put(3, [sequenced("c", 2), sequenced("first", 0, { partition: 1 })])
    yield* recover(ACCEPT)
    assert.deepEqual([...(yield* read()), ...(yield* read("orders", 1))], ["0 a", "1 c", "0 first", "1 second"])
  })
)

describe("a rejected batch whose retry is lost does not overtake its producer's earlier batches", () => {
  const cases = [
    { name: "the batch before it is lost too", segments: [[0], [4], [1], [2]], restored: [0, 1, 2, 4] },
    { name: "its segment has a batch that was retried", segments: [[0], [2, 3], [1], [2]], restored: [0, 1, 2, 3] },
    { name: "that retry follows a lost batch", segments: [[0], [2, 3], [2]], restored: [0, 2, 3] },
    { name: "it is the producer's first batch in the buckets", segments: [[3], [0], [1]], restored: [0, 1, 3] }
  ]
  for (const { name, segments, restored } of cases) {
    it.live(`if ${name}`, () =>
      Effect.gen(function* () {
        const { put, recover, read } = yield* makeRecoveryWorld()
        const batchOf = (sequence: number) => sequenced(`v${sequence}`, sequence)
        for (const [second, sequences] of segments.entries()) yield* put(second, sequences.map(batchOf))
        yield* recover(ACCEPT)
        const expected = restored.map((sequence, offset) => `${offset} v${sequence}`)
        assert.deepEqual(yield* read(), expected)
      })
    )
  }

  it.live(
    "unless waiting would reorder the batches of a producer without idempotence, which no report could show",
    () =>
      Effect.gen(function* () {
        const { put, recover, read } = yield* makeRecoveryWorld()
        yield* put(1, [sequenced("v0", 0)])
        yield* put(2, [sequenced("v3", 3), produced("a")])
        yield* put(3, [sequenced("v1", 1), produced("b")])
        assert.include(yield* recover(ACCEPT), "producer 1 is out of sequence at 3")
        assert.deepEqual(yield* read(), ["0 v0", "1 v3", "2 a", "3 v1", "4 b"])
      })
  )
})

describe("a later invocation repeats no batch that an earlier one has restored", () => {
  const IN_B2 = { bucketSet: "local=b2", holders: ["b2"] }
  const CONSENT = { ...ACCEPT, acceptGaps: true }
  const cases = [
    { name: "is out of sequence again", skipped: [2], retry: sequenced("v2", 2), rest: [] },
    { name: "is in sequence now", skipped: [1, 2, 3], retry: sequenced("v2", 2), rest: ["v1", "v3"] },
    {
      name: "is of an older epoch than the log has",
      skipped: [0],
      retry: sequenced("v2", 0, { producerEpoch: 1 }),
      rest: []
    }
  ]
  for (const { name, skipped, retry, rest } of cases) {
    for (const lastSecond of [20, MUCH_LATER]) {
      it.live(`if the attempt in a returned bucket ${name}, and the log ends at ${lastSecond} s`, () =>
        Effect.gen(function* () {
          const { put, recover, read } = yield* makeRecoveryWorld()
          yield* put(1, [sequenced("v0", 0)])
          for (const sequence of skipped) yield* put(2 + sequence, [sequenced(`v${sequence}`, sequence)], IN_B2)
          yield* put(10, [retry])
          yield* put(lastSecond, [produced("last")])
          yield* recover({ ...CONSENT, unavailable: ["b2"] })
          for (const accept of [false, true]) {
            const printed = yield* recover({ accept, acceptGaps: accept, searchAgain: true })
            assert.include(printed, "1 batches are duplicates of batches in the log")
          }
          const expected = ["v0", "v2", "last", ...rest].map((value, offset) => `${offset} ${value}`)
          assert.deepEqual(yield* read(), expected)
        })
      )
    }
  }

  it.live("if a segment after the end of the log has another attempt, which is in sequence now", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const sequence of [0, 2]) yield* put(1 + sequence, [sequenced(`v${sequence}`, sequence)])
      yield* put(2, [sequenced("v1", 1)], IN_B2)
      yield* recover({ ...CONSENT, unavailable: ["b2"] })
      yield* put(60, [sequenced("v2", 2)])
      yield* recover({ ...CONSENT, searchAgain: true })
      assert.deepEqual(yield* read(), ["0 v0", "1 v2", "2 v1"])
    })
  )

  const first = sequenced("v2", 2)
  const kept = { bytes: first.batch, ranges: [BATCH_HEADER_BYTES, first.batch.length], count: 1, maxTimestampMs: 5 }
  const batches = { unchanged: first.batch, compacted: rewriteBatch(first.batch, kept, 1_000) }
  for (const [name, batch] of Object.entries(batches)) {
    it.live(`but restores other records with the same sequence, if the log's batch is ${name}`, () =>
      Effect.gen(function* () {
        const { put, recover, read } = yield* makeRecoveryWorld()
        yield* Effect.andThen(put(1, [sequenced("v0", 0)]), put(3, [{ ...first, batch }]))
        yield* put(2, [sequenced("other", 2)], IN_B2)
        yield* recover({ ...CONSENT, unavailable: ["b2"] })
        yield* recover({ ...CONSENT, searchAgain: true })
        assert.deepEqual(yield* read(), ["0 v0", "1 v2", "2 other"])
      })
    )
  }
})
