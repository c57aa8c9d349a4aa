/**
 * Finds the topics that have records in the segments that repair has found to be lost.
 *
 * The index cannot be searched by segment, so this reads the index pages of the topics in the segments' bucket set. A
 * cluster without lost segments reads nothing. The search is repeated, because retention may delete the lost records.
 */
import { Effect, type Scope } from "effect"
import { type PartitionState, type RunRef, type TopicState } from "#core/log/state/log-state.ts"
import { localSetOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { type LostRecordsReport } from "#regions/agent-report.ts"
import { statusLimits } from "./limits.ts"
import { gcLimits } from "#replication/garbage-collection/limits.ts"
import {
  type IndexSource,
  type OffsetRange,
  type WalkError,
  walkPages
} from "#replication/garbage-collection/page-walk.ts"
import { topicsStoredIn } from "#replication/rewrite/move/move-progress.ts"

/** The region of a local set. It is undefined for all other sets. */
type Region = string | undefined

interface Searched {
  readonly segmentIds: ReadonlySet<string>
  readonly topics: ReadonlyArray<string>
}

/** Searches until the scope closes, and returns a function that reports the latest results. */
export const watchLostRecords = Effect.fnUntraced(function* (
  source: IndexSource,
  lostSegments: () => ReadonlyArray<SegmentAddress>
): Effect.fn.Return<() => ReadonlyArray<LostRecordsReport>, never, Scope.Scope> {
  const lostByRegion = () =>
    Map.groupBy(
      lostSegments().filter((segment) => !source.state.abandoned.has(segment)),
      ({ bucketSet }) => regionOfLocalSet(bucketSet)
    )
  let results = new Map<Region, Searched>()
  yield* startBackgroundTask({
    work: Effect.gen(function* () {
      const found = new Map<Region, Searched>()
      for (const [region, segments] of lostByRegion()) found.set(region, yield* search(source, region, segments))
      results = found
    }),
    pauseMs: (passMs) => Math.max(statusLimits.lostSearchMs, passMs * statusLimits.lostSearchShare),
    failureEvent: "repair.loss_search_failed"
  })
  return () =>
    [...lostByRegion()].flatMap(([region, segments]): ReadonlyArray<LostRecordsReport> => {
      const { segmentIds, topics = [] } = results.get(region) ?? {}
      const unknown = region === undefined ? {} : { region }
      const listed = { ...unknown, topics: topics.slice(0, statusLimits.statusListedMax) }
      const isSearched = segments.every(({ segmentId }) => segmentIds?.has(segmentId))
      if (isSearched && listed.topics.length === topics.length) return [listed]
      return topics.length === 0 ? [unknown] : [listed, unknown]
    })
})

const search = Effect.fnUntraced(function* (
  source: IndexSource,
  region: Region,
  segments: ReadonlyArray<SegmentAddress>
): Effect.fn.Return<Searched, WalkError> {
  const { state } = source
  const segmentIds = new Set(segments.map(({ segmentId }) => segmentId))
  const affected = new Set<TopicState>()
  const note = ({ topic, logStartOffset }: PartitionState, { segment, nextOffset }: RunRef): void => {
    if (nextOffset > logStartOffset && segmentIds.has(segment.segmentId)) affected.add(topic)
  }
  const candidates = region === undefined ? state.topics() : topicsStoredIn(state, localSetOf(region))
  const paged: Array<OffsetRange> = []
  const yieldAfter = makeYielder(gcLimits.gcSliceItems)
  for (const partition of candidates.flatMap(({ partitions }) => partitions)) {
    const { topic, runCount, logStartOffset: baseOffset, residentOffset: nextOffset } = partition
    for (let index = 0; index < runCount; index++) note(partition, partition.run(index))
    if (baseOffset < nextOffset && !affected.has(topic)) paged.push({ partition, baseOffset, nextOffset })
    yield* yieldAfter(1 + runCount)
  }
  yield* walkPages(source, paged, {
    take: (runs, { partition }) => runs.forEach((run) => note(partition, run)),
    isDone: () => affected.size === candidates.length
  })
  const topics = [...affected].flatMap(({ topicId }) => state.topicById(topicId)?.name ?? [])
  return { segmentIds, topics }
})
