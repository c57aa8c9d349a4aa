/**
 * Goal: the cost of a load is what a person computes from the price list. Method: loads of round numbers, worked out by hand
 * in the comments; plans against the flush policy; prices that are not allowed.
 */
import { assert, describe, it } from "@effect/vitest"
import {
  type BucketLoad,
  computeCost,
  type Load,
  type PricedBucket,
  requestDollars,
  total
} from "#reports/cost/cost-model.ts"
import { longerIntervalMs, plannedLoad, putsLeft, segmentsPerSecond } from "#reports/cost/planned-load.ts"
import { LIST_PRICES, parsePrices, PRICE_KINDS } from "#reports/cost/prices.ts"

const GIB = 1024 ** 3
const MIB = 1024 ** 2
const NONE = { puts: 0, gets: 0, lists: 0, putBytes: 0, getBytes: 0 }

const near = (actual: number | undefined, expected: number): void =>
  assert.closeTo(actual ?? Number.NaN, expected, Math.abs(expected) * 1e-9)

const costAt = (buckets: ReadonlyArray<PricedBucket>, loads: ReadonlyArray<BucketLoad>, more: Partial<Load> = {}) =>
  computeCost(
    { buckets: loads, producedBytes: 0, segmentBytes: 0, betweenZones: [], ...more },
    { buckets, prices: LIST_PRICES, retentionHours: 0 }
  )

describe("requests", () => {
  it("to S3 in the agent's region cost by the thousand, and their bytes nothing", () => {
    const s3 = LIST_PRICES.s3
    const dollars = requestDollars(
      { puts: 2_000, gets: 10_000, lists: 1_000, putBytes: 500 * GIB, getBytes: 500 * GIB },
      { bucket: s3, agent: s3, isSameRegion: true }
    )
    // 2 x 0.005, 10 x 0.0004, 1 x 0.005
    near(dollars.put, 0.01)
    near(dollars.get, 0.004)
    near(dollars.list, 0.005)
    assert.strictEqual(dollars.transfer, 0)
    near(total(dollars), 0.019)
  })

  it("to S3 Express cost as the vendor's own example says", () => {
    // "Example 1" of the S3 FAQ: 1 M PUTs and 9 M GETs of 10 KB: 1.13, 0.27, upload 0.03, retrieval 0.05.
    const express = LIST_PRICES["s3-express"]
    const kib10 = 10 * 1024
    const dollars = requestDollars(
      { ...NONE, puts: 1e6, gets: 9e6, putBytes: 1e6 * kib10, getBytes: 9e6 * kib10 },
      { bucket: express, agent: express, isSameRegion: true }
    )
    assert.closeTo(dollars.put, 1.13 + 0.03, 0.005)
    assert.closeTo(dollars.get, 0.27 + 0.05, 0.005)
  })

  it("to other regions are billed where the bytes leave, and more between clouds", () => {
    const bytes = { ...NONE, putBytes: 10 * GIB, getBytes: 1 * GIB }
    const { s3, gcs } = LIST_PRICES
    // One cloud: 11 GiB x 0.02.
    near(requestDollars(bytes, { bucket: s3, agent: s3, isSameRegion: false }).transfer, 0.22)
    // 10 GiB leave Amazon at 0.09, 1 GiB leaves Google at 0.12.
    near(requestDollars(bytes, { bucket: gcs, agent: s3, isSameRegion: false }).transfer, 1.02)
  })
})

describe("the cost of a load", () => {
  const east: PricedBucket = { name: "east", region: "east", kind: "s3" }
  const west: PricedBucket = { name: "west", region: "west", kind: "gcs" }

  it("adds the agents of all regions, per bucket, kind, month and GiB produced", () => {
    const cost = computeCost(
      {
        buckets: [
          { ...NONE, bucket: "east", agentRegion: "east", puts: 4, putBytes: MIB },
          { ...NONE, bucket: "east", agentRegion: "west", puts: 1, putBytes: MIB },
          { ...NONE, bucket: "west", agentRegion: "east", puts: 2, gets: 5 }
        ],
        producedBytes: 2 * MIB,
        segmentBytes: 2 * MIB,
        betweenZones: []
      },
      { buckets: [east, west], prices: LIST_PRICES, retentionHours: 730 }
    )
    const inEast = cost.buckets[0]!
    assert.strictEqual(inEast.requests.puts, 5)
    // 5/s = 18,000/h x 0.005/1,000
    near(inEast.perHour.put, 0.09)
    // 1 MiB/s = 3.515625 GiB/h leave Google for Amazon at 0.12
    near(inEast.perHour.transfer, 0.421875)
    // 2 MiB/s for 730 h = 5,132.8125 GiB at 0.023 a month
    near(inEast.perHour.storage * 730, 5_132.8125 * 0.023)
    near(cost.perHour.put, 0.09 + 0.036)
    near(cost.perHour.get, 18 * 0.0004)
    // 7.03125 GiB/h are produced
    near(cost.perGibProduced, cost.totalPerHour / 7.03125)
    near(cost.totalPerHour, total(cost.perHour))
  })

  it("has blocks between zones in it, by the prices of their region", () => {
    const cost = costAt([east], [], { betweenZones: [{ region: "east", bytes: GIB }] })
    near(cost.perHour.transfer, 3_600 * 0.02)
    assert.strictEqual(cost.betweenZonesPerHour, cost.perHour.transfer)
    assert.isUndefined(cost.perGibProduced)
  })

  it("keeps what moves on for the hold where it was written, and for the rest where it moves to", () => {
    const zone: PricedBucket = { name: "zone", region: "east", kind: "s3-express" }
    const moves = { from: ["zone"], to: ["east"], holdHours: 0.5 }
    // Just now twice as much is copied as is written: that is no reason to keep more.
    const load: Load = {
      buckets: [
        { ...NONE, bucket: "zone", agentRegion: "east", putBytes: MIB },
        { ...NONE, bucket: "east", agentRegion: "east", putBytes: 2 * MIB }
      ],
      producedBytes: MIB,
      segmentBytes: MIB,
      betweenZones: []
    }
    const stored = (retentionHours: number) =>
      computeCost(load, { buckets: [zone, east], prices: LIST_PRICES, retentionHours, moves }).buckets.map(
        ({ storedBytes }) => storedBytes / MIB
      )
    assert.deepStrictEqual(stored(100), [1_800, 360_000])
    assert.deepStrictEqual(stored(0.25), [900, 900], "gone before it would move")
  })

  it("counts what a store keeps of deleted objects, as long as it does", () => {
    const gcs: PricedBucket = { name: "g", region: "east", kind: "gcs" }
    const buckets = [{ ...NONE, bucket: "g", agentRegion: "east", putBytes: 1 }]
    const load: Load = { buckets, producedBytes: 1, segmentBytes: 1, betweenZones: [] }
    const storedAt = (prices: typeof LIST_PRICES) =>
      computeCost(load, { buckets: [gcs], prices, retentionHours: 24 }).buckets[0]!.storedBytes
    // A day until it is deleted, and seven more by default.
    assert.strictEqual(storedAt(LIST_PRICES), 8 * 86_400)
    assert.strictEqual(storedAt(parsePrices({ gcs: { deletedDays: 0 } }) as typeof LIST_PRICES), 86_400)
  })

  it("is nothing in directories, and nothing leaves a region that has only those", () => {
    const local: PricedBucket = { name: "d", region: "home", kind: "local" }
    const loads = [{ bucket: "d", agentRegion: "home", puts: 1e6, gets: 1e6, lists: 1e6, putBytes: GIB, getBytes: GIB }]
    assert.strictEqual(costAt([local], loads).totalPerHour, 0)
    assert.strictEqual(costAt([local], [{ ...loads[0]!, agentRegion: "elsewhere" }]).totalPerHour, 0)
  })
})

describe("a plan", () => {
  const policy = { flushIntervalMs: 250, putBudgetPerSecond: 4, segmentBytes: 8 * MIB }
  const regions = ["a", "b", "c"]
  const buckets = regions.map((region) => ({ name: `bucket-${region}`, region }))

  it("writes at the interval or the budget, and more where segments fill up", () => {
    assert.strictEqual(segmentsPerSecond(0, policy), 0)
    assert.strictEqual(segmentsPerSecond(1, policy), 4)
    assert.strictEqual(segmentsPerSecond(1, { ...policy, putBudgetPerSecond: 2 }), 2)
    assert.strictEqual(segmentsPerSecond(1, { ...policy, flushIntervalMs: 1_000 }), 1)
    assert.strictEqual(segmentsPerSecond(80 * MIB, policy), 10)
    assert.strictEqual(segmentsPerSecond(1, { ...policy, flushIntervalMs: 0 }), 4)
    assert.strictEqual(segmentsPerSecond(1, { ...policy, flushIntervalMs: 0, putBudgetPerSecond: 0 }), Infinity)
  })

  it("puts every byte into each bucket, and reads each block once in each region", () => {
    const load = plannedLoad({
      producedBytesPerSecond: 40 * MIB,
      agents: 4,
      consumersFanout: 30,
      regions,
      buckets,
      policy
    })
    const sumOf = (field: keyof typeof NONE, bucket: string) =>
      load.buckets.filter((row) => row.bucket === bucket).reduce((sum, row) => sum + row[field], 0)
    for (const { name } of buckets) {
      near(sumOf("puts", name), 16)
      near(sumOf("putBytes", name), 40 * MIB)
      // 16 segments of 2.5 MiB, each of one block
      near(sumOf("gets", name), 16)
      near(sumOf("getBytes", name), 40 * MIB)
    }
    const fromA = load.buckets.filter((row) => row.agentRegion === "a" && row.puts > 0)
    assert.deepStrictEqual(
      fromA.map(({ puts }) => puts),
      [8, 8, 8],
      "region a has the agent that is over"
    )
  })

  it("copies each segment once into each bucket that it moves to, from beside it", () => {
    const zones = ["z1", "z2"].map((name) => ({ name, region: "a" }))
    const load = plannedLoad({
      producedBytesPerSecond: 10 * MIB,
      agents: 1,
      consumersFanout: 0,
      regions: ["a"],
      buckets: zones,
      movesTo: [
        { name: "near", region: "a" },
        { name: "far", region: "b" }
      ],
      policy
    })
    const ofMoves = { ...NONE, agentRegion: "a" }
    const copied = { ...ofMoves, puts: 4, gets: 4, putBytes: 10 * MIB }
    assert.deepStrictEqual(
      load.buckets.filter(({ gets }) => gets > 0),
      [
        { ...ofMoves, bucket: "z1", gets: 8, getBytes: 10 * MIB },
        { ...copied, bucket: "near" },
        { ...ofMoves, bucket: "z1", gets: 8, getBytes: 10 * MIB },
        { ...copied, bucket: "far" }
      ]
    )
  })

  it("reads less where fewer regions read, and more blocks of larger segments", () => {
    const plan = { agents: 3, regions, buckets, policy }
    const gets = (producedBytesPerSecond: number, consumersFanout: number) =>
      plannedLoad({ ...plan, producedBytesPerSecond, consumersFanout }).buckets.reduce((sum, row) => sum + row.gets, 0)
    near(gets(3 * MIB, 0), 0)
    near(gets(3 * MIB, 1), 12)
    near(gets(3 * MIB, 3), 36)
    // 12 segments of 5 MiB a second: two blocks each, in three regions
    near(gets(60 * MIB, 3), 72)
    near(gets(0, 3), 0)
  })

  it("says what a longer interval leaves of the PUTs", () => {
    assert.strictEqual(longerIntervalMs(250), 500)
    assert.strictEqual(longerIntervalMs(0), 250)
    assert.strictEqual(putsLeft([{ segments: 4, bytes: MIB }], policy, 500), 0.5)
    assert.strictEqual(putsLeft([{ segments: 1, bytes: MIB }], policy, 500), 1, "writes less often already")
    assert.strictEqual(putsLeft([{ segments: 10, bytes: 80 * MIB }], policy, 500), 1, "is full each time")
    assert.strictEqual(putsLeft([{ segments: 2, bytes: 1 }], { ...policy, putBudgetPerSecond: 2 }, 500), 1)
    assert.strictEqual(putsLeft([], policy, 500), 1)
    // 4 + 1 now, 2 + 1 then
    assert.strictEqual(
      putsLeft(
        [
          { segments: 4, bytes: 1 },
          { segments: 1, bytes: 1 }
        ],
        policy,
        500
      ),
      0.6
    )
  })
})

describe("the price table", () => {
  it("says of each kind where its prices are from, and as of when", () => {
    for (const kind of PRICE_KINDS) {
      const { source, asOf, cloud } = LIST_PRICES[kind]
      if (cloud === "none") continue
      assert.match(source, /^https:\/\//)
      assert.match(asOf, /^20\d\d-\d\d$/)
    }
  })

  it("takes other prices, which need no check any more", () => {
    const table = parsePrices({ azure: { put: 0.004, asOf: "2026-01" } })
    assert.isFalse(Array.isArray(table))
    const { azure, s3 } = table as typeof LIST_PRICES
    assert.strictEqual(azure.put, 0.004)
    assert.strictEqual(azure.asOf, "2026-01")
    assert.strictEqual(azure.get, LIST_PRICES.azure.get)
    assert.notInclude(azure.toBeChecked, "put")
    assert.deepStrictEqual(s3, LIST_PRICES.s3)
  })

  it("takes numbers in quotes, as spreadsheets write them", () => {
    const { s3 } = parsePrices({ s3: { put: "0.0047", get: " 4e-4 ", list: "0" } }) as typeof LIST_PRICES
    assert.deepStrictEqual([s3.put, s3.get, s3.list], [0.0047, 0.0004, 0])
  })

  it("refuses what is no price, all at once, with the fix", () => {
    const problems = parsePrices({
      s4: {},
      s3: { put: -1, get: "0,0004", putt: 1, source: 3 },
      gcs: 5,
      constructor: {}
    })
    assert.deepStrictEqual(
      (problems as ReadonlyArray<{ path: string; message: string }>).map(({ path, message }) => `${path}: ${message}`),
      [
        's4: no such kind of bucket (did you mean "s3"?): the valid names are s3, s3-express, gcs, azure, local, services',
        "s3.put: -1 is not a valid price: write dollars as a non-negative number",
        's3.get: "0,0004" is not a valid price: write dollars as a non-negative number, such as 0.0004',
        's3.putt: no such price (did you mean "put"?): the valid names are put, get, list, upload, retrieval, storage, otherRegion, otherCloud, otherZone, endpoint, endpointHour, nat, natHour, deletedDays, title, source, asOf',
        "s3.source: 3 is not a string: write it in quotes",
        'gcs: 5 is not an object with prices: write { "put": 0.005 }',
        "constructor: no such kind of bucket: the valid names are s3, s3-express, gcs, azure, local, services"
      ]
    )
    assert.match(
      JSON.stringify(parsePrices({ s3: { deletedDays: "week" } })),
      /is not a valid number of days: write 0 to 36500/
    )
    for (const written of [null, [], 3]) assert.isTrue(Array.isArray(parsePrices(written)))
  })
})
