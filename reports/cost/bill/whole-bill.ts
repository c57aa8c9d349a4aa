/** Adds the agents, the database, the network and the clients' traffic to the cost of the buckets [pure]. */
import { GiB } from "#core/model/byte-units.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { percentText } from "#core/model/text/formatting.ts"
import { hasAgents } from "#regions/topology/agent-regions.ts"
import { HOURS_PER_MONTH } from "../cost-model.ts"
import { type PriceField } from "../prices.ts"
import { agentsNeeded, type Deployment, ZONES_DEFAULT } from "./deployment.ts"
import { type Bill, type BillItem, billOf, gibText, itemOf } from "./bill.ts"
import { agentItems, databaseItems, networkItems } from "./fixed-items.ts"
import { crossZoneShares, trafficItems } from "./traffic-items.ts"

/** Returns undefined if the agents are in no cloud, as on a playground. */
export const wholeBillOf = (deployment: Deployment): Bill | undefined => {
  if (deployment.network.cloud === "none") return undefined
  const items = [agentItems, databaseItems, networkItems, trafficItems, bucketItems].flatMap((of) => of(deployment))
  return billOf(items, notesOf(deployment))
}

const bucketItems = ({ report: { cost }, prices }: Deployment): ReadonlyArray<BillItem> => {
  const charge = (dollarsPerHour: number, ...fields: ReadonlyArray<PriceField>) => ({
    dollarsPerMonth: dollarsPerHour * HOURS_PER_MONTH,
    isEstimate: cost.buckets.some(({ bucket }) =>
      fields.some((field) => prices[bucket.kind].toBeChecked.includes(field))
    )
  })
  const { put, get, list, transfer, storage } = cost.perHour
  const stored = gibText(sumOf(cost.buckets, ({ storedBytes }) => storedBytes) / GiB)
  return [
    itemOf("buckets", "requests", "", charge(put + get + list, "put", "get", "list", "upload", "retrieval")),
    itemOf("buckets", "transfer", "", charge(transfer, "otherRegion", "otherCloud", "otherZone")),
    itemOf("buckets", "storage", stored, charge(storage, "storage"))
  ]
}

/** The highest load with which a simulated cluster has kept up. */
const CLUSTER_GB_PER_SECOND_MAX = 2

const DATABASE_NOTES = {
  cockroachdb:
    "CockroachDB Cloud also bills IOPS and backups, which are not included; compare with --database postgres",
  postgres: "you operate PostgreSQL yourself, and CPU credits and backups are not included",
  none: "the database is not included"
} as const

const notesOf = (deployment: Deployment): ReadonlyArray<string> => {
  const { report, topology, network, database } = deployment
  const { produced, consumed } = crossZoneShares(deployment)
  const needed = agentsNeeded(deployment)
  const unzoned = topology.regions.filter((region) => hasAgents(region) && region.zones.length === 0)
  return [
    `${percentText(produced)} of the produced bytes (--cross-zone-share) and ${percentText(consumed)} of the consumed bytes (--client-rack) cross a zone`,
    unzoned.length > 0 &&
      `the topology lists no zones for ${unzoned.map(({ name }) => name).join(", ")}, so ${ZONES_DEFAULT} are assumed in each`,
    report.placement !== undefined &&
      report.agents < needed &&
      `this load needs ${needed} agents to have spare capacity for a failure: add --agents ${needed}`,
    report.producedBytesPerSecond > CLUSTER_GB_PER_SECOND_MAX * 1e9 &&
      `a load above ${CLUSTER_GB_PER_SECOND_MAX} GB/s needs several clusters, but this bill is for one: see docs/sizing.md#the-ceiling-of-a-cluster`,
    report.placement === "inline" &&
      "inline records also cross zones on their way to every agent, which is not included",
    DATABASE_NOTES[database],
    network.cloud !== "aws" && "the agents, the database and the network are priced as if they were on AWS"
  ].filter((note) => note !== false)
}
