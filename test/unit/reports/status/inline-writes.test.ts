/**
 * Goal: the status shows what inline writes cost and who causes them, and a limit that slows producers is a problem.
 * Method: the collector and the views get the reports of two agents, in a topology with three S3 buckets.
 */
import { assert, it } from "vitest"
import { MiB } from "#core/model/byte-units.ts"
import { section as clientsView } from "#reports/status/sections/clients/view.ts"
import { makeCollector } from "#reports/status/sections/inline/collect.ts"
import { section as view } from "#reports/status/sections/inline/view.ts"

const REGIONS = ["a", "b", "c"]
const topology = {
  regions: REGIONS.map((name) => ({ name })),
  buckets: REGIONS.map((region) => ({ region, location: { kind: "s3" } }))
}

/** Each of two agents writes half a MiB/s inline. The third member does not report. */
const collect = (excessBytes: number, limits: object): any => {
  const counters = { inlineBytes: 0, inlineExcessBytes: 0 }
  const collector = makeCollector(counters, () => false)
  collector.sample!(0)
  Object.assign(counters, { inlineBytes: MiB, inlineExcessBytes: 2 * excessBytes })
  collector.sample!(2_000)
  const reports = ["a", "b"].map((region) => ({ name: region, region, report: { ...collector.report!(), limits } }))
  return collector.collect({ reports, members: REGIONS, topology } as never)
}

it("prices the rate of all agents, and names the cap and the missing agent", () => {
  const fields = collect(0, {})
  assert.deepInclude(fields.inlineWrites, { bytesPerSecond: MiB, excessBytesPerSecond: 0, agentsUnknown: 1 })
  assert.closeTo(fields.inlineWrites.dollarsPerMonth, 240, 25)
  assert.match(
    JSON.stringify(view.view(fields)),
    /MiB\/s, without 1 agent, which adds about \$2\d\d.*inline\.auto\.bytes/
  )
})

it.each<[string, number, object, ReadonlyArray<string>]>([
  ["a spent allowance", MiB, { inline_budget: 0.2, inline_allowance: 1.1 }, ["inline_allowance"]],
  ["a full budget", MiB, { inline_budget: 0.95 }, ["inline_budget"]],
  ["a full budget that diverts nobody", 0, { inline_budget: 0.95 }, []],
  ["a short burst", MiB, { inline_budget: 0.3 }, []]
])("reports the right problems for %s", (_, excessBytes, limits, names) =>
  assert.deepEqual(
    collect(excessBytes, limits).problems.map(({ name }: any) => name),
    names
  )
)

it("lists the largest inline writer first, with the setting that would avoid it", () => {
  const row = { library: "java", version: "4", region: "a", defects: [], avoidedDefects: [], refusals: [], limit: null }
  const shown = [
    { ...row, clientId: "bulk", inlineBytesPerSecond: 0 },
    { ...row, clientId: "small", inlineBytesPerSecond: 100 },
    { ...row, clientId: "orders", inlineBytesPerSecond: MiB, limit: { advice: "set batch.size" } }
  ]
  const blocks = clientsView.view({ clients: { applications: { total: 3, shown }, defects: [], gaps: [] } } as never)
  const { lines } = blocks.find((block: any) => block.label === "largest inline writers") as any
  assert.match(lines.join("\n"), /^orders .*MiB\/s\. Fix: set batch\.size\nsmall .*100 B\/s$/)
})
