/** Determines from the log state which records are waiting to be merged [pure]. */
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { frontierOf, LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { rewriteLimits } from "../limits.ts"
import { type RewriteTools, type WantedRuns } from "../rewrite-kind.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export const FIRST_GENERATION = 1
export const SECOND_GENERATION = LAST_MERGE_GENERATION

/**
 * A merged run is deleted as a whole, so a topic is not merged if its retention is short compared with a run's time
 * range.
 */
export const isRetainedTooBriefly = (retentionMs: number, delayMs: number): boolean =>
  retentionMs < delayMs * rewriteLimits.mergeRetentionDelaysMin

export interface MergedTopic {
  readonly topic: TopicState
  readonly isCompacted: boolean
  readonly isMergedTwice: boolean
}

/**
 * Returns the topics that are merged, in the order in which their runs are stored in a segment. `skipped` has the topics
 * that exceed the transfer allowance (transfer-allowance.ts).
 */
export const mergedTopicsOf = (
  state: LogState,
  delayMs: number,
  skipped?: ReadonlySet<TopicState>
): ReadonlyArray<MergedTopic> => {
  const defaults = state.configsOf(ALL_BROKERS)
  const merged: Array<MergedTopic> = []
  for (const topic of state.storedTopics()) {
    if (skipped?.has(topic) === true) continue
    const config = effectiveTopicConfig(topic.configs, defaults)
    const retentionMs = config.isDeletedFrom && config.retentionMs >= 0 ? config.retentionMs : Infinity
    if (state.keptTopics.has(topic.topicId) || isRetainedTooBriefly(retentionMs, delayMs)) continue
    const isMergedTwice = !isRetainedTooBriefly(retentionMs, delayMs * rewriteLimits.mergePeriodDelays)
    merged.push({ topic, isCompacted: config.isCompacted, isMergedTwice })
  }
  return merged
}

/** Returns the bytes that have never been rewritten, including those of runs in memory. */
export const unrewrittenBytesOf = (partition: PartitionState): number =>
  Math.min(partition.sizeBytes, partition.writtenBytes - (partition.rewrittenRanges.at(-1)?.position ?? 0))

/** Returns the bytes after the given byte position that are in index pages and have never been rewritten. */
export const unmergedBytesOf = (
  partition: PartitionState,
  position = partition.rewrittenRanges.at(-1)?.position ?? 0
): number =>
  partition.residentOffset <= Math.max(partition.logStartOffset, frontierOf(partition, FIRST_GENERATION))
    ? 0
    : Math.max(0, partition.bytePositionOf(partition.residentOffset) - Math.max(position, partition.logStartPosition))

/** Returns the bytes that are waiting for their first merge. */
export const mergeBacklogBytes = (state: LogState, delayMs: number, skipped?: ReadonlySet<TopicState>): number => {
  if (delayMs === 0) return 0
  const topics = mergedTopicsOf(state, delayMs, skipped)
  return sumOf(topics, ({ topic }) => sumOf(topic.partitions, (partition) => unmergedBytesOf(partition)))
}

/**
 * Returns the share of these partitions in the bytes that the topics have in recent segments, or undefined if no
 * segment is recent.
 */
export const recentShareOf = (
  topics: ReadonlyArray<TopicState>,
  partitions: Iterable<PartitionState>
): number | undefined => {
  const residentBytesOf = (some: Iterable<PartitionState>): number => {
    let bytes = 0
    for (const each of some)
      if (each.runCount > 0) bytes += each.writtenBytes - each.bytePositionOf(each.residentOffset)
    return bytes
  }
  const total = topics.reduce((sum, topic) => sum + residentBytesOf(topic.partitions), 0)
  return total === 0 ? undefined : residentBytesOf(partitions) / total
}

export type WaitingRange = Pick<WantedRuns, "partition" | "fromOffset" | "toOffset">

/**
 * Returns the offsets that the next plan for this generation may take. Returns undefined if there are none, if the
 * partition is being moved, or if it has an open plan for another generation.
 */
export const waitingRangeOf = (
  tools: RewriteTools,
  partition: PartitionState,
  generation: number
): WaitingRange | undefined => {
  const planned = tools.plannedOf(partition)
  if (tools.isMoving(partition) || (planned !== undefined && planned.generation !== generation)) return undefined
  const fromOffset = planned?.nextOffset ?? Math.max(frontierOf(partition, generation), partition.logStartOffset)
  const toOffset = generation === FIRST_GENERATION ? partition.residentOffset : frontierOf(partition, FIRST_GENERATION)
  return fromOffset >= partition.logStartOffset && fromOffset < toOffset
    ? { partition, fromOffset, toOffset }
    : undefined
}
