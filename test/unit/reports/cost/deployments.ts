/** Builds topologies and planned deployments for the tests of the whole bill. */
import { Result } from "effect"
import { parseTopology, type Topology } from "#regions/topology/topology.ts"
import { type BillBasis, type Deployment, deploymentOf } from "#reports/cost/bill/deployment.ts"
import { SERVICE_PRICES } from "#reports/cost/bill/service-prices.ts"
import { planByPlacement } from "#reports/cost/by-placement.ts"
import { LIST_PRICES } from "#reports/cost/prices.ts"

export type Options = Partial<BillBasis["options"]>

export interface Region {
  readonly name: string
  readonly zones?: ReadonlyArray<string>
  /** The URL of a bucket in a region without agents. */
  readonly url?: string
}

export const topologyDocumentOf = (regions: ReadonlyArray<Region>) => ({
  cluster: "c",
  regions: regions.map(({ name, zones, url }) => (url === undefined ? { name, zones } : { name, agents: false })),
  buckets: regions.map(({ name, url }) => ({ name, region: name, url: url ?? `s3://bucket-${name}` })),
  metadata: { url: "memory:" }
})

export const topologyOf = (regions: ReadonlyArray<Region>, fields = {}): Topology =>
  Result.getOrThrow(parseTopology(JSON.stringify({ ...topologyDocumentOf(regions), ...fields }), "t.yaml"))

export const threeRegionsWith = (zones: number): ReadonlyArray<Region> =>
  ["east", "west", "north"].map((name) => ({ name, zones: Array.from({ length: zones }, (_, at) => `${name}-${at}`) }))

export const OTHER_CLOUDS: ReadonlyArray<Region> = [
  { name: "google", url: "gs://bucket-google" },
  { name: "azure", url: "az://account/container" }
]

/** The defaults of the flags. */
export const DEFAULT_OPTIONS = {
  seconds: 10,
  produceMibPerSecond: undefined,
  agents: undefined,
  consumersFanout: undefined,
  flushIntervalMs: undefined,
  retentionHours: 168,
  priceAs: undefined,
  betweenRegions: "direct"
} as const

export const planDeployment = (topology: Topology, options: Options): Deployment => {
  const basis = { options: { ...DEFAULT_OPTIONS, ...options }, topology, prices: LIST_PRICES, services: SERVICE_PRICES }
  const report = planByPlacement(basis)
  if (typeof report === "string") throw new Error(report)
  return deploymentOf(report, basis)
}
