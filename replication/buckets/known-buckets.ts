/**
 * Reports to the topology watch which buckets and regions the cluster still needs, according to the log
 * (regions/bucket-members.ts, local-needs.ts). The watch keeps running while the agent restarts with a new topology. During that
 * restart, the watch gets the buckets that were needed when the agent stopped.
 */
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { localSetOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import {
  activeBucketSets,
  type BucketMembers,
  bucketMembersIn,
  bucketMembersOf,
  declaredMembers,
  takenFromSets,
  withBucketMembers
} from "#regions/bucket-members.ts"
import { REGIONS_RESOURCE } from "#regions/drained-regions.ts"
import { type BucketSets, type Topology } from "#regions/topology/topology.ts"
import { type MoveStatus } from "#replication/copies/tiering/tiering.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { movesRefusal, movesWarnings } from "../copies/tiering/moved-segments.ts"
import { localLossOf, localNeedOf, type LocalRegion } from "./local-needs.ts"

type Declared = Pick<Topology, "regions" | "buckets" | "bucketSets">

interface Needed {
  readonly members: BucketMembers
  readonly topology: Declared
  /** For each bucket set, the buckets that have all segments that tiering has moved. */
  readonly complete: ReadonlyMap<string, ReadonlyArray<string>>
  /** The regions that `local` topics need. */
  readonly regions: ReadonlyArray<LocalRegion & { readonly why: string }>
}

interface Run {
  readonly log: CommitLog["Service"]
  readonly topology: Declared
  readonly completeBuckets: MoveStatus["Service"]["completeBuckets"]
  readonly bucketSets: BucketSets
}

export class KnownBuckets {
  #run: Run | undefined
  /**
   * The needed buckets at the time the agent last stopped. This class must not retain any other object of a stopped
   * agent.
   */
  #last: Needed | undefined

  /** Observes the running agent until the scope closes. The agent must already have applied the log. */
  readonly attach = Effect.fnUntraced(function* (
    this: KnownBuckets,
    topology: Declared,
    completeBuckets: Run["completeBuckets"] = () => [],
    bucketSets: BucketSets = topology.bucketSets
  ) {
    const log = yield* CommitLog
    for (const why of movesWarnings(this.#last?.topology ?? topology, topology)) {
      yield* logEvent("topology.durability_reduced", { why })
    }
    const detach = Effect.sync(() => {
      this.#last = this.#needed()
      this.#run = undefined
    })
    const observe = Effect.sync(() => (this.#run = { log, topology, completeBuckets, bucketSets }))
    yield* Effect.acquireRelease(observe, () => detach)
    const why = this.lackedByOwn()
    if (why !== undefined) yield* logEvent("topology.bucket_missing", { why })
  })

  /**
   * Returns an error message if the topology lacks a bucket or region that is still needed. Before the agent's first start it
   * always returns undefined.
   */
  readonly lackedBy = (declared: Declared): string | undefined => {
    const { buckets } = declared
    const needed = this.#needed((local) => localLossOf(local, declared) !== undefined)
    if (needed === undefined) return undefined
    const isMissing = (name: string): boolean => !buckets.some((bucket) => bucket.name === name)
    for (const local of needed.regions) {
      const loss = localLossOf(local, declared)
      if (loss !== undefined) return `${loss}, but ${local.why}`
    }
    const inUse = { ...needed.topology, bucketSets: activeBucketSets(needed.topology, needed.members) }
    const refusal = movesRefusal(inUse, declared, (set) => needed.complete.get(set) ?? [])
    if (refusal !== undefined) return refusal
    const lacked = [...needed.members].find(([name, { state }]) => state !== "left" && isMissing(name))
    if (lacked === undefined) return takenProblem(needed.members, declared)
    const [name, { region }] = lacked
    return (
      `buckets: ${name} is missing, and may have records that no other bucket has: put it back, and remove it only when ` +
      `\`meridian region evacuate ${region}\` says that the region is evacuated`
    )
  }

  /** Calls `lackedBy` for the topology in use, which could not be checked before the agent started. */
  readonly lackedByOwn = (): string | undefined =>
    this.#run === undefined ? undefined : this.lackedBy(this.#run.topology)

  /** `isWanted` selects the regions to check, because that check is expensive. */
  #needed(isWanted: (local: LocalRegion) => boolean = () => true): Needed | undefined {
    if (this.#run === undefined) return this.#last
    const { log, topology, completeBuckets, bucketSets } = this.#run
    const used = Array.from(log.state.usedLocalSets, (set) => regionOfLocalSet(set)!)
    const noted = bucketMembersOf(log.state)
    return {
      members: noted.size === 0 ? declaredMembers(topology) : noted,
      topology,
      complete: new Map([...topology.bucketSets.keys()].map((set) => [set, completeBuckets(set)])),
      regions: [...new Set([...used, ...topology.regions.map(({ name }) => name)])].flatMap((region) => {
        const local = { region, set: bucketSets.get(localSetOf(region)) }
        const why = isWanted(local) ? localNeedOf(log.state, region) : undefined
        return why === undefined ? [] : [{ ...local, why }]
      })
    }
  }

  /**
   * Makes sure that the log lists the quorum members, and returns whether it does. Call this before the agent applies
   * another topology. Without the list, a bucket that the new topology adds would join the quorum before all agents
   * know the bucket.
   */
  readonly note: Effect.Effect<boolean> = Effect.suspend(() => {
    const run = this.#run
    if (run === undefined || bucketMembersOf(run.log.state).size > 0) return Effect.succeed(true)
    const noted = changeConfigs({ log: run.log }, REGIONS_RESOURCE, (current) =>
      bucketMembersIn(current).size > 0 ? current : withBucketMembers(current, declaredMembers(run.topology))
    )
    return Effect.map(noted, ({ errorCode }) => errorCode === errorCodes.NONE)
  })
}

/**
 * Returns an error message if the topology omits a quorum member from its bucket set. With such a topology, agents
 * would disagree about the buckets to which they write the set's segments.
 */
const takenProblem = (members: BucketMembers, declared: Declared): string | undefined => {
  const [taken] = takenFromSets(members, declared)
  if (taken === undefined) return undefined
  const { bucket, set } = taken
  const fix =
    declared.bucketSets.get(set)?.moves?.to.includes(bucket) === true
      ? "to have segments move there, stop all agents, and start them with this file"
      : `put it back, or evacuate region ${members.get(bucket)!.region} first`
  return `bucketSets.${set}.buckets: ${bucket} is missing, but is a member of that set's quorum: ${fix}`
}
