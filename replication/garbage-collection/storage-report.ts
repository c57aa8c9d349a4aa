/**
 * Reports what a cluster stores, for `meridian storage status`. Sizes are those of one copy.
 *
 * Topic sizes come from the log state, and object counts from the segment lists. A segment holds records of many
 * topics, so a topic's share of the garbage is counted from its index pages.
 */
import { Array as Arr, Effect } from "effect"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type ListedSegment } from "#core/log/format/segment-list.ts"
import { generationAt, pageKeyOf } from "#core/log/state/generations.ts"
import { type PartitionState, type RunRef, type TopicState } from "#core/log/state/log-state.ts"
import { readPageRanges } from "#core/log/tail/bulk-pages.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { placementOf, placementText } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type IndexPage,
  type IndexPageRange,
  type MetadataError,
  type SegmentList
} from "#core/ports/metadata-store.ts"
import { cleanBytesOf } from "#replication/rewrite/compaction/progress.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { forEachRemnantRow, liveBytesOf, type Remnant } from "../rewrite/erasure/remnants.ts"
import { unrewrittenBytesOf } from "../rewrite/merge/merge-backlog.ts"
import { forEachList, foundAtMsOf, garbageSetOf } from "./garbage-lists.ts"
import { gcLimits } from "./limits.ts"
import { LiveMarks } from "./mark.ts"
import { type IndexSource, type OffsetRange, runsOfPage, type WalkError, walkPages } from "./page-walk.ts"
import { dueAtMsOf, readTasks, type TaskQueue } from "./tasks.ts"
import { joinRanges } from "./time-range.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export interface Amount {
  segments: number
  bytes: number
}

export interface SetStorage {
  readonly bucketSet: string
  /** The segments that may still be referenced, and the subset that is smaller than `gcLimits.smallSegmentBytes`. */
  readonly stored: Amount
  readonly small: Amount
  /** The segments that nothing refers to, and the subset that has been garbage for `storage.free.delay.ms`. */
  readonly garbage: Amount
  readonly due: Amount
  /** False if there were too many lists to read in time. The amounts are then lower bounds. */
  isWhole: boolean
}

export interface TopicStorage {
  readonly name: string
  readonly topicId: Uuid
  /** The value of `meridian.placement`, such as `quorum` or `local:eu-west-1`. */
  readonly placement: string
  readonly bytes: number
  /** The bytes that were given up with a region, and are not part of `bytes`. The field is absent if there are none. */
  readonly lostBytes?: number
  /** The part of `bytes` that is neither merged nor compacted. */
  readonly unmergedBytes: number
  /** The bytes below the log start offsets that are still in the buckets, and the topic's other bytes in remnants. */
  readonly deletedBytes: number
  /** The bytes that compaction has not processed yet. Only compacted topics have this field. */
  readonly dirtyBytes?: number
  /** This field is present while a snapshot postpones the compaction of the topic. */
  readonly isInSnapshot?: true
  /** Only a deleted topic that can still be restored has these two fields. */
  readonly deletedAtMs?: number
  readonly untilMs?: number
}

export const sizeOfTopic = ({ partitions }: TopicState): number =>
  partitions.reduce((bytes, { sizeBytes }) => bytes + sizeBytes, 0)

/** The sweeps that garbage collection has scheduled, and that are due. */
export interface Backlog {
  /** The total length of the ranges of creation time to sweep. */
  readonly rangesMs: number
  /** The time since the oldest of the sweeps became due. It is 0 if only the periodic check of all lists is pending. */
  readonly lateMs: number
}

export interface StorageReport {
  readonly backlog: Backlog
  readonly topics: ReadonlyArray<TopicStorage>
  readonly sets: ReadonlyArray<SetStorage>
  /** The bytes in remnants that belong to purged topics, or whose segment has an unreadable footer. */
  readonly purgedBytes: number
  /** False if not all lists and pages were read in time. `deletedBytes` and `lostBytes` are then lower bounds. */
  readonly areTopicsWhole: boolean
}

export const buildStorageReport = Effect.fnUntraced(function* (
  source: ReportSource,
  bucketSets: ReadonlyArray<string>
): Effect.fn.Return<StorageReport, MetadataError> {
  const { store, log } = source
  const stored = new LiveMarks(0)
  const sets = yield* Effect.forEach(bucketSets, (name) => measureSet(source, name, stored), {
    concurrency: "unbounded"
  })
  const [deleted, lost] = [new Tally<Uuid>(), new Tally<Uuid>()]
  const partitions = log.state.storedTopics().flatMap((topic) => topic.partitions)
  const uncounted = new Uncounted(stored)
  const all = Effect.andThen(
    countRemnants(source, bucketSets, uncounted, deleted),
    countDeleted(store, uncounted, partitions, deleted)
  )
  const allLost = countLost({ store, state: log.state }, lost)
  // The readers that need a damaged page report it.
  const readableLost = Effect.catchTag(allLost, "IndexUnreadable", () => Effect.void)
  const counts = Effect.all([all, readableLost], { concurrency: 2 })
  const isCounted = (yield* Effect.timeoutOption(counts, gcLimits.storageReportPagesMs))._tag === "Some"
  return {
    backlog: yield* measureBacklog(source),
    topics: topicStorageOf(log).map((topic) => ({
      ...withoutLost(topic, lost.of(topic.topicId)),
      deletedBytes: deleted.of(topic.topicId)
    })),
    sets,
    purgedBytes: deleted.of(PURGED),
    areTopicsWhole: isCounted && sets.every(({ isWhole }) => isWhole)
  }
})

const measureBacklog = Effect.fnUntraced(function* (source: ReportSource): Effect.fn.Return<Backlog, MetadataError> {
  const { log, delayMs } = source
  const nowMs = log.databaseMs()
  const due = (yield* readTasks(source)).filter(
    (task) => task.kind !== "audited" && (task.kind !== "garbage" || dueAtMsOf(task, delayMs) <= nowMs)
  )
  return {
    rangesMs: sumOf(joinRanges(due), ({ fromMs, beforeMs }) => Math.max(0, Math.min(beforeMs, nowMs) - fromMs)),
    lateMs: due.reduce((ms, task) => Math.max(ms, nowMs - dueAtMsOf(task, delayMs)), 0)
  }
})

type ByLogState = Omit<TopicStorage, "deletedBytes">

const topicStorageOf = ({ state }: Pick<CommitLog["Service"], "state">): ReadonlyArray<ByLogState> => [
  ...state.topics().map((topic) => {
    if (!effectiveTopicConfig(topic.configs, state.configsOf(ALL_BROKERS)).isCompacted) return storageOf(topic)
    const cleanBytes = topic.partitions.reduce((bytes, partition) => bytes + cleanBytesOf(partition), 0)
    const paused = state.snapshots.includes(topic.topicId) ? ({ isInSnapshot: true } as const) : {}
    return { ...storageOf(topic), dirtyBytes: Math.max(0, sizeOfTopic(topic) - cleanBytes), ...paused }
  }),
  ...Array.from(state.keptTopics.values(), ({ topic, deletedAtMs, untilMs }) => ({
    ...storageOf(topic),
    deletedAtMs,
    untilMs
  }))
]

const storageOf = (topic: TopicState): ByLogState => ({
  name: topic.name,
  topicId: topic.topicId,
  placement: placementText(placementOf(topic.configs)),
  bytes: sizeOfTopic(topic),
  unmergedBytes: topic.partitions.reduce((bytes, partition) => bytes + unrewrittenBytesOf(partition), 0)
})

const withoutLost = (topic: ByLogState, lostBytes: number): ByLogState => {
  if (lostBytes === 0) return topic
  const bytes = Math.max(0, topic.bytes - lostBytes)
  const dirty = topic.dirtyBytes === undefined ? {} : { dirtyBytes: Math.min(topic.dirtyBytes, bytes) }
  return { ...topic, bytes, lostBytes, unmergedBytes: Math.min(topic.unmergedBytes, bytes), ...dirty }
}

interface ReportSource extends TaskQueue {
  readonly log: Pick<CommitLog["Service"], "state" | "databaseMs">
  readonly delayMs: number
}

/** Omits the abandoned segments. It also adds every segment that it counts to `seen`. */
export const measureSet = Effect.fnUntraced(function* (
  { store, shard, log, delayMs }: ReportSource,
  bucketSet: string,
  seen?: LiveMarks
): Effect.fn.Return<SetStorage, MetadataError> {
  const report: SetStorage = { bucketSet, stored: none(), small: none(), garbage: none(), due: none(), isWhole: false }
  const isLost = ({ segmentId, createdAtMs }: ListedSegment): boolean =>
    log.state.abandoned.has({ segmentId, createdAtMs, bucketSet })
  const addStored = (segment: ListedSegment): void => {
    if (isLost(segment)) return
    seen?.add(segment.segmentId)
    add(report.stored, segment)
    if (segment.segmentBytes < gcLimits.smallSegmentBytes) add(report.small, segment)
  }
  const addGarbage = (segment: ListedSegment, list: SegmentList): void => {
    if (isLost(segment)) return
    seen?.add(segment.segmentId)
    add(report.garbage, segment)
    if (foundAtMsOf(list) + delayMs <= log.databaseMs()) add(report.due, segment)
  }
  const each = (name: string, take: (segment: ListedSegment, list: SegmentList) => void) =>
    forEachList(store, { shard, bucketSet: name }, (list, segments) =>
      segments.forEach((segment) => take(segment, list))
    )
  const { segments: resident } = yield* listResidentSegments(log.state)
  for (const segment of resident.values()) if (segment.bucketSet === bucketSet) addStored(segment)
  const addListed = (segment: ListedSegment) => (resident.has(segment.segmentId) ? undefined : addStored(segment))
  const read = Effect.all([each(garbageSetOf(bucketSet), addGarbage), each(bucketSet, addListed)], { concurrency: 2 })
  report.isWhole = (yield* Effect.timeoutOption(read, gcLimits.storageReportMs))._tag === "Some"
  return report
})

const none = (): Amount => ({ segments: 0, bytes: 0 })

const add = (amount: Amount, { segmentBytes }: ListedSegment): void => {
  amount.segments += 1
  amount.bytes += segmentBytes
}

/** The key under which the bytes without a stored topic are counted. No topic has this id. */
const PURGED = ""

/** Keeps a deleted run from counting twice, if a remnant includes it and its index page still exists. */
class Uncounted {
  readonly stored: LiveMarks
  readonly #inRemnants = new Tally<string>()

  constructor(stored: LiveMarks) {
    this.stored = stored
  }

  addRemnant(segmentId: Uuid, topicId: Uuid, bytes: number): void {
    this.#inRemnants.add(segmentId + topicId, bytes)
  }

  /** Returns how many of these deleted bytes are still stored, and are not counted yet. */
  take(segmentId: Uuid, topicId: Uuid, byteLength: number): number {
    if (!this.stored.mayBeLive(segmentId)) return 0
    const counted = Math.min(byteLength, this.#inRemnants.of(segmentId + topicId))
    this.#inRemnants.add(segmentId + topicId, -counted)
    return byteLength - counted
  }
}

/** Counts the dead bytes that the eraser has found in segments with live runs, until those segments are deleted. */
const countRemnants = (
  { store, shard, log }: ReportSource,
  bucketSets: ReadonlyArray<string>,
  uncounted: Uncounted,
  bytesByTopic: Tally<Uuid>
): Effect.Effect<void, MetadataError> => {
  const count = ({ segmentId, bytes, topics }: Remnant): void => {
    if (!uncounted.stored.mayBeLive(segmentId)) return
    if (topics.length === 0) bytesByTopic.add(PURGED, bytes)
    for (const [topicId, ofTopic] of topics) {
      bytesByTopic.add(log.state.storedTopicById(topicId) === undefined ? PURGED : topicId, ofTopic)
      uncounted.addRemnant(segmentId, topicId, ofTopic)
    }
  }
  const countSet = (bucketSet: string) => forEachRemnantRow(store, { shard, bucketSet }, (some) => some.forEach(count))
  return Effect.forEach(bucketSets, countSet, { discard: true })
}

/** The deleted offsets of a partition in one generation. `owner` is the id of the partition's topic. */
type DeletedRange = Omit<IndexPageRange, "pagesMax"> & { readonly owner: Uuid }

/**
 * Counts the bytes of deleted records that are still in the buckets. These are the runs below the log start offsets
 * whose segments are still in the log state, a segment list or a garbage list. The runs are found through their index
 * pages. Those outlast the segments, except for the segments with remnants.
 *
 * Each page is counted as it is read, so that an interrupted count is still useful.
 */
const countDeleted = Effect.fnUntraced(function* (
  store: IndexSource["store"],
  uncounted: Uncounted,
  partitions: ReadonlyArray<PartitionState>,
  bytesByTopic: Tally<Uuid>
): Effect.fn.Return<void, MetadataError> {
  for (const partition of partitions) {
    const { logStartOffset, residentOffset, topic } = partition
    if (residentOffset >= logStartOffset) continue
    bytesByTopic.add(topic.topicId, partition.bytePositionOf(logStartOffset) - partition.bytePositionOf(residentOffset))
  }
  for (const some of Arr.chunksOf(partitions.flatMap(deletedRangesOf), portLimits.indexRangesPerRead)) {
    for (let ranges: ReadonlyArray<DeletedRange> = some; ranges.length > 0;) {
      const pagesMax = Math.ceil(portLimits.indexPagesPerRead / ranges.length)
      const queries = ranges.map(({ owner: _owner, ...range }) => ({ ...range, pagesMax }))
      const lists = yield* readPageRanges(store, queries)
      const unfinished: Array<DeletedRange> = []
      for (const [index, rows] of lists.entries()) {
        const range = ranges[index]!
        for (const row of rows) bytesByTopic.add(range.owner, countInPage(row, range, uncounted))
        const fromOffset = rows.at(-1)?.nextOffset ?? range.toOffset
        if (rows.length === pagesMax && fromOffset < range.toOffset) unfinished.push({ ...range, fromOffset })
        if (rows.length > 0) yield* Effect.yieldNow
      }
      ranges = unfinished
    }
  }
})

const deletedRangesOf = (partition: PartitionState): ReadonlyArray<DeletedRange> => {
  const { topicId } = partition.topic
  const ranges: Array<DeletedRange> = []
  for (let toOffset = Math.min(partition.logStartOffset, partition.residentOffset); toOffset > 0;) {
    const { generation, baseOffset } = generationAt(partition, toOffset - 1)
    const key = pageKeyOf(topicId, partition.partition, generation)
    ranges.push({ ...key, fromOffset: baseOffset, toOffset, owner: topicId })
    toOffset = baseOffset
  }
  return ranges
}

/** A damaged page counts as empty. The readers that need it report it. */
const countInPage = (row: IndexPage, { fromOffset, toOffset, owner }: DeletedRange, uncounted: Uncounted): number => {
  const deleted = runsOfPage(row).filter(({ baseOffset }) => baseOffset >= fromOffset && baseOffset < toOffset)
  return sumOf(deleted, (run) =>
    uncounted.take(run.segment.segmentId, owner, run.byteLength - liveBytesOf(run, toOffset))
  )
}

/**
 * Counts the bytes that `meridian region abandon` has given up. Their runs keep their sizes in the index until
 * retention deletes them or a rewrite replaces them with gaps, so the size of a partition includes them.
 *
 * Each run is counted as it is found, so that an interrupted count is still useful.
 */
const countLost = Effect.fnUntraced(function* (
  source: IndexSource,
  bytesByTopic: Tally<Uuid>
): Effect.fn.Return<void, WalkError> {
  const { abandoned } = source.state
  const count = ({ segment, nextOffset, byteLength }: RunRef, { topic, logStartOffset }: PartitionState): void => {
    if (abandoned.has(segment) && nextOffset > logStartOffset) bytesByTopic.add(topic.topicId, byteLength)
  }
  const paged = lostSpansOf(source).map(({ partition, baseOffset, nextOffset }) => {
    for (let index = 0; index < partition.runCount; index++) count(partition.run(index), partition)
    return { partition, baseOffset, nextOffset: Math.min(nextOffset, partition.residentOffset) }
  })
  yield* walkPages(source, paged, { take: (runs, { partition }) => runs.forEach((run) => count(run, partition)) })
})

/** Returns one range for each partition, from its first lost offset to its last. */
const lostSpansOf = ({ state }: IndexSource): ReadonlyArray<OffsetRange> => {
  const spans = new Map<PartitionState, OffsetRange>()
  for (const { topicId, ranges } of state.abandoned.all.flatMap(({ topics }) => topics)) {
    for (const range of ranges) {
      const partition = state.storedTopicById(topicId)?.partitions[range.partition]
      if (partition === undefined) continue
      const known = spans.get(partition) ?? range
      const baseOffset = Math.min(known.baseOffset, range.baseOffset)
      spans.set(partition, { partition, baseOffset, nextOffset: Math.max(known.nextOffset, range.nextOffset) })
    }
  }
  return [...spans.values()]
}
