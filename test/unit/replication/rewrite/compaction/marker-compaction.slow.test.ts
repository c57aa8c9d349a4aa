/**
 * Tests that compaction removes transaction markers, and that read_committed consumers get the committed records, and no
 * others, after every plan.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import * as Memory from "#backends/metadata/memory.ts"
import { SEED_BYTES } from "#replication/rewrite/compaction/cleaner/key-map.ts"
import { type AbortSearch, findAborted } from "#core/fetch/aborted-transactions.ts"
import { abortPageKeyOf } from "#core/log/state/generations.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { fillKeyMap, KeyMaps } from "#replication/rewrite/compaction/key-maps.ts"
import { withLimits } from "../../../../support/limits.ts"
import { scaled, testSeed } from "../../../../support/random-runs.ts"
import { type Prng, streamOf } from "../../../../simulation/engine/prng.ts"
import { TOPIC_ID, TransactionalPartition } from "../../../../fakes/transactional-partition.ts"
import { CONSUMERS } from "../../../fetch/committed-consumers.ts"
import { residentRunsOf } from "../../../log/features/inline/inline-builders.ts"

const HOUR_MS = 3_600_000

const start = Effect.fnUntraced(function* (configs: Readonly<Record<string, string>> = {}, formatLevel = FORMAT_LEVEL) {
  const eager = { "segment.ms": "1", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": String(HOUR_MS) }
  const store = yield* Memory.make
  const log = new TransactionalPartition({
    store,
    formatLevel,
    configs: { "cleanup.policy": "compact", ...eager, ...configs }
  })
  const pages = yield* log.newPages()
  /** Describes each batch: "3" has records, "3m" is a marker, "3h" is a marker with a horizon, and "3-" is empty. */
  const layout = Effect.suspend(() => {
    const batches: Array<string> = []
    return Effect.map(
      log.eachBatch(pages, (batch) => batches.push(batchHeader.baseOffset(batch, 0) + suffixOf(batch))),
      () => batches.join(" ")
    )
  })
  const compactAfter = Effect.fnUntraced(function* (elapsedMs: number) {
    yield* log.flush(2)
    log.nowMs += elapsedMs
    yield* log.compact(pages)
    return yield* layout
  })
  return { log, pages, layout, compactAfter }
})

const suffixOf = (batch: Buffer): string => {
  if (batchHeader.recordCount(batch, 0) === 0) return batchHeader.isTransactional(batch, 0) ? "-transactional" : "-"
  if (!batchHeader.isControl(batch, 0)) return ""
  return (batchHeader.attributes(batch, 0) & batchHeader.DELETE_HORIZON_BIT) === 0 ? "m" : "h"
}

const transact = (log: TransactionalPartition, key: string, outcome: "committed" | "aborted"): void => {
  log.write("p", key, "v")
  log.end("p", outcome)
}

describe("a key map", () => {
  it.effect("gets no aborted key from a run that was merged across the offset where the map stopped", () =>
    Effect.gen(function* () {
      const { log, pages } = yield* start()
      transact(log, "aborted", "aborted")
      transact(log, "committed", "committed")
      const { partition } = log
      const runs = residentRunsOf(partition)
      const maps = new KeyMaps(() => Buffer.alloc(SEED_BYTES))
      const pass = { partition, generation: 3, dirtyOffset: 0 }
      const mapping = yield* maps.acquire(pass, { fromOffset: 0, endOffset: 4, keysMax: 4 }, () => false)
      mapping.nextOffset = 2
      const tools = {
        loadRuns: () => Effect.succeed([{ ...runs[0]!, nextOffset: 4 }]),
        read: () => Effect.succeed([Buffer.concat(runs.map((run) => log.readRun(run)))]),
        findAborted: (search: AbortSearch, batches: ReadonlyArray<Buffer>) => findAborted(pages, search, batches)
      }
      yield* fillKeyMap(tools as never, mapping, Infinity)
      assert.equal(mapping.cleaner.mapped.keyCount, 1)
    })
  )
})

describe("compaction of transaction markers", () => {
  it.effect("removes a marker delete.retention.ms after the last record of its transaction", () =>
    Effect.gen(function* () {
      const { log, compactAfter } = yield* start()
      transact(log, "a", "committed")
      transact(log, "b", "aborted")
      transact(log, "c", "committed")
      assert.equal(yield* compactAfter(1), "0 1m 3h 4 5m")
      assert.equal(yield* compactAfter(HOUR_MS - 1), "0 1m 3h 4 5m")
      assert.equal(yield* compactAfter(1), "0 1m 4 5m")
      transact(log, "a", "committed")
      assert.equal(yield* compactAfter(HOUR_MS), "1h 4 5m 6 7m")
      assert.equal(yield* compactAfter(HOUR_MS), "4 5m 6 7m")
    })
  )

  it.effect("keeps the last marker that consumers can read, and stops at an open transaction", () =>
    Effect.gen(function* () {
      const { log, compactAfter } = yield* start()
      transact(log, "a", "aborted")
      yield* compactAfter(1)
      log.write("open", "a", "v")
      transact(log, "b", "aborted")
      assert.equal(yield* compactAfter(2 * HOUR_MS), "1h 2 3 4m")
      log.end("open", "aborted")
      assert.equal(yield* compactAfter(1), "4h 5h")
      assert.equal(yield* compactAfter(2 * HOUR_MS), "4h 5h")
    })
  )

  it.effect("keeps a marker whose records are in an earlier plan, and rereads those only on a new agent", () =>
    Effect.gen(function* () {
      yield* withLimits({ planRuns: 1 })
      const runsRead = Effect.fnUntraced(function* (isReplaced: boolean) {
        const { log, pages, layout } = yield* start()
        for (const key of "ab") log.write(key, "k", "v")
        for (const key of "ab") log.end(key, "committed")
        yield* log.flush(2)
        log.nowMs += 1
        const agent = log.newCompaction(pages)
        for (let plans = 0; plans < 2; plans += 1) yield* log.compactOnce(pages, agent)
        log.runsRead = 0
        yield* log.compact(pages, isReplaced ? log.newCompaction(pages) : agent)
        assert.equal(yield* layout, "0- 1 2h 3m")
        return log.runsRead
      })
      assert.equal(yield* runsRead(false), 2)
      assert.equal(yield* runsRead(true), 2 + 2 + 2, "the key map and the cleaned runs are read as well")
    })
  )

  it.effect(
    "never shows aborted records or hides committed ones, and sheds the markers and abort pages in the end",
    () =>
      Effect.gen(function* () {
        yield* withLimits({ abortsSealedMin: 2, abortsPerPage: 3, pieceBytes: 400, planBytes: 900 })
        const first = testSeed()
        for (let seed = first; seed < first + scaled(3); seed += 1) {
          yield* runHistory(streamOf(seed, "markers"), `seed ${seed}`)
        }
      })
  )
})

const runHistory = Effect.fnUntraced(function* (random: Prng, name: string) {
  const { log, pages, layout } = yield* start({ "delete.retention.ms": String(random.pick([0, HOUR_MS])) })
  const keysMax = random.pick([3, 100])
  /** The key of each committed record, by offset. */
  const committed = new Map<number, string>()
  const open = new Map<string, Array<readonly [number, string]>>()
  const end = (producer: string): void => {
    const outcome = random.pick(["committed", "aborted"] as const)
    log.end(producer, outcome)
    if (outcome === "committed") for (const [offset, key] of open.get(producer)!) committed.set(offset, key)
    open.delete(producer)
  }
  let agent = log.newCompaction(pages, keysMax)
  for (let turn = 0; turn < 120; turn += 1) {
    log.nowMs += random.whole(1, HOUR_MS / 10)
    const [producer, key] = [`p${random.below(3)}`, `k${random.below(8)}`]
    if (open.has(producer) && random.chance(0.55)) end(producer)
    else if (random.chance(0.1)) committed.set(log.write(undefined, key, "v"), key)
    else open.set(producer, [...(open.get(producer) ?? []), [log.write(producer, key, "v"), key]])
    if (random.chance(0.15)) yield* log.flush()
    if (random.chance(0.05)) yield* log.collectGarbage()
    if (random.chance(0.1)) agent = log.newCompaction(pages, keysMax)
    if (random.chance(0.02)) {
      const offset = random.whole(log.partition.logStartOffset, log.partition.highWatermark)
      log.submit({ kind: "delete-records", starts: [{ topicId: TOPIC_ID, partition: 0, offset, position: 0 }] })
    }
    if (random.chance(0.4)) yield* log.compactOnce(pages, agent, [log.newCompaction(pages)])
    if (random.chance(0.2)) yield* checkConsumers(log, committed, random, name)
  }
  for (const producer of open.keys()) end(producer)
  for (let round = 0; round < 3; round += 1) {
    transact(log, "last", "committed")
    committed.set(log.partition.highWatermark - 2, "last")
    yield* log.flush(2)
    log.nowMs += 2 * HOUR_MS
    yield* log.compact(pages, agent)
  }
  const delivered = yield* checkConsumers(log, committed, random, name)
  const markers = (yield* layout).split(" ").filter((batch) => /[mh]/.test(batch))
  assert.isAtMost(markers.length, delivered.length + 1, name)
  yield* log.collectGarbage()
  const query = { kind: "offset", offset: log.partition.highWatermark } as const
  assert.isUndefined(yield* log.store.findIndexPage({ ...abortPageKeyOf(TOPIC_ID, 0), query }), name)
  assert.isEmpty(log.partition.transactions?.aborted ?? [], name)
})

/** Reads the partition with fetches of random sizes and an empty page cache, and returns the delivered offsets. */
const checkConsumers = Effect.fnUntraced(function* (
  log: TransactionalPartition,
  committed: ReadonlyMap<number, string>,
  random: Prng,
  name: string
) {
  const pages = yield* log.newPages()
  const { logStartOffset } = log.partition
  const endOffset = lastStableOffsetOf(log.partition)
  const delivered: Array<number> = []
  for (let offset = logStartOffset; offset < endOffset;) {
    const response = yield* log.fetch(pages, { offset, bytesMax: random.pick([1, 300, 2_000]) })
    assert.isAbove(response.nextOffset, offset, name)
    const offsets = CONSUMERS.java(response)
    for (const consume of Object.values(CONSUMERS)) assert.deepEqual(consume(response), offsets, name)
    delivered.push(...offsets)
    offset = response.nextOffset
  }
  const readable = [...committed].filter(([offset]) => offset >= logStartOffset && offset < endOffset)
  const latest = new Map(readable.sort(([left], [right]) => left - right).map(([offset, key]) => [key, offset]))
  assert.includeMembers([...committed.keys()], delivered, `${name}: only committed records are delivered`)
  assert.includeMembers(delivered, [...latest.values()], `${name}: the latest record of each key is delivered`)
  // A committed record that has lost its marker would be an open transaction for a mirror of this partition.
  const unmarked = new Set<number>()
  yield* log.eachBatch(pages, (batch) => {
    if (!batchHeader.isTransactional(batch, 0) || batchHeader.baseOffset(batch, 0) < logStartOffset) return
    const producer = batchHeader.producerId(batch, 0) * 2 ** 15 + batchHeader.producerEpoch(batch, 0)
    // A marker has the epoch that follows its transaction's epoch.
    if (batchHeader.isControl(batch, 0)) unmarked.delete(producer - 1)
    else unmarked.add(producer)
  })
  assert.isAtMost(unmarked.size, log.partition.transactions?.open.size ?? 0, `${name}: every record has its marker`)
  return delivered
})
