/**
 * The items that terraform/modules/meridian creates, and that cost the same at any load [pure].
 *
 * VPCs, peering connections, gateway endpoints, egress-only gateways, IAM and standard SSM parameters are free. The load
 * balancers carry only bootstrap requests, so their capacity units are left out.
 */
import { MiB } from "#core/model/byte-units.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type BillItem, gibText, hourly, itemOf, monthly, unitPriceOf } from "./bill.ts"
import { type Deployment, foreignBucketsOf } from "./deployment.ts"
import { MACHINE_PRICES } from "./service-prices.ts"

/** What the module creates by default. A test compares these numbers with the module's source. */
export const MODULE = {
  /** For images (two), logs and secrets. NAT gateways replace them. */
  endpointsPerZone: 4,
  ec2EndpointsPerZone: 3,
  /** With one more for each bucket in another cloud. Every region has a replica. */
  secrets: 6,
  alarmsPerRegion: 4,
  cockroach: { nodesPerRegion: 3, vcpus: 4, diskGib: 75, endpointsPerRegion: 3 },
  postgres: { nodes: 3, diskGib: 75, alarmsPerNode: 3, metricsPerNode: 2 }
} as const

/** AWS adds these alarms for the autoscaling policy. */
const SCALING_ALARMS = 2
/** The root volume of the ECS-optimized image. */
const EC2_DISK_GIB = 30
/** An assumption. Agents and database nodes log events, and never single requests. */
const LOG_GIB_PER_MACHINE = 1
/** An assumption. Above this load, PostgreSQL needs more than the module's default machine. */
const DEFAULT_MACHINE_BYTES_PER_SECOND_MAX = 10 * MiB

export const agentItems = (deployment: Deployment): ReadonlyArray<BillItem> => {
  const { agent, regions, services } = deployment
  const { agents } = deployment.report
  const ec2 = [hourly(agents, services.agentMachineHour), monthly(agents * EC2_DISK_GIB, services.diskGibMonth)]
  const cpu = hourly(agents * agent.vcpus, services.fargateCpuHour)
  const memory = hourly(agents * agent.memoryGib, services.fargateGibHour)
  const machines = agent.isOnEc2
    ? itemOf("agents", "EC2 instances", `${agents} x c6in.large`, ...ec2)
    : itemOf("agents", "Fargate tasks", `${agents} x ${agent.vcpus} vCPU, ${agent.memoryGib} GiB`, cpu, memory)
  const logGib = agents * LOG_GIB_PER_MACHINE
  const alarms = regions.length * (MODULE.alarmsPerRegion + SCALING_ALARMS)
  const secrets = regions.length * (MODULE.secrets + foreignBucketsOf(deployment))
  return [
    machines,
    itemOf("agents", "logs", gibText(logGib), monthly(logGib, services.logGib)),
    itemOf("agents", "alarms", `${alarms}`, monthly(alarms, services.alarmMonth)),
    itemOf("agents", "secrets", `${secrets}`, monthly(secrets, services.secretMonth))
  ]
}

export const databaseItems = (deployment: Deployment): ReadonlyArray<BillItem> =>
  ({ cockroachdb: cockroachItems, postgres: postgresItems, none: () => [] })[deployment.database](deployment)

const databaseItem = itemOf.bind(undefined, "database")

const cockroachItems = ({ regions, services, prices }: Deployment): ReadonlyArray<BillItem> => {
  const { nodesPerRegion, vcpus, diskGib, endpointsPerRegion } = MODULE.cockroach
  const nodes = regions.length * nodesPerRegion
  const endpoints = regions.length * endpointsPerRegion
  return [
    databaseItem("CockroachDB nodes", `${nodes} x ${vcpus} vCPU`, hourly(nodes * vcpus, services.cockroachCpuHour)),
    databaseItem("disks", `${nodes} x ${diskGib} GiB`, hourly(nodes * diskGib, services.cockroachGibHour)),
    databaseItem("PrivateLink endpoints", `${endpoints}`, hourly(endpoints, unitPriceOf(prices.s3, "endpointHour")))
  ]
}

const postgresItems = ({ services, report, options }: Deployment): ReadonlyArray<BillItem> => {
  const { nodes, alarmsPerNode, metricsPerNode } = MODULE.postgres
  const isLight = report.producedBytesPerSecond <= DEFAULT_MACHINE_BYTES_PER_SECOND_MAX
  const type = options.databaseMachine ?? (isLight ? "t3.medium" : "m7g.large")
  const diskGib = options.databaseDiskGib ?? MODULE.postgres.diskGib
  const [logGib, alarms, metrics] = [nodes * LOG_GIB_PER_MACHINE, nodes * alarmsPerNode, nodes * metricsPerNode]
  return [
    databaseItem("PostgreSQL machines", `${nodes} x ${type}`, hourly(nodes, services[MACHINE_PRICES[type]])),
    databaseItem("disks", `${nodes} x ${diskGib} GiB`, monthly(nodes * diskGib, services.diskGibMonth)),
    databaseItem("logs", gibText(logGib), monthly(logGib, services.logGib)),
    databaseItem("metrics", `${metrics}`, monthly(metrics, services.metricMonth)),
    databaseItem("alarms", `${alarms}`, monthly(alarms, services.alarmMonth)),
    databaseItem("secrets", `${nodes}`, monthly(nodes, services.secretMonth))
  ]
}

export const networkItems = (deployment: Deployment): ReadonlyArray<BillItem> => {
  const { regions, services, database } = deployment
  const dnsZones = 1 + (database === "cockroachdb" ? regions.length : 0)
  return [
    itemOf("network", "load balancers", `${regions.length}`, hourly(regions.length, services.loadBalancerHour)),
    ...serviceAccessItems(deployment),
    itemOf("network", "DNS zones", `${dnsZones}`, monthly(dnsZones, services.dnsZoneMonth))
  ]
}

/** Agents reach images, logs and secrets through either interface endpoints or NAT gateways, in every zone. */
const serviceAccessItems = (deployment: Deployment): ReadonlyArray<BillItem> => {
  const { regions, services, prices, options, agent } = deployment
  const zones = sumOf(regions, (region) => region.zones)
  if (options.natGateways !== true && options.betweenRegions !== "nat" && foreignBucketsOf(deployment) === 0) {
    const perZone = MODULE.endpointsPerZone + (agent.isOnEc2 ? MODULE.ec2EndpointsPerZone : 0)
    const charge = hourly(perZone * zones, unitPriceOf(prices.s3, "endpointHour"))
    return [itemOf("network", "interface endpoints", `${perZone} in each of ${zones} zones`, charge)]
  }
  const gateways = zones - gatewaysInBucketCost(deployment)
  return [
    itemOf("network", "NAT gateways", `${gateways}`, hourly(gateways, unitPriceOf(prices.s3, "natHour"))),
    itemOf("network", "public addresses", `${zones}`, hourly(zones, services.addressHour))
  ]
}

/** With `--between-regions nat`, the buckets' transfer already has the gateways of the zones that the topology lists. */
const gatewaysInBucketCost = ({ report, topology, regions }: Deployment): number =>
  report.betweenRegions !== "nat" || report.cost.betweenRegionsPerHour === 0
    ? 0
    : sumOf(regions, ({ name }) => Math.max(1, topology.regions.find((each) => each.name === name)!.zones.length))
