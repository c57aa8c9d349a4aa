/**
 * Goal: with the default settings, deleted records leave the buckets within 14 days although live records share their
 * segments, `storage status` counts them until then, and live records are rewritten as seldom as possible.
 * Method: three agents run in one process. The test moves the clock of the upkeep forward, and searches the buckets.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { resetCollection } from "#replication/garbage-collection/schedule.ts"
import { storageText } from "../../../bin/commands/storage/storage.ts"
import { withLimits } from "../../support/limits.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, settingsOf, startCluster } from "../cluster.ts"
import { connected, recordsOf } from "../connected-clients.ts"
import { flushAll, merged, readyToRewrite } from "../rewritten-cluster.ts"
import { DAY_MS, HOUR_MS, upkeepOf } from "../storage-upkeep.ts"

const UNLIMITED = { "retention.ms": "-1" }

const batchOf = (values, more = {}) =>
  buildBatch({
    records: values.map((value) => ({ key: Buffer.from("key"), value: value && Buffer.from(value) })),
    timestampMs: Date.now() - 10,
    ...more
  })

const start = Effect.fnUntraced(function* (topics, written = {}) {
  yield* withLimits({ rewriteCheckMs: 10, hiddenPagesKeptMs: 0, gcGroups: 2 })
  const settings = { "merge.delay.ms": 0, ...written }
  const cluster = yield* startCluster({ isRewriting: true, settings })
  yield* readyToRewrite(cluster)
  const [{ log, port }] = cluster.agents
  const client = yield* connected(port)
  for (const [name, configs] of Object.entries(topics))
    yield* Effect.promise(() => client.createTopic(name, { partitions: 2, configs }))
  const rewritten = new Map()
  log.onApplied(({ effects }) => {
    for (const { step } of effects.filter(({ kind }) => kind === "rewrite-stepped")) {
      if (step.name !== "planned" || step.plan.kind !== "move") continue
      for (const { topicId, inputBytes } of step.plan.outputs.flatMap(({ pieces }) => pieces))
        rewritten.set(topicId, (rewritten.get(topicId) ?? 0) + inputBytes)
    }
  })
  const upkeep = upkeepOf(cluster, settingsOf(settings))
  return {
    ...upkeep,
    cluster,
    log,
    client,
    /** The bytes of the topic that erasures have rewritten. */
    rewrittenBytes: (name) => rewritten.get(log.state.topicByName(name).topicId) ?? 0,
    deleteRecords: (name, offset, partitionIndex = 0) =>
      Effect.promise(async () => {
        const request = { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 30_000 }
        assert.equal((await client.request(DeleteRecords, 2, request)).topics[0].partitions[0].errorCode, 0)
      }),
    read: (name, offset = 0) =>
      Effect.promise(async () =>
        recordsOf((await client.fetch(name, { offset })).records).map((record) => `${record.offset} ${record.value}`)
      ),
    storedOf: (marks) =>
      Effect.filter(marks, (mark) => Effect.map(upkeep.regionsWith(mark), ({ length }) => length > 0))
  }
})

it.live("deleted records leave the buckets within 14 days, and are counted until then", () =>
  Effect.gen(function* () {
    const compacted = { "cleanup.policy": "compact", "max.compaction.lag.ms": "1" }
    const topics = { audit: UNLIMITED, purged: UNLIMITED, emptied: UNLIMITED, cut: UNLIMITED, compacted }
    const { cluster, log, client, commitSegment, deleteRecords, pass, storedOf, storageStatus, read } =
      yield* start(topics)
    const marks = ["<purged>", "<emptied>", "<cut batch>", "<cut record>", "<compacted>"]
    yield* commitSegment([
      ["audit", batchOf(["stays"])],
      ["purged", batchOf(["<purged>"])],
      ["emptied", batchOf(["<emptied>"])],
      ["cut", batchOf(["<cut batch>"])],
      ["cut", batchOf(["<cut record>", "stays"])],
      ["compacted", batchOf(["<compacted>"])]
    ])
    yield* commitSegment([["compacted", batchOf([null])]])
    yield* flushAll(cluster)
    yield* untilEffect(
      "the topic is compacted",
      () => log.state.topicByName("compacted").partitions[0].rewrittenRanges.length > 0
    )
    yield* deleteRecords("emptied", 1)
    yield* deleteRecords("cut", 2)
    yield* Effect.promise(() => client.deleteTopic("purged"))
    const [{ topic, deletedAtMs }] = log.state.keptTopics.values()
    yield* log.submit({ kind: "purge-topic", topicId: topic.topicId, deletedAtMs })
    const counted = Effect.map(storageStatus, (status) => [
      ...status.topics.flatMap(({ name, deletedBytes }) => (deletedBytes > 0 ? name : [])).sort(),
      ...(status.purgedBytes > 0 ? ["purged"] : [])
    ])

    assert.deepEqual(yield* counted, ["cut", "emptied"], "before any check")
    yield* pass(1)
    let hours = 0
    for (; (yield* storedOf(marks)).length > 0; hours += 6) {
      assert.isBelow(hours, 14 * 24, "the deadline")
      if (hours > 0) assert.deepEqual(yield* counted, ["compacted", "cut", "emptied", "purged"], `after ${hours} h`)
      if (hours === 6) assert.include(storageText(yield* storageStatus), "of purged topics are still stored")
      yield* pass(6 * HOUR_MS)
    }
    assert.isAbove(hours, 8 * 24, "neighbours with Kafka's default retention have time to expire")
    assert.deepEqual([yield* counted, yield* read("audit"), yield* read("cut", 2)], [[], ["0 stays"], ["2 stays"]])
    assert.deepInclude((yield* storageStatus).erasure, { isOverdue: false, delays: [] })
  })
)

it.live("a rejected retry of a deleted record is erased from the live run that contains it", () =>
  Effect.gen(function* () {
    const { cluster, commitSegment, deleteRecords, pass, storedOf, read } = yield* start({ orders: UNLIMITED })
    const numbered = (baseSequence, value) => [
      "orders",
      batchOf([value], { producerId: 7, producerEpoch: 0, baseSequence, timestampMs: 1 })
    ]
    yield* commitSegment([numbered(0, "<retried>")])
    yield* commitSegment([numbered(0, "<retried>"), numbered(1, "stays")])
    yield* flushAll(cluster)
    yield* deleteRecords("orders", 1)
    yield* pass(14 * DAY_MS)
    assert.deepEqual([yield* storedOf(["<retried>"]), yield* read("orders", 1)], [[], ["1 stays"]])
  })
)

it.live("the log's time advances in an idle cluster, so that the scrub can delete its last orphans", () =>
  Effect.gen(function* () {
    const { log, pass } = yield* start({})
    const entries = []
    log.onApplied(({ effects }) => entries.push(...effects.filter(({ kind }) => kind === "shared-ranges-listed")))
    yield* pass(3 * DAY_MS, DAY_MS)
    assert.isEmpty(entries)
    yield* pass(DAY_MS, DAY_MS)
    assert.isNotEmpty(entries)
  })
)

it.live("a deleted topic with a long grace period delays no erasure, and can still be restored", () =>
  Effect.gen(function* () {
    const kept = { ...UNLIMITED, "meridian.delete.grace.ms": String(30 * DAY_MS) }
    const { cluster, log, client, commitSegment, deleteRecords, pass, storedOf, read } = yield* start({
      kept,
      other: {}
    })
    const { topicId } = log.state.topicByName("kept")
    yield* commitSegment([
      ["kept", batchOf(["stays"])],
      ["other", batchOf(["<deleted>"])]
    ])
    yield* flushAll(cluster)
    yield* Effect.promise(() => client.deleteTopic("kept"))
    yield* deleteRecords("other", 1)
    yield* pass(14 * DAY_MS)
    yield* log.submit({ kind: "restore-topic", topicId, name: "kept" })
    assert.deepEqual([yield* storedOf(["<deleted>"]), yield* read("kept")], [[], ["0 stays"]])
  })
)

it.live("a merge does not copy the deleted records of a run", () =>
  Effect.gen(function* () {
    const { cluster, commitSegment, deleteRecords, pass, storedOf, read, rewrittenBytes } = yield* start(
      { cut: UNLIMITED },
      { "merge.delay.ms": 1 }
    )
    yield* commitSegment([0, 1].map((partition) => ["cut", batchOf([`<cut ${partition}>`, "stays"]), partition]))
    yield* deleteRecords("cut", 1)
    yield* flushAll(cluster)
    yield* merged(cluster, "cut", 2)
    yield* flushAll(cluster)
    yield* pass(2 * DAY_MS)
    assert.deepEqual(yield* storedOf(["<cut 0>", "<cut 1>"]), ["<cut 1>"])
    assert.deepEqual([yield* read("cut", 1), rewrittenBytes("cut")], [["1 stays"], 0])
  })
)

it.live("unlimited retention beside a short one is rewritten once, and Kafka's default retention never", () =>
  Effect.gen(function* () {
    const { cluster, log, commitSegment, deleteRecords, pass, storedOf, rewrittenBytes } = yield* start({
      forever: UNLIMITED,
      week: {},
      brief: {}
    })
    const DAYS = 3
    for (let day = 0; day < DAYS + 21; day++) {
      const batches = ["forever", "week", "brief"].flatMap((name) =>
        [0, 1].map((partition) => [name, batchOf([`<${name}>`.repeat(100)]), partition])
      )
      if (day < DAYS) yield* commitSegment(batches)
      yield* flushAll(cluster)
      for (const partition of [0, 1]) {
        yield* deleteRecords("brief", -1, partition)
        if (day >= 7 && day - 7 < DAYS) yield* deleteRecords("week", day - 6, partition)
      }
      yield* pass(DAY_MS, DAY_MS)
    }
    const foreverBytes = 2 * log.state.topicByName("forever").partitions[0].sizeBytes
    assert.deepEqual(["forever", "week", "brief"].map(rewrittenBytes), [foreverBytes, 0, 0])
    assert.deepEqual(yield* storedOf(["<forever>", "<week>", "<brief>"]), ["<forever>"])
  })
)

it.live("a shorter deadline is met, also if a rebuild has dropped the eraser's tasks", () =>
  Effect.gen(function* () {
    const settings = { "storage.erasure.deadline.ms": DAY_MS, "storage.free.delay.ms": HOUR_MS }
    const { cluster, commitSegment, deleteRecords, pass, storedOf } = yield* start(
      { audit: UNLIMITED, other: {} },
      settings
    )
    yield* commitSegment([
      ["audit", batchOf(["stays"])],
      ["other", batchOf(["<deleted>"])]
    ])
    yield* flushAll(cluster)
    yield* deleteRecords("other", 1)
    yield* pass(12 * HOUR_MS, HOUR_MS)
    yield* resetCollection({ store: cluster.metadata, shard: 0 })
    yield* pass(12 * HOUR_MS, HOUR_MS)
    assert.deepEqual(yield* storedOf(["<deleted>", "stays"]), ["stays"])
  })
)

it.live("the deletions from before the eraser's first round are not reported as erased while they are stored", () =>
  Effect.gen(function* () {
    const { cluster, commitSegment, deleteRecords, skip, pass, storedOf, storageStatus } = yield* start({
      audit: UNLIMITED,
      other: {}
    })
    const observed = Effect.map(
      Effect.all([storedOf(["<deleted>"]), storageStatus]),
      ([stored, { erasure }]) => `${stored.length} stored, ${erasure.erasedThrough === null ? "unknown" : "erased"}`
    )
    yield* commitSegment([
      ["audit", batchOf(["stays"])],
      ["other", batchOf(["<deleted>"])]
    ])
    yield* flushAll(cluster)
    yield* deleteRecords("other", 1)
    skip(100 * DAY_MS)
    yield* pass(2 * DAY_MS, DAY_MS)
    assert.equal(yield* observed, "1 stored, unknown")
    yield* pass(12 * DAY_MS, DAY_MS)
    assert.equal(yield* observed, "0 stored, erased")
  })
)

it.live("the deadline is missed if the eraser can never start its work", () =>
  Effect.gen(function* () {
    const { erase, skip, storageStatus } = yield* start({})
    // Garbage collection has not run, so there are no summaries.
    yield* erase
    skip(15 * DAY_MS)
    yield* erase
    assert.include(storageText(yield* storageStatus), "the erasure deadline of 14 days has been missed")
  })
)

it.live("an erasure that an unavailable bucket delays is reported as overdue, until it is done", () =>
  Effect.gen(function* () {
    const { cluster, client, commitSegment, deleteRecords, pass, regionsWith, storageStatus } = yield* start({
      other: {}
    })
    const erasure = Effect.map(storageStatus, (status) => status.erasure)
    assert.include(storageText(yield* storageStatus), "the erasure deadline of 14 days has not been confirmed yet")
    yield* commitSegment([["other", batchOf(["<deleted>"])]])
    yield* flushAll(cluster)
    yield* deleteRecords("other", 1)
    const faults = cluster.faults.get(REGIONS[2])
    faults.add({ fault: { kind: "bucket-vanished" } })
    yield* untilEffect("the agent has noticed the failure", () => {
      void client.produce("other", batchOf(["more"]), 1)
      return cluster.agents[0].quorum.buckets().some(({ writes }) => writes !== "healthy")
    })
    yield* pass(13 * DAY_MS, DAY_MS)
    assert.isFalse((yield* erasure).isOverdue)
    yield* pass(2 * DAY_MS, DAY_MS)
    assert.isTrue((yield* erasure).isOverdue)
    assert.include((yield* erasure).delays, `no segment is deleted while a bucket is unavailable: ${REGIONS[2]}`)
    faults.clear()
    yield* pass(DAY_MS)
    assert.deepEqual([(yield* erasure).isOverdue, yield* regionsWith("<deleted>")], [false, []])
  })
)
