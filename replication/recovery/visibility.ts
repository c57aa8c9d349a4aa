/** Applies the rules of witnesses.ts to a restored log: which of its segments can the available buckets show? [pure] */
import { withDefaultPlacement } from "#core/config/placement-config.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isLocalSet, localSetOf, placementOf, QUORUM_SET, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { bucketMembersOf } from "#regions/bucket-members.ts"
import { type BucketSets, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { localNeedOf } from "../buckets/local-needs.ts"
import { type RecoverySets, type SetSources } from "./recovery-sets.ts"
import { type TimeRange } from "./unknown-segments.ts"
import {
  type Absences,
  asyncBlindSpotOf,
  asyncGroupOf,
  type BlindSpot,
  laterChangeWarningOf,
  localBlindSpotOf,
  recreatedBlindSpotsOf,
  removedBlindSpotOf,
  unavailableText,
  witnessGroupsOf
} from "./witnesses.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

export interface Visibility {
  /** The reason why the recovery cannot start. */
  readonly problem: string | undefined
  readonly blindSpots: ReadonlyArray<BlindSpot>
  /** Describes what is missing only if a placement or a region came into use after the backup. */
  readonly warnings: ReadonlyArray<string>
  /** The time range that a later recovery can search again because of a warning (gap-notes.ts). */
  readonly unsearched: TimeRange | undefined
  /** The sets of which enough buckets are available. */
  readonly visibleSets: BucketSets
  /**
   * The local sets that are unavailable, recreated or not in the topology, each with the creation time up to which its
   * segments may be missing.
   */
  readonly lostSets: ReadonlyMap<string, number>
  /** Whether a bucket that may have had the only copy of a segment is unavailable, recreated or removed. */
  readonly lacksBucket: boolean
  /** Whether the available buckets include a member of every quorum of the declared sets. */
  readonly seesAllQuorums: boolean
}

interface VisibilityParts extends RecoverySets, Pick<SetSources, "declared"> {
  readonly state: LogState
  /** The regions that have a pin guard (pin-guards.ts). */
  readonly guardedRegions: ReadonlySet<string>
}

const NEW_PLACEMENT = "a topic became async or pinned"
const NEW_MEMBER = "a region joined the write quorum or was restored"

export const visibilityOf = (
  { state, declared, bucketSets, otherVersions, guardedRegions }: VisibilityParts,
  absences: Absences,
  times: { readonly fromMs: number; readonly nowMs: number }
): Visibility => {
  const [{ available }, { fromMs, nowMs }] = [absences, times]
  const usedSets = new Set([...state.usedLocalSets, ...Array.from(guardedRegions, localSetOf)])
  const isUsed = (set: TopologyBucketSet): boolean => !isLocal(set) || usedSets.has(set.name)
  const groupsOf = (set: TopologyBucketSet) =>
    [set, ...otherVersions.filter(({ name }) => name === set.name)]
      .filter(holdsSegments)
      .flatMap((version) => witnessGroupsOf(version, nowMs - fromMs))
  const outageOf = (set: TopologyBucketSet) =>
    isLocal(set) ? localBlindSpotOf(groupsOf(set), available, nowMs) : undefined
  const recreatedOf = (set: TopologyBucketSet) => recreatedBlindSpotsOf(groupsOf(set), absences)
  const sets = [...bucketSets.values()]
  const visible = sets.filter((set) => outageOf(set) === undefined)
  const groups = visible.filter(isUsed).flatMap(groupsOf)
  const quorum = bucketSets.get(QUORUM_SET)!
  const hasAsync = hasAsyncTopics(state)
  const asyncGroups = quorum.failureDomain === "region" ? [asyncGroupOf(quorum)] : []
  const removed = removedRegionsOf(state, bucketSets, guardedRegions)
  const blindSpots = [
    ...recreatedBlindSpotsOf([...groups, ...(hasAsync ? asyncGroups : [])], absences),
    ...sets.filter(isUsed).map(outageOf),
    ...removed
      .filter((region) => usedSets.has(localSetOf(region)) || isNeeded(state, region))
      .map((region) => removedBlindSpotOf(region, nowMs)),
    hasAsync ? asyncBlindSpotOf(quorum, available, nowMs) : undefined
  ].filter((blindSpot) => blindSpot !== undefined)
  const unusedGroups = sets.flatMap((set) => (isUsed(set) ? [] : groupsOf(set)))
  const outside = declared.bucketSets.get(QUORUM_SET)!.buckets.filter((name) => !quorum.buckets.includes(name))
  const warnings = [
    laterChangeWarningOf(NEW_PLACEMENT, [...(hasAsync ? [] : asyncGroups), ...unusedGroups], absences),
    laterChangeWarningOf(NEW_MEMBER, [asyncGroupOf({ ...quorum, buckets: outside })], absences)
  ].filter((warning) => warning !== undefined)
  const lostSets = new Map(removed.map((region) => [localSetOf(region), Infinity]))
  for (const set of sets.filter(isLocal)) {
    const ends = visible.includes(set) ? recreatedOf(set).map(({ untilMs }) => untilMs) : [Infinity]
    if (ends.length > 0) lostSets.set(set.name, Math.max(...ends))
  }
  return {
    problem: unavailableText(groups, available),
    blindSpots,
    warnings: warnings.map(({ text }) => text),
    unsearched: warnings.some(({ canReturn }) => canReturn) ? { fromMs, untilMs: nowMs } : undefined,
    visibleSets: new Map(visible.map((set) => [set.name, set])),
    lostSets,
    lacksBucket: lostSets.size + blindSpots.length + warnings.length > 0,
    seesAllQuorums: sets.every((set) => isLocal(set) || recreatedOf(set).length === 0)
  }
}

const isLocal = ({ name }: TopologyBucketSet): boolean => isLocalSet(name)

/** Any other declared set only provides buckets for the local sets (regions/local-sets.ts). */
const holdsSegments = (set: TopologyBucketSet): boolean => set.name === QUORUM_SET || isLocal(set)

const hasAsyncTopics = (state: LogState): boolean => {
  const ofNewTopics = withDefaultPlacement(new Map(), state.configsOf(ALL_BROKERS))
  return [ofNewTopics, ...state.storedTopics().map(({ configs }) => configs)].some(
    (configs) => placementOf(configs).kind === "async"
  )
}

const isNeeded = (state: LogState, region: string): boolean => localNeedOf(state, region) !== undefined

/** Returns the regions that were in use at the time of the backup or later, and that have no local set in the topology. */
const removedRegionsOf = (
  state: LogState,
  bucketSets: BucketSets,
  guardedRegions: ReadonlySet<string>
): ReadonlyArray<string> => {
  const isRemoved = (region: string): boolean => bucketSets.get(localSetOf(region)) === undefined
  const members = [...bucketMembersOf(state).values()].filter((member) => member.state === "counts")
  const used = Array.from(state.usedLocalSets, (set) => regionOfLocalSet(set)!).filter(isRemoved)
  const needed = used.filter((region) => isNeeded(state, region))
  const pinnedLater = [...guardedRegions].filter((region) => isRemoved(region) && !used.includes(region))
  return [...new Set([...members.map(({ region }) => region).filter(isRemoved), ...needed, ...pinnedLater])]
}
