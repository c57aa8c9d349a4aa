/**
 * Finds the records that garbage collection has made unreadable for a restored database. This happens if the backup is
 * older than `storage.free.delay.ms`, or if the log has a hole. The survey changes nothing.
 *
 * The restored log then refers to segments or index pages that have been deleted. Segments that were written after the
 * backup may be deleted too, if their records were merged long enough ago.
 *
 * A backup of any age can also refer to *stranded* segments, whose only region is unavailable or has lost them. Their
 * records come back if the lost log moved them out of that region. Otherwise they stay in the index, because the region
 * may return, and only `region abandon` gives them up.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { isPackId } from "#core/log/features/inline/format.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type MutableLogState, type PartitionState, type SegmentRef } from "#core/log/state/log-state.ts"
import { frontierOf, generationAt, LAST_MERGE_GENERATION, pageKeyOf } from "#core/log/state/generations.ts"
import { logLimits } from "#core/log/limits.ts"
import { prefetchPages } from "#core/log/tail/bulk-pages.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type IndexPageRange, type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { topicsStoredIn } from "../rewrite/move/move-progress.ts"
import { allBucketsOf } from "../quorum/expected-buckets.ts"
import { type BackupFacts, type Fork } from "./backup-facts.ts"
import { makeIndexWalker, type PartsAt, readJoinedRuns } from "./index-walk.ts"
import {
  isAnyCompacted,
  type LaterRun,
  locateAll,
  type LocatedRun,
  type OutputSearch,
  readCoveringRuns,
  readEndOffset,
  searchOutputs,
  sourcesOf,
  type StoredRun,
  uncoveredRangesOf
} from "./later-outputs.ts"
import { recoveryLimits } from "./limits.ts"
import { findOutdated, type RewrittenRun } from "./outdated-outputs.ts"
import { fitsPlacement, isPurged } from "./recovered-topics.ts"
import { type Stores } from "./segment-loader.ts"
import { listSegments, type StoredSegment } from "./unknown-segments.ts"
import { type OffsetRange, partitionKeyOf } from "#core/log/format/partition.ts"
import { type Visibility } from "./witnesses.ts"

export interface Unreadable extends OffsetRange {
  readonly why: "segments" | "pages" | "stranded"
  /** Whether merged or compacted segments of the lost log contain these offsets. */
  readonly isRecoverable: boolean
}

export interface PartitionLoss {
  readonly partition: PartitionState
  /** The unreadable ranges, in ascending order. */
  readonly unreadable: ReadonlyArray<Unreadable>
  /** The stranded ranges that no later output has. They are not part of `unreadable`. */
  readonly stranded: ReadonlyArray<OffsetRange>
  /**
   * The runs that are needed to rewrite the unreadable ranges, from segments that the lost log merged or compacted,
   * newest first.
   */
  readonly later: ReadonlyArray<LaterRun>
  /**
   * The end of the offsets beyond the high watermark whose original segments may be deleted, because the lost log
   * merged them long ago. If there are no such offsets, the value is at most the high watermark.
   */
  readonly mergedOffset: number
}

/** A partition that was created after the backup. `mergedOffset` has the same meaning as in `PartitionLoss`. */
export interface NewPartitionLoss {
  readonly topicId: Uuid
  readonly partition: number
  readonly mergedOffset: number
}

export interface Losses {
  readonly known: ReadonlyArray<PartitionLoss>
  readonly added: ReadonlyArray<NewPartitionLoss>
}

export interface SurveyParts extends Stores, Pick<Visibility, "lostSets">, Pick<BackupFacts, "backupSeq"> {
  readonly fork: Fork
  /** Segments that were created after this time still exist, and so do the segments that they replaced. */
  readonly collectedUntilMs: number
  /** Receives the progress lines. */
  readonly report: OutputSearch["report"]
}

/** The findings so far for one partition. */
interface Finding {
  readonly partition: PartitionState
  ranges: ReadonlyArray<Unreadable>
  /**
   * The runs in the index pages of a join (a rewrite that only combines index pages) whose log entry is lost. Runs
   * whose segments are deleted are omitted. The field is undefined until the index has been walked.
   */
  joined?: ReadonlyArray<StoredRun>
  later: ReadonlyArray<LaterRun>
  mergedOffset: number
  /** The index shows that the offsets before this one were assigned before the `Fork`. */
  forkOffset: number
  rewritten: ReadonlyArray<RewrittenRun>
}

interface IndexCheck extends SurveyParts {
  readonly partsAt: PartsAt
  readonly isGone: IsGone
}

/** The concurrency is limited, because each partition in progress keeps some runs in memory. */
const PARTITIONS_AT_ONCE = { concurrency: 4, discard: true } as const

/** Returns only the partitions that have lost records, or may have. */
export const survey = Effect.fnUntraced(function* (
  parts: SurveyParts
): Effect.fn.Return<Losses, MetadataError | ObjectStoreError> {
  const { store, state, buckets, collectedUntilMs, report } = parts
  const partsAt = makeIndexWalker(store, state)
  const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
  const atOnce = { concurrency: limits.indexPageReadsInFlight }
  // If the backup has all its index pages, and is too recent for garbage collection to have deleted its segments, only
  // the topics of lost sets are checked. This keeps the recovery after a failover short.
  const isIntact = state.timeMs > collectedUntilMs && !(yield* lacksPages(parts, partitions))
  const topics = new Set(isIntact ? parts.lostSets.keys().flatMap((set) => topicsStoredIn(state, set)) : undefined)
  if (isIntact && topics.size === 0) return { known: [], added: [] }
  const findings = new Map(
    partitions.map((partition): [string, Finding] => [
      partitionKeyOf({ ...partition.topic, partition: partition.partition }),
      { partition, ranges: [], later: [], mergedOffset: 0, forkOffset: 0, rewritten: [] }
    ])
  )
  const checked = [...findings.values()].filter(({ partition }) => !isIntact || topics.has(partition.topic))
  const sinceMs = isIntact ? state.segments.forgottenMs + 1 : 0
  const outputs = yield* scanStoredSegments({ sets: parts.bucketSets.values(), buckets, sinceMs }, (isUnlisted) => {
    // An abandoned segment is a gap already, and the log has the bytes of a deferred pack.
    const isGone: IsGone = (address) =>
      !isIntact &&
      isUnlisted(address) &&
      !state.abandoned.has(address) &&
      !state.unpacked.deferred.has(address.segmentId)
    return Effect.forEach(checked, (finding) => addUnreadable({ ...parts, partsAt, isGone }, finding), {
      ...atOnce,
      discard: true
    })
  })
  const search: OutputSearch = { buckets, report, read: new Map() }
  // An output belongs to the lost log only if it was created after `forgottenMs`, because older rewrite plans could no
  // longer be sealed.
  const isLater = ({ createdAtMs }: SegmentAddress): boolean => createdAtMs > state.segments.forgottenMs
  const added = yield* searchLater(search, findings, { ...parts, outputs: outputs.filter(isLater) })
  for (const finding of findings.values()) addJoined(finding, finding.joined ?? [])
  yield* searchJoined(
    search,
    findings,
    outputs.filter((output) => !isLater(output))
  )
  const losses = yield* Effect.forEach(findings.values(), (finding) => findLoss(partsAt, finding))
  const known = losses.filter((loss) => loss !== undefined)
  return { known, added: added.filter(({ topicId }) => !isPurged(state, topicId)) }
})

const findLoss = Effect.fnUntraced(function* (partsAt: PartsAt, { partition, ranges, later, mergedOffset }: Finding) {
  const { found = [], stranded = [] } = Object.groupBy(
    ranges.flatMap((range) => splitBy(later, range)),
    ({ why, isRecoverable }) => (why === "stranded" && !isRecoverable ? "stranded" : "found")
  )
  const unreadable: Array<Unreadable> = []
  for (const range of found) {
    // refill.ts cannot split a run, so a run stays in its segment if any of its offsets does.
    let { baseOffset, nextOffset } = range
    if (range.why === "stranded" && stranded.some((before) => before.nextOffset === range.baseOffset))
      baseOffset = (yield* partsAt(partition, baseOffset - 1))[0]!.nextOffset
    if (range.why === "stranded" && stranded.some((after) => after.baseOffset === range.nextOffset))
      nextOffset = (yield* partsAt(partition, nextOffset))[0]!.baseOffset
    if (baseOffset < nextOffset) unreadable.push({ ...range, baseOffset, nextOffset })
  }
  const isLost = unreadable.length > 0 || mergedOffset > partition.highWatermark
  return isLost ? { partition, unreadable, stranded, later, mergedOffset } : undefined
})

/** Returns whether the output may replace unreadable records of the partition. */
const isUsable = (state: MutableLogState, { partition: { topic }, ranges }: Finding, output: SegmentAddress): boolean =>
  // To replace stranded records, the topic may have to get the output's placement.
  ranges.some(({ why }) => why !== "stranded") || fitsPlacement(state, topic, output)

/** Limits a run to the offsets before the fork, if a log that an earlier recovery has replaced may have written it. */
const cutAtFork = (run: LocatedRun, { untilMs }: Fork, forkOffset: number): LocatedRun =>
  run.address.createdAtMs > untilMs ? run : { ...run, nextOffset: Math.min(run.nextOffset, forkOffset), forkOffset }

/**
 * Adds the runs that the lost log merged or compacted to the findings. Returns the losses of the partitions that the
 * backup lacks.
 */
const searchLater = Effect.fnUntraced(function* (
  search: OutputSearch,
  findings: ReadonlyMap<string, Finding>,
  { store, state, outputs, collectedUntilMs, fork }: SurveyParts & { readonly outputs: ReadonlyArray<SegmentAddress> }
) {
  const isOld = ({ createdAtMs }: SegmentAddress): boolean => createdAtMs <= collectedUntilMs
  const isAnyUnreadable = findings.values().some(({ ranges }) => ranges.length > 0)
  const located = yield* locateAll(
    search,
    isAnyUnreadable ? outputs : outputs.filter(isOld),
    (key, output) => isOld(output) || (findings.get(key)?.ranges.length ?? 0) > 0
  )
  const added: Array<NewPartitionLoss> = []
  const read = Effect.fnUntraced(function* ([key, runs]: readonly [string, ReadonlyArray<LocatedRun>]) {
    const finding = findings.get(key)
    if (finding === undefined) {
      const { topicId, partition } = runs[0]!.entry
      const mergedOffset = yield* readEndOffset(search, runs, 0)
      if (mergedOffset > 0) added.push({ topicId, partition, mergedOffset })
      return
    }
    const { partition, ranges, rewritten } = finding
    const index = { partition, rewritten, pageless: ranges.filter(({ why }) => why === "pages") }
    const usable: Array<LocatedRun> = []
    for (const run of runs.filter(({ address }) => isUsable(state, finding, address))) {
      const outdated = yield* findOutdated({ store, state }, index, run.address)
      usable.push(cutAtFork(outdated === undefined ? run : { ...run, outdated }, fork, finding.forkOffset))
    }
    finding.later = yield* readCoveringRuns(search, usable, ranges)
    if (isAnyCompacted(finding.later, ranges)) {
      // If a compacted run is used, refill.ts needs the newest runs from the log start on.
      const fromStart = { baseOffset: partition.logStartOffset, nextOffset: ranges.at(-1)!.nextOffset }
      finding.later = yield* readCoveringRuns(search, usable, [fromStart])
    }
    const old = runs.filter(({ address }) => isOld(address))
    finding.mergedOffset = yield* readEndOffset(search, old, partition.highWatermark)
  })
  yield* Effect.forEach(located, read, PARTITIONS_AT_ONCE)
  return added
})

/**
 * Searches the merged segments of the restored log for the runs of a join (a rewrite that only combines index pages)
 * whose log entry is lost. This is needed if an interrupted recovery has deleted the join's index pages.
 */
const searchJoined = Effect.fnUntraced(function* (
  search: OutputSearch,
  findings: ReadonlyMap<string, Finding>,
  outputs: ReadonlyArray<SegmentAddress>
) {
  const open = new Map([...findings].filter(([, finding]) => unjoinedOf(finding).length > 0))
  if (open.size === 0) return
  const read = Effect.fnUntraced(function* ([key, runs]: readonly [string, ReadonlyArray<LocatedRun>]) {
    const finding = open.get(key)!
    addJoined(finding, yield* readCoveringRuns(search, runs, unjoinedOf(finding)))
    if (unjoinedOf(finding).length === 0) open.delete(key)
  })
  yield* searchOutputs(search, outputs, {
    isWanted: (key) => open.has(key),
    take: (some) =>
      Effect.map(Effect.forEach(some, read, PARTITIONS_AT_ONCE), () => (open.size > 0 ? "more" : "enough"))
  })
})

/**
 * Returns the offsets of the first merge generation that have no index pages, and for which no run has been found yet.
 * Other offsets are excluded, because an old output may still have records at those offsets that compaction has since
 * removed.
 */
const unjoinedOf = ({ partition, ranges, later }: Finding): ReadonlyArray<OffsetRange> => {
  const first = frontierOf(partition, LAST_MERGE_GENERATION)
  const end = frontierOf(partition, LAST_MERGE_GENERATION - 1)
  const pageless = ranges
    .filter(({ why }) => why === "pages")
    .map(({ baseOffset, nextOffset }) => ({
      baseOffset: Math.max(baseOffset, first),
      nextOffset: Math.min(nextOffset, end)
    }))
  return uncoveredRangesOf(later, pageless)
}

const addJoined = (finding: Finding, runs: ReadonlyArray<StoredRun>): void => {
  finding.later = finding.later.concat(runs.map((run) => ({ ...run, isCompacted: false })))
}

/** Returns whether a recovery would lose records. */
export const isLossy = ({ known, added }: Losses): boolean =>
  added.length > 0 ||
  known.some(
    ({ partition, unreadable, mergedOffset }) =>
      mergedOffset > partition.highWatermark || unreadable.some(({ isRecoverable }) => !isRecoverable)
  )

/** Returns whether any of the partitions lacks index pages. */
const lacksPages = Effect.fnUntraced(function* (
  { store, state }: SurveyParts,
  partitions: ReadonlyArray<PartitionState>
): Effect.fn.Return<boolean, MetadataError> {
  for (const some of chunksOf(partitions, logLimits.recoveryPartitionsPerRead)) {
    const partsAt = makeIndexWalker(yield* prefetchPages(store, some.flatMap(firstPagesOf)), state)
    for (const partition of some) if (yield* checkMissingPages(partsAt, partition)) return true
  }
  return false
})

/** Returns the pages that `checkMissingPages` usually reads, which are the first two of each generation. */
const firstPagesOf = (partition: PartitionState): ReadonlyArray<IndexPageRange> => {
  const ranges: Array<IndexPageRange> = []
  for (let fromOffset = partition.logStartOffset; fromOffset < partition.residentOffset;) {
    const { generation, nextOffset } = generationAt(partition, fromOffset)
    const key = pageKeyOf(partition.topic.topicId, partition.partition, generation)
    ranges.push({ ...key, fromOffset, toOffset: Math.min(nextOffset, partition.residentOffset), pagesMax: 2 })
    fromOffset = nextOffset
  }
  return ranges
}

/**
 * Returns whether the partition lacks index pages. It checks only the first pages of each generation, because pages are
 * deleted in ascending order.
 */
const checkMissingPages = Effect.fnUntraced(function* (partsAt: PartsAt, partition: PartitionState) {
  const { logStartOffset, residentOffset } = partition
  for (let offset = logStartOffset; offset < residentOffset; offset = generationAt(partition, offset).nextOffset) {
    const parts = yield* partsAt(partition, offset)
    // If `parts` are the runs of a sealed rewrite plan, they say nothing about index pages, so the next part is checked
    // too.
    const behind = parts.at(-1)!.nextOffset
    const next = behind < residentOffset ? yield* partsAt(partition, behind) : []
    if ([...parts, ...next].some(({ run }) => run === undefined)) return true
  }
  return false
})

/**
 * Adds the offset ranges that are unreadable because a segment of the time range that `isGone` covers is deleted. Every
 * call also finds the same stranded segments and missing index pages.
 */
const addUnreadable = Effect.fnUntraced(function* (parts: IndexCheck, finding: Finding) {
  const { ranges: found, forkOffset, rewritten } = yield* findUnreadable(parts, finding.partition)
  finding.forkOffset = forkOffset
  finding.rewritten = rewritten
  const all = [...finding.ranges.filter(({ why }) => why === "segments"), ...found]
  const ranges: Array<Unreadable> = []
  for (const range of all.sort((left, right) => left.baseOffset - right.baseOffset)) join(ranges, range)
  finding.ranges = ranges
  const pageless = found.filter(({ why }) => why === "pages")
  const joined = finding.joined ?? (yield* readJoinedRuns(parts.store, finding.partition, pageless))
  finding.joined = joined.filter(({ segment }) => !parts.isGone(segment))
})

const isStranded = ({ state, buckets, lostSets, backupSeq }: SurveyParts, segment: SegmentRef): boolean => {
  if (segment.seq > backupSeq || state.abandoned.has(segment)) return false
  if (state.atRisk.has(segment.segmentId)) return !buckets.some(({ name }) => segment.ackedBuckets.includes(name))
  return segment.createdAtMs <= (lostSets.get(segment.bucketSet) ?? -1)
}

/** Walks the partition's index, and returns its unreadable ranges, its `forkOffset` and its recently rewritten runs. */
const findUnreadable = Effect.fnUntraced(function* (parts: IndexCheck, partition: PartitionState) {
  const { state, partsAt, isGone, backupSeq, fork, collectedUntilMs } = parts
  let forkOffset = 0
  const rewritten: Array<RewrittenRun> = []
  const isRecentOutput = ({ segmentId, seq, createdAtMs }: SegmentRef): boolean =>
    isOutputId(segmentId) && seq <= backupSeq && createdAtMs > state.segments.forgottenMs
  const ranges: Array<Unreadable> = []
  // A stranded range includes the markers after it, unless they may be deleted. This saves a range per transaction.
  const continuesStranded = (segment: SegmentRef, offset: number): boolean =>
    ranges.at(-1)?.why === "stranded" &&
    ranges.at(-1)!.nextOffset === offset &&
    segment.seq <= backupSeq &&
    (segment.inlineBytes !== undefined || (isPackId(segment.segmentId) && state.timeMs > collectedUntilMs))
  for (let offset = partition.logStartOffset; offset < partition.highWatermark;) {
    for (const { run, nextOffset } of yield* partsAt(partition, offset)) {
      if (run !== undefined && (isStranded(parts, run.segment) || continuesStranded(run.segment, offset))) {
        join(ranges, { baseOffset: offset, nextOffset, why: "stranded", isRecoverable: false })
      } else if (run === undefined || isGone(run.segment)) {
        const why = run === undefined ? "pages" : "segments"
        join(ranges, { baseOffset: offset, nextOffset, why, isRecoverable: false })
      }
      if (run !== undefined && run.segment.seq <= fork.seq) forkOffset = nextOffset
      if (run !== undefined && isRecentOutput(run.segment))
        rewritten.push({ baseOffset: run.baseOffset, nextOffset, createdAtMs: run.segment.createdAtMs })
      offset = nextOffset
    }
  }
  return { ranges, forkOffset, rewritten }
})

const join = (ranges: Array<Unreadable>, range: Unreadable): void => {
  const last = ranges.at(-1)
  const isNext =
    last?.nextOffset === range.baseOffset && last.why === range.why && last.isRecoverable === range.isRecoverable
  if (isNext) ranges[ranges.length - 1] = { ...last, nextOffset: range.nextOffset }
  else ranges.push(range)
}

const splitBy = (later: ReadonlyArray<LaterRun>, range: Unreadable): ReadonlyArray<Unreadable> => {
  const ranges: Array<Unreadable> = []
  for (const { baseOffset, nextOffset, run } of sourcesOf(later, range)) {
    join(ranges, { baseOffset, nextOffset, why: range.why, isRecoverable: run !== undefined })
  }
  return ranges
}

/**
 * Returns whether the segment is in no bucket. The result is false for a segment outside the time range that is being
 * checked. It is also false if the segment's set is not in the topology, or if no bucket of the set's `movesTo` is
 * available.
 */
type IsGone = (address: SegmentAddress) => boolean

/**
 * Finds out which segments exist by listing the buckets. It keeps the ids of one time range in memory, at 16 bytes
 * each.
 *
 * Calls `check` for consecutive time ranges, which together cover the time from `sinceMs` on. `buckets` are the
 * available buckets. Returns the merged and compacted segments, newest first.
 */
export const scanStoredSegments = Effect.fnUntraced(function* <E>(
  {
    sets,
    buckets,
    sinceMs
  }: { readonly sinceMs: number; readonly sets: Iterable<TopologyBucketSet>; readonly buckets: ReadonlyArray<Bucket> },
  check: (isGone: IsGone) => Effect.Effect<void, E>
): Effect.fn.Return<ReadonlyArray<SegmentAddress>, E | ObjectStoreError> {
  const membersBySet = new Map<string, ReadonlyArray<Bucket>>()
  const judged = new Set<string>()
  for (const set of sets) {
    const members = buckets.filter(({ name }) => allBucketsOf(set).includes(name))
    membersBySet.set(set.name, members)
    if (members.some(({ name }) => set.moves?.to.includes(name) ?? true)) judged.add(set.name)
  }
  const outputs: Array<SegmentAddress> = []
  let numbers: Array<number> = []
  let fromMs = sinceMs
  let lastMs = -Infinity
  const checkBefore = (beforeMs: number): Effect.Effect<void, E> => {
    const sorted = Float64Array.from(numbers).sort()
    const startMs = fromMs
    numbers = []
    fromMs = beforeMs
    return check(
      ({ segmentId, bucketSet, createdAtMs }) =>
        startMs <= createdAtMs &&
        createdAtMs < beforeMs &&
        judged.has(bucketSet) &&
        !includes(sorted, numberOf(segmentId))
    )
  }
  const take = Effect.fnUntraced(function* (segments: ReadonlyArray<StoredSegment>) {
    for (const { address, copies } of segments) {
      const { segmentId, bucketSet, createdAtMs } = address
      if (!copies.some(({ bucket }) => membersBySet.get(bucketSet)?.includes(bucket) === true)) continue
      if (numbers.length >= recoveryLimits.recoverySegmentIdsAtOnce && createdAtMs > lastMs)
        yield* checkBefore(createdAtMs)
      numbers.push(numberOf(segmentId))
      lastMs = createdAtMs
      if (isOutputId(segmentId)) outputs.push(address)
    }
  })
  yield* listSegments([...new Set([...membersBySet.values()].flat())], { fromMs: sinceMs, untilMs: Infinity }, take)
  yield* checkBefore(Infinity)
  return outputs.reverse()
})

/**
 * Returns 48 random bits of the id. With 10 million segments, one in 28 million deleted segments is mistaken for an
 * existing one.
 */
const numberOf = (segmentId: Uuid): number => Number.parseInt(segmentId.slice(-12), 16)

const includes = (ascending: Float64Array, value: number): boolean => {
  let low = 0
  for (let high = ascending.length; low < high;) {
    const middle = (low + high) >>> 1
    if (ascending[middle]! < value) low = middle + 1
    else high = middle
  }
  return ascending[low] === value
}
