/**
 * Reads summaries (summary.ts) from the database, and brings them up to date with the log state.
 *
 * A summary is a row of `segment_lists` under the name `gc/summaries`. Its period identifies its group, and its
 * `throughSeq` is a version. An update writes a new version, and then deletes the older ones. Every version is true, so
 * it is harmless if two agents update a group at once. A summary that is missing or damaged is built again.
 *
 * Invariants:
 * - The time ranges that have lost references are stored as tasks before the summary that omits those references.
 * - A summary describes the log of the database that contains it, even if the database is restored while the summary is
 *   being written. The agent inserts an empty row, confirms its log state with a barrier, and then fills the row with a
 *   compare-and-set. A restore before the barrier fails the barrier. A later restore either keeps the entries that the
 *   summary relies on, or loses the empty row too.
 * - A recovery deletes all summaries before it changes the log.
 */
import { Effect } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { unlessDamaged } from "#core/log/format/entry-bytes.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataError, type SegmentList } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { appendRuns, combineExtents, type Extent, gapsOf, livePartOf } from "./extents.ts"
import { deleteLists, forEachListPage, shrinkLists, writeLists } from "./garbage-lists.ts"
import { gcLimits } from "./limits.ts"
import { type IndexSource, type WalkError, walkPages } from "./page-walk.ts"
import {
  type Coverage,
  decodeSummary,
  encodeSummary,
  groupPartitions,
  openSummary,
  type StoredSummary
} from "./summary.ts"
import { type TaskQueue, tasksFor, writeTasks } from "./tasks.ts"
import { joinRanges, type TimeRange } from "./time-range.ts"

export const SUMMARIES = "gc/summaries"

/** The values of `segmentCount`. A compare-and-set can only lower it. */
const RESERVED = 2
const FILLED = 1

export interface SummaryParts extends TaskQueue {
  readonly log: Pick<CommitLog["Service"], "state" | "ownBarrier" | "databaseMs">
}

export interface Group {
  readonly group: number
  /** The newest usable summary. */
  summary: StoredSummary | undefined
  /** All versions that were in the database. */
  readonly rows: Array<SegmentList>
}

/**
 * Reads the summaries of all groups. The caller must pass a barrier before and after the call. A summary that is not
 * ahead of the first barrier then belongs to the same log as the log state.
 */
export const readGroups = Effect.fnUntraced(function* ({ store, shard, log }: SummaryParts) {
  const { seq } = log.state
  const emptyGroup = (group: number): Group => ({ group, summary: undefined, rows: [] })
  const groups = Array.from({ length: gcLimits.gcGroups }, (_, group) => emptyGroup(group))
  const take = (row: SegmentList): void => {
    const group = groups[row.periodMs / limits.segmentListPeriodMs]
    const summary = row.segmentCount === FILLED ? unlessDamaged(() => openSummary(row.list)) : undefined
    group?.rows.push(row)
    if (group !== undefined && summary?.group === group.group && summary.seq <= seq) group.summary = summary
  }
  const range = { shard, bucketSet: SUMMARIES, listsPerRead: gcLimits.gcSummariesPerRead }
  yield* forEachListPage(store, range, (rows) => Effect.sync(() => rows.forEach(take)))
  return groups
})

interface Update {
  readonly group: Group
  readonly summary: StoredSummary
  /** The creation times of the segments that have lost references since the group's previous summary. */
  readonly changed: ReadonlyArray<TimeRange>
}

/** Updates the summaries of the groups, in the database and in `groups`. `coverage` must be measured before the call. */
export const updateGroups = Effect.fnUntraced(function* (
  parts: SummaryParts,
  groups: ReadonlyArray<Group>,
  coverage: Coverage
): Effect.fn.Return<void, WalkError | CommitLogError> {
  const source = { store: parts.store, state: parts.log.state }
  const partitions = groupPartitions(source.state)
  let unsaved: Array<Update> = []
  let savedAtMs = yield* monotonicMs
  for (const group of groups) {
    const update = yield* summarize(source, group, partitions[group.group]!, coverage)
    if (update !== undefined) unsaved.push(update)
    yield* Effect.yieldNow
    if ((yield* monotonicMs) - savedAtMs < gcLimits.gcSaveMs) continue
    yield* save(parts, unsaved)
    unsaved = []
    savedAtMs = yield* monotonicMs
  }
  yield* save(parts, unsaved)
})

/** Keeps the extents that are still live, and reads the pages of all other offsets. Returns undefined if nothing is new. */
const summarize = Effect.fnUntraced(function* (
  source: IndexSource,
  group: Group,
  partitions: ReadonlyArray<PartitionState>,
  coverage: Coverage
): Effect.fn.Return<Update | undefined, WalkError> {
  const { summary: previous } = group
  const extentsOf = new Map(partitions.map((partition): [PartitionState, Array<Extent>] => [partition, []]))
  const changed: Array<TimeRange> = []
  for (const { topicId, partition: index, extents } of previous === undefined ? [] : decodeSummary(previous)) {
    const partition = source.state.storedTopicById(topicId)?.partitions[index]
    for (const extent of extents) {
      const live = partition && livePartOf(partition, extent)
      if (live !== extent) changed.push(extent)
      if (live !== undefined) extentsOf.get(partition!)?.push(live)
    }
  }
  const gaps = [...extentsOf].flatMap(([partition, extents]) =>
    gapsOf(partition, extents).map((gap) => ({ ...gap, partition, found: new Array<Extent>() }))
  )
  const isCovered = previous?.indexedSeq === coverage.indexedSeq && previous.pendingFromMs === coverage.pendingFromMs
  if (isCovered && changed.length === 0 && gaps.length === 0) return undefined
  yield* walkPages(source, gaps, { take: (runs, { found }, unread) => appendRuns(found, runs, unread) })
  for (const { partition, found } of gaps) extentsOf.set(partition, extentsOf.get(partition)!.concat(found))
  const header = { ...coverage, group: group.group, seq: source.state.seq }
  return { group, summary: encodeSummary(header, withinLimit(extentsOf)), changed: joinRanges(changed) }
})

/** Doubles the size of the extents until the summary is small enough, or until they no longer become fewer. */
const withinLimit = (extentsOf: ReadonlyMap<PartitionState, ReadonlyArray<Extent>>) => {
  const partitions = [...extentsOf]
    .filter(([, extents]) => extents.length > 0)
    .map(([{ topic, partition }, extents]) => ({ topicId: topic.topicId, partition, extents }))
  for (let scale = 1; scale < Number.MAX_SAFE_INTEGER; scale *= 2) {
    for (const each of partitions) each.extents = combineExtents(each.extents, scale)
    if (partitions.reduce((count, { extents }) => count + extents.length, 0) <= gcLimits.gcExtentsPerSummary) break
  }
  return partitions
}

const save = Effect.fnUntraced(function* (
  { store, shard, log }: SummaryParts,
  updates: ReadonlyArray<Update>
): Effect.fn.Return<void, MetadataError | CommitLogError> {
  if (updates.length === 0) return
  const nowMs = Math.ceil(log.databaseMs())
  const changed = joinRanges(updates.flatMap((update) => update.changed))
  yield* writeTasks({ store, shard }, tasksFor(log.state, changed, { kind: "changed", atMs: nowMs }))
  // The version is a time, so that a restored database does not reuse the key of a row that it has lost.
  const reserved = updates.map(({ group: { group, rows } }) => ({
    shard,
    bucketSet: SUMMARIES,
    periodMs: group * limits.segmentListPeriodMs,
    throughSeq: Math.max(nowMs, (rows.at(-1)?.throughSeq ?? 0) + 1),
    segmentCount: RESERVED,
    list: Uint8Array.of(0)
  }))
  yield* writeLists(store, reserved)
  yield* log.ownBarrier
  const filled = reserved.map((row, index) => {
    return { ...row, segmentCount: FILLED, countBefore: RESERVED, list: updates[index]!.summary.bytes }
  })
  yield* shrinkLists(store, filled)
  const replaced = updates.flatMap(({ group }) => group.rows.splice(0))
  yield* deleteLists(store, replaced)
  for (const { group, summary } of updates) group.summary = summary
})
