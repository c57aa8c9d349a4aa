/** Checks which topics are merged while a bucket is in a region without agents. The topics are in their steady state. */
import { assert, describe, it } from "vitest"
import { type LogState } from "#core/log/state/log-state.ts"
import { MiB } from "#core/model/byte-units.ts"
import { regionsWithoutAgentsOf, topicsOverAllowance } from "#replication/rewrite/merge/transfer-allowance.ts"

const DAY_MS = 86_400_000
const AGE_DAYS = 400

interface Load {
  readonly mibPerSecond: number
  /** The default is 7. */
  readonly retentionDays?: number
  readonly partitions?: number
  readonly isMerged?: boolean
  /** The topic retains only this much, because of `retention.bytes`. */
  readonly retainedMib?: number
}

const topicOf = (name: string, { mibPerSecond, retentionDays = 7, partitions = 1, isMerged, retainedMib }: Load) => {
  const bytesOf = (days: number): number => (mibPerSecond * MiB * days * 86_400) / partitions
  const writtenBytes = bytesOf(AGE_DAYS)
  const sizeBytes = retainedMib === undefined ? bytesOf(Math.min(retentionDays, AGE_DAYS)) : retainedMib * MiB
  const partition = { writtenBytes, sizeBytes, rewrittenRanges: isMerged === true ? [{ position: writtenBytes }] : [] }
  const configs = new Map([
    ["retention.ms", String(retentionDays === Infinity ? -1 : Math.round(retentionDays * DAY_MS))],
    ["retention.bytes", String(retainedMib === undefined ? -1 : sizeBytes)]
  ])
  return { name, configs, createdAtMs: 0, partitions: Array.from({ length: partitions }, () => partition) }
}

const skippedOf = (loads: Readonly<Record<string, Load>>, mergeTransferPercent = 10): ReadonlyArray<string> => {
  const topics = Object.entries(loads).map(([name, load]) => topicOf(name, load))
  const state = { topics: () => topics, configsOf: () => new Map() } as unknown as LogState
  const skipped = topicsOverAllowance(state, AGE_DAYS * DAY_MS, { mergeDelayMs: 900_000, mergeTransferPercent })
  return Array.from(skipped, ({ name }) => name).toSorted()
}

describe("the transfer allowance", () => {
  it("covers all topics of a small cluster", () => {
    assert.isEmpty(skippedOf({ orders: { mibPerSecond: 0.3 }, clicks: { mibPerSecond: 0.1 } }))
  })

  it("skips a large topic and covers the small ones, unless the setting is 100", () => {
    const loads = { clicks: { mibPerSecond: 95 }, orders: { mibPerSecond: 3 }, idle: { mibPerSecond: 0 } }
    assert.deepEqual(skippedOf(loads), ["clicks"])
    assert.deepEqual(skippedOf(loads, 0), ["clicks", "orders"])
    assert.isEmpty(skippedOf(loads, 100))
  })

  it("counts both merges, unless the retention is too short for the second", () => {
    const clicks = { mibPerSecond: 92 }
    assert.deepEqual(skippedOf({ clicks, orders: { mibPerSecond: 8 } }), ["clicks", "orders"])
    assert.deepEqual(skippedOf({ clicks, orders: { mibPerSecond: 8, retentionDays: 0.5 } }), ["clicks"])
  })

  it("prefers the topic with the smaller runs", () => {
    const loads = {
      clicks: { mibPerSecond: 93 },
      narrow: { mibPerSecond: 3 },
      wide: { mibPerSecond: 4, partitions: 9 }
    }
    assert.deepEqual(skippedOf(loads), ["clicks", "narrow"])
  })

  it("keeps a merged topic instead of a slightly smaller one, so that topics do not take turns", () => {
    const loads = {
      clicks: { mibPerSecond: 93 },
      smaller: { mibPerSecond: 3 },
      merged: { mibPerSecond: 4, isMerged: true }
    }
    assert.deepEqual(skippedOf(loads), ["clicks", "smaller"])
  })

  it("admits a topic only with room to spare, but keeps it up to the limit", () => {
    const clicks = { mibPerSecond: 95 }
    assert.deepEqual(skippedOf({ clicks, orders: { mibPerSecond: 5 } }), ["clicks", "orders"])
    assert.deepEqual(skippedOf({ clicks, orders: { mibPerSecond: 5, isMerged: true } }), ["clicks"])
  })

  it("is exceeded for a topic that would keep all segments for much longer", () => {
    const clicks = { mibPerSecond: 80 }
    assert.deepEqual(skippedOf({ clicks, ledger: { mibPerSecond: 20, retentionDays: Infinity } }), ["clicks"])
    assert.deepEqual(skippedOf({ clicks, ledger: { mibPerSecond: 20, retentionDays: 14 } }), ["clicks", "ledger"])
  })

  it("is not exceeded for long retention if few other bytes share the segments", () => {
    const loads = { ledger: { mibPerSecond: 97, retentionDays: Infinity }, orders: { mibPerSecond: 3 } }
    assert.deepEqual(skippedOf(loads), ["ledger"])
  })

  it("recognizes a busy topic that retains little because of retention.bytes", () => {
    assert.deepEqual(skippedOf({ clicks: { mibPerSecond: 100, retainedMib: 1_024 } }), ["clicks"])
  })

  it("does not list a topic whose retention is too short for any merge", () => {
    assert.isEmpty(skippedOf({ clicks: { mibPerSecond: 100, retentionDays: 0.02 } }))
  })
})

describe("the regions that receive merged segments from other regions", () => {
  const topologyOf = (written: ReadonlyArray<string>, movesTo: ReadonlyArray<string> = []) => ({
    regions: [{ name: "east" }, { name: "west" }, { name: "google", agents: false }],
    buckets: ["east", "west", "google"].map((name) => ({ name, region: name })),
    bucketSets: new Map([["quorum", { buckets: written, moves: { to: movesTo } }]])
  })
  const regionsOf = (topology: object, ...regions: ReadonlyArray<string>) =>
    regionsWithoutAgentsOf(
      topology as never,
      regions.map((region) => ({ region }))
    )

  it("include a region with buckets only, but not a region whose agents are down", () => {
    assert.deepEqual(regionsOf(topologyOf(["east", "west", "google"]), "east"), ["google"])
    assert.deepEqual(regionsOf(topologyOf(["east"], ["google"]), "east"), ["google"])
  })

  it("exclude a region that has a background agent, or whose bucket is not written to", () => {
    assert.isEmpty(regionsOf(topologyOf(["east", "west", "google"]), "east", "google"))
    assert.isEmpty(regionsOf(topologyOf(["east", "west"]), "east"))
  })
})
