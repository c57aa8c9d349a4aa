/**
 * Goal: agents that share only the log keep within the cluster's budget, and divide it fairly among their producers.
 * Method: producers offer steady loads to the budgets of two agents, and both agents apply every admitted batch.
 */
import { assert, it } from "vitest"
import { INLINE_ALLOWANCE_CONFIG, INLINE_CEILING_CONFIG } from "#core/config/inline-config.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { type BudgetMode, DatabaseCapacity, InlineBudget } from "#core/produce/inline/inline-budget.ts"
import { type ClientBatch } from "#core/produce/produced-batch.ts"

const OPTIONS = { inlineBytesPerSecond: 32 * MiB, inlineBatchesPerSecond: 20_000, checkInline: () => undefined }
const STEP_MS = 50

const batchOf = (producerId: number, length: number, bytesInFlight = 0) =>
  ({ batch: { length }, summary: { producerId }, sender: {}, window: { bytesInFlight } }) as ClientBatch

const entryOf = (length: number) =>
  ({ effects: [{ kind: "inline-committed", bytes: { length }, runs: [{ batches: [{}] }] }] }) as never

const makeCluster = (ceiling = 8 * MiB) => {
  const state = Object.assign(createLogState(0), { formatLevel: 6 })
  state.configs.set(ALL_BROKERS, new Map([[INLINE_CEILING_CONFIG, String(ceiling)]]))
  const agents = [new InlineBudget(state, OPTIONS), new InlineBudget(state, OPTIONS)] as const
  let nowMs = 0
  /** Returns each producer's inline rate and its changes of lane per second. Only the first uses the first agent. */
  const offer = (rates: ReadonlyArray<number>, seconds: number, mode: BudgetMode = "always") => {
    const seen = rates.map(() => ({ rate: 0, changes: 0, wasInline: true }))
    for (const untilMs = nowMs + seconds * 1_000; nowMs < untilMs; nowMs += STEP_MS) {
      for (const [id, each] of seen.entries()) {
        const bytes = (rates[id]! * STEP_MS) / 1_000
        const isInline = agents[id === 0 ? 0 : 1].admit(batchOf(id, bytes), mode, nowMs) === "inline"
        if (isInline !== each.wasInline) each.changes += 1 / seconds
        each.wasInline = isInline
        if (!isInline) continue
        each.rate += bytes / seconds
        for (const agent of agents) agent.noteApplied(entryOf(bytes), nowMs)
      }
    }
    return seen
  }
  return { state, agents, offer }
}

it("small producers get all they ask for, and large ones get equal shares of the rest on any agent", () => {
  const { offer } = makeCluster(4 * MiB)
  const rates = [5 * MiB, 2 * MiB, 4 * MiB, ...Array<number>(50).fill(20 * KiB)]
  offer(rates, 10)
  const seen = offer(rates, 60)
  const [large, small] = [seen.slice(0, 3), seen.slice(3)]
  assert.isTrue(small.every(({ changes, wasInline }) => changes === 0 && wasInline))
  const shares = large.map(({ rate }) => rate)
  assert.isBelow(Math.max(...shares) / Math.min(...shares), 1.3)
  assert.isBelow(Math.max(...large.map(({ changes }) => changes)), 2)
  const total = seen.reduce((sum, { rate }) => sum + rate, 0)
  assert.closeTo(total, 3 * MiB, 0.7 * MiB)
})

it("by default, an automatic producer keeps its rate after an hour", () => {
  const { agents, offer } = makeCluster()
  offer([3 * MiB], 3_600, "auto")
  assert.closeTo(offer([3 * MiB], 300, "auto")[0]!.rate, 3 * MiB, KiB)
  assert.closeTo(agents[0].usageOf("budget", 3_900_000)!, 0.5, 0.05)
  assert.equal(agents[0].usageOf("allowance", 3_900_000), 0)
})

it("the gauge of the budget is near 1 while it diverts producers, and 0 if inline writes are off", () => {
  const { agents, offer } = makeCluster(4 * MiB)
  offer([5 * MiB], 10)
  const samples = Array.from({ length: 60 }, (_, second) => {
    offer([5 * MiB], 1)
    return agents[0].usageOf("budget", (11 + second) * 1_000)!
  })
  assert.closeTo(samples.reduce((sum, each) => sum + each) / 60, 1, 0.2)
  assert.equal(makeCluster(0).agents[0].usageOf("budget", 0), 0)
})

it("an allowance limits large automatic producers in the long run, and neither small ones nor inline topics", () => {
  const { state, agents, offer } = makeCluster()
  state.configs.set(ALL_BROKERS, new Map([[INLINE_ALLOWANCE_CONFIG, String(MiB)]]))
  assert.closeTo(offer([3 * MiB], 600, "auto")[0]!.rate, 3 * MiB, KiB)
  offer([3 * MiB], 900, "auto")
  const [large, small] = offer([3 * MiB, 20 * KiB], 300, "auto")
  assert.closeTo(large!.rate, 0.8 * MiB, 0.2 * MiB)
  assert.isAbove(agents[0].usageOf("allowance", 1_800_000)!, 1)
  assert.closeTo(small!.rate, 20 * KiB, 1)
  assert.closeTo(offer([3 * MiB], 600, "always")[0]!.rate, 3 * MiB, KiB)
  assert.equal(agents[0].usageOf("allowance", 2_400_000), 0)
  assert.closeTo(offer([0, 0, 20 * KiB], 10, "auto")[2]!.rate, 20 * KiB, 1)
})

it("a backlog of packs diverts the largest producer first", () => {
  const { state, offer } = makeCluster()
  state.unpacked.byteLength = 14 * MiB
  const [large, small] = offer([2 * MiB, 20 * KiB], 30)
  assert.isBelow(large!.rate, 200 * KiB)
  assert.closeTo(small!.rate, 20 * KiB, 1)
})

it("a large batch or a wide window keeps only its producer in segments, for five seconds", () => {
  const [budget] = makeCluster().agents
  assert.equal(budget.admit(batchOf(1, 256 * KiB + 1), "always", 0), "large")
  assert.equal(budget.admit(batchOf(2, 1, 513 * KiB), "auto", 0), "large")
  assert.equal(budget.admit(batchOf(2, 1, 513 * KiB), "always", 0), "inline")
  const later = [4_999, 5_000].map((nowMs) => budget.admit(batchOf(1, 1), "always", nowMs))
  assert.deepEqual(later, ["large", "inline"])
})

it("commands are spaced only when the cluster approaches its limit on commits", () => {
  const [budget] = makeCluster().agents
  const gapAfter = (commits: number): number => {
    for (let count = 0; count < commits; count++) budget.noteApplied(entryOf(1), 0)
    return Math.round(budget.commandGapMs(0))
  }
  assert.deepEqual([500, 600, 5_000].map(gapAfter), [0, 4, 64])
})

it("the capacity shrinks while all commits are slow, but not for outliers or for a distant new sequencer", () => {
  const capacity = new DatabaseCapacity()
  let nowMs = 0
  const fractionAfter = (seconds: number, latencies: ReadonlyArray<number>, epoch = 1): number => {
    for (const untilMs = nowMs + seconds * 1_000; nowMs < untilMs; nowMs += STEP_MS) {
      for (const latencyMs of latencies) capacity.noteCommit({ latencyMs, epoch }, nowMs)
    }
    return capacity.fraction(nowMs)
  }
  assert.equal(fractionAfter(5, [65, 900]), 1)
  assert.closeTo(fractionAfter(2, [200]), 0.5, 0.1)
  assert.equal(fractionAfter(30, [200]), 1 / 16)
  assert.equal(fractionAfter(15, [65]), 1)
  assert.equal(fractionAfter(5, [200], 2), 1)
})
