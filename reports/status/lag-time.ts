/**
 * Measures the lag of groups in time: how long ago the oldest record that a group has not consumed was committed.
 *
 * It uses commit times, because producers may choose any timestamp. The result is exact while the unconsumed runs are in
 * memory. Otherwise it is a lower bound: only one index page is read for each group, and a merged run has the commit time of
 * its newest input. It is also a lower bound if a partition without an offset has records, which the group may never read.
 */
import { Effect } from "effect"
import { type IndexPages } from "#core/fetch/index-pages.ts"
import { type GroupLag } from "#core/groups/coordinator/group-lag.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { statusLimits } from "./limits.ts"
import { SLICE } from "./overview/log-facts.ts"

export type Pages = Pick<IndexPages["Service"], "cached" | "load">

export interface LagTime {
  readonly lagMs: number | null
  readonly isLagMsLowerBound: boolean
}

type Measured = Pick<GroupLag, "forEachPartition" | "isLowerBound" | "partitions" | "uncommitted">

/** An unconsumed record whose run is in an index page. */
interface PagedRecord {
  readonly log: PartitionState
  readonly offset: number
  readonly lag: number
}

/** The timer remembers the commit times of its last call, so that an idle group does not keep a page in the cache. */
export const makeLagTimer = (pages: Pages) => {
  let known: ReadonlyMap<string, number> = new Map()
  return Effect.fnUntraced(function* (groups: ReadonlyArray<Measured>, databaseMs: () => number) {
    const backlogs: Array<ReturnType<typeof backlogOf>> = []
    const yieldAfter = makeYielder(SLICE)
    for (const group of groups) {
      backlogs.push(backlogOf(group))
      yield* yieldAfter(1 + group.partitions)
    }
    const records = backlogs.flatMap(({ paged }) => paged ?? [])
    known = yield* readCommitTimes(pages, records, known)
    return backlogs.map(({ residentMs, paged, isLowerBound }): LagTime => {
      const oldestMs = Math.min(residentMs, (paged && known.get(keyOf(paged))) ?? Infinity)
      const isUnknown = oldestMs === Infinity && isLowerBound
      return {
        lagMs: isUnknown ? null : Math.max(0, Math.round(databaseMs() - oldestMs)),
        isLagMsLowerBound: isLowerBound
      }
    })
  })
}

const backlogOf = (group: Measured) => {
  const found = { residentMs: Infinity, isLowerBound: group.isLowerBound, paged: undefined as PagedRecord | undefined }
  group.forEachPartition((log, groupOffset, lag) => {
    if (lag === 0) return
    const offset = Math.max(groupOffset, log.logStartOffset)
    const resident = Math.max(offset, log.residentOffset)
    if (resident < log.highWatermark) found.residentMs = Math.min(found.residentMs, commitTimeOf(log, resident))
    if (resident > offset) found.isLowerBound = true
    if (resident > offset && lag > (found.paged?.lag ?? 0)) found.paged = { log, offset, lag }
  }, 0)
  return { ...found, isLowerBound: found.isLowerBound || group.uncommitted > 0 }
}

const keyOf = ({ log, offset }: PagedRecord): string => `${log.topic.topicId} ${log.partition} ${offset}`

const commitTimeOf = (runs: Pick<PartitionState, "run" | "runIndexOf">, offset: number): number =>
  runs.run(runs.runIndexOf(offset)).segment.appendTimeMs

/** Omits the records whose pages are not read in time, or exceed the limit. A later call reads them. */
const readCommitTimes = Effect.fnUntraced(function* (
  pages: Pages,
  records: ReadonlyArray<PagedRecord>,
  known: ReadonlyMap<string, number>
) {
  const times = new Map<string, number>()
  for (const record of records) {
    const key = keyOf(record)
    const page = known.has(key) ? undefined : pages.cached(record.log, record.offset)
    const timeMs = page === undefined ? known.get(key) : commitTimeOf(page.runs, record.offset)
    if (timeMs !== undefined) times.set(key, timeMs)
  }
  const read = (record: PagedRecord): Effect.Effect<void> =>
    pages.load(record.log, record.offset).pipe(
      Effect.map((page) => times.set(keyOf(record), commitTimeOf(page.runs, record.offset))),
      Effect.timeout(statusLimits.statusPageReadMs),
      Effect.ignore
    )
  const missing = records.filter((record) => !times.has(keyOf(record))).slice(0, statusLimits.statusPageReadsMax)
  yield* Effect.forEach(missing, read, { concurrency: "unbounded", discard: true })
  return times
})
