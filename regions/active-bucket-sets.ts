/**
 * The bucket sets of this agent's topology, with the quorum members that the log currently lists (bucket-members.ts),
 * and the local sets that are derived from them (local-sets.ts).
 *
 * Writes, reads, repair and scrub look up a set in this class each time they need it, so a change of members takes
 * effect everywhere when its log entry is applied. Until `follow` is called, the sets are those of the topology file.
 * The agent writes nothing during that time.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { activeBucketSets, type BucketMembers, bucketMembersIn } from "./bucket-members.ts"
import { REGIONS_RESOURCE } from "./drained-regions.ts"
import { deriveLocalSets } from "./local-sets.ts"
import { type BucketSets, type Topology, type TopologyBucketSet } from "./topology/topology.ts"

type Declared = Pick<Topology, "buckets" | "bucketSets">
type State = Pick<LogState, "configsOf" | "usedLocalSets">
type Sets = ReadonlyMap<string, TopologyBucketSet>

export class ActiveBucketSets implements BucketSets {
  readonly #declared: Declared
  #state: State | undefined
  /** The configs from which `#sets` was computed. */
  #configs: ReadonlyMap<string, string> | undefined
  #sets: Sets

  constructor(declared: Declared) {
    this.#declared = declared
    this.#sets = deriveAllSets(declared, new Map())
  }

  follow(state: State): void {
    this.#state = state
  }

  readonly get = (name: string): TopologyBucketSet | undefined => this.#now().get(name)

  /** Omits the local sets that no topic has ever used, so that they cause no background work. */
  readonly values = (): Iterable<TopologyBucketSet> =>
    this.all().filter(({ name }) => this.#declared.bucketSets.has(name) || this.#state?.usedLocalSets.has(name))

  /** Includes the local sets that the log does not know to be in use. */
  readonly all = (): ReadonlyArray<TopologyBucketSet> => [...this.#now().values()]

  #now(): Sets {
    const configs = this.#state?.configsOf(REGIONS_RESOURCE)
    if (configs === undefined || configs === this.#configs) return this.#sets
    this.#configs = configs
    this.#sets = deriveAllSets(this.#declared, bucketMembersIn(configs))
    return this.#sets
  }
}

/** Returns the declared sets with these members, and their local sets. */
export const deriveAllSets = (declared: Declared, members: BucketMembers): Sets => {
  const sets = activeBucketSets(declared, members)
  const isAgreed = (bucket: string): boolean => members.size === 0 || members.get(bucket)?.state === "counts"
  return new Map([...sets, ...deriveLocalSets(declared.buckets, [...sets.values()], isAgreed)])
}

/** Returns the topology with the bucket sets that are in use in this log state, for commands that read the log once. */
export const withActiveBuckets = <A extends Declared>(topology: A, state: State): A => {
  const sets = new ActiveBucketSets(topology)
  sets.follow(state)
  return { ...topology, bucketSets: new Map(Array.from(sets.values(), (set) => [set.name, set])) }
}
