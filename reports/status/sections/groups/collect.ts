/**
 * Lists the consumer groups that are most behind, with the partitions in which they are, and the clients that own those.
 *
 * The status lists at most `statusPartitionsMax` partitions in total. The worst groups get their share first, but
 * every listed group can show at least the partition in which it lags most.
 */
import { Effect } from "effect"
import { type GroupLag, NO_OFFSET, surveyLags } from "#core/groups/coordinator/group-lag.ts"
import { type Owner, ownersOf } from "#core/groups/coordinator/partition-owners.ts"
import { conditionOf, type Pace, paceOf, urgencyOf } from "#core/groups/rules/pace.ts"
import { type GroupRecord } from "#core/log/features/groups/group-log.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { byName } from "../../overview/assemble.ts"
import { statusLimits } from "../../limits.ts"
import { SLICE } from "../../overview/log-facts.ts"
import { type Collector, defineSection, Largest, type StatusSource } from "../../collector.ts"
import { type GroupMarks, GroupWatch } from "../../group-watch.ts"
import { type GroupClient, hostOf, lagFieldsOf } from "../../lag.ts"
import { makeLagTimer, type Pages } from "../../lag-time.ts"
import { type GroupsFields, type GroupStatus, type PartitionLag, section as view } from "./view.ts"

assert(statusLimits.statusListedMax <= statusLimits.statusPartitionsMax, "every listed group has room for a partition")

export const makeCollector = (pages: Pages, watch: GroupWatch["Service"]): Collector<GroupsFields> => {
  const measureTimes = makeLagTimer(pages)
  return {
    collect: Effect.fnUntraced(function* ({ log, reports }: StatusSource) {
      const coordinated = reports.find(({ report }) => report.groups !== undefined)?.report.groups
      const known = new Map(coordinated?.map((group) => [group.name, group]))
      const marks = watch.marks()
      const all = yield* rankGroups(log.state, marks, (name) => known.get(name)?.state ?? null)
      const listed = yield* withPartitions(all.slice(0, statusLimits.statusListedMax), marks)
      const times = yield* measureTimes(
        listed.map(({ measured }) => measured),
        log.databaseMs
      )
      const shown = listed.map(({ name, measured, backlog }, index): GroupStatus => {
        const { state = null, members = null } = known.get(name) ?? {}
        const condition = conditionOf(state, backlog?.paces ?? new Set())
        if (backlog === undefined) return { name, state, members, condition, lag: null }
        const isLowerBound = measured.isLowerBound || (state !== null && JOINING.has(state))
        const lag = lagFieldsOf({ ...measured, isLowerBound })
        return { name, state, members, condition, ...lag, ...times[index], partitions: backlog.partitions }
      })
      return { groups: { total: all.length, shown } }
    }),
    withoutClientIds: ({ groups }) => ({ groups: { ...groups, shown: groups.shown.map(withoutOwners) } })
  }
}

const withoutOwners = ({ partitions, ...group }: GroupStatus): GroupStatus => ({
  ...group,
  ...(partitions && { partitions: { ...partitions, shown: partitions.shown.map(({ owner: _owner, ...row }) => row) } })
})

export const section = defineSection(view, Effect.zipWith(IndexPages, GroupWatch, makeCollector))

/** In these states only the coordinator knows the subscriptions of a classic group's new members. */
const JOINING: ReadonlySet<string> = new Set(["PreparingRebalance", "CompletingRebalance"])

interface RankedGroup {
  readonly name: string
  readonly rank: number
  readonly measured: Omit<GroupLag, "byTopic">
  readonly records: GroupRecord["records"]
  readonly backlog?: ReturnType<typeof describePartitions>
}

/** Hashing this many characters of a long name takes about as long as processing one offset. */
const NAME_CHARACTERS_PER_OFFSET = 256

/** Returns all groups, the worst first, so that no limit omits a stalled group in favor of one with more lag. */
const rankGroups = Effect.fnUntraced(function* (
  state: LogState,
  marks: GroupMarks,
  stateOf: (name: string) => string | null
) {
  const groups: Array<RankedGroup> = []
  const yieldAfter = makeYielder(SLICE)
  const { ofGroup } = surveyLags(state)
  for (const group of state.groups()) {
    const { groupId, offsets, records } = group
    const { byTopic, ...measured } = ofGroup(group)
    const name = truncate(groupId)
    const paces = new Set(
      marks
        .get(groupId)
        ?.values()
        .map(({ pace }) => pace)
    )
    const rank =
      measured.partitions === 0 ? -1 : urgencyOf(conditionOf(stateOf(name), paces), measured.lag + measured.missed)
    groups.push({ name, rank, measured, records })
    const work = offsets.size + records.size + byTopic.size
    yield* yieldAfter(work + Math.ceil(groupId.length / NAME_CHARACTERS_PER_OFFSET))
  }
  return groups.sort((left, right) => right.rank - left.rank || byName(left, right))
})

const withPartitions = Effect.fnUntraced(function* (groups: ReadonlyArray<RankedGroup>, marks: GroupMarks) {
  const committed = groups.filter(({ measured }) => measured.partitions > 0)
  const detailed: Array<RankedGroup> = []
  const yieldAfter = makeYielder(SLICE)
  let spareRows = statusLimits.statusPartitionsMax - committed.length
  for (const group of committed) {
    const backlog = describePartitions(group, marks, Math.min(statusLimits.statusGroupPartitionsMax, 1 + spareRows))
    spareRows -= backlog.partitions.shown.length - 1
    detailed.push({ ...group, backlog })
    yield* yieldAfter(group.measured.partitions)
  }
  return [...detailed, ...groups.slice(committed.length)]
})

/** The group's condition depends on all of its partitions, not only on those that are shown. */
const describePartitions = ({ measured, records }: RankedGroup, marks: GroupMarks, shownMax: number) => {
  const largest = new Largest<PartitionLag>(shownMax)
  const own = marks.get(measured.groupId)
  const ownerOf = ownersOf(records)
  const paces = new Set<Pace>()
  measured.forEachPartition((log, committedOffset, lag, missed) => {
    const pace = paceOf(own?.get(log), lag)
    paces.add(pace)
    largest.add(urgencyOf(pace, lag + missed), () => {
      const owner = ownerOf(log)
      return {
        topic: log.topic.name,
        partition: log.partition,
        committedOffset,
        endOffset: log.highWatermark,
        ...lagFieldsOf({ lag, missed, uncommitted: committedOffset === NO_OFFSET ? lag : 0 }),
        ...(own && { pace }),
        ...(owner && { owner: clientOf(owner) })
      }
    })
  }, own?.size ?? statusLimits.statusUncommittedPartitionsMax)
  const { total: visited, shown } = largest.list()
  if (visited < measured.partitions || measured.isLowerBound) paces.add("unknown")
  return { paces, partitions: { total: measured.partitions, shown } }
}

export const clientOf = ({ clientId, clientHost }: Omit<Owner, "memberId">): GroupClient => ({
  clientId: truncate(clientId),
  host: hostOf(clientHost)
})
