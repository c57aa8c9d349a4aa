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
import { periodOf } from "#core/log/format/segment-list.ts"
import { Budget } from "#core/model/budget.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { withReserved } from "#core/runtime/limiting.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { incarnationName } from "#replication/buckets/incarnation.ts"
import { type CopyEngine, damaged, failed, FOUND, isTargetFailure, logOnce, recordMissing } from "../copy-engine.ts"
import { verifyCopy } from "../copy-replacement.ts"
import {
  areListsComplete,
  type ExpectedSegment,
  readSegments,
  type ResidentSegment,
  type TimeRange
} from "../expected.ts"
import { tieringLimits } from "../limits.ts"
import { makeRowPauses, type Pauses } from "../pauses.ts"
import { type CopyTask, isDamagedIn, type Outcome, reconcile, rowOf, walkPeriods } from "../reconcile.ts"
import { findReferenced, type Tiering } from "./tiering-parts.ts"
import { emptiedName, movedName, type MovingSet } from "./tiering-plan.ts"

const makeRetries = (): Pauses => makeRowPauses(tieringLimits.moveStuckMax + tieringLimits.movesPerBatch)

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
  /** The segments from `walkedMs` on that are in the target or are stuck, with their creation times. */
  readonly walked = new Map<Uuid, number>()
  /**
   * The segments that could not be moved and were skipped. They are tracked only in memory: after a crash, the copier
   * restarts from the recorded progress, which is before all of them.
   */
  readonly stuck = new Map<Uuid, ExpectedSegment>()
  retries = makeRetries()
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
  walkTo(copier, copier.movedMs)
  // Another agent may have recorded that a stuck segment has moved or is no longer needed.
  for (const [segmentId, { address }] of stuck) if (address.createdAtMs < copier.movedMs) stuck.delete(segmentId)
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
    yield* reconcile(taskOf(tiering, copier), [...stuck.values()])
    yield* recordProgress(copier, copier.walkedMs)
    const residents = [...segments]
    yield* walkPeriods(
      { bucketSet: set.name, fromMs: copier.walkedMs, beforeMs },
      (rest) => copyRange(tiering, copier, { name, residents, rest }),
      (walkedMs) => recordProgress(copier, walkedMs)
    )
  }
  yield* logOverdue(copier)
})

const restart = (copier: Copier): void => {
  copier.stuck.clear()
  copier.walked.clear()
  copier.retries = makeRetries()
  copier.walkedMs = copier.movedMs
}

/**
 * Copies the first segments of the range, and returns the time that it has reached. Returns undefined if it stopped
 * early, because the target accepts no writes, too many segments are stuck, or another agent has taken over.
 */
const copyRange = Effect.fnUntraced(function* (
  tiering: Tiering,
  copier: Copier,
  work: { readonly name: string; readonly residents: ReadonlyArray<ResidentSegment>; readonly rest: TimeRange }
): Effect.fn.Return<number | undefined, MetadataError> {
  const { set, stuck, walked } = copier
  const mayContinue = (): boolean => stuck.size < tieringLimits.moveStuckMax && tiering.isMine(set, work.name)
  if (!mayContinue()) return undefined
  const { timeRange, expected } = yield* readSegments(tiering, work.residents, work.rest)
  const isOpen = ({ address }: ExpectedSegment): boolean => !walked.has(address.segmentId)
  const open = expected.filter(isOpen)
  while (open.length > 0) {
    const batch = open.splice(0, Math.min(tieringLimits.movesPerBatch, tieringLimits.moveStuckMax - stuck.size))
    yield* reconcile(taskOf(tiering, copier), batch)
    const firstOpen = batch.findIndex(isOpen)
    const last = (firstOpen < 0 ? batch : batch.slice(0, firstOpen)).at(-1)
    // More segments of the same period may follow, so only the segments created before this period are done.
    if (last !== undefined) yield* recordProgress(copier, periodOf(last.address.createdAtMs))
    if (firstOpen >= 0 || (open.length > 0 && !mayContinue())) return undefined
  }
  return timeRange.beforeMs
})

const taskOf = (tiering: Tiering, copier: Copier): CopyTask<ExpectedSegment> => ({
  engine: copier.engine,
  target: copier.target,
  retries: copier.retries,
  blamesTargetAlone: true,
  concurrency: tieringLimits.movesAtOnce,
  isAbandoned: tiering.isAbandoned,
  verify: (segment) => verifyFound(copier, segment),
  // The segment may have been garbage collected since it was read from its list.
  judge: ({ address }) =>
    Effect.map(findReferenced(tiering, [address]), ({ size }) => (size === 0 ? "orphan" : "lost")),
  report: (segment, outcome) => noteOutcome(tiering, copier, segment, outcome)
})

/**
 * Reads and validates the whole copy that was already in the target, because the source copies will be deleted once it
 * is accepted.
 */
const verifyFound = Effect.fnUntraced(function* ({ engine, target }: Copier, segment: ExpectedSegment) {
  const copy = yield* withReserved(engine.memory, segment.segmentBytes, verifyCopy(target, segment))
  if (copy.kind === "valid") return FOUND
  if (copy.kind === "damaged") return damaged(target, copy.why)
  const why = copy.kind === "absent" ? "the copy disappeared while it was being verified" : copy.error.message
  return failed("target", target, why)
})

/** Marks the segment as moved or stuck. It stays open if the target accepts no writes. */
const noteOutcome = Effect.fnUntraced(function* (
  tiering: Tiering,
  copier: Copier,
  segment: ExpectedSegment,
  { isSettled, result, failures = 0 }: Outcome
): Effect.fn.Return<void, MetadataError> {
  const { engine, target, stuck, walked } = copier
  const { address, objectKey: key } = segment
  const { segmentId, createdAtMs } = address
  const movesTo = target.name
  const pass = (): void => {
    stuck.delete(segmentId)
    if (createdAtMs >= copier.walkedMs) walked.set(segmentId, createdAtMs)
  }
  if (isSettled) return pass()
  if (result === undefined || result.kind === "closed" || isTargetFailure(result)) return
  if (result.kind === "no-copy" && createdAtMs < (yield* readEmptiedBefore(tiering, copier, address))) {
    pass()
    const fix = "if a bucket was removed from movesTo, put it back"
    const event = logEvent("tiering.target_replaced", { movesTo, key, fix })
    return yield* logOnce(engine, `lost with ${copier.name}`, event)
  }
  const isDamagedThere = isDamagedIn(target, result)
  if (isDamagedThere) yield* recordMissing(engine.store, [rowOf(movesTo, { address, isDamaged: true })])
  pass()
  stuck.set(segmentId, segment)
  // The first failures are not logged, because they may be temporary: a read returned wrong bytes, or this agent was
  // frozen while tiering deleted the segment from the source buckets.
  if (result.kind === "failed" || failures < tieringLimits.moveDamagedLogged) return
  const ofSources = result.kind === "damaged" ? "tiering.no_intact_copy" : "tiering.segment_lost"
  const event = isDamagedThere ? "tiering.key_conflict" : ofSources
  const why = result.kind === "damaged" ? { why: result.why } : {}
  yield* logOnce(engine, key, logEvent(event, { movesTo, key, ...why }))
})

/**
 * Returns the time up to which segments have been deleted from all source buckets. On the first attempt to copy a
 * segment, it returns 0 unless the target was once found empty, so that the copy is retried. Another agent may have
 * moved the segment while this agent was frozen, and the retry then finds it in the target.
 */
const readEmptiedBefore = Effect.fnUntraced(function* (
  { incarnationOf }: Tiering,
  { engine, set, target, stuck }: Copier,
  { segmentId }: SegmentAddress
): Effect.fn.Return<number, MetadataError> {
  if ((incarnationOf(target.name)?.emptySinceMs ?? 0) === 0 && !stuck.has(segmentId)) return 0
  const emptied = yield* Effect.forEach(set.buckets, (zone) => engine.store.progress(emptiedName(set.name, zone)))
  return Math.min(...emptied)
})

const walkTo = (copier: Copier, walkedMs: number): void => {
  if (walkedMs <= copier.walkedMs) return
  copier.walkedMs = walkedMs
  for (const [segmentId, createdAtMs] of copier.walked) if (createdAtMs < walkedMs) copier.walked.delete(segmentId)
}

/** Advances the walk, and records the progress up to the oldest stuck segment. */
const recordProgress = Effect.fnUntraced(function* (copier: Copier, walkedMs: number) {
  const { name, stuck } = copier
  walkTo(copier, walkedMs)
  const value = stuck.values().reduce((ms, { address }) => Math.min(ms, periodOf(address.createdAtMs)), copier.walkedMs)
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
