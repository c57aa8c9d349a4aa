/**
 * Goal: the loss of a region takes no record of the backup that was moved out of it, and newer moved records are listed.
 * Method: the real command on a backup in which `orders` is pinned to b2, and on the outputs that a move has left.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { openLoss } from "#core/log/tail/log-history.ts"
import { gapBatchOf } from "#core/fetch/gap-runs.ts"
import { movedOutIdOf, outputIdOf } from "#core/log/features/rewrites/format.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { stampBatch } from "#core/records/stamp-batch.ts"
import { buildMarker } from "#core/records/transaction-marker.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { OutputBuilder } from "#replication/rewrite/output-builder.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, produced } from "./recovery-world.ts"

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

for (const fate of ["unavailable", "removed", "recreated"]) {
  it.live(`moved records come back or are listed if the bucket of their former region is ${fate}`, () =>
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
        /offsets 0 to 1 come back[^]*offsets 2 to 3 may not come back[^]*will be unpinned[^]*2 records can come back[^]*FAILED/
      )
      assert.include(yield* world.recover({ ...CONSENT, ...loss }), "2 records are back\nagents can start now")
      assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 unpinned", "3 last"])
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
    assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 c", "3 d", "4 e"])
  })
)

it.live("a topic that was moved to another region is pinned there, and stays out of the other buckets", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld(["a"])
    yield* world.putMoved(0, plain("a", "b"), { bucketSet: "local=b1", holders: ["b1"] })
    yield* Effect.andThen(world.destroyB2, world.recover(WITHOUT_B2))
    assert.deepEqual([yield* world.read(), yield* world.placement], [["0 a"], "local:b1"])
    assert.isEmpty(yield* world.storeOf("b3").list({ prefix: "segments/", limit: 1 }))
  })
)

const deleteTopic = ({ backup, backupMs }) =>
  backup.append([
    { kind: "topic-kept", topicId: TOPIC, deletedAtMs: backupMs, untilMs: backupMs + 86_400_000 },
    { kind: "topic-deleted", topicId: TOPIC }
  ])

const makeWorldWithDeletedTopic = Effect.tap(makeWorld(["a", "b"]), deleteTopic)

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

it.live("a topic that was deleted during a move stays deleted, and gets the moved records for an undelete", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld(["a", "b"])
    yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
    yield* world.putMoved(0, plain("a", "b"), { second: -1 })
    yield* Effect.andThen(deleteTopic(world), world.destroyB2)
    assert.match(yield* world.recover(WITHOUT_B2), /offsets 0 to 1 come back[^]*agents can start now/)
    assert.isUndefined((yield* world.state).topicById(TOPIC))
    assert.deepEqual(yield* world.read(), ["0 a", "1 b"])
  })
)

/** The timestamp is later than any in the index, as if compaction had removed the record that had it. */
const BEFORE_COMPACTION = [produced("a", { timestampMs: 9 })]
const outputId = (number: number) => outputIdOf(idOf("segment", number))

for (const [age, second, expected] of [
  ["older", -1, false],
  ["newer", 1, true]
] as const) {
  it.live(`an output that is ${age} than a stranded rewrite ${expected ? "replaces" : "does not replace"} it`, () =>
    Effect.gen(function* () {
      const world = yield* makeWorld([])
      yield* world.put(0, plain("a"), { ...IN_B2, isInBackup: true, segmentId: outputId(7) })
      yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
      yield* world.putMoved(0, expected ? plain("a") : BEFORE_COMPACTION, { second })
      const report = yield* world.recover(WITHOUT_B2)
      assert.include(report, "agents can start now")
      assert.equal(report.includes("offsets 0 to 0 come back"), expected)
    })
  )
}

it.live("an old copy does not replace a deleted output, but restores the offsets after it", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
    const keys = [
      yield* world.put(0, plain("a"), { isInBackup: true, segmentId: outputId(7) }),
      yield* world.put(-2, plain("b"), { isInBackup: true })
    ]
    yield* world.putMoved(0, plain("removed", "b"), { second: -1, segmentId: outputId(8) })
    for (const bucket of ["b1", "b2", "b3"]) yield* world.storeOf(bucket).deleteMany(keys)
    assert.match(yield* world.recover({ ...CONSENT, freeDelayMs: 1e6 }), /0 to 0 are lost[^]*agents can start now/)
    assert.deepEqual(yield* world.read(), ["1 b"])
  })
)

it.live("an output that is older than a stranded rewrite still replaces a deleted segment", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    yield* world.put(0, plain("a"), { ...IN_B2, isInBackup: true, segmentId: outputId(7) })
    yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
    const key = yield* world.put(-2, plain("b"), { isInBackup: true })
    yield* world.putMoved(1, plain("b"), { second: -1, segmentId: outputId(8) })
    for (const bucket of ["b1", "b2", "b3"]) yield* world.storeOf(bucket).deleteMany([key])
    assert.include(yield* world.recover({ ...WITHOUT_B2, freeDelayMs: 1e6 }), "agents can start now")
    assert.deepEqual(yield* world.read(), ["0 a", "1 b"])
  })
)

/** Logs a compaction of the first offsets, but stores neither its output nor its index pages. */
const planCompaction = Effect.fnUntraced(function* ({ backup }, generation: number, segmentId: string, nextOffset = 4) {
  const piece = { topicId: TOPIC, partition: 0, generation, baseOffset: 0, nextOffset, inputBytes: 0, position: 0 }
  const output = { segmentId, pieces: [piece] }
  const plan = {
    kind: "compact",
    createdAtMs: backup.nowMs,
    bucketSet: "quorum",
    parameters: [0, 4],
    outputs: [output]
  }
  const builder = new OutputBuilder(plan, output)
  builder.add(gapBatchOf(piece))
  builder.endPiece()
  const take = (step) => backup.settle([{ kind: "rewrite", step: { ...step, planId: segmentId } }])
  yield* take({ name: "planned", plan })
  const written = { name: "written", bucket: "b1", outputs: [builder.seal(0).written] }
  return { finish: Effect.forEach([written, { name: "sealed" }, { name: "swapped" }, { name: "ended" }], take) }
})

const PRODUCER = { producerId: 1, producerEpoch: 0 }
const markerBatch = (outcome) => ({ ...produced(""), batch: buildMarker({ ...PRODUCER, outcome, timestampMs: 5 }) })
const WHOLE = ["0 a", "1 payment", "3 z"]

for (const [kind, end, expected, { second = -1, isPlanned = false, compactedOffset = 4 } = {}] of [
  ["an old copy with a committed transaction", markerBatch("committed"), WHOLE],
  ["an old copy with an aborted transaction", markerBatch("aborted"), ["0 a"]],
  [
    "an old copy with an aborted transaction after the compacted offsets",
    markerBatch("aborted"),
    WHOLE,
    { compactedOffset: 1 }
  ],
  ["an old copy that lacks a transaction's marker", produced("b"), ["0 a"]],
  ["a newer output that lacks a marker", produced("b"), WHOLE.toSpliced(2, 0, "2 b"), { second: 1 }],
  ["an open plan's output that lacks a marker", produced("b"), WHOLE.toSpliced(2, 0, "2 b"), { isPlanned: true }]
] as const) {
  it.live(`${kind} restores ${expected.length} of the records of a compacted range without index pages`, () =>
    Effect.gen(function* () {
      const world = yield* makeWorld([])
      yield* world.configure({ [PLACEMENT_CONFIG]: "quorum" })
      yield* world.put(-2, plain("a", "b", "c", "d"), { isInBackup: true })
      for (let flush = 0; flush < 2; flush += 1) yield* world.backup.flushIndex()
      yield* (yield* planCompaction(world, 3, outputId(7), compactedOffset)).finish
      if (isPlanned) yield* planCompaction(world, 4, outputId(8))
      const payment = produced("payment", { ...PRODUCER, baseSequence: 0, isTransactional: true })
      yield* world.putMoved(0, [produced("a"), payment, end, produced("z")], { second, segmentId: outputId(8) })
      assert.equal((yield* world.recover({})).includes("offsets 1 to 3 are lost"), expected.length === 1)
      // An interrupted recovery drops the open plan.
      for (let appendsMax = 0; (yield* world.state).rewrites.open.length > 0; appendsMax += 1)
        assert.include(yield* world.recover({ ...CONSENT, appendsMax }), "FAILED")
      assert.include(yield* world.recover(CONSENT), "agents can start now")
      assert.deepEqual(yield* world.read(), expected)
    })
  )
}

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

for (const topicId of [TOPIC, idOf("topic", 7)]) {
  const name = topicId === TOPIC ? "orders" : topicId
  it.live(`the records of ${name} need consent if it was pinned and unpinned after the backup, and follow later`, () =>
    Effect.gen(function* () {
      const world = yield* makeRecoveryWorld()
      yield* world.put(1, [produced("a", { topicId })], IN_B2)
      const output = { segmentId: movedOutIdOf(idOf("segment", 1)) }
      yield* world.put(100, [copied(0, 0, { topicId })], output)
      assert.notInclude(yield* world.recover({}), "may not come back")
      const refusal = yield* world.recover({ accept: true, unavailable: ["b2"] })
      assert.match(refusal, new RegExp(`^${name}/0 offsets 0 to 0 may not come back[^]*FAILED.*--accept-gaps`, "m"))
      assert.include(yield* world.recover(WITHOUT_B2), "0 records are back")
      assert.notInclude(yield* world.recover({ unavailable: ["b2"] }), "may not come back")
      assert.include(yield* world.recover({ accept: true }), "1 records are back")
    })
  )
}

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
    `a second recovery restores the newer moved records, and keeps the topic unpinned, if the log ends at ${lastSecond} s`,
    () =>
      Effect.gen(function* () {
        const world = yield* makeWorld(["a"])
        yield* world.put(1, plain("b", "b", "not moved"), IN_B2)
        yield* world.putMoved(0, plain("a", "b"))
        yield* world.put(lastSecond, plain("last"))
        yield* world.recover(WITHOUT_B2)
        yield* world.recover(CONSENT)
        assert.deepEqual(yield* world.read(), ["0 a", "1 last", "2 b", "3 b", "4 not moved"])
        assert.equal(yield* world.placement, "quorum")
      })
  )
}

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

it.live("offsets are not reported as restored if their run stays in the lost region", () =>
  Effect.gen(function* () {
    const world = yield* makeWorld([])
    for (const values of [["a", "b"], ["c"], ["d", "e"]])
      yield* world.put(0, plain(...values), { ...IN_B2, isInBackup: true })
    yield* world.putMoved(1, plain("b", "c", "d"))
    const report = yield* world.recover(WITHOUT_B2)
    assert.include(report, "orders/0 offsets 2 to 2 come back")
    assert.deepEqual(yield* world.read(), ["0 a", "1 b", "2 c", "3 d", "4 e"])
  })
)

/** The first recovery also restores a failed write, so the move's output has "b" and "c" at other offsets than the log. */
const makeRecoveredWorld = Effect.gen(function* () {
  const world = yield* makeWorld(["a"])
  const key = yield* world.put(1, plain("failed write", "b"), IN_B2)
  yield* world.put(90, plain("c"))
  yield* world.putMoved(0, plain("a", "b", "c"))
  yield* world.recover(CONSENT)
  return { ...world, key }
})

const RECOVERED = ["0 a", "1 failed write", "2 b", "3 c"]

it.live("a move from before an earlier recovery restores only the offsets that this recovery kept", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveredWorld
    assert.include(yield* world.recover({ unavailable: ["b2"] }), "orders/0 offsets 0 to 0 come back")
    for (let appendsMax = 0; (yield* world.recover({ ...WITHOUT_B2, appendsMax })).includes("FAILED"); appendsMax += 4)
      assert.isBelow(appendsMax, 40)
    yield* world.destroyB2
    assert.deepEqual(yield* world.read(), RECOVERED)
  })
)

it.live("a move from after an earlier recovery restores all of its offsets", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveredWorld
    const output = { second: 20_000, segmentId: movedOutIdOf(idOf("segment", 9)) }
    yield* world.putMoved(0, plain("a", "failed write", "b", "c"), output)
    assert.include(yield* world.recover(WITHOUT_B2), "orders/0 offsets 0 to 2 come back")
    yield* Effect.andThen(world.destroyB2, world.storeOf("b2").deleteMany([world.key]))
    assert.deepEqual(yield* world.read(), RECOVERED)
  })
)

it.live("a move needs consent if it may be from before a recovery by an earlier version", () =>
  Effect.gen(function* () {
    const world = yield* makeRecoveredWorld
    const flags = { accept: true, unavailable: ["b2"] }
    assert.notInclude(yield* world.recover(flags), "before 0.4.0")
    // Those versions left the log below format level 6, which this recovery has noted before it was interrupted.
    const { found } = yield* openLoss(world.store, 0)
    yield* world.store.noteProgress({ name: `recovery/level/0/${found}`, value: 5 + 1 })
    const report = yield* world.recover({ ...flags, hiddenNotes: "recovery/end/" })
    assert.match(report, /come back from.*\nwarning: a version before 0.4.0 has recovered this log[^]*FAILED/)
  })
)
