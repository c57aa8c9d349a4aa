/**
 * Goal: agents send each other only the runs that their consumers need, in few requests, while each block is still read
 * from a bucket once per region, or not at all if its author is in the region.
 * Method: agents run over real sockets (block-world.ts), on one store that counts its reads. The test clock stands still.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber, Logger } from "effect"
import { TestClock } from "effect/testing"
import { blockOf, totalBytesOf } from "#core/fetch/cache/blocks.ts"
import { fetchLimits } from "#core/fetch/limits.ts"
import { type ReadCounters } from "#core/fetch/cache/read-parts.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { type PeerHandlers } from "#core/peer/peer-session.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { untilEffect } from "../../support/until.ts"
import { type MadeSegment, makeSegment, offsetsOf } from "../fetch/made-segment.ts"
import { type BlockAgent, CountingStore, ownedBy, readRun, startRegion } from "./block-world.ts"

const PARTITIONS = 72

/** Returns a block in which partition n has one run at offset n. */
const makeBlock = (): MadeSegment =>
  makeSegment(Array.from({ length: PARTITIONS }, (_, baseOffset) => ({ batches: [1], baseOffset })))

const regionOf = (count: number, store: CountingStore) =>
  startRegion(...Array.from({ length: count }, (_, index) => ({ name: `agent-${index}`, store })))

const sumOf = (agents: ReadonlyArray<BlockAgent>, name: Exclude<keyof ReadCounters, "cache">): number =>
  agents.reduce((sum, { runs }) => sum + runs.counters[name], 0)

/** Reads the runs concurrently, and checks that each has its own offset. */
const readAll = (runs: ReadonlyArray<RunRef>, agentOf: (run: RunRef) => BlockAgent) =>
  Effect.map(
    Effect.forEach(runs, (run) => readRun(agentOf(run), run), { concurrency: "unbounded" }),
    (read) =>
      assert.deepEqual(
        offsetsOf(read),
        runs.map(({ baseOffset }) => baseOffset)
      )
  )

describe("the agents of a region", () => {
  it.effect.each([3, 6, 12])("exchange less than one byte per byte served if there are %i of them", (count) =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agents = yield* regionOf(count, store)
      const leaderOf = ({ baseOffset }: RunRef): BlockAgent => agents[baseOffset % count]!
      const segment = makeBlock()
      store.hold(segment)
      // Every partition has two consumers at the tail, and a third that is slightly behind.
      yield* readAll([...segment.runs, ...segment.runs], leaderOf)
      yield* readAll(segment.runs, leaderOf)

      assert.equal(sumOf(agents, "peerReadBytes"), (totalBytesOf(segment.runs) * (count - 1)) / count)
      assert.equal(sumOf(agents, "peerReads"), count - 1, "each agent sends one request")
      assert.equal(store.reads.length, 1)
    })
  )

  it.effect("collect the runs that are missed during a request in one more request", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [owner, reader] = yield* regionOf(2, store)
      const segment = ownedBy(owner!, makeBlock)
      store.hold(segment)
      store.gate = yield* Deferred.make<void>()
      const readers = []
      for (const run of segment.runs.slice(0, 5)) {
        readers.push(yield* Effect.forkChild(readAll([run], () => reader!)))
        yield* untilEffect("the owner reads the block", () => store.reads.length > 0)
        yield* TestClock.adjust(0)
      }
      yield* Deferred.succeed(store.gate, undefined)
      yield* Fiber.joinAll(readers)
      assert.deepEqual([reader!.runs.counters.peerReads, store.reads.length], [2, 1])
    })
  )

  it.effect("send runs in their stored form after the owner has stamped them", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [owner, reader] = yield* regionOf(2, store)
      const segment = ownedBy(owner!, () => makeSegment([{ batches: [1], baseOffset: 9, timestampType: "append" }]))
      store.hold(segment)
      for (const agent of [owner!, reader!]) yield* readAll(segment.runs, () => agent)
      assert.deepEqual([reader!.runs.counters.peerReads, store.reads.length], [1, 1])
    })
  )

  it.effect("read only a lagging consumer's run from the bucket", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [owner, reader] = yield* regionOf(2, store)
      const segment = ownedBy(owner!, makeBlock)
      store.hold(segment)
      yield* TestClock.adjust(2 * fetchLimits.newSegmentMs)
      const run = segment.runs[40]!
      yield* readAll([run], () => reader!)
      assert.deepEqual([store.bytesRead, reader!.runs.counters.peerReadBytes], [run.byteLength, run.byteLength])
    })
  )

  it.effect("give no blocks to an agent that does not serve clients", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agents = yield* startRegion(
        { name: "serving", store, roles: ["serve"] },
        { name: "background", store, roles: ["background"] }
      )
      for (let count = 0; count < 20; count++) {
        const block = blockOf(makeSegment([{ batches: [1], baseOffset: 0 }]).runs[0]!)
        assert.deepEqual(
          agents.map(({ peers }) => peers.ownerOf(block)?.name),
          [undefined, "serving"]
        )
      }
    })
  )
})

/** Makes the agent the author of a segment of two blocks, and then overwrites the chunks, as a reused frame would be. */
const writeSegment = ({ written }: BlockAgent, store: CountingStore): MadeSegment => {
  const plans = Array.from({ length: 6 }, (_, baseOffset) => ({ batches: [1], baseOffset }))
  const made = makeSegment(plans.slice(0, 4), plans.slice(4))
  const { segment } = made.runs[0]!
  Object.assign(segment, { segmentId: written.segmentIdOf(segment.segmentId) })
  const frame = Buffer.from(made.bytes)
  const chunks = Array.from({ length: Math.ceil(frame.length / 50) }, (_, at) => frame.subarray(at * 50, at * 50 + 50))
  written.keep(segment, { chunks, blockOffsets: segment.blockOffsets })
  frame.fill(0)
  store.hold(made)
  return made
}

describe("the author of a segment", () => {
  it.effect("serves it to its own consumers and to other agents without a GET", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const agents = yield* regionOf(3, store)
      for (const author of agents) {
        const { runs } = writeSegment(author, store)
        for (const agent of agents) yield* readAll(runs, () => agent)
      }
      assert.isEmpty(store.reads)
    })
  )

  it.effect("does not cache it if no agent would request it", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [, mirror] = yield* startRegion(
        { name: "serving", store, roles: ["serve"] },
        { name: "mirror", store, roles: ["mirror"] }
      )
      writeSegment(mirror!, store)
      assert.equal(mirror!.runs.cacheBytes(), 0)
    })
  )

  it.effect("reads a run from a bucket if its own copy is corrupt", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [author, reader] = yield* regionOf(2, store)
      const [first, second] = writeSegment(author!, store).runs
      const block = blockOf(first!)
      author!.runs.putWritten(block, Buffer.alloc(block.byteLength, 7))
      yield* readAll([first!], () => author!)
      yield* readAll([second!], () => reader!)
      assert.deepEqual([author!.runs.counters.runsCorrupt, reader!.runs.counters.peerReadsCorrupt], [2, 0])
    })
  )
})

describe("an owner", () => {
  const withOwner = Effect.fnUntraced(function* (respond: (owner: BlockAgent) => PeerHandlers["block"]) {
    const store = new CountingStore()
    const block: PeerHandlers["block"] = (...request) => respond(agents[0]!)(...request)
    const agents = yield* startRegion({ name: "owner", store, block }, { name: "reader", store })
    const segment = ownedBy(agents[0]!, makeBlock)
    store.hold(segment)
    return { store, reader: agents[1]!, runs: segment.runs }
  })

  it.effect("that sends one corrupt run among many is not believed", () =>
    Effect.gen(function* () {
      const { store, reader, runs } = yield* withOwner(
        ({ server }) =>
          (...request) =>
            Effect.tap(server.block(...request), ({ bytes }) => Effect.sync(() => (bytes[bytes.length - 1]! ^= 1)))
      )
      yield* readAll(runs.slice(0, 5), () => reader)
      assert.equal(reader.runs.counters.peerReadsCorrupt, 1)
      assert.equal(store.reads.at(-1)!.agent, "reader")
    }).pipe(Effect.provide(Logger.layer([])))
  )

  it.effect("refuses runs that repeat, exceed their block or are too many", () =>
    Effect.gen(function* () {
      const store = new CountingStore()
      const [owner] = yield* regionOf(1, store)
      const [run] = makeBlock().runs
      const { segment, ...range } = blockOf(run!)
      const lists = [
        [run!, run!],
        [0, 1].map((skipped) => ({ byteOffset: range.byteOffset + skipped, byteLength: range.byteLength - 1, crc: 0 })),
        [{ ...run!, byteLength: range.byteLength + 1 }],
        Array.from({ length: limits.peerRunsMax + 1 }, (_, at) => ({
          byteOffset: range.byteOffset + at,
          byteLength: 1,
          crc: 0
        }))
      ]
      for (const runs of lists) {
        const request = { ...segment, ...range, runs }
        const response = yield* owner!.server.block(request, undefined as never, () => {})
        assert.equal(response.errorCode, errorCodes.INVALID_REQUEST)
      }
      assert.isEmpty(store.reads)
    })
  )
})
