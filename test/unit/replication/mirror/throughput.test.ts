/** Goal: the forecast gives a verdict only if the evidence decides, and names the setting in the library's own words. */
import { assert, describe, it } from "vitest"
import { type InlineForecast } from "#core/produce/inline/inline-conditions.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type ProduceLoad } from "#core/telemetry/produce-load.ts"
import { type ForwardedConnection } from "#replication/mirror/throughput/agent-observations.ts"
import { buildForecast, type Evidence } from "#replication/mirror/throughput/build-forecast.ts"
import { loadsOfSample } from "#replication/mirror/throughput/source-sample.ts"
import { throughputParagraphs } from "../../../../bin/commands/mirror/throughput-text.ts"
import { linesText } from "../../../../bin/commands/shared/output.ts"
import { loadOf } from "../../../samples/producer-loads.ts"

const between = (lowMs: number, highMs: number) => ({ lowMs, highMs })
const inlineUpTo = (rate: number): InlineForecast => ({ lane: "inline", peakRate: rate, sustainedRate: rate })

const PATHS: Evidence["paths"] = {
  regions: ["home", "far"],
  measured: [
    { region: "home", times: { commit: between(65, 75), quorum: between(230, 250) } },
    { region: "far", times: { commit: between(145, 155), quorum: between(330, 350) } }
  ],
  flushIntervalMs: 250,
  forecastInline: ({ batchBytes }) => (batchBytes <= 65_536 ? inlineUpTo(1e7) : { lane: "segment", reason: "large" })
}

const forecastOf = (evidence: Partial<Evidence>) =>
  buildForecast({
    forwarded: [],
    direct: [],
    otherWriters: [],
    gaps: [],
    paths: PATHS,
    configsOf: () => new Map(),
    ...evidence
  })

const connection = (
  library: string,
  load: ProduceLoad,
  changes: Partial<ForwardedConnection["producer"]> = {}
): ForwardedConnection => ({
  client: { clientId: "shop", principal: "User:shop", host: "10.0.0.1", region: "home", library, version: "" },
  producer: { load, producerId: 7, latencyMs: 2, requestsInFlightMax: 1, isBlocked: false, ...changes },
  sendsOneBatchPerRequest: library === "librdkafka",
  brokerIds: 1
})

const verdictsOf = (evidence: Partial<Evidence>): ReadonlyArray<string> =>
  forecastOf(evidence).producers.shown.map(({ verdict, limit }) => (limit ? `${verdict}: ${limit.advice}` : verdict))

/** 16 records fill a batch of 16 KiB. */
const full = (requestsPerSecond: number, partitions = 1) =>
  loadOf({ requestsPerSecond, records: [16, 16, 9], partitions })
const small = (requestsPerSecond: number) => loadOf({ requestsPerSecond, records: [2, 8] })
const single = (requestsPerSecond: number) => loadOf({ requestsPerSecond, records: [1] })

describe("a forwarded producer", () => {
  it.each<[string, ForwardedConnection, RegExp]>([
    ["Java with full batches", connection("java", full(200)), /^falls-behind: set batch.size=1000000/],
    ["the same rate on ten partitions", connection("java", full(200, 10)), /^keeps-up/],
    [
      "Java with small batches and an unknown limit",
      connection("java", small(500), { latencyMs: 0.5 }),
      /^unknown: set batch.size/
    ],
    ["librdkafka with the same small batches", connection("librdkafka", small(500), { latencyMs: 0.5 }), /^keeps-up/],
    ["Java at a rate that its defaults allow", connection("java", small(100)), /^keeps-up/],
    ["the same without idempotence", connection("java", small(100), { producerId: -1 }), /^unknown/],
    ["aiokafka with full batches", connection("aiokafka", full(40)), /^falls-behind: set max_batch_size=/],
    ["an unknown library at that rate", connection("other", full(40)), /^unknown/],
    ["a loop that waits", connection("kafka-python", single(300)), /^falls-behind: use add_callback/],
    [
      "a loop that waits after a varying number of records",
      connection("java", small(100), { latencyMs: 9 }),
      /^unknown: pass a/
    ],
    [
      "threads that wait",
      connection("java", small(100), { latencyMs: 20, requestsInFlightMax: 3 }),
      /^unknown: pass a/
    ],
    [
      "threads that share each request",
      connection("java", loadOf({ requestsPerSecond: 50, records: [8, 7] })),
      /^unknown: pass a/
    ],
    [
      "a producer that already waits as long",
      connection("java", small(20), { latencyMs: 70, requestsInFlightMax: 3 }),
      /^keeps-up/
    ],
    ["single records with long pauses", connection("java", single(50)), /^unknown: pass a callback/],
    ["single records that overlap", connection("java", single(50), { requestsInFlightMax: 2 }), /^keeps-up/],
    ["single records that are rare", connection("java", single(5)), /^keeps-up/],
    [
      "compressed batches near 16 KiB",
      connection("java", loadOf({ requestsPerSecond: 200, records: [16, 9] }, { isCompressed: true })),
      /^unknown/
    ],
    [
      "frequent transactions",
      connection("java", loadOf({ requestsPerSecond: 10, records: [4, 6] }, { isTransactional: true })),
      /^unknown: put more records/
    ],
    ["a new producer", connection("java", loadOf({ requestsPerSecond: 1, records: [1], seconds: 2 })), /^unknown/]
  ])("%s", (_, forwarded, expected) => assert.match(verdictsOf({ forwarded: [forwarded] }).join(), expected))

  it("is judged by all of its connections, because it may wait for each of them in turn", () => {
    const part = connection("librdkafka", single(5))
    assert.match(verdictsOf({ forwarded: [part, part, part, part] }).join(), /^unknown[^:]*:[^:]*$/)
  })

  it("has one window for all partitions of a broker id if it is librdkafka, so that aliases help", () => {
    const keyed = connection("librdkafka", full(100, 64))
    assert.match(verdictsOf({ forwarded: [keyed] }).join(), /^falls-behind: set batch.size=1000000 and/)
    assert.match(verdictsOf({ forwarded: [{ ...keyed, brokerIds: 16 }] }).join(), /^keeps-up/)
    const withFewPartitions = { ...connection("librdkafka", full(100, 15)), brokerIds: 16 }
    assert.match(verdictsOf({ forwarded: [withFewPartitions] }).join(), /^falls-behind/)
  })

  it("shares the hourly allowance with the producers of other topics, unless it is small", () => {
    const forecast: InlineForecast = { lane: "inline", peakRate: 6e6, sustainedRate: 1e6 }
    const paths = { ...PATHS, forecastInline: () => forecast }
    const verdictOf = (load: ProduceLoad, bytesPerSecond: number) =>
      verdictsOf({
        forwarded: [connection("java", load)],
        otherWriters: [{ count: 500, bytesPerSecond }],
        paths
      }).join()
    assert.match(verdictOf(full(50), 1e5), /^keeps-up/)
    assert.match(verdictOf(full(50), 2e6), /^unknown/)
    assert.match(verdictOf(single(8), 2e6), /^keeps-up/)
  })

  it("has the latency of segments beyond the budget of inline writes, or without them", () => {
    const forwarded = [connection("java", full(60))]
    const verdictWith = (forecast: InlineForecast) =>
      verdictsOf({ forwarded, paths: { ...PATHS, forecastInline: () => forecast } }).join()
    assert.match(verdictWith(inlineUpTo(1e7)), /^keeps-up/)
    assert.match(verdictWith(inlineUpTo(1e5)), /^falls-behind/)
    assert.match(verdictWith({ lane: "segment", reason: "off" }), /^falls-behind/)
  })
})

describe("a producer at the source", () => {
  it.each<[string, number, ProduceLoad, RegExp]>([
    ["too fast for five requests in the nearest region", 7, full(200), /^falls-behind/],
    ["the same without idempotence, which may be several producers", -1, full(200), /^unknown/],
    ["too fast for only some libraries", 7, full(20), /^unknown/],
    ["slow enough for one request in the farthest region", 7, small(10), /^keeps-up/]
  ])("%s", (_, producerId, load, expected) =>
    assert.match(verdictsOf({ direct: [{ producerId, load }] }).join(), expected)
  )

  it("is listed once if it is switched, or if several agents copy its partitions", () => {
    const direct = { producerId: 7, load: small(10) }
    assert.deepInclude(forecastOf({ direct: [direct, direct] }).producers.shown[0], { recordsPerSecond: 100 })
    assert.equal(forecastOf({ direct: [direct], forwarded: [connection("java", small(10))] }).producers.total, 1)
  })

  it("gets the rate of its partition from a sample that has only the first records", () => {
    const records = Array.from({ length: 10 }, () => ({ key: null, value: null }))
    const batches = Buffer.concat([7, 7, 7, 8].map((producerId) => buildBatch({ producerId, timestampMs: 0, records })))
    const sample = { topic: "orders", partition: 0, offset: 0, nextOffset: 40, batches, hasOpenTransaction: false }
    const loads = loadsOfSample(
      { clusterId: "new", formatLevel: 6, nextProducerId: 0, configsOf: () => new Map() },
      sample,
      4_000
    )
    assert.deepEqual(
      loads.map(({ load }) => load.recordsPerSecond),
      [300, 100]
    )
  })
})

describe("the text of a forecast", () => {
  const textOf = (forecast: Parameters<typeof throughputParagraphs>[0]) =>
    linesText(...throughputParagraphs(forecast, { verbose: false }))

  it("distinguishes measured latencies from assumed ones, and escapes client ids", () => {
    const java = connection("java", full(200))
    const forwarded = [{ ...java, client: { ...java.client, clientId: "a\u001b[2J\nb" } }]
    const paths = { ...PATHS, measured: [PATHS.measured[0]!, { region: "far", times: { renewal: between(140, 150) } }] }
    const text = textOf(forecastOf({ forwarded, direct: [{ producerId: 8, load: small(1) }], paths }))
    assert.include(text, "measured latency of inline writes: home 65 to 75 ms")
    assert.include(text, "assumed latency of inline writes: far 70 to 300 ms")
    assert.include(text, "will fall behind:\n  a [2J b (java, 10.0.0.1) writes 2.73k records/s to orders")
  })

  it("reports that the forecast is unknown if the agent has seen nothing because of a gap", () => {
    assert.include(textOf(forecastOf({ gaps: ["agent a is down"] })), "is unknown:\n  agent a is down")
  })
})
