/**
 * Goal: nobody is told that a region could go while it could not. Method: clusters as plain data, each asked what would be
 * without one region; the last test goes through all outages of three regions and compares with the definition.
 */
import { assert, describe, it } from "vitest"
import { type Standing, type StandingBucket, prospectWithout } from "#reports/status/overview/region-loss.ts"

const REGIONS = ["east", "west", "north"] as const

const bucket = (region: string, state: Partial<StandingBucket> = {}): StandingBucket => ({
  name: region,
  region,
  zone: region,
  isOut: false,
  missingCopies: 0,
  isFilling: false,
  ...state
})

const standing = (changes: Partial<Standing> = {}): Standing => ({
  home: "east",
  regions: REGIONS.map((name) => ({ name, liveAgents: 1, isFenced: false })),
  buckets: REGIONS.map((name) => bucket(name)),
  bucketSet: { buckets: REGIONS, writes: 2, failureDomain: "region" },
  sequencerRegion: "east",
  database: { isAnswering: true, regions: [] },
  ...changes
})

const SAFE = { writes: { goOn: true, why: null }, reads: { extent: "all", why: null } }
const NONE_BELOW = { extent: "none", segments: 0 }

describe("without one region", () => {
  it("three sound regions go on, and the home region sequences where it can", () => {
    assert.deepStrictEqual(prospectWithout(standing(), "west"), {
      ...SAFE,
      sequencerRegions: ["east"],
      belowQuorum: NONE_BELOW
    })
    assert.deepStrictEqual(prospectWithout(standing(), "east").sequencerRegions, ["west", "north"])
    assert.deepStrictEqual(prospectWithout(standing({ sequencerRegion: "west" }), "west").sequencerRegions, ["east"])
  })

  it("the secondary region sequences while the home region is down", () => {
    assert.deepStrictEqual(prospectWithout(standing({ secondary: "north" }), "east").sequencerRegions, ["north"])
  })

  it("a home region that is drained sequences only where nobody else is left", () => {
    const regionsOf = (...live: ReadonlyArray<string>) =>
      REGIONS.map((name) => ({ name, liveAgents: live.includes(name) ? 1 : 0, isFenced: name === "east" }))
    const [three, two] = [regionsOf("east", "west", "north"), regionsOf("east", "west")]
    const without = (regions: Standing["regions"]) =>
      prospectWithout(standing({ regions, sequencerRegion: "west" }), "west").sequencerRegions
    assert.deepStrictEqual([without(three), without(two)], [["north"], ["east"]])
  })

  it("writes stop where another bucket is out already, and all records have one copy within reach", () => {
    const buckets = [bucket("east"), bucket("west", { isOut: true }), bucket("north")]
    const { writes, reads, belowQuorum } = prospectWithout(standing({ buckets }), "north")
    assert.deepStrictEqual(writes, { goOn: false, why: "buckets in 1 of 2 needed regions accept writes" })
    assert.strictEqual(reads.extent, "all")
    assert.deepStrictEqual(belowQuorum, { extent: "all", segments: null })
  })

  it("segments that a bucket still lacks have too few copies, and are told in numbers", () => {
    const buckets = [bucket("east"), bucket("west", { missingCopies: 12 }), bucket("north")]
    const { belowQuorum, reads } = prospectWithout(standing({ buckets }), "north")
    assert.deepStrictEqual(belowQuorum, { extent: "some", segments: 12 })
    assert.strictEqual(reads.extent, "all", "the third bucket has them")
    assert.deepStrictEqual(prospectWithout(standing({ buckets }), "west").belowQuorum, NONE_BELOW)
    assert.deepStrictEqual(prospectWithout(standing({ buckets }), undefined).belowQuorum, NONE_BELOW)
  })

  it("segments that all buckets left may lack count as out of reach", () => {
    const buckets = [bucket("east", { missingCopies: 3 }), bucket("west", { missingCopies: 12 }), bucket("north")]
    const { reads } = prospectWithout(standing({ buckets }), "north")
    assert.deepStrictEqual(reads, { extent: "some", why: "up to 3 segments are unreachable" })
  })

  it("a bucket that is being filled is not relied on", () => {
    const buckets = [bucket("east", { isOut: true }), bucket("west", { isFilling: true }), bucket("north")]
    assert.strictEqual(prospectWithout(standing({ buckets }), "north").reads.extent, "some")
    const filling = [bucket("east"), bucket("west", { isFilling: true }), bucket("north")]
    assert.deepStrictEqual(prospectWithout(standing({ buckets: filling }), "north").belowQuorum, {
      extent: "some",
      segments: null
    })
  })

  it("nothing goes on where all agents, or all servers of the database, were there", () => {
    const regions = [
      { name: "east", liveAgents: 2, isFenced: false },
      { name: "west", liveAgents: 0, isFenced: false },
      { name: "north", liveAgents: 0, isFenced: false }
    ]
    const alone = prospectWithout(standing({ regions }), "east")
    assert.deepStrictEqual([alone.writes.goOn, alone.reads.extent], [false, "none"])
    assert.deepStrictEqual(alone.sequencerRegions, [])
    const database = { isAnswering: true, regions: ["east"] }
    assert.strictEqual(
      prospectWithout(standing({ database }), "east").writes.why,
      "all servers of the metadata database are in east"
    )
    assert.isTrue(prospectWithout(standing({ database }), "west").writes.goOn)
  })

  it("CockroachDB's goal covers one region failure, even where the buckets would tolerate a second", () => {
    const names = [...REGIONS, "south", "far"]
    const withDown = (down: string | undefined): Standing =>
      standing({
        regions: names.map((name) => ({ name, liveAgents: name === down ? 0 : 1, isFenced: false })),
        buckets: names.map((name) => bucket(name, { isOut: name === down })),
        bucketSet: { buckets: names, writes: 3, failureDomain: "region" },
        database: {
          isAnswering: true,
          regions: [],
          server: { kind: "cockroachdb", goal: "region", primaryRegions: [] }
        }
      })
    assert.isTrue(prospectWithout(withDown(undefined), "east").writes.goOn)
    assert.include(prospectWithout(withDown("far"), "east").writes, { goOn: false, isUnknown: true })
  })

  it("a region that is down matters to PostgreSQL unless it is known to have no server", () => {
    const names = [...REGIONS, "south", "far"]
    const failover = {
      primaryRegion: "east",
      promotionMs: 20_000,
      standbysNeeded: 1,
      standbyRegions: REGIONS.slice(1),
      reachedRegions: REGIONS
    }
    const withServersIn = (regions: ReadonlyArray<string>): Standing =>
      standing({
        regions: names.map((name) => ({ name, liveAgents: name === "far" ? 0 : 1, isFenced: false })),
        buckets: names.map((name) => bucket(name, { isOut: name === "far" })),
        bucketSet: { buckets: names, writes: 3, failureDomain: "region" },
        database: { isAnswering: true, regions, server: { kind: "postgres", failover } }
      })
    assert.isTrue(prospectWithout(withServersIn(REGIONS), "east").writes.goOn)
    assert.include(prospectWithout(withServersIn([]), "east").writes, { goOn: false, isUnknown: true })
  })

  it("zones of one region are lost together, and what has moved on is read from where it went", () => {
    const zones = ["a", "b", "c"].map((zone) => ({ ...bucket("east", { name: zone }), zone }))
    const regional = bucket("west", { name: "regional" })
    const bucketSet = {
      buckets: ["a", "b", "c"],
      writes: 2,
      failureDomain: "zone",
      moves: { to: ["regional"], holdMs: 0 }
    } as const
    const express = standing({ buckets: [...zones, regional], bucketSet })
    assert.isFalse(prospectWithout(express, "east").writes.goOn)
    assert.deepStrictEqual(prospectWithout(express, "east").reads, {
      extent: "some",
      why: "only records that tiering has copied to regional are reachable, which excludes the newest"
    })
    assert.strictEqual(prospectWithout(express, "west").reads.extent, "some")
    assert.isTrue(prospectWithout(express, "west").writes.goOn)
    const withRegional = (change: object) => ({ ...express, buckets: [...zones, { ...regional, ...change }] })
    for (const lost of ["east", undefined]) {
      assert.match(prospectWithout(withRegional({ isFilling: true }), lost).reads.why!, /being filled/)
      assert.match(prospectWithout(withRegional({ missingCopies: 2 }), lost).reads.why!, /up to 2 segments/)
    }
  })

  it("writes continue exactly where buckets of two regions are left, for every outage of buckets", () => {
    for (let outages = 0; outages < 8; outages++) {
      const buckets = REGIONS.map((name, index) => bucket(name, { isOut: (outages & (1 << index)) !== 0 }))
      for (const lost of [undefined, ...REGIONS]) {
        const left = buckets.filter(({ name, isOut }) => name !== lost && !isOut).length
        const { writes, reads } = prospectWithout(standing({ buckets }), lost)
        assert.strictEqual(writes.goOn, left >= 2, `${outages} without ${lost}`)
        assert.strictEqual(reads.extent, left >= 1 ? "all" : "none", `${outages} without ${lost}`)
      }
    }
  })
})
