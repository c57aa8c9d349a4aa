// Goal: an agent's traces show where a produce and a fetch spend their time, and contain no records; polling has none; a collector that hangs keeps
// it neither from serving nor from stopping. Method: the real command, a real client, and a collector on loopback.
import { execFile } from "node:child_process"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { assert, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { startAgentProcess } from "../../support/agent-process.ts"
import { commitOffset } from "../commit-offset.ts"
import { kafkajsProduce, platformaticConsume } from "../../peers/javascript-clients.ts"
import { type Span, startCollector } from "../../support/trace-collector.ts"
import { bundle } from "../../unit/bin/meridian-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { HOST } from "../started-playground.ts"

const REGIONS = ["a", "b", "c"]
const CACHE_BYTES = 1024 * 1024

const startAgent = async (settings: object, variables: Record<string, string> = {}) => {
  const dir = mkdtempSync(join(tmpdir(), "meridian-traces-"))
  for (const name of REGIONS) mkdirSync(join(dir, name))
  const topology = {
    cluster: "traced",
    regions: REGIONS.map((name) => ({ name })),
    buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}?fsync=false` })),
    metadata: { url: "memory:" },
    settings: { "cache.bytes": CACHE_BYTES, ...settings }
  }
  writeFileSync(join(dir, "topology.json"), JSON.stringify(topology))
  const collector = await startCollector()
  const [port, peerPort, httpPort] = [await freePort(), await freePort(), await freePort()]
  const flags = { config: join(dir, "topology.json"), region: "a", name: "one", port, peerPort, httpPort }
  const logFile = join(dir, "agent.log")
  const agent = startAgentProcess(bundle, flags, {
    logFile,
    env: {
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
      OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
      OTEL_EXPORTER_OTLP_TIMEOUT: "60000",
      OTEL_TRACES_SAMPLER: "always_on",
      OTEL_BSP_SCHEDULE_DELAY: "50",
      OTEL_SERVICE_NAME: "orders",
      OTEL_METRIC_EXPORT_INTERVAL: "200",
      ...variables
    }
  })
  onTestFinished(async () => {
    agent.child.kill("SIGKILL")
    await agent.exited
    rmSync(dir, { recursive: true, force: true })
  })
  await until("ready", () => readFileSync(logFile, "utf8").includes("agent.ready"))
  return { agent, collector, task: { bootstrap: `${HOST}:${port}`, topic: "payments" } }
}

it("a produce is one trace, and a collector that hangs harms nothing", async () => {
  const { agent, collector, task } = await startAgent({ "inline.bytes.per.second": 0 })
  // The agent does not cache a written block of more than half its cache, so it has to read this record from a bucket.
  const records = [{ key: Buffer.from("private-key"), value: Buffer.alloc(CACHE_BYTES / 2, "private-value") }]
  await kafkajsProduce({ ...task, records })
  assert.lengthOf(await platformaticConsume(task), 1)

  const treeOf = (root: Span): string => {
    const children = collector.spans().filter(({ parentSpanId }) => parentSpanId === root.spanId)
    return children.length === 0 ? root.name : `${root.name}(${children.map(treeOf).sort().join(", ")})`
  }
  const find = (name: string, tree: RegExp) =>
    collector.spans().find((span) => span.name === name && tree.test(treeOf(span)))
  const arrives = (name: string, tree: RegExp) => until(`a trace matches ${tree}`, () => find(name, tree))
  // An agent is ready with two of its three buckets, and a write skips a bucket that was slow to open. So the first flush may lack one.
  const produce = await until("a flush to all three buckets is traced", async () => {
    await kafkajsProduce({ ...task, records })
    return find("Produce payments", /flush segment\(commit, write quorum\(put a, put b, put c\)\)/)
  })
  assert.include(produce.attributes, { "service.name": "orders", region: "a", agent: "one" })
  assert.include(produce.attributes, { "messaging.destination.name": "payments", "messaging.client.id": "system-test" })
  await arrives("Fetch payments", /read segment\(get [abc]/)
  await commitOffset(task.bootstrap, { groupId: "billing", topic: task.topic, offset: 1 })
  const commit = await arrives("OffsetCommit payments", /./)
  assert.include(commit.attributes, { "messaging.consumer.group.name": "billing" })
  await until("the requests are counted", () =>
    collector.points("meridian_api_requests").some(({ api, error }) => api === "Produce" && error === "NONE")
  )
  const roots = collector.spans().filter((span) => !span.parentSpanId && !("messaging.system" in span.attributes))
  for (const { name, attributes } of roots) {
    if (!String(attributes["meridian.key"]).startsWith("segments/"))
      assert.match(name, /^(database append|list .|read segment)$/)
  }
  await arrives("database append", /^database append$/)
  for (const { body } of collector.requests) assert.notMatch(body.toString(), /private|meridian-traces-/)

  collector.answer = "none"
  const asked = collector.requests.length
  await until("a request hangs", () => collector.requests.length > asked)
  await kafkajsProduce({ ...task, records })
  agent.child.kill("SIGTERM")
  // An agent that waited for the request would be ended by its deadline, with 1.
  assert.strictEqual(await agent.exited, 0)
})

it("an inline write is one trace, and each collector gets only its own headers", async () => {
  const { collector, task } = await startAgent(
    {},
    {
      OTEL_EXPORTER_OTLP_HEADERS: "x-general=1",
      OTEL_EXPORTER_OTLP_TRACES_HEADERS: "x-traces=1"
    }
  )
  const step = await until("an inline commit is traced", async () => {
    await kafkajsProduce({ ...task, records: [{ key: null, value: Buffer.from("a") }] })
    return collector.spans().find(({ name }) => name === "commit inline")
  })
  const request = await until("its request", () => collector.spans().find(({ spanId }) => spanId === step.parentSpanId))
  assert.include(request, { name: "Produce payments", traceId: step.traceId })
  await until("metrics", () => collector.points("meridian_ready").length > 0)
  for (const { path, headers } of collector.requests) {
    const own = Object.keys(headers).filter((name) => name.startsWith("x-"))
    assert.deepStrictEqual(own, [path === "/v1/traces" ? "x-traces" : "x-general"])
  }
})

it.each([
  [{ OTEL_SDK_DISABLED: "true" }, []],
  [{ OTEL_TRACES_SAMPLER: "always_off" }, ["exporter-metrics-otlp-proto"]],
  [{ OTEL_METRICS_EXPORTER: "none" }, ["sdk-trace"]]
])("%o load only %o", async (variables, expected) => {
  const { url } = await startCollector()
  const program = `
    import { registerHooks } from "node:module"
    registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) })
    const { openExports } = await import("./bin/agent/telemetry.ts")
    const { runPromise, scoped } = await import("effect/Effect")
    await runPromise(scoped(openExports({}, ${JSON.stringify({ ...variables, OTEL_EXPORTER_OTLP_ENDPOINT: url })})))`
  const cwd = join(import.meta.dirname, "../../..")
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { cwd })
  const loaded = ["exporter-metrics-otlp-proto", "sdk-trace"].filter((name) => stdout.includes(`/${name}/`))
  assert.deepStrictEqual(loaded, expected)
})
