/**
 * Formats the output of `meridian cost` [pure], as tables or as one JSON document: the cost of the buckets, the whole
 * bill, and its comparison with Kafka.
 */
import { GiB, MiB } from "#core/model/byte-units.ts"
import { percentText } from "#core/model/text/formatting.ts"
import { type PlacedReport } from "#reports/cost/by-placement.ts"
import { COST_KINDS, HOURS_PER_MONTH, total } from "#reports/cost/cost-model.ts"
import { type CostReport, putsPerMonth, savedPerMonth } from "#reports/cost/estimate.ts"
import { type PriceKind } from "#reports/cost/prices.ts"
import { textTable, type Lines, linesText } from "../shared/output.ts"
import { agentsNeeded, type Deployment } from "#reports/cost/bill/deployment.ts"
import { type Bill, dollarsOf, gibPerMonth } from "#reports/cost/bill/bill.ts"

export const textReport = (report: PlacedReport): string => {
  const { cost } = report
  const usedKinds = kindsOf(report)
  const lines = [
    `${report.basis}; ${(report.producedBytesPerSecond / MiB).toFixed(3)} MiB/s produced through ${report.agents} agents`,
    "",
    "The buckets:",
    "",
    ...bucketTable(report),
    "",
    ...kindTable(report),
    "",
    ...(report.placement === undefined ? sharesTable(report) : alternativesTable(report)),
    cost.perGibProduced === undefined
      ? "nothing is produced, so there is no price per GiB"
      : `${dollars(cost.perGibProduced)} per GiB produced, of which storage for ${report.retentionHours} h is ${dollars((cost.perHour.storage / cost.totalPerHour || 0) * cost.perGibProduced)}`,
    ...partTexts(report),
    ...(report.placement === "inline" ? [] : [savingText(report)]),
    "",
    ...usedKinds.map((kind) => {
      const { title, source, asOf, toBeChecked } = report.prices[kind]
      const open = toBeChecked.length === 0 ? "" : `; to be checked: ${toBeChecked.join(", ")}`
      return kind === "local" ? `local: ${title}` : `prices of ${kind}: ${title}, as of ${asOf}, ${source}${open}`
    }),
    ...report.warnings.map((warning) => `note: ${warning}`)
  ]
  return `${lines.join("\n")}\n`
}

export const jsonReport = (report: PlacedReport) => {
  const { cost } = report
  return {
    basis: report.basis,
    warnings: report.warnings,
    producedBytesPerSecond: report.producedBytesPerSecond,
    agents: report.agents,
    retentionHours: report.retentionHours,
    buckets: cost.buckets.map(({ bucket, requests, storedBytes, perHour }) => ({
      bucket: bucket.name,
      region: bucket.region,
      kind: bucket.kind,
      perSecond: requests,
      storedBytes,
      dollarsPerHour: perHour,
      dollarsPerMonth: total(perHour) * HOURS_PER_MONTH
    })),
    dollarsPerHour: { ...cost.perHour, total: cost.totalPerHour },
    dollarsPerMonth: cost.totalPerHour * HOURS_PER_MONTH,
    placement: report.placement ?? null,
    placements: report.placements.map((each) => ({ ...each, dollarsPerMonth: each.dollarsPerHour * HOURS_PER_MONTH })),
    dollarsPerGibProduced: cost.perGibProduced ?? null,
    dollarsPerHourBetweenZones: cost.betweenZonesPerHour,
    betweenRegions: report.betweenRegions,
    dollarsPerHourBetweenRegions: cost.betweenRegionsPerHour,
    dollarsPerHourInline: cost.inlinePerHour,
    dollarsPerHourArchive: cost.archivePerHour ?? null,
    dollarsPerHourForBlockedProducers: report.blockedPerHour ?? null,
    flush: report.flush,
    longerFlushInterval: { ...report.longer, dollarsPerMonthSaved: savedPerMonth(report) },
    prices: Object.fromEntries(kindsOf(report).map((kind) => [kind, report.prices[kind]]))
  }
}

const bucketTable = ({ cost }: CostReport): ReadonlyArray<string> =>
  textTable(
    ["bucket", "region", "kind", "PUT/s", "GET/s", "LIST/s", "MiB/s in", "MiB/s out", "GiB kept", "$/hour", "$/month"],
    cost.buckets.map(({ bucket, requests, storedBytes, perHour }) => [
      bucket.name,
      bucket.region,
      bucket.kind,
      requests.puts.toFixed(2),
      requests.gets.toFixed(2),
      requests.lists.toFixed(2),
      (requests.putBytes / MiB).toFixed(3),
      (requests.getBytes / MiB).toFixed(3),
      (storedBytes / GiB).toFixed(1),
      total(perHour).toFixed(4),
      monthText(total(perHour))
    ])
  )

const kindTable = ({ cost }: CostReport): ReadonlyArray<string> =>
  textTable(
    ["", ...COST_KINDS, "total"],
    [
      ["$/hour", ...COST_KINDS.map((kind) => cost.perHour[kind].toFixed(4)), cost.totalPerHour.toFixed(4)],
      ["$/month", ...COST_KINDS.map((kind) => monthText(cost.perHour[kind])), monthText(cost.totalPerHour)]
    ]
  )

const monthText = (dollarsPerHour: number): string => (dollarsPerHour * HOURS_PER_MONTH).toFixed(2)

/** Compares a planned load's cost with each placement to its cost with `quorum`, which comes first. */
const alternativesTable = ({ placement: chosen, placements }: PlacedReport): ReadonlyArray<string> => {
  const quorum = placements[0]!.dollarsPerHour
  const rows = placements.map(({ placement, dollarsPerHour }) => [
    placement === chosen ? `${placement} (above)` : placement,
    monthText(dollarsPerHour),
    quorum > 0 ? percentText(1 - dollarsPerHour / quorum) : "-"
  ])
  return [...textTable(["placement", "$/month", "saved"], rows), ""]
}

const sharesTable = ({ placements }: PlacedReport): ReadonlyArray<string> => {
  const rows = placements.map(({ placement, bytesPerSecond, dollarsPerHour }) => [
    placement,
    (bytesPerSecond / MiB).toFixed(3),
    monthText(dollarsPerHour)
  ])
  return rows.length === 0 ? [] : [...textTable(["placement", "MiB/s", "$/month to write and store"], rows), ""]
}

const BLOCKED_CAUSES = "for inline writes and early segments"
const INLINE_HINT =
  "`meridian clients` lists the applications that write inline and their settings, and meridian.inline.auto.bytes.per.second caps the cost"

/** Describes the parts of the cost that the tables do not show separately. */
const partTexts = ({ betweenRegions: way, cost, blockedPerHour = 0 }: PlacedReport): Lines => {
  const { betweenRegionsPerHour, inlinePerHour, archivePerHour = 0 } = cost
  const monthly = (perHour: number): string => dollars(perHour * HOURS_PER_MONTH)
  const gateways = way === "nat" ? "NAT gateways" : "interface endpoints"
  const blocked = `${monthly(blockedPerHour)} a month (${percentText(blockedPerHour / cost.totalPerHour)})`
  return [
    way !== "direct" &&
      `${monthly(betweenRegionsPerHour)} of the monthly transfer cost is for ${gateways}, one in each zone`,
    ...(inlinePerHour > 0
      ? [`${monthly(inlinePerHour)} of the monthly transfer cost is for inline writes`, INLINE_HINT]
      : [blockedPerHour !== 0 && `producers that wait for their responses can add ${blocked}, ${BLOCKED_CAUSES}`]),
    archivePerHour !== 0 && `${monthly(archivePerHour)} of the monthly total is for the archive of the log`
  ].filter((line) => line !== false)
}

const savingText = (report: CostReport): string => {
  const { flush, longer } = report
  const saved = savedPerMonth(report)
  const now = `flush.interval.ms ${longer.flushIntervalMs} instead of ${flush.flushIntervalMs}`
  return saved < 0.005
    ? `${now} would save nothing: agents already write less often, or their segments are full`
    : `${now} would save ${dollars(saved)} of PUTs a month (${((saved / putsPerMonth(report, Infinity)) * 100).toFixed(0)} % of them), and make producers wait longer`
}

const kindsOf = ({ cost }: CostReport): ReadonlyArray<PriceKind> => [
  ...new Set(cost.buckets.map(({ bucket }) => bucket.kind))
]

const dollars = (value: number): string => `$${value < 1 ? value.toFixed(4) : value.toFixed(2)}`

export interface Bills {
  readonly deployment: Deployment
  /** Undefined if the agents are in no cloud. */
  readonly whole: Bill | undefined
  /** Undefined unless the comparison was requested. */
  readonly kafka: Bill | undefined
}

export const billsText = ({ deployment, whole, kafka }: Bills): string => {
  if (whole === undefined) return "the whole bill needs buckets in a cloud: add --price-as s3\n"
  const meridian = paragraphsOf("The whole bill", whole, deployment, pricesText(deployment))
  if (kafka === undefined) return linesText(...meridian)
  const clusters = deployment.serving.length
  const layout = clusters === 1 ? "one Kafka cluster" : `${clusters} Kafka clusters with MirrorMaker 2`
  return linesText(...meridian, ...paragraphsOf(`The same load on ${layout}`, kafka, deployment), [
    verdictText(whole.dollarsPerMonth, kafka.dollarsPerMonth) + omissionsText(deployment)
  ])
}

export const billsJson = ({ deployment, whole, kafka }: Bills) => ({
  consumedBytesPerSecond: deployment.report.consumedBytesPerSecond,
  wholeBill: whole === undefined ? null : billJson(whole, deployment),
  kafkaBill: kafka === undefined ? null : billJson(kafka, deployment),
  servicePrices: deployment.services
})

const billJson = (bill: Bill, deployment: Deployment) => ({
  dollarsPerMonth: bill.dollarsPerMonth,
  dollarsPerGibProduced: perGibOf(bill, deployment) ?? null,
  dollarsPerMonthByGroup: Object.fromEntries(groupsOf(bill).map(([group, items]) => [group, dollarsOf(items)])),
  items: bill.items,
  notes: bill.notes
})

const groupsOf = ({ items }: Bill) => [...Map.groupBy(items, ({ group }) => group)]

const perGibOf = ({ dollarsPerMonth }: Bill, { report }: Deployment): number | undefined =>
  report.producedBytesPerSecond > 0 ? dollarsPerMonth / gibPerMonth(report.producedBytesPerSecond) : undefined

const paragraphsOf = (title: string, bill: Bill, deployment: Deployment, ...remarks: Lines): ReadonlyArray<Lines> => {
  const heading = "$/month"
  const width = Math.max(heading.length, bill.dollarsPerMonth.toFixed(2).length)
  const amount = (dollars: number): string => dollars.toFixed(2).padStart(width)
  const rows = groupsOf(bill).flatMap(([group, items]) =>
    items.map(({ name, quantity, dollarsPerMonth, isEstimate }, index) => [
      index === 0 ? group : "",
      name,
      quantity,
      `${amount(dollarsPerMonth)}${isEstimate ? " *" : ""}`
    ])
  )
  const perGib = perGibOf(bill, deployment)
  const perGibText = perGib === undefined ? "" : `$${perGib.toFixed(4)} per GiB produced`
  const total = ["total", perGibText, "", amount(bill.dollarsPerMonth)]
  const table = textTable(["", "item", "quantity", heading.padStart(width)], [...rows, total])
  const hasEstimate = bill.items.some(({ isEstimate }) => isEstimate)
  const estimates = hasEstimate ? ["* the price is an estimate: give your own with --prices"] : []
  return [[`${title}:`], table, [...estimates, ...remarks, ...bill.notes.map((note) => `note: ${note}`)]]
}

const pricesText = ({ services }: Deployment): string => {
  const dates = Object.values(services).flatMap(({ asOf }) => asOf ?? [])
  if (dates.length === 0) return "prices of services: from --prices"
  const range = `${dates.toSorted()[0]} to ${dates.toSorted().at(-1)}`
  return `prices of services: on demand in us-east-1, as of ${range}, docs/reference/cost.md#prices`
}

const verdictText = (meridian: number, kafka: number): string => {
  const saved = Math.abs(meridian - kafka)
  if (saved < 0.005) return "Meridian and Kafka cost the same at this load"
  const share = percentText(saved / Math.max(meridian, kafka))
  return `${kafka < meridian ? "Kafka" : "Meridian"} is cheaper at this load, by $${saved.toFixed(2)} a month (${share})`
}

/** Kafka's bill always has spare machines and controllers, so the verdict must say if Meridian's has no equivalent. */
const omissionsText = (deployment: Deployment): string => {
  const needed = agentsNeeded(deployment)
  const omitted = [
    ...(deployment.report.agents < needed ? [`agents (add --agents ${needed})`] : []),
    ...(deployment.database === "none" ? ["a database"] : [])
  ]
  return omitted.length === 0 ? "" : `, but Meridian's bill lacks ${omitted.join(" and ")}`
}
