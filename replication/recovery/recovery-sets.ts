/** Derives the bucket sets to which the lost log may have written [pure]. */
import { type LogState } from "#core/log/state/log-state.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { bucketMembersOf } from "#regions/bucket-members.ts"
import { type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"

export interface RecoverySets {
  /** The bucket sets, with the members that they have in the restored log. They include the unused local sets. */
  readonly bucketSets: Topology["bucketSets"]
  /**
   * The sets, as the topology file defines them, that contain buckets which the restored log does not list. Those
   * buckets may have joined after the backup.
   */
  readonly grownSets: ReadonlyArray<TopologyBucketSet>
}

export const deriveRecoverySets = (
  declared: Pick<Topology, "buckets" | "bucketSets">,
  state: LogState
): RecoverySets => {
  const members = bucketMembersOf(state)
  const inFile = new ActiveBucketSets(declared)
  const inLog = new ActiveBucketSets(declared)
  inLog.follow(state)
  return {
    bucketSets: new Map(inLog.all().map((set) => [set.name, set])),
    grownSets: inFile
      .all()
      .filter((set) => set.buckets.some((name) => !inLog.get(set.name)?.buckets.includes(name) && !members.has(name)))
  }
}
