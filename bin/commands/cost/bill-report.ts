/** Formats the whole bill of `meridian cost`, and its comparison with Kafka [pure]. */
import { percentText } from "#core/model/text/formatting.ts"
import { agentsNeeded } from "#reports/cost/bill/agents-needed.ts"
import { type Bill, dollarsOf, gibPerMonth } from "#reports/cost/bill/bill.ts"
import { type Deployment } from "#reports/cost/bill/deployment.ts"
import { type Lines, linesText, textTable } from "../shared/output.ts"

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
  const total = ["total", perGib === undefined ? "" : `$${perGib.toFixed(4)} per GiB produced`, ""]
  return [
    [`${title}:`],
    textTable(["", "item", "quantity", heading.padStart(width)], [...rows, [...total, amount(bill.dollarsPerMonth)]]),
    [
      ...(bill.items.some(({ isEstimate }) => isEstimate)
        ? ["* the price is an estimate: give your own with --prices"]
        : []),
      ...remarks,
      ...bill.notes.map((note) => `note: ${note}`)
    ]
  ]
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
