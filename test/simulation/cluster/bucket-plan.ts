/** The buckets and bucket sets of a cluster [pure]: one bucket in each region, or three zonal buckets with tiering. */
import { localSetOf, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { REGIONS } from "./regions.ts"

export interface BucketPlan {
  readonly buckets: ReadonlyArray<{ readonly name: string; readonly region: string; readonly zone: string }>
  readonly set: TopologyBucketSet
  /** A second bucket set, of zonal buckets. Only topics that are pinned to the zones' region use it. */
  readonly localZones?: TopologyBucketSet
}

/** One bucket in each region, named after the region. */
export const regionalPlan = (regions: ReadonlyArray<string>): BucketPlan => ({
  buckets: regions.map((region) => ({ name: region, region, zone: region })),
  set: {
    name: QUORUM_SET,
    buckets: regions,
    writes: Math.floor(regions.length / 2) + 1,
    failureDomain: "region"
  }
})

export const REGIONAL = regionalPlan(REGIONS)

/** Returns the plan as the contents of an agent's topology file. */
export const topologyOf = ({
  buckets,
  set,
  localZones
}: BucketPlan): Pick<Topology, "cluster" | "regions" | "buckets" | "bucketSets"> => ({
  cluster: "simulated",
  regions: [...new Set([...REGIONS, ...buckets.map(({ region }) => region)])].map((name) => ({ name, zones: [] })),
  buckets: buckets.map((bucket) => ({ ...bucket, location: { kind: "memory" } })),
  bucketSets: new Map([set, ...(localZones ? [localZones] : [])].map((each) => [each.name, each]))
})

/**
 * Returns the bucket set of the topics that are pinned to the region: its zones if it has any, or else its regional
 * bucket.
 */
export const localSetIn = ({ localZones }: BucketPlan, region: string): TopologyBucketSet =>
  localZones !== undefined && region === HOME
    ? { ...localZones, name: localSetOf(region) }
    : { name: localSetOf(region), buckets: [region], writes: 1, failureDomain: "region" }

const HOME = REGIONS[0]
const ZONES = ["a", "b", "c"].map((zone) => `${HOME}${zone}`)

/** How long segments stay in the zones. `zoneKnobsOf` scales the product's limits to match. */
const HOLD_MS = 13_000

/** Segments are written to the zones of the first region, and are then tiered to one or two regional buckets. */
export const zonesPlan = (targets: 1 | 2): BucketPlan => {
  const to = REGIONS.slice(0, targets)
  return {
    buckets: [
      ...ZONES.map((zone) => ({ name: zone, region: HOME, zone })),
      ...to.map((region) => ({ name: region, region, zone: region }))
    ],
    set: { name: QUORUM_SET, buckets: ZONES, writes: 2, failureDomain: "zone", moves: { to, holdMs: HOLD_MS } }
  }
}

/** A bucket in each region, and three zones in the first region for the topics that are pinned there. */
export const LOCAL_ZONES: BucketPlan = {
  buckets: [...REGIONAL.buckets, ...ZONES.map((zone) => ({ name: zone, region: HOME, zone }))],
  set: REGIONAL.set,
  localZones: { ...zonesPlan(1).set, name: "express" }
}
