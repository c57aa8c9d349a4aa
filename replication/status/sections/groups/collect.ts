/**
 * Lists the partitions in which consumer groups lag most [pure].
 *
 * The status lists at most `statusPartitionsMax` partitions in total. Groups with more lag get their share first, but
 * every listed group can show at least the partition in which it lags most.
 */
import { assert } from "#core/model/assert.ts"
import { type GroupOffsets } from "#core/log/features/groups/group-offsets.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type PartitionLag, type PartitionLags } from "../../cluster-status.ts"
import { statusLimits } from "#regions/status/limits.ts"
import { lagOf } from "#core/coordinator/group-lag.ts"

assert(statusLimits.statusListedMax <= statusLimits.statusPartitionsMax, "every listed group has room for a partition")

/**
 * Returns how many partitions a group may list, given the number of partitions listed so far and the number of groups
 * that follow it.
 */
export const partitionShare = (listed: number, groupsAfter: number): number =>
  Math.min(statusLimits.statusGroupPartitionsMax, statusLimits.statusPartitionsMax - listed - groupsAfter)

/** Returns the `shownMax` partitions with the most lag, in descending order. Offsets of deleted topics are ignored. */
export const partitionLags = (
  state: Pick<LogState, "topicById">,
  offsets: GroupOffsets,
  shownMax: number
): PartitionLags => {
  const shown: Array<PartitionLag> = []
  let total = 0
  offsets.forEach((topicId, partition, committedOffset) => {
    const topic = state.topicById(topicId)
    const log = topic?.partitions[partition]
    if (topic === undefined || log === undefined) return
    total += 1
    const lag = lagOf(log, committedOffset)
    const rank = shown.findLastIndex((other) => other.lag >= lag) + 1
    if (rank >= shownMax) return
    shown.splice(rank, 0, { topic: topic.name, partition, committedOffset, endOffset: log.highWatermark, lag })
    if (shown.length > shownMax) shown.pop()
  })
  return { total, shown }
}
