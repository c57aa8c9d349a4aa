/**
 * Goal: `meridian cost` counts what agents count, says what is missing, and refuses what makes no sense with the flag and the
 * fix. Method: written /metrics of two agents, a real HTTP server between two looks, topologies as text.
 */
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { parseTopology, type Topology } from "#regions/topology/topology.ts"
import { measureByPlacement, planByPlacement } from "#reports/cost/by-placement.ts"
import { type CostReport } from "#reports/cost/estimate.ts"
import { computeLoad, type Measured, parseSamples, type Reading } from "#reports/cost/measured-load.ts"
import { LIST_PRICES } from "#reports/cost/prices.ts"
import { measure, parseAddresses } from "../../../../../bin/commands/cost/agent-metrics.ts"
import { type CostFlags, flagProblem, run } from "../../../../../bin/commands/cost/cost.ts"
import { jsonReport, textReport } from "../../../../../bin/commands/cost/report.ts"
import { listenInScope } from "../../../../support/local-server.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const MIB = 1024 ** 2

const FLAGS: CostFlags = {
  config: "t.yaml",
  from: undefined,
  seconds: 10,
  produceMibPerSecond: undefined,
  agents: undefined,
  consumersFanout: undefined,
  flushIntervalMs: undefined,
  retentionHours: 24,
  prices: undefined,
  priceAs: undefined,
  betweenRegions: "direct"
}

const topologyText = (urls: ReadonlyArray<string>, settings: Record<string, number> = {}): string =>
  JSON.stringify({
    cluster: "c",
    regions: [{ name: "east" }, { name: "west" }],
    buckets: urls.map((url, index) => ({ name: `b${index}`, region: ["east", "west"][index], url })),
    metadata: { url: "memory:" },
    settings
  })

/** Nothing is merged, and garbage is deleted at once. */
const withoutUpkeep = (topology: Topology): Topology => ({
  ...topology,
  settings: { ...topology.settings, mergeDelayMs: 0, freeDelayMs: 0 }
})

const topologyOf = (...args: Parameters<typeof topologyText>): Topology => withoutUpkeep(parsedTopologyOf(...args))

const parsedTopologyOf = (...args: Parameters<typeof topologyText>): Topology => {
  const parsed = parseTopology(topologyText(...args), "t.yaml")
  if (Result.isFailure(parsed)) throw parsed.failure
  return parsed.success
}

const planOf = (options, topology, prices) => planByPlacement({ options, topology, prices })
const measureOf = (measured, basis) => measureByPlacement({ placements: [], ...measured }, basis)

const S3 = ["s3://one-bucket/", "s3://two-bucket/"]

/** What an agent shows that has written `segments` of 1 MiB, and read as many blocks of its own region. */
const metricsOf = (agent: string, region: string, segments: number, alive = 1): string => {
  const labels = `agent="${agent}",region="${region}",zone="z"`
  const own = region === "east" ? "b0" : "b1"
  return [
    "# HELP meridian_ready 1 while /ready answers 200.",
    `meridian_ready{${labels}} 1`,
    `meridian_members{${labels},member_region="${region}"} ${alive}`,
    `meridian_produce_bytes_total{${labels}} ${segments * MIB}`,
    `meridian_fetch_bytes_total{${labels}} ${3 * segments * MIB}`,
    `meridian_segments_written_total{${labels}} ${segments}`,
    `meridian_segment_bytes_sum{${labels}} ${segments * MIB}`,
    ...["b0", "b1"].flatMap((bucket) => [
      `meridian_bucket_requests_total{bucket="${bucket}",operation="put",${labels}} ${segments}`,
      `meridian_bucket_bytes_total{bucket="${bucket}",operation="put",${labels}} ${segments * MIB}`
    ]),
    `meridian_bucket_requests_total{bucket="${own}",operation="get",${labels}} ${segments}`,
    `meridian_bucket_requests_total{bucket="${own}",operation="head",${labels}} ${segments}`,
    `meridian_bucket_bytes_total{bucket="${own}",operation="get",${labels}} ${segments * MIB}`,
    `meridian_block_bytes_read_total{from="agent_other_zone",${labels}} ${segments * 10}`,
    `meridian_block_bytes_read_total{from="agent",${labels}} 77`,
    ""
  ].join("\n")
}

const lookAt = (seconds: number, text: string): Reading => ({
  url: "http://agent/metrics",
  atMs: seconds * 1_000,
  samples: parseSamples(text)
})

const measuredOf = (alive = 1): Measured => {
  const east = [metricsOf("e1", "east", 100, alive), metricsOf("e1", "east", 140, alive)] as const
  const west = [metricsOf("w1", "west", 0), metricsOf("w1", "west", 10)] as const
  const measured = computeLoad([lookAt(0, east[0]), lookAt(1, west[0])], [lookAt(10, east[1]), lookAt(11, west[1])])
  if (typeof measured === "string") throw new Error(measured)
  return measured
}

/** The text that is there instead of what was asked. */
const problemIn = (answer: unknown): string => (typeof answer === "string" ? answer : "none")

const reported = (report: CostReport | string): CostReport => {
  if (typeof report === "string") throw new Error(report)
  return report
}

describe("the load of running agents", () => {
  it("attributes the bytes of a relayed PUT to its author's region", () => {
    const readingOf = (region: string, direction: string, segments: number): Reading => {
      const relayed = `meridian_forwarded_put_bytes_total{bucket="b0",direction="${direction}"} ${segments * MIB}`
      return lookAt(segments, `${metricsOf(region, region, 3 * segments)}${relayed}\n`)
    }
    const readings = (segments: number) => [readingOf("east", "stored", segments), readingOf("west", "sent", segments)]
    const { load } = computeLoad(readings(0), readings(1))
    const putBytes = load.buckets.filter(({ bucket }) => bucket === "b0").map((each) => each.putBytes / MIB)
    assert.deepStrictEqual(putBytes, [2, 4])
  })

  it("is what their counters grew by, each by its own time", () => {
    const { load, agents, unseen, consumedBytes } = measuredOf()
    assert.strictEqual(consumedBytes, 15 * MIB)
    assert.deepStrictEqual(unseen, [])
    assert.deepStrictEqual(agents, [
      { name: "e1", region: "east", segments: 4, bytes: 4 * MIB },
      { name: "w1", region: "west", segments: 1, bytes: MIB }
    ])
    assert.strictEqual(load.producedBytes, 5 * MIB)
    assert.deepStrictEqual(load.betweenZones, [
      { region: "east", bytes: 40 },
      { region: "west", bytes: 10 }
    ])
    const none = { lists: 0 }
    assert.deepStrictEqual(load.buckets, [
      { ...none, bucket: "b0", agentRegion: "east", puts: 4, gets: 8, putBytes: 4 * MIB, getBytes: 4 * MIB },
      { ...none, bucket: "b1", agentRegion: "east", puts: 4, gets: 0, putBytes: 4 * MIB, getBytes: 0 },
      { ...none, bucket: "b0", agentRegion: "west", puts: 1, gets: 0, putBytes: MIB, getBytes: 0 },
      { ...none, bucket: "b1", agentRegion: "west", puts: 1, gets: 2, putBytes: MIB, getBytes: MIB }
    ])
  })

  it("says which agents it did not see", () => {
    const report = reported(measureOf(measuredOf(3), { options: FLAGS, topology: topologyOf(S3), prices: LIST_PRICES }))
    assert.include(report.warnings[0], "east has 3 agents and 1 was queried")
    const { load, agents, unseen } = measuredOf()
    const onlyEast = { load, agents: agents.slice(0, 1), unseen }
    const half = reported(measureOf(onlyEast, { options: FLAGS, topology: topologyOf(S3), prices: LIST_PRICES }))
    assert.include(half.warnings[0], "no agent of west was queried")
  })

  it("reports the agents that it did not query even if they serve no clients, or run in a region with buckets only", () => {
    const members = Object.entries({ east: 3, west: 1 }).map(
      ([region, count]) => `meridian_members{member_region="${region}"} ${count}\n`
    )
    const metrics = metricsOf("e1", "east", 0) + members.join("")
    const measured = computeLoad([lookAt(0, metrics)], [lookAt(1, metrics)]) as Measured
    const topology = {
      ...parsedTopologyOf(S3),
      regions: [
        { name: "east", zones: [] },
        { name: "west", zones: [], agents: false }
      ]
    }
    const { warnings } = reported(measureOf(measured, { options: FLAGS, topology, prices: LIST_PRICES }))
    assert.include(warnings[0], "east has 3 agents and 1 was queried")
    assert.include(warnings[1], "west has 1 agent and 0 were queried")
    assert.notInclude(warnings.join(), "no agent runs")
  })

  it("is not told of agents that were started again, asked twice, of another cluster, or none at all", () => {
    const first = lookAt(0, metricsOf("e1", "east", 100))
    const second = lookAt(1, metricsOf("e1", "east", 101))
    assert.match(
      problemIn(computeLoad([second], [lookAt(2, metricsOf("e1", "east", 100))])),
      /^the agent e1 restarted during the measurement/
    )
    assert.match(problemIn(computeLoad([first, first], [second, second])), /^the agent e1 was reached at two addresses/)
    assert.match(
      problemIn(computeLoad([lookAt(0, "up 1")], [lookAt(1, "up 1")])),
      /responds, but not with an agent's metrics$/
    )
    const topology = topologyOf(["s3://one-bucket/"])
    assert.match(
      problemIn(measureOf(measuredOf(), { options: FLAGS, topology, prices: LIST_PRICES })),
      /^--from: the agents use a bucket b1, but the topology has b0: give the agents' topology with --config$/
    )
  })

  it.live("is read over HTTP", () =>
    Effect.gen(function* () {
      let segments = 0
      const server = createServer((request, response) => {
        response.end(request.url === "/metrics" ? metricsOf("e1", "east", (segments += 50)) : "")
      })
      const port = yield* listenInScope(server)
      const measured = yield* measure([`http://127.0.0.1:${port}/metrics`], 0.2)
      server.close()
      server.closeAllConnections()
      // 50 in at least 0.2 s
      assert.isAbove(measured.agents[0]!.segments, 0)
      assert.isAtMost(measured.agents[0]!.segments, 251)
      const away = yield* Effect.flip(measure([`http://127.0.0.1:${port}/metrics`], 0.1))
      assert.match(away.message, /^--from: cannot read the metrics of http:\/\/127\.0\.0\.1:\d+\/metrics: ECONNREFUSED/)
      assert.strictEqual(away.exitCode, 2)
    })
  )
})

describe("the report", () => {
  const measured = () =>
    reported(measureOf(measuredOf(), { options: FLAGS, topology: topologyOf(S3), prices: LIST_PRICES }))

  it("for people has a row for each bucket, the split, the price per GiB, the saving and the sources", () => {
    const text = textReport(measured())
    assert.match(text, /^measured for 10 s; 5\.000 MiB\/s produced through 2 agents\n/)
    // 5 PUTs, 8 GETs: 0.09 + 0.01152; 1 MiB/s from west: 0.0703125; 421.875 GiB kept: 0.01329
    assert.match(text, /\nb0 +east +s3 +5\.00 +8\.00 +0\.00 +5\.000 +4\.000 +421\.9 +0\.1851 +135\.14\n/)
    assert.match(text, /\n\$\/hour +0\.1800 +0\.0144 +0\.0000 +0\.35\d\d +0\.0266 +0\.57\d\d\n/)
    assert.match(text, /\$0\.03\d\d per GiB produced, of which storage for 24 h is \$0\.0015/)
    // 2 of 5 segments are left out: 131.4 dollars a month x 40 %
    assert.match(text, /flush\.interval\.ms 500 instead of 250 would save \$52\.56 of PUTs a month \(40 % of them\)/)
    assert.match(text, /prices of s3: Amazon S3 Standard, us-east-1, as of 2025-04, https:/)
    const azure = planOf({ ...FLAGS, produceMibPerSecond: 1, priceAs: "azure" }, topologyOf(["file:a"]), LIST_PRICES)
    assert.match(textReport(azure), /prices of azure: .*; to be checked: put, get/)
  })

  it("for programs has the same", () => {
    const report = measured()
    const document = jsonReport(report)
    assert.strictEqual(document["dollarsPerMonth"], report.cost.totalPerHour * 730)
    assert.deepStrictEqual(document["dollarsPerHour"], { ...report.cost.perHour, total: report.cost.totalPerHour })
    assert.strictEqual((document["buckets"] as ReadonlyArray<unknown>).length, 2)
    assert.closeTo((document["longerFlushInterval"] as Record<string, number>)["dollarsPerMonthSaved"]!, 52.56, 1e-9)
  })

  it("of a plan follows the topology's flush policy and buckets", () => {
    const plan = { ...FLAGS, produceMibPerSecond: 2 }
    const regional = reported(planOf(plan, topologyOf(S3), LIST_PRICES))
    assert.strictEqual(regional.cost.buckets[0]!.requests.puts, 8)
    const express = ["s3://name--use1-az4--x-s3/", "s3://name--use1-az5--x-s3/"]
    assert.strictEqual(reported(planOf(plan, topologyOf(express), LIST_PRICES)).cost.buckets[0]!.requests.puts, 80)
    const budget = topologyOf(S3, { "put.budget.per.second": 1 })
    assert.strictEqual(reported(planOf(plan, budget, LIST_PRICES)).cost.buckets[0]!.requests.puts, 2)
    const slower = planOf({ ...plan, flushIntervalMs: 1_000, agents: 8 }, topologyOf(S3), LIST_PRICES)
    assert.strictEqual(reported(slower).cost.buckets[0]!.requests.puts, 8)
  })

  it("of a plan has the requests of merging in each region, and what waits to be freed", () => {
    const reportOf = (retentionHours: number, settings = {}) => {
      const plan = { ...FLAGS, produceMibPerSecond: 8, consumersFanout: 0, retentionHours }
      return reported(planOf(plan, parsedTopologyOf(S3, settings), LIST_PRICES))
    }
    const figuresOf = ({ cost: { buckets } }: CostReport) => {
      const { requests, storedBytes } = buckets[1]!
      return { puts: requests.puts, gets: requests.gets, hours: storedBytes / (8 * MIB * 3_600) }
    }
    const [merged, unmerged] = [reportOf(24), reportOf(24, { "merge.delay.ms": 0 })]
    assert.deepStrictEqual(figuresOf(merged), { puts: 8 + 2, gets: 16, hours: 24 + 2 * 25 })
    assert.deepStrictEqual(figuresOf(unmerged), { puts: 8, gets: 0, hours: 24 + 25 })
    assert.deepStrictEqual(figuresOf(reportOf(0.5, { "storage.free.delay.ms": 1_800_000 })), {
      puts: 8,
      gets: 0,
      hours: 1
    })
    assert.strictEqual(merged.cost.perHour.transfer, unmerged.cost.perHour.transfer)
    // A longer interval saves none of the PUTs of merges.
    assert.include(textReport(unmerged), "would save $105.12 of PUTs a month (50 % of them)")
    assert.include(textReport(merged), "would save $105.12 of PUTs a month (40 % of them)")
  })

  it("of a plan includes the second merge if there are too many partitions for one", () => {
    const mergeOf = (partitions: number, retentionHours = 168) => {
      const plan = { ...FLAGS, produceMibPerSecond: 64, consumersFanout: 0, partitions, retentionHours }
      const { requests } = reported(planOf(plan, parsedTopologyOf(S3), LIST_PRICES)).cost.buckets[1]!
      return { merges: requests.getBytes / (64 * MIB), gets: requests.gets }
    }
    // The agents write eight segments a second. Each group of partitions reads each segment once.
    assert.deepStrictEqual(mergeOf(16), { merges: 1, gets: 8 })
    assert.deepStrictEqual(mergeOf(128), { merges: 1, gets: 8 * 8 })
    assert.deepStrictEqual(mergeOf(8_192, 12), { merges: 1, gets: 8 * 32 })
    // The first merge writes runs of 256 KiB, and a plan of the second merge takes eight partitions.
    assert.deepStrictEqual(mergeOf(8_192), { merges: 2, gets: 8 * 32 + 32 })
  })

  it("of a measurement does not keep what a merge has just put for the retention", () => {
    const { load, ...others } = measuredOf()
    const storedWith = (putBytes: number) => {
      const merge = { bucket: "b0", agentRegion: "east", puts: 1, gets: 0, lists: 0, putBytes, getBytes: 0 }
      const during = { ...others, load: { ...load, buckets: [...load.buckets, merge] } }
      const basis = { options: FLAGS, topology: parsedTopologyOf(S3), prices: LIST_PRICES }
      return reported(measureOf(during, basis)).cost.buckets[0]!.storedBytes / (5 * MIB * 3_600)
    }
    assert.deepStrictEqual([storedWith(0), storedWith(64 * MIB)], [24 + 2 * 25, 24 + 2 * 25])
  })

  it("of zones prices moves, and a month of segments where they lie", () => {
    const urls = ["s3://n--use1-az4--x-s3/", "s3://n--use1-az5--x-s3/", "s3://n--use1-az6--x-s3/", "s3://regional/"]
    const topology = parseTopology(
      JSON.stringify({
        cluster: "c",
        regions: [{ name: "east", zones: ["a", "b", "c"] }],
        buckets: urls.map((url, index) => ({
          name: `b${index}`,
          region: "east",
          ...(index < 3 ? { zone: "abc"[index] } : {}),
          url
        })),
        bucketSets: { quorum: { buckets: ["b0", "b1", "b2"], failureDomain: "zone", movesTo: ["b3"] } },
        metadata: { url: "memory:" }
      }),
      "t.yaml"
    )
    if (Result.isFailure(topology)) throw topology.failure
    const plan = { ...FLAGS, produceMibPerSecond: 40, retentionHours: 730, consumersFanout: 0 }
    const report = reported(planOf(plan, withoutUpkeep(topology.success), LIST_PRICES))
    const [zone, , , regional] = report.cost.buckets
    // 40 MiB/s for 21.5 min in a zone; for a month behind them: 102,656.25 GiB
    assert.closeTo(zone!.storedBytes, 40 * MIB * 1_290, 1)
    assert.closeTo(regional!.perHour.storage * 730, 102_656.25 * 0.023, 1e-6)
    // 40 segments a second: 144,000 PUTs an hour, and as many looks for them
    assert.closeTo(regional!.perHour.put, 144 * 0.005, 1e-9)
    assert.closeTo(regional!.perHour.get, 144 * 0.0004, 1e-9)
    const text = textReport(report)
    assert.include(text, "note: segments stay in b0, b1, b2 for 22 min, and in b3 after that\n")
    // 2 x 40 requests' worth: three zones at 0.00113 and a bucket at 0.005, half of them
    const saved = 144 * 730 * (3 * 0.00113 + 0.005) * 0.5
    assert.include(text, `would save $${saved.toFixed(2)} of PUTs a month (50 %`)

    // Ten outputs of merges a second pass the zones as well.
    const merged = reported(planOf(plan, topology.success, LIST_PRICES)).cost.buckets
    assert.deepStrictEqual(
      merged.map(({ requests }) => requests.puts),
      [50, 50, 50, 50]
    )
    assert.closeTo(merged[0]!.storedBytes, 2 * zone!.storedBytes, 1)

    const load = {
      buckets: [{ bucket: "b3", agentRegion: "east", puts: 1, gets: 0, lists: 0, putBytes: 70, getBytes: 0 }],
      producedBytes: 100,
      segmentBytes: 100,
      betweenZones: []
    }
    const agents = [{ name: "a", region: "east", segments: 1, bytes: 100 }]
    const warnings = (moved: number) => {
      const measured = { load: { ...load, buckets: [{ ...load.buckets[0]!, putBytes: moved }] }, agents, unseen: [] }
      const basis = { options: FLAGS, topology: topology.success, prices: LIST_PRICES }
      return reported(measureOf(measured, basis)).warnings.filter((warning) => warning.includes("moved to b3"))
    }
    assert.lengthOf(warnings(0), 1)
    assert.lengthOf(warnings(90), 0)
    assert.lengthOf(warnings(130), 1)
  })

  it("of directories is free, or as if they were something else", () => {
    const topology = topologyOf(["file:a", "file:b"], { "flush.interval.ms": 0 })
    const plan = { ...FLAGS, produceMibPerSecond: 2 }
    assert.match(
      problemIn(planOf(plan, topology, LIST_PRICES)),
      /is 0 and there is no put\.budget.*give --flush-interval$/
    )
    const free = reported(planOf({ ...plan, flushIntervalMs: 250 }, topology, LIST_PRICES))
    assert.strictEqual(free.cost.totalPerHour, 0)
    assert.match(textReport(free), /would save nothing/)
    const asS3 = reported(planOf({ ...plan, flushIntervalMs: 250, priceAs: "s3" }, topology, LIST_PRICES))
    assert.isAbove(asS3.cost.perHour.put, 0)
    assert.include(asS3.warnings, "local buckets are priced as s3")
  })

  it("of nothing produced has no price per GiB", () => {
    const none = reported(planOf({ ...FLAGS, produceMibPerSecond: 0 }, topologyOf(S3), LIST_PRICES))
    assert.include(textReport(none), "nothing is produced, so there is no price per GiB")
    assert.isNull(jsonReport(none).dollarsPerGibProduced)
  })
})

describe("wrong flags", () => {
  it("are named with the fix", () => {
    const problemOf = (flags: Partial<CostFlags>) => flagProblem({ ...FLAGS, ...flags })
    assert.isUndefined(problemOf({}))
    assert.isUndefined(problemOf({ produceMibPerSecond: 1, agents: 3, consumersFanout: 2, flushIntervalMs: 50 }))
    assert.match(problemOf({ produceMibPerSecond: 1, agents: 0 })!, /^--agents 0 is out of range/)
    assert.match(
      problemOf({ from: "a", produceMibPerSecond: 1 })!,
      /^--from measures a load and .* plans one: give only one of them$/
    )
    assert.match(
      problemOf({ flushIntervalMs: 50 })!,
      /^--flush-interval applies only to a planned load: add --produce-mib/
    )
  })

  it("with addresses that are none, or twice the same", () => {
    assert.deepStrictEqual(parseAddresses("127.0.0.1:8080, http://host:1/metrics"), [
      "http://127.0.0.1:8080/metrics",
      "http://host:1/metrics"
    ])
    assert.match(problemIn(parseAddresses("a:1,,b:1")), /^"" is not an address: write http:\/\/host:8080/)
    assert.match(problemIn(parseAddresses("http://")), /is not an address/)
    assert.match(problemIn(parseAddresses("a:1,http://a:1/")), /^has a duplicate address/)
  })

  it.live("and files that are none", () =>
    Effect.gen(function* () {
      const directory = temporaryDirectory()
      const config = join(directory, "t.yaml")
      writeFileSync(config, topologyText(S3))
      const messageOf = (flags: Partial<CostFlags>) =>
        Effect.map(Effect.flip(run({ ...FLAGS, config, produceMibPerSecond: 1, ...flags })), ({ message }) => message)
      const prices = join(directory, "prices.json")
      assert.match(yield* messageOf({ prices }), /^--prices: cannot read .*: there is no such file/)
      writeFileSync(prices, "{")
      assert.match(yield* messageOf({ prices }), /^--prices .*prices\.json: this is neither YAML nor JSON: line 1/)
      writeFileSync(prices, '{ "s3": { "putt": 1 } }')
      assert.match(yield* messageOf({ prices }), /^--prices .*: s3\.putt: no such price \(did you mean "put"\?\)/)
      writeFileSync(prices, Buffer.from('\uFEFF{ "s3": { "put": 1 } }', "utf16le"))
      assert.match(yield* messageOf({ prices }), /^--prices: .*prices\.json is saved as UTF-16: save it as UTF-8/)
      assert.match(yield* messageOf({ produceMibPerSecond: undefined }), /^the load is not specified: give --from/)
      assert.match(yield* messageOf({ config: join(directory, "no.yaml") }), /no\.yaml/)
    })
  )
})

describe("the way to other regions' buckets", () => {
  const parsed = parseTopology(
    JSON.stringify({
      cluster: "c",
      regions: [{ name: "google", agents: false }, { name: "east", zones: ["a", "b"] }, { name: "west" }],
      buckets: [
        { name: "google", region: "google", url: "gs://three-bucket" },
        { name: "east", region: "east", url: S3[0] },
        { name: "west", region: "west", url: S3[1] }
      ],
      metadata: { url: "memory:" }
    }),
    "t.yaml"
  )
  /** One GiB an hour. */
  const planned = (betweenRegions: CostFlags["betweenRegions"]) =>
    planOf(
      { ...FLAGS, produceMibPerSecond: 1024 / 3600, betweenRegions },
      withoutUpkeep(Result.getOrThrow(parsed)),
      LIST_PRICES
    ) as CostReport

  it("adds nothing where it is direct, and no agent is planned where there are buckets only", () => {
    const { agents, cost } = planned("direct")
    assert.strictEqual(agents, 2)
    // Each byte leaves AWS once, and goes to the other region of AWS once.
    assert.isAtLeast(cost.perHour.transfer, 0.09 + 0.02)
    assert.isAtMost(cost.perHour.transfer - cost.archivePerHour!, 0.09 + 0.02)
  })

  it("includes only the transfer allowance of merging for a region without agents, and names the remedy", () => {
    const topology = Result.getOrThrow(parsed)
    const reportOf = (settings: Partial<Topology["settings"]>, produceMibPerSecond = 100) => {
      const changed = { ...topology, settings: { ...topology.settings, ...settings } }
      return planOf({ ...FLAGS, produceMibPerSecond }, changed, LIST_PRICES) as CostReport
    }
    const sentMib = ({ cost }: CostReport): number => cost.buckets[0]!.requests.putBytes / MIB
    const limited = reportOf({})
    assert.closeTo(sentMib(limited), 100 + 10 + 1, 1e-9)
    assert.closeTo(sentMib(reportOf({ mergeTransferPercent: 100 })), 200, 1e-9)
    assert.closeTo(sentMib(reportOf({}, 0.25)), 0.5, 1e-9)
    assert.match(textReport(limited), /no agent runs in google, .* 11 % of the produced bytes: .*--roles background/)
    assert.notInclude(textReport(reportOf({ mergeDelayMs: 0 })), "no agent runs")
    // The merged topics' original bytes stay in the shared segments.
    const { storedBytes } = reportOf({ freeDelayMs: 0 }).cost.buckets[1]!
    assert.closeTo(storedBytes / (MIB * 3_600 * FLAGS.retentionHours), 111, 1e-6)
  })

  it.each([
    [
      "interface-endpoints",
      3 * 0.01 + 0.01,
      /\$29.20 of the monthly transfer .* interface endpoints[^]*agents' own cloud/
    ],
    ["nat", 3 * 0.045 + 2 * 0.045, /\$164.25 of the monthly transfer cost is for NAT gateways/]
  ] as const)("adds hours and bytes of %s", (way, added, text) => {
    const report = planned(way)
    assert.closeTo(report.cost.totalPerHour - planned("direct").cost.totalPerHour, added, 1e-9)
    assert.match(textReport(report), text)
    assert.closeTo(jsonReport(report).dollarsPerHourBetweenRegions, added, 1e-9)
  })
})

describe("the cost by placement", () => {
  const plan = (flags) =>
    planOf({ ...FLAGS, produceMibPerSecond: 50, agents: 6, ...flags }, parsedTopologyOf(S3), LIST_PRICES)

  it("compares a planned load under every placement, and a local topic pays for one copy and no transfer", () => {
    const [quorum, local] = [plan({}), plan({ placement: "local:west" })]
    assert.deepStrictEqual(
      quorum.placements.map(({ placement, dollarsPerHour }) => [placement, dollarsPerHour]),
      [
        ["quorum", quorum.cost.totalPerHour],
        ["async", quorum.cost.totalPerHour],
        ["local:east", local.cost.totalPerHour],
        ["local:west", local.cost.totalPerHour]
      ]
    )
    assert.isTrue(local.cost.buckets.every(({ perHour }) => perHour.transfer === 0))
    assert.isBelow(local.cost.perHour.transfer, local.cost.archivePerHour!, "only the archive leaves the region")
    assert.closeTo(local.cost.perHour.storage * 2, quorum.cost.perHour.storage, 1e-9)
    assert.match(textReport(local), /local:west \(above\) +\d+\.\d\d +7\d %/)
    assert.strictEqual(jsonReport(local).placement, "local:west")
  })

  it("refuses a placement that the topology cannot provide, and one without a planned load", () => {
    assert.include(plan({ placement: "near" }), "--placement near: give quorum, async or local:REGION")
    assert.match(plan({ placement: "local:south" }), /^--placement local:south: .*east, west/)
    assert.include(flagProblem({ ...FLAGS, placement: "async" }), "--placement applies only to a planned load")
  })

  it("plans inline writes as one pack every 10 s, and refuses a load above their budget", () => {
    const inline = plan({ inline: true, produceMibPerSecond: 0.003, retentionHours: 0.01 })
    assert.closeTo(inline.cost.buckets[0].requests.puts, 0.1, 1e-9)
    assert.match(textReport(inline), /inline \(above\) +\d\.\d\d +(99|100) %/)
    assert.include(plan({ inline: true }), "6 agents write at most 48 MiB/s inline")
    assert.include(plan({ inline: true, placement: "local:west" }), "cannot be combined")
  })

  it("charges an inline byte for its ways to the sequencer, the database's replicas and the other regions", () => {
    const { cost } = plan({ inline: true, produceMibPerSecond: 1 })
    // 1 MiB/s to another region costs $0.0703 an hour.
    assert.closeTo(cost.inlinePerHour, (1 / 2 + 1 + 1) * 0.0703, 1e-3)
  })

  it("adds the whole inline budget to the cost of 50 MiB/s for blocked producers, which is a fifth", () => {
    const regions = ["east", "west", "north"]
    const document = {
      cluster: "three",
      regions: regions.map((name) => ({ name })),
      buckets: regions.map((name) => ({ name, region: name, url: `s3://${name}-bucket/` })),
      metadata: { url: "memory:" }
    }
    const topology = Result.getOrThrow(parseTopology(JSON.stringify(document), "t.yaml"))
    const report = planOf({ ...FLAGS, produceMibPerSecond: 50, agents: 6, retentionHours: 24 }, topology, LIST_PRICES)
    assert.closeTo(report.blockedPerHour / report.cost.totalPerHour, 0.2, 0.02)
    assert.include(textReport(report), "producers that wait for their responses can add $")
  })

  it("divides a measured load", () => {
    const withLocal = (segments) =>
      `${metricsOf("e1", "east", 4 * segments)}meridian_local_segments_written_total ${segments}\n` +
      `meridian_local_segment_bytes_total ${segments * MIB}\n`
    const measured = computeLoad([lookAt(0, withLocal(0))], [lookAt(10, withLocal(10))])
    const options = { ...FLAGS, retentionHours: 0 }
    const [quorum, local] = measureByPlacement(measured, {
      options,
      topology: topologyOf(S3),
      prices: LIST_PRICES
    }).placements
    assert.deepInclude(quorum, { placement: "quorum", bytesPerSecond: 3 * MIB })
    assert.deepInclude(local, { placement: "local:east", bytesPerSecond: MIB })
    // One PUT a second costs $0.018 an hour, and 1 MiB/s to another region $0.0703.
    assert.closeTo(local.dollarsPerHour, 0.018, 1e-4)
    assert.closeTo(quorum.dollarsPerHour, 3 * (2 * 0.018 + 0.0703), 1e-3)
  })
})
