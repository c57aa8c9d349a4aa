/**
 * Enforces retention by advancing log starts past records that exceed the time or size limit. It runs on the sequencer,
 * for topics whose `cleanup.policy` includes `delete`.
 *
 * Whole runs are deleted in order from the log start, as Kafka does with its segments. `retention.ms` deletes a run if
 * its largest timestamp is too old. `retention.bytes` deletes a run if the remaining runs are still at least
 * `retention.bytes` in size. Clients can no longer read records below the log start, and replication/garbage-collection
 * later reclaims their space.
 *
 * Invariants:
 * - No record is deleted too early. A record whose age or byte position is unknown is not deleted. Ages are measured
 *   with `steadyMs`, which no single clock can advance (log-clock.ts). While `steadyMs` is undefined, only the size
 *   limit applies.
 * - Old runs are in index pages. However many pages have expired, a check reads a limited number of them. A thousand
 *   partitions are checked at a time, and share their calls to the database (retention-pages.ts).
 * - An idle partition costs one comparison per check, because results are cached until the partition may have exceeded
 *   a limit.
 * - Log starts only move forward, so a deposed sequencer does no harm.
 * - A log start stops at the start of a snapshot's range. The sequencer refuses a command that would pass it.
 * - A log start stops at the first record that a mirror has yet to feed back to its source.
 */
import { Effect, Result, Semaphore } from "effect"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "../limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type CommitLogError } from "../commit-log.ts"
import { type LogState, type PartitionState, type RunRef } from "../state/log-state.ts"
import { bytePositionInPage } from "../checkpoint/index-page.ts"
import { SharedPageReads } from "../tail/shared-page-reads.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type PageSource, PageUnusable, RetentionPages } from "./retention-pages.ts"
import { firstUnfedOffsetOf } from "../features/feeds/feed-progress.ts"
import { isMirrored, termOf, termStartOf } from "../features/ownership/topic-ownership.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { runUntilDefect } from "#core/runtime/background-task.ts"
import { expiryTimeOf } from "./clock-doubts.ts"
import { type DeleteRecords, type DeleteRecordsResult, type LogStart } from "#core/log/features/topics/format.ts"

export interface RetentionParts {
  readonly store: Pick<MetadataStore["Service"], "findIndexPage" | "readIndexPages">
  readonly state: () => LogState
  readonly submit: (command: DeleteRecords) => Effect.Effect<DeleteRecordsResult, CommitLogError>
  /** The time that is used to measure ages (see `CommitLog`). */
  readonly steadyMs: () => number | undefined
  /**
   * Waits for the log state to catch up. It runs before a page is reported as missing, because a deposed sequencer may
   * request a page that was correctly deleted.
   */
  readonly barrier?: Effect.Effect<void, CommitLogError>
  readonly intervalMs: number
}

export type Retention = Readonly<ReturnType<typeof makeRetention>>

export const makeRetention = (parts: RetentionParts) => {
  const state: State = { ...parts, seen: new WeakMap(), skipped: 0 }
  const check = Effect.suspend(() => runOnce(state))
  const work = Effect.catch(check, ({ message }) => logEvent("retention.check_failed", { error: message }))
  return {
    /** Runs until it is interrupted, which must happen when this agent stops being the sequencer. */
    run: runUntilDefect({ work, pauseMs: parts.intervalMs, pausesFirst: true }),
    /** Checks all partitions once. */
    runOnce: check
  }
}

interface State extends RetentionParts {
  readonly seen: WeakMap<PartitionState, Seen>
  /** How many partitions the next check skips, so that it resumes after the point where the last check failed. */
  skipped: number
}

/** The cached result of a check. It is valid while the log start stays at `logStartOffset`. */
interface Seen {
  readonly logStartOffset: number
  /** The timestamp of the run that will be deleted next. */
  readonly timeMs: number
  /**
   * The partition's written bytes and its size limit at the time of the check. With these values, the partition was
   * within the limit.
   */
  readonly writtenBytes: number
  readonly retentionBytes: number
}

interface RetentionLimits {
  /** Records older than this time have expired. It is -Infinity if no record can have expired. */
  readonly oldMs: number
  /** The size limit, or -1 for no limit. */
  readonly retentionBytes: number
}

const PARTITIONS_PER_SLICE = 4_096

/** A partition that may have exceeded a limit. */
interface DuePartition {
  readonly partition: PartitionState
  readonly bounds: RetentionLimits
  /** The position of the partition among all partitions that retention applies to, starting at 1. */
  readonly ordinal: number
}

/** Returns the access to index pages that the partitions of one check share, until the scope closes. */
const openPageSource = Effect.fnUntraced(function* ({ store }: Pick<RetentionParts, "store">) {
  const callsMax = logLimits.retentionCallsInFlight
  const searches = yield* Semaphore.make(callsMax)
  const reads = new SharedPageReads({ store, purpose: "background", callsMax, scope: yield* Effect.scope })
  const search: PageSource["search"] = (request) =>
    searches.withPermits(1)(Effect.suspend(() => store.findIndexPage(request, "background")))
  return { reads, search } satisfies PageSource
})

const runOnce = Effect.fnUntraced(function* (state: State) {
  const source = yield* openPageSource(state)
  let due: Array<DuePartition> = []
  let ordinal = 0
  // The topic list is immutable, so it is safe to iterate across awaits. If a topic is deleted meanwhile, the command
  // for it gets the result `unknown`.
  const logState = state.state()
  const nowMs = state.steadyMs()
  for (const topic of logState.topics()) {
    // A mirror topic's log start follows that of its source, except for the records from before a rollback.
    const bounds = isMirrored(topic) && termOf(topic) === 0 ? undefined : limitsOf(logState, topic, nowMs)
    if (bounds === undefined) continue
    for (const partition of topic.partitions) {
      if (++ordinal % PARTITIONS_PER_SLICE === 0) yield* Effect.yieldNow
      if (ordinal <= state.skipped || !isDue(state, partition, bounds)) continue
      if (due.push({ partition, bounds, ordinal }) < limits.logStartsPerCommand) continue
      yield* checkTogether(state, source, due)
      due = []
    }
  }
  yield* checkTogether(state, source, due)
  state.skipped = 0
}, Effect.scoped)

/**
 * Returns the offset at which each partition of the topic would start, if no snapshot kept its records. If a page is
 * unusable, the offset is the partition's log start.
 */
export const findRetainedStarts = Effect.fnUntraced(function* (
  parts: Pick<RetentionParts, "store" | "state" | "steadyMs">,
  topic: PartitionState["topic"]
) {
  const bounds = limitsOf(parts.state(), topic, parts.steadyMs())
  if (bounds === undefined) return topic.partitions.map(({ logStartOffset }) => logStartOffset)
  const source = yield* openPageSource(parts)
  const find = (partition: PartitionState): Effect.Effect<number, MetadataError> => {
    const { rewrittenRanges } = partition
    return findFirstRetained(new RetentionPages(source, partition), bounds).pipe(
      Effect.map((offset) => (partition.rewrittenRanges === rewrittenRanges ? offset : partition.logStartOffset)),
      Effect.catchTag("PageUnusable", () => Effect.succeed(partition.logStartOffset))
    )
  }
  return yield* Effect.forEach(topic.partitions, find, { concurrency: limits.logStartsPerCommand })
}, Effect.scoped)

/** Returns the topic's limits, or undefined if retention deletes none of its records. */
const limitsOf = (
  logState: LogState,
  { configs }: PartitionState["topic"],
  nowMs: number | undefined
): RetentionLimits | undefined => {
  // Use only cluster-wide defaults. With per-broker configs, the next sequencer could decide differently.
  const defaults = logState.configsOf(ALL_BROKERS)
  const { isDeletedFrom, retentionMs, retentionBytes } = effectiveTopicConfig(configs, defaults)
  const oldMs = retentionMs < 0 ? -Infinity : expiryTimeOf(logState, nowMs, retentionMs) - retentionMs
  return isDeletedFrom && (oldMs > -Infinity || retentionBytes >= 0) ? { oldMs, retentionBytes } : undefined
}

/** Checks the partitions concurrently, so that their reads share calls, and submits their new log starts. */
const checkTogether = Effect.fnUntraced(function* (state: State, source: PageSource, due: ReadonlyArray<DuePartition>) {
  const starts: Array<LogStart> = []
  let failuresInRow = 0
  const check = Effect.fnUntraced(function* ({ partition, bounds, ordinal }: DuePartition) {
    const found = yield* Effect.result(findNewStart(state, new RetentionPages(source, partition), bounds))
    if (Result.isSuccess(found)) {
      failuresInRow = 0
      if (found.success !== undefined) starts.push(found.success)
      return
    }
    // One partition's query may fail only because the partition has too many pages, so the other partitions continue.
    // If several partitions fail in a row, the remaining partitions are left to the next check.
    if (++failuresInRow !== logLimits.retentionFailuresMax) return
    // The next check starts after the failed partitions, so that they cannot block the partitions after them.
    state.skipped = ordinal
    yield* Effect.fail(found.failure)
  })
  const checked = yield* Effect.result(Effect.forEach(due, check, { concurrency: "unbounded", discard: true }))
  if (starts.length > 0) yield* state.submit({ kind: "delete-records", starts })
  yield* Effect.fromResult(checked)
})

const logStartMaxOf = ({ state }: State, partition: PartitionState): number =>
  Math.min(
    state().snapshots.logStartMaxOf(partition.topic.topicId, partition.partition),
    firstUnfedOffsetOf(state(), partition),
    termOf(partition.topic) > 0 ? termStartOf(partition) : Infinity
  )

/** Returns whether the partition may have exceeded a limit since the last check. */
const isDue = (state: State, partition: PartitionState, { oldMs, retentionBytes }: RetentionLimits): boolean => {
  const { logStartOffset, highWatermark, writtenBytes, sizeBytes } = partition
  if (logStartOffset === highWatermark || logStartOffset >= logStartMaxOf(state, partition)) return false
  const seen = state.seen.get(partition)
  if (seen?.logStartOffset !== logStartOffset) return true
  if (seen.timeMs < oldMs) return true
  const isMore = seen.writtenBytes !== writtenBytes || seen.retentionBytes !== retentionBytes
  return retentionBytes >= 0 && sizeBytes > retentionBytes && isMore
}

/**
 * Returns the time from which retention measures a run's age: the run's largest timestamp, or its commit time if it has
 * no timestamps.
 */
const timeOf = (run: RunRef): number => (run.maxTimestampMs >= 0 ? run.maxTimestampMs : run.segment.appendTimeMs)

/**
 * Returns the new log start, or undefined if it does not move. A damaged or missing page also leaves the log start
 * unchanged, and is logged unless the partition was deleted or rewritten meanwhile.
 */
const findNewStart = Effect.fnUntraced(function* (state: State, pages: RetentionPages, bounds: RetentionLimits) {
  const { partition } = pages
  const { writtenBytes, logStartOffset, rewrittenRanges } = partition
  const found = yield* findStart(pages, bounds, logStartMaxOf(state, partition)).pipe(
    // An uncaught defect would stop the background work of this sequencer, and then of its successor.
    Effect.catchDefect((defect) => Effect.fail(new PageUnusable({ message: String(defect) }))),
    Effect.catchTag("PageUnusable", ({ message }) =>
      Effect.flatMap(state.barrier ?? Effect.void, () => {
        const { topic } = partition
        const isChanged = partition.rewrittenRanges !== rewrittenRanges || partition.logStartOffset !== logStartOffset
        if (isChanged || state.state().topicById(topic.topicId) === undefined) return Effect.undefined
        const facts = { topic: topic.name, partition: partition.partition, error: message }
        return Effect.as(logEvent("retention.blocked", facts), undefined)
      })
    )
  )
  // Byte positions from before and after a rewrite of the partition cannot be compared.
  if (found === undefined || partition.rewrittenRanges !== rewrittenRanges) return undefined
  const { retentionBytes } = bounds
  const { offset, position, timeMs } = found
  // Cache the result under the new log start. If the `delete-records` command fails, the actual log start will differ,
  // and the next check ignores the cached result.
  if (timeMs !== undefined) state.seen.set(partition, { logStartOffset: offset, timeMs, writtenBytes, retentionBytes })
  if (offset <= logStartOffset) return undefined
  return { topicId: partition.topic.topicId, partition: partition.partition, offset, position }
})

interface FoundStart {
  readonly offset: number
  readonly position: number
  /** The timestamp of the first remaining run, or undefined if none remains or a snapshot or feed keeps that run. */
  readonly timeMs: number | undefined
}

/** Returns the first offset that is within both limits. */
const findFirstRetained = Effect.fnUntraced(function* (pages: RetentionPages, bounds: RetentionLimits) {
  const { logStartOffset } = pages.partition
  const byTime = bounds.oldMs === -Infinity ? logStartOffset : yield* findFirstUnexpired(pages, bounds.oldMs)
  const bySize = bounds.retentionBytes < 0 ? logStartOffset : yield* findFirstWithinSize(pages, bounds.retentionBytes)
  // Retention never moves the log start into the middle of a run.
  return Math.max(logStartOffset, byTime, bySize)
})

const findStart = Effect.fnUntraced(function* (pages: RetentionPages, bounds: RetentionLimits, offsetMax: number) {
  const offset = yield* findFirstRetained(pages, bounds)
  return offset <= offsetMax
    ? yield* startAt(pages, offset)
    : { ...(yield* startAt(pages, offsetMax)), timeMs: undefined }
})

const startAt = Effect.fnUntraced(function* (
  pages: RetentionPages,
  offset: number
): Effect.fn.Return<FoundStart, MetadataError | PageUnusable> {
  const { partition } = pages
  if (offset === partition.highWatermark) return { offset, position: partition.writtenBytes, timeMs: undefined }
  if (offset >= partition.residentOffset) {
    const run = partition.run(partition.runIndexOf(offset))
    return { offset, position: partition.bytePositionOf(offset), timeMs: timeOf(run) }
  }
  const page = yield* pages.at(offset)
  const position = bytePositionInPage(page, offset) ?? partition.logStartPosition
  return { offset, position, timeMs: timeOf(page.runs.run(page.runs.runIndexOf(offset))) }
})

// --- Retention by time ---

/** Returns the base offset of the first run that has not expired, or the high watermark if all have. */
const findFirstUnexpired = Effect.fnUntraced(function* (pages: RetentionPages, oldMs: number) {
  const { partition } = pages
  const isYoung = (run: RunRef): boolean => timeOf(run) >= oldMs
  let offset = partition.logStartOffset
  // A second attempt to skip would end at the same page as the first.
  let maySkip = true
  for (let decoded = 0; offset < partition.residentOffset; decoded += 1) {
    // The next retention check continues at this offset.
    if (decoded === logLimits.retentionPagesPerCheck) return offset
    const page = yield* pages.at(offset)
    const young = firstRun(page.runs, offset, isYoung)
    if (young !== undefined) return young.baseOffset
    offset = page.nextOffset
    if (maySkip && offset < partition.residentOffset) offset = yield* skipOld(pages, offset, oldMs)
    maySkip = false
  }
  return firstRun(partition, offset, isYoung)?.baseOffset ?? partition.highWatermark
})

/**
 * Skips the pages whose timestamps have all expired, without decoding them. This also skips runs without timestamps,
 * which expire by their commit time and may not have expired yet. Commits are in offset order, so it is enough to check
 * the commit time of the last skipped page. If that time is too recent, nothing is skipped, and the caller reads the
 * pages one by one.
 */
const skipOld = Effect.fnUntraced(function* (pages: RetentionPages, fromOffset: number, oldMs: number) {
  const endOffset = pages.partition.residentOffset
  const next = yield* pages.skipOlder({ fromOffset, endOffset, timestampMs: Math.max(0, oldMs) })
  if (next === fromOffset) return next
  const { runs } = yield* pages.at(next - 1)
  return runs.lastSegment.appendTimeMs < oldMs ? next : fromOffset
})

/** Returns the first matching run, starting at the run that contains the offset. */
const firstRun = (
  runs: Pick<PartitionState, "runCount" | "run" | "runIndexOf">,
  offset: number,
  holds: (run: RunRef) => boolean
): RunRef | undefined => {
  if (runs.runCount === 0) return undefined
  const last = runs.run(runs.runCount - 1)
  if (offset >= last.nextOffset) return undefined
  for (let index = runs.runIndexOf(offset); index < runs.runCount; index += 1) {
    const run = runs.run(index)
    if (holds(run)) return run
  }
  return undefined
}

// --- Retention by size ---

/** Returns the base offset of the first run whose deletion would leave less than `retentionBytes`. */
const findFirstWithinSize = Effect.fnUntraced(function* (pages: RetentionPages, retentionBytes: number) {
  const { partition } = pages
  const { logStartOffset, residentOffset, writtenBytes, sizeBytes } = partition
  if (sizeBytes <= retentionBytes) return logStartOffset
  /** Runs that end at or before this byte position may be deleted. */
  const end = writtenBytes - retentionBytes
  const fromOffset = Math.max(logStartOffset, residentOffset)
  if (fromOffset === partition.highWatermark || partition.bytePositionOf(fromOffset) > end) {
    return yield* findFirstWithinSizeInPages(pages, {
      fromOffset: logStartOffset,
      toOffset: residentOffset,
      end
    })
  }
  return endOfRunsBefore(partition, { fromOffset, position: partition.bytePositionOf(fromOffset), end })
})

const endOfRunsBefore = (
  runs: Pick<PartitionState, "runCount" | "run" | "runIndexOf">,
  at: { readonly fromOffset: number; readonly position: number; readonly end: number }
): number => {
  let { position } = at
  const stays = firstRun(runs, at.fromOffset, (run) => {
    position += run.byteLength
    return position > at.end
  })
  return stays?.baseOffset ?? runs.run(runs.runCount - 1).nextOffset
}

/**
 * Finds the first run to retain, by a binary search over the offsets in index pages. The search almost always ends at
 * the first page that it reads.
 */
const findFirstWithinSizeInPages = Effect.fnUntraced(function* (
  pages: RetentionPages,
  at: { readonly fromOffset: number; readonly toOffset: number; readonly end: number }
) {
  const { end } = at
  let low = at.fromOffset
  let high = at.toOffset
  /**
   * True if everything before `low` can certainly be deleted. It is false after a page that an older version wrote,
   * because such a page has no byte position.
   */
  let isKnown = true
  for (let offset = low; low < high; offset = low + Math.floor((high - low) / 2)) {
    const page = yield* pages.at(offset)
    const { position, runs } = page
    if (position !== undefined && position > end) {
      high = page.baseOffset
      continue
    }
    if (position !== undefined && position + runs.byteLengthOf(0, runs.runCount) > end) {
      return endOfRunsBefore(runs, { fromOffset: page.baseOffset, position, end })
    }
    low = page.nextOffset
    isKnown = position !== undefined
  }
  return isKnown ? low : at.fromOffset
})
