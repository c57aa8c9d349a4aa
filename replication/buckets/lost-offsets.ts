/**
 * Lists the offsets whose runs are in lost segments, from the index pages and the log state. It reads no bucket.
 *
 * Invariant: the list covers every run that was committed up to its `seenSeq`, although runs move from memory to index
 * pages during the search. Records below a log start offset are not listed, because they were deleted anyway.
 */
import { Effect } from "effect"
import { isPackId } from "#core/log/features/inline/format.ts"
import { type PartitionState, type RunRef, type SegmentRef } from "#core/log/state/log-state.ts"
import { isLocalSet } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { MARKER_BYTES } from "#core/records/transaction-marker.ts"
import { makeYielder } from "#core/runtime/slices.ts"
import { gcLimits } from "../garbage-collection/limits.ts"
import { type IndexSource, type WalkError, walkPages } from "../garbage-collection/page-walk.ts"
import { bucketLimits } from "./limits.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"
import { type Abandonment, type LostOffsets, type LostRange } from "#core/log/features/risks/segment-risks.ts"

export type IsLost = (segment: SegmentRef) => boolean

/** Returns the offsets of a lost run that no old copy has, or undefined if that is the whole run. */
type GapsOf = (partition: PartitionState, run: RunRef) => ReadonlyArray<OffsetRange> | undefined

export interface LossList extends Pick<Abandonment, "topics" | "isJoined"> {
  readonly seenSeq: number
  /** The latest creation time among the lost segments of a local set, or -1 if there are none. */
  readonly newestLocalMs: number
  /** The earliest such time, or Infinity. */
  readonly oldestLocalMs: number
}

/** The search in one partition. */
interface Cursor {
  readonly partition: PartitionState
  /** All offsets below this one have been searched. */
  offset: number
  ranges: Array<LostRange>
  /** True if only transaction markers follow the last range, and that range ends with a local segment. */
  isAfterLocal: boolean
}

interface Search {
  readonly isLost: IsLost
  readonly gapsOf: GapsOf | undefined
  readonly cursors: Map<PartitionState, Cursor>
  rangeCount: number
  isJoined: boolean
  newestLocalMs: number
  oldestLocalMs: number
}

const NOTHING_FOUND = { rangeCount: 0, isJoined: false, newestLocalMs: -1, oldestLocalMs: Infinity }

/** The returned effect may be run again. It then searches only the runs that have been committed since. */
export const listLostOffsets = (
  source: IndexSource,
  isLost: IsLost,
  gapsOf?: GapsOf
): Effect.Effect<LossList, WalkError> => searchToEnd(source, { ...NOTHING_FOUND, isLost, gapsOf, cursors: new Map() })

/** Returns the segments with these ids that hold live records. */
export const findLiveSegments = Effect.fnUntraced(function* (
  source: IndexSource,
  ids: ReadonlySet<Uuid>
): Effect.fn.Return<ReadonlyArray<SegmentRef>, WalkError> {
  const live = new Map<Uuid, SegmentRef>()
  yield* listLostOffsets(source, (segment) => {
    if (ids.has(segment.segmentId)) live.set(segment.segmentId, segment)
    return false
  })
  return [...live.values()]
})

const searchToEnd = Effect.fnUntraced(function* (
  source: IndexSource,
  search: Search
): Effect.fn.Return<LossList, WalkError> {
  const { state } = source
  const yieldAfter = makeYielder(gcLimits.gcSliceItems)
  // The first round leaves out the partitions that have index pages. A third is needed only after an index flush.
  while (true) {
    const seenSeq = state.seq
    const paged: Array<Cursor> = []
    for (const partition of state.storedTopics().flatMap(({ partitions }) => partitions)) {
      const cursor = cursorOf(search, partition)
      if (Math.max(cursor.offset, partition.logStartOffset) < partition.residentOffset) paged.push(cursor)
      else for (let index = 0; index < partition.runCount; index++) addRun(search, cursor, partition.run(index))
      yield* yieldAfter(1 + partition.runCount)
    }
    const { cursors, isJoined, newestLocalMs, oldestLocalMs } = search
    const found = { isJoined, newestLocalMs, oldestLocalMs }
    if (paged.length === 0) return { ...found, seenSeq, topics: topicsOf(cursors.values()) }
    yield* searchPages(source, search, paged)
  }
})

const cursorOf = ({ cursors }: Search, partition: PartitionState): Cursor =>
  cursors.getOrInsert(partition, { partition, offset: 0, ranges: [], isAfterLocal: false })

const searchPages = (source: IndexSource, search: Search, cursors: ReadonlyArray<Cursor>) => {
  const ranges = cursors.map((cursor) => {
    const { partition, offset } = cursor
    return { cursor, partition, baseOffset: offset, nextOffset: partition.residentOffset }
  })
  return walkPages(source, ranges, { take: (runs, { cursor }) => runs.forEach((run) => addRun(search, cursor, run)) })
}

const addRun = (search: Search, cursor: Cursor, run: RunRef): void => {
  const { segment, nextOffset } = run
  const baseOffset = Math.max(run.baseOffset, cursor.offset, cursor.partition.logStartOffset)
  if (baseOffset >= nextOffset) return
  cursor.offset = nextOffset
  if (!search.isLost(segment)) {
    cursor.isAfterLocal &&= isMarkerRun(run)
    return
  }
  const isLocal = isLocalSet(segment.bucketSet)
  if (isLocal) {
    search.newestLocalMs = Math.max(search.newestLocalMs, segment.createdAtMs)
    search.oldestLocalMs = Math.min(search.oldestLocalMs, segment.createdAtMs)
  }
  for (const gap of search.gapsOf?.(cursor.partition, run) ?? [run]) {
    if (gap.nextOffset <= baseOffset) continue
    cursor.isAfterLocal &&= gap.baseOffset <= baseOffset
    addRange(search, cursor, { baseOffset: Math.max(gap.baseOffset, baseOffset), nextOffset: gap.nextOffset }, isLocal)
  }
  cursor.isAfterLocal &&= cursor.ranges.at(-1)?.nextOffset === nextOffset
}

const addRange = (search: Search, cursor: Cursor, { baseOffset, nextOffset }: OffsetRange, isLocal: boolean): void => {
  const range = lostRangeOf(cursor.partition, { baseOffset, nextOffset })
  const last = cursor.ranges.at(-1)
  const continuesLast = last?.nextOffset === baseOffset || (isLocal && cursor.isAfterLocal) || search.isJoined
  cursor.isAfterLocal = isLocal
  if (last !== undefined && continuesLast) return void cursor.ranges.splice(-1, 1, joined(last, range))
  cursor.ranges.push(range)
  if (++search.rangeCount <= bucketLimits.lostRangesMax || search.isJoined) return
  search.isJoined = true
  for (const each of search.cursors.values()) if (each.ranges.length > 1) each.ranges = [each.ranges.reduce(joined)]
}

/**
 * The markers of a local topic are stored in packs, which are not lost. Without bridging them, a transactional producer
 * would cause one range for each transaction. A local topic cannot have inline records, so these runs are markers.
 */
const isMarkerRun = ({ segment, baseOffset, nextOffset, byteLength }: RunRef): boolean =>
  (segment.inlineBytes !== undefined || isPackId(segment.segmentId)) &&
  byteLength === MARKER_BYTES * (nextOffset - baseOffset)

const joined = (first: LostRange, second: LostRange): LostRange => ({
  ...first,
  nextOffset: second.nextOffset,
  offsetCount: first.offsetCount + second.offsetCount
})

const topicsOf = (cursors: Iterable<Pick<Cursor, "partition" | "ranges">>): ReadonlyArray<LostOffsets> => {
  const affected = [...cursors].filter(({ ranges }) => ranges.length > 0)
  return Array.from(
    Map.groupBy(affected, ({ partition }) => partition.topic),
    ([{ topicId, name }, ofTopic]) => ({ topicId, name, ranges: ofTopic.flatMap(({ ranges }) => ranges) })
  )
}

export interface Gap extends OffsetRange {
  readonly partition: PartitionState
}

/** Returns an abandonment that lists the gaps, but no segment. */
export const abandonmentOfGaps = (
  gaps: ReadonlyArray<Gap>,
  fields: Pick<Abandonment, "region" | "abandonedAtMs" | "isJoined">
): Abandonment => {
  const topics = topicsOf(gaps.map((gap) => ({ partition: gap.partition, ranges: [lostRangeOf(gap.partition, gap)] })))
  return { ...fields, segmentIds: [], localThroughMs: -1, topics }
}

const lostRangeOf = ({ partition }: PartitionState, { baseOffset, nextOffset }: OffsetRange): LostRange => ({
  partition,
  baseOffset,
  nextOffset,
  offsetCount: nextOffset - baseOffset
})
