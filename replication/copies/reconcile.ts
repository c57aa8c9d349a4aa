/**
 * The loop that keeps the copies complete: the expected copies minus the present ones.
 *
 * A *task* (repair, at-risk repair, tiering or a scrub) decides which segments are due in one bucket, and records its
 * progress. `reconcile` creates the copies that the bucket lacks, and `deleteCopies` removes those that it must not
 * keep. README.md lists the tasks.
 *
 * Invariants:
 * - A copy is settled only if the bucket has it or no longer needs it. A task advances only past settled copies, or
 *   remembers the others.
 * - A bucket that fails is paused as a whole, and a copy that fails is retried with a growing backoff.
 * - Every batch of deletions is confirmed immediately before its request.
 * - Every step may be interrupted or done twice.
 */
import { Array as Arr, Effect } from "effect"
import { type MetadataError, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { type Stay } from "#replication/quorum/expected-buckets.ts"
import {
  acceptsCopies,
  type CopyEngine,
  type CopyResult,
  copySegment,
  hasCopy,
  isTargetFailure,
  noteResult
} from "./copy-engine.ts"
import { type TimeRange } from "./expected.ts"
import { type Pauses } from "./pauses.ts"
import { deleteKeys, withRetries } from "./present.ts"

/** A copy that a bucket is expected to have. */
export interface DueCopy {
  readonly address: SegmentAddress
  /** True if the copy is known to be damaged, although its size and footer may be right. */
  readonly isDamaged?: boolean
}

/**
 * What it means that no bucket has a valid copy of a segment. Nothing refers to an `orphan`. An `uncommitted` segment
 * has no acknowledged records, but is too young to be an orphan. A segment counts as `lost` whenever the log cannot
 * prove otherwise.
 */
export type Absence = "orphan" | "uncommitted" | "lost"

export interface CopyTask<D extends DueCopy> {
  readonly engine: CopyEngine
  readonly target: Bucket
  readonly concurrency: number
  /** The backoff of each segment. A task without it tries every copy, whatever has failed before. */
  readonly retries?: Pauses
  /** True if a failure of the target pauses only the bucket, and does not lengthen the segment's backoff. */
  readonly blamesTargetAlone?: boolean
  /** Returns whether the copy must wait for a later pass. */
  readonly isPostponed?: (address: SegmentAddress) => boolean
  /** Returns whether an operator has given the segment up. */
  readonly isAbandoned?: (address: SegmentAddress) => boolean
  /** Returns whether the segment still belongs in the bucket (`stayOf`), for a task whose queue may be outdated. */
  readonly stay?: (address: SegmentAddress) => Stay
  /** Checks a copy that already existed. By default, its size and footer are enough. */
  readonly verify?: (due: D) => Effect.Effect<CopyResult>
  /** Replaces a damaged copy. By default, the copy stays and its result is `damaged`. */
  readonly replace?: (due: D) => Effect.Effect<CopyResult, MetadataError>
  /** Judges a segment of which no valid copy was found. The result is undefined if that is not possible. */
  readonly judge?: (due: D, found: "no-copy" | "damaged") => Effect.Effect<Absence | undefined, MetadataError>
  /** Receives each outcome as soon as it is known. */
  readonly report?: (due: D, outcome: Outcome) => Effect.Effect<void, MetadataError>
}

export interface Outcome {
  /** True if the bucket has the copy now, or no longer needs it. */
  readonly isSettled: boolean
  /** Undefined if the copy was postponed or is not needed. */
  readonly result?: CopyResult
  /** True if `result` is the result of a replacement. */
  readonly isReplacement?: boolean
  readonly absence?: Absence | undefined
  readonly failures?: number | undefined
}

const UNNEEDED: Outcome = { isSettled: true }
const POSTPONED: Outcome = { isSettled: false }

/** Creates those of the due copies that the bucket lacks, and returns the ones that are settled. */
export const reconcile = Effect.fnUntraced(function* <D extends DueCopy>(
  task: CopyTask<D>,
  copies: ReadonlyArray<D>
): Effect.fn.Return<ReadonlyArray<D>, MetadataError> {
  const { retries, report, concurrency } = task
  const settle = Effect.fnUntraced(function* (due: D) {
    const outcome = yield* reconcileCopy(task, due)
    // The backoff outlives a successful replacement. If readers keep getting wrong bytes, the copy is replaced less and
    // less often.
    if (outcome.isSettled && outcome.isReplacement !== true) retries?.ended(due.address.segmentId)
    if (report !== undefined) yield* report(due, outcome)
    return outcome.isSettled
  })
  const isSettled = yield* Effect.forEach(copies, settle, { concurrency })
  return copies.filter((_, index) => isSettled[index])
})

const reconcileCopy = Effect.fnUntraced(function* <D extends DueCopy>(
  task: CopyTask<D>,
  due: D
): Effect.fn.Return<Outcome, MetadataError> {
  const { engine, target, retries, judge } = task
  const { address } = due
  const counters = engine.counters[target.name]!
  if (task.isAbandoned?.(address) === true) return UNNEEDED
  if (task.isPostponed?.(address) === true) return POSTPONED
  if (retries !== undefined) {
    if (!acceptsCopies(engine, target) || retries.isPaused(address.segmentId, monotonicMsOf(engine.clock))) {
      return POSTPONED
    }
  }
  const stay = task.stay?.(address) ?? "stays"
  // Tiering copies a leaving segment from any bucket that has it, and reports the segment if no bucket has it.
  if (stay === "leaving") return POSTPONED
  if (stay === "left") {
    counters.left++
    return UNNEEDED
  }
  const { result, isReplacement } = yield* createCopy(task, due)
  if (result.kind === "closed") return { isSettled: false, result }
  const hasNoCopy = result.kind === "no-copy" || result.kind === "damaged"
  const absence = hasNoCopy && judge !== undefined ? yield* judge(due, result.kind) : undefined
  if (absence === "orphan") {
    counters.orphans++
    return UNNEEDED
  }
  noteResult(engine, target, result, isReplacement ? "replaced" : "copied")
  const isSettled = hasCopy(result)
  if (isSettled && !isReplacement) return { isSettled, result }
  if (task.blamesTargetAlone === true && isTargetFailure(result)) return { isSettled, result }
  const failures = retries?.failed(address.segmentId, monotonicMsOf(engine.clock))
  return { isSettled, result, isReplacement, absence, failures }
})

/** Looks for the copy in the bucket, and writes it if it is missing or damaged. */
const createCopy = Effect.fnUntraced(function* <D extends DueCopy>(
  { engine, target, verify, replace }: CopyTask<D>,
  due: D
): Effect.fn.Return<{ readonly result: CopyResult; readonly isReplacement: boolean }, MetadataError> {
  if (due.isDamaged === true && replace !== undefined) return { result: yield* replace(due), isReplacement: true }
  const copied = yield* copySegment(engine, due.address, target)
  const result = copied.kind === "found" && verify !== undefined ? yield* verify(due) : copied
  if (replace === undefined || !isDamagedIn(target, result)) return { result, isReplacement: false }
  return { result: yield* replace(due), isReplacement: true }
})

export const isDamagedIn = ({ name }: Bucket, result: CopyResult): boolean =>
  result.kind === "damaged" && result.bucket === name

/** Returns the row of `missing_copies` with which a task hands a copy over to repair. */
export const rowOf = (bucket: string, { address, isDamaged }: DueCopy): MissingCopy => {
  const row = { segmentId: address.segmentId, objectKey: segmentKey(address), bucket }
  return isDamaged === true ? { ...row, isDamaged } : row
}

/** The deletion of copies that one bucket must not keep. */
export interface Deletion {
  readonly bucket: Bucket
  readonly batchSize: number
  /**
   * Runs immediately before each request, and returns the segments of the batch that may be deleted now. Undefined ends
   * the deletion.
   */
  readonly confirm: (
    batch: ReadonlyArray<SegmentAddress>
  ) => Effect.Effect<ReadonlyArray<SegmentAddress> | undefined, MetadataError>
  /** Whether a failed request is repeated. A confirmation that expires does not allow that. */
  readonly isRetried: boolean
  readonly deleted: (count: number) => void
}

/** Returns the number of deleted copies, or undefined if `confirm` ended the deletion. */
export const deleteCopies = Effect.fnUntraced(function* (
  { bucket, batchSize, confirm, isRetried, deleted }: Deletion,
  segments: ReadonlyArray<SegmentAddress>
): Effect.fn.Return<number | undefined, MetadataError | ObjectStoreError> {
  let count = 0
  for (const batch of Arr.chunksOf(segments, batchSize)) {
    const keys = (yield* confirm(batch))?.map(segmentKey)
    if (keys === undefined) return undefined
    if (keys.length === 0) continue
    yield* isRetried ? withRetries(deleteKeys(bucket, keys)) : deleteKeys(bucket, keys)
    deleted(keys.length)
    count += keys.length
  }
  return count
})

/**
 * Works through a range of creation times, for a task whose queue is a cursor. `step` handles the beginning of the
 * remaining range and returns the time that it has reached, or undefined to stop. `record` stores that time. The result
 * is the time up to which the range is done.
 */
export const walkPeriods = Effect.fnUntraced(function* <E>(
  range: TimeRange & { readonly beforeMs: number },
  step: (rest: TimeRange & { readonly beforeMs: number }) => Effect.Effect<number | undefined, E>,
  record: (doneMs: number) => Effect.Effect<unknown, MetadataError>
): Effect.fn.Return<number, E | MetadataError> {
  let doneMs = range.fromMs
  while (doneMs < range.beforeMs) {
    const reachedMs = yield* step({ ...range, fromMs: doneMs })
    if (reachedMs === undefined) break
    yield* record(reachedMs)
    doneMs = reachedMs
  }
  return doneMs
})
