// Goal: OpenTelemetry's variables mean what its specification says; traces are whole or absent, tell no text of an error, and a
// collector that fails harms nobody. Method: spans around plain effects, sent to a collector on loopback.
import { gunzipSync } from "node:zlib"
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber, Random } from "effect"
import { ObjectStoreError } from "#core/ports/object-store.ts"
import { layer as loggerLayer } from "#core/telemetry/log.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { noTracing, type Tracing } from "#core/telemetry/tracing.ts"
import { otlpSettingsOf } from "../../../bin/agent/otlp/settings.ts"
import { type Exports, make, openExports } from "../../../bin/agent/telemetry.ts"
import { type Collector, startCollector } from "../../support/trace-collector.ts"
import { until } from "../../support/until.ts"

const ENDPOINT = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:4318" }

const traceSettingsOf = (environment: Record<string, string>) => {
  const { traces } = otlpSettingsOf(environment)
  return typeof traces === "object" ? { ...traces, ...traces.exporter } : traces
}

describe("the variables of traces", () => {
  it.each([
    [{}, { url: "http://127.0.0.1:4318/v1/traces", protocol: "http/protobuf", ratio: 0.01 }],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: "https://localhost/otlp/" }, { url: "https://localhost/otlp/v1/traces" }],
    [{ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "http://localhost/own" }, { url: "http://localhost/own" }],
    [
      { OTEL_EXPORTER_OTLP_PROTOCOL: "grpc", OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: "http/json" },
      { protocol: "http/json" }
    ],
    [{ OTEL_EXPORTER_OTLP_HEADERS: "a=Basic%20YQ==, b = 1%2C2," }, { headers: { a: "Basic YQ==", b: "1,2" } }],
    [{ OTEL_TRACES_SAMPLER: "parentbased_always_on", OTEL_TRACES_SAMPLER_ARG: "0.5" }, { ratio: 1 }],
    [{ OTEL_TRACES_SAMPLER: "traceidratio" }, { ratio: 1 }],
    [{ OTEL_TRACES_SAMPLER: "", OTEL_TRACES_SAMPLER_ARG: "0.5" }, { ratio: 0.5 }]
  ])("%o give %o", (variables, expected) => {
    assert.deepInclude(traceSettingsOf({ ...ENDPOINT, ...variables }) as object, expected)
  })

  it.each([
    { OTEL_EXPORTER_OTLP_ENDPOINT: "" },
    { OTEL_SDK_DISABLED: "TRUE" },
    { OTEL_TRACES_EXPORTER: "none" },
    { OTEL_TRACES_EXPORTER: "zipkin,none" },
    { OTEL_TRACES_SAMPLER: "always_off" }
  ])("%o switches them off", (variables) => {
    assert.isUndefined(traceSettingsOf({ ...ENDPOINT, ...variables }))
  })

  it.each([
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "localhost:4318", /write a URL/],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "http://me:hunter2@localhost", /remove the credentials/],
    ["OTEL_EXPORTER_OTLP_PROTOCOL", "grpc", /write http\/protobuf or http\/json/],
    ["OTEL_EXPORTER_OTLP_HEADERS", "Authorization: hunter2", /write NAME=VALUE/],
    ["OTEL_EXPORTER_OTLP_HEADERS", "key=hunter2%0A", /write NAME=VALUE/]
  ])("%s=%s is named with its fix, and without secrets", (name, value, fix) => {
    const why = traceSettingsOf({ ...ENDPOINT, [name]: value }) as string
    assert.match(why, new RegExp(`^${name}: `))
    assert.match(why, fix)
    assert.notInclude(why, "hunter2")
  })
})

describe("an unusual value", () => {
  it.each([
    ["OTEL_SDK_DISABLED", "0", "0 is ignored: write false or true"],
    ["OTEL_TRACES_SAMPLER", "xray", "xray is ignored: write traceidratio or always_on or always_off"],
    ["OTEL_TRACES_SAMPLER_ARG", "5%", "the value is ignored: write a fraction from 0 to 1, such as 0.05"],
    ["OTEL_TRACES_EXPORTER", "zipkin", "zipkin is ignored: write otlp or none"],
    ["OTEL_METRICS_EXPORTER", "console", "console is ignored: write otlp or prometheus or none"],
    ["OTEL_EXPORTER_OTLP_COMPRESSION", "zstd", "zstd is ignored: write none or gzip"],
    ["OTEL_EXPORTER_OTLP_TIMEOUT", "10s", "10s is ignored: write milliseconds from 0 to 60000"],
    ["OTEL_BSP_EXPORT_TIMEOUT", "-1", "-1 is ignored: write milliseconds from 0 to 60000"],
    ["OTEL_BSP_MAX_QUEUE_SIZE", "0", "0 is ignored: write a number of spans from 1 to 1000000"],
    ["OTEL_METRIC_EXPORT_INTERVAL", "1m", "1m is ignored: write milliseconds from 1 to 86400000"],
    ["OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", "delta", "delta is ignored: write cumulative"]
  ])("%s=%s causes one warning, and counts as not set", (name, value, warning) => {
    const expected = { ...otlpSettingsOf(ENDPOINT), warnings: [`${name}: ${warning}`] }
    assert.deepStrictEqual(otlpSettingsOf({ ...ENDPOINT, [name]: value }), expected)
  })

  it.each([
    ["0", 0],
    ["120000", 1]
  ])("a timeout of %s is the longest one", (value, warnings) => {
    const environment = { ...ENDPOINT, OTEL_EXPORTER_OTLP_TIMEOUT: value }
    assert.include(traceSettingsOf(environment) as object, { timeoutMillis: 60_000 })
    assert.lengthOf(otlpSettingsOf(environment).warnings, warnings)
  })

  it("is logged, and the spans arrive", async () => {
    const log = await tracing(await startCollector(), { OTEL_SDK_DISABLED: "0" }, oneSpan)
    assert.match(log.join(), /OTEL_SDK_DISABLED.*telemetry\.value_ignored/)
  })
})

describe("the variables of metrics", () => {
  it.each([
    [ENDPOINT, "http://127.0.0.1:4318/v1/metrics"],
    [{ ...ENDPOINT, OTEL_EXPORTER_OTLP_METRICS_ENDPOINT: "http://localhost/own" }, "http://localhost/own"],
    [{ ...ENDPOINT, OTEL_TRACES_SAMPLER: "xray" }, "http://127.0.0.1:4318/v1/metrics"],
    [{ OTEL_METRICS_EXPORTER: "console, OTLP" }, "http://localhost:4318/v1/metrics"],
    [{ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "http://localhost/own" }, undefined],
    [{ ...ENDPOINT, OTEL_METRICS_EXPORTER: "prometheus" }, undefined],
    [{ ...ENDPOINT, OTEL_SDK_DISABLED: "true" }, undefined]
  ])("%o export to %s", (variables, url) => {
    const { metrics } = otlpSettingsOf(variables)
    assert.strictEqual(typeof metrics === "object" ? metrics.exporter.url : metrics, url)
  })

  it("a wrong protocol is named with its fix, and leaves the traces on", () => {
    const { metrics, traces } = otlpSettingsOf({ ...ENDPOINT, OTEL_EXPORTER_OTLP_METRICS_PROTOCOL: "grpc" })
    assert.strictEqual(metrics, "OTEL_EXPORTER_OTLP_METRICS_PROTOCOL: write http/protobuf or http/json, not grpc")
    assert.isObject(traces)
  })

  it("standard variables without an effect are listed", () => {
    const unsupported = { OTEL_LOGS_EXPORTER: "otlp", OTEL_EXPORTER_OTLP_ENDPIONT: "x", OTEL_CONFIG_FILE: "x" }
    const others = { ...ENDPOINT, OTEL_PROPAGATORS: "none", OTEL_SERVICE_NAME: "x", OTEL_COLLECTOR_SERVICE_HOST: "x" }
    assert.deepStrictEqual(otlpSettingsOf({ ...unsupported, ...others }).ignored, Object.keys(unsupported))
  })
})

const IDENTITY = { agent: "one", region: "east", zone: "a", version: "1" }

/** Ends when the spans are at the collector, or `isDone` says so. Returns the log. */
const tracing = async (
  collector: Collector,
  variables: Readonly<Record<string, string>>,
  work: (tracing: Tracing, log: readonly string[], exports: Exports) => Effect.Effect<unknown>,
  isDone = () => collector.requests.length > 0
): Promise<readonly string[]> => {
  const log: string[] = []
  const environment = {
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
    OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
    OTEL_TRACES_SAMPLER: "always_on",
    OTEL_BSP_SCHEDULE_DELAY: "5",
    OTEL_METRICS_EXPORTER: "none",
    ...variables
  }
  await openExports(IDENTITY, environment).pipe(
    Effect.flatMap((opened) => work(opened.tracing, log, opened)),
    Effect.andThen(Effect.promise(() => until("the collector has been asked", isDone))),
    Effect.scoped,
    Random.withSeed(1),
    Effect.provide(loggerLayer({ format: "json", fields: {}, write: (line) => void log.push(line) })),
    Effect.runPromise
  )
  return log
}

/** Large enough to be worth compressing. */
const oneSpan = ({ span }: Tracing) =>
  span({ name: "the span", isRoot: true, attributes: () => ({ text: "x".repeat(2_000) }) }, Effect.void)

describe("traces", () => {
  it("are sampled as wholes", async () => {
    const collector = await startCollector()
    const named = (name: string) => collector.spans().filter((span) => span.name === name)
    const sampler = { OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.25" }
    let sampled = 0
    const attributes = () => ({ number: ++sampled })
    const work = ({ span }: Tracing) =>
      Effect.replicateEffect(
        span({ name: "parent", isRoot: true, attributes }, span({ name: "child", isRoot: true }, Effect.void)),
        200
      )
    await tracing(collector, sampler, work, () => named("parent").length === sampled)
    assert.closeTo(named("parent").length, 50, 20)
    const parents = named("parent").map(({ traceId, spanId }) => [traceId, spanId])
    assert.sameDeepMembers(
      named("child").map(({ traceId, parentSpanId }) => [traceId, parentSpanId]),
      parents
    )
  })

  it("of all sampled requests show a step that they share, which runs once", async () => {
    const collector = await startCollector()
    const sampler = { OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.5" }
    let runs = 0
    const work = Effect.fnUntraced(function* ({ beginRequest, span }: Tracing) {
      const requests = Array.from({ length: 20 }, () => beginRequest("request")!)
      const put = span(
        { name: "put" },
        Effect.sync(() => runs++)
      )
      yield* span({ name: "flush", isRoot: true, parents: () => requests }, put)
      const unsampled = requests.filter(({ spans }) => spans.length === 0)
      for (const one of unsampled) yield* span({ name: "unsampled", isRoot: true, parents: () => [one] }, Effect.void)
      for (const { run } of requests) yield* run(Effect.void)
    })
    await tracing(collector, sampler, work)
    const traces = [...Map.groupBy(collector.spans(), ({ traceId }) => traceId).values()]
    assert.strictEqual(runs, 1)
    assert.closeTo(traces.length, 10, 6)
    for (const [put, flush, request, ...rest] of traces) {
      assert.deepStrictEqual([put.name, flush.name, request.name, rest], ["put", "flush", "request", []])
      assert.deepStrictEqual([put.parentSpanId, flush.parentSpanId], [flush.spanId, request.spanId])
    }
  })

  it("start only at spans that are roots", async () => {
    const collector = await startCollector()
    await tracing(collector, {}, (opened) =>
      Effect.andThen(opened.span({ name: "poll" }, Effect.void), oneSpan(opened))
    )
    assert.deepStrictEqual(
      collector.spans().map(({ name }) => name),
      ["the span"]
    )
  })

  it("of a fiber that has outlived its span are its own", async () => {
    const collector = await startCollector()
    const work = Effect.fnUntraced(function* ({ span }: Tracing) {
      const go = yield* Deferred.make<void>()
      const later = Effect.andThen(Deferred.await(go), span({ name: "later", isRoot: true }, Effect.void))
      const fiber = yield* span({ name: "first", isRoot: true }, Effect.forkChild(later))
      yield* Effect.andThen(Deferred.succeed(go, undefined), Fiber.join(fiber))
    })
    await tracing(collector, {}, work, () => collector.spans().length === 2)
    assert.lengthOf(new Set(collector.spans().map(({ traceId }) => traceId)), 2)
  })

  it("tell the kind of an error and not its text; a missing key is none", async () => {
    const collector = await startCollector()
    const cause = new Error("https://store/?signature=hunter2")
    const failure = (reason: "AccessDenied" | "NotFound") =>
      Effect.fail(new ObjectStoreError({ reason, outcome: "definite", operation: "get", bucket: "b", key: "k", cause }))
    const calls = [failure("AccessDenied"), Effect.die(cause), failure("NotFound")]
    const work = ({ span }: Tracing) =>
      Effect.forEach(calls, (call) => Effect.exit(span({ name: "get", isRoot: true }, call)))
    await tracing(collector, {}, work, () => collector.spans().length === calls.length)
    assert.sameDeepMembers(
      collector.spans().map(({ status, attributes }) => [status.code ?? 0, attributes["error.type"]]),
      [
        [2, "AccessDenied"],
        [2, "Defect"],
        [0, undefined]
      ]
    )
    for (const { body } of collector.requests) assert.notInclude(body.toString(), "hunter2")
  })

  it("go as protobuf, with headers and compression", async () => {
    const collector = await startCollector()
    const exporter = { OTEL_EXPORTER_OTLP_HEADERS: "x-key=hunter2", OTEL_EXPORTER_OTLP_COMPRESSION: "gzip" }
    const log = await tracing(collector, { ...exporter, OTEL_EXPORTER_OTLP_PROTOCOL: "" }, oneSpan)
    const { path, headers, body } = collector.requests[0]!
    assert.strictEqual(path, "/v1/traces")
    assert.include(headers, {
      "content-type": "application/x-protobuf",
      "content-encoding": "gzip",
      "x-key": "hunter2"
    })
    // Field 5 of a span, of 8 bytes.
    assert.include(gunzipSync(body).toString("latin1"), "\x2a\x08the span")
    assert.notInclude(log.join(), "hunter2")
  })

  it.each([
    ["none", "Request timed out"],
    [401, "it responds with HTTP 401"]
  ] as const)("a collector whose answer is %s is logged", async (answer, why) => {
    const collector = await startCollector()
    collector.answer = answer
    const variables = answer === "none" ? { OTEL_EXPORTER_OTLP_TIMEOUT: "50" } : {}
    const work = (opened: Tracing, log: readonly string[]) =>
      Effect.andThen(
        oneSpan(opened),
        Effect.promise(() => until("a warning", () => log.length > 1))
      )
    const log = await tracing(collector, variables, work, () => true)
    assert.include(JSON.parse(log[1]!), { eventName: "tracing.export_failed", why })
    assert.deepStrictEqual(log.slice(2), [], "the exporter itself logs nothing")
  })

  it("a collector that keeps failing is logged once, and so is its recovery", async () => {
    const collector = await startCollector()
    const work = Effect.fnUntraced(function* (opened: Tracing) {
      for (const [sent, answer] of [400, 400, 400, 200, 200, 400, 200].entries()) {
        collector.answer = answer
        yield* oneSpan(opened)
        yield* Effect.promise(() => until("an export", () => collector.requests.length > sent))
      }
    })
    const log = await tracing(collector, {}, work)
    assert.deepStrictEqual(
      log.map((line) => JSON.parse(line).eventName),
      ["tracing.enabled", "tracing.export_failed", "tracing.export_recovered"]
    )
  })

  it("that do not fit into the queue are dropped and logged", async () => {
    const collector = await startCollector()
    const small = { OTEL_BSP_MAX_QUEUE_SIZE: "4", OTEL_BSP_MAX_EXPORT_BATCH_SIZE: "4" }
    const work = Effect.fnUntraced(function* (opened: Tracing) {
      yield* Effect.replicateEffect(oneSpan(opened), 20)
      yield* Effect.promise(() => until("the queue is empty", () => collector.spans().length === 8))
      yield* oneSpan(opened)
    })
    const log = await tracing(collector, small, work, () => collector.spans().length === 9)
    assert.match(log.join(), /Dropped 12 spans.*telemetry\.sdk_warning/)
  })

  it("a wrong variable is logged, and there are no spans", async () => {
    const work = (opened: Tracing) => Effect.sync(() => assert.strictEqual(opened, noTracing))
    const log = await tracing(await startCollector(), { OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }, work, () => true)
    assert.match(log.join(), /OTEL_EXPORTER_OTLP_PROTOCOL.*tracing\.misconfigured/)
  })
})

describe("metrics over OTLP", () => {
  const variables = { OTEL_METRICS_EXPORTER: "otlp", OTEL_TRACES_EXPORTER: "none" }
  const runAgent = Effect.fnUntraced(function* (exports: Exports, wait: Effect.Effect<unknown>) {
    const { provider, series } = yield* make(IDENTITY, exports)
    const { counters, observe } = yield* Effect.provide(Metrics, Metrics.layer(provider, series))
    counters.produceRecords += 7
    yield* observe("meridian_topic_fetch_bytes", () => [{ value: 3, attributes: { topic: "orders" } }])
    yield* wait
  }, Effect.scoped)

  it("arrive at intervals, with the series of topics and the agent's attributes", async () => {
    const collector = await startCollector()
    const arrived = Effect.promise(async () => {
      const point = await until("an export", () => collector.points("meridian_topic_fetch_bytes")[0])
      assert.include(point, { topic: "orders", value: 3, agent: "one", "service.name": "meridian" })
    })
    const often = { ...variables, OTEL_METRIC_EXPORT_INTERVAL: "20" }
    await tracing(collector, often, (_tracing, _log, exports) => runAgent(exports, arrived))
  })

  it("are sent when the agent stops, which does not wait for a collector that hangs", async () => {
    const collector = await startCollector()
    collector.answer = "none"
    // The test would time out if anything waited for this export.
    const patient = { ...variables, OTEL_EXPORTER_OTLP_TIMEOUT: "60000" }
    await tracing(collector, patient, (_tracing, _log, exports) => runAgent(exports, Effect.void))
    assert.include(collector.points("meridian_produce_records")[0], { value: 7 })
  })
})
