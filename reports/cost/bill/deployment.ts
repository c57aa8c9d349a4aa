/**
 * Describes the deployment whose bill is estimated [pure]: what the Terraform module would create for a topology, and
 * the load on it. The options correspond to flags of `meridian cost`, and their defaults are those of the module.
 */
import { parsePlacement } from "#core/model/topic-placement.ts"
import { hasAgents } from "#regions/topology/agent-regions.ts"
import { type PlacedReport } from "../by-placement.ts"
import { pricesOfRegion } from "../cost-model.ts"
import { type Basis } from "../estimate.ts"
import { evenShare } from "../planned-load.ts"
import { type Prices } from "../prices.ts"
import { type ServicePrices } from "./service-prices.ts"

export interface BillOptions {
  readonly database?: "cockroachdb" | "postgres" | "none" | undefined
  readonly databaseMachine?: "t3.small" | "t3.medium" | "m7g.large" | undefined
  readonly databaseDiskGib?: number | undefined
  readonly capacity?: "fargate" | "ec2" | undefined
  readonly agentVcpus?: number | undefined
  readonly agentMemoryGib?: number | undefined
  readonly natGateways?: boolean
  /** The share of the produced bytes that cross a zone on their way to an agent, from 0 to 1. */
  readonly crossZoneShare?: number | undefined
  readonly clientRack?: boolean
}

export interface BillBasis extends Basis {
  readonly options: Basis["options"] & BillOptions
  readonly services: ServicePrices
}

export interface Deployment extends BillBasis {
  /** The cost of the buckets, and the load. */
  readonly report: PlacedReport
  /** The prices of the home region's cloud, which apply to all traffic. */
  readonly network: Prices
  /** The regions that have agents. */
  readonly regions: ReadonlyArray<{ readonly name: string; readonly zones: number }>
  /** The regions that share the load equally. A plan for a pinned topic has only one. */
  readonly serving: ReadonlyArray<{ readonly zones: number; readonly agents: number }>
  readonly database: NonNullable<BillOptions["database"]>
  readonly agent: { readonly isOnEc2: boolean; readonly vcpus: number; readonly memoryGib: number }
}

/** The number of zones that is assumed for a region that lists none. */
export const ZONES_DEFAULT = 3

/** The defaults of terraform/modules/meridian/agent-size.tf. */
const AGENT = { vcpus: 2, vcpusOnEc2OrWithMemory: 1, gibPerVcpu: 2, gibMin: 2 } as const

export const agentSizeOf = ({ capacity, agentVcpus, agentMemoryGib }: BillOptions): Deployment["agent"] => {
  const isOnEc2 = capacity === "ec2"
  const vcpus = agentVcpus ?? (isOnEc2 || agentMemoryGib !== undefined ? AGENT.vcpusOnEc2OrWithMemory : AGENT.vcpus)
  return { isOnEc2, vcpus, memoryGib: agentMemoryGib ?? Math.max(AGENT.gibMin, AGENT.gibPerVcpu * vcpus) }
}

export const deploymentOf = (report: PlacedReport, basis: BillBasis): Deployment => {
  const { options, topology, prices } = basis
  const regions = topology.regions
    .filter(hasAgents)
    .map(({ name, zones }) => ({ name, zones: zones.length || ZONES_DEFAULT }))
  const placement = parsePlacement(report.placement ?? "")
  const serving = regions.filter(({ name }) => placement?.kind !== "local" || placement.region === name)
  const buckets = report.cost.buckets.map(({ bucket }) => bucket)
  const homeFirst = [topology.home, ...regions.map(({ name }) => name)]
  const clouds = homeFirst.map((name) => pricesOfRegion(name, { buckets, prices }))
  return {
    ...basis,
    report,
    network: clouds.find(({ cloud }) => cloud !== "none") ?? prices.local,
    regions,
    serving: serving.map(({ zones }, index) => ({ zones, agents: evenShare(report.agents, serving.length, index) })),
    database: options.database ?? "cockroachdb",
    agent: agentSizeOf(options)
  }
}

/** Returns the share of all clients that one region serves after its neighbour has failed. */
export const failoverShareOf = ({ serving }: Deployment): number => Math.min(1, 2 / serving.length)

/** Returns the number of buckets outside the agents' cloud. Each needs a secret, and together they need NAT gateways. */
export const foreignBucketsOf = ({ report, prices, network }: Deployment): number =>
  report.cost.buckets.filter(({ bucket }) => ![network.cloud, "none"].includes(prices[bucket.kind].cloud)).length

const BYTES_PER_CORE = { produced: 40e6, consumed: 100e6, merged: 150e6 } as const
/** An agent's main thread keeps at most this many cores busy. */
const USED_CORES_MAX = 4

/**
 * Applies the formula of docs/sizing.md#size-the-agents. Each region must be able to serve the clients of a failed
 * neighbour, and has one spare agent.
 */
export const agentsNeeded = (deployment: Deployment): number => {
  const { report, serving, agent } = deployment
  const { producedBytesPerSecond: produced, consumedBytesPerSecond: consumed } = report
  const servingCores = produced / BYTES_PER_CORE.produced + consumed / BYTES_PER_CORE.consumed
  const cores = servingCores * failoverShareOf(deployment) + produced / BYTES_PER_CORE.merged
  return serving.length * (Math.max(1, Math.ceil(cores / Math.min(agent.vcpus, USED_CORES_MAX))) + 1)
}
