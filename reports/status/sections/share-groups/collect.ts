/**
 * Lists the share groups that are most behind, from the log state. The lists have the same limits as those of consumer groups.
 * Members share their partitions, so clients are listed for the group and not for a partition.
 */
import { shareGroupConfigOf } from "#core/config/share-config.ts"
import { Effect } from "effect"
import { type GroupLag, surveyLags } from "#core/groups/coordinator/group-lag.ts"
import { conditionOf, type Pace, paceOf, urgencyOf } from "#core/groups/rules/pace.ts"
import { type ShareGroup } from "#core/log/features/shares/format.ts"
import { offsetCountOf, rangesOutside } from "#core/log/features/shares/offset-ranges.ts"
import { deletedRangesOf, isLocked } from "#core/log/features/shares/share-partition.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { byName } from "../../overview/assemble.ts"
import { statusLimits } from "../../limits.ts"
import { SLICE } from "../../overview/log-facts.ts"
import { type Collector, defineSection, Largest, type StatusSource } from "../../collector.ts"
import { type GroupMarks, GroupWatch } from "../../group-watch.ts"
import { lagFieldsOf, rankOf } from "../../lag.ts"
import { clientOf } from "../groups/collect.ts"
import { section as view, type ShareGroupsFields, type ShareGroupStatus, type SharePartitionStatus } from "./view.ts"

export const makeCollector = (watch: GroupWatch["Service"]): Collector<ShareGroupsFields> => ({
  collect: Effect.fnUntraced(function* ({ log }: StatusSource) {
    const all: Array<ShareGroupStatus> = []
    const yieldAfter = makeYielder(SLICE)
    const { ofShareGroup } = surveyLags(log.state)
    for (const group of log.state.shares.groups()) {
      all.push(describeGroup(log, group, ofShareGroup(group), watch.marks()))
      yield* yieldAfter(1 + all.at(-1)!.partitions.total)
    }
    all.sort((left, right) => rankOf(right) - rankOf(left) || byName(left, right))
    return { shareGroups: { total: all.length, shown: limitPartitions(all.slice(0, statusLimits.statusListedMax)) } }
  }),
  withoutClientIds: ({ shareGroups }) => ({
    shareGroups: { ...shareGroups, shown: shareGroups.shown.map(({ clients: _clients, ...group }) => group) }
  })
})

export const section = defineSection(view, Effect.map(GroupWatch, makeCollector))

const describeGroup = (
  { state, databaseMs }: StatusSource["log"],
  { groupId, members }: ShareGroup,
  measured: GroupLag,
  marks: GroupMarks
): ShareGroupStatus => {
  const largest = new Largest<SharePartitionStatus>(statusLimits.statusGroupPartitionsMax)
  const nowMs = databaseMs()
  const { lockMsMax } = shareGroupConfigOf(state, groupId)
  const own = marks.get(groupId)
  const paces = new Set<Pace>()
  let allLocked = 0
  measured.forEachPartition((log, startOffset, lag, missed) => {
    const { topic, partition, logStartOffset, highWatermark: endOffset } = log
    const share = state.shares.partition({ groupId, topicId: topic.topicId, partition })
    const held = share?.pending.filter((range) => isLocked(range, nowMs, lockMsMax)) ?? []
    const locked = share ? offsetCountOf(rangesOutside(held, deletedRangesOf(share, logStartOffset))) : 0
    allLocked += locked
    const pace = paceOf(own?.get(log), lag)
    paces.add(pace)
    largest.add(urgencyOf(pace, lag + missed), () => ({
      topic: topic.name,
      partition,
      startOffset,
      endOffset,
      ...lagFieldsOf({ lag, missed, uncommitted: share ? 0 : lag }),
      ...(own && { pace }),
      locked
    }))
  }, own?.size ?? statusLimits.statusUncommittedPartitionsMax)
  if (largest.list().total < measured.partitions || measured.isLowerBound) paces.add("unknown")
  const condition = conditionOf(members.length === 0 ? "Empty" : "Stable", paces)
  const clients = members.slice(0, statusLimits.statusNamesMax).map(clientOf)
  const partitions = { ...largest.list(), total: measured.partitions }
  const lag = partitions.total === 0 ? { lag: null } : lagFieldsOf(measured)
  return { name: truncate(groupId), members: members.length, clients, condition, ...lag, locked: allLocked, partitions }
}

/** Every group keeps the partition in which it lags most. The first groups get the remaining rows. */
const limitPartitions = (groups: ReadonlyArray<ShareGroupStatus>): ReadonlyArray<ShareGroupStatus> => {
  let spareRows = statusLimits.statusPartitionsMax - groups.length
  return groups.map(({ partitions, ...group }) => {
    const shown = partitions.shown.slice(0, 1 + spareRows)
    spareRows -= shown.length - 1
    return { ...group, partitions: { ...partitions, shown } }
  })
}
