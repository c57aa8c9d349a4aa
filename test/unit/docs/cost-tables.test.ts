/**
 * Goal: the cost figures in the docs are those of the model. Method: each table and each example of output is generated
 * and compared with its page. With MERIDIAN_WRITE_DOCS=1 the pages are written instead.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { Result } from "effect"
import { assert, it } from "vitest"
import { parseTopology, type Topology } from "#regions/topology/topology.ts"
import { agentsNeeded } from "#reports/cost/bill/deployment.ts"
import { dollarsOf, gibPerMonth } from "#reports/cost/bill/bill.ts"
import { kafkaBillOf } from "#reports/cost/bill/kafka-bill.ts"
import { SERVICE_PRICES } from "#reports/cost/bill/service-prices.ts"
import { wholeBillOf } from "#reports/cost/bill/whole-bill.ts"
import { billsText, textReport } from "../../../bin/commands/cost/report.ts"
import { planStarter, STARTER_COMMAND, STARTER_FLUSH_INTERVAL_MS } from "../../support/starter-bill.ts"
import { keptEqual } from "../../support/generated-docs.ts"
import { repository } from "../../support/repository.ts"
import {
  type Options,
  OTHER_CLOUDS,
  planDeployment,
  type Region,
  threeRegionsWith,
  topologyOf
} from "../reports/cost/deployments.ts"

const read = (path: string) => readFileSync(join(repository, path), "utf8")
const whole = (dollars: number) => Math.round(dollars).toLocaleString("en-US")
const withSettings = (topology: Topology, settings: Partial<Topology["settings"]>): Topology => ({
  ...topology,
  settings: { ...topology.settings, ...settings }
})

/** Replaces the text that follows `start` and matches `old`. */
const replaced = (page: string, start: string, old: RegExp, text: string): string => {
  assert.include(page, start)
  const at = page.indexOf(start) + start.length
  return page.slice(0, at) + page.slice(at).replace(new RegExp(old, "y"), () => text)
}

/** Replaces the rows of the table whose header ends with `header`. */
const withRows = (page: string, header: string, rows: ReadonlyArray<ReadonlyArray<string | number>>): string => {
  const lines = rows.map((cells) => `| ${cells.join(" | ")} |\n`)
  return replaced(page, `${header}\n`, /(\|.*\n)+/, `${"|---".repeat(rows[0]!.length)}|\n${lines.join("")}`)
}

const SIZING = Result.getOrThrow(parseTopology(/```yaml\n(.*?)```/s.exec(read("docs/sizing.md"))![1]!, "t.yaml"))
const EXAMPLE_COMMAND =
  "$ meridian cost --config topology.yaml --produce-mib-per-second 50 --agents 9 --retention 24h\n"
const EXAMPLE_OPTIONS = { produceMibPerSecond: 50, agents: 9, retentionHours: 24 }
const example = planDeployment(SIZING, EXAMPLE_OPTIONS)

const withOutput = (page: string, ...paragraphs: ReadonlyArray<string>): string =>
  replaced(page, EXAMPLE_COMMAND, /(\n? {4}.*\n)+/, `${paragraphs.join("\n\n").replaceAll(/^(?=.)/gm, "    ")}\n`)

it("README.md has the example's price per GiB", () => {
  const perGib = wholeBillOf(example)!.dollarsPerMonth / gibPerMonth(example.report.producedBytesPerSecond)
  keptEqual("README.md", (page) => replaced(page, "#estimate-the-cost)) | $", /[\d.]+/, perGib.toFixed(2)))
})

it("docs/sizing.md has the example's whole bill, and the comparison with Kafka", () => {
  const [title, table] = billsText({ deployment: example, whole: wholeBillOf(example), kafka: undefined }).split("\n\n")
  const rows = [0.1, 1, 10, 20, 100, 500].map((produceMibPerSecond) => {
    const agents = agentsNeeded(planDeployment(SIZING, { produceMibPerSecond }))
    const load = { produceMibPerSecond, agents }
    const plain = planDeployment(SIZING, load)
    const perZone = withSettings(SIZING, { cachePerZone: true })
    const tuned = planDeployment(perZone, { ...load, database: "postgres", clientRack: true })
    const totals = [wholeBillOf(plain)!, wholeBillOf(tuned)!, kafkaBillOf(plain)].map((bill) => bill.dollarsPerMonth)
    const cheapest = ["Meridian", "Meridian, tuned", "Kafka"][totals.indexOf(Math.min(...totals))]!
    return [`${produceMibPerSecond} MiB/s`, agents, ...totals.map(whole), cheapest]
  })
  assert.equal(rows[0]!.at(-1), "Kafka", "the page says that Kafka is cheaper at a low load")
  keptEqual("docs/sizing.md", (page) =>
    withRows(
      withOutput(page, `…\n${title}`, table!, "* the price is an estimate: give your own with --prices\n…"),
      "| cheapest |",
      rows
    )
  )
})

it("docs/reference/cost.md has the example's buckets, the network paths and the prices", () => {
  const [basis, title, buckets, , placements, remarks] = textReport(example.report).split("\n\n")
  const sourceNames = {
    "github.com": "Infracost",
    "www.factualminds.com": "FactualMinds",
    "www.cockroachlabs.com": "Cockroach Labs"
  }
  const prices = Object.entries(SERVICE_PRICES).map(([name, { title, dollars, source, asOf, isEstimate }]) => [
    `\`${name}\``,
    title,
    isEstimate ? `${dollars} (estimate)` : dollars,
    source === null ? "none" : `[${sourceNames[new URL(source).host as keyof typeof sourceNames]}](${source})`,
    asOf ?? "none"
  ])
  const withPath = (page: string, betweenRegions: Options["betweenRegions"], start: string): string => {
    const { cost } = planDeployment(topologyOf(threeRegionsWith(3)), {
      ...EXAMPLE_OPTIONS,
      betweenRegions: betweenRegions!
    }).report
    return replaced(page, start, /[\d,]+/, whole(cost.betweenRegionsPerHour * 730))
  }
  keptEqual("docs/reference/cost.md", (page) => {
    const output = withOutput(page, basis!, title!, `${buckets}\n…`, placements!, `${remarks}\n…`)
    const paths = withPath(withPath(output, "nat", "per gateway | $"), "interface-endpoints", "per endpoint | $")
    return withRows(paths, "| date of the source |", prices)
  })
})

const regionsOf = (name: string): ReadonlyArray<Region> =>
  Array.from(
    read(`terraform/examples/${name}/main.tf`).matchAll(/(\S+) = \{\s+number += \d,?\s+zones += (\[.*?\])/g),
    ([, region, zones]) => ({ name: region!, zones: JSON.parse(zones!) })
  )

const expressTopology = (): Topology => {
  const [region] = regionsOf("s3-express") as [Required<Region>]
  const { name, zones } = region
  return topologyOf([region], {
    buckets: [
      { name, region: name, url: "s3://regional" },
      ...zones.map((zone) => ({ name: zone, region: name, zone, url: `s3://quotes--${zone}--x-s3` }))
    ],
    bucketSets: { quorum: { buckets: zones, failureDomain: "zone", movesTo: [name] } }
  })
}

const MULTI_CLOUD = topologyOf([...regionsOf("multi-cloud"), ...OTHER_CLOUDS])
/** Rounded as in the example's command. */
const mibOf = (megabytes: number) => Number(((megabytes * 1e6) / 1024 ** 2).toPrecision(3))

it.each([
  ["three-regions", topologyOf(regionsOf("three-regions")), [6, 6, 12]],
  ["multi-cloud", MULTI_CLOUD, [6, 6, 12]],
  ["s3-express", expressTopology(), [3, 3, 12]]
])("the Terraform example %s has its whole bill", (name, topology, agents) => {
  const rows = [1, 10, 100].map((megabytes, index) => {
    const deployment = planDeployment(topology, { produceMibPerSecond: mibOf(megabytes), agents: agents[index] })
    assert.isAtLeast(agents[index]!, agentsNeeded(deployment))
    const { items, dollarsPerMonth } = wholeBillOf(deployment)!
    const groups = ["agents", "database", "network", "traffic", "buckets"].map((group) =>
      dollarsOf(items.filter((item) => item.group === group))
    )
    return [`${megabytes} MB/s`, agents[index]!, ...[...groups, dollarsPerMonth].map(whole)]
  })
  keptEqual(`terraform/examples/${name}/README.md`, (page) => withRows(page, "| buckets | total |", rows))
})

it("the Terraform example starter lists its items, which cost at most $600 a month at 0.1 MiB/s", () => {
  const topology = withSettings(topologyOf(regionsOf("starter")), { flushIntervalMs: STARTER_FLUSH_INTERVAL_MS })
  const { items, dollarsPerMonth } = planStarter(topology)
  assert.isAtMost(dollarsPerMonth, 600)
  const rows = [
    ...items.map((item) => [item.group, item.name, item.quantity, item.dollarsPerMonth.toFixed(2)]),
    ["**total**", "", "", `**${dollarsPerMonth.toFixed(2)}**`]
  ]
  keptEqual("terraform/examples/starter/README.md", (page) => {
    const withCommand = replaced(page, "> topology.yaml\n    ", /.*/, STARTER_COMMAND)
    return withRows(
      replaced(withCommand, "costs about $", /\d+/, whole(dollarsPerMonth)),
      "| dollars per month |",
      rows
    )
  })
})

it("the Terraform example multi-cloud has the cost of merging", () => {
  const bucketsWith = (settings: Partial<Topology["settings"]>): string => {
    const { report } = planDeployment(withSettings(MULTI_CLOUD, settings), {
      produceMibPerSecond: mibOf(100),
      agents: 12
    })
    return whole(Math.round(report.cost.totalPerHour * 0.73) * 1_000)
  }
  keptEqual("terraform/examples/multi-cloud/README.md", (page) => {
    const unmerged = replaced(page, "the buckets cost $", /[\d,]+/, bucketsWith({ mergeDelayMs: 0 }))
    return replaced(unmerged, "without merging, and $", /[\d,]+/, bucketsWith({ mergeTransferPercent: 100 }))
  })
})
