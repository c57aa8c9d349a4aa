// Goal: merging changes nothing that a client sees, gives every region the same few objects without a byte between regions,
// and leaves few index pages.
// Method: three agents in one process, with small plans and short waits. What clients get is compared before and after.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type MutableLogState, createLogState, type RunRef } from "#core/log/state/log-state.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { segmentsOfRewrites } from "#core/log/features/rewrites/rewrites.ts"
import { pageKeyOf } from "#core/log/state/generations.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { isUnknown } from "#replication/recovery/unknown-segments.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { withLimits } from "../../support/limits.ts"
import { digest } from "../../support/log-digest.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, startCluster, type TestCluster } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { batchesOf, connected, recordsOf } from "../connected-clients.ts"
import { flushAll, merged, readyToRewrite } from "../rewritten-cluster.ts"

const START_MS = 1_790_000_000_000
const RECORDS = 30
const PARTITIONS = [0, 1]
const MAX_TIMESTAMP = -3
const NEVER = 1e9

/** Out of order, so that a search has to look at more than the ends. */
const timeOf = (n: number): number => START_MS + ((n * 7) % RECORDS) * 1_000

const written = Effect.fnUntraced(function* (
  changes: Parameters<typeof withLimits>[0],
  configs: Readonly<Record<string, string>> = {}
) {
  // A plan ends within a page, and has several pieces of a partition.
  const small = {
    mergePlanBytes: 1_700,
    mergeSliceBytesMax: 850,
    mergePlanSlicesMax: 2,
    mergeRunBytes: 250,
    mergePeriodDelays: 1e14
  }
  yield* withLimits({ ...small, rewriteCheckMs: 10, hiddenPagesKeptMs: 0, ...changes })
  const cluster = yield* startCluster({ isRewriting: true, isRepairing: true, settings: { "merge.delay.ms": 1 } })
  yield* readyToRewrite(cluster)
  const clients = yield* Effect.forEach(cluster.agents, ({ port }) => connected(port))
  yield* Effect.promise(async () => {
    await clients[0]!.createTopic("t", { partitions: PARTITIONS.length, configs })
    for (let n = 0; n < RECORDS; n += 1) {
      const batch = () =>
        buildBatch({ records: [{ key: null, value: Buffer.from(`value ${n}`) }], timestampMs: timeOf(n) })
      for (const partition of PARTITIONS) await clients[n % 3]!.produce("t", batch(), partition)
    }
  })
  return { cluster, clients }
})

/** All batches, and the answers to searches by time. */
const seenBy = (client: KafkaClient) =>
  Effect.promise(async () => {
    const seen: Array<unknown> = []
    for (const partition of PARTITIONS) {
      for (let offset = 0; offset < RECORDS;) {
        const { errorCode, records } = await client.fetch("t", { offset, partition })
        assert.strictEqual(errorCode, errorCodes.NONE)
        seen.push(...batchesOf(records).map((batch) => batch.toString("hex")))
        offset = recordsOf(records).at(-1)!.offset + 1
      }
      for (const timestamp of [MAX_TIMESTAMP, ...Array.from({ length: RECORDS + 1 }, (_, n) => START_MS + n * 1_000)]) {
        seen.push(await client.listOffset("t", timestamp, partition))
      }
    }
    return seen
  })

const outputKeys = ({ agents }: TestCluster): ReadonlyArray<string> =>
  segmentsOfRewrites(agents[0]!.log.state.rewrites).map(segmentKey)

const hasPages = ({ agents, metadata }: TestCluster, generation: number) => {
  const key = pageKeyOf(agents[0]!.log.state.topicByName("t")!.topicId, 0, generation)
  return Effect.map(
    metadata.findIndexPage({ ...key, query: { kind: "offset", offset: NEVER } }),
    (page) => page !== undefined
  )
}

/** The runs of each page of partition 0. */
const pagesOf = Effect.fnUntraced(function* ({ agents, metadata }: TestCluster, generation: number) {
  const key = pageKeyOf(agents[0]!.log.state.topicByName("t")!.topicId, 0, generation)
  const pages: Array<ReadonlyArray<RunRef>> = []
  for (let offset = 0; offset < RECORDS; offset = pages.at(-1)!.at(-1)!.nextOffset) {
    const { runs } = decodeIndexPage((yield* metadata.findIndexPage({ ...key, query: { kind: "offset", offset } }))!)
    pages.push(Array.from({ length: runs.runCount }, (_, index) => runs.run(index)))
  }
  return pages
})

const ended = ({ agents }: TestCluster) =>
  untilEffect("all swaps have ended", () => agents[0]!.log.state.rewrites.swapped.length === 0)

describe("merging", () => {
  for (const type of ["CreateTime", "LogAppendTime"]) {
    it.live(`serves the same batches and times from equal objects, with no byte between regions: ${type}`, () =>
      Effect.gen(function* () {
        const { cluster, clients } = yield* written({}, { "message.timestamp.type": type })
        const before = yield* seenBy(clients[0]!)
        const { sizeBytes } = cluster.agents[0]!.log.state.topicByName("t")!.partitions[0]!
        const crossing = () =>
          REGIONS.flatMap((from) => REGIONS.filter((to) => to !== from).map((to) => cluster.asked(from, to)))
            .map(({ get, put }) => get.bytes + put.bytes)
            .reduce((sum, bytes) => sum + bytes)
        const crossedBefore = crossing()
        yield* flushAll(cluster, 4)
        yield* merged(cluster, "t")
        yield* ended(cluster)
        // Idle agents test their writes with a few bytes.
        assert.isBelow(crossing() - crossedBefore, 500)
        assert.isFalse(yield* hasPages(cluster, 0))
        for (const client of clients) assert.deepStrictEqual(yield* seenBy(client), before)
        assert.strictEqual(cluster.agents[0]!.log.state.topicByName("t")!.partitions[0]!.sizeBytes, sizeBytes)
        assert.isAbove(outputKeys(cluster).length, 2)
        for (const key of outputKeys(cluster)) {
          // A salvage must not commit its records again.
          assert.isFalse(isUnknown(cluster.agents[0]!.log.state, parseSegmentKey(key)!))
          const [first, ...others] = yield* Effect.forEach(cluster.stores, ({ store }) => store.get(key))
          for (const other of others) assert.deepStrictEqual(other.bytes, first!.bytes)
        }
      })
    )
  }

  it.live("answers searches by time while generations meet within a page, and from a checkpoint", () =>
    Effect.gen(function* () {
      // One plan is swapped, and then no other is taken.
      const { cluster, clients } = yield* written({
        rewritesPerWorker: 1,
        rewritesAhead: 0,
        rewritesSwappedMax: 1,
        hiddenPagesKeptMs: NEVER
      })
      const before = yield* seenBy(clients[0]!)
      yield* flushAll(cluster, 7)
      const state = cluster.agents[1]!.log.state as MutableLogState
      yield* untilEffect("a rewrite is swapped in", () => state.rewrites.swapped.length > 0)
      const [range] = state.topicByName("t")!.partitions[0]!.rewrittenRanges
      assert.notStrictEqual(range!.nextOffset % 7, 0)
      assert.isBelow(range!.nextOffset, RECORDS)
      assert.deepStrictEqual(yield* seenBy(clients[1]!), before)
      const restored = createLogState(0)
      restoreLogState(restored, encodeCheckpoint(state))
      assert.strictEqual(digest(restored), digest(state))
    })
  )

  it.live("merges small runs once more when their period is over, and deletes the pages of the first time", () =>
    Effect.gen(function* () {
      const { cluster, clients } = yield* written({ mergePeriodDelays: 50, mergeReadBytes: 1 })
      const before = yield* seenBy(clients[0]!)
      yield* flushAll(cluster, 4)
      yield* merged(cluster, "t", 2)
      yield* ended(cluster)
      assert.deepStrictEqual([yield* hasPages(cluster, 1), yield* hasPages(cluster, 2)], [false, true])
      assert.deepStrictEqual(yield* seenBy(clients[2]!), before)
    })
  )

  it.live("joins the index pages of large runs when their period is over, and leaves their bytes where they are", () =>
    Effect.gen(function* () {
      const { cluster, clients } = yield* written({ mergeSmallRunBytes: 1 }, { "retention.ms": "-1" })
      const before = yield* seenBy(clients[0]!)
      yield* flushAll(cluster, 4)
      yield* merged(cluster, "t")
      const first = { pages: yield* pagesOf(cluster, 1), keys: outputKeys(cluster) }
      assert.isAbove(first.pages.length, 1)
      // One period ends, after all of them.
      const outputs = segmentsOfRewrites(cluster.agents[0]!.log.state.rewrites)
      yield* withLimits({ mergePeriodDelays: Math.max(...outputs.map(({ createdAtMs }) => createdAtMs)) + 1 })
      yield* merged(cluster, "t", 2)
      yield* ended(cluster)
      assert.isFalse(yield* hasPages(cluster, 1))
      assert.deepStrictEqual(yield* pagesOf(cluster, 2), [first.pages.flat()])
      assert.deepStrictEqual(outputKeys(cluster), first.keys)
      assert.deepStrictEqual(yield* seenBy(clients[2]!), before)
    })
  )

  it.live("goes on without a bucket that takes no writes, and notes what it lacks for repair", () =>
    Effect.gen(function* () {
      const { cluster, clients } = yield* written({ rewritePatienceMs: 20 })
      const before = yield* seenBy(clients[0]!)
      const away = REGIONS[2]
      cluster.faults.get(away)!.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* flushAll(cluster, 4)
      yield* merged(cluster, "t")
      const rows = yield* cluster.metadata.missingCopies({ limit: 500 })
      assert.includeMembers(
        rows.filter(({ bucket }) => bucket === away).map(({ objectKey }) => objectKey),
        [...outputKeys(cluster)]
      )
      assert.deepStrictEqual(yield* seenBy(clients[2]!), before)
    })
  )
})
