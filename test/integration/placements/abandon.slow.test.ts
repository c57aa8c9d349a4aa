// `region abandon` gives up exactly the offsets without bytes, and everything that reads the index then passes the gap.
// The tests run three agents in one process on a stepped clock, and lose the bucket of us-west-2.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { localNeedOf } from "#replication/buckets/local-needs.ts"
import { buildStorageReport } from "#replication/garbage-collection/storage-report.ts"
import { readExpectations } from "#replication/copies/expected.ts"
import { undelete } from "../../../bin/commands/storage/handlers.ts"
import { abandonText } from "../../../bin/commands/region/abandon.ts"
import { withLimits } from "../../support/limits.ts"
import { EAST, EUROPE, eventually, startAsyncCluster, WEST } from "./async-cluster.ts"
import { flushAll } from "../rewritten-cluster.ts"

const { KAFKA_STORAGE_ERROR } = errorCodes
const LARGEST_TIMESTAMP = -3

/** Returns the ranges of each loss, as "topic/partition first-last (count)". */
const rangesOf = ({ losses }) =>
  losses.map(({ topics }) =>
    topics.flatMap(({ name, ranges }) =>
      ranges.map(
        (range) => `${name}/${range.partition} ${range.firstOffset}-${range.lastOffset} (${range.offsetCount})`
      )
    )
  )

const refusalOf = (command) => Effect.map(Effect.flip(command), ({ message }) => message)

/** Partition 0 of "clicks" has the values 0 to 5 at those offsets, of which 1, 2 and 5 are only in us-west-2. */
const startWithRisks = Effect.fnUntraced(function* (options = {}) {
  const cluster = yield* startAsyncCluster(options)
  const { log, west, create, produce, isolated } = cluster
  yield* create("clicks", "async")
  for (const value of [0, 1, 2, 3, 4, 5]) {
    const write = produce(west, "clicks", value)
    yield* [1, 2, 5].includes(value) ? isolated(write) : write
  }
  yield* produce(west, "clicks", 9, 1)
  yield* eventually("three segments are at risk", () => log.state.atRisk.size === 3)
  return cluster
})

const LOST = ["clicks/0 1-2 (2)", "clicks/0 5-5 (1)"]

const changeTopic = ({ log }, name, changes) =>
  changeConfigs(
    { log },
    { type: "topic", name: log.state.topicByName(name).topicId },
    (configs) => new Map([...configs, ...Object.entries(changes)])
  )

/** Changes the last byte of the run in all buckets. */
const damageRun = Effect.fnUntraced(function* (stores, { segment, byteOffset, byteLength }) {
  const damaged = Buffer.from((yield* stores[1].store.get(segmentKey(segment))).bytes)
  damaged[byteOffset + byteLength - 1] ^= 1
  for (const { store } of stores) yield* store.replace(segmentKey(segment), [damaged])
})

it.effect("consumers wait at lost offsets until the command has run, and then pass them", () =>
  Effect.gen(function* () {
    const cluster = yield* startWithRisks()
    const { east, read, lose, abandon, baseMs } = cluster
    const bringBack = lose(WEST)
    assert.deepEqual(rangesOf(yield* abandon({ isDryRun: true })), [LOST])
    assert.deepEqual([yield* read("clicks"), yield* read("clicks", 1)], [[0], KAFKA_STORAGE_ERROR])
    assert.deepEqual(yield* read("clicks", 0, 1), [9])

    assert.deepEqual(rangesOf(yield* abandon()), [LOST])
    const offsetAt = (timestamp) => Effect.promise(async () => (await east.listOffset("clicks", timestamp)).offset)
    for (const step of ["in memory", "in index pages", "after the region's return"]) {
      if (step === "in index pages") yield* flushAll(cluster, 3)
      if (step === "after the region's return") bringBack()
      assert.deepEqual(yield* read("clicks"), [0, "gap@2", 3, 4, "control@5"], step)
      assert.deepEqual(yield* read("clicks", 2), ["gap@2", 3, 4, "control@5"], step)
      assert.deepEqual(yield* Effect.forEach([baseMs + 1, baseMs + 5, LARGEST_TIMESTAMP], offsetAt), [3, -1, 4], step)
      assert.deepEqual(rangesOf(yield* abandon()), [LOST], step)
    }
  })
)

it.effect("the command refuses while a copy may exist, and keeps what another region has", () =>
  Effect.gen(function* () {
    const cluster = yield* startWithRisks()
    const { log, stores, lose, abandon, metadata } = cluster
    assert.include(yield* refusalOf(abandon()), "respond and have its data")
    assert.include(yield* refusalOf(abandon({ region: "mars" })), "there is no region mars")
    const [kept, damaged] = [...log.state.atRisk.values()].map(segmentKey)
    yield* stores[2].store.put(kept, [(yield* stores[1].store.get(kept)).bytes])
    yield* stores[2].store.put(damaged, [Buffer.from((yield* stores[1].store.get(damaged)).bytes).fill(0, 80, 90)])
    yield* flushAll(cluster, 2)
    lose(WEST)
    const bringBack = lose(EUROPE)
    assert.include(yield* refusalOf(abandon()), `bucket ${EUROPE} may have a copy`)
    bringBack()
    assert.include(
      yield* refusalOf(abandon({ liveAgents: [{ name: "w1", region: WEST }] })),
      "agents still run in us-west-2 (w1)"
    )
    const agentGroup = { name: "analytics", isReadOnly: false }
    assert.include(yield* refusalOf(abandon({ agentGroup })), "send the command to a production agent")
    assert.lengthOf(log.state.abandoned.all, 0)

    const [response] = yield* Effect.all([abandon(), abandon()], { concurrency: 2 })
    assert.deepEqual([rangesOf(response), response.keptSegments], [[["clicks/0 2-2 (1)", "clicks/0 5-5 (1)"]], 1])
    assert.lengthOf(log.state.abandoned.all, 1)
    const source = { store: metadata, shard: 0, residents: listResidentSegments(log.state), nowMs: log.nowMs }
    const { expected } = yield* readExpectations(source, { bucketSet: "quorum", fromMs: 0, beforeMs: undefined })
    assert.lengthOf(expected, 5, "the scrub expects all seven segments except the two abandoned ones")
  })
)

it.effect("the storage report does not count the abandoned runs and segments", () =>
  Effect.gen(function* () {
    const cluster = yield* startWithRisks()
    const { log, metadata: store, lose, abandon } = cluster
    const report = buildStorageReport({ store, shard: 0, log, delayMs: 0 }, ["quorum"])
    const { bytes } = (yield* report).topics[0]
    lose(WEST)
    yield* abandon()
    for (const step of ["in memory", "in index pages"]) {
      if (step === "in index pages") yield* flushAll(cluster, 3)
      const { topics, sets } = yield* report
      assert.deepInclude(topics[0], { bytes: (bytes * 4) / 7, lostBytes: (bytes * 3) / 7 }, step)
      assert.equal(sets[0].stored.segments, 4, step)
    }
  })
)

it.effect("with too many ranges, each partition gets one range and the exact count", () =>
  Effect.gen(function* () {
    yield* withLimits({ lostRangesMax: 1 })
    const { lose, abandon, east, baseMs } = yield* startWithRisks()
    lose(WEST)
    const response = yield* abandon()
    assert.deepEqual([rangesOf(response), response.losses[0].isExact], [[["clicks/0 1-5 (3)"]], false])
    assert.strictEqual((yield* Effect.promise(() => east.listOffset("clicks", baseMs + 1))).offset, 3)
  })
)

it.effect("compaction waits for segments at risk, then rewrites the gaps, and the list stays the same", () =>
  Effect.gen(function* () {
    const cluster = yield* startWithRisks({ isRewriting: true })
    const { log, read, lose, abandon, catchUp } = cluster
    const [partition] = log.state.topicByName("clicks").partitions
    yield* flushAll(cluster)
    yield* changeTopic(cluster, "clicks", { "cleanup.policy": "compact", "max.compaction.lag.ms": "1" })
    yield* eventually(
      "the intact partition is compacted",
      () => partition.topic.partitions[1].rewrittenRanges.length > 0
    )
    yield* Effect.sleep(300)
    assert.lengthOf(partition.rewrittenRanges, 0)
    lose(WEST)
    yield* abandon()
    yield* eventually("the partition is compacted", () => partition.rewrittenRanges[0]?.nextOffset === 6)
    yield* catchUp
    assert.deepEqual(yield* read("clicks"), [4, "control@5"])
    assert.deepEqual(rangesOf(yield* abandon()), [LOST])
  })
)

it.effect("a pinned topic loses all its records, and works again with another placement", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, east, west, create, produce, read, lose, abandon, catchUp } = cluster
    yield* create("eu", `local:${WEST}`)
    for (const value of [0, 1]) yield* produce(west, "eu", value)
    yield* flushAll(cluster)
    yield* produce(west, "eu", 2)
    assert.include(yield* refusalOf(abandon()), "respond and have its data")
    lose(WEST)
    const response = yield* abandon()
    assert.deepEqual([rangesOf(response), response.pinnedTopics], [[["eu/0 0-2 (3)"]], ["eu"]])
    assert.include(localNeedOf(log.state, WEST), "pinned")

    yield* Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": "quorum" }), catchUp)
    yield* produce(east, "eu", 3)
    assert.deepEqual(yield* read("eu"), ["gap@1", "gap@2", 3])
    yield* flushAll(cluster)
    yield* eventually(
      "the gaps have moved",
      () => log.state.moves.get(log.state.topicByName("eu").topicId).misplaced.size === 0
    )
    assert.deepEqual((yield* read("eu")).slice(-2), ["gap@2", 3])
    assert.isUndefined(localNeedOf(log.state, WEST), "the region can be evacuated")
  })
)

it.effect("after a bucket was replaced, a pinned topic loses only the records that are older than the new bucket", () =>
  Effect.gen(function* () {
    const { agents, log, west, create, produce, stores, abandon } = yield* startAsyncCluster()
    yield* create("eu", `local:${WEST}`)
    for (const value of [0, 1]) yield* produce(west, "eu", value)
    const [partition] = log.state.topicByName("eu").partitions
    yield* eventually("the next segment is newer", () => agents[1].log.nowMs() > partition.run(1).segment.createdAtMs)
    yield* produce(west, "eu", 2)
    yield* stores[1].store.deleteMany([0, 1].map((index) => segmentKey(partition.run(index).segment)))
    assert.include(yield* refusalOf(abandon({ isOurs: false })), "this cluster's identity", "it may be a wrong bucket")
    assert.deepEqual(rangesOf(yield* abandon({ liveAgents: [{ name: "w1", region: WEST }] })), [["eu/0 0-1 (2)"]])
    assert.isFalse(log.state.abandoned.has(partition.run(2).segment))
  })
)

it.effect("succeeds although the index is flushed whenever it waits for the silent bucket", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster()
    const { east, west, stores, create, produce, lose, abandon } = cluster
    yield* create("pinned", `local:${WEST}`)
    yield* create("other", "quorum")
    yield* produce(west, "pinned", 0)
    lose(WEST)
    const flush = Effect.andThen(produce(east, "other", 0), flushAll(cluster))
    const slowly = ({ store, ...bucket }) => ({
      ...bucket,
      store: { ...store, list: (options) => Effect.andThen(Effect.uninterruptible(flush), store.list(options)) }
    })
    const buckets = stores.map((bucket) => (bucket.region === WEST ? slowly(bucket) : bucket))
    assert.deepEqual(rangesOf(yield* abandon({ buckets })), [["pinned/0 0-0 (1)"]])
  })
)

it.effect("the records in an evacuated bucket are not given up while it responds", () =>
  Effect.gen(function* () {
    const { west, create, produce, lose, abandon } = yield* startAsyncCluster()
    yield* create("eu", `local:${WEST}`)
    yield* produce(west, "eu", 0)
    assert.include(yield* refusalOf(abandon({ setChanges: { evacuated: [WEST] } })), `meridian region restore ${WEST}`)
    lose(WEST)
    assert.deepEqual(rangesOf(yield* abandon({ setChanges: { evacuated: [WEST] } })), [["eu/0 0-0 (1)"]])
  })
)

it.effect("a region that the topology lacks can be abandoned if topics were pinned to it", () =>
  Effect.gen(function* () {
    const { west, stores, create, produce, abandon } = yield* startAsyncCluster()
    yield* create("eu", `local:${WEST}`)
    yield* produce(west, "eu", 0)
    const buckets = stores.filter(({ region }) => region !== WEST)
    assert.deepEqual(rangesOf(yield* abandon({ buckets, regions: buckets.map(({ region }) => region) })), [
      ["eu/0 0-0 (1)"]
    ])
  })
)

it.effect("of the local segments that were reported as missing, only those without a valid copy are given up", () =>
  Effect.gen(function* () {
    const { log, west, create, produce, read, stores, metadata, abandon } = yield* startAsyncCluster()
    yield* create("eu", `local:${WEST}`)
    for (const value of [0, 1, 2, 3, 4]) yield* produce(west, "eu", value)
    const [partition] = log.state.topicByName("eu").partitions
    const rows = [1, 2, 3]
      .map((index) => partition.run(index).segment)
      .map((segment) => ({ segmentId: segment.segmentId, objectKey: segmentKey(segment), bucket: WEST }))
    yield* stores[1].store.deleteMany([rows[0].objectKey])
    yield* stores[1].store.replace(rows[2].objectKey, [Buffer.from("damaged")])
    yield* metadata.recordMissingCopies(rows)
    assert.deepEqual(rangesOf(yield* abandon({ agentRegion: WEST })), [["eu/0 1-1 (1)", "eu/0 3-3 (1)"]])
    assert.deepEqual(yield* read("eu", 0, 0, west), [0, "gap@1", 2, "gap@3", 4])
  })
)

it.effect("pinned records do not leave their region when a reported segment is verified", () =>
  Effect.gen(function* () {
    const { log, west, create, produce, stores, metadata, abandon } = yield* startAsyncCluster()
    yield* create("eu", `local:${WEST}`)
    yield* produce(west, "eu", 0)
    const { segment } = log.state.topicByName("eu").partitions[0].run(0)
    yield* metadata.recordMissingCopies([
      { segmentId: segment.segmentId, objectKey: segmentKey(segment), bucket: WEST }
    ])
    const get = (key) => Effect.die(`an agent in ${EAST} reads ${key}`)
    const buckets = stores.map((bucket) => ({ ...bucket, store: { ...bucket.store, get } }))
    for (const isDryRun of [true, false])
      assert.include(yield* refusalOf(abandon({ buckets, isDryRun })), `send the command to an agent in ${WEST}`)
  })
)

it.effect("records are restored from the old copies of a move, and only the others are given up", () =>
  Effect.gen(function* () {
    yield* withLimits({ hiddenPagesKeptMs: 0, abandonRetryMs: 10 })
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, west, create, produce, read, stores, lose, abandon, catchUp } = cluster
    const place = (placement) =>
      Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": placement }), catchUp)
    yield* create("eu", "quorum")
    for (const value of [0, 1, 2]) yield* produce(west, "eu", value)
    const [partition] = log.state.topicByName("eu").partitions
    const collected = segmentKey(partition.run(1).segment)
    yield* place(`local:${WEST}`)
    yield* flushAll(cluster)
    const isMoved = () => log.state.moves.misplacedOf(partition).length + log.state.rewrites.swapped.length === 0
    yield* eventually("the records have moved, and their former index pages are deleted", isMoved)
    yield* produce(west, "eu", 3)
    for (const { store } of stores) yield* store.deleteMany([collected])
    lose(WEST)

    const bringBack = lose(EUROPE)
    assert.include(yield* refusalOf(abandon()), "may have an old copy")
    bringBack()
    assert.include(yield* refusalOf(abandon({ isOurs: false })), "this cluster's identity")
    const expected = [["eu/0 1-1 (1)", "eu/0 3-3 (1)"], [{ name: "eu", offsetCount: 2 }]]
    const summaryOf = (response) => [rangesOf(response).flat(), response.restored]
    assert.deepEqual(summaryOf(yield* abandon({ isDryRun: true })), expected)
    assert.include(yield* refusalOf(abandon()), "Change their meridian.placement")
    assert.isEmpty(log.state.abandoned.all)
    yield* place("quorum")
    assert.deepEqual(summaryOf(yield* abandon()), expected)
    assert.deepEqual([...(yield* read("eu")).slice(0, 3), ...(yield* read("eu", 3))], [0, "gap@1", 2, "control@3"])
  })
)

it.effect("records are not given up while their move has a quorum and waits for the last bucket", () =>
  Effect.gen(function* () {
    yield* withLimits({ hiddenPagesKeptMs: 0, abandonRetryMs: 10 })
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, west, create, produce, read, faults, lose, abandon, catchUp } = cluster
    yield* withLimits({ rewritePatienceMs: 120_000 })
    yield* create("eu", `local:${WEST}`)
    for (const value of [0, 1, 2]) yield* produce(west, "eu", value)
    faults.get(EUROPE).add({ operation: "put", keyPrefix: "segments/", fault: { kind: "storage-full" } })
    yield* Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": "quorum" }), catchUp)
    yield* flushAll(cluster)
    yield* eventually("two buckets have the move's output", () => log.state.rewrites.open[0]?.buckets.length === 2)
    lose(WEST)

    for (const isDryRun of [true, false])
      assert.include(yield* refusalOf(abandon({ isDryRun })), "has copied some of the lost records")
    yield* withLimits({ rewritePatienceMs: 200 })
    yield* eventually("the move has finished", () => log.state.rewrites.open.length === 0)
    assert.deepEqual(rangesOf(yield* abandon()).flat(), [])
    assert.deepEqual(yield* read("eu"), [0, 1, 2])
  })
)

/**
 * The three records of "eu" have moved to us-west-2, and the old copy of the last one is damaged. They are moving back,
 * but only the bucket of us-west-2 accepts the output. `giveQuorum` lets us-east-1 accept it too.
 */
const startMovingBack = Effect.fnUntraced(function* () {
  // Each record stays a run of its own, so a restore reaches the damaged copy only with its third plan.
  yield* withLimits({ hiddenPagesKeptMs: 0, abandonRetryMs: 10, mergeRunBytes: 1 })
  const cluster = yield* startAsyncCluster({ isRewriting: true })
  const { log, west, create, produce, stores, faults, catchUp } = cluster
  yield* create("eu", "quorum")
  for (const value of [0, 1, 2]) yield* produce(west, "eu", value)
  const [partition] = log.state.topicByName("eu").partitions
  const lastRun = partition.run(2)
  yield* changeTopic(cluster, "eu", { "meridian.placement": `local:${WEST}` })
  yield* flushAll(cluster)
  const isMoved = () => log.state.moves.misplacedOf(partition).length + log.state.rewrites.swapped.length === 0
  yield* eventually("the records have moved", isMoved)
  yield* damageRun(stores, lastRun)

  yield* withLimits({ rewritePatienceMs: 120_000 })
  const [acceptInEast] = [EAST, EUROPE].map((region) =>
    faults.get(region).add({ operation: "put", keyPrefix: "segments/", fault: { kind: "storage-full" } })
  )
  yield* Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": "quorum" }), catchUp)
  const outputCopies = (count) =>
    eventually(`${count} buckets have the move's output`, () => log.state.rewrites.open[0]?.buckets.length === count)
  yield* outputCopies(1)
  const expectSaved = Effect.gen(function* () {
    yield* withLimits({ rewritePatienceMs: 200 })
    yield* eventually("the move has finished", () => log.state.rewrites.open.length === 0)
    assert.isEmpty(rangesOf(yield* cluster.abandon()).flat())
    assert.deepEqual(yield* cluster.read("eu"), [0, 1, 2])
  })
  return { ...cluster, giveQuorum: Effect.andThen(Effect.sync(acceptInEast), outputCopies(2)), expectSaved }
})

it.effect("a move with a quorum is awaited although its records have old copies, which may be damaged", () =>
  Effect.gen(function* () {
    const { giveQuorum, lose, abandon, expectSaved } = yield* startMovingBack()
    yield* giveQuorum
    lose(WEST)
    for (const isDryRun of [true, false])
      assert.include(yield* refusalOf(abandon({ isDryRun })), "has copied some of the lost records")
    yield* expectSaved
  })
)

it.effect("a restore does not drop a move that has reached a quorum since the command started", () =>
  Effect.gen(function* () {
    const { giveQuorum, stores, lose, abandon, expectSaved } = yield* startMovingBack()
    const bringBack = lose(WEST)
    // The region returns briefly while the restore writes its first output.
    const flap = yield* Effect.cached(
      Effect.all([Effect.sync(bringBack), giveQuorum, Effect.sync(() => lose(WEST))], { discard: true })
    )
    const buckets = stores.map((bucket) => ({ ...bucket, store: { ...bucket.store, put: () => flap } }))
    assert.include(yield* refusalOf(abandon({ buckets })), "has copied some of the lost records")
    yield* expectSaved
  })
)

it.effect("records are restored from the old copies of the last move, however often they have moved", () =>
  Effect.gen(function* () {
    yield* withLimits({ hiddenPagesKeptMs: 0, abandonRetryMs: 10 })
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, west, create, produce, read, stores, lose, abandon, catchUp } = cluster
    const place = (placement) =>
      Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": placement }), catchUp)
    yield* create("eu", "quorum")
    for (const value of [0, 1, 2]) yield* produce(west, "eu", value)
    const [partition] = log.state.topicByName("eu").partitions
    const collected = [0, 1, 2].map((index) => segmentKey(partition.run(index).segment))
    const isMoved = () => log.state.moves.misplacedOf(partition).length + log.state.rewrites.swapped.length === 0
    yield* flushAll(cluster)
    for (const region of [WEST, EAST, WEST, EUROPE, WEST]) {
      yield* place(`local:${region}`)
      yield* flushAll(cluster)
      yield* eventually(`the records have moved to ${region}`, isMoved)
    }
    // Only the input of the last move remains, which is in Europe.
    for (const { store } of stores) yield* store.deleteMany(collected)
    const inEast = yield* stores[0].store.list({ prefix: `segments/local=${EAST}/`, limit: 100 })
    yield* stores[0].store.deleteMany(inEast.map(({ key }) => key))
    lose(WEST)
    yield* place("quorum")
    assert.deepEqual((yield* abandon()).restored, [{ name: "eu", offsetCount: 3 }])
    assert.deepEqual(yield* read("eu"), [0, 1, 2])
  })
)

it.effect("the search for old copies reads several segments of a partition at the same time", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, west, create, produce, stores, lose, abandon, catchUp } = cluster
    yield* create("eu", "quorum")
    for (const value of [0, 1, 2]) yield* produce(west, "eu", value)
    const [partition] = log.state.topicByName("eu").partitions
    yield* Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": `local:${WEST}` }), catchUp)
    yield* flushAll(cluster)
    yield* eventually("the records have moved", () => log.state.moves.misplacedOf(partition).length === 0)
    lose(WEST)

    const reading = new Set<string>()
    const most = { footers: 0, records: 0 }
    const slowly = (store) => (key, range) =>
      Effect.sync(() => {
        const kind = "last" in range ? "footers" : "records"
        most[kind] = Math.max(most[kind], reading.add(key).size)
      }).pipe(
        Effect.andThen(Effect.sleep(10)),
        Effect.andThen(store.get(key, range)),
        Effect.ensuring(Effect.sync(() => reading.delete(key)))
      )
    const buckets = stores.map((bucket) => ({ ...bucket, store: { ...bucket.store, get: slowly(bucket.store) } }))
    assert.deepEqual((yield* abandon({ buckets, isDryRun: true })).restored, [{ name: "eu", offsetCount: 3 }])
    assert.deepEqual(most, { footers: 3, records: 3 })
  })
)

it.effect("a damaged old copy counts as lost, in the dry run and in the restore", () =>
  Effect.gen(function* () {
    yield* withLimits({ abandonRetryMs: 10 })
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, west, create, produce, stores, lose, abandon, catchUp } = cluster
    const place = (placement) =>
      Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": placement }), catchUp)
    yield* create("eu", "quorum")
    for (const value of [0, 1, 2]) yield* produce(west, "eu", value)
    const [partition] = log.state.topicByName("eu").partitions
    const run = partition.run(1)
    yield* place(`local:${WEST}`)
    yield* flushAll(cluster)
    yield* eventually("the records have moved", () => log.state.moves.misplacedOf(partition).length === 0)
    yield* damageRun(stores, run)
    lose(WEST)

    const expected = [["eu/0 1-1 (1)"], [{ name: "eu", offsetCount: 2 }], undefined]
    const summaryOf = (response) => [rangesOf(response).flat(), response.restored, response.unverifiedOldCopies]
    assert.deepEqual(summaryOf(yield* abandon({ isDryRun: true })), expected)
    yield* withLimits({ oldCopiesVerifiedMs: 0 })
    assert.deepEqual((yield* abandon({ isDryRun: true })).unverifiedOldCopies, ["eu"])
    yield* place("quorum")
    assert.deepEqual(summaryOf(yield* abandon()), expected)
  })
)

it.effect("a restore that needs the bucket of an evacuated region names that region", () =>
  Effect.gen(function* () {
    yield* withLimits({ abandonRetryMs: 10 })
    const cluster = yield* startAsyncCluster({ isRewriting: true })
    const { log, west, create, produce, read, lose, abandon, catchUp } = cluster
    yield* create("eu", "quorum")
    yield* produce(west, "eu", 0)
    const [partition] = log.state.topicByName("eu").partitions
    yield* changeTopic(cluster, "eu", { "meridian.placement": `local:${WEST}` })
    yield* flushAll(cluster)
    yield* eventually("the record has moved", () => log.state.moves.misplacedOf(partition).length === 0)
    lose(WEST)
    yield* Effect.andThen(changeTopic(cluster, "eu", { "meridian.placement": "quorum" }), catchUp)
    yield* changeConfigs({ log }, REGIONS_RESOURCE, (configs) => new Map(configs).set(EUROPE, "drained"))

    const refusal = yield* refusalOf(abandon({ setChanges: { buckets: [EAST, WEST], leaving: [EUROPE] } }))
    assert.include(refusal, `run \`meridian region restore ${EUROPE}\` first`)
    assert.isEmpty(rangesOf(yield* abandon()).flat())
    assert.deepEqual(yield* read("eu"), [0])
  })
)

/** The topic "eu" is deleted after its two records have moved to us-west-2, which is then lost. */
const startWithDeletedTopic = Effect.fnUntraced(function* (graceMs) {
  yield* withLimits({ abandonRetryMs: 10 })
  const cluster = yield* startAsyncCluster({ isRewriting: true })
  const { log, west, create, produce, lose, catchUp } = cluster
  const topicId = yield* create("eu", "quorum")
  for (const value of [0, 1]) yield* produce(west, "eu", value)
  const [partition] = log.state.topicByName("eu").partitions
  yield* changeTopic(cluster, "eu", { "meridian.placement": `local:${WEST}`, "meridian.delete.grace.ms": `${graceMs}` })
  yield* flushAll(cluster)
  yield* eventually("the records have moved", () => log.state.moves.misplacedOf(partition).length === 0)
  yield* Effect.andThen(log.submit({ kind: "delete-topic", topicId }), catchUp)
  lose(WEST)
  return { ...cluster, topicId }
})

it.effect("the records of a deleted topic are not given up while old copies can restore them", () =>
  Effect.gen(function* () {
    const cluster = yield* startWithDeletedTopic(3_600_000)
    const { log, topicId, create, read, abandon, catchUp } = cluster
    yield* create("eu", "quorum")
    const preview = yield* abandon({ isDryRun: true })
    assert.deepEqual([rangesOf(preview).flat(), preview.restored], [[], [{ name: "eu", offsetCount: 2 }]])
    assert.include(abandonText(preview), `eu (id ${topicId})`)
    assert.include(yield* refusalOf(abandon()), `deleted topics: eu (id ${topicId})`)
    assert.isEmpty(log.state.abandoned.all)

    // The topology may no longer have the lost region, and then has no bucket set for the topic.
    yield* Effect.andThen(
      undelete(log, { topic: "eu", as: "back" }, () => Effect.undefined, new Map()),
      catchUp
    )
    yield* Effect.andThen(changeTopic(cluster, "back", { "meridian.placement": "quorum" }), catchUp)
    assert.isEmpty(rangesOf(yield* abandon()).flat())
    assert.deepEqual(yield* read("back"), [0, 1])
  })
)

it.effect("a deleted topic whose grace period has ended does not block the command", () =>
  Effect.gen(function* () {
    const { abandon, topicId } = yield* startWithDeletedTopic(0)
    const response = yield* abandon()
    assert.deepEqual(rangesOf(response), [["eu/0 0-1 (2)"]])
    assert.include(abandonText(response), `eu (deleted, id ${topicId})`)
  })
)
