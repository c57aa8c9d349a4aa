/**
 * Finds a partition's records by timestamp. The log state and the index pages identify the run, the run's batch headers
 * identify the batch, and only that batch is decoded. The result is a record, not a batch (KIP-79, KIP-734).
 *
 * Runs can move from memory to index pages while a search is waiting for I/O. The search therefore remembers offsets
 * instead of runs, and looks the offsets up again after each wait. It uses a page only if the page is below the
 * partition's `residentOffset` as it was before the page was requested. The index flusher may still be adding the pages
 * above that offset, so they may have gaps, or may cover records that this agent has not applied.
 *
 * The index caps timestamps at `timestampMsMax`. Larger timestamps come from producers that send nanoseconds. A search
 * for such a timestamp reads every run whose indexed timestamp is at the cap, and compares the full 64-bit timestamps
 * of the records.
 */
import { Effect, identity, Semaphore } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type Int64 } from "#core/model/int64.ts"
import { limits } from "#core/model/limits.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { orRecordProblem } from "#core/records/record-error.ts"
import { type TimestampedOffset, type TimestampLookup, timestampLookupJob } from "#core/records/timestamp-lookup.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { runRecordJob } from "#core/runtime/record-jobs.ts"
import { withHold } from "./cache/shared-load.ts"
import { type IndexPages, IndexPageUnreadable } from "./index-pages.ts"
import { type Runs } from "./fetch-plan.ts"
import { fetchLimits } from "./limits.ts"
import { sliceRun } from "./run-bytes.ts"
import { type RunReader } from "./run-reader.ts"
import { readPageAt, loadRunAt } from "./run-lookup.ts"

export interface SearchServices {
  readonly log: CommitLog["Service"]
  readonly runs: RunReader["Service"]
  readonly pages: IndexPages["Service"]
  readonly runPermits?: Semaphore.Semaphore
}

/** Returns services for many concurrent searches. It limits how many of them keep a block in memory at the same time. */
export const withRunPermits = <Services extends SearchServices>(services: Services): Services => ({
  ...services,
  runPermits: Semaphore.makeUnsafe(limits.blockReadsInFlight)
})

type SearchError = SegmentUnreadable | IndexPageUnreadable | CommitLogError

export const NOT_FOUND: TimestampedOffset = { offset: -1, timestampMs: -1 }

/** Searches one batch. Returns undefined to continue with the next batch, and fails if the batch cannot be decoded. */
type Search = (batch: Buffer) => Effect.Effect<TimestampedOffset | undefined, string>

const lookUp = (lookup: TimestampLookup): ReturnType<Search> =>
  runRecordJob(timestampLookupJob, lookup, lookup.batch.length).pipe(
    Effect.mapError(({ message }) => message),
    Effect.flatMap((found) => (typeof found === "string" ? Effect.fail(found) : Effect.succeed(found)))
  )

/**
 * Searches the batches of a run in order, until one contains the record. If a batch cannot be decoded, the run is
 * reported as unreadable.
 */
const searchRun = (
  { runs, runPermits }: SearchServices,
  run: RunRef,
  minTimestampMs: number,
  search: Search
): Effect.Effect<TimestampedOffset | undefined, SegmentUnreadable> =>
  withHold(
    Effect.fnUntraced(function* (hold) {
      const unreadable = (failure: string) =>
        new SegmentUnreadable({ segmentId: run.segment.segmentId, failures: [failure] })
      const read = runs.read(run, (bytes) => {
        hold(bufferPool.hold([bytes]))
        return orRecordProblem(() => batchesSince(bytes, run, minTimestampMs))
      })
      const batches = Effect.isEffect(read) ? yield* read : read
      if (typeof batches === "string") return yield* unreadable(batches)
      for (const batch of batches) {
        const found = yield* Effect.mapError(search(batch), unreadable)
        if (found !== undefined) return found
      }
      return undefined
    })
  ).pipe(runPermits?.withPermits(1) ?? identity)

const batchesSince = (bytes: Buffer, run: RunRef, minTimestampMs: number): ReadonlyArray<Buffer> => {
  const batches: Array<Buffer> = []
  const whole = { fromOffset: run.baseOffset, bytesMax: bytes.length, minOneBatch: true }
  for (const chunk of sliceRun(bytes, run, whole).chunks) {
    batchHeader.walkBatches(chunk, (at, length) => {
      if (batchHeader.maxTimestamp(chunk, at) >= minTimestampMs) batches.push(chunk.subarray(at, at + length))
    })
  }
  return batches
}

/** Finds the first record, at or after the log start, whose timestamp is at least the given one. */
export const firstAtOrAfter = Effect.fnUntraced(function* (
  services: SearchServices,
  state: PartitionState,
  timestampMs: Int64
): Effect.fn.Return<TimestampedOffset, SearchError> {
  const fromOffset = state.logStartOffset
  const search: Search = (batch) => lookUp({ batch, fromOffset, timestampMs })
  return (yield* searchSince(services, state, timestampMs, search)) ?? NOT_FOUND
})

/**
 * The maximum rounding error of a batch header's max timestamp. Timestamps above 2^53 lose precision when they are read
 * as JavaScript numbers.
 */
const ROUNDING_MS = 4_096

/**
 * Searches the batches that may contain a timestamp at or after the given one, in order from the log start, until one
 * contains the record.
 */
export const searchSince = Effect.fnUntraced(function* (
  services: SearchServices,
  state: PartitionState,
  timestampMs: Int64,
  search: Search
): Effect.fn.Return<TimestampedOffset | undefined, SearchError> {
  const indexedMs = Math.min(Number(timestampMs), limits.timestampMsMax)
  const headerMs = Math.max(indexedMs, Number(timestampMs) - ROUNDING_MS)
  const pagesLeft = fetchLimits.searchIndexPagesMax
  const walk: Walk = { state, timestampMs: indexedMs, nextOffset: state.logStartOffset, pagesLeft }
  if (walk.nextOffset < state.residentOffset) yield* skipPages(services, walk)
  for (let runsRead = 0, bytesRead = 0; ; runsRead++) {
    const run = yield* nextIntactRun(services, walk)
    if (run === undefined) return undefined
    if (runsRead >= fetchLimits.searchRunsMax || bytesRead >= fetchLimits.searchBytesMax) {
      return yield* tooFar(walk, `${runsRead} runs of ${bytesRead} bytes`)
    }
    const found = yield* searchRun(services, run, headerMs, search)
    if (found !== undefined) return found
    bytesRead += run.byteLength
    walk.nextOffset = run.nextOffset
  }
})

interface Walk {
  readonly state: PartitionState
  /** The target timestamp, capped as in the index. */
  readonly timestampMs: number
  /** All offsets below this one have been searched. */
  nextOffset: number
  pagesLeft: number
}

/**
 * Skips to the first page that may contain a matching record, or past all pages. If the database finds no such page,
 * the cause could also be that it has lost all pages, so this function then checks that the last page exists. (A single
 * lost page is detected when its offsets are read.)
 */
const skipPages = Effect.fnUntraced(function* (services: SearchServices, walk: Walk) {
  const { pages } = services
  const { state, timestampMs } = walk
  if (walk.nextOffset > 0) {
    // In the page that contains the log start, consider only the runs from the log start onwards.
    const first = yield* readPageAt(pages, state, walk.nextOffset)
    if (firstLateRun(first.runs, walk.nextOffset, timestampMs) !== undefined) return
    walk.nextOffset = first.nextOffset
    if (walk.nextOffset >= state.residentOffset) return
  }
  const { residentOffset } = state
  const page = yield* pages.firstSince(state, { timestampMs, fromOffset: walk.nextOffset })
  const isBelow = page !== undefined && page.baseOffset < residentOffset
  if (!isBelow) yield* readPageAt(pages, state, residentOffset - 1)
  walk.nextOffset = Math.max(walk.nextOffset, isBelow ? page.baseOffset : residentOffset)
})

/** Like `nextRun`, but passes the runs of abandoned segments, whose timestamps are still in the index. */
const nextIntactRun = Effect.fnUntraced(function* (
  services: SearchServices,
  walk: Walk
): Effect.fn.Return<RunRef | undefined, SearchError> {
  const { state } = walk
  while (true) {
    const run = yield* nextRun(services, walk)
    const { abandoned } = services.log.state
    if (run === undefined || !abandoned.has(run.segment)) return run
    walk.nextOffset = abandoned.gapAt(state, run.nextOffset - 1)?.nextOffset ?? run.nextOffset
    if (walk.nextOffset < state.residentOffset) yield* skipPages(services, walk)
  }
})

/** Returns the next run whose max timestamp is at least the target. */
const nextRun = Effect.fnUntraced(function* (
  services: SearchServices,
  walk: Walk
): Effect.fn.Return<RunRef | undefined, SearchError> {
  const { state, timestampMs } = walk
  while (walk.nextOffset < state.highWatermark) {
    if (walk.nextOffset >= state.residentOffset) return firstLateRun(state, walk.nextOffset, timestampMs)
    if (walk.pagesLeft === 0) return yield* tooFar(walk, `${fetchLimits.searchIndexPagesMax} pages`)
    const page = yield* readPageAt(services.pages, state, walk.nextOffset)
    const run = firstLateRun(page.runs, walk.nextOffset, timestampMs)
    if (run !== undefined) return run
    walk.nextOffset = page.nextOffset
    if (timestampMs < limits.timestampMsMax) walk.pagesLeft--
    // The next run whose timestamp is at the index's cap may be any number of pages ahead. A search for such runs is
    // therefore limited by the number of runs that it reads, not by the number of pages.
    else if (walk.nextOffset < state.residentOffset) yield* skipPages(services, walk)
  }
  return undefined
})

const firstLateRun = (runs: Runs, fromOffset: number, timestampMs: number): RunRef | undefined => {
  for (let index = runs.runIndexOf(fromOffset); index < runs.runCount; index++) {
    const run = runs.run(index)
    if (run.maxTimestampMs >= timestampMs) return run
  }
  return undefined
}

/**
 * Fails a search that exceeded its limits. This happens only if runs claim timestamps that their records do not have,
 * or if very many runs are at the timestamp cap.
 */
const tooFar = ({ state, nextOffset }: Walk, searched: string): IndexPageUnreadable =>
  unreadableAt(state, nextOffset, "Damaged", `found no matching record in ${searched} after the index reported a match`)

const unreadableAt = (
  { topic, partition }: PartitionState,
  offset: number,
  reason: IndexPageUnreadable["reason"],
  why: string
) => new IndexPageUnreadable({ reason, topicId: topic.topicId, partition, offset, cause: new Error(why) })

/**
 * Finds the record with the largest timestamp at or after the log start. Ties go to the earliest record. Returns (-1,
 * -1) for an empty partition.
 */
export const withLargestTimestamp = Effect.fnUntraced(function* (
  services: SearchServices,
  state: PartitionState
): Effect.fn.Return<TimestampedOffset, SearchError> {
  const fromOffset = state.logStartOffset
  if (fromOffset === state.highWatermark) return NOT_FOUND
  const { cut, whole } = yield* latestRuns(services, state, fromOffset)
  const lost = [whole, cut].find((run) => run !== undefined && services.log.state.abandoned.has(run.segment))
  if (lost !== undefined) return yield* largestAroundGap(services, state, lost)
  const wholeMs = whole?.maxTimestampMs ?? Number.NEGATIVE_INFINITY
  if (wholeMs >= limits.timestampMsMax) {
    // The index caps timestamps at `timestampMsMax`, so it cannot tell which run at the cap has the largest one. Read
    // them all.
    return (
      (yield* findLatest(fromOffset, (search) => searchSince(services, state, limits.timestampMsMax, search))) ??
      NOT_FOUND
    )
  }
  if (cut !== undefined && cut.maxTimestampMs >= wholeMs) {
    const latest = yield* findLatest(fromOffset, (search) => searchRun(services, cut, Number.NEGATIVE_INFINITY, search))
    // The run's max timestamp may belong to a record below the log start, so compare the timestamp of the record that
    // was actually found.
    if (latest !== undefined && latest.timestampMs >= wholeMs) return latest
  }
  if (whole === undefined) return NOT_FOUND
  const search: Search = (batch) => lookUp({ batch, fromOffset })
  return (yield* searchRun(services, whole, whole.maxTimestampMs, search)) ?? NOT_FOUND
})

/**
 * Finds the largest timestamp although the index points at a lost run. It reads the runs that are at least as late as
 * the last intact run before the gap, and as the partition's last run. Timestamps mostly ascend, so these are few.
 */
const largestAroundGap = Effect.fnUntraced(function* (
  services: SearchServices,
  state: PartitionState,
  lost: RunRef
): Effect.fn.Return<TimestampedOffset, SearchError> {
  const { abandoned } = services.log.state
  const { logStartOffset } = state
  const gap = abandoned.gapAt(state, lost.nextOffset - 1) ?? lost
  let sinceMs = 0
  for (const offset of [gap.baseOffset - 1, state.highWatermark - 1].filter((each) => each >= logStartOffset)) {
    const { segment, baseOffset, maxTimestampMs } = yield* loadRunAt(services.pages, state, offset)
    if (baseOffset >= logStartOffset && !abandoned.has(segment)) sinceMs = Math.max(sinceMs, maxTimestampMs)
  }
  return (yield* findLatest(logStartOffset, (search) => searchSince(services, state, sinceMs, search))) ?? NOT_FOUND
})

/** Finds the record with the largest timestamp among the batches that `scan` searches. Ties go to the earliest record. */
const findLatest = <E>(fromOffset: number, scan: (search: Search) => Effect.Effect<unknown, E>) => {
  let found: TimestampedOffset | undefined
  const search: Search = (batch) =>
    Effect.map(lookUp({ batch, fromOffset }), (latest) => {
      if (latest !== undefined && latest.timestampMs > (found?.timestampMs ?? -Infinity)) found = latest
      return undefined
    })
  return Effect.map(scan(search), () => found)
}

interface LatestRuns {
  /** The run that contains the log start, if it also has records below the log start. */
  readonly cut: RunRef | undefined
  /** The run with the largest timestamp among all runs except `cut`. Ties go to the earliest run. */
  readonly whole: RunRef | undefined
}

const latestRuns = Effect.fnUntraced(function* (
  services: SearchServices,
  state: PartitionState,
  fromOffset: number
): Effect.fn.Return<LatestRuns, SearchError> {
  const { pages, log } = services
  for (let attempt = 1; ; attempt++) {
    // Examine the runs that are in memory before querying the index pages. In this order, a run that moves from memory
    // to a page during the search is seen in at least one of the two places.
    const { residentOffset } = state
    const resident = latestOf(state, Math.max(fromOffset, residentOffset))
    if (fromOffset >= residentOffset) return resident
    // In the page that contains the log start, consider only the runs from the log start onwards.
    const first = fromOffset === 0 ? undefined : yield* readPageAt(pages, state, fromOffset)
    const ofFirst = first === undefined ? undefined : latestOf(first.runs, fromOffset)
    const largest = yield* pages.largest(state, first?.nextOffset ?? 0)
    // The partition has offsets that are not in memory, so at least one page must exist. If the query found none,
    // reading the last page reports it as missing.
    const page = largest ?? (yield* readPageAt(pages, state, residentOffset - 1))
    // A concurrent merge may have joined deleted records with those of this page. Their timestamps must not count.
    const hasDeleted = largest !== undefined && largest.baseOffset < fromOffset
    if (!hasDeleted && page.nextOffset <= state.highWatermark) {
      const ofPage = largest === undefined ? undefined : latestOf(page.runs, page.baseOffset).whole
      return { cut: ofFirst?.cut, whole: laterOf(laterOf(ofFirst?.whole, ofPage), resident.whole) }
    }
    // The page may also cover records that this agent has not applied yet. Those are already in the log, so wait for a
    // log barrier and try again.
    if (attempt === LARGEST_ATTEMPTS_MAX) {
      const why = `index pages end at offset ${page.nextOffset}, but the log state ends at ${state.highWatermark}`
      return yield* unreadableAt(state, state.highWatermark, "Unavailable", why)
    }
    yield* log.barrier
  }
})

const LARGEST_ATTEMPTS_MAX = 3

/** Finds the runs with the largest timestamps, starting at the run that contains the offset. */
const latestOf = (runs: Runs, fromOffset: number): LatestRuns => {
  let cut: RunRef | undefined
  let whole: RunRef | undefined
  for (let index = runs.runCount === 0 ? 0 : runs.runIndexOf(fromOffset); index < runs.runCount; index++) {
    const run = runs.run(index)
    if (run.baseOffset < fromOffset) cut = run
    else if (whole === undefined || run.maxTimestampMs > whole.maxTimestampMs) whole = run
  }
  return { cut, whole }
}

const laterOf = (a: RunRef | undefined, b: RunRef | undefined): RunRef | undefined => {
  if (a === undefined || b === undefined) return a ?? b
  if (a.maxTimestampMs !== b.maxTimestampMs) return a.maxTimestampMs > b.maxTimestampMs ? a : b
  return a.baseOffset <= b.baseOffset ? a : b
}
