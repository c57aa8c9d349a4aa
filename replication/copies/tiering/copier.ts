/**
 * Copies the segments of one set into one of its tiering targets, in the order of their creation.
 *
 * Invariants:
 * - Progress is recorded up to a time only when the target has every earlier segment that can ever be referenced. These
 *   are all segments in the segment lists, and all segments that runs in memory refer to. Each copy was either found in
 *   the target or acknowledged by it.
 * - The log state is read before the database, so a segment that leaves memory meanwhile is in the segment lists.
 * - Progress is recorded only if segment lists have been written since the beginning of the log.
 * - A segment that cannot be copied (a stuck segment) holds back the progress, but not the copies of later segments.
 * - If tiering has deleted a segment from its source buckets and no bucket has it, the segment was lost when an earlier
 *   target of the same name was replaced. Progress does not wait for such a segment.
 * - A damaged copy in the target is reported to repair, which replaces it. Otherwise it could stay unnoticed, because
 *   it is possible that no consumer ever reads it.
 *
 * A crash, a second copier or a frozen copier only wastes work, because copies use put-if-absent and progress only
 * grows.
 */
import { Effect } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { assert } from "#core/model/assert.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { incarnationName } from "#replication/buckets/incarnation.ts"
import { type CopyEngine, type CopyResult, copySegment, acceptsCopies, logOnce, noteResult } from "../copy-engine.ts"
import { verifyCopy } from "../copy-replacement.ts"
import { decodeList, listReader } from "#replication/garbage-collection/garbage-lists.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Budget } from "#core/model/budget.ts"
import { withReserved } from "#core/runtime/limiting.ts"
import { areListsComplete } from "../scrub/expectations.ts"
import { type ExpectedSegment } from "../scrub/scrub-plan.ts"
import { tieringLimits } from "./limits.ts"
import { findReferenced } from "./source-cleaner.ts"
import { type MovingSet, emptiedName, movedName } from "./tiering-plan.ts"
import { type Tiering } from "./tiering-parts.ts"

export class Copier {
  readonly engine: CopyEngine
  readonly set: MovingSet
  readonly target: Bucket
  /** The key under which progress is recorded. It includes the target's incarnation. */
  name: string | undefined = undefined
  /** The recorded progress, as last read from the database. */
  movedMs = 0
  /** Every segment created before this time is in the target or is stuck. This time is never earlier than `movedMs`. */
  walkedMs = 0
  readonly stuck = new StuckSegments()
  /**
   * The segments that are known to be in the target. `residentDone` holds the segments that runs in memory refer to,
   * and is cleared when the copier has read all segment lists. `listedDone` holds the segments of the period that the
   * copier is reading.
   */
  readonly residentDone = new Set<Uuid>()
  readonly listedDone = new Set<Uuid>()
  /** The creation time before which segments are ready to be copied, as of the last check. */
  closedThroughMs = 0
  isOverdueLogged = false

  constructor(engine: CopyEngine, set: MovingSet, target: Bucket) {
    // Each target has its own memory budget, so a hanging target does not block the others.
    this.engine = { ...engine, memory: new Budget(engine.bytesInFlight) }
    this.set = set
    this.target = target
  }

  /** The lag is reported as 0 before the first recorded progress, because the starting point is unknown. */
  get lagMs(): number {
    return this.movedMs === 0 ? 0 : Math.max(0, this.closedThroughMs - this.movedMs)
  }
}

/** Copies all segments that can be moved now, if this agent owns the task. */
export const copyClosed = Effect.fnUntraced(function* (
  tiering: Tiering,
  copier: Copier
): Effect.fn.Return<void, MetadataError> {
  const { set, target, engine, stuck } = copier
  const { store } = engine
  const incarnation = tiering.incarnationOf(target.name)
  // The bucket belongs to another cluster, or its identity is unknown. Nothing is deleted from the source buckets
  // meanwhile.
  if (incarnation === undefined) return
  const name = movedName(set.name, incarnationName(target.name, incarnation))
  if (copier.name !== name) {
    copier.name = name
    copier.movedMs = 0
    restart(copier)
  }
  copier.movedMs = yield* store.progress(name)
  copier.walkedMs = Math.max(copier.walkedMs, copier.movedMs)
  stuck.movedBefore(copier.movedMs)
  if (!tiering.isMine(set, name)) {
    // Another agent owns the task now. This agent must not rely on its earlier results if it gets the task back.
    restart(copier)
    copier.closedThroughMs = 0
    return
  }
  const { throughMs, segments } = yield* tiering.referenced
  const beforeMs = periodOf(throughMs + 1)
  copier.closedThroughMs = beforeMs
  if (beforeMs > copier.movedMs) {
    if (!(yield* areListsComplete(store, tiering.shard))) {
      return yield* logOnce(engine, "lists begin later than the log", logEvent("tiering.waiting_for_lists"))
    }
    if (!(yield* copyEach(tiering, copier, stuck.due(monotonicMsOf(engine.clock)))))
      return yield* recordProgress(copier)
    const resident = [...segments].filter(
      ({ bucketSet, createdAtMs }) => bucketSet === set.name && createdAtMs >= copier.walkedMs && createdAtMs < beforeMs
    )
    resident.sort((left, right) => left.createdAtMs - right.createdAtMs)
    if (yield* copyNew(tiering, copier, resident, copier.residentDone)) yield* copyListed(tiering, copier, beforeMs)
    yield* recordProgress(copier)
  }
  yield* logOverdue(copier)
})

const restart = (copier: Copier): void => {
  copier.stuck.clear()
  copier.residentDone.clear()
  copier.listedDone.clear()
  copier.walkedMs = copier.movedMs
}

const copyListed = Effect.fnUntraced(function* (tiering: Tiering, copier: Copier, beforeMs: number) {
  const { set, name, engine, walkedMs: fromMs } = copier
  const range = { shard: tiering.shard, bucketSet: set.name, fromMs, beforeMs }
  const next = listReader(engine.store, { ...range, listsPerRead: tieringLimits.moveListsPerRead })
  while (name !== undefined && tiering.isMine(set, name)) {
    const lists = yield* next
    for (const list of lists) {
      if (!(yield* copyNew(tiering, copier, yield* decodeList(list), copier.listedDone))) return
      // More lists of the same period may follow, so only the segments created before this period are done.
      walkTo(copier, list.periodMs)
    }
    // Only an empty response marks the end, because the store returns fewer lists than requested if they are long.
    if (lists.length === 0) {
      walkTo(copier, beforeMs)
      copier.residentDone.clear()
      return
    }
    yield* recordProgress(copier)
  }
})

const walkTo = (copier: Copier, walkedMs: number): void => {
  if (walkedMs <= copier.walkedMs) return
  copier.walkedMs = walkedMs
  copier.listedDone.clear()
}

const copyNew = (tiering: Tiering, copier: Copier, segments: ReadonlyArray<ListedSegment>, done: Set<Uuid>) => {
  const isNew = ({ segmentId }: ListedSegment): boolean =>
    !copier.residentDone.has(segmentId) && !done.has(segmentId) && !copier.stuck.has(segmentId)
  return copyEach(tiering, copier, segments.filter(isNew), done)
}

/**
 * Returns false if it stopped early, because the target accepts no writes or too many segments are stuck. `done` is
 * omitted when the stuck segments are retried.
 */
const copyEach = Effect.fnUntraced(function* (
  tiering: Tiering,
  copier: Copier,
  segments: ReadonlyArray<ListedSegment>,
  done?: Set<Uuid>
): Effect.fn.Return<boolean, MetadataError> {
  const { stuck } = copier
  let isStopped = false
  const copy = Effect.fnUntraced(function* (segment: ListedSegment) {
    const isFull = done !== undefined && stuck.isFull
    if (isStopped || isFull || !(yield* copyOne(tiering, copier, segment))) isStopped = true
    else if (!stuck.has(segment.segmentId)) done?.add(segment.segmentId)
  })
  yield* Effect.forEach(segments, copy, { concurrency: tieringLimits.movesAtOnce, discard: true })
  return !isStopped
})

/** Returns false if the target accepts no writes. */
const copyOne = Effect.fnUntraced(function* (
  tiering: Tiering,
  copier: Copier,
  listed: ListedSegment
): Effect.fn.Return<boolean, MetadataError> {
  const { engine, target, set } = copier
  if (!acceptsCopies(engine, target)) return false
  const { segmentId, createdAtMs, segmentBytes } = listed
  const address = { segmentId, createdAtMs, bucketSet: set.name }
  if (tiering.isAbandoned(address)) {
    copier.stuck.moved(segmentId)
    return true
  }
  const segment = { address, objectKey: segmentKey(address), segmentBytes }
  const copied = yield* copySegment(engine, address, target)
  const result = copied.kind === "found" ? yield* verifyFound(copier, segment) : copied
  return yield* settle(tiering, copier, { listed, key: segment.objectKey }, result)
})

/**
 * Reads and validates the whole copy that was already in the target, because the source copies will be deleted once it
 * is accepted.
 */
const verifyFound = Effect.fnUntraced(function* (
  { engine, target }: Copier,
  segment: ExpectedSegment
): Effect.fn.Return<CopyResult> {
  const copy = yield* withReserved(engine.memory, segment.segmentBytes, verifyCopy(target, segment))
  const bucket = target.name
  if (copy.kind === "valid") return { kind: "found" }
  if (copy.kind === "damaged") return { kind: "damaged", bucket, why: copy.why }
  const why = copy.kind === "absent" ? "the copy disappeared while it was being verified" : copy.error.message
  return { kind: "failed", role: "target", bucket, why }
})

/** Processes the result of one copy. Returns false if the target accepts no writes. */
const settle = Effect.fnUntraced(function* (
  tiering: Tiering,
  copier: Copier,
  { listed, key }: { readonly listed: ListedSegment; readonly key: string },
  result: CopyResult
): Effect.fn.Return<boolean, MetadataError> {
  const { engine, target, stuck } = copier
  const { segmentId } = listed
  const movesTo = target.name
  noteResult(engine, target, result)
  if (result.kind === "closed" || (result.kind === "failed" && result.role === "target")) return false
  if (result.kind === "copied" || result.kind === "found") {
    stuck.moved(segmentId)
    return true
  }
  // The segment may have been garbage collected since it was read from its list.
  const address = { segmentId, createdAtMs: listed.createdAtMs, bucketSet: copier.set.name }
  if (
    result.kind !== "failed" &&
    (yield* findReferenced(tiering, copier.set, new Map([[segmentId, address]]))).size === 0
  ) {
    stuck.moved(segmentId)
    return true
  }
  if (result.kind === "no-copy" && listed.createdAtMs < (yield* readEmptiedBefore(tiering, copier, listed))) {
    stuck.moved(segmentId)
    const fix = "if a bucket was removed from movesTo, put it back"
    yield* logOnce(engine, `lost with ${copier.name}`, logEvent("tiering.target_replaced", { movesTo, key, fix }))
    return true
  }
  const isDamagedThere = result.kind === "damaged" && result.bucket === target.name
  if (isDamagedThere) {
    const row = { segmentId, objectKey: key, bucket: target.name, isDamaged: true } as const
    yield* engine.store.recordMissingCopies([row])
  }
  const failures = stuck.failed(listed, monotonicMsOf(engine.clock))
  // The first failures are not logged, because they may be temporary: a read returned wrong bytes, or this agent was
  // frozen while tiering deleted the segment from the source buckets.
  if (result.kind === "failed" || failures < tieringLimits.moveDamagedLogged) return true
  const event = isDamagedThere
    ? "tiering.key_conflict"
    : result.kind === "damaged"
      ? "tiering.no_intact_copy"
      : "tiering.segment_lost"
  const why = result.kind === "damaged" ? { why: result.why } : {}
  yield* logOnce(engine, key, logEvent(event, { movesTo, key, ...why }))
  return true
})

/**
 * Returns the time up to which segments have been deleted from all source buckets. On the first attempt to copy a
 * segment, it returns 0 unless the target was once found empty, so that the copy is retried. Another agent may have
 * moved the segment while this agent was frozen, and the retry then finds it in the target.
 */
const readEmptiedBefore = Effect.fnUntraced(function* (
  { incarnationOf }: Tiering,
  { engine, set, target, stuck }: Copier,
  { segmentId }: ListedSegment
): Effect.fn.Return<number, MetadataError> {
  if ((incarnationOf(target.name)?.emptySinceMs ?? 0) === 0 && !stuck.has(segmentId)) return 0
  const emptied = yield* Effect.forEach(set.buckets, (zone) => engine.store.progress(emptiedName(set.name, zone)))
  return Math.min(...emptied)
})

const recordProgress = Effect.fnUntraced(function* (copier: Copier) {
  const { name, stuck, walkedMs } = copier
  const value = stuck.size === 0 ? walkedMs : Math.min(walkedMs, periodOf(stuck.oldestMs))
  if (name === undefined || value <= copier.movedMs) return
  yield* copier.engine.store.noteProgress({ name, value })
  copier.movedMs = value
})

const logOverdue = Effect.fnUntraced(function* (copier: Copier) {
  const { set, target, stuck, lagMs } = copier
  const isOverdue = lagMs >= limits.moveOverdueMs
  if (isOverdue === copier.isOverdueLogged) return
  copier.isOverdueLogged = isOverdue
  const fields = { bucketSet: set.name, movesTo: target.name, lagSeconds: Math.round(lagMs / 1_000), stuck: stuck.size }
  yield* isOverdue ? logEvent("tiering.overdue", fields) : logEvent("tiering.caught_up", fields)
})

const BACKOFF = { firstMs: limits.repairRowPauseMs, maxMs: limits.repairRowPauseMaxMs }

/**
 * Tracks the segments that tiering could not move and has skipped. They hold back the recorded progress, and
 * each is retried with a growing backoff. They are tracked only in memory: after a crash, the copier restarts from the
 * recorded progress, which is before all of them.
 */
export class StuckSegments {
  readonly #byId = new Map<
    Uuid,
    { readonly segment: ListedSegment; readonly untilMs: number; readonly failures: number }
  >()

  get size(): number {
    return this.#byId.size
  }

  /** True if no further segment may be skipped. */
  get isFull(): boolean {
    return this.#byId.size >= tieringLimits.moveStuckMax
  }

  has(segmentId: Uuid): boolean {
    return this.#byId.has(segmentId)
  }

  /** Records a failure, and returns how often the segment has failed so far. `nowMs` is a monotonic time. */
  failed(segment: ListedSegment, nowMs: number): number {
    const known = this.#byId.get(segment.segmentId)
    // Copies that were already in flight may fail after `moveStuckMax` has been reached, so the map may grow by
    // `movesAtOnce` more.
    const isFree = known !== undefined || this.#byId.size < tieringLimits.moveStuckMax + tieringLimits.movesAtOnce
    assert(isFree, "nothing is added while it is full")
    const failures = (known?.failures ?? 0) + 1
    this.#byId.set(segment.segmentId, { segment, untilMs: nowMs + pauseAfter(failures, BACKOFF), failures })
    return failures
  }

  moved(segmentId: Uuid): void {
    this.#byId.delete(segmentId)
  }

  /**
   * Forgets the segments created before `movedMs`. Another agent has recorded that they have moved or are no longer
   * needed.
   */
  movedBefore(movedMs: number): void {
    for (const [segmentId, { segment }] of this.#byId) if (segment.createdAtMs < movedMs) this.#byId.delete(segmentId)
  }

  clear(): void {
    this.#byId.clear()
  }

  due(nowMs: number): ReadonlyArray<ListedSegment> {
    return [...this.#byId.values()].filter(({ untilMs }) => untilMs <= nowMs).map(({ segment }) => segment)
  }

  /** The creation time of the oldest stuck segment, or Infinity if there is none. */
  get oldestMs(): number {
    return this.#byId.values().reduce((oldestMs, { segment }) => Math.min(oldestMs, segment.createdAtMs), Infinity)
  }
}
