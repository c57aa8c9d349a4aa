/**
 * Derives the bucket set `local=REGION`, which stores the topics whose placement is `local:REGION` [pure].
 *
 *     the region's buckets                     segments are written to          and then move to
 *     zonal buckets in at least three zones    a majority of those zones        the region's buckets in `movesTo`
 *     otherwise, a regional bucket             that bucket
 *     otherwise, fewer zonal buckets           all of those zones
 *
 * The topology does not declare these sets, so they are not part of its digest or of the quorum members in the log.
 * They are derived from the members of the declared sets (bucket-members.ts), and inherit the guarantees of those
 * members: a bucket is used only once every agent knows it, and stays in the topology until its region is evacuated.
 *
 * Invariants:
 * - A local set never refers to a bucket of another region.
 * - A local set refers to every bucket of its region. The buckets that it does not write to are `leaving`, so segments
 *   that were written under an earlier topology can still be read, copied and deleted.
 */
import { localSetOf } from "#core/model/topic-placement.ts"
import { agentRegionFault } from "./topology/agent-regions.ts"
import { type BucketSets, type Topology, type TopologyBucket, type TopologyBucketSet } from "./topology/topology.ts"

/** With fewer zones, a majority of them would not survive the loss of one. */
const QUORUM_ZONES_MIN = 3

type Buckets = ReadonlyArray<Pick<TopologyBucket, "name" | "region" | "zone">>

/**
 * Returns the local set of each region that has one, by name. `sets` are the declared sets with their current members.
 * `isAgreed` must be false for the buckets of a set that is new in the topology, until the log lists them.
 */
export const deriveLocalSets = (
  buckets: Buckets,
  sets: ReadonlyArray<TopologyBucketSet>,
  isAgreed: (bucket: string) => boolean = () => true
): ReadonlyMap<string, TopologyBucketSet> =>
  new Map(
    [...Map.groupBy(buckets, ({ region }) => region)].flatMap(([region, ofRegion]) => {
      const set = deriveLocalSet(localSetOf(region), ofRegion, sets, isAgreed)
      return set === undefined ? [] : [[set.name, set]]
    })
  )

const deriveLocalSet = (
  name: string,
  ofRegion: Buckets,
  sets: ReadonlyArray<TopologyBucketSet>,
  isAgreed: (bucket: string) => boolean
): TopologyBucketSet | undefined => {
  const members = ofRegion.filter(
    (bucket) => isAgreed(bucket.name) && sets.some((set) => set.buckets.includes(bucket.name))
  )
  const targets = ofRegion.filter((bucket) => sets.some((set) => set.moves?.to.includes(bucket.name)))
  const zonal = members.filter(isZonal)
  const zones = new Set(zonal.map(({ zone }) => zone)).size
  const choices = [
    zones >= QUORUM_ZONES_MIN ? zonal : [],
    members.filter(isRegional),
    targets.filter(isRegional),
    zonal
  ]
  const written = choices.find((choice) => choice.length > 0)
  if (written === undefined) return undefined
  const buckets = written.map((bucket) => bucket.name)
  const moves = written === zonal ? movesWithin(ofRegion, buckets, sets) : undefined
  const others = ofRegion.map((bucket) => bucket.name).filter((each) => !buckets.includes(each))
  const leaving = others.filter((each) => moves?.to.includes(each) !== true)
  return {
    name,
    buckets,
    ...(written === zonal
      ? { writes: Math.floor(zones / 2) + 1, failureDomain: "zone" }
      : { writes: 1, failureDomain: "region" }),
    ...(moves === undefined ? {} : { moves }),
    leaving,
    evacuated: leaving.filter((each) => sets.some((set) => set.evacuated?.includes(each)))
  }
}

const isRegional = ({ region, zone }: Buckets[number]): boolean => zone === region

const isZonal = (bucket: Buckets[number]): boolean => !isRegional(bucket)

/** Returns the tiering of the declared sets that write to these buckets, without the targets in other regions. */
const movesWithin = (
  ofRegion: Buckets,
  buckets: ReadonlyArray<string>,
  sets: ReadonlyArray<TopologyBucketSet>
): TopologyBucketSet["moves"] => {
  const declared = sets.flatMap((set) => (set.buckets.some((each) => buckets.includes(each)) ? (set.moves ?? []) : []))
  const to = ofRegion
    .map(({ name }) => name)
    .filter((name) => !buckets.includes(name) && declared.some((moves) => moves.to.includes(name)))
  return to.length === 0 ? undefined : { to, holdMs: Math.max(...declared.map(({ holdMs }) => holdMs)) }
}

/** Returns the reason why topics cannot have the placement `local:REGION`, with the fix, or undefined if they can. */
export const localPlacementProblem = (
  { regions, buckets }: Pick<Topology, "regions" | "buckets">,
  bucketSets: Pick<BucketSets, "get">,
  region: string
): string | undefined => {
  const fault = agentRegionFault(regions, region)
  if (fault !== undefined) return fault
  if (bucketSets.get(localSetOf(region)) !== undefined) return undefined
  return buckets.some((bucket) => bucket.region === region)
    ? `no bucket of ${region} is a member of a bucket set: add one to a set in bucketSets and wait until it has joined, ` +
        `or run \`meridian region restore ${region}\` if the region is evacuated`
    : `${region} has no bucket: add one to the topology, or choose another region`
}
