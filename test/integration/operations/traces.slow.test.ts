// Goal: an agent's traces show where a flush and a read spend their time and hold nothing of clients; a collector that hangs keeps
// it neither from serving nor from stopping. Method: the real command, a real client, and a collector on loopback.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { startAgentProcess } from "../../support/agent-process.ts"
import { kafkajsProduce, platformaticConsume } from "../../peers/javascript-clients.ts"
import { type Span, startCollector } from "../../support/trace-collector.ts"
import { bundle } from "../../unit/bin/meridian-process.ts"
import { freePort } from "../../support/free-ports.ts"
import { until } from "../../support/until.ts"
import { HOST } from "../started-playground.ts"

const REGIONS = ["a", "b", "c"]
const CACHE_BYTES = 1024 * 1024

it("traces of flushes, reads and the database arrive, and a collector that hangs harms nothing", async () => {
  const dir = mkdtempSync(join(tmpdir(), "meridian-traces-"))
  for (const name of REGIONS) mkdirSync(join(dir, name))
  const topology = {
    cluster: "traced",
    regions: REGIONS.map((name) => ({ name })),
    buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}?fsync=false` })),
    metadata: { url: "memory:" },
    settings: { "cache.bytes": CACHE_BYTES, "inline.bytes.per.second": 0 }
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
      OTEL_SERVICE_NAME: "orders"
    }
  })
  onTestFinished(async () => {
    agent.child.kill("SIGKILL")
    await agent.exited
    rmSync(dir, { recursive: true, force: true })
  })
  await until("ready", () => readFileSync(logFile, "utf8").includes("agent.ready"))
  const task = { bootstrap: `${HOST}:${port}`, topic: "private-topic" }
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
  const flush = await until("a flush to all three buckets is traced", async () => {
    await kafkajsProduce({ ...task, records })
    return find("flush segment", /^flush segment\(commit, write quorum\(put a, put b, put c\)\)$/)
  })
  assert.include(flush.attributes, { "service.name": "orders", region: "a", agent: "one", "meridian.batches": 1 })
  await arrives("read segment", /^read segment\(get [abc]/)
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
