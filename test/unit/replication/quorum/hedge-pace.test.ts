/**
 * Goal: hedges come at the p95 of what a bucket's reads take, within bounds, and are never more than a share of the reads.
 * Method: the pace alone, fed with times; it has no clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { limits } from "#core/model/limits.ts"
import { quorumLimits } from "#replication/quorum/limits.ts"
import { HedgePace } from "#replication/quorum/hedge-pace.ts"

const SMALL = 1_000
const LARGE = 4 * 1024 * 1024
const START_MS = 300

const paceOf = (times: ReadonlyArray<number>, readBytes = SMALL): HedgePace => {
  const pace = new HedgePace(START_MS)
  for (const durationMs of times) pace.noteTime(readBytes, durationMs)
  return pace
}
const repeated = (count: number, durationMs: number): ReadonlyArray<number> =>
  Array.from({ length: count }, () => durationMs)

describe("the delay of a hedge", () => {
  it("is the setting until enough reads of such a size are known", () => {
    const pace = paceOf(repeated(quorumLimits.readTimesMin - 1, 100))
    assert.strictEqual(pace.delayMs(SMALL), START_MS)
    pace.noteTime(SMALL, 100)
    assert.strictEqual(pace.delayMs(SMALL), 100)
    assert.strictEqual(pace.delayMs(LARGE), START_MS)
  })

  it("is what nineteen of twenty reads do not exceed", () => {
    assert.strictEqual(paceOf(Array.from({ length: 100 }, (_, index) => 101 + index)).delayMs(SMALL), 195)
    assert.strictEqual(paceOf([...repeated(95, 100), ...repeated(5, 600)]).delayMs(SMALL), 100)
    assert.strictEqual(paceOf([...repeated(94, 100), ...repeated(6, 600)]).delayMs(SMALL), 600)
  })

  it("stays between its bounds", () => {
    assert.strictEqual(paceOf(repeated(50, 0)).delayMs(SMALL), limits.readHedgeDelayMinMs)
    assert.strictEqual(paceOf(repeated(50, 4_000)).delayMs(SMALL), limits.readHedgeDelayMaxMs)
  })

  it("is the setting where that is longer than what is learned may be", () => {
    const pace = new HedgePace(limits.readHedgeDelayMaxMs + 1)
    for (const durationMs of repeated(100, 60)) pace.noteTime(SMALL, durationMs)
    assert.strictEqual(pace.delayMs(SMALL), limits.readHedgeDelayMaxMs + 1)
  })

  it("forgets what was long ago", () => {
    const pace = paceOf(repeated(1_000, 600))
    for (const durationMs of repeated(quorumLimits.readTimesKept, 100)) pace.noteTime(SMALL, durationMs)
    assert.strictEqual(pace.delayMs(SMALL), 100)
  })
})

describe("the share of hedges", () => {
  it("is a part of the reads, however slow all of them are", () => {
    const pace = new HedgePace(START_MS)
    let hedges = 0
    for (let read = 0; read < 1_000; read++) {
      pace.noteRead()
      if (pace.take(START_MS)) hedges++
    }
    assert.strictEqual(hedges, limits.readHedgesSaved - 1 + 1_000 * quorumLimits.readHedgesPerRead)
  })

  it("leaves half of what is saved to reads that have waited for as long as the setting", () => {
    const pace = new HedgePace(START_MS)
    const taken = (waitedMs: number): number => {
      let hedges = 0
      while (pace.take(waitedMs)) hedges++
      return hedges
    }
    assert.strictEqual(taken(START_MS - 1), limits.readHedgesSaved / 2)
    assert.strictEqual(taken(START_MS), limits.readHedgesSaved / 2)
    assert.strictEqual(taken(10_000), 0)
  })

  it("is saved up to a bound", () => {
    const pace = new HedgePace(START_MS)
    for (let read = 0; read < 10_000; read++) pace.noteRead()
    let hedges = 0
    while (pace.take(START_MS)) hedges++
    assert.strictEqual(hedges, limits.readHedgesSaved)
  })
})
