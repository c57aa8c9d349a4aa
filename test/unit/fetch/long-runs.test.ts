/**
 * Goal: a merged run, which takes a consumer several fetches, is read from the bucket once and ahead of time, however many
 * partitions take turns; and nobody waits for ever for that.
 * Method: the real planner, reader and cache over a stub store, with all sizes a 128th of the real ones.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import { type AgentServices } from "#core/agent/handler.ts"
import { BlockPeers } from "#core/fetch/cache/block-peers.ts"
import { type PlannedFetch, planFetch } from "#core/fetch/fetch-plan.ts"
import { readPlan } from "#core/fetch/fetch-read.ts"
import { FetchResponseBudget } from "#core/fetch/response-budget.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { Budget } from "#core/model/budget.ts"
import { withLimits } from "../../support/limits.ts"
import { batch, makeSegment, offsetsOf } from "./made-segment.ts"
import { type Reader, StubStore, withReader } from "./run-reader-world.ts"

const VALUE_BYTES = 2_000
const MiB = 4 * batch(1, VALUE_BYTES).length
const CACHE_BYTES = 32 * MiB
const RUN_BATCHES = 17
const RUNS = 10

interface Position {
  readonly state: PartitionState
  offset: number
}

const partitionOf = (store: StubStore, runBatches = RUN_BATCHES): Position => {
  const runs = Array.from({ length: RUNS }, (_, index): RunRef => {
    const batches = Array.from({ length: runBatches }, () => 1)
    const segment = makeSegment([{ batches, baseOffset: index * runBatches, valueBytes: VALUE_BYTES }])
    store.hold(segment)
    return segment.runs[0]!
  })
  const state = {
    logStartOffset: 0,
    highWatermark: RUNS * runBatches,
    residentOffset: 0,
    runCount: RUNS,
    run: (index: number) => runs[index]!,
    runIndexOf: (offset: number) => Math.floor(offset / runBatches)
  }
  return { state: state as unknown as PartitionState, offset: 0 }
}

/** As Kafka's consumer: those that got records go to the end of the next request. Answers with the memory that it kept. */
const fetchOnce = Effect.fnUntraced(function* (
  runs: Reader,
  positions: Array<Position>,
  budget = new FetchResponseBudget(16 * MiB)
) {
  const services = { runs, fetchBudget: new Budget(limits.fetchBytesInFlight) } as unknown as AgentServices
  const wanted = positions.map((position) => ({ ...position, bytesMax: MiB, position }))
  const planned = planFetch(services.pages, wanted, () => budget.take(8 * MiB)) as PlannedFetch
  const { results } = yield* readPlan(services, planned, () => {})
  for (const each of wanted) {
    const offsets = offsetsOf(results.get(each)!.records)
    for (const offset of offsets) assert.strictEqual(offset, each.position.offset++)
    if (offsets.length > 0) positions.push(...positions.splice(positions.indexOf(each.position), 1))
  }
  const chunks = [...results.values()].flatMap(({ records }) => records)
  const kept = new Map(chunks.map((chunk) => [chunk.buffer, bufferPool.pinnedBytesOf(chunk)]))
  return kept.values().reduce((sum, bytes) => sum + bytes, 0)
})

const isBehind = ({ state, offset }: Position): boolean => offset < state.highWatermark

/** Of an agent that would own no other block. */
const OTHERS_OWN_ALL = Layer.succeed(BlockPeers, {
  ownerOf: () => ({ name: "other", session: "", zone: "" }),
  ownerCount: () => 1,
  session: "",
  requestRuns: () => Effect.die("a long run was asked of another agent"),
  distrust: () => {},
  zone: ""
})

const scaled = <A, E>(store: StubStore, use: (reader: Reader) => Effect.Effect<A, E>) =>
  Effect.andThen(
    withLimits({ longRunBytes: 2 * MiB, fetchBlockBytesMax: 16 * MiB }),
    withReader(store, use, CACHE_BYTES, OTHERS_OWN_ALL)
  )

describe("long runs", () => {
  it.effect("are read ahead of one consumer, also where it fills the cache in no time", () => {
    const store = new StubStore()
    const positions = [partitionOf(store)]
    return scaled(
      store,
      Effect.fnUntraced(function* (reader) {
        while (positions.some(isBehind)) yield* fetchOnce(reader, positions)
        assert.strictEqual(store.reads, RUNS)
        assert.strictEqual(reader.counters.blocksAhead, RUNS - 1)
      })
    )
  })

  it.effect("are read once for a consumer of more partitions than fit into the cache, and each gets its turn", () => {
    const store = new StubStore()
    const positions = Array.from({ length: 16 }, (_, index) => partitionOf(store, index % 4 === 0 ? 31 : RUN_BATCHES))
    return scaled(
      store,
      Effect.fnUntraced(function* (reader) {
        while (positions.some(isBehind)) {
          yield* fetchOnce(reader, positions)
          const runsRead = positions.map(({ state, offset }) => state.runIndexOf(offset))
          assert.isAtMost(Math.max(...runsRead) - Math.min(...runsRead), 3)
          assert.isAtMost(reader.cacheBytes(), CACHE_BYTES)
        }
        assert.isAtMost(store.reads, 16 * RUNS * 1.05)
      })
    )
  })

  // By recency alone, each of the ten consumers' 430 fetches would read its block again.
  it.effect.each([
    [2, 20],
    [5, 50],
    [10, 320]
  ] as const)("are read for %i consumers at most %i times", ([count, readsMax]) => {
    const store = new StubStore()
    const consumers = Array.from({ length: count }, () => [partitionOf(store)])
    return scaled(
      store,
      Effect.fnUntraced(function* (reader) {
        while (consumers.flat().some(isBehind)) {
          for (const positions of consumers) yield* fetchOnce(reader, positions)
        }
        assert.isAtMost(store.reads, readsMax)
      })
    )
  })

  it.effect("are kept alive by answers that nobody takes only as far as the budget covers that", () => {
    const store = new StubStore()
    const budget = new FetchResponseBudget(16 * MiB)
    return scaled(
      store,
      Effect.fnUntraced(function* (reader) {
        const kept: Array<number> = []
        for (let count = 0; count < 8; count++) kept.push(yield* fetchOnce(reader, [partitionOf(store)], budget))
        assert.isAbove(kept[0]!, 4 * MiB, "the first is no copy")
        assert.isAtMost(kept.at(-1)!, MiB, "the last is one")
        assert.isAtMost(
          kept.reduce((sum, bytes) => sum + bytes),
          2 * budget.heldBytes
        )
      })
    )
  })
})
