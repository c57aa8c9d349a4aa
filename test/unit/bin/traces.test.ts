// Goal: OpenTelemetry's variables mean what its specification says; traces are whole or absent, tell no text of an error, and a
// collector that fails harms nobody. Method: spans around plain effects, sent to a collector on loopback.
import { gunzipSync } from "node:zlib"
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber, Random } from "effect"
import { ObjectStoreError } from "#core/ports/object-store.ts"
import { layer as loggerLayer } from "#core/telemetry/log.ts"
import { noTracing, type Tracing } from "#core/telemetry/tracing.ts"
import { traceSettingsOf } from "../../../bin/agent/trace-settings.ts"
import { openTracing } from "../../../bin/agent/telemetry.ts"
import { type Collector, startCollector } from "../../support/trace-collector.ts"
import { until } from "../../support/until.ts"

const ENDPOINT = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:4318" }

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
    { OTEL_TRACES_SAMPLER: "always_off" }
  ])("%o switches them off", (variables) => {
    assert.isUndefined(traceSettingsOf({ ...ENDPOINT, ...variables }))
  })

  it.each([
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "localhost:4318", /write a URL/],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "http://me:hunter2@localhost", /remove the credentials/],
    ["OTEL_EXPORTER_OTLP_PROTOCOL", "grpc", /write http\/protobuf or http\/json/],
    ["OTEL_EXPORTER_OTLP_HEADERS", "Authorization: hunter2", /write NAME=VALUE/],
    ["OTEL_EXPORTER_OTLP_HEADERS", "key=hunter2%0A", /write NAME=VALUE/],
    ["OTEL_EXPORTER_OTLP_TIMEOUT", "10s", /write milliseconds/],
    ["OTEL_TRACES_SAMPLER", "xray", /write traceidratio or/],
    ["OTEL_TRACES_SAMPLER_ARG", "5%", /from 0 to 1/]
  ])("%s=%s is named with its fix, and without secrets", (name, value, fix) => {
    const why = traceSettingsOf({ ...ENDPOINT, [name]: value }) as string
    assert.match(why, new RegExp(`^${name}: `))
    assert.match(why, fix)
    assert.notInclude(why, "hunter2")
  })
})

/** Ends when the spans are at the collector, or `isDone` says so. Returns the log. */
const tracing = async (
  collector: Collector,
  variables: Readonly<Record<string, string>>,
  work: (tracing: Tracing, log: readonly string[]) => Effect.Effect<unknown>,
  isDone = () => collector.requests.length > 0
): Promise<readonly string[]> => {
  const log: string[] = []
  const environment = {
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
    OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
    OTEL_TRACES_SAMPLER: "always_on",
    OTEL_BSP_SCHEDULE_DELAY: "5",
    ...variables
  }
  await openTracing({ agent: "one", region: "east", zone: "a", version: "1" }, environment).pipe(
    Effect.flatMap((opened) => work(opened, log)),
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
  span({ name: "the span", attributes: () => ({ text: "x".repeat(2_000) }) }, Effect.void)

describe("traces", () => {
  it("are sampled as wholes", async () => {
    const collector = await startCollector()
    const named = (name: string) => collector.spans().filter((span) => span.name === name)
    const sampler = { OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.25" }
    let sampled = 0
    const attributes = () => ({ number: ++sampled })
    const work = ({ span }: Tracing) =>
      Effect.replicateEffect(span({ name: "parent", attributes }, span({ name: "child" }, Effect.void)), 200)
    await tracing(collector, sampler, work, () => named("parent").length === sampled)
    assert.closeTo(named("parent").length, 50, 20)
    const parents = named("parent").map(({ traceId, spanId }) => [traceId, spanId])
    assert.sameDeepMembers(
      named("child").map(({ traceId, parentSpanId }) => [traceId, parentSpanId]),
      parents
    )
  })

  it("of a fiber that has outlived its span are its own", async () => {
    const collector = await startCollector()
    const work = Effect.fnUntraced(function* ({ span }: Tracing) {
      const go = yield* Deferred.make<void>()
      const later = Effect.andThen(Deferred.await(go), span({ name: "later" }, Effect.void))
      const fiber = yield* span({ name: "first" }, Effect.forkChild(later))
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
    const work = ({ span }: Tracing) => Effect.forEach(calls, (call) => Effect.exit(span({ name: "get" }, call)))
    await tracing(collector, {}, work, () => collector.spans().length === calls.length)
    assert.sameDeepMembers(
      collector.spans().map(({ status, attributes }) => [status.code, attributes["error.type"]]),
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
    ["none", "no response in 50 ms"],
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

  it("a wrong variable is logged, and there are no spans", async () => {
    const work = (opened: Tracing) => Effect.sync(() => assert.strictEqual(opened, noTracing))
    const log = await tracing(await startCollector(), { OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }, work, () => true)
    assert.match(log.join(), /OTEL_EXPORTER_OTLP_PROTOCOL.*tracing\.misconfigured/)
  })
})
