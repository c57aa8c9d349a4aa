/** Goal: a recovery repeats no record that a promoted topic has from its source. Method: see recovery-world.ts. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { buildLateBatch } from "#replication/mirror/carry-over/late-records.ts"
import { mirrorConfigs, mirrorResource } from "#replication/mirror/mirrors-in-log.ts"
import { idOf, TOPIC } from "../log/log-builders.ts"
import { copied, makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"

const carried = (offset: number, last = offset): SegmentBatch => {
  const to = { mirror: "old", issuer: { clusterId: "", nextProducerId: 0 }, promotion: undefined, producers: undefined }
  const { batch } = buildLateBatch(to, copied(offset, last).batch, { fromOffset: offset, nextOffset: last + 1 })
  return { ...produced(""), batch, summary: summarizeBatch(batch, 0, "create") }
}

it.live("a recovery restores each step of a carry-over once, and the source offset that it had reached", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveryWorld()
    for (const [index, offset] of [7, 7, 9, 8, 9].entries()) yield* world.put(1 + index, [carried(offset)])
    assert.include(yield* world.recover({ accept: true }), "3 restored, 2 with duplicates only")
    assert.deepEqual(yield* world.read(), ["0 source 7", "1 source 9", "2 source 8"])
    assert.equal((yield* world.state).offsetMaps.get(TOPIC, 0).carriedOffset, 10)
  })
)

it.live(
  "a failed write of a mirror's first batch is not restored into a topic that was promoted before the backup",
  () =>
    Effect.gen(function* () {
      const { backup, put, recover, read } = yield* makeRecoveryWorld()
      const configured = { kind: "configured", resource: { type: "topic", name: TOPIC } } as const
      yield* backup.settle([{ kind: "raise-format", level: 5 }])
      yield* backup.append([{ ...configured, configs: [[MIRROR_CONFIG, "old"]] }])
      yield* put(-1, [copied(0, 0)])
      yield* put(0, [copied(0, 0)], { isInBackup: true })
      yield* backup.append([{ ...configured, configs: [] }])
      yield* put(1, [produced("own", { leaderEpoch: 0 })])
      yield* recover({ accept: true })
      assert.deepEqual(yield* read(), ["0 source 0", "1 own"])
    })
)

const ACCEPT = { accept: true }
const sourceRecords = (...offsets: ReadonlyArray<number>) => offsets.map((offset, index) => `${index} source ${offset}`)

const mirroredWorld = Effect.tap(makeRecoveryWorld(), ({ backup }) => {
  const document = { name: "old", source: { bootstrap: "old:9092" }, topics: { include: ["*"] } }
  return Effect.andThen(
    backup.settle([{ kind: "raise-format", level: 5 }]),
    backup.append([
      { kind: "configured", resource: mirrorResource("old"), configs: [...mirrorConfigs(document, undefined)] },
      { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [[MIRROR_CONFIG, "old"]] }
    ])
  )
})

for (const appendsMax of [Infinity, 11, 12, 13, 14, 15, 16, 17]) {
  it.live(
    `overlapping copies and carry-overs are restored once if the recovery stops after ${appendsMax} entries`,
    () =>
      Effect.gen(function* () {
        const { put, recover, read, state } = yield* mirroredWorld
        const batches = [copied(0, 2), carried(1, 3), carried(6), carried(2, 7)]
        for (const [index, batch] of batches.entries()) yield* put(1 + index, [batch])
        assert.include(yield* recover({}), "8 records can come back")
        yield* recover({ ...ACCEPT, appendsMax })
        yield* recover(ACCEPT)
        assert.deepEqual(yield* read(), sourceRecords(0, 1, 2, 3, 6, 4, 5, 7))
        assert.equal((yield* state).offsetMaps.get(TOPIC, 0).carriedOffset, 8)
      })
  )
}

it.live("a carried record is restored if its copy belongs to a transaction that the promotion aborts", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* mirroredWorld
    yield* put(1, [copied(0, 1, { isTransactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 })])
    yield* put(2, [carried(1)])
    yield* recover(ACCEPT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1, 1))
  })
)

for (const last of [0, 1]) {
  it.live(`a carried batch is restored from a segment that also has ${last + 1} copied batches`, () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* mirroredWorld
      const topicId = idOf("topic", 7)
      yield* put(1, [{ ...carried(4), topicId }])
      yield* put(2, [copied(0, last), { ...carried(5), topicId }])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(`recovered-${topicId}`), sourceRecords(4, 5))
      assert.isTrue((yield* state).topicById(TOPIC).configs.has(MIRROR_CONFIG))
    })
  )
}

it.live("the next carry-over starts after a copy that is restored into a promoted topic", () =>
  Effect.gen(function* () {
    const { put, recover, state } = yield* mirroredWorld
    const batches = [copied(0, 1), produced("own", { partition: 1 }), copied(2, 3)]
    for (const [index, batch] of batches.entries()) yield* put(1 + index, [batch])
    yield* recover(ACCEPT)
    assert.equal((yield* state).offsetMaps.get(TOPIC, 0).carriedOffset, 4)
  })
)

it.live("a second recovery restores only the carried records that the first one has missed", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [carried(1, 2)], { holders: ["b2"] })
    yield* put(2, [carried(2, 3)])
    yield* recover({ ...ACCEPT, unavailable: ["b2"] })
    yield* recover({ ...ACCEPT, searchAgain: true })
    assert.deepEqual(yield* read(), sourceRecords(2, 3, 1))
  })
)

it.live("a topic that has only a mirror's first batch is held if it is restored under a name of the source", () =>
  Effect.gen(function* () {
    const { put, recover } = yield* mirroredWorld
    const topicId = idOf("topic", 7)
    yield* put(1, [copied(0, 0, { topicId })])
    assert.include(yield* recover({ ...ACCEPT, topicName: [`${topicId}=clicks`] }), "topic clicks: writes are refused")
  })
)

it.live("a first copy that looks like a producer's batch is not repeated by its carry-over", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(1, [copied(0, 0)])
    yield* put(2, [carried(0, 1)])
    yield* recover(ACCEPT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1))
  })
)

it.live("a switched producer's retry after a promotion does not repeat the batch that it wrote to the source", () =>
  Effect.gen(function* () {
    const { backup, put, recover, read } = yield* mirroredWorld
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    yield* put(1, [copied(0, 0)])
    yield* put(2, [copied(1, 1, { producerId: 1, producerEpoch: 0, baseSequence: 0 })])
    yield* put(3, [sequenced("source 1", 0)])
    yield* recover(ACCEPT)
    assert.deepEqual(yield* read(), sourceRecords(0, 1))
  })
)

it.live("no part of a copy that a promotion refused before the backup is appended after the producers' records", () =>
  Effect.gen(function* () {
    const { put, recover, read } = yield* makeRecoveryWorld()
    yield* put(-1, [copied(0, 2)])
    yield* put(0, [produced("own")], { isInBackup: true })
    assert.include(yield* recover(ACCEPT), "offsets that the partition has passed")
    assert.deepEqual(yield* read(), ["0 own"])
  })
)

for (const [first, last, appended] of [
  [4, 7, []],
  [3, 7, ["8 source 3"]],
  [4, 8, ["8 source 8"]]
] as const) {
  it.live(`a carry-over of offsets ${first} to ${last} adds only the records that copies with a gap lack`, () =>
    Effect.gen(function* () {
      const { put, recover, read, buckets } = yield* mirroredWorld
      const batches = [copied(0, 1), copied(2, 3), copied(4, 5), copied(6, 7), carried(first, last)]
      const keys = yield* Effect.forEach(batches, (batch, index) => put(1 + index, [batch]))
      for (const { store } of buckets) yield* store.replace(keys[1], [Buffer.from("damaged")])
      yield* recover({ ...ACCEPT, acceptGaps: true })
      assert.deepEqual(yield* read(), [...[0, 1, 4, 5, 6, 7].map((at) => `${at} source ${at}`), ...appended])
    })
  )
}
