/**
 * Finds the records of which only one region has a copy, from the log state alone [pure].
 *
 * A run in memory refers to its segment. For a run in an index page, the topic's placement and move show whether it
 * is in a local set, and `pagedRisks` shows whether it is at risk. Both may include too many offsets, but never too few.
 */
import { bucketSetOfTopic, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type MisplacedRanges, withoutSpan } from "../placement/misplaced-ranges.ts"
import { overlaps, type PagedRisk, type RisksView } from "./segment-risks.ts"
import { liveSpanOf, type PlacementView } from "../placement/topic-moves.ts"
import { FEATURE_LEVELS, hasFeature } from "#core/log/format/format-level.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { type BaseView } from "#core/log/state/base-state.ts"

type State = BaseView & PlacementView & RisksView

/** Returns the only region that is known to have the segment, or undefined if the segment has a quorum of regions. */
export const soleRegionOf = ({ atRisk }: State, { segmentId, bucketSet }: SegmentAddress): string | undefined =>
  atRisk.get(segmentId)?.region ?? regionOfLocalSet(bucketSet)

/** Returns the regions that may have the only copy of some of these offsets. */
export const soleRegionsOf = (state: State, range: PartitionRange): ReadonlyArray<string> => {
  const partition = state.storedTopicById(range.topicId)?.partitions[range.partition]
  if (partition === undefined || state.atRisk.size + state.usedLocalSets.size === 0) return []
  const { residentOffset, highWatermark } = partition
  const paged = { ...range, nextOffset: Math.min(range.nextOffset, residentOffset) }
  const regions = range.baseOffset < residentOffset ? pagedRegionsOf(state, partition, paged) : []
  for (let offset = Math.max(range.baseOffset, residentOffset); offset < Math.min(range.nextOffset, highWatermark);) {
    const { segment, nextOffset } = partition.run(partition.runIndexOf(offset))
    const region = soleRegionOf(state, segment)
    if (region !== undefined) regions.push(region)
    offset = nextOffset
  }
  return regions
}

const pagedRegionsOf = (state: State, partition: PartitionState, range: PartitionRange): Array<string> => {
  const risks = pagedRisksOf(state).filter(
    (risk) =>
      risk.topicId === ANYWHERE.topicId ||
      (risk.partition === range.partition && risk.topicId === range.topicId && overlaps(risk, range))
  )
  const sets = storedRangesOf(state, partition).flatMap((stored) => (overlaps(stored, range) ? stored.bucketSets : []))
  return [
    ...stillAtRisk(state, risks).map(({ region }) => region),
    ...sets.flatMap((set) => regionOfLocalSet(set) ?? [])
  ]
}

/** Returns the live topics that may have records in the region's segments at risk, whatever their placement is now. */
export const findTopicsAtRisk = (state: State, region: string): ReadonlyArray<TopicState> => {
  const paged = stillAtRisk(state, pagedRisksOf(state)).filter((risk) => risk.region === region)
  const pagedIds = new Set(paged.map(({ topicId }) => topicId))
  const isAffected = (partition: PartitionState): boolean => {
    const mayBePaged = pagedIds.has(ANYWHERE.topicId) || pagedIds.has(partition.topic.topicId)
    if (mayBePaged && partition.logStartOffset < partition.residentOffset) return true
    for (let index = 0; index < partition.runCount; index++) {
      if (state.atRisk.get(partition.run(index).segment.segmentId)?.region === region) return true
    }
    return false
  }
  return state.topics().filter(({ partitions }) => partitions.some(isAffected))
}

const ANYWHERE: PartitionRange = { topicId: UUID_ZERO, partition: 0, baseOffset: 0, nextOffset: 0 }

/** Below format level 6, checkpoints cannot hold `pagedRisks`, so a paged segment at risk may have runs anywhere. */
const pagedRisksOf = (state: State): ReadonlyArray<PagedRisk> => {
  if (hasFeature(state, "lostCopies")) return state.pagedRisks
  const newest = new Map<string, number>()
  for (const { segmentId, region, createdAtMs } of state.atRisk.values()) {
    const mayBePaged = (state.segments.seqOf(segmentId) ?? 0) <= state.indexedSeq
    if (mayBePaged) newest.set(region, Math.max(createdAtMs, newest.get(region) ?? 0))
  }
  return Array.from(newest, ([region, newestMs]) => ({ ...ANYWHERE, region, newestMs }))
}

/** Returns the next `pagedRisks`. It must be called before the format level is raised to `level`. */
export const pagedRisksAtLevel = (state: State, level: number): ReadonlyArray<PagedRisk> =>
  level < FEATURE_LEVELS.lostCopies ? [] : pagedRisksOf(state)

/** Returns all live offsets of the partition, with the bucket sets that may hold them. */
const storedRangesOf = ({ moves }: State, partition: PartitionState): MisplacedRanges => {
  const misplaced = moves.misplacedOf(partition)
  const live = { ...liveSpanOf(partition), bucketSets: [bucketSetOfTopic(partition.topic.configs)] }
  return [...misplaced, ...misplaced.reduce<MisplacedRanges>(withoutSpan, [live])]
}

const stillAtRisk = ({ atRisk }: State, risks: ReadonlyArray<PagedRisk>): ReadonlyArray<PagedRisk> => {
  if (risks.length === 0) return risks
  const oldestMs = new Map<string, number>()
  for (const { region, createdAtMs } of atRisk.values()) {
    oldestMs.set(region, Math.min(createdAtMs, oldestMs.get(region) ?? Infinity))
  }
  return risks.filter(({ region, newestMs }) => newestMs >= (oldestMs.get(region) ?? Infinity))
}

const keyOf = ({ topicId, partition, region }: PagedRisk): string => `${topicId}/${partition}/${region}`

/** Returns the next `pagedRisks`. It must be called before the runs of the entries up to `seq` leave memory. */
export const pagedRisksThrough = (state: State, seq: number): ReadonlyArray<PagedRisk> => {
  if (!hasFeature(state, "lostCopies") || state.atRisk.size === 0) return []
  const risks = new Map(stillAtRisk(state, state.pagedRisks).map((risk) => [keyOf(risk), risk]))
  for (const partition of state.storedTopics().flatMap(({ partitions }) => partitions)) {
    for (let index = 0, count = partition.countThrough(seq); index < count; index++) {
      const { segment, baseOffset, nextOffset } = partition.run(index)
      const region = state.atRisk.get(segment.segmentId)?.region
      if (region === undefined) continue
      const place = { topicId: partition.topic.topicId, partition: partition.partition }
      const added = { ...place, baseOffset, nextOffset, region, newestMs: segment.createdAtMs }
      const known = risks.get(keyOf(added)) ?? added
      risks.set(keyOf(added), { ...known, nextOffset, newestMs: Math.max(known.newestMs, added.newestMs) })
    }
  }
  return [...risks.values()]
}

/** Returns whether the topic is deleted, and an undelete could bring back none of its records in the local set. */
export const isWrittenOff = (state: State, { topicId, partitions }: TopicState, localSet: string): boolean => {
  const kept = state.keptTopics.get(topicId)
  if (kept === undefined) return false
  const throughMs = state.abandoned.throughMsOf(localSet)
  if (kept.untilMs <= kept.deletedAtMs || throughMs >= kept.deletedAtMs) return true
  return throughMs >= 0 && partitions.every((partition) => isAllAbandoned(state, partition, localSet))
}

const isAllAbandoned = (state: State, partition: PartitionState, localSet: string): boolean =>
  storedRangesOf(state, partition).every(({ bucketSets, baseOffset, nextOffset }) => {
    if (!bucketSets.includes(localSet)) return true
    const endOffset = Math.min(nextOffset, partition.highWatermark - partition.trailingMarkers)
    return state.abandoned.skipGaps(partition, baseOffset) >= endOffset
  })
