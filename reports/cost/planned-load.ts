/**
 * Computes the load of a planned deployment, and the saving that a longer flush interval would bring [pure].
 *
 * Assumptions:
 * - Agents are spread evenly over the regions, and have equal shares of the load.
 * - Producers never pause, so a segment closes as soon as the flush policy allows it, or when it is full.
 * - Consumers read the tail, so each region with consumers reads each block once from its own bucket
 *   (core/fetch/cache/bucket-reads.ts). This is an upper bound, because an agent serves the blocks that it wrote from
 *   memory.
 * - Tiering copies each segment once into each target (replication/copies/tiering). Listing and deleting old segments costs
 *   almost nothing.
 * - Merging follows the merge planner's own rules for groups and plans. The partitions are equally busy. Outputs have
 *   the smallest size that a busy cluster writes, so the number of PUTs is an upper bound.
 */
import { sumOf } from "#core/model/collections/sum-of.ts"
import { regularSegmentsPerSecond } from "#core/produce/flush-policy.ts"
import { limits } from "#core/model/limits.ts"
import { isRetainedTooBriefly } from "#replication/rewrite/merge/merge-backlog.ts"
import { groupsOf, type MergeSettings, mergeSizesOf } from "#replication/rewrite/merge/merge-sizes.ts"
import { rewriteLimits } from "#replication/rewrite/limits.ts"
import { type BucketLoad, type Load } from "./cost-model.ts"

export interface FlushPolicy {
  readonly flushIntervalMs: number
  /** 0 means no limit. */
  readonly putBudgetPerSecond: number
  readonly segmentBytes: number
}

interface Plan {
  readonly producedBytesPerSecond: number
  readonly agents: number
  /** The number of times that each byte is read, by all consumers in all regions. */
  readonly consumersFanout: number
  /** The regions that have agents. */
  readonly regions: ReadonlyArray<string>
  readonly buckets: ReadonlyArray<PlannedBucket>
  /** The buckets that tiering moves segments to. */
  readonly movesTo?: ReadonlyArray<PlannedBucket>
  readonly policy: FlushPolicy
  readonly merging?: MergeLoad | undefined
}

interface PlannedBucket {
  readonly name: string
  readonly region: string
}

/** Returns the segments per second that one agent writes, or Infinity if the policy sets no limit. */
export const segmentsPerSecond = (bytesPerSecond: number, policy: FlushPolicy): number => {
  if (bytesPerSecond === 0) return 0
  return Math.max(regularSegmentsPerSecond(policy), bytesPerSecond / policy.segmentBytes)
}

/** Returns how many of `total` agents one of `parts` gets. If they do not divide evenly, the first parts get one more. */
export const evenShare = (total: number, parts: number, index: number): number => Math.ceil((total - index) / parts)

export const plannedLoad = (plan: Plan): Load => {
  const { agents, regions, producedBytesPerSecond: bytes } = plan
  const agentBytes = bytes / agents
  const agentSegments = segmentsPerSecond(agentBytes, plan.policy)
  const writes = regions.flatMap((agentRegion, index) => {
    const count = evenShare(agents, regions.length, index)
    return plan.buckets.map(({ name }) => writeLoad(name, agentRegion, count * agentSegments, count * agentBytes))
  })
  const buckets = [
    ...writes,
    ...plannedReads(plan, agents * agentSegments),
    ...(plan.movesTo ?? []).flatMap((target) => plannedMoves(plan, target, agents * agentSegments)),
    ...(plan.merging === undefined ? [] : plannedMerges(plan, plan.merging))
  ]
  return { buckets, producedBytes: bytes, segmentBytes: bytes, betweenZones: [] }
}

const NO_REQUESTS = { puts: 0, gets: 0, lists: 0, putBytes: 0, getBytes: 0 } as const

export const writeLoad = (bucket: string, agentRegion: string, puts: number, putBytes: number): BucketLoad => {
  return { ...NO_REQUESTS, bucket, agentRegion, puts, putBytes }
}

/** Agents read from a bucket of their own region, if it has one. */
const readLoad = ({ buckets }: Plan, agentRegion: string, gets: number, getBytes: number): BucketLoad => {
  const { name: bucket } = buckets.find(({ region }) => region === agentRegion) ?? buckets[0]!
  return { ...NO_REQUESTS, bucket, agentRegion, gets, getBytes }
}

/** Returns the blocks per second in the segments of all agents. */
export const blocksPerSecond = (bytesPerSecond: number, allSegments: number): number =>
  allSegments * Math.ceil(bytesPerSecond / allSegments / limits.blockBytes)

const plannedReads = (plan: Plan, allSegments: number): ReadonlyArray<BucketLoad> => {
  if (allSegments === 0) return []
  const blocks = blocksPerSecond(plan.producedBytesPerSecond, allSegments)
  // If `consumersFanout` is less than the number of regions, some regions have no consumers or read only part of the
  // data.
  const share = Math.min(1, plan.consumersFanout / plan.regions.length)
  return plan.regions.map((region) => readLoad(plan, region, blocks * share, plan.producedBytesPerSecond * share))
}

/**
 * Returns the load of tiering. An agent in the region of a source bucket checks whether the target has the segment, and
 * then copies it. That agent is chosen at random, so the regions have equal shares.
 */
const plannedMoves = (plan: Plan, target: PlannedBucket, allSegments: number): ReadonlyArray<BucketLoad> => {
  const beside = plan.regions.flatMap((name) => plan.buckets.find(({ region }) => region === name) ?? [])
  const sources = beside.length > 0 ? beside : [{ name: plan.buckets[0]!.name, region: plan.regions[0]! }]
  const segments = allSegments / sources.length
  const bytes = plan.producedBytesPerSecond / sources.length
  return sources.flatMap(({ name, region: agentRegion }) => [
    // The copy takes one HEAD and one GET.
    { ...NO_REQUESTS, bucket: name, agentRegion, gets: segments * 2, getBytes: bytes },
    { ...NO_REQUESTS, bucket: target.name, agentRegion, gets: segments, puts: segments, putBytes: bytes }
  ])
}

/**
 * Returns the load of merging. In each region, one agent reads from one of the region's buckets and writes to all of
 * them. Tiering moves the outputs like other segments.
 */
const plannedMerges = (plan: Plan, { bytes, gets, puts }: MergeLoad): ReadonlyArray<BucketLoad> => {
  const { regions, buckets, movesTo = [] } = plan
  const writerOf = ({ region }: PlannedBucket): string => (regions.includes(region) ? region : regions[0]!)
  return [
    ...Array.from(new Set(buckets.map(writerOf)), (region) => readLoad(plan, region, gets, bytes)),
    ...buckets.map((bucket) => writeLoad(bucket.name, writerOf(bucket), puts, bytes)),
    ...movesTo.flatMap((target) => plannedMoves({ ...plan, producedBytesPerSecond: bytes }, target, puts))
  ]
}

/** The segments and bytes that one agent currently writes per second. */
export interface AgentWrites {
  readonly segments: number
  readonly bytes: number
}

/**
 * Returns the longer flush interval for which the saving is computed: twice the current one, or the regional default if
 * the current one is 0.
 */
export const longerIntervalMs = (flushIntervalMs: number): number =>
  flushIntervalMs === 0 ? limits.flushIntervalMs : flushIntervalMs * 2

/**
 * Returns the fraction of PUTs, from 0 to 1, that would remain with another flush interval. A longer interval saves
 * nothing on segments that close because they are full, or on agents that already write less than once per interval.
 */
export const putsLeft = (agents: ReadonlyArray<AgentWrites>, policy: FlushPolicy, intervalMs: number): number => {
  const other = { ...policy, flushIntervalMs: intervalMs }
  const now = sumOf(agents, ({ segments }) => segments)
  const then = sumOf(agents, ({ segments, bytes }) =>
    Math.min(segments, Math.max(regularSegmentsPerSecond(other), bytes / policy.segmentBytes))
  )
  return now === 0 ? 1 : then / now
}

/** The work of merging in one bucket, per second. */
interface MergeLoad {
  /** The bytes that are read, and also the bytes that are written. */
  readonly bytes: number
  readonly gets: number
  readonly puts: number
}

interface Produced {
  readonly bytesPerSecond: number
  readonly segmentsPerSecond: number
  /** If this is undefined, there are few enough partitions for one merge. */
  readonly partitions: number | undefined
  readonly retentionMs: number
  /** The share of the bytes that merging may write. It is below 1 only if the transfer allowance applies. */
  readonly share: number
}

/** Returns undefined if nothing is merged. */
export const mergeLoadOf = (settings: MergeSettings, produced: Produced): MergeLoad | undefined => {
  const { bytesPerSecond, segmentsPerSecond, partitions, share } = produced
  if (bytesPerSecond * share === 0) return undefined
  const merged = bytesPerSecond * share
  const inOneMerge = { bytes: merged, gets: Math.max(segmentsPerSecond, merged / rewriteLimits.mergeReadBytes) }
  const { bytes, gets } = partitions === undefined || share < 1 ? inOneMerge : readsOf(settings, produced, partitions)
  return { bytes, gets, puts: bytes / rewriteLimits.mergeRunBytes }
}

const readsOf = (settings: MergeSettings, produced: Produced, partitions: number): Omit<MergeLoad, "puts"> => {
  const { bytesPerSecond, segmentsPerSecond, retentionMs } = produced
  const { mergeRunBytes, mergeSmallRunBytes, mergeSecondBytes, mergePeriodDelays } = rewriteLimits
  const sizes = mergeSizesOf(settings)
  const bytesInDelay = (bytesPerSecond / partitions) * (settings.mergeDelayMs / 1_000)
  const weight = Math.min(bytesInDelay, mergeRunBytes)
  const ranges = Math.ceil(partitions / rewriteLimits.mergePlanPartitionsMax)
  const range = Array.from({ length: Math.ceil(partitions / ranges) }, () => ({ weight, groupMax: Infinity }))
  const readShare = bytesPerSecond / segmentsPerSecond / (partitions * weight)
  const groups = ranges * groupsOf(range, { ...sizes, readShare }).length
  // The first merge reads each segment once for each group.
  const first = { bytes: bytesPerSecond, gets: segmentsPerSecond * groups }
  const runBytes = Math.min(weight, (sizes.sliceBytes * groups) / partitions)
  const isMergedTwice = !isRetainedTooBriefly(retentionMs, settings.mergeDelayMs * mergePeriodDelays)
  if (runBytes >= mergeSmallRunBytes || !isMergedTwice) return first
  // One GET of the second merge reads the adjacent runs of all partitions in its plan.
  const partitionsInPlan = sizes.planBytes / Math.min(mergeSecondBytes, bytesInDelay * mergePeriodDelays)
  const readBytes = Math.min(runBytes * Math.min(partitionsInPlan, partitions / groups), mergeRunBytes)
  return { bytes: 2 * bytesPerSecond, gets: first.gets + bytesPerSecond / readBytes }
}
