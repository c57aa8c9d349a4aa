/**
 * Goal: in a new cluster, producers with default settings run close to the speed of the network, a flood does not slow
 * down the others, and bulk producers stay on segments.
 * Method: modelled clients write to one topic of three whole agents, in simulated time. The database commits in 65 ms.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { DEFAULT_INLINE_RATES } from "#core/config/inline-config.ts"
import { withLimits } from "../../support/limits.ts"
import { REGIONS } from "../cluster/regions.ts"
import { Bench, keyed, type Model, saturated, transactional, trickle } from "./modelled-clients.ts"

const SEND_AND_WAIT = saturated(1, { partitions: [0], recordsPerBatch: 1 })
const FULL_BATCHES = { partitions: [0, 1, 2], recordsPerBatch: 15 }
const SECONDS = 6

const test = (name: string, run: () => void): void =>
  it.effect(name, () => Effect.map(withLimits({ formatUpgradeDelayMs: 0 }), run))

const medianOf = (values: ReadonlyArray<number>): number => values.toSorted((a, b) => a - b)[values.length >> 1]!

/** Returns the inline bytes per second in the next seconds. */
const measure = (bench: Bench): number => {
  const { unpacked } = bench.cluster.agents[0]!.running!.log.state
  const before = unpacked.appliedBytes
  bench.run(SECONDS * 1_000)
  return (unpacked.appliedBytes - before) / SECONDS
}

/** The other two regions keep the log busy. The warm-up outlasts the presumption that a new connection waits. */
const latenciesOf = (model: Model): ReadonlyArray<number> => {
  const bench = new Bench()
  for (const region of REGIONS.slice(1)) bench.start(trickle(20), region)
  const latencies = bench.start(model)
  bench.run(4_000)
  measure(bench)
  return latencies
}

for (const [name, model, target] of [
  ["Java's producer", saturated(5, FULL_BATCHES), 2_500],
  ["a producer that sends and waits", SEND_AND_WAIT, 13.5],
  ["aiokafka", saturated(1, FULL_BATCHES), 550],
  ["a transactional producer", transactional, 4.5]
] as const) {
  test(`${name} reaches ${target} a second`, () => assert.isAtLeast(latenciesOf(model).length / SECONDS, target))
}

test("librdkafka's keyed records have a median latency of at most 150 ms over 16 connections", () =>
  assert.isAtMost(medianOf(latenciesOf(keyed(16))), 150))

test("a bulk producer and a slow trickle write nothing inline", () => {
  const bench = new Bench()
  const producers = [saturated(5, { partitions: [0, 1, 2], recordsPerBatch: 100 }), trickle(0.7)].map((model) =>
    bench.start(model)
  )
  bench.run(4_000)
  assert.equal(measure(bench), 0)
  for (const latencies of producers) assert.isNotEmpty(latencies)
})

test("a flood to the same partition leaves 200 producers within 1.3 times their latency, and the database within its budget", () => {
  const bench = new Bench()
  const small = Array.from({ length: 200 }, (_, index) => bench.start(SEND_AND_WAIT, REGIONS[index % 4 === 0 ? 1 : 0]))
  bench.run(2_000)
  bench.run(1_000)
  const [aloneMs, aloneCount] = [medianOf(small.flat()), small.flat().length]
  const flood = bench.start(saturated(10, FULL_BATCHES))
  const inlineRate = measure(bench)
  assert.isAtMost(medianOf(small.flat()), 1.3 * aloneMs)
  assert.isAtLeast(small.flat().length / SECONDS, aloneCount / 1.3)
  assert.isBelow(inlineRate, DEFAULT_INLINE_RATES.ceiling)
  assert.isAbove(flood.length / SECONDS, 2_500)
  assert.isAbove(flood.filter((ms) => ms > 2 * aloneMs).length, 0, "a part of the flood must go to segments")
})
