/**
 * Goal: a recovery accounts for every segment in every bucket, gives nothing up without --accept-gaps, and can restore later what it
 * has left out. Method: the real command on a database and buckets in memory (recovery-world.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { uuidToBase64 } from "#core/model/uuid.ts"
import { outputIdOf } from "#core/log/features/rewrites/format.ts"
import { decodeSegmentList, encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { deleteLists, garbageSetOf, readGarbageIds } from "#replication/garbage-collection/garbage-lists.ts"
import { SUMMARIES } from "#replication/garbage-collection/summaries.ts"
import { abortMarkers, buildCopy, buildGapFiller } from "#replication/mirror/copy/copied-batches.ts"
import { promotedOf } from "#replication/mirror/promotion/promoted-topics.ts"
import { scanStoredSegments } from "#replication/recovery/survey.ts"
import { withLimits } from "../../../support/limits.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { copied, makeRecoveryWorld, produced, sequenced } from "./recovery-world.ts"

const ACCEPT = { accept: true }
const ACCEPT_GAPS = { accept: true, acceptGaps: true }
const NEW_TOPIC = idOf("topic", 77)
/** Beyond the orphan horizon of the first segments. */
const MUCH_LATER = 3_000

const ZONES = {
  buckets: ["az1", "az2", "az3"],
  writes: 2,
  failureDomain: "zone",
  moves: { to: ["regional"], holdMs: 1_200_000 }
} as const

describe("a recovery and the places of segments", () => {
  it.live("restores segments that have moved to the regional bucket, and the batches that follow them", () =>
    Effect.gen(function* () {
      const { put, recover, read, storeOf } = yield* makeRecoveryWorld(ZONES)
      yield* put(1, [sequenced("a", 0)])
      const moved = yield* put(2, [sequenced("b", 1)], { holders: ["regional"] })
      yield* put(3, [sequenced("c", 2)])
      assert.match(yield* recover(ACCEPT), /^3 records are back\nagents can start now$/m)
      assert.deepEqual(yield* read(), ["0 a", "1 b", "2 c"])
      assert.isEmpty(yield* storeOf("az1").list({ prefix: moved, limit: 1 }), "it is not copied back")
    })
  )

  it.live("does not need the buckets of a set that only provides zones for pinned topics", () =>
    Effect.gen(function* () {
      const unavailable = [...ZONES.buckets, "regional"]
      const { put, recover, read } = yield* makeRecoveryWorld(undefined, ["b1", "b2", "b3", ...unavailable])
      yield* put(1, [produced("a")])
      const printed = yield* recover({ ...ACCEPT, unavailable, otherSets: [{ name: "express", ...ZONES }] })
      assert.include(printed, "agents can start now")
      assert.deepEqual(yield* read(), ["0 a"])
    })
  )

  it.live("refuses to start while no bucket of movesTo is available", () =>
    Effect.gen(function* () {
      const { put, recover } = yield* makeRecoveryWorld(ZONES)
      yield* put(1, [produced("a")])
      const printed = yield* recover({ ...ACCEPT_GAPS, unavailable: ["regional"] })
      assert.match(printed, /FAILED: 0 of 1 buckets of `movesTo` of set quorum .* Not available: regional/)
    })
  )

  it.live(
    "restores a segment with one copy, also from a bucket that joined after the backup, and makes it durable",
    () =>
      Effect.gen(function* () {
        yield* withLimits({ listKeysMax: 2 })
        const names = ["b1", "b2", "b3", "joined"]
        const { put, recover, read, state } = yield* makeRecoveryWorld(undefined, names)
        for (let n = 0; n < 12; n += 1) yield* put(n, [produced(`v${n}`)], { holders: [names[n % 4]!] })
        yield* recover(ACCEPT)
        assert.deepEqual(
          yield* read(),
          Array.from({ length: 12 }, (_, n) => `${n} v${n}`)
        )
        assert.deepEqual((yield* state).topicById(TOPIC)!.partitions[0]!.run(3).segment.ackedBuckets, ["b1", "b2"])
      })
  )

  it.live("does not count a recreated bucket as proof, and restores later what the unavailable bucket had", () =>
    Effect.gen(function* () {
      const { put, recover, read, storeOf, backup, backupMs } = yield* makeRecoveryWorld()
      yield* put(1, [produced("hidden")], { holders: ["b2"] })
      yield* put(2, [sequenced("seen", 0)])
      yield* put(3, [sequenced("seen", 0)])
      yield* put(MUCH_LATER, [produced("last")])
      const identity = { clusterId: backup.clusterId, id: "0c".repeat(16), emptySinceMs: backupMs + 5_000_000 }
      yield* storeOf("b1").put(CLUSTER_KEY, [encodeIdentity(identity)])
      const refusal = yield* recover({ ...ACCEPT, unavailable: ["b2"] })
      assert.match(refusal, /may be missing in set quorum: b1 was recreated empty, b2 is not available[^]*FAILED/)
      assert.isEmpty(yield* read())
      yield* recover({ ...ACCEPT_GAPS, unavailable: ["b2"] })
      assert.match(yield* recover(ACCEPT), /^segments: 1 restored, 0 with duplicates only/m)
      assert.deepEqual(yield* read(), ["0 seen", "1 last", "2 hidden"])
    })
  )

  it.live("adds restored segments to the segment lists, although the lost log has left lists with the same keys", () =>
    Effect.gen(function* () {
      yield* withLimits({ residentRunsMax: 1 })
      const { put, recover, store, backup, backupMs } = yield* makeRecoveryWorld()
      const createdAtMs = backupMs + 1_000
      const place = { shard: 0, bucketSet: "quorum", periodMs: periodOf(createdAtMs) }
      for (let throughSeq = backup.state.seq + 1; throughSeq < 40; throughSeq += 1) {
        const lost = { segmentId: idOf("segment", 1), createdAtMs, segmentBytes: 100 }
        yield* store.writeSegmentLists([encodeSegmentList({ ...place, throughSeq }, [lost])])
      }
      const key = yield* put(1, [produced("a")])
      yield* Effect.andThen(put(100, [produced("b")]), recover(ACCEPT))
      const lists = yield* store.segmentLists({ ...place, fromMs: 0, beforeMs: createdAtMs + 1, limit: 50 })
      assert.include(
        lists.flatMap(decodeSegmentList).map(({ segmentId }) => segmentId),
        key.slice(-32)
      )
    })
  )

  it.live("lists a segment again that only the lost log had made garbage, so that the scrub checks it", () =>
    Effect.gen(function* () {
      yield* withLimits({ residentRunsMax: 1 })
      const { put, recover, store, backupMs } = yield* makeRecoveryWorld()
      const key = yield* put(1, [produced("a")])
      yield* Effect.andThen(put(100, [produced("b")]), recover(ACCEPT))
      const range = { shard: 0, bucketSet: "quorum", fromMs: 0, beforeMs: backupMs + 1_001, limit: 50 }
      const [list] = yield* store.segmentLists(range)
      const [live] = decodeSegmentList(list!)
      assert.strictEqual(live!.segmentId, key.slice(-32))
      const dead = { ...live!, segmentId: idOf("segment", 1) }
      const garbage = { ...list!, bucketSet: garbageSetOf("quorum"), throughSeq: (yield* store.now) + 1_000_000 }
      yield* store.writeSegmentLists([encodeSegmentList(garbage, [dead, live!])])
      yield* deleteLists(store, [list!])
      yield* Effect.andThen(put(200, [produced("c")]), recover(ACCEPT))
      assert.deepInclude((yield* store.segmentLists(range)).flatMap(decodeSegmentList), live)
      assert.deepEqual([...(yield* readGarbageIds(store, range))], [dead.segmentId])
    })
  )

  it.live("deletes the summaries of garbage collection, which may describe the lost log", () =>
    Effect.gen(function* () {
      const { put, recover, store } = yield* makeRecoveryWorld()
      const key = { shard: 0, bucketSet: SUMMARIES, periodMs: 0, throughSeq: 1 }
      yield* store.writeSegmentLists([{ ...key, segmentCount: 1, list: Buffer.from("summary") }])
      yield* Effect.andThen(put(1, [produced("a")]), recover(ACCEPT))
      assert.deepEqual(yield* store.segmentLists({ ...key, fromMs: 0, beforeMs: 1, limit: 1 }), [])
    })
  )

  it.live("keeps records readable if the lost log had written a shorter index page for runs that are in memory", () =>
    Effect.gen(function* () {
      const { put, recover, read, store } = yield* makeRecoveryWorld()
      yield* put(1, [produced("a")])
      yield* recover(ACCEPT)
      const lostPage = {
        topicId: TOPIC,
        partition: 0,
        baseOffset: 0,
        nextOffset: 1,
        maxTimestampMs: 5,
        page: Buffer.of(1)
      }
      yield* store.writeIndexPages([lostPage])
      yield* withLimits({ residentRunsMax: 1 })
      yield* Effect.all([put(100, [produced("b")]), put(200, [produced("c")])])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), ["0 a", "1 b", "2 c"])
    })
  )

  it.live("lists the segments of a bucket set that the topology file lacks", () =>
    Effect.gen(function* () {
      const { put, recover } = yield* makeRecoveryWorld()
      const key = yield* put(1, [produced("a")], { bucketSet: "fast" })
      assert.include(yield* recover({}), `left out: ${key}: the topology file has no bucket set fast`)
    })
  )
})

describe("a recovery that meets a damaged segment", () => {
  const damagedWorld = Effect.gen(function* () {
    const made = yield* makeRecoveryWorld()
    yield* made.put(1, [sequenced("a", 0)])
    const key = yield* made.put(100, [sequenced("b", 1)], { holders: ["b1", "b2"] })
    yield* made.put(MUCH_LATER, [sequenced("c", 2)])
    yield* made.storeOf("b1").replace(key, [Buffer.from("damaged")])
    return { ...made, key }
  })

  it.live("lists it in the dry run, which changes nothing", () =>
    Effect.gen(function* () {
      const { recover, state, key, areAgentsBlocked } = yield* damagedWorld
      const { seq } = yield* state
      const printed = yield* recover({ unavailable: ["b2"] })
      assert.include(printed, `left out: ${key}: no available bucket has a valid copy (b1: `)
      assert.match(printed, /^segments: 2 to restore, .* 1 left out\n.*\n2 records can come back\n.*--accept-gaps/m)
      assert.deepEqual([(yield* state).seq, yield* areAgentsBlocked], [seq, false])
    })
  )

  it.live("stops before it without --accept-gaps, so that a second run restores it in order", () =>
    Effect.gen(function* () {
      const { recover, read, areAgentsBlocked } = yield* damagedWorld
      assert.match(yield* recover({ ...ACCEPT, unavailable: ["b2"] }), /FAILED: .*has discarded nothing/)
      assert.isTrue(yield* areAgentsBlocked)
      assert.include(yield* recover(ACCEPT), "agents can start now")
      assert.deepEqual(yield* read(), ["0 a", "1 b", "2 c"])
    })
  )

  it.live("restores it once in a later run after --accept-gaps, although the log's time has passed it", () =>
    Effect.gen(function* () {
      const { recover, read, key } = yield* damagedWorld
      yield* recover({ ...ACCEPT_GAPS, unavailable: ["b2"] })
      assert.deepEqual(yield* read(), ["0 a", "1 c"])
      assert.include(yield* recover({ unavailable: ["b2"] }), `left out: ${key}`)
      assert.match(yield* recover(ACCEPT), /^1 records are back$/m)
      assert.match(yield* recover(ACCEPT), /^segments: 0 restored, 0 with duplicates only, 0 refused, 0 left out$/m)
      assert.deepEqual(yield* read(), ["0 a", "1 c", "2 b"])
    })
  )
})

describe("a recovery and topics that changed after the backup", () => {
  it.live("adds partitions and creates topics, under a chosen name or a default one", () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* makeRecoveryWorld()
      const other = idOf("topic", 78)
      yield* put(1, [
        produced("a", { partition: 4 }),
        produced("b", { topicId: NEW_TOPIC }),
        produced("c", { topicId: other })
      ])
      yield* put(2, [produced("d", { topicId: NEW_TOPIC, partition: 2 })])
      const plan = yield* recover({})
      assert.include(plan, "topic orders got partitions after the backup, and will grow from 2 to 5 partitions")
      assert.include(plan, `will be restored as recovered-${NEW_TOPIC} with 3 partitions`)
      yield* recover({ ...ACCEPT, topicName: [`${NEW_TOPIC}=clicks`] })
      const reads = [read("orders", 4), read("clicks"), read(`recovered-${other}`), read("clicks", 2)]
      assert.deepEqual(yield* Effect.all(reads), [["0 a"], ["0 b"], ["0 c"], ["0 d"]])
      assert.strictEqual((yield* state).topicByName("clicks")!.configs.get("retention.ms"), "-1")
    })
  )

  it.live("explains a wrong --topic-name", () =>
    Effect.gen(function* () {
      const { recover } = yield* makeRecoveryWorld()
      assert.include(yield* recover({ topicName: ["clicks"] }), "FAILED: --topic-name clicks: write ID=NAME")
      assert.include(yield* recover({ topicName: [`${NEW_TOPIC}=orders`] }), "another topic has this name")
      assert.include(yield* recover({ topicName: [`${TOPIC}=other`] }), "the topic exists as orders")
      assert.include(yield* recover({ topicName: [`${uuidToBase64(TOPIC)}=other`] }), "the topic exists as orders")
      assert.include(yield* recover({ topicName: [`${NEW_TOPIC}=__consumer_offsets`] }), "an internal topic has")
    })
  )

  it.live("refuses a --topic-name whose id is in no segment, before it changes anything", () =>
    Effect.gen(function* () {
      const { put, recover, state, areAgentsBlocked } = yield* makeRecoveryWorld()
      yield* put(1, [produced("a", { topicId: NEW_TOPIC })])
      const { seq } = yield* state
      const topicName = [`${NEW_TOPIC}=clicks`, `${idOf("topic", 78)}=views`]
      for (const flags of [{}, ACCEPT, ACCEPT_GAPS]) {
        assert.match(yield* recover({ ...flags, topicName }), /FAILED: --topic-name \w+=views: no segment has records/)
      }
      assert.deepEqual([(yield* state).seq, yield* areAgentsBlocked], [seq, false])
    })
  )

  it.live("undeletes a topic that has later records, and lists those of a topic that was purged", () =>
    Effect.gen(function* () {
      for (const isKept of [true, false]) {
        const { put, recover, backup } = yield* makeRecoveryWorld()
        yield* isKept ? backup.deleteTopic() : backup.append([{ kind: "topic-deleted", topicId: TOPIC }])
        yield* put(1, [produced("a")])
        const expected = isKept ? /undeleted \(it was orders\)[^]*^1 records are back/m : /^refused: .* purged/m
        assert.match(yield* recover(ACCEPT), expected)
      }
    })
  )

  it.live("needs --accept-gaps if only old merged segments hold the records of a new topic", () =>
    Effect.gen(function* () {
      const { put, recover } = yield* makeRecoveryWorld()
      yield* put(1, [copied(0, 2, { topicId: NEW_TOPIC })], { segmentId: outputIdOf(idOf("segment", 5)) })
      const printed = yield* recover({ ...ACCEPT, freeDelayMs: 1_000 })
      assert.match(printed, new RegExp(`^${NEW_TOPIC}/0 offsets 0 to 2 may not come back[^]*FAILED`, "m"))
    })
  )
})

describe("a recovery and mirrors", () => {
  const mirroredWorld = Effect.tap(makeRecoveryWorld(), ({ backup }) =>
    backup.settle([
      {
        kind: "configure",
        resource: { type: "topic", name: TOPIC },
        before: [...backup.state.topicById(TOPIC)!.configs],
        after: [[MIRROR_CONFIG, "old"]]
      }
    ])
  )
  const fromSource = (...offsets: ReadonlyArray<number>) => offsets.map((offset) => `${offset} source ${offset}`)

  it.live("restores copies at the source's offsets, however they overlap, and keeps the mirror running", () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* mirroredWorld
      const ranges = [
        [1, 2],
        [0, 0],
        [0, 0],
        [5, 5],
        [1, 4],
        [5, 6]
      ] as const
      for (const [second, [first, last]] of ranges.entries()) yield* put(second, [copied(first, last)])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), fromSource(0, 1, 2, 3, 4, 5, 6))
      assert.isTrue((yield* state).topicById(TOPIC)!.configs.has(MIRROR_CONFIG))
    })
  )

  it.live("promotes a topic that has records of producers, and aborts its open transactions", () =>
    Effect.gen(function* () {
      const { put, recover, read, state } = yield* mirroredWorld
      yield* put(1, [copied(0, 1, { producerId: 9, producerEpoch: 0, baseSequence: 0, isTransactional: true })])
      // librdkafka sends leader epoch 0, like a source.
      yield* put(2, [produced("own", { leaderEpoch: 0 })])
      assert.include(
        yield* recover({}),
        "topic orders of mirror old was promoted after the backup, and will be promoted again"
      )
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), [...fromSource(0, 1), "2 own"])
      const after = yield* state
      assert.isFalse(after.topicById(TOPIC)!.configs.has(MIRROR_CONFIG))
      assert.deepEqual(promotedOf(after, "old").get("orders")?.copiedOffsets, [2, 0])
      assert.lengthOf(after.topicById(TOPIC)!.partitions[0]!.transactions!.aborted, 1)
    })
  )

  const afterOpenTransaction = { topicId: TOPIC, partition: 0, expectedOffset: 2 }
  const ofSource = { producerId: 9, producerEpoch: 0, isTransactional: true, isControl: true }
  for (const [author, marker, isPromoted] of [
    ["a promotion", buildCopy(afterOpenTransaction, abortMarkers([9], { baseOffset: 2, timestampMs: 7 })).batch, true],
    ["a gap", buildGapFiller(afterOpenTransaction, 3, [9]).batch, false],
    ["the source", copied(2, 2, { ...ofSource, records: [{ key: Buffer.alloc(4), value: Buffer.alloc(6) }] }), false]
  ] as const) {
    it.live(`${isPromoted ? "promotes" : "keeps mirroring"} a topic that ends with an abort marker of ${author}`, () =>
      Effect.gen(function* () {
        const { put, recover, state } = yield* mirroredWorld
        yield* put(1, [copied(0, 1, { producerId: 9, producerEpoch: 0, baseSequence: 0, isTransactional: true })])
        yield* put(2, [marker])
        yield* recover(ACCEPT)
        const after = yield* state
        const { configs, partitions } = after.topicById(TOPIC)!
        assert.strictEqual(configs.has(MIRROR_CONFIG), !isPromoted)
        assert.deepEqual(promotedOf(after, "old").get("orders")?.copiedOffsets, isPromoted ? [2, 0] : undefined)
        assert.strictEqual(partitions[0]!.highWatermark, 3)
        assert.lengthOf(partitions[0]!.transactions!.aborted, 1)
      })
    )
  }

  it.live("restores the copies of a mirror topic that the backup lacks", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const [second, last] of [0, 0, 2, 0].entries()) yield* put(second, [copied(0, last, { topicId: NEW_TOPIC })])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(`recovered-${NEW_TOPIC}`), fromSource(0, 1, 2))
    })
  )

  it.live("restores identical first batches of a producer in a topic that the backup lacks", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const second of [1, 2]) yield* put(second, [produced("same", { topicId: NEW_TOPIC, leaderEpoch: 0 })])
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(`recovered-${NEW_TOPIC}`), ["0 same", "1 same"])
    })
  )

  it.live("needs --accept-gaps in every run if a repeated first batch has taken the offset of a later copy", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* makeRecoveryWorld()
      for (const [index, offset] of [0, 0, 1, 2].entries()) {
        yield* put(100 * index, [copied(offset, offset, { topicId: NEW_TOPIC })])
      }
      for (const flags of [{}, ACCEPT, ACCEPT]) {
        assert.match(yield* recover(flags), /\/0 offsets 1 to 1 hold a repeated first batch[^]*FAILED/)
      }
      assert.match(yield* recover(ACCEPT_GAPS), /^refused: .* offsets that the partition has passed$/m)
      assert.deepEqual(yield* read(`recovered-${NEW_TOPIC}`), ["0 source 0", "1 source 0", "2 source 2"])
    })
  )

  it.live("reports the partitions that a dry run could not check after it dropped runs from memory", () =>
    Effect.gen(function* () {
      yield* withLimits({ residentRunsMax: 2 })
      const { put, recover } = yield* makeRecoveryWorld()
      for (const [index, offset] of [0, 0, 2, 1].entries()) {
        yield* put(100 * index, [copied(offset, offset, { topicId: NEW_TOPIC })])
      }
      assert.match(yield* recover({}), /^recovered-\w+\/0: the dry run could not compare .* --accept-gaps$/m)
      const printed = yield* recover(ACCEPT)
      assert.match(printed, /offsets 1 to 1 hold a repeated first batch[^]*FAILED/)
      assert.notInclude(printed, "could not compare")
    })
  )

  it.live("needs --accept-gaps to refuse a copy whose predecessor may be beyond the limit of waiting batches", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* mirroredWorld
      for (const offset of [0, 2]) yield* put(1, [copied(offset, offset)])
      for (let count = 0; count < 5; count += 1) yield* put(1, [produced("other", { topicId: NEW_TOPIC })])
      yield* put(1, [copied(1, 1)])
      yield* Effect.scoped(
        Effect.gen(function* () {
          yield* withLimits({ recoveryBatchesWaiting: 2, recoveryGroupBatches: 1 })
          for (const flags of [{}, ACCEPT]) {
            assert.match(yield* recover(flags), /^orders\/0 offsets 1 to 1 were not found in time[^]*FAILED/m)
          }
        })
      )
      yield* recover(ACCEPT)
      assert.deepEqual(yield* read(), fromSource(0, 1, 2))
    })
  )

  it.live("keeps the offsets of copies that follow a missing one, with --accept-gaps only", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* mirroredWorld
      yield* Effect.andThen(put(1, [copied(0, 1)]), put(2, [copied(4, 5)]))
      assert.match(
        yield* recover({ ...ACCEPT, freeDelayMs: 1_000 }),
        /^orders\/0 offsets 2 to 3 are missing.*`meridian mirror restart old --topic orders` deletes[^]*FAILED/m
      )
      assert.notInclude(yield* recover({ ...ACCEPT_GAPS, freeDelayMs: 1_000 }), "cannot record a gap of a mirror topic")
      assert.deepEqual(yield* read(), fromSource(0, 1, 4, 5))
    })
  )

  it.live("leaves no gap in a mirror topic if the mirror repeated a failed write minutes later", () =>
    Effect.gen(function* () {
      const { put, recover, read } = yield* mirroredWorld
      yield* Effect.andThen(put(1, [copied(0, 1)]), put(2, [copied(4, 5)]))
      yield* Effect.andThen(put(60, [copied(0, 1)]), put(120, [copied(2, 5)]))
      assert.notMatch(yield* recover({ ...ACCEPT, freeDelayMs: 1_000 }), /are missing|FAILED/)
      assert.deepEqual(yield* read(), fromSource(0, 1, 2, 3, 4, 5))
    })
  )
})

describe("a recovery and running agents", () => {
  it.live("changes nothing if an agent starts while it searches for the topic of --topic-name", () =>
    Effect.gen(function* () {
      const { put, recover, store, storeOf, areAgentsBlocked } = yield* makeRecoveryWorld()
      const segmentKey = yield* put(1, [produced("a", { topicId: NEW_TOPIC })], { holders: ["b1"] })
      const address = { host: "h", port: 1, peerHost: "h", peerPort: 2 }
      const agent = { name: "a", session: "ab".repeat(16), region: "b1", zone: "b1", ...address }
      const startAgent = Effect.orDie(store.register(agent, 600_000))
      const { get } = storeOf("b1")
      Object.assign(storeOf("b1"), {
        get: (key: string) => (key === segmentKey ? Effect.andThen(startAgent, get(key)) : get(key))
      })
      assert.include(yield* recover({ ...ACCEPT, topicName: [`${NEW_TOPIC}=clicks`] }), "stop these agents first: a")
      assert.isFalse(yield* areAgentsBlocked)
    })
  )
})

describe("the memory of a recovery", () => {
  it.live("checks the segments of an older backup in groups, with the same result", () =>
    Effect.gen(function* () {
      const { put, recover, storeOf } = yield* makeRecoveryWorld()
      const keys = yield* Effect.forEach([1, 2, 2, 2, 3, 4, 5, 6], (second) => put(second, [produced("a")]))
      yield* recover(ACCEPT)
      const gone = [0, 4, 5, 7].map((index) => keys[index]!)
      for (const name of ["b1", "b2", "b3"]) yield* storeOf(name).deleteMany(gone)
      const whole = yield* recover({ freeDelayMs: 1_000 })
      assert.deepEqual(whole.match(/\d+ to \d+(?= are lost)/g), ["0 to 0", "4 to 5", "7 to 7"])
      yield* withLimits({ recoverySegmentIdsAtOnce: 1, listKeysMax: 2 })
      assert.strictEqual(yield* recover({ freeDelayMs: 1_000 }), whole)
      let groups = 0
      const buckets = [{ name: "b1", region: "b1", zone: "b1", store: storeOf("b1") }]
      const sets = [{ name: "quorum", buckets: ["b1"], writes: 1, failureDomain: "region" } as const]
      yield* scanStoredSegments({ sets, buckets, sinceMs: 0 }, () => Effect.sync(() => void (groups += 1)))
      assert.strictEqual(groups, 2)
    })
  )

  it.live("moves runs to index pages as it goes, reports progress, and ends with a checkpoint", () =>
    Effect.gen(function* () {
      yield* withLimits({ residentRunsMax: 10, recoveryProgressSegments: 20 })
      const { put, recover, read, state, store } = yield* makeRecoveryWorld()
      for (let n = 0; n < 45; n += 1) yield* put(n, [produced(`v${n}`), produced("other", { partition: 1 })])
      assert.match(yield* recover({}), /^90 records can come back$/m)
      assert.match(yield* recover(ACCEPT), /^20 of 45 segments are read, .*\n40 of 45 segments are read/m)
      const { residentRuns, seq } = yield* state
      assert.isAtMost(residentRuns, 10)
      assert.strictEqual((yield* store.checkpoints(0))[0]?.seq, seq)
      assert.deepEqual(
        yield* read(),
        Array.from({ length: 45 }, (_, n) => `${n} v${n}`)
      )
    })
  )
})
