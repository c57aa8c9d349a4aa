/**
 * Goal: a right topology means what docs/reference/configuration.md says.
 * Method: one document, changed in the place that a case is about.
 */
import { readFileSync } from "node:fs"
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { regionLimits } from "#regions/limits.ts"
import { agentPlace, failureDomainOf, parseTopology } from "#regions/topology/topology.ts"
import { databaseRegions, endpointsFor } from "#regions/topology/metadata.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { fileBucketUrl, parseBucketUrl, sqliteUrl } from "#regions/topology/url.ts"
import { RIGHT, topologyOf, withChange } from "../topology-document.ts"

describe("a topology", () => {
  it("has every default that docs/reference/configuration.md promises", () => {
    const topology = topologyOf(JSON.stringify(RIGHT))
    assert.deepStrictEqual(topology.regions[1], { name: "us-west-2", zones: [] })
    assert.deepStrictEqual(topology.buckets[0], {
      name: "east",
      region: "us-east-1",
      zone: "us-east-1",
      location: { kind: "file", directory: "/srv/east", fsync: true }
    })
    assert.deepStrictEqual(topology.buckets[1]!.location, { kind: "file", directory: "/srv/west", fsync: false })
    assert.deepStrictEqual(
      [...topology.bucketSets.values()],
      [{ name: "quorum", buckets: ["east", "west", "ireland"], writes: 2, failureDomain: "region" }]
    )
  })

  it("takes a whole number in quotes for the number", () => {
    const topology = topologyOf(
      withChange((document) => {
        document.bucketSets = { quorum: { writes: "3", buckets: ["east", "west", "ireland"] } }
        document.settings = { "num.partitions": "12" }
      })
    )
    assert.strictEqual(topology.bucketSets.get("quorum")?.writes, 3)
    assert.strictEqual(topology.settings.numPartitions, 12)
  })

  it("says what the loss of a region stops, where that is all writes", () => {
    assert.deepStrictEqual(topologyWarnings(topologyOf(JSON.stringify(RIGHT))), [])
    const two = topologyOf(withChange((d) => (d.buckets.pop(), d.regions.pop())))
    assert.deepStrictEqual(topologyWarnings(two), [
      "bucket set quorum: the loss of one of its 2 regions stops all writes: a bucket in a third region keeps them going"
    ])
    const all = topologyOf(withChange((d) => (d.bucketSets = { quorum: { writes: 3 } })))
    assert.match(topologyWarnings(all)[0]!, /the loss of one of its 3 regions stops all writes: write writes: 2$/)
    const one = topologyOf(withChange((d) => (d.buckets.splice(1), d.regions.splice(1))))
    assert.deepStrictEqual(topologyWarnings(one), [])
    const zones = withChange((d) => {
      d.buckets = ["az1", "az2"].map((zone) => ({ name: zone, region: "us-east-1", zone, url: `file:${zone}` }))
    })
    const four = ["a", "b", "c", "d"].map((region) => ({ name: region, region, url: `memory:` }))
    const even = topologyOf(JSON.stringify({ ...RIGHT, regions: four.map(({ name }) => ({ name })), buckets: four }))
    assert.match(topologyWarnings(even)[0]!, /waits for 3 of 4 regions, .* the loss of 1, as with 3 regions, .* for 2$/)
    assert.match(topologyWarnings(topologyOf(zones))[0]!, /one of 2 makes a segment durable: .*failureDomain: zone$/)
  })

  it("has the values of its references in URLs, and never in messages", () => {
    const references = new Map([
      ["${env:DIRECTORY}", { text: "a b" }],
      ["${env:WHOLE}", { text: "s3://orders?region=eu-west-1" }],
      ["${env:PASSWORD}", { text: "p/w:1" }],
      ["${env:GONE}", { problem: "${env:GONE}: there is no such variable" }]
    ])
    const parsed = parseTopology(
      withChange((d) => {
        d.buckets[0].url = "file:///srv/${env:DIRECTORY}"
        d.buckets[1].url = "${env:WHOLE}"
        d.metadata.url = "postgres://app:${env:PASSWORD}@db/x"
      }),
      "/etc/meridian/topology.yaml",
      references
    )
    if (Result.isFailure(parsed)) throw parsed.failure
    const { buckets, metadata } = parsed.success
    assert.deepInclude(buckets[0]!.location, { directory: "/srv/a b" })
    assert.deepInclude(buckets[1]!.location, { kind: "s3", bucket: "orders", region: "eu-west-1" })
    assert.strictEqual(metadata.kind, "postgres")
    const wrong = parseTopology(
      withChange((d) => {
        d.buckets[0].url = "s3://${env:PASSWORD}/x"
        d.buckets[1].url = "${env:GONE}"
        d.metadata.url = "sqlite:///${env:PASSWORD}#"
      }),
      "t.yaml",
      references
    )
    assert.isTrue(Result.isFailure(wrong))
    const problems = Result.isFailure(wrong) ? wrong.failure.problems : []
    assert.deepStrictEqual(
      problems.map(({ path }) => path),
      ["buckets[0].url", "buckets[1].url", "metadata.url"]
    )
    assert.match(problems[0]!.message, /\$\{env:PASSWORD\}/)
    assert.match(problems[1]!.message, /there is no such variable/)
    for (const { message } of problems) assert.notMatch(message, /p\/w|p%2Fw/)
  })

  it("takes relative paths from the file's own directory", () => {
    const topology = topologyOf(JSON.stringify(RIGHT))
    assert.deepInclude(topology.buckets[2]!.location, { directory: "/etc/meridian/ireland" })
    assert.deepStrictEqual(topology.metadata, { kind: "sqlite", file: "/etc/meridian/meta.db", fsync: true })
  })

  it("counts zones as failure domains where the set says so", () => {
    const topology = topologyOf(
      withChange((document) => {
        document.regions = [{ name: "us-east-1", zones: ["az1", "az2", "az3"] }]
        document.buckets = ["az1", "az2", "az3"].map((zone) => ({
          name: zone,
          region: "us-east-1",
          zone,
          url: `file:///srv/${zone}`
        }))
        document.bucketSets = { quorum: { failureDomain: "zone" } }
      })
    )
    assert.strictEqual(topology.bucketSets.get("quorum")?.writes, 2)
    assert.strictEqual(failureDomainOf(topology.buckets[0]!, "zone"), "us-east-1/az1")
    assert.strictEqual(failureDomainOf(topology.buckets[0]!, "region"), "us-east-1")
  })

  it("moves segments from zones to other buckets where the set says so", () => {
    const zones = ["az1", "az2", "az3"]
    const topology = topologyOf(
      withChange((document) => {
        document.regions = [{ name: "us-east-1", zones }]
        document.buckets = [
          ...zones.map((zone) => ({ name: zone, region: "us-east-1", zone, url: `file:///srv/${zone}` })),
          { name: "regional", region: "us-east-1", url: "file:///srv/regional" }
        ]
        document.bucketSets = {
          quorum: { failureDomain: "zone", movesTo: ["regional"] },
          other: { buckets: ["regional"], movesTo: ["az1"], holdSeconds: 3_600 }
        }
      })
    )
    assert.deepStrictEqual(topology.bucketSets.get("quorum"), {
      name: "quorum",
      buckets: zones,
      writes: 2,
      failureDomain: "zone",
      moves: { to: ["regional"], holdMs: regionLimits.zoneHoldMs }
    })
    assert.deepStrictEqual(topology.bucketSets.get("other")?.moves, { to: ["az1"], holdMs: 3_600_000 })
  })

  it("is found by an agent's flags, or says what they should be", () => {
    const topology = topologyOf(JSON.stringify(RIGHT))
    assert.deepStrictEqual(agentPlace(topology, { region: "us-east-1" }), { region: "us-east-1", zone: "az1" })
    assert.deepStrictEqual(agentPlace(topology, { region: "us-east-1", zone: "az2" }), {
      region: "us-east-1",
      zone: "az2"
    })
    assert.deepStrictEqual(agentPlace(topology, { region: "us-west-2" }), { region: "us-west-2", zone: "us-west-2" })
    assert.deepInclude(agentPlace(topology, { region: "us-east-2" }), { path: "--region" })
    assert.deepInclude(agentPlace(topology, { region: "us-east-1", zone: "az9" }), { path: "--zone" })
  })

  it("can be written with URLs that mean any path", () => {
    for (const path of ["/srv/a b/c%20d?e#f", "relative/ä", "/"]) {
      const location = parseBucketUrl(fileBucketUrl(path, "no-fsync"), "/base")
      assert.deepStrictEqual(location, {
        kind: "file",
        directory: path.startsWith("/") ? path : `/base/${path}`,
        fsync: false
      })
    }
    assert.strictEqual(sqliteUrl("/srv/m.db", "fsync"), "sqlite:///srv/m.db?fsync=true")
  })

  it("has the first region as its home, or the one that it names", () => {
    assert.strictEqual(topologyOf(JSON.stringify(RIGHT)).home, "us-east-1")
    assert.strictEqual(topologyOf(withChange((d) => (d.metadata.home = "eu-west-1"))).home, "eu-west-1")
  })

  it("gives an agent its own region's database servers first, then the others in order", () => {
    const endpoints = ["us-east-1", "us-west-2", "eu-west-1", "us-west-2"].map((region, index) => ({
      region,
      url: `postgres://app@db${index}/x`
    }))
    const { metadata } = topologyOf(withChange((d) => (d.metadata = { url: "postgres://app@any/x", endpoints })))
    if (metadata.kind !== "postgres") return assert.fail(metadata.kind)
    assert.strictEqual(metadata.migrate, "auto")
    const hostsFor = (region: string) => endpointsFor(metadata.endpoints, region).map(({ host }) => host)
    assert.deepStrictEqual(hostsFor("us-west-2"), ["db1", "db3", "db0", "db2", "any"])
    assert.deepStrictEqual(hostsFor("eu-west-1"), ["db2", "db0", "db1", "db3", "any"])
    assert.deepStrictEqual(
      metadata.endpoints.map(({ field }) => field),
      [0, 1, 2, 3].map((index) => `metadata.endpoints[${index}].url`).concat("metadata.url")
    )
  })

  it("places the database by the database's own names of regions", () => {
    const url = "postgres://app@db/x"
    const regionsOf = (regions?: Record<string, string>) =>
      databaseRegions(
        topologyOf(withChange((d) => (d.metadata = { url, ...(regions === undefined ? {} : { regions }) })))
      )
    assert.deepStrictEqual(regionsOf(), { regions: ["us-east-1", "us-west-2", "eu-west-1"], home: "us-east-1" })
    assert.deepStrictEqual(regionsOf({ "us-east-1": "aws-us-east-1", "us-west-2": "aws-us-east-1" }), {
      regions: ["aws-us-east-1", "eu-west-1"],
      home: "aws-us-east-1"
    })
  })

  it("gives the database a secondary region, unless that maps to its primary region", () => {
    const secondaryOf = (name: string) => {
      const metadata = { url: "postgres://app@db/x", secondary: "us-west-2", regions: { "us-west-2": name } }
      return databaseRegions(topologyOf(withChange((d) => (d.metadata = metadata)))).secondary
    }
    assert.strictEqual(secondaryOf("aws-us-west-2"), "aws-us-west-2")
    assert.isUndefined(secondaryOf("us-east-1"))
  })

  it("has the flush settings of the class that its quorum is of, where it writes none of its own", () => {
    const flushOf = (urls: ReadonlyArray<string>, more: Record<string, unknown> = {}) => {
      const buckets = urls.map((url, index) => ({ name: `b${index}`, region: "r", url }))
      const { settings } = topologyOf(
        JSON.stringify({ cluster: "c", regions: [{ name: "r" }], buckets, metadata: { url: "memory:" }, ...more })
      )
      return [settings.flushIntervalMs, settings.putBudgetPerSecond]
    }
    const express = "s3://name--use1-az4--x-s3/"
    assert.deepStrictEqual(flushOf(["file:a", "memory:"]), [250, 0])
    assert.deepStrictEqual(flushOf([express]), [25, 40])
    for (const regional of ["s3://bucket/", "gs://bucket/", "az://account/container/"]) {
      assert.deepStrictEqual(flushOf([express, regional, "file:a"]), [250, 4])
    }
    const onlyExpress = { bucketSets: { quorum: { buckets: ["b0"] } } }
    assert.deepStrictEqual(flushOf([express, "s3://bucket/"], onlyExpress), [25, 40])
    assert.deepStrictEqual(flushOf([express], { settings: { "put.budget.per.second": 7 } }), [25, 7])
  })

  it("in docs/reference/configuration.md is right, and every field of it is described there", () => {
    const page = readFileSync(new URL("../../../../docs/reference/configuration.md", import.meta.url), "utf8")
    const example = /```yaml\n([\s\S]*?)```/.exec(page)?.[1]
    assert.isDefined(example)
    const topology = topologyOf(example!)
    assert.lengthOf(topology.buckets, 3)
    assert.strictEqual(topology.settings.numPartitions, 12)
    for (const field of [
      "cluster",
      "regions[].zones",
      "buckets[].zone",
      "buckets[].credentials",
      "buckets[].encryptionKey",
      "buckets[].requesterPays",
      "buckets[].proxy",
      "bucketSets.NAME.writes",
      "metadata.url",
      "metadata.endpoints[].region",
      "metadata.endpoints[].url",
      "metadata.home",
      "metadata.secondary",
      "metadata.regions",
      "metadata.passwordCommand",
      "metadata.migrate",
      "settings"
    ]) {
      assert.include(page, `\`${field}\``)
    }
  })
})
