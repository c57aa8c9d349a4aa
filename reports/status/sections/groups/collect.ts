/**
 * Lists the consumer groups that lag most, with the partitions in which they do.
 *
 * The status lists at most `statusPartitionsMax` partitions in total. Groups with more lag get their share first, but
 * every listed group can show at least the partition in which it lags most.
 *
 * The lag in time uses commit times, because producers may choose any timestamp. It is exact while the unconsumed runs
 * are in memory. Otherwise it is a lower bound: only one index page is read for each group, and a merged run has the
 * commit time of its newest input.
 */
import { Effect } from "effect"
import { type GroupLag, NO_OFFSET, surveyLags } from "#core/groups/coordinator/group-lag.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { byName } from "../../overview/assemble.ts"
import { statusLimits } from "../../limits.ts"
import { SLICE } from "../../overview/log-facts.ts"
import { type Collector, defineSection, Largest, type StatusSource } from "../../collector.ts"
import { lagFieldsOf } from "../../lag.ts"
import { type GroupsFields, type GroupStatus, type PartitionLag, section as view } from "./view.ts"

assert(statusLimits.statusListedMax <= statusLimits.statusPartitionsMax, "every listed group has room for a partition")

type Pages = Pick<IndexPages["Service"], "cached" | "load">

export const makeCollector = (pages: Pages): Collector<GroupsFields> => ({
  collect: Effect.fnUntraced(function* ({ log, reports }: StatusSource) {
    const coordinated = reports.find(({ report }) => report.groups !== undefined)?.report.groups
    const known = new Map(coordinated?.map((group) => [group.name, group]))
    const all = yield* rankGroups(log.state)
    const listed = yield* withPartitions(all.slice(0, statusLimits.statusListedMax))
    const pagedRecords = listed.flatMap(({ backlog }) => backlog?.paged ?? [])
    const pagedTimes = yield* readCommitTimes(pages, pagedRecords)
    const shown = listed.map(({ name, measured, backlog }): GroupStatus => {
      const { state = null, members = null } = known.get(name) ?? {}
      if (backlog === undefined) return { name, state, members, lag: null }
      const isLowerBound = measured.isLowerBound || (state !== null && JOINING.has(state))
      const lag = lagFieldsOf({ ...measured, isLowerBound })
      const { partitions, paged, isLowerBound: isLagMsLowerBound } = backlog
      const oldestMs = Math.min(backlog.oldestMs, (paged && pagedTimes.get(paged)) ?? Infinity)
      const isUnknown = oldestMs === Infinity && isLagMsLowerBound
      const lagMs = isUnknown ? null : Math.max(0, Math.round(log.databaseMs() - oldestMs))
      return { name, state, members, ...lag, lagMs, isLagMsLowerBound, partitions }
    })
    return { groups: { total: all.length, shown } }
  })
})

export const section = defineSection(view, Effect.map(IndexPages, makeCollector))

/** In these states only the coordinator knows the subscriptions of a classic group's new members. */
const JOINING: ReadonlySet<string> = new Set(["PreparingRebalance", "CompletingRebalance"])

interface RankedGroup {
  readonly name: string
  readonly measured: Omit<GroupLag, "byTopic">
  readonly backlog?: ReturnType<typeof backlogOf>
}

/** Hashing this many characters of a long name takes about as long as processing one offset. */
const NAME_CHARACTERS_PER_OFFSET = 256

/** Returns all groups by descending lag, including the records that they have missed. */
const rankGroups = Effect.fnUntraced(function* (state: LogState) {
  const groups: Array<RankedGroup> = []
  const yieldAfter = makeYielder(SLICE)
  const { ofGroup } = surveyLags(state)
  for (const group of state.groups()) {
    const { groupId, offsets, records } = group
    const { byTopic, ...measured } = ofGroup(group)
    groups.push({ name: truncate(groupId), measured })
    const work = offsets.size + records.size + byTopic.size
    yield* yieldAfter(work + Math.ceil(groupId.length / NAME_CHARACTERS_PER_OFFSET))
  }
  const rankOf = ({ measured }: RankedGroup): number =>
    measured.partitions === 0 ? -1 : measured.lag + measured.missed
  return groups.sort((left, right) => rankOf(right) - rankOf(left) || byName(left, right))
})

const withPartitions = Effect.fnUntraced(function* (groups: ReadonlyArray<RankedGroup>) {
  const committed = groups.filter(({ measured }) => measured.partitions > 0)
  const detailed: Array<RankedGroup> = []
  const yieldAfter = makeYielder(SLICE)
  let spareRows = statusLimits.statusPartitionsMax - committed.length
  for (const group of committed) {
    const backlog = backlogOf(group.measured, Math.min(statusLimits.statusGroupPartitionsMax, 1 + spareRows))
    spareRows -= backlog.partitions.shown.length - 1
    detailed.push({ ...group, backlog })
    yield* yieldAfter(group.measured.partitions)
  }
  return [...detailed, ...groups.slice(committed.length)]
})

/** An unconsumed record whose run is in an index page. */
interface PagedRecord {
  readonly log: PartitionState
  readonly offset: number
  readonly lag: number
}

const backlogOf = (group: RankedGroup["measured"], shownMax: number) => {
  const partitions = new Largest<PartitionLag>(shownMax)
  const found = { oldestMs: Infinity, isLowerBound: group.isLowerBound, paged: undefined as PagedRecord | undefined }
  group.forEachPartition((log, committedOffset, lag, missed) => {
    const { topic, partition, highWatermark: endOffset, residentOffset } = log
    partitions.add(lag + missed, () => ({
      topic: topic.name,
      partition,
      committedOffset,
      endOffset,
      ...lagFieldsOf({ lag, missed, uncommitted: committedOffset === NO_OFFSET ? lag : 0 })
    }))
    if (lag === 0) return
    const offset = Math.max(committedOffset, log.logStartOffset)
    const resident = Math.max(offset, residentOffset)
    if (resident < endOffset) found.oldestMs = Math.min(found.oldestMs, commitTimeOf(log, resident))
    if (resident > offset) found.isLowerBound = true
    if (offset < residentOffset && lag > (found.paged?.lag ?? 0)) found.paged = { log, offset, lag }
  }, statusLimits.statusUncommittedPartitionsMax)
  const { total: visited, shown } = partitions.list()
  const isLowerBound = found.isLowerBound || visited < group.partitions
  return { ...found, isLowerBound, partitions: { total: group.partitions, shown } }
}

const commitTimeOf = (runs: Pick<PartitionState, "run" | "runIndexOf">, offset: number): number =>
  runs.run(runs.runIndexOf(offset)).segment.appendTimeMs

/** Omits the records whose pages are not read in time, or exceed the limit. A later status finds the pages in the cache. */
const readCommitTimes = Effect.fnUntraced(function* (pages: Pages, records: ReadonlyArray<PagedRecord>) {
  const times = new Map<PagedRecord, number>()
  for (const record of records) {
    const page = pages.cached(record.log, record.offset)
    if (page !== undefined) times.set(record, commitTimeOf(page.runs, record.offset))
  }
  const read = (record: PagedRecord): Effect.Effect<void> =>
    pages.load(record.log, record.offset).pipe(
      Effect.map((page) => times.set(record, commitTimeOf(page.runs, record.offset))),
      Effect.timeout(statusLimits.statusPageReadMs),
      Effect.ignore
    )
  const missing = records.filter((record) => !times.has(record)).slice(0, statusLimits.statusPageReadsMax)
  yield* Effect.forEach(missing, read, { concurrency: "unbounded", discard: true })
  return times
})
