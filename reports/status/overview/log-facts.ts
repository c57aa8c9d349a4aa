/** Reads from the log state what the overview needs [pure]. Every agent knows it without a request to another agent. */
import { type LogState } from "#core/log/state/log-state.ts"
import { unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type BucketMembers, bucketMembersOf } from "#regions/bucket-members.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { isInline, pinnedRegionOf, placementOf, placementText, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type RegionRisk } from "#core/log/features/risks/segment-risks.ts"
import { type MoveStatus } from "./overview.ts"
import { type BlockedForwarding } from "#replication/mirror/forward/reports.ts"

export interface LogFacts {
  /** The drained regions. */
  readonly drained: ReadonlySet<string>
  /** The buckets that are members of the quorum. The map is empty if the log does not list them yet. */
  readonly members: BucketMembers
  readonly topics: ReadonlyArray<TopicFacts>
}

export interface TopicFacts {
  readonly name: string
  readonly partitions: number
  readonly records: number
  readonly placement?: string
  readonly isInline?: boolean
  /** The topic's mirror, if a recovery holds the topic until an operator confirms its owner. */
  readonly unconfirmedMirror?: string | undefined
}

/** The number of partitions or committed offsets after which the status yields. They take a few milliseconds. */
export const SLICE = 20_000

/** Works in slices (core/runtime/slices.ts), because a cluster may have very many partitions. */
export function* logFacts(state: Pick<LogState, "topics" | "configsOf">): Generator<void, LogFacts> {
  const topics: Array<TopicFacts> = []
  let looked = 0
  for (const { name, partitions, configs } of state.topics()) {
    if (isInternalTopic(name)) continue
    let records = 0
    for (const { highWatermark, logStartOffset } of partitions) records += highWatermark - logStartOffset
    topics.push({
      name,
      partitions: partitions.length,
      records,
      placement: placementText(placementOf(configs)),
      isInline: isInline(configs),
      unconfirmedMirror: unconfirmedMirrorOf({ configs })
    })
    looked += partitions.length
    if (looked < SLICE) continue
    looked = 0
    yield
  }
  return { topics, drained: drainedRegions(state), members: bucketMembersOf(state) }
}

/** The records that only one region has, although their topics are not pinned to it, and what blocks writes. */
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

/** A topic that is no longer pinned to the region, which still has the only copy of some of its records. */
interface UnmovedRecords {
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
