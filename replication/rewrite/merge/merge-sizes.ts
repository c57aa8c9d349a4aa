/**
 * Derives the size of merge plans from the resources that an agent has for rewrites, and divides partitions into the
 * groups that the first merge takes together [pure].
 *
 * A merge transposes data: each input segment has a little of every partition, and each output run has a lot of one
 * partition. A worker's memory limits how far one merge gets:
 *
 *     bytes per GET = segment size × the group's share of all bytes     grows with the group
 *     bytes per run = slice size / partitions in the group              shrinks with the group
 *
 * Small GETs are expensive, and small runs need a second merge. A segment stores its runs in partition order, so a
 * group consists of neighbours, whose runs one GET can read together.
 *
 * Groups are found by halving the list of partitions. Their boundaries therefore rarely move, even though the load
 * fluctuates. This matters because plans that share a partition must be swapped one after the other.
 */
import { type Settings } from "#core/config/settings.ts"
import { rewriteLimits } from "../limits.ts"

export type MergeSettings = Pick<Settings, "mergeDelayMs" | "rewriteMemoryBytes" | "rewriteBytesPerSecond">

export interface MergeSizes {
  /** A slice is the part of a plan that a worker holds in memory at one time. */
  readonly sliceBytes: number
  readonly planBytes: number
  readonly planRuns: number
}

export const mergeSizesOf = (settings: MergeSettings): MergeSizes => {
  const { mergePlanBytes, mergePlanRuns, mergePlanRunsMax, mergePlanSlicesMax, mergePlanSeconds } = rewriteLimits
  const timelyBytes = Math.max(mergePlanBytes, settings.rewriteBytesPerSecond * mergePlanSeconds)
  const sliceBytes = Math.min(settings.rewriteMemoryBytes, rewriteLimits.mergeSliceBytesMax, timelyBytes)
  return {
    sliceBytes,
    planBytes: sliceBytes * Math.min(Math.floor(timelyBytes / sliceBytes), mergePlanSlicesMax),
    planRuns: Math.min(mergePlanRuns * Math.ceil(sliceBytes / mergePlanBytes), mergePlanRunsMax)
  }
}

export interface GroupMember {
  /** The partition's bytes that have never been rewritten. A partition without such bytes is idle. */
  readonly weight: number
  /** The size of the largest group that the partition may belong to. */
  readonly groupMax: number
}

export interface Grouping extends MergeSizes {
  /** The expected size of a GET for each byte of a group's weight. */
  readonly readShare: number
}

/** Returns the groups in partition order, without their idle partitions. */
export const groupsOf = <Member extends GroupMember>(
  members: ReadonlyArray<Member>,
  grouping: Grouping
): ReadonlyArray<ReadonlyArray<Member>> => {
  const active = members.filter(({ weight }) => weight > 0)
  if (active.length === 0) return []
  if (active.length === 1 || !isBetterHalved(active, grouping)) return [active]
  const middle = Math.ceil(members.length / 2)
  return [...groupsOf(members.slice(0, middle), grouping), ...groupsOf(members.slice(middle), grouping)]
}

const isBetterHalved = (group: ReadonlyArray<GroupMember>, { sliceBytes, planBytes, readShare }: Grouping): boolean => {
  if (group.some(({ groupMax }) => groupMax < group.length)) return true
  const weight = group.reduce((sum, member) => sum + member.weight, 0)
  const halvedReadBytes = (weight * readShare) / 2
  const runBytes = sliceBytes / group.length
  if (runBytes < SMALL_RUN_MARGIN * rewriteLimits.mergeSmallRunBytes) {
    return halvedReadBytes >= rewriteLimits.mergeReadBytesMin
  }
  const isGain = runBytes < rewriteLimits.mergeRunBytes || weight > 2 * planBytes
  return isGain && halvedReadBytes >= rewriteLimits.mergeReadBytes
}

/** A slice is rarely full, and the partitions of a group differ in size. */
const SMALL_RUN_MARGIN = 1.25
