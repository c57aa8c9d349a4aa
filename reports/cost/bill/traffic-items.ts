/**
 * The network traffic that the cost of the buckets does not include [pure].
 *
 * Clients and agents are spread evenly over the zones of their region. A client stays in its zone if the zone has an agent
 * (regions/leader-choice.ts). Without that rule, two thirds of a client's bytes cross one of three zones.
 */
import { GiB } from "#core/model/byte-units.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { limits } from "#core/model/limits.ts"
import { hasAgents } from "#regions/topology/agent-regions.ts"
import { BYTES_PER_RUN, runsPerSecond } from "../archive-load.ts"
import { inlineDollarsPerByte } from "../cost-model.ts"
import { blocksPerSecond, evenShare } from "../planned-load.ts"
import { type BillItem, itemOf, monthly, SECONDS_PER_MONTH, trafficItemOf, unitPriceOf } from "./bill.ts"
import { type Deployment } from "./deployment.ts"

type Region = Deployment["serving"][number]

export const trafficItems = (deployment: Deployment): ReadonlyArray<BillItem> => {
  const { report, network } = deployment
  const otherZone = unitPriceOf(network, "otherZone")
  const shares = crossZoneShares(deployment)
  return [
    trafficItemOf("producers across zones", report.producedBytesPerSecond * shares.produced, otherZone),
    trafficItemOf("consumers across zones", report.consumedBytesPerSecond * shares.consumed, otherZone),
    ...cacheItems(deployment),
    logItem(deployment),
    natItem(deployment)
  ]
}

/** Returns the shares of the clients' bytes that cross a zone. */
export const crossZoneShares = (deployment: Deployment): { produced: number; consumed: number } => {
  const { serving, options } = deployment
  const mean = (shareOf: (region: Region) => number): number => sumOf(serving, shareOf) / serving.length
  const toAnyLeader = mean(({ zones }) => 1 - 1 / zones)
  const toNearest = mean((region) => 1 - zonesWithAgents(region) / region.zones)
  return {
    produced: options.crossZoneShare ?? (keepsZones(deployment) ? toNearest : toAnyLeader),
    consumed: readsInZone(deployment) ? toNearest : toAnyLeader
  }
}

/** Agents know their zones only if the topology lists them. */
const knowsZones = ({ topology }: Deployment): boolean =>
  topology.regions.filter(hasAgents).every(({ zones }) => zones.length > 0)

const keepsZones = (deployment: Deployment): boolean =>
  deployment.topology.settings.leaderZoneEnabled && knowsZones(deployment)

const readsInZone = (deployment: Deployment): boolean =>
  deployment.options.clientRack === true || keepsZones(deployment)

/** Applies the rule of core/peer/region-blocks.ts to a block of the mean size. */
const cachesPerZone = (deployment: Deployment): boolean => {
  const { settings, regions, buckets } = deployment.topology
  const { producedBytesPerSecond: produced, segmentsPerSecond } = deployment.report
  const isLarge = produced / blocksPerSecond(produced, segmentsPerSecond) >= limits.zoneBlockBytesMin
  const hasBuckets = regions.filter(hasAgents).every(({ name }) => buckets.some(({ region }) => region === name))
  return settings.cachePerZone || (settings.cachePerZoneAuto && isLarge && hasBuckets && knowsZones(deployment))
}

const zonesWithAgents = ({ zones, agents }: Region): number => Math.max(1, Math.min(zones, agents))

/** Returns the probability that two randomly chosen agents of the region are in different zones. */
const otherZoneChance = ({ zones, agents }: Region): number => {
  if (agents === 0) return 0
  const inZones = Array.from({ length: zones }, (_, zone) => evenShare(agents, zones, zone))
  return 1 - sumOf(inZones, (count) => (count / agents) ** 2)
}

/**
 * An agent gets the records for its consumers from the agent that owns their block. With a cache per zone, each zone
 * reads the block from the bucket instead. A measurement has both in the cost of the buckets, and consumers of inline
 * records need neither.
 */
const cacheItems = (deployment: Deployment): ReadonlyArray<BillItem> => {
  const { report, serving, topology, network } = deployment
  const { placement, producedBytesPerSecond: produced } = report
  if (placement === undefined || placement === "inline" || produced === 0) return []
  const readsInRegion = report.consumedBytesPerSecond / produced / serving.length
  if (cachesPerZone(deployment)) {
    const blocks = blocksPerSecond(produced, report.segmentsPerSecond) * Math.min(1, readsInRegion)
    const thousands = (sumOf(serving, (region) => zonesWithAgents(region) - 1) * blocks * SECONDS_PER_MONTH) / 1_000
    const quantity = `${Math.ceil(thousands / 1_000)} million`
    return [itemOf("traffic", "GETs of cache.per.zone", quantity, monthly(thousands, unitPriceOf(network, "get")))]
  }
  // If consumers ignore zones, one agent reads a record. A partition's only leader already has those of its own region.
  const copiesIn = (region: Region): number =>
    readsInZone(deployment)
      ? Math.min(zonesWithAgents(region), readsInRegion)
      : Math.min(1, readsInRegion) * (topology.settings.leaderSpreadEnabled ? 1 : 1 - 1 / serving.length)
  const bytes = produced * sumOf(serving, (region) => copiesIn(region) * otherZoneChance(region))
  return [trafficItemOf("agents across zones", bytes, unitPriceOf(network, "otherZone"))]
}

/** The locations of records take the same path as inline records: to the sequencer, the replicas and the agents. */
const logItem = ({ report, options, topology, network }: Deployment): BillItem => {
  const runs = runsPerSecond(report.segmentsPerSecond, report.producedBytesPerSecond, options.partitions)
  const regions = topology.regions.map((region) => ({ hasAgents: hasAgents(region) }))
  const price = { ...unitPriceOf(network, "otherRegion"), dollars: inlineDollarsPerByte(regions, network) * GiB }
  return trafficItemOf("commit log across regions", runs * BYTES_PER_RUN, price)
}

/** Azure's buckets have no IPv6 address. `--between-regions nat` puts this traffic into the cost of the buckets. */
const natItem = ({ report, network }: Deployment): BillItem => {
  const isAdded = network.cloud === "aws" && report.betweenRegions !== "nat"
  const buckets = report.cost.buckets.filter(({ bucket }) => isAdded && bucket.kind === "azure")
  const bytes = sumOf(buckets, ({ requests }) => requests.putBytes + requests.getBytes)
  return trafficItemOf("NAT to Azure", bytes, unitPriceOf(network, "nat"))
}
