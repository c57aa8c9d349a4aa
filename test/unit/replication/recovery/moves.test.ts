/**
 * Goal: the loss of a region takes no record that was moved out of it after the backup.
 * Method: the real command on a backup in which `orders` is pinned to b2, and on the outputs that a move has left.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { emptiedBatch, rewriteBatch } from "#core/compaction/rewrite-batch.ts"
import { movedOutIdOf, outputIdOf } from "#core/log/features/rewrites/format.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { stampBatch } from "#core/records/stamp-batch.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"
import { buildMoveToBase } from "#core/log/features/producers/feature.ts"

const IN_B2 = { bucketSet: "local=b2", holders: ["b2"] }
const CONSENT = { accept: true, acceptGaps: true }
const WITHOUT_B2 = { ...CONSENT, unavailable: ["b2"] }

/** The backup has one segment for each value. */
const makeWorld = Effect.fnUntraced(function* (values: ReadonlyArray<string>) {
  const world = yield* makeRecoveryWorld()
  const configure = (configs: Record<string, string>) =>
    world.backup.append([
      { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: Object.entries(configs) }
    ])
  yield* world.backup.settle([{ kind: "raise-format", level: 5 }])
  yield* configure({ [PLACEMENT_CONFIG]: "local:b2" })
  const keys = yield* Effect.forEach(values, (value) => world.put(0, [produced(value)], { ...IN_B2, isInBackup: true }))
  /** Puts the output of a move, whose batches have one offset each. */
  const putMoved = (expectedOffset: number, batches: ReadonlyArray<SegmentBatch>, { second = 100, ...place } = {}) => {
    const stamped = batches.map(({ batch }) => Buffer.from(batch))
    stamped.forEach((batch, index) => stampBatch(batch, 0, { baseOffset: expectedOffset + index, leaderEpoch: 0 }))
    const { batch } = buildCopy({ ...batches[0], expectedOffset }, Buffer.concat(stamped))
    return world.put(second, [batch], { segmentId: movedOutIdOf(idOf("segment", expectedOffset)), ...place })
  }
  const placement = Effect.map(world.state, (state) => state.topicById(TOPIC).configs.get(PLACEMENT_CONFIG))
  return { ...world, configure, putMoved, placement, keys, destroyB2: world.storeOf("b2").deleteMany(keys) }
})

const plain = (...values: ReadonlyArray<string>) => values.map((value) => produced(value))
const valuesOf = (records: ReadonlyArray<string>) => records.map((record) => record.replace(/^\d+ /, ""))

for (const fate of ["unavailable", "removed", "recreated"]) {
  it.live(`moved records come back if the bucket of their former region is ${fate}`, () =>
    Effect.gen(function* () {
      const world = yield* makeWorld(["a", "b"])
      yield* world.put(90, plain("unpinned"))
      yield* world.putMoved(0, plain("a", "b", "after the backup", "unpinned"))
      yield* world.put(110, plain("last"))
      yield* world.destroyB2
      const identity = { clusterId: world.backup.clusterId, id: "0c".repeat(16), emptySinceMs: world.backupMs + 2e5 }
      if (fate === "recreated") yield* world.storeOf("b2").put(CLUSTER_KEY, [encodeIdentity(identity)])
      const loss = fate === "recreated" ? {} : { [fate]: ["b2"] }
      assert.match(
        yield* world.recover({ accept: true, ...loss }),
        /offsets 0 to 1 come back[^]*may be missing[^]*will be unpinned[^]*3 records can come back[^]*FAILED/
      )
      assert.include(yield* world.recover({ ...CONSENT, ...loss }), "3 records are back\nagents can start now")
      assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 after the backup", "3 unpinned", "4 last"])
      assert.equal(yield* world.placement, "quorum")
    })
  )
}

it.live("records that a move had not copied wait for their region, also if the recovery is interrupted", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld(["a", "b", "c", "d", "e"])
    yield* world.putMoved(2, plain("c"))
    yield* world.putMoved(4, plain("e", "f"))
    for (let appendsMax = 0; (yield* world.recover({ ...WITHOUT_B2, appendsMax })).includes("FAILED"); appendsMax += 4)
      assert.isBelow(appendsMax, 40)
    yield* world.storeOf("b2").deleteMany([world.keys[2], world.keys[4]])
    assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 c", "3 d", "4 e", "5 f"])
  })
)

it.live("a topic that was moved to another region is pinned there, and stays out of the other buckets", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld(["a"])
    yield* world.putMoved(0, plain("a", "b"), { bucketSet: "local=b1", holders: ["b1"] })
    yield* Effect.andThen(world.destroyB2, world.recover(WITHOUT_B2))
    assert.deepEqual([yield* world.read(), yield* world.placement], [["0 a", "1 b"], "local:b1"])
    assert.isEmpty(yield* world.storeOf("b3").list({ prefix: "segments/", limit: 1 }))
  })
)

const makeWorldWithDeletedTopic = Effect.tap(makeWorld(["a", "b"]), ({ backup, backupMs }) =>
  backup.append([
    { kind: "topic-kept", topicId: TOPIC, deletedAtMs: backupMs, untilMs: backupMs + 86_400_000 },
    { kind: "topic-deleted", topicId: TOPIC }
  ])
)

it.live("a topic that was undeleted and then moved comes back with its records, under the given name", () =>
  Effect.gen(function* () {
    const world = yield* makeWorldWithDeletedTopic
    yield* Effect.andThen(world.putMoved(0, plain("a", "b")), world.destroyB2)
    const flags = { ...WITHOUT_B2, topicName: [`${TOPIC}=orders`] }
    assert.match(yield* world.recover({ ...flags, accept: false }), /was undeleted .* will be restored as orders/)
    assert.include(yield* world.recover(flags), "agents can start now")
    assert.deepEqual([yield* world.read(), yield* world.placement], [["0 a", "1 b"], "quorum"])
  })
)

it.live("an output from before a deletion does not undelete the topic", () =>
  Effect.gen(function* () {
    const world = yield* makeWorldWithDeletedTopic
    yield* world.putMoved(0, plain("a", "b"), { second: -1 })
    assert.include(yield* world.recover(WITHOUT_B2), "agents can start now")
    assert.isUndefined((yield* world.state).topicById(TOPIC))
  })
)

it.live("an old copy from before a topic was pinned does not unpin it", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld(["a"])
    yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
    yield* world.putMoved(0, plain("a"), { second: -1 })
    yield* world.configure({ [PLACEMENT_CONFIG]: "local:b2" })
    yield* world.put(1, [produced("other", { topicId: idOf("topic", 7) })])
    assert.include(yield* world.recover(WITHOUT_B2), "agents can start now")
    assert.equal(yield* world.placement, "local:b2")
  })
)

it.live(
  "a merge from just before a pin does not unpin the topic, although the log has an earlier time for the pin",
  () =>
    Effect.gen(function* () {
      const world = yield* makeWorld(["a"])
      yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
      yield* world.putMoved(0, plain("a"), { second: 30, segmentId: outputIdOf(idOf("segment", 9)) })
      yield* world.configure({ [PLACEMENT_CONFIG]: "local:b2" })
      yield* world.put(31, [produced("other", { topicId: idOf("topic", 7) })])
      assert.include(yield* world.recover(WITHOUT_B2), "agents can start now")
      assert.equal(yield* world.placement, "local:b2")
    })
)

it.live("records keep their order in a topic that was pinned and unpinned after the backup, and come back once", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    const batches = [produced("a"), sequenced("b", 0), produced("c")]
    yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
    for (const [index, batch] of batches.entries()) yield* world.put(1 + 40 * index, [batch], index === 1 ? IN_B2 : {})
    yield* world.putMoved(0, batches)
    for (const flags of [WITHOUT_B2, CONSENT]) {
      yield* world.recover(flags)
      assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 c"])
    }
  })
)

it.live("a moved mirror topic keeps the offsets of its source, and stays a mirror topic", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.configure({ [MIRROR_CONFIG]: "old", [PLACEMENT_CONFIG]: "local:b2" })
    yield* world.putMoved(0, [copied(0, 0), copied(1, 1)])
    yield* world.put(90, [copied(2, 2)])
    assert.notMatch(yield* world.recover(WITHOUT_B2), /promoted|become a gap|FAILED/)
    assert.deepEqual(yield* world.read(), ["0 source 0", "1 source 1", "2 source 2"])
  })
)

it.live("a moved record comes back although a copy that the promotion refused has its offset", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.configure({ [PLACEMENT_CONFIG]: "local:b2", [MIRROR_CONFIG]: "old" })
    yield* world.put(1, [copied(0, 1)])
    yield* world.put(2, [copied(2, 3)])
    yield* world.putMoved(0, [copied(0, 0), copied(1, 1), produced("own")])
    assert.include(yield* world.recover(WITHOUT_B2), "agents can start now")
    assert.deepEqual((yield* world.read()).slice(0, 3), ["0 source 0", "1 source 1", "2 own"])
  })
)

const makeMirroredWorld = Effect.tap(makeWorld([]), ({ backup, configure }) =>
  Effect.andThen(
    backup.settle([{ kind: "raise-format", level: 6 }]),
    configure({ [PLACEMENT_CONFIG]: "local:b2", [MIRROR_CONFIG]: "old" })
  )
)

const emptied = (original: SegmentBatch): SegmentBatch => ({ ...original, batch: emptiedBatch(original.batch, -1) })
const [OWN, SOURCE_0, SOURCE_1] = [produced("own"), copied(0, 0), copied(1, 1)]
const TWO_RECORDS = ["source 2", "source 3"].map((value) => ({ key: null, value: Buffer.from(value) }))

for (const [name, copies, moved, values] of [
  [
    "the topic is compacted",
    [copied(2, 4), copied(0, 1)],
    [SOURCE_0, emptied(SOURCE_1), OWN],
    ["own", "source 2", "source 3", "source 4"]
  ],
  [
    "compaction has removed the batch at its offset",
    [copied(0, 1), copied(2, 2), copied(4, 4)],
    [SOURCE_0, SOURCE_1, emptied(OWN), OWN],
    ["own", "source 2"]
  ],
  [
    "it ends beyond the moved offsets",
    [copied(2, 2, { records: TWO_RECORDS }), copied(0, 1)],
    [SOURCE_0, SOURCE_1, OWN],
    ["own", "source 2", "source 3"]
  ],
  [
    "a retry of it has another offset",
    [copied(0, 1), copied(2, 3)],
    [SOURCE_0, SOURCE_1, produced("source 3"), OWN],
    ["own", "source 2", "source 3"]
  ],
  [
    "a retry of a later one has the same offset",
    [copied(0, 1), copied(2, 3)],
    [SOURCE_0, SOURCE_1, OWN, produced("source 3")],
    ["own", "source 2", "source 3"]
  ],
  ["it is the partition's first copy", [copied(0, 1)], [OWN], ["own", "source 0", "source 1"]]
] as const) {
  it.live(`a refused copy does not make a moved record a mirror's if ${name}`, () =>
    Effect.gen(function* () {
      const world = yield* makeMirroredWorld
      for (const [index, copy] of copies.entries()) yield* world.put(1 + index, [copy])
      yield* world.putMoved(0, moved)
      const report = yield* world.recover(WITHOUT_B2)
      assert.includeMembers(valuesOf(yield* world.read()), [...values])
      assert.isFalse(isMirrored((yield* world.state).topicById(TOPIC)))
      assert.match(report, /come back from a move as records of producers[^]*agents can start now/)
    })
  )
}

it.live("accepted copies come back if compaction has removed one of them before the move", () =>
  Effect.gen(function* () {
    const world = yield* makeMirroredWorld
    yield* world.put(1, [copied(0, 1)])
    yield* world.put(3, [copied(4, 4)])
    yield* world.putMoved(0, [SOURCE_0, emptied(SOURCE_1), emptied(copied(2, 2)), copied(3, 3)])
    assert.include(yield* world.recover(WITHOUT_B2), "agents can start now")
    assert.deepEqual(valuesOf(yield* world.read()), ["source 0", "source 1", "source 3", "source 4"])
  })
)

for (const proof of ["producer id", "timestamp", "predecessor"]) {
  it.live(`a moved record's ${proof} shows that a copy beyond the moved offsets was refused`, () =>
    Effect.gen(function* () {
      const world = yield* makeMirroredWorld
      const producerId = buildMoveToBase({ clusterId: world.backup.clusterId, nextProducerId: 0 }).base
      yield* world.put(1, [copied(5, 5)])
      if (proof === "producer id") yield* world.putMoved(0, [sequenced("own", 0, { producerId })])
      else if (proof === "timestamp")
        yield* world.putMoved(1, [produced("own", { timestampMs: world.backupMs + 400_000 })], { second: 500 })
      else {
        yield* world.put(400, plain("earlier"))
        yield* world.putMoved(0, plain("earlier", "own"), { second: 500 })
      }
      assert.include(yield* world.recover(WITHOUT_B2), "agents can start now")
      assert.includeMembers(valuesOf(yield* world.read()), ["own", "source 5"])
      assert.isFalse(isMirrored((yield* world.state).topicById(TOPIC)))
    })
  )
}

it.live("moved records are listed if only a copy beyond them suggests that they are a mirror's", () =>
  Effect.gen(function* () {
    const world = yield* makeMirroredWorld
    yield* world.put(1, [copied(0, 1)])
    yield* world.put(2, [copied(3, 3)])
    yield* world.putMoved(0, [SOURCE_0, SOURCE_1, OWN])
    const report = yield* world.recover(WITHOUT_B2)
    assert.deepEqual(yield* world.read(), ["0 source 0", "1 source 1", "2 own", "3 source 3"])
    assert.include(report, "orders/0 offsets 2 to 2 come back from a move as the mirror's copies")
  })
)

it.live("a resumed recovery does not replace the records that it has restored at other offsets", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.put(1, plain("failed write", "a"), IN_B2)
    yield* world.put(90, plain("b"))
    yield* world.putMoved(0, plain("a", "b"))
    assert.include(yield* world.recover({ accept: true, appendsMax: 11 }), "FAILED")
    yield* world.recover(WITHOUT_B2)
    assert.deepEqual(yield* world.read(), ["0 failed write", "1 a", "2 b"])
  })
)

for (const lastSecond of [110, 5_000]) {
  it.live(
    `a second recovery repeats no moved record, and keeps the topic unpinned, if the log ends at ${lastSecond} s`,
    () =>
      Effect.gen(function* () {
        const world = yield* makeWorld(["a"])
        yield* world.put(1, plain("b", "b", "not moved"), IN_B2)
        yield* world.putMoved(0, plain("a", "b"))
        yield* world.put(lastSecond, plain("last"))
        yield* world.recover(WITHOUT_B2)
        yield* world.recover(CONSENT)
        assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 last", "3 b", "4 not moved"])
        assert.equal(yield* world.placement, "quorum")
      })
  )
}

it.live("a second recovery repeats no moved record after garbage collection has deleted its stand-in", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.put(1, plain("a"), IN_B2)
    yield* world.putMoved(0, plain("a"))
    yield* world.recover(WITHOUT_B2)
    const standIn = segmentKey((yield* world.state).topicById(TOPIC).partitions[0].run(0).segment)
    for (const { store } of world.buckets) yield* store.deleteMany([standIn])
    assert.include(yield* world.recover(CONSENT), "\n0 records are back")
  })
)

it.live("a moved record comes back once if its region returns while the recovery is interrupted", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.put(1, plain("a"), IN_B2)
    yield* world.putMoved(0, plain("a"))
    assert.include(yield* world.recover({ ...WITHOUT_B2, appendsMax: 0 }), "FAILED")
    yield* world.recover(CONSENT)
    assert.deepEqual(yield* world.read(), ["0 a"])
  })
)

for (const unavailable of ["b2", "b3"]) {
  it.live(`a batch that was compacted before its move comes back once if ${unavailable} is unavailable at first`, () =>
    Effect.gen(function* () {
      const world = yield* makeWorld([])
      const original = produced("", { records: [{ key: Buffer.from("k"), value: null }] })
      yield* world.put(1, [original], IN_B2)
      const kept = {
        bytes: original.batch,
        ranges: [BATCH_HEADER_BYTES, original.batch.length],
        count: 1,
        maxTimestampMs: 5
      }
      const batch = rewriteBatch(original.batch, kept, 1_000)
      stampBatch(batch, 0, { baseOffset: 0, leaderEpoch: 0, appendTimeMs: 900 })
      yield* world.putMoved(0, [{ ...original, batch }])
      yield* world.recover({ ...CONSENT, unavailable: [unavailable] })
      yield* world.recover(CONSENT)
      assert.deepEqual(yield* world.read(), ["0 null"])
    })
  )
}

it.live("a moved transaction of a mirror's source stays committed if the mirror has copied nothing since", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.backup.settle([{ kind: "raise-format", level: 6 }])
    yield* world.configure({ [MIRROR_CONFIG]: "old", [PLACEMENT_CONFIG]: "local:b2" })
    const marker = buildMarker({ outcome: "committed", producerId: 1, producerEpoch: 0, timestampMs: 5 })
    yield* world.putMoved(0, [sequenced("a", 0, { isTransactional: true }), { ...produced(""), batch: marker }])
    assert.notMatch(yield* world.recover(WITHOUT_B2), /promoted|aborted|FAILED/)
    assert.deepEqual(yield* world.read(), ["0 a"])
  })
)

it.live("a recovery that is repeated without the region restores no moved record again", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.putMoved(1, plain("a", "b"))
    yield* Effect.andThen(world.recover(WITHOUT_B2), world.recover(WITHOUT_B2))
    assert.deepEqual(yield* world.read(), ["0 a", "1 b"])
  })
)

it.live("a second recovery pins a topic that had returned to its region after a move", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld(["a"])
    yield* world.putMoved(0, plain("a"))
    yield* world.put(110, plain("pinned again"), IN_B2)
    assert.include(yield* world.recover(WITHOUT_B2), "pin it before its producers resume")
    yield* world.recover(CONSENT)
    assert.equal(yield* world.placement, "local:b2")
  })
)

it.live("a second recovery lists the originals whose stand-ins it cannot read", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    const key = yield* world.put(1, plain("a"), IN_B2)
    yield* world.putMoved(0, plain("a"), { bucketSet: "local=b1", holders: ["b1"] })
    yield* world.recover(WITHOUT_B2)
    assert.include(yield* world.recover({ unavailable: ["b1"] }), `orders/0 gets 1 records from ${key} that may repeat`)
    assert.notInclude(yield* world.recover({}), "may repeat")
  })
)

it.live("a second recovery repeats no moved record whose original has been replicated since", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.putMoved(0, plain("a"))
    yield* world.put(110, plain("last"))
    yield* world.recover(WITHOUT_B2)
    yield* world.put(1, plain("a"))
    yield* world.recover(CONSENT)
    assert.deepEqual(yield* world.read(), ["0 a", "1 last"])
  })
)

it.live("a moved batch comes back although a failed write has its sequence", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.put(1, [sequenced("failed", 0)])
    yield* world.putMoved(0, [sequenced("acknowledged", 0)])
    yield* world.recover(WITHOUT_B2)
    assert.include(yield* world.read(), "0 acknowledged")
  })
)

it.live("moved records that a mirror may have copied are listed, and their originals do not repeat them", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.configure({ [MIRROR_CONFIG]: "old", [PLACEMENT_CONFIG]: "local:b2" })
    yield* world.put(1, [copied(0, 2)], IN_B2)
    yield* world.putMoved(1, [copied(1, 1), copied(2, 2)])
    assert.include(yield* world.recover(WITHOUT_B2), "orders/0 offsets 1 to 2 come back from a move as records of")
    yield* world.recover(CONSENT)
    assert.deepEqual(yield* world.read(), ["0 source 1", "1 source 2", "2 source 0"])
  })
)

it.live("a recovery changes nothing if the moved batches do not fit into memory", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.putMoved(0, plain("a", "b"))
    for (const flags of [WITHOUT_B2, CONSENT]) {
      assert.match(yield* world.recover({ ...flags, heapBytes: 1_024 }), /FAILED.*--max-old-space-size=1,/)
      assert.isFalse(yield* world.areAgentsBlocked)
      assert.include(yield* world.recover({ ...flags, heapBytes: 2_048 }), "agents can start now")
    }
  })
)
