/**
 * Checks that a move changes nothing that a client sees, sends each byte between regions once for each copy, and ends
 * only when the old copies are gone. Three agents run in one process, and the tests search the buckets for the records.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { movesOf } from "#replication/rewrite/move/move-progress.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { connected, recordsOf } from "../connected-clients.ts"
import { flushAll, readyToRewrite } from "../rewritten-cluster.ts"
import { segmentBatchOf } from "../../unit/log/features/inline/inline-builders.ts"
import { DAY_MS, HOUR_MS, upkeepOf } from "../storage-upkeep.ts"

const [EAST, WEST, EUROPE] = REGIONS
const VALUE_BYTES = 10_000
/** Each record's value is this text, followed by its key. */
const VALUE = "moved ".padEnd(VALUE_BYTES, "record ")

const start = Effect.fnUntraced(function* (configs: Readonly<Record<string, string>> = {}) {
  yield* withLimits({ rewriteCheckMs: 10, hiddenPagesKeptMs: 0, gcGroups: 1 })
  const logs = new LogCollector()
  const options = { isRewriting: true, settings: { "merge.delay.ms": 0 } }
  const cluster = yield* Effect.provide(startCluster(options), logs.layer)
  yield* readyToRewrite(cluster)
  const { log } = cluster.agents[0]!
  const clients = yield* Effect.forEach(cluster.agents, ({ port }) => connected(port))
  const clientIn = (region: string) => clients[REGIONS.indexOf(region as never)]!
  yield* Effect.promise(() => clients[0]!.createTopic("t", { configs }))
  const topic = log.state.topicByName("t")!
  const catchUp = Effect.forEach(cluster.agents, (agent) => agent.log.barrier)
  const place = (placement: string) =>
    Effect.andThen(
      changeConfigs({ log }, { type: "topic", name: topic.topicId }, (all) =>
        new Map(all).set(PLACEMENT_CONFIG, placement)
      ),
      catchUp
    )
  const untilCopied = Effect.gen(function* () {
    yield* flushAll(cluster)
    yield* untilEffect("the records are copied", () => movesOf(log.state)[0]?.phase === "cleaning")
    yield* catchUp
  })
  const produce = (region: string, keys: string) =>
    Effect.promise(async () => {
      for (const key of keys) {
        const records = [{ key: Buffer.from(key), value: Buffer.from(VALUE + key) }]
        const { errorCode } = await clientIn(region).produce("t", buildBatch({ records, timestampMs: Date.now() - 10 }))
        assert.equal(errorCode, errorCodes.NONE)
      }
    })
  /** Returns the offset and the key of each record, such as `0a 1b`. */
  const consume = (region: string) =>
    Effect.promise(async () => {
      const seen: Array<string> = []
      for (let offset = 0; offset < topic.partitions[0]!.highWatermark;) {
        const records = recordsOf((await clientIn(region).fetch("t", { offset })).records)
        seen.push(...records.map((record) => record.offset + record.value.replace(VALUE, "")))
        offset = records.at(-1)!.offset + 1
      }
      return seen.join(" ")
    })
  const upkeep = upkeepOf(cluster)
  const phaseAfterCheck = Effect.map(upkeep.endCleanMoves, () => movesOf(log.state)[0]?.phase)
  const checks = { phaseAfterCheck, regionsWithRecords: upkeep.regionsWith(VALUE) }
  return { ...upkeep, ...checks, cluster, log, logs, topic, place, untilCopied, produce, consume }
})

type Started = Effect.Success<ReturnType<typeof start>>

/** Returns how many records' worth of bytes the agents have read from, or written to, the buckets of other regions. */
const recordsTransferred = ({ cluster }: Started): number => {
  const remote = REGIONS.flatMap((from) => REGIONS.filter((to) => to !== from).map((to) => cluster.asked(from, to)))
  return Math.floor(remote.reduce((bytes, { get, put }) => bytes + get.bytes + put.bytes, 0) / VALUE_BYTES)
}

it.live("a move between all placements keeps every record, and transfers it once for each copy in another region", () =>
  Effect.gen(function* () {
    const started = yield* start()
    const { place, untilCopied, produce, consume } = started
    const transferOfMove = Effect.fnUntraced(function* (placement: string) {
      const before = recordsTransferred(started)
      yield* place(placement)
      yield* untilCopied
      return recordsTransferred(started) - before
    })
    yield* produce(EAST, "abc")
    assert.equal(yield* transferOfMove(`local:${WEST}`), 0)
    yield* produce(WEST, "d")
    assert.equal(yield* transferOfMove(`local:${EUROPE}`), 4)
    assert.equal(yield* consume(EUROPE), "0a 1b 2c 3d")
    const { placements, moves, sets } = yield* started.storageStatus
    const bytes = started.topic.partitions[0]!.sizeBytes
    assert.deepEqual(placements, [{ placement: `local:${EUROPE}`, topics: 1, bytes, remainingBytes: 0 }])
    assert.deepInclude(moves[0], { fromSets: [`local=${WEST}`, "quorum"], phase: "cleaning", totalBytes: bytes })
    assert.deepEqual(
      sets.flatMap(({ bucketSet, liveTopics = [] }) => liveTopics.map((name) => [bucketSet, name])),
      [[`local=${EUROPE}`, "t"]]
    )
    assert.equal(yield* transferOfMove("quorum"), 8)
    assert.equal(yield* consume(EAST), "0a 1b 2c 3d")
  })
)

it.live("a compacted topic is compacted only in its new region after a move", () =>
  Effect.gen(function* () {
    const started = yield* start({ "cleanup.policy": "compact", "max.compaction.lag.ms": "1" })
    const { cluster, topic, place, untilCopied, produce, consume } = started
    const untilCompacted = (records: number) =>
      Effect.andThen(
        flushAll(cluster),
        untilEffect("the topic is compacted", () => topic.partitions[0]!.sizeBytes < (records + 1) * VALUE_BYTES)
      )
    yield* produce(EAST, "abab")
    yield* untilCompacted(2)
    yield* place(`local:${WEST}`)
    yield* untilCopied
    const before = recordsTransferred(started)
    yield* produce(WEST, "ac")
    yield* untilCompacted(3)
    yield* cluster.agents[1]!.log.barrier
    assert.deepEqual([yield* consume(WEST), recordsTransferred(started)], ["3b 4a 5c", before])
  })
)

it.live("a move ends when garbage collection has deleted the old copies, although the old set has other segments", () =>
  Effect.gen(function* () {
    const started = yield* start()
    const { cluster, logs, place, untilCopied, produce } = started
    const { phaseAfterCheck, collect, regionsWithRecords } = started
    const client = yield* connected(cluster.agents[0]!.port)
    yield* Effect.promise(() => client.createTopic("other"))
    yield* Effect.promise(() => client.produce("other", buildBatch({ records: [{ key: null, value: null }] })))
    yield* produce(EAST, "ab")
    yield* place(`local:${WEST}`)
    yield* untilCopied
    const moveEvents = () => logs.events().filter((event) => event.startsWith("move."))
    yield* untilEffect("the copying is logged", () => moveEvents().includes("move.copied"))
    assert.equal(yield* phaseAfterCheck, "cleaning", "the old segments are in segment lists")
    yield* collect(3_600_000)
    assert.equal(yield* phaseAfterCheck, "cleaning", "the old segments are in garbage lists")
    assert.deepEqual(yield* regionsWithRecords, [...REGIONS])
    yield* collect(0)
    assert.deepEqual([yield* regionsWithRecords, yield* phaseAfterCheck], [[WEST], undefined])

    yield* untilEffect("the end is logged", () => moveEvents().includes("move.completed"))
    assert.deepEqual(moveEvents(), ["move.started", "move.copied", "move.completed"])
  })
)

it.live("a move rewrites the records that share its old segments, unless retention deletes them soon", () =>
  Effect.gen(function* () {
    const started = yield* start()
    const { cluster, log, place, untilCopied } = started
    const { phaseAfterCheck, collect, erase, skip, commitSegment, regionsWithRecords } = started
    const client = yield* connected(cluster.agents[0]!.port)
    const retentions = { forever: "-1", brief: "3600000", apart: "-1" }
    for (const [name, retentionMs] of Object.entries(retentions)) {
      yield* Effect.promise(() => client.createTopic(name, { configs: { "retention.ms": retentionMs } }))
    }
    const [forever, brief, apart] = Object.keys(retentions).map((name) => log.state.topicByName(name)!)
    // Only the record of "t" has `VALUE`.
    const batchIn = (name: string) => [name, segmentBatchOf({ value: name === "t" ? VALUE : name }, log.nowMs()).batch]
    yield* commitSegment(["t", "forever", "brief"].map(batchIn))
    yield* commitSegment(["forever", "apart"].map(batchIn))
    yield* place(`local:${WEST}`)
    yield* untilCopied
    const rewrittenOffsets = Effect.gen(function* () {
      yield* collect(0)
      yield* erase
      return [forever, brief, apart].map(({ partitions }) => partitions[0]!.rewrittenRanges[0]?.nextOffset ?? 0)
    })
    assert.deepEqual(yield* rewrittenOffsets, [0, 0, 0], "the search waits for merging")
    skip(3 * HOUR_MS)
    assert.deepEqual(yield* rewrittenOffsets, [1, 0, 0])
    yield* collect(0)
    assert.deepEqual([yield* regionsWithRecords, yield* phaseAfterCheck], [[...REGIONS], "cleaning"])

    skip(10 * DAY_MS)
    assert.deepEqual(yield* rewrittenOffsets, [1, 1, 0])
    yield* collect(0)
    assert.deepEqual([yield* regionsWithRecords, yield* phaseAfterCheck], [[WEST], undefined])
    assert.isEmpty([...log.state.moves.values()])
    const { records } = yield* Effect.promise(() => client.fetch("forever", { offset: 0 }))
    assert.deepEqual(
      recordsOf(records).map(({ value }) => value),
      ["forever", "forever"]
    )
  })
)
