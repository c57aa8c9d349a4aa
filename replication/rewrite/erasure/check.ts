/**
 * Checks the segments of one bucket set that were created in a time range, and records their remnants (remnants.ts).
 *
 * 1. The index shows how many bytes of each segment are live. Most segments are entirely live, or entirely dead.
 * 2. The footers of the other segments show which topics the dead bytes belong to.
 * 3. The live runs of the segments that are due are listed in the log (shared-ranges.ts).
 *
 * A check deletes nothing, so a wrong result can only cause or delay a rewrite.
 */
import { Array as Arr, Effect } from "effect"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentList } from "#core/ports/metadata-store.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import {
  forEachDecoded,
  type ListRange,
  readFirstPeriods,
  readGarbageIds
} from "#replication/garbage-collection/garbage-lists.ts"
import { gcLimits } from "#replication/garbage-collection/limits.ts"
import { type Marker } from "#replication/garbage-collection/mark.ts"
import { hullOf, rangeOfPeriod, type TimeRange } from "#replication/garbage-collection/time-range.ts"
import { rewriteLimits } from "../limits.ts"
import { readFooters } from "../read-footers.ts"
import { type RewriteContext } from "../rewrite-context.ts"
import { forEachRemnantRow, liveBytesOf, type Remnant, replaceRemnants } from "./remnants.ts"
import { type ErasureSchedule } from "./schedule.ts"
import { SharedRanges } from "./shared-ranges.ts"

export interface Check extends RewriteContext {
  readonly schedule: ErasureSchedule
  readonly marker: Marker
  readonly bucketSet: string
  /** The remnants that this check is the first to find date from this time. */
  readonly sinceMs: number
}

/** A time range with remnants, and the time of its oldest one. */
export interface Waiting extends TimeRange {
  readonly sinceMs: number
}

/** Returns the time ranges that still have remnants, with one range for each time at which remnants become due. */
export const checkRange = Effect.fnUntraced(function* (check: Check, range: TimeRange) {
  const { store, bucketSet, schedule } = check
  const waiting = new Map<number, Waiting>()
  for (let { fromMs } = range; fromMs < range.beforeMs;) {
    const rest = { shard: 0, bucketSet, fromMs, beforeMs: range.beforeMs }
    const { lists, beforeMs } = yield* readFirstPeriods(store, rest, gcLimits.gcSweepSegments)
    for (const { createdAtMs, sinceMs } of yield* checkLists(check, { ...rest, beforeMs }, lists)) {
      const known = waiting.get(schedule.dueAtMsOf(sinceMs))
      const hull = hullOf(known, rangeOfPeriod(periodOf(createdAtMs)))
      waiting.set(schedule.dueAtMsOf(sinceMs), { ...hull, sinceMs: Math.min(sinceMs, known?.sinceMs ?? Infinity) })
    }
    fromMs = beforeMs
  }
  return [...waiting.values()]
})

/** `lists` are all segment lists of the range. Returns the range's remnants. */
const checkLists = Effect.fnUntraced(function* (check: Check, range: ListRange, lists: ReadonlyArray<SegmentList>) {
  const { store, marker } = check
  const [listed, covered] = [new Set<Uuid>(), new Map<Uuid, ListedSegment>()]
  yield* forEachDecoded(lists, ({ throughSeq }, segments) => {
    for (const segment of segments) {
      listed.add(segment.segmentId)
      // Garbage collection sweeps the others again, which causes another check.
      if (throughSeq <= marker.indexedSeq && segment.createdAtMs < marker.pendingFromMs)
        covered.set(segment.segmentId, segment)
    }
  })
  const [rows, remnants] = [new Array<SegmentList>(), new Map<Uuid, Remnant>()]
  yield* forEachRemnantRow(store, range, (some, row) => {
    rows.push(row)
    for (const each of some)
      if (each.sinceMs < (remnants.get(each.segmentId)?.sinceMs ?? Infinity)) remnants.set(each.segmentId, each)
  })
  if (remnants.keys().some((segmentId) => !listed.has(segmentId))) {
    const garbage = yield* readGarbageIds(store, range)
    for (const segmentId of remnants.keys())
      if (!listed.has(segmentId) && !garbage.has(segmentId)) remnants.delete(segmentId)
  }
  const partial = yield* findPartlyDead(marker, covered)
  for (const some of Arr.chunksOf(partial, rewriteLimits.erasureSegmentsAtOnce)) yield* examine(check, some, remnants)
  yield* replaceRemnants(store, range, rows, remnants.values())
  return remnants.values()
})

interface PartlyDead extends ListedSegment {
  readonly deadBytes: number
}

/** Returns the segments that have live and dead bytes, in the order of their creation. */
const findPartlyDead = Effect.fnUntraced(function* (marker: Marker, segments: ReadonlyMap<Uuid, ListedSegment>) {
  const deadBytes = new Map<Uuid, number>()
  yield* marker.forEachRun(segments, (run, partition) => {
    const { segmentId, blockOffsets } = run.segment
    const before = deadBytes.get(segmentId) ?? blockOffsets.at(-1)! - SEGMENT_HEADER_BYTES
    deadBytes.set(segmentId, before - liveBytesOf(run, partition.logStartOffset))
  })
  return [...segments.values()].flatMap((segment): ReadonlyArray<PartlyDead> => {
    const bytes = deadBytes.get(segment.segmentId) ?? 0
    return bytes > 0 ? [{ ...segment, deadBytes: bytes }] : []
  })
})

/** Updates the remnants of the segments, and lists the runs that must leave them now. */
const examine = Effect.fnUntraced(function* (
  check: Check,
  segments: ReadonlyArray<PartlyDead>,
  remnants: Map<Uuid, Remnant>
) {
  const { log, marker, schedule, bucketSet } = check
  const changed = segments.filter(({ segmentId, deadBytes }) => {
    const known = remnants.get(segmentId)
    return known?.bytes !== deadBytes || known.topics.length === 0
  })
  const deadByTopic = new Map<Uuid, Tally<Uuid>>()
  for (const some of Arr.chunksOf(changed, rewriteLimits.footersAtOnce)) {
    for (const [{ segmentId }, runs] of Arr.zip(some, yield* readFooters(check, bucketSet, some)))
      for (const { topicId, byteLength } of runs ?? [])
        deadByTopic.getOrInsertComputed(segmentId, () => new Tally()).add(topicId, byteLength)
  }
  yield* marker.forEachRun(byId(changed), (run, partition) =>
    deadByTopic.get(run.segment.segmentId)?.add(partition.topic.topicId, -liveBytesOf(run, partition.logStartOffset))
  )
  for (const { segmentId, createdAtMs, deadBytes } of changed) {
    const sinceMs = remnants.get(segmentId)?.sinceMs ?? check.sinceMs
    const topics = [...(deadByTopic.get(segmentId)?.entries() ?? [])]
    remnants.set(segmentId, { segmentId, createdAtMs, sinceMs, bytes: deadBytes, topics })
  }

  const nowMs = log.databaseMs()
  const dueAtMsOf = (segmentId: Uuid): number => schedule.dueAtMsOf(remnants.get(segmentId)!.sinceMs)
  // The old copies of a moved topic do not wait for the deadline, unless that saves a rewrite.
  const hasOldCopy = (segmentId: Uuid): boolean =>
    remnants.get(segmentId)!.topics.some(([topicId]) => log.state.moves.get(topicId)?.sources.includes(bucketSet))
  const due = segments.filter(({ segmentId }) => dueAtMsOf(segmentId) <= nowMs || hasOldCopy(segmentId))
  const shared = new SharedRanges()
  yield* marker.forEachRun(byId(due), (run, partition) => {
    const dueAtMs = dueAtMsOf(run.segment.segmentId)
    if (dueAtMs <= nowMs || dueAtMs < expiryMsOf(log.state, partition, run)) shared.add(partition, run)
  })
  yield* shared.submit(check)
})

const byId = (segments: ReadonlyArray<ListedSegment>): ReadonlyMap<Uuid, ListedSegment> =>
  new Map(segments.map((segment) => [segment.segmentId, segment]))

/** Returns the time at which the run is expected to be deleted. */
const expiryMsOf = (state: LogState, { topic }: PartitionState, run: RunRef): number => {
  const { isDeletedFrom, retentionMs } = effectiveTopicConfig(topic.configs, state.configsOf(ALL_BROKERS))
  const retainedMs = isDeletedFrom && retentionMs >= 0 ? run.maxTimestampMs + retentionMs : Infinity
  return state.keptTopics.get(topic.topicId)?.untilMs ?? retainedMs
}
