/**
 * The stored form of the members of the write quorums [pure]. regions/bucket-members.ts changes them, and the sequencer
 * reads them to keep topics and segments out of evacuated regions. They are configs of a reserved broker, which also
 * holds the drained regions:
 *
 *     bucket/NAME   STATE SINCE_MS REGION/ZONE SET,SET
 */
import { type ConfigResource } from "#core/log/format/resource.ts"

export const REGIONS_RESOURCE: ConfigResource = { type: "broker", name: "regions" }

export interface BucketMember {
  /**
   * `counts`: the bucket is a member of the quorum. `leaving`: it gets no new segments, but may have some that other
   * buckets lack. `left`: it is no longer needed.
   */
  readonly state: "counts" | "leaving" | "left"
  /** The time at which the bucket began to count or to leave, by the log's clock. */
  readonly sinceMs: number
  readonly region: string
  readonly zone: string
  readonly sets: ReadonlyArray<string>
}

export type BucketMembers = ReadonlyMap<string, BucketMember>

export const MEMBER_PREFIX = "bucket/"
const STATES: ReadonlySet<string> = new Set<BucketMember["state"]>(["counts", "leaving", "left"])

/** Decodes the quorum members. It skips values that it cannot decode, which a later version may have written. */
export const bucketMembersIn = (configs: Iterable<readonly [string, string]>): BucketMembers =>
  new Map(
    [...configs].flatMap(([key, value]) => {
      const member = key.startsWith(MEMBER_PREFIX) ? decodeMember(value) : undefined
      return member === undefined ? [] : [[key.slice(MEMBER_PREFIX.length), member]]
    })
  )

/** Returns the time at which a bucket was removed from the quorum of a set, or undefined if it was not removed. */
export const removedAtMsOf = (
  configs: ReadonlyMap<string, string>,
  bucket: string,
  set: string
): number | undefined => {
  const text = configs.get(MEMBER_PREFIX + bucket)
  const member = text === undefined || text.startsWith("counts ") ? undefined : decodeMember(text)
  return member?.sets.includes(set) === true ? member.sinceMs : undefined
}

/**
 * Returns whether all these buckets are members of the set's quorum. Until the log lists members, every bucket is one.
 */
export const areQuorumMembers = (
  configs: ReadonlyMap<string, string>,
  buckets: ReadonlyArray<string>,
  set: string
): boolean => {
  const listed = new Map([...bucketMembersIn(configs)].filter(([, { sets }]) => sets.includes(set)))
  return listed.size === 0 || buckets.every((bucket) => listed.get(bucket)?.state === "counts")
}

export const encodeMember = ({ state, sinceMs, region, zone, sets }: BucketMember): string =>
  `${state} ${sinceMs} ${region}/${zone} ${sets.join(",")}`

const decodeMember = (text: string): BucketMember | undefined => {
  const [state = "", since = "", place = "", sets = ""] = text.split(" ")
  const [region = "", zone = ""] = place.split("/")
  const sinceMs = Number(since)
  if (!STATES.has(state) || !Number.isSafeInteger(sinceMs) || region === "" || zone === "" || sets === "") {
    return undefined
  }
  return { state: state as BucketMember["state"], sinceMs, region, zone, sets: sets.split(",") }
}

/** Returns the regions that have buckets in the list, none of which is still a member of a quorum. */
export const evacuatedRegionsOf = (members: BucketMembers): ReadonlyArray<string> =>
  [...Map.groupBy(members.values(), ({ region }) => region)]
    .filter(([, ofRegion]) => ofRegion.every(({ state }) => state !== "counts"))
    .map(([region]) => region)
