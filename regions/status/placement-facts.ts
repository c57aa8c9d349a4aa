/** Reads from the log state which records only one region has, although their topics are not pinned to it [pure]. */
import { type LogState } from "#core/log/state/log-state.ts"
import { type RegionRisk } from "#core/log/features/risks/segment-risks.ts"
import { pinnedRegionOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type MoveStatus } from "./overview.ts"

export interface PlacementFacts {
  readonly risks: ReadonlyArray<RegionRisk>
  /** Lists the topics of a region's segments at risk. It visits all runs in memory, so only a problem calls it. */
  readonly findTopicsAtRisk: (region: string) => ReadonlyArray<string>
  readonly moves: ReadonlyArray<MoveStatus>
  readonly unmoved: ReadonlyArray<UnmovedRecords>
  /** The regions with an agent that is not a member, but serves pinned topics (regions/pinned-lease.ts). */
  readonly leasedRegions: ReadonlyArray<string>
  readonly blockedForwarding: ReadonlyArray<BlockedForwarding>
}

/** The topics whose writes a mirror with `forward` cannot send to its source. */
export interface BlockedForwarding {
  readonly mirror: string
  readonly isPaused: boolean
  readonly topics: ReadonlyArray<string>
}

/** A topic that is no longer pinned to the region, which still has the only copy of some of its records. */
export interface UnmovedRecords {
  readonly topic: string
  readonly region: string
}

/** Visits only the partitions that are being moved. Abandoned offsets do not count, because they need no bucket. */
export const findUnmoved = (
  state: Pick<LogState, "moves" | "topicById" | "abandoned">
): ReadonlyArray<UnmovedRecords> =>
  [...state.moves.values()].flatMap(({ topicId, misplaced }) => {
    const topic = state.topicById(topicId)
    if (topic === undefined) return []
    const sets = [...misplaced].flatMap(([partition, ranges]) =>
      ranges.flatMap(({ baseOffset, nextOffset, bucketSets }) =>
        state.abandoned.skipGaps({ topic, partition }, baseOffset) >= nextOffset ? [] : bucketSets
      )
    )
    return [...new Set(sets)]
      .flatMap((set) => regionOfLocalSet(set) ?? [])
      .filter((region) => region !== pinnedRegionOf(topic.configs))
      .map((region) => ({ topic: topic.name, region }))
  })
