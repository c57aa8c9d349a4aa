/**
 * Goal: however many readers and agents of a region want a block, it is read from a bucket once; whatever goes wrong with
 * the agent that owns it, every reader gets the committed bytes, soon, and nobody waits in a circle.
 * Method: agents over real sockets (block-world.ts) on one store that counts its reads. The test clock stands still unless a test
 * moves it, so a read that completes has not waited for any deadline.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber, Logger } from "effect"
import { TestClock } from "effect/testing"
import { parseSettings } from "#core/config/settings.ts"
import { scopeOf } from "#core/peer/region-blocks.ts"
import { blockOf } from "#core/fetch/cache/blocks.ts"
import { limits } from "#core/model/limits.ts"
import { peerLimits } from "#core/peer/limits.ts"
import { type PeerHandlers } from "#core/peer/peer-listener.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { untilEffect } from "../../support/until.ts"
import { makeSegment, type MadeSegment, offsetsOf } from "../fetch/made-segment.ts"
import {
  acquaint,
  type BlockAgent,
  CountingStore,
  nameOf,
  ownedBy,
  ownerOf,
  readRun,
  startBlockAgent,
  startRegion
} from "./block-world.ts"

const NAMES = ["one", "two", "three"] as const

const region = (store: CountingStore) => startRegion(...NAMES.map((name) => ({ name, store })))

const twoRuns = (): MadeSegment =>
  makeSegment([
    { batches: [1, 2], baseOffset: 5, valueBytes: 900 },
    { batches: [3], baseOffset: 70, timestampType: "append" }
  ])

const sumOf = (agents: ReadonlyArray<BlockAgent>, name: "peerReads" | "blocksServed"): number =>
  agents.reduce((sum, { runs }) => sum + runs.counters[name], 0)

describe("a block", () => {
  it.effect("is read from a bucket once by nine readers of three agents, at once and later", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agents = yield* region(store)
      const segments = Array.from({ length: 20 }, twoRuns)
      store.hold(...segments)
      for (const segment of segments) {
        const wanted = agents.flatMap((agent) =>
          segment.runs.concat(segment.runs[0]!).map((run) => Effect.map(readRun(agent, run), (bytes) => [bytes]))
        )
        const read = yield* Effect.all(wanted, { concurrency: "unbounded" })
        for (const [index, bytes] of read.entries()) {
          assert.deepStrictEqual(offsetsOf(bytes), index % 3 === 1 ? [70] : [5, 6])
        }
        assert.strictEqual(store.readsOf(nameOf(segment.runs[0]!)), 1)
      }
      for (const agent of agents) {
        for (const { runs } of segments) for (const run of runs) yield* readRun(agent, run)
      }
      assert.strictEqual(store.reads.length, segments.length)
      assert.strictEqual(sumOf(agents, "peerReads"), 2 * segments.length)
      assert.strictEqual(sumOf(agents, "blocksServed"), 2 * segments.length)
      assert.isAtLeast(new Set(store.reads.map(({ agent }) => agent)).size, 2, "the agents share the blocks out")
    })
  )

  it.effect("is given as it was stored after its owner has stamped all its runs", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agents = yield* region(store)
      const segment = makeSegment([
        { batches: [1, 2, 3], baseOffset: 5, excluded: [1] },
        { batches: [3, 1], baseOffset: 70, timestampType: "append" }
      ])
      store.hold(segment)
      const owner = ownerOf(agents, segment.runs[0]!)
      for (const run of segment.runs) yield* readRun(owner, run)
      const block = blockOf(segment.runs[0]!)
      const given = yield* owner.runs.serveRuns(block, segment.runs, () => {})
      assert.isTrue(given.equals(segment.bytes.subarray(block.byteOffset, block.byteOffset + block.byteLength)))
      for (const agent of agents) {
        const read = yield* Effect.forEach(segment.runs, (run) => readRun(agent, run))
        assert.deepStrictEqual(
          read.map((bytes) => offsetsOf([bytes])),
          [
            [5, 0, 6],
            [70, 73]
          ]
        )
      }
      assert.strictEqual(store.reads.length, 1)
    })
  )

  it.effect("is read once per zone where zones keep to themselves", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const zones = ["a", "a", "b", "b"]
      const agents = yield* startRegion(
        ...zones.map((zone, index) => ({ name: `agent${index}`, zone, store, scope: "zone" as const }))
      )
      const segment = twoRuns()
      store.hold(segment)
      for (const agent of agents) yield* readRun(agent, segment.runs[0]!)
      assert.strictEqual(store.reads.length, 2)
      assert.strictEqual(sumOf(agents, "peerReads"), 2)
      for (const { runs } of agents) assert.strictEqual(runs.counters.peerReadBytesOtherZone, 0)
    })
  )

  for (const { what, valueBytes, hasBucket, reads } of [
    { what: "once per zone if it is large", valueBytes: 70_000, hasBucket: true, reads: 2 },
    { what: "once per region if it is small", valueBytes: 900, hasBucket: true, reads: 1 },
    { what: "once per region if its buckets are in other regions", valueBytes: 70_000, hasBucket: false, reads: 1 }
  ]) {
    it.effect(`is read ${what}, which is cheaper`, () =>
      Effect.gen(function* () {
        const store = new CountingStore()
        const options = { store, scope: "cheaper" as const, hasBucketOf: () => hasBucket }
        const agents = yield* startRegion(
          ...["a", "a", "b", "b"].map((zone, at) => ({ ...options, name: `agent${at}`, zone }))
        )
        const segment = makeSegment([{ batches: [1], baseOffset: 5, valueBytes }])
        store.hold(segment)
        for (const agent of agents) yield* readRun(agent, segment.runs[0]!)
        assert.strictEqual(store.reads.length, reads)
      })
    )
  }

  it("keeps the scope that cache.per.zone sets", () => {
    const written = [{}, { "cache.per.zone": false }, { "cache.per.zone": true }]
    assert.deepEqual(
      written.map((each) => scopeOf(parseSettings(each).settings)),
      ["cheaper", "region", "zone"]
    )
  })
})

/** An owner whose door does what the test says, and another agent. */
const withOwner = Effect.fnUntraced(function* (store: CountingStore, block: PeerHandlers["block"]) {
  const [owner, reader] = yield* startRegion({ name: "owner", store, block }, { name: "reader", store })
  const segment = ownedBy(owner!, twoRuns)
  store.hold(segment)
  return { owner: owner!, reader: reader!, segment }
})

const isReadByItself = Effect.fnUntraced(function* (
  store: CountingStore,
  { reader, segment }: { readonly reader: BlockAgent; readonly segment: MadeSegment }
) {
  assert.deepStrictEqual(offsetsOf([yield* readRun(reader, segment.runs[0]!)]), [5, 6])
  assert.deepStrictEqual(store.reads, [{ agent: "reader", block: nameOf(segment.runs[0]!) }])
})

describe("an owner", () => {
  it.effect("that gives wrong bytes is found out, and not asked for a while", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const asked = { count: 0 }
      const world = yield* withOwner(store, ({ runs }) =>
        Effect.sync(() => {
          asked.count++
          return { errorCode: 0, errorMessage: null, bytes: Buffer.alloc(runs[0]!.byteLength, 7) }
        })
      )
      yield* isReadByItself(store, world)
      assert.strictEqual(world.reader.runs.counters.peerReadsCorrupt, 1)
      const other = twoRuns()
      store.hold(other)
      yield* readRun(world.reader, other.runs[0]!)
      assert.strictEqual(asked.count, 1)
    }).pipe(Effect.provide(Logger.layer([])))
  )

  for (const [what, errorCode] of [
    ["is overloaded", errorCodes.THROTTLING_QUOTA_EXCEEDED],
    ["cannot read it", errorCodes.KAFKA_STORAGE_ERROR]
  ] as const) {
    it.effect(`that ${what} says so, and the reader reads from a bucket`, () =>
      Effect.gen(function* () {
        const store = new CountingStore()
        const world = yield* withOwner(store, () =>
          Effect.succeed({ errorCode, errorMessage: null, bytes: Buffer.alloc(0) })
        )
        yield* isReadByItself(store, world)
        assert.strictEqual(world.reader.runs.counters.peerReadsFailed, 1)
        // It may have another block.
        assert.isDefined(world.reader.peers.ownerOf(blockOf(world.segment.runs[0]!)))
      })
    )
  }

  it.effect("that gives nothing leaves others free to ask who reads instead, while it reads", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const errorCode = errorCodes.THROTTLING_QUOTA_EXCEEDED
      const { reader, segment } = yield* withOwner(store, () =>
        Effect.succeed({ errorCode, errorMessage: null, bytes: Buffer.alloc(0) })
      )
      store.gate = yield* Deferred.make<void>()
      const [run] = segment.runs
      const reading = yield* Effect.forkChild(readRun(reader, run!), { startImmediately: true })
      yield* untilEffect("the bucket is read", () => store.reads.length > 0)
      const block = blockOf(run!)
      const serving = yield* Effect.forkChild(
        reader.runs.serveRuns(block, segment.runs, () => {}),
        { startImmediately: true }
      )
      yield* Deferred.succeed(store.gate, undefined)
      assert.deepStrictEqual(offsetsOf([yield* Fiber.join(reading)]), [5, 6])
      const given = yield* Fiber.join(serving)
      assert.isTrue(given.equals(segment.bytes.subarray(block.byteOffset, block.byteOffset + block.byteLength)))
    })
  )

  it.effect("that does not answer costs one deadline, and then the next agent owns its blocks for a while", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const asked = yield* Deferred.make<void>()
      const world = yield* withOwner(store, () => Effect.andThen(Deferred.succeed(asked, undefined), Effect.never))
      const reading = yield* Effect.forkChild(isReadByItself(store, world))
      yield* Deferred.await(asked)
      yield* TestClock.adjust(limits.peerBlockTimeoutMs - 1)
      assert.isEmpty(store.reads)
      yield* TestClock.adjust(1)
      yield* Fiber.join(reading)
      assert.isUndefined(world.reader.peers.ownerOf(blockOf(world.segment.runs[0]!)))
    })
  )

  it.effect("that is gone costs nothing but the attempt", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const reader = yield* startBlockAgent({ name: "reader", nodeId: 1, store })
      const gone = yield* Effect.scoped(startBlockAgent({ name: "gone", nodeId: 2, store }))
      acquaint([reader, gone])
      const segment = ownedBy(gone, twoRuns)
      store.hold(segment)
      yield* isReadByItself(store, { reader, segment })
    })
  )
})

describe("two agents that take each other for the owner", () => {
  it.effect("both read from a bucket, without waiting for a deadline", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [one, two] = yield* startRegion({ name: "one", store }, { name: "two", store })
      const segment = twoRuns()
      store.hold(segment)
      const [run] = segment.runs
      const owner = ownerOf([one!, two!], run!)
      // It does not count on itself, so the other one is left.
      owner.peers.distrust(owner.record)
      assert.isDefined(owner.peers.ownerOf(blockOf(run!)), "each takes the other for the owner")
      const both = yield* Effect.all([readRun(one!, run!), readRun(two!, run!)], { concurrency: "unbounded" })
      for (const bytes of both) assert.deepStrictEqual(offsetsOf([bytes]), [5, 6])
      assert.strictEqual(sumOf([one!, two!], "peerReads"), 2)
      assert.strictEqual(store.reads.length, 2)
    })
  )
})

describe("an agent whose reads all wait", () => {
  it.effect("for others still reads for others: no two agents wait for each other", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      // So small that one question at a time is asked, and one block read.
      const [one, two] = yield* startRegion(
        { name: "one", store, cacheBytes: 4_096 },
        { name: "two", store, cacheBytes: 4_096 }
      )
      const [ofOne, ofTwo] = [one!, two!].map((agent) => Array.from({ length: 8 }, () => ownedBy(agent, twoRuns)))
      store.hold(...ofOne!, ...ofTwo!)
      const read = yield* Effect.all(
        [...ofOne!.map(({ runs }) => readRun(two!, runs[0]!)), ...ofTwo!.map(({ runs }) => readRun(one!, runs[0]!))],
        { concurrency: "unbounded" }
      )
      for (const bytes of read) assert.deepStrictEqual(offsetsOf([bytes]), [5, 6])
      assert.strictEqual(sumOf([one!, two!], "peerReads"), 16)
    })
  )
})

describe("the door for blocks", () => {
  const hold = () => {}
  const requestOf = (segment: MadeSegment) => {
    const [run] = segment.runs
    const { byteOffset, byteLength } = blockOf(run!)
    const { segmentId, createdAtMs, bucketSet, ackedBuckets } = run!.segment
    const { crc } = run!
    const runs = [{ byteOffset: run!.byteOffset, byteLength: run!.byteLength, crc }]
    const segmentBytes = segment.bytes.length
    return {
      segmentId,
      createdAtMs,
      bucketSet,
      ackedBuckets: [...ackedBuckets],
      segmentBytes,
      byteOffset,
      byteLength,
      runs
    }
  }
  const from = undefined as never

  it.effect("refuses what is no block, and reads nothing for it", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agent = yield* startBlockAgent({ name: "one", nodeId: 1, store })
      const segment = twoRuns()
      store.hold(segment)
      const good = requestOf(segment)
      const [run] = good.runs
      const bad = [
        { byteLength: 0 },
        { byteLength: -1 },
        { byteLength: limits.peerBlockBytesMax + 1 },
        { byteOffset: -1 },
        { byteOffset: 2 ** 53 },
        { segmentBytes: good.byteOffset + good.byteLength - 1 },
        { segmentBytes: 2 ** 53 },
        { segmentBytes: limits.objectBytesMax + 1 },
        { createdAtMs: -1 },
        { bucketSet: "b".repeat(256) },
        { ackedBuckets: ["b".repeat(256)] },
        { ackedBuckets: Array.from({ length: peerLimits.peerBlockBucketsMax + 1 }, () => "b") },
        { runs: [] },
        { runs: Array.from({ length: limits.peerRunsMax + 1 }, () => run!) },
        { runs: [{ ...run!, byteLength: 0 }] },
        { runs: [{ ...run!, byteOffset: good.byteOffset - 1 }] },
        { runs: [{ ...run!, byteLength: good.byteLength + 1 }] }
      ]
      for (const each of bad) {
        const answer = yield* agent.server.block({ ...good, ...each }, from, hold)
        assert.strictEqual(answer.errorCode, errorCodes.INVALID_REQUEST, JSON.stringify(each).slice(0, 80))
        assert.strictEqual(answer.bytes.length, 0)
      }
      assert.isEmpty(store.reads)
      assert.strictEqual((yield* agent.server.block(good, from, hold)).errorCode, errorCodes.NONE)
    })
  )

  it.effect("says that no bucket has it, and that it has too much to do; memory is given back", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agent = yield* startBlockAgent({ name: "one", nodeId: 1, store })
      const missing = requestOf(twoRuns())
      const releases: Array<() => void> = []
      const keep = (release: () => void): void => void releases.push(release)
      const answer = yield* agent.server.block(missing, from, keep)
      assert.strictEqual(answer.errorCode, errorCodes.KAFKA_STORAGE_ERROR)
      assert.strictEqual(agent.server.bytesInFlight(), missing.runs[0]!.byteLength)
      for (const release of releases.splice(0)) release()
      assert.strictEqual(agent.server.bytesInFlight(), 0)

      store.gate = yield* Deferred.make<void>()
      const waiting = yield* Effect.forEach(Array.from({ length: peerLimits.peerBlocksServed }), () =>
        Effect.forkChild(agent.server.block(missing, from, keep), { startImmediately: true })
      )
      const refused = yield* agent.server.block(missing, from, keep)
      assert.strictEqual(refused.errorCode, errorCodes.THROTTLING_QUOTA_EXCEEDED)
      for (const fiber of waiting) yield* Fiber.interrupt(fiber)
      for (const release of releases.splice(0)) release()
      assert.strictEqual(agent.server.bytesInFlight(), 0)
      yield* Deferred.succeed(store.gate, undefined)
    })
  )

  it.effect("gives no more bytes at a time than it may, and gives up when nobody waits any more", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agent = yield* startBlockAgent({ name: "one", nodeId: 1, store })
      const segment = makeSegment([{ batches: [1], baseOffset: 0, valueBytes: limits.peerBlockBytesMax - 1_000 }])
      store.hold(segment)
      const request = requestOf(segment)
      const first = yield* agent.server.block(request, from, hold)
      assert.strictEqual(first.errorCode, errorCodes.NONE)
      const second = yield* Effect.forkChild(agent.server.block(request, from, hold))
      yield* TestClock.adjust(limits.peerBlockTimeoutMs)
      assert.strictEqual((yield* Fiber.join(second)).errorCode, errorCodes.REQUEST_TIMED_OUT)
      assert.strictEqual(agent.server.bytesInFlight(), request.byteLength)
    })
  )
})
