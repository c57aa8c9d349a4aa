/**
 * Determines whether a region is needed for `local` topics. No other region has their records, so the region can be
 * neither evacuated nor removed from the topology until they have been moved or deleted.
 */
import { Effect, type Scope } from "effect"
import { DEFAULT_PLACEMENT_CONFIG } from "#core/config/placement-config.ts"
import { ALL_BROKERS } from "#core/log/format/command.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { localSetOf, parsePlacement, PLACEMENT_CONFIG, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { deriveLocalSets } from "#regions/local-sets.ts"
import { pinnedTopicsOf, topicsText } from "#regions/pinned-topics.ts"
import { hasAgents } from "#regions/topology/agent-regions.ts"
import { type BucketSets, type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { allBucketsOf } from "../quorum/placement.ts"
import { type LogSource, readOldestSegmentMs } from "./bucket-identity.ts"
import { bucketLimits } from "./limits.ts"

/** Returns whether the set has segments that garbage collection has not found to be garbage. */
export const hasLiveSegments = (source: LogSource, bucketSet: string): Effect.Effect<boolean, MetadataError> =>
  source.state.usedLocalSets.has(bucketSet)
    ? Effect.map(readOldestSegmentMs(source, bucketSet), Number.isFinite)
    : Effect.succeed(false)

/** The running agent's local bucket sets. `hasSegments` is the last result of `hasLiveSegments`. */
export interface LocalSets extends Pick<BucketSets, "get"> {
  readonly hasSegments: (bucketSet: string) => boolean
}

/** Checks the local sets that topics have used until the scope closes. A set has segments until a check shows otherwise. */
export const watchLocalSets = Effect.fnUntraced(function* (
  source: LogSource,
  { get }: Pick<BucketSets, "get">
): Effect.fn.Return<LocalSets, never, Scope.Scope> {
  const { state } = source
  const empty = new Set<string>()
  const check = Effect.fnUntraced(function* (set: string) {
    const isPinned = pinnedTopicsOf(state, regionOfLocalSet(set)!).live.length > 0
    if (isPinned || (yield* hasLiveSegments(source, set))) empty.delete(set)
    else empty.add(set)
  })
  const work = Effect.suspend(() => Effect.forEach([...state.usedLocalSets], check, { discard: true }))
  // Without this first check, a starting agent would report every region that was removed long ago as missing.
  yield* Effect.ignore(work)
  yield* startBackgroundTask({
    work,
    startDelayMs: bucketLimits.localSetCheckMs,
    pauseMs: () => bucketLimits.localSetCheckMs,
    failureEvent: "bucket.local_set_check_failed"
  })
  return { get, hasSegments: (set) => state.usedLocalSets.has(set) && !empty.has(set) }
})

/** Returns what needs the region and how to release it, or undefined. `hasSegments` comes from `hasLiveSegments`. */
export const localNeedOf = (state: LogState, region: string, hasSegments: boolean): string | undefined => {
  const { live, deleted } = pinnedTopicsOf(state, region)
  if (live.length > 0) {
    return (
      `these topics are pinned to ${region}: ${topicsText(live)}. Delete them, or change their ${PLACEMENT_CONFIG} ` +
      "and wait until `meridian storage status` shows that their data has moved"
    )
  }
  if (deleted.length > 0) {
    return (
      `these deleted topics are pinned to ${region}, and can still be restored: ${topicsText(deleted)}. Wait until ` +
      `they are purged, or restore them with \`meridian storage undelete\` and change their ${PLACEMENT_CONFIG}`
    )
  }
  const byDefault = parsePlacement(state.configsOf(ALL_BROKERS).get(DEFAULT_PLACEMENT_CONFIG) ?? "")
  if (byDefault?.kind === "local" && byDefault.region === region) {
    return `new topics are pinned to ${region}: change the broker config ${DEFAULT_PLACEMENT_CONFIG}`
  }
  return hasSegments
    ? `${region} has the only copies of segments of formerly pinned topics. Wait until their data has moved and garbage ` +
        `collection has run: \`meridian storage status\` then shows no live segments in ${localSetOf(region)}`
    : undefined
}

/** A region that is needed, with the reason. `set` is its local set, if the topology in use provides one. */
export interface NeededRegion {
  readonly region: string
  readonly why: string
  readonly set: TopologyBucketSet | undefined
}

/** Returns the regions that local topics may need: those whose local set was ever used, and those in the topology. */
export const candidateRegionsOf = (state: LogState, { regions }: Pick<Topology, "regions">): ReadonlySet<string> =>
  new Set([...Array.from(state.usedLocalSets, (set) => regionOfLocalSet(set)!), ...regions.map(({ name }) => name)])

/** Returns an error message if the topology takes the agents or a bucket away from a region that is needed [pure]. */
export const lostRegionProblem = (
  { region, why, set }: NeededRegion,
  { regions, buckets, bucketSets }: Pick<Topology, "regions" | "buckets" | "bucketSets">
): string | undefined => {
  const index = regions.findIndex(({ name }) => name === region)
  if (index < 0) return `regions: ${region} is missing, but ${why}`
  if (!hasAgents(regions[index]!)) return `regions[${index}].agents: ${region} would have no agents, but ${why}`
  const lost = (set === undefined ? [] : allBucketsOf(set)).find(
    (name) => set?.evacuated?.includes(name) !== true && !buckets.some((bucket) => bucket.name === name)
  )
  if (lost !== undefined) return `buckets: ${lost} is missing, but ${why}`
  return deriveLocalSets(buckets, [...bucketSets.values()]).has(localSetOf(region))
    ? undefined
    : `bucketSets: no set has a bucket of ${region}, but ${why}`
}
