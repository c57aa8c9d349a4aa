/** Tests the sections that sample the agent every second. */
import { assert, it } from "vitest"
import { LatencyCounts } from "#core/telemetry/latency-counts.ts"
import { statusLimits } from "#reports/status/limits.ts"
import * as events from "#reports/status/sections/events/collect.ts"
import * as latency from "#reports/status/sections/latency/collect.ts"
import { acting, EAST, reporting, statusOf, WEST } from "./overview/reported-cluster.ts"

it("the produce latency combines the recent requests of all agents, and is unknown where no agent reports it", () => {
  const reportOf = (latencyMs: number, requests: number) => {
    const counts = new LatencyCounts()
    const { sample, report } = latency.makeCollector(counts)
    counts.add(60_000)
    sample(0)
    for (let index = 0; index < requests; index++) counts.add(latencyMs)
    sample(1_000)
    return reporting(acting(report()))
  }
  const collector = latency.makeCollector(new LatencyCounts())
  const { produceLatency } = statusOf({ [EAST]: reportOf(30, 98), [WEST]: reportOf(500, 2) }, { collector })
  assert.include(produceLatency, { requestsPerSecond: 100, p50Ms: 32, p99Ms: 512, agentsUnknown: 1 })
  assert.deepEqual(
    produceLatency.regions.map(({ requestsPerSecond }) => requestsPerSecond),
    [98, 2, null]
  )
})

it("events are the changes after the start, and many events of one kind do not displace those of another", () => {
  const lists = { agent: ["a", "b", "c"], topic: [] }
  const changes = {
    added: ["info", (subject, was) => `${subject} ${was} added`],
    removed: ["warning", (subject) => `${subject} left`]
  }
  const watches = ["agent", "topic"].map((kind) =>
    events.watch(
      kind,
      () => lists[kind],
      (name) => [name, name],
      changes
    )
  )
  const { sample, collect } = events.makeCollector(() => 0, watches)
  lists.agent = ["c"]
  for (let index = 1; index <= 100; index++) {
    lists.topic = [...lists.topic, `t-${index}`]
    sample()
  }
  const texts = collect().events.shown.map(({ text }) => text)
  assert.deepEqual(
    [texts.length, texts[0], texts.at(-1)],
    [statusLimits.statusEventsMax + 1, "topic t-100 was added", "agents a, b left"]
  )
})

it("an agent of a drained region is reported as drained, and not as having left the cluster", () => {
  let members = [EAST, WEST].map((region) => ({ session: region, name: `${region}-1`, region }))
  const changes = events.watchAgents(
    () => members,
    () => new Set([WEST])
  )
  members = []
  assert.deepEqual(
    changes().map(({ level, text }) => `${level}: ${text}`),
    ["warning: agent us-east-1-1 left the cluster", "info: agent us-west-2-1 was drained"]
  )
})
