/**
 * Finds the records that garbage collection has made unreadable for a restored database. This happens if the backup is
 * older than `storage.free.delay.ms`, or if the log has a hole. The survey changes nothing.
 *
 * The restored log then refers to segments or index pages that have been deleted. Segments that were written after the
 * backup may be deleted too, if their records were merged long enough ago.
 */
import { Effect } from "effect"
import { partitionKeyOf } from "#core/log/format/rewrite.ts"
import { type MutableLogState, type PartitionState } from "#core/log/state/log-state.ts"
import { frontierOf, generationAt, LAST_MERGE_GENERATION } from "#core/log/state/generations.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { makeIndexWalker, readJoinedRuns, type OffsetRange, type PartsAt } from "./index-walk.ts"
import { type LaterRun, type LocatedRun, type StoredRun } from "./later-outputs.ts"
import {
  readEndOffset,
  isAnyCompacted,
  type OutputSearch,
  readCoveringRuns,
  searchOutputs,
  sourcesOf,
  uncoveredRangesOf
} from "./output-search.ts"
import { isPurged } from "./recovered-topics.ts"
import { type IsGone, scanStoredSegments } from "./stored-segments.ts"

export interface Unreadable extends OffsetRange {
  readonly why: "segments" | "pages"
  /** Whether merged or compacted segments of the lost log contain these offsets. */
  readonly isRecoverable: boolean
}

export interface PartitionLoss {
  readonly partition: PartitionState
  /** The unreadable ranges, in ascending order. */
  readonly unreadable: ReadonlyArray<Unreadable>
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

export interface SurveyParts {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
  readonly bucketSets: BucketSets
  /** The available buckets. */
  readonly buckets: ReadonlyArray<Bucket>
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
  // The buckets are not listed if the backup has all its index pages, and is too recent for garbage collection to have
  // deleted its segments. This keeps the recovery after a failover short.
  if (state.timeMs > collectedUntilMs) {
    const lacking = yield* Effect.forEach(partitions, (partition) => checkMissingPages(partsAt, partition), atOnce)
    if (!lacking.includes(true)) return { known: [], added: [] }
  }
  const findings = new Map(
    partitions.map((partition): [string, Finding] => [
      partitionKeyOf({ ...partition.topic, partition: partition.partition }),
      { partition, ranges: [], later: [], mergedOffset: 0 }
    ])
  )
  // An abandoned segment is a gap already, and the log has the bytes of a deferred pack.
  const unlessHarmless =
    (isGone: IsGone): IsGone =>
    (address) =>
      isGone(address) && !state.abandoned.has(address) && !state.unpacked.deferred.has(address.segmentId)
  const outputs = yield* scanStoredSegments({ sets: parts.bucketSets.values(), buckets }, (isGone) =>
    Effect.forEach(
      findings.values(),
      (finding) => addUnreadable({ store, partsAt, isGone: unlessHarmless(isGone) }, finding),
      {
        ...atOnce,
        discard: true
      }
    )
  )
  const search: OutputSearch = { buckets, report, read: new Map() }
  // An output belongs to the lost log only if it was created after `forgottenMs`, because older rewrite plans could no
  // longer be sealed.
  const isLater = ({ createdAtMs }: SegmentAddress): boolean => createdAtMs > state.segments.forgottenMs
  const added = yield* searchLater(search, findings, { outputs: outputs.filter(isLater), collectedUntilMs })
  for (const finding of findings.values()) addJoined(finding, finding.joined ?? [])
  yield* searchJoined(
    search,
    findings,
    outputs.filter((output) => !isLater(output))
  )
  const known = [...findings.values()].flatMap(({ partition, ranges, later, mergedOffset }) => {
    const unreadable = ranges.flatMap((range) => splitBy(later, range))
    const isLost = unreadable.length > 0 || mergedOffset > partition.highWatermark
    return isLost ? [{ partition, unreadable, later, mergedOffset }] : []
  })
  return { known, added: added.filter(({ topicId }) => !isPurged(state, topicId)) }
})

/**
 * Adds the runs that the lost log merged or compacted to the findings. Returns the losses of the partitions that the
 * backup lacks.
 */
const searchLater = Effect.fnUntraced(function* (
  search: OutputSearch,
  findings: ReadonlyMap<string, Finding>,
  { outputs, collectedUntilMs }: { readonly outputs: ReadonlyArray<SegmentAddress>; readonly collectedUntilMs: number }
) {
  const isOld = ({ createdAtMs }: SegmentAddress): boolean => createdAtMs <= collectedUntilMs
  const isAnyUnreadable = findings.values().some(({ ranges }) => ranges.length > 0)
  const located = new Map<string, Array<LocatedRun>>()
  yield* searchOutputs(search, isAnyUnreadable ? outputs : outputs.filter(isOld), {
    isWanted: (key, output) => isOld(output) || (findings.get(key)?.ranges.length ?? 0) > 0,
    take: (some) =>
      Effect.sync(() => {
        for (const [key, runs] of some) located.set(key, (located.get(key) ?? []).concat(runs))
        return "more"
      })
  })
  const added: Array<NewPartitionLoss> = []
  const read = Effect.fnUntraced(function* ([key, runs]: readonly [string, ReadonlyArray<LocatedRun>]) {
    const finding = findings.get(key)
    if (finding === undefined) {
      const { topicId, partition } = runs[0]!.entry
      const mergedOffset = yield* readEndOffset(search, runs, 0)
      if (mergedOffset > 0) added.push({ topicId, partition, mergedOffset })
      return
    }
    const { partition, ranges } = finding
    finding.later = yield* readCoveringRuns(search, runs, ranges)
    if (isAnyCompacted(finding.later, ranges)) {
      // If a compacted run is used, refill.ts needs the newest runs from the log start on.
      const fromStart = { baseOffset: partition.logStartOffset, nextOffset: ranges.at(-1)!.nextOffset }
      finding.later = yield* readCoveringRuns(search, runs, [fromStart])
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
 * Adds the offset ranges that are unreadable because a segment of the time range that `isGone` covers is deleted, or
 * because index pages are missing. Every call finds the same missing pages.
 */
const addUnreadable = Effect.fnUntraced(function* (
  parts: { readonly store: SurveyParts["store"]; readonly partsAt: PartsAt; readonly isGone: IsGone },
  finding: Finding
) {
  const found = yield* findUnreadable(parts, finding.partition)
  const all = [...finding.ranges.filter(({ why }) => why === "segments"), ...found]
  const ranges: Array<Unreadable> = []
  for (const range of all.sort((left, right) => left.baseOffset - right.baseOffset)) join(ranges, range)
  finding.ranges = ranges
  const pageless = found.filter(({ why }) => why === "pages")
  const joined = finding.joined ?? (yield* readJoinedRuns(parts.store, finding.partition, pageless))
  finding.joined = joined.filter(({ segment }) => !parts.isGone(segment))
})

const findUnreadable = Effect.fnUntraced(function* (
  { partsAt, isGone }: { readonly partsAt: PartsAt; readonly isGone: IsGone },
  partition: PartitionState
) {
  const ranges: Array<Unreadable> = []
  for (let offset = partition.logStartOffset; offset < partition.highWatermark;) {
    for (const { run, nextOffset } of yield* partsAt(partition, offset)) {
      if (run === undefined || isGone(run.segment)) {
        join(ranges, {
          baseOffset: offset,
          nextOffset,
          why: run === undefined ? "pages" : "segments",
          isRecoverable: false
        })
      }
      offset = nextOffset
    }
  }
  return ranges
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
