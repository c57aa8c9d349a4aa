/**
 * The members of each bucket set's quorum, as stored in the log [pure].
 *
 * Agents apply a changed topology file one at a time. If the file alone defined the quorum, two agents could write to
 * different quorums, and each could miss the other's segments. The log therefore lists the members. A new bucket joins
 * when all agents have it in their topology. To remove a bucket, it first leaves the quorum. The bucket is then still
 * needed until the other buckets have all its segments.
 *
 * core/log/features/placement/quorum-members.ts has the stored form. Until the log lists any members, the buckets in the
 * topology file are the members.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import {
  type BucketMember,
  type BucketMembers,
  bucketMembersIn,
  encodeMember,
  MEMBER_PREFIX,
  REGIONS_RESOURCE
} from "#core/log/features/placement/quorum-members.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { countFailureDomains, failureDomainOf, type Topology, type TopologyBucketSet } from "./topology/topology.ts"

export { type BucketMember, type BucketMembers, bucketMembersIn }

type Declared = Pick<Topology, "buckets" | "bucketSets">
type Configs = ReadonlyMap<string, string>

/**
 * During an evacuation, this config key is rewritten to advance the log's clock
 * (replication/buckets/quorum-membership.ts). The key cannot collide with the key of a drained region, because it is
 * not a valid region name.
 */
const NOTED = "time/noted"

export const bucketMembersOf = (state: Pick<LogState, "configsOf">): BucketMembers =>
  bucketMembersIn(state.configsOf(REGIONS_RESOURCE))

/** Returns the configs with their members replaced by `members`. */
export const withBucketMembers = (configs: Configs, members: BucketMembers): Configs =>
  new Map([
    ...[...configs].filter(([key]) => !key.startsWith(MEMBER_PREFIX) && (key !== NOTED || hasLeaving(members))),
    ...[...members].map(([name, member]): [string, string] => [`${MEMBER_PREFIX}${name}`, encodeMember(member)])
  ])

export const hasLeaving = (members: BucketMembers): boolean =>
  [...members.values()].some(({ state }) => state === "leaving")

export const withTimeNoted = (configs: Configs, nowMs: number): Configs => new Map(configs).set(NOTED, String(nowMs))

/** Returns the members according to the topology file. They apply until the log lists members. */
export const declaredMembers = ({ buckets, bucketSets }: Declared): BucketMembers =>
  new Map(
    buckets.flatMap(({ name, region, zone }) => {
      const sets = [...bucketSets.values()].filter((set) => set.buckets.includes(name)).map((set) => set.name)
      return sets.length === 0 ? [] : [[name, { state: "counts", sinceMs: 0, region, zone, sets }]]
    })
  )

/**
 * Returns the bucket sets with their current quorum members.
 *
 * A member that is missing from this agent's topology file still belongs to the quorum, because a quorum is a majority
 * of the buckets that the log lists. This agent treats that member like a bucket that does not respond. The target
 * bucket of tiering is not a member, because it eventually gets all segments anyway.
 */
export const activeBucketSets = (
  { buckets, bucketSets }: Declared,
  members: BucketMembers
): ReadonlyMap<string, TopologyBucketSet> => {
  if (members.size === 0) return bucketSets
  return new Map(
    [...bucketSets].map(([name, set]) => {
      const ofSet = [...members].filter(([, { sets }]) => sets.includes(name))
      const counting = ofSet.filter(([bucket, { state }]) => state === "counts" && !isArchive(set, bucket))
      const leaving = ofSet.filter(([, { state }]) => state !== "counts").map(([bucket]) => bucket)
      const evacuated = leaving.filter((bucket) => members.get(bucket)!.state === "left" && !isArchive(set, bucket))
      if (hasLeftWithRegion(set, members)) {
        return [name, { name, buckets: [], writes: set.writes, failureDomain: set.failureDomain, leaving, evacuated }]
      }
      // The set is new in the topology file, so the log lists no members for it yet.
      if (counting.length === 0) return [name, set]
      const inFile = buckets.filter((bucket) => set.buckets.includes(bucket.name))
      const declared = countFailureDomains(inFile, set.failureDomain)
      const domains = domainCountOf(counting, set)
      // If the topology file requires more acknowledgements than a majority, keep that surplus for the current members.
      const writes = Math.min(domains, majorityOf(domains) + set.writes - majorityOf(declared))
      return [name, { ...set, buckets: counting.map(([bucket]) => bucket), writes, leaving, evacuated }]
    })
  )
}

/**
 * A declared set other than `quorum` has no segments, and only provides buckets for local sets (local-sets.ts). It may
 * therefore lose all its members. replication/buckets/local-needs.ts protects the pinned records in those buckets.
 * Its tiering targets must be members of other sets, because they would otherwise drop out of their local sets.
 */
const hasLeftWithRegion = ({ name, buckets, moves }: TopologyBucketSet, members: BucketMembers): boolean =>
  name !== QUORUM_SET &&
  buckets.every((bucket) => (members.get(bucket)?.state ?? "counts") !== "counts") &&
  (moves?.to ?? []).every((bucket) => members.has(bucket))

const isArchive = ({ moves }: TopologyBucketSet, bucket: string): boolean => moves?.to.includes(bucket) === true

const domainCountOf = (members: ReadonlyArray<[string, BucketMember]>, set: TopologyBucketSet): number =>
  new Set(members.map(([, member]) => failureDomainOf(member, set.failureDomain))).size

const majorityOf = (domains: number): number => Math.floor(domains / 2) + 1

/**
 * Returns the members that apply once every agent has this topology. The buckets of a new region join, and buckets that
 * have left the quorum and are no longer declared are removed. If several regions are new, only the first joins, so
 * that the old and the new quorums always intersect. Returns `members` itself if nothing changes.
 */
export const agreedMembers = (members: BucketMembers, declared: Declared, nowMs: number): BucketMembers => {
  const topology = declaredMembers(declared)
  if (members.size === 0) return topology
  const agreed = new Map(members)
  for (const [name, member] of members) {
    const sets = member.sets.filter((set) => !isArchiveOf(declared, set, name))
    if (sets.length === 0 || (member.state === "left" && !topology.has(name))) agreed.delete(name)
    else if (sets.length < member.sets.length) agreed.set(name, { ...member, sets })
  }
  const added = [...topology].filter(([name]) => !members.has(name))
  for (const [name, bucket] of added) {
    if (bucket.region === added[0]![1].region) agreed.set(name, { ...bucket, sinceMs: nowMs })
  }
  for (const [name, { sets: declaredSets }] of topology) {
    const member = members.has(name) ? agreed.get(name) : undefined
    if (member === undefined) continue
    const sets = [...new Set([...member.sets, ...declaredSets])]
    if (sets.length > member.sets.length) agreed.set(name, { ...member, sets })
  }
  const isSame = agreed.size === members.size && [...agreed].every(([name, member]) => members.get(name) === member)
  return isSame ? members : agreed
}

const isArchiveOf = ({ bucketSets }: Declared, set: string, bucket: string): boolean => {
  const declared = bucketSets.get(set)
  return declared !== undefined && isArchive(declared, bucket)
}

/**
 * Returns the buckets that this topology still declares but has removed from a set, while the log still lists them as
 * members of that set.
 */
export const takenFromSets = (
  members: BucketMembers,
  { buckets, bucketSets }: Declared
): ReadonlyArray<{ readonly bucket: string; readonly set: string }> =>
  buckets.flatMap(({ name: bucket }) => {
    const member = members.get(bucket)
    if (member === undefined || member.state === "left") return []
    const taken = member.sets.filter((set) => bucketSets.get(set)?.buckets.includes(bucket) === false)
    return taken.map((set) => ({ bucket, set }))
  })

interface Evacuation {
  readonly region: string
  readonly topology: Declared
  readonly nowMs: number
  /** Whether a bucket currently accepts writes. */
  readonly takesWrites: (bucket: string) => boolean
}

/** Returns the members after the region's buckets have left the quorum, or the reason why that is refused. */
export const evacuatedMembers = (before: BucketMembers, evacuation: Evacuation): OrProblem<BucketMembers> => {
  const { region, topology, nowMs } = evacuation
  const members = before.size === 0 ? declaredMembers(topology) : before
  const after = new Map(
    [...members].map(([name, member]) =>
      member.region === region && member.state === "counts"
        ? [name, { ...member, state: "leaving" as const, sinceMs: nowMs }]
        : [name, member]
    )
  )
  const leaving = [...after].filter(([name, member]) => member !== members.get(name))
  // A bucket of this region that has not joined the quorum yet is marked as `left`, so that it does not join later.
  for (const [name, bucket] of declaredMembers(topology)) {
    if (bucket.region === region && !members.has(name)) after.set(name, { ...bucket, state: "left", sinceMs: nowMs })
  }
  const remainingSets = [...topology.bucketSets.values()].filter((set) => !hasLeftWithRegion(set, after))
  const movesThere = remainingSets.find((set) =>
    topology.buckets.some((bucket) => bucket.region === region && set.moves?.to.includes(bucket.name) === true)
  )
  if (movesThere !== undefined) {
    return `tiering moves the segments of bucket set ${movesThere.name} to a bucket in that region: change its \`movesTo\` in the topology first`
  }
  for (const set of remainingSets) {
    if (!leaving.some(([, { sets }]) => sets.includes(set.name))) continue
    const refused = shortage(set, { before: members, after }, evacuation)
    if (refused !== undefined) return refused
  }
  return after
}

/** Returns the reason why the remaining buckets would not be enough for a set, or undefined if they would. */
const shortage = (
  set: TopologyBucketSet,
  members: Readonly<Record<"before" | "after", BucketMembers>>,
  { topology, takesWrites }: Evacuation
): string | undefined => {
  const counting = [...members.after].filter(([, { state, sets }]) => state === "counts" && sets.includes(set.name))
  const left = domainCountOf(counting, set)
  const things = left === 1 ? set.failureDomain : `${set.failureDomain}s`
  if (left < set.writes) {
    const gone = [...members.before].filter(([, { state, sets }]) => state !== "counts" && sets.includes(set.name))
    const others = [...new Set(gone.map(([, { region }]) => region))].join(" and ")
    const fix =
      others === ""
        ? "add another region first"
        : `${others} is already evacuated: restore it, or remove it from the topology first`
    return `segments of bucket set ${set.name} would have copies in ${left} ${things}, and need ${set.writes}: ${fix}`
  }
  const working = counting.filter(([name]) => takesWrites(name))
  const writing = domainCountOf(working, set)
  if (writing >= activeBucketSets(topology, members.after).get(set.name)!.writes) return undefined
  const away = counting.filter(([name]) => !takesWrites(name)).map(([name]) => name)
  return `writes would stop, because these remaining buckets do not accept writes now: ${away.join(", ")}. Wait until they do`
}

/** Returns the members after the region's buckets have rejoined the quorum. */
export const restoredMembers = (members: BucketMembers, region: string, nowMs: number): BucketMembers =>
  new Map(
    [...members].map(([name, member]) =>
      member.region === region && member.state !== "counts"
        ? [name, { ...member, state: "counts", sinceMs: nowMs }]
        : [name, member]
    )
  )
