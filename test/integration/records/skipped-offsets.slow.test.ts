// Goal: the offsets that a rebuild has skipped stay a plain gap, whatever happens to the partition afterwards.
// Method: three agents in this process. The topic has a record before and after the gap, or ends with the gap.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { makeRetention } from "#core/log/upkeep/retention.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { movesOf } from "#replication/rewrite/move/move-progress.ts"
import { withLimits } from "../../support/limits.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { batchesOf, connected } from "../connected-clients.ts"
import { configureTopic } from "../requests.ts"
import { flushAll, merged, readyToRewrite } from "../rewritten-cluster.ts"
import { fetchShare, startShareGroup } from "../share-requests.ts"

const COUNT = 10 ** 14
/** The offset of the first record after the gap. */
const AFTER = 1 + COUNT
const POSITIONS = [1, 2 ** 32, AFTER - 1]
const [EARLIEST, MAX_TIMESTAMP] = [-2, -3]
const HOUR_MS = 3_600_000

/** Starts a cluster whose topic "t" has a record with the key "a" from an hour ago, and then the gap. */
const start = Effect.fnUntraced(function* (configs: Readonly<Record<string, string>> = {}) {
  yield* withLimits({ rewriteCheckMs: 10, hiddenPagesKeptMs: 0, mergePeriodDelays: 1e14 })
  const cluster = yield* startCluster({ isRewriting: true, settings: { "merge.delay.ms": 1 } })
  yield* readyToRewrite(cluster)
  const { log, port } = cluster.agents[0]!
  const client = yield* connected(port)
  const topicId = yield* Effect.promise(() => client.createTopic("t", { configs }))
  const produce = (key: string, timestampMs = Date.now()) =>
    Effect.promise(async () => {
      const records = [{ key: Buffer.from(key), value: Buffer.alloc(100) }]
      return (await client.produce("t", buildBatch({ records, timestampMs }))).baseOffset
    })
  yield* produce("a", Date.now() - HOUR_MS)
  yield* log.submit({ kind: "skip-offsets", partitions: [{ topicId, partition: 0 }], count: COUNT })

  /** Returns the offsets of the records that a read_committed consumer gets, and the end marker as "end". */
  const read = (fetchOffset: number) =>
    Effect.promise(async () => {
      const topics = [{ topic: "t", partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 10_000 }] }]
      const body = { replicaId: -1, maxWaitMs: 0, minBytes: 1, isolationLevel: 1, topics, forgottenTopicsData: [] }
      const { errorCode, records } = (await client.request(Fetch, 12, body)).responses[0]!.partitions[0]!
      assert.equal(errorCode, errorCodes.NONE)
      return batchesOf(records)
        .filter((batch) => batchHeader.recordCount(batch, 0) > 0)
        .map((batch) => `${batchHeader.isControl(batch, 0) ? "end " : ""}${batchHeader.baseOffset(batch, 0)}`)
    })
  const assertGapLeadsTo = Effect.fnUntraced(function* (...expected: ReadonlyArray<number | string>) {
    for (const offset of POSITIONS) assert.deepEqual(yield* read(offset), expected.map(String))
  })
  const search = (timestamp: number) => Effect.promise(async () => (await client.listOffset("t", timestamp)).offset)
  const flush = Effect.andThen(
    untilEffect("the gap is packed", () => log.state.unpacked.entries.length === 0),
    flushAll(cluster)
  )
  const configure = (values: Record<string, number | string>) =>
    Effect.promise(() => configureTopic(client, "t", values))
  const partition = log.state.topicById(topicId)!.partitions[0]!
  return { cluster, log, client, partition, produce, read, assertGapLeadsTo, search, flush, configure }
})

const END = `end ${AFTER - 1}`

it.live("readers pass the gap in memory, in index pages, after a merge and after a move", () =>
  Effect.gen(function* () {
    const { cluster, log, produce, read, assertGapLeadsTo, search, flush, configure } = yield* start()
    yield* assertGapLeadsTo(END)
    assert.deepEqual([yield* search(Date.now() - HOUR_MS / 2), yield* search(MAX_TIMESTAMP)], [-1, 0])
    assert.equal(yield* produce("b"), AFTER)
    const check = Effect.gen(function* () {
      yield* assertGapLeadsTo(AFTER)
      assert.deepEqual(yield* read(0), ["0", `${AFTER}`])
      assert.deepEqual(yield* Effect.forEach([0, Date.now() - HOUR_MS / 2, MAX_TIMESTAMP], search), [0, AFTER, AFTER])
    })
    yield* check
    yield* flush
    yield* check
    yield* merged(cluster, "t")
    yield* check
    yield* configure({ [PLACEMENT_CONFIG]: `local:${REGIONS[0]}` })
    yield* untilEffect("the records are moved", () => movesOf(log.state)[0]?.phase === "cleaning")
    yield* check
  })
)

it.live("compaction removes a record that a record after the gap replaces", () =>
  Effect.gen(function* () {
    const { partition, produce, read, assertGapLeadsTo, flush, configure } = yield* start()
    const untilCompacted = untilEffect("the whole partition is compacted", () =>
      partition.rewrittenRanges.some(
        ({ generation, nextOffset }) => generation > LAST_MERGE_GENERATION && nextOffset === partition.highWatermark
      )
    )
    yield* configure({ "cleanup.policy": "compact", "max.compaction.lag.ms": 1, "min.cleanable.dirty.ratio": 0 })
    yield* Effect.andThen(flush, untilCompacted)
    assert.deepEqual(yield* read(0), ["0", END])
    yield* produce("a")
    yield* Effect.andThen(flush, untilCompacted)
    assert.deepEqual(yield* read(0), [`${AFTER}`])
    yield* assertGapLeadsTo(AFTER)
  })
)

it.live("one compaction pass after another covers records on both sides of the gap", () =>
  Effect.gen(function* () {
    const { produce, read, flush, configure } = yield* start()
    yield* Effect.forEach(["a", "b", "b"], (key) => produce(key))
    yield* flush
    yield* configure({ "cleanup.policy": "compact", "max.compaction.lag.ms": 1 })
    // A key map spans at most 2^32 offsets, so the first pass ends at the gap.
    yield* untilEffect(
      "two records are removed",
      Effect.map(read(0), ({ length }) => length <= 2)
    )
    assert.deepEqual(yield* read(0), [`${AFTER}`, `${AFTER + 2}`])
  })
)

it.live("retention counts the gap as a few bytes, which are as old as the rebuild", () =>
  Effect.gen(function* () {
    const { cluster, log, partition, produce, assertGapLeadsTo, configure } = yield* start()
    const startAt = Effect.fnUntraced(function* (nowMs: number) {
      const parts = { store: cluster.metadata, state: () => log.state, submit: log.submit, intervalMs: 1 }
      yield* makeRetention({ ...parts, steadyMs: () => nowMs }).runOnce
      return partition.logStartOffset
    })
    yield* configure({ "retention.bytes": 1_000 })
    assert.equal(yield* startAt(Date.now()), 0)
    yield* configure({ "retention.ms": HOUR_MS / 2 })
    assert.equal(yield* startAt(Date.now()), 1)
    yield* assertGapLeadsTo(END)
    yield* produce("b", Date.now() + HOUR_MS / 2)
    assert.equal(yield* startAt(Date.now() + 0.75 * HOUR_MS), AFTER)
  })
)

it.live("DeleteRecords can move the log start into the gap", () =>
  Effect.gen(function* () {
    const { client, produce, read, search, flush } = yield* start()
    const offset = POSITIONS[1]!
    const topics = [{ name: "t", partitions: [{ partitionIndex: 0, offset }] }]
    yield* Effect.promise(() => client.request(DeleteRecords, 2, { topics, timeoutMs: 30_000 }))
    assert.deepEqual(yield* Effect.forEach([EARLIEST, 0, MAX_TIMESTAMP], search), [offset, -1, -1])
    yield* Effect.andThen(produce("b"), flush)
    assert.deepEqual(yield* read(offset), [`${AFTER}`])
    assert.deepEqual(yield* Effect.forEach([EARLIEST, 0, MAX_TIMESTAMP], search), [offset, AFTER, AFTER])
  })
)

it.live("a share group gets the records on both sides of the gap with two fetches", () =>
  Effect.gen(function* () {
    const { client, produce } = yield* start()
    yield* produce("b")
    const topicId = yield* Effect.promise(() => startShareGroup(client, "t"))
    const acquired = yield* Effect.forEach([0, 1], (epoch) =>
      Effect.promise(
        async () => (await fetchShare(client, topicId, epoch)).responses[0]!.partitions[0]!.acquiredRecords
      )
    )
    assert.deepEqual(
      acquired.flat().map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
      [
        [0, 0],
        [AFTER, AFTER]
      ]
    )
  })
)
