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
import { lagOf } from "#core/coordinator/group-lag.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { type GroupOffsets } from "#core/log/features/groups/group-offsets.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { assert } from "#core/model/assert.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { byName } from "#regions/status/assemble.ts"
import { statusLimits } from "#regions/status/limits.ts"
import { SLICE } from "#regions/status/log-facts.ts"
import { type Collector, defineSection, Largest, type StatusSource } from "../../collector.ts"
import { type GroupsFields, type GroupStatus, type PartitionLag, section as view } from "./view.ts"

assert(statusLimits.statusListedMax <= statusLimits.statusPartitionsMax, "every listed group has room for a partition")

type Pages = Pick<IndexPages["Service"], "cached" | "load">

export const makeCollector = (pages: Pages): Collector<GroupsFields> => ({
  collect: Effect.fnUntraced(function* ({ log, reports }: StatusSource) {
    const coordinated = reports.find(({ report }) => report.groups !== undefined)?.report.groups
    // An agent of an older version reports group names without truncating them, so truncate them here.
    const known = new Map(coordinated?.map((group) => [truncate(group.name), group]))
    const all = yield* rankGroups(log.state)
    const listed = yield* withPartitions(log.state, all.slice(0, statusLimits.statusListedMax))
    const pagedRecords = listed.flatMap(({ backlog }) => backlog?.paged ?? [])
    const pagedTimes = yield* readCommitTimes(pages, pagedRecords)
    const shown = listed.map(({ name, lag, backlog }): GroupStatus => {
      const { state = null, members = null } = known.get(name) ?? {}
      if (backlog === undefined) return { name, state, members, lag }
      const { partitions, paged, isLowerBound: isLagMsLowerBound } = backlog
      const oldestMs = Math.min(backlog.oldestMs, (paged && pagedTimes.get(paged)) ?? Infinity)
      const isUnknown = oldestMs === Infinity && isLagMsLowerBound
      const lagMs = isUnknown ? null : Math.max(0, Math.round(log.databaseMs() - oldestMs))
      return { name, state, members, lag, lagMs, isLagMsLowerBound, partitions }
    })
    return { groups: { total: all.length, shown } }
  })
})

export const section = defineSection(view, Effect.map(IndexPages, makeCollector))

interface RankedGroup extends Pick<GroupStatus, "name" | "lag"> {
  readonly offsets: GroupOffsets
  readonly backlog?: ReturnType<typeof backlogOf>
}

/** Hashing this many characters of a long name takes about as long as processing one offset. */
const NAME_CHARACTERS_PER_OFFSET = 256

/** Returns all groups by descending lag. Offsets of deleted topics are ignored. */
const rankGroups = Effect.fnUntraced(function* (state: LogState) {
  const groups: Array<RankedGroup> = []
  const yieldAfter = makeYielder(SLICE)
  for (const { groupId, offsets } of state.groups()) {
    let lag: number | null = null
    offsets.forEach((topicId, partition, offset) => {
      const log = state.topicById(topicId)?.partitions[partition]
      if (log !== undefined) lag = (lag ?? 0) + lagOf(log, offset)
    })
    groups.push({ name: truncate(groupId), lag, offsets })
    yield* yieldAfter(offsets.size + Math.ceil(groupId.length / NAME_CHARACTERS_PER_OFFSET))
  }
  return groups.sort((left, right) => (right.lag ?? -1) - (left.lag ?? -1) || byName(left, right))
})

const withPartitions = Effect.fnUntraced(function* (state: LogState, groups: ReadonlyArray<RankedGroup>) {
  const committed = groups.filter(({ lag }) => lag !== null)
  const detailed: Array<RankedGroup> = []
  const yieldAfter = makeYielder(SLICE)
  let spareRows = statusLimits.statusPartitionsMax - committed.length
  for (const group of committed) {
    const backlog = backlogOf(state, group.offsets, Math.min(statusLimits.statusGroupPartitionsMax, 1 + spareRows))
    spareRows -= backlog.partitions.shown.length - 1
    detailed.push({ ...group, backlog })
    yield* yieldAfter(group.offsets.size)
  }
  return [...detailed, ...groups.slice(committed.length)]
})

/** An unconsumed record whose run is in an index page. */
interface PagedRecord {
  readonly log: PartitionState
  readonly offset: number
  readonly lag: number
}

const backlogOf = (state: LogState, offsets: GroupOffsets, shownMax: number) => {
  const partitions = new Largest<PartitionLag>(shownMax)
  const found = { oldestMs: Infinity, isLowerBound: false, paged: undefined as PagedRecord | undefined }
  offsets.forEach((topicId, partition, committedOffset) => {
    const log = state.topicById(topicId)?.partitions[partition]
    if (log === undefined) return
    const { topic, highWatermark: endOffset, residentOffset } = log
    const lag = lagOf(log, committedOffset)
    partitions.add(lag, () => ({ topic: topic.name, partition, committedOffset, endOffset, lag }))
    if (lag === 0) return
    const offset = Math.max(committedOffset, log.logStartOffset)
    const resident = Math.max(offset, residentOffset)
    if (resident < endOffset) found.oldestMs = Math.min(found.oldestMs, commitTimeOf(log, resident))
    if (resident > committedOffset) found.isLowerBound = true
    if (offset < residentOffset && lag > (found.paged?.lag ?? 0)) found.paged = { log, offset, lag }
  })
  return { ...found, partitions: partitions.list() }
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
