/**
 * Deletes the segments of one set from one of its source buckets, once they are in all tiering targets.
 *
 * Invariants:
 * - A segment is deleted only if it was created before the recorded progress of every target. Progress is recorded for
 *   each incarnation, so it describes the buckets that are in use now. Progress only grows, so a frozen cleaner deletes
 *   too little, never too much.
 * - A segment is deleted only if this agent's own log state shows that it can no longer be committed. The progress may
 *   come from an agent that has applied more of the log.
 * - Nothing is deleted until all agents have the same topology, and therefore know where the segments are.
 * - Recorded progress is not enough. Immediately before a deletion, the targets are checked for each segment that may
 *   be referenced. If a target lacks a segment, the missing copy is recorded for repair, and the
 *   source copy stays until it is repaired.
 * - The source copy also stays if a target's copy is recorded as damaged. The rows of damaged copies are read before
 *   each deletion.
 *
 * Segments that the log refers to are deleted by key, without a listing, because listing a directory bucket (S3
 * Express) reads all keys of an hour. Leftovers are segments that were never committed, failed the check before their
 * deletion, or were written very late. A periodic sweep finds them by listing one hour of keys at a time, after most of
 * that hour's segments have been deleted by key. Memory therefore holds only the keys of one time range, however many
 * segments there are.
 */
import { Effect } from "effect"
import { periodOf } from "#core/log/format/segment-list.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectHead, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { readFirstPeriodMs, readGarbageIds } from "#replication/garbage-collection/garbage-lists.ts"
import { withoutEvacuated } from "#replication/quorum/expected-buckets.ts"
import { confirmedWithin, within } from "#replication/quorum/timeouts.ts"
import { isInRange, readSkippedRanges } from "#replication/recovery/skipped-ranges.ts"
import { logOnce, recordMissing } from "../copy-engine.ts"
import { readSegments, type ResidentSegment, type TimeRange } from "../expected.ts"
import { copyLimits, tieringLimits } from "../limits.ts"
import { compareRange, listPage } from "../present.ts"
import { deleteCopies, type Deletion, rowOf, walkPeriods } from "../reconcile.ts"
import { isNewestLog } from "../scrub/restore-guard.ts"
import { findReferenced, readMovedMs, type Tiering } from "./tiering-parts.ts"
import { emptiedName, HOUR_MS, hoursOf, leavesBefore, type MovingSet, type OldKeys, oldKeysOf } from "./tiering-plan.ts"

export interface SourceCleaner {
  readonly set: MovingSet
  readonly zone: Bucket
  /**
   * The time of the last search for leftovers, and the creation time at which the next one starts. Undefined before
   * this agent's first search.
   */
  swept: { readonly atMs: number; readonly nextFromMs: number } | undefined
}

type CleanError = MetadataError | ObjectStoreError

export const cleanSource = Effect.fnUntraced(function* (
  tiering: Tiering,
  cleaner: SourceCleaner
): Effect.fn.Return<void, CleanError> {
  const { store, clock } = tiering.engine
  const { set, zone } = cleaner
  const name = emptiedName(set.name, zone.name)
  if (!tiering.isMine(set, name)) {
    cleaner.swept = undefined
    return
  }
  const notedMs = leavesBefore(set, yield* readMovedThrough(tiering, set), tiering.nowMs())
  const beforeMs = Math.min(notedMs, periodOf((yield* tiering.referenced).throughMs + 1))
  if (beforeMs === 0) return
  if (!(yield* tiering.isTopologyShared)) {
    return yield* logOnce(tiering.engine, "topologies differ", logEvent("tiering.waiting_for_topology"))
  }
  const emptiedMs = yield* store.progress(name)
  if (beforeMs > emptiedMs) yield* deleteMoved(tiering, cleaner, { name, fromMs: emptiedMs, beforeMs })
  const nowMs = monotonicMsOf(clock)
  if (cleaner.swept !== undefined && nowMs - cleaner.swept.atMs < tieringLimits.zoneLeftoversMs) return
  cleaner.swept = { atMs: nowMs, nextFromMs: yield* sweep(tiering, cleaner, beforeMs) }
})

/** Returns the lowest recorded progress among the set's targets, or 0 if the identity of one of them is unknown. */
const readMovedThrough = Effect.fnUntraced(function* (tiering: Tiering, set: MovingSet) {
  let movedMs = Infinity
  for (const bucket of set.moves.to) {
    const ofTargetMs = yield* readMovedMs(tiering, set.name, bucket)
    if (ofTargetMs === undefined) return 0
    movedMs = Math.min(movedMs, ofTargetMs)
  }
  return movedMs
})

/** Deletes the source copies of all segments that may be referenced, in order of creation, one time range at a time. */
const deleteMoved = Effect.fnUntraced(function* (
  tiering: Tiering,
  cleaner: SourceCleaner,
  { name, fromMs, beforeMs }: { readonly name: string; readonly fromMs: number; readonly beforeMs: number }
): Effect.fn.Return<void, CleanError> {
  const { store, clock } = tiering.engine
  const { set } = cleaner
  const residents = [...(yield* tiering.referenced).segments]
  const step = Effect.fnUntraced(function* (rest: TimeRange) {
    const verifiedAtMs = monotonicMsOf(clock)
    const { timeRange, moved } = yield* verifyTimeRange(tiering, set, residents, rest)
    return (yield* remove(tiering, cleaner, moved, verifiedAtMs)) === undefined ? undefined : timeRange.beforeMs
  })
  // Any segment of a range that was not deleted is left to the periodic sweep.
  yield* walkPeriods({ bucketSet: set.name, fromMs, beforeMs }, step, (value) => store.noteProgress({ name, value }))
})

/**
 * Deletes the source copies, except for those whose copy in a target is damaged, and returns their number. Returns
 * undefined if the segments were verified more than `zoneCheckValidMs` ago. They must then be verified again.
 */
const remove = (
  tiering: Tiering,
  { set, zone }: SourceCleaner,
  segments: ReadonlyArray<SegmentAddress>,
  verifiedAtMs: number
): Effect.Effect<number | undefined, CleanError> => {
  const isExpired = (): boolean => monotonicMsOf(tiering.engine.clock) - verifiedAtMs > tieringLimits.zoneCheckValidMs
  const { removed } = tiering
  const confirm: Deletion["confirm"] = (batch) =>
    Effect.map(filterUndamaged(tiering, set, batch), (some) => (isExpired() ? undefined : some))
  const deleted = (count: number): void => void (removed[zone.name] = (removed[zone.name] ?? 0) + count)
  return deleteCopies(
    { bucket: zone, batchSize: portLimits.deleteKeysMax, confirm, isRetried: false, deleted },
    segments
  )
}

/**
 * Deletes leftovers, and returns the creation time at which the next sweep starts. An agent's first sweep covers all
 * hours since the set's first segment. Later sweeps start at the oldest hour that still has a leftover, and always
 * cover the most recent hours. Leftovers are therefore found even after an outage that lasts for days.
 */
const sweep = Effect.fnUntraced(function* (
  tiering: Tiering,
  cleaner: SourceCleaner,
  beforeMs: number
): Effect.fn.Return<number, CleanError> {
  const { set, swept } = cleaner
  let nextFromMs = beforeMs - tieringLimits.zoneHoursMax * HOUR_MS
  const fromMs = swept?.nextFromMs ?? (yield* findFirstSweepMs(tiering, set, beforeMs))
  for (const { hourMs, prefix, isOver } of hoursOf(set.name, Math.max(0, fromMs), beforeMs)) {
    const stays = sweepHour(tiering, cleaner, prefix, beforeMs)
    // A directory bucket may refuse to list the newest hour because it has too many objects (`InvalidRequest`). That
    // hour's segments are deleted by key in the meantime.
    const isLeft = yield* isOver
      ? stays
      : Effect.catch(stays, (error) => (error.reason === "InvalidRequest" ? Effect.succeed(true) : Effect.fail(error)))
    if (isLeft) nextFromMs = Math.min(nextFromMs, hourMs)
  }
  return nextFromMs
})

/**
 * Returns the creation time at which an agent's first sweep starts. It is `zoneHoursMax` hours before the first segment
 * list, because segments that were never committed may be older than that list.
 */
const findFirstSweepMs = Effect.fnUntraced(function* (tiering: Tiering, set: MovingSet, beforeMs: number) {
  const firstMs = yield* readFirstPeriodMs(tiering, [set.name], { beforeMs })
  return Math.min(firstMs, beforeMs) - tieringLimits.zoneHoursMax * HOUR_MS
})

/** Sweeps one hour, and returns whether any object remains that is old enough to be deleted. */
const sweepHour = Effect.fnUntraced(function* (
  tiering: Tiering,
  cleaner: SourceCleaner,
  prefix: string,
  beforeMs: number
): Effect.fn.Return<boolean, CleanError> {
  const { set, zone } = cleaner
  const limit = portLimits.listKeysMax
  let isLeft = false
  let after: string | undefined
  while (true) {
    const heads: ReadonlyArray<ObjectHead> = yield* listPage(zone, prefix, after)
    const { old, isEnd } = oldKeysOf(set.name, heads, beforeMs)
    const verifiedAtMs = monotonicMsOf(tiering.engine.clock)
    const deletable = yield* verifyLeftovers(tiering, set, old)
    const removed = yield* remove(tiering, cleaner, deletable, verifiedAtMs)
    if (removed === undefined) continue
    isLeft ||= removed < old.length
    if (isEnd || heads.length < limit) return isLeft
    after = heads.at(-1)!.key
  }
})

/**
 * Verifies that the tiering targets have a segment, immediately before its source copies are deleted.
 *
 * A target's copy may have been lost since its progress was recorded, through a disk failure, an operator or a
 * lifecycle rule. The source copy may then be the last one. It is not deleted, and the missing copy is recorded, so
 * that repair copies the segment again.
 *
 * Invariants:
 * - The referenced segments are read from the log state first, and from the database's segment lists second.
 * - If the log does not refer to a segment and a target lacks it, the segment is deleted only if no bucket was used
 *   with a later log (docs/internals/decisions/0018).
 * - A segment that a salvage has skipped is not deleted, because it may have the only copy of acknowledged records.
 * - A copy that is recorded as damaged is treated as missing, even if it has the right size.
 *
 * Returns the segments that all targets have, and the range that it checked. It stops early when it
 * has read as many segments as may be held in memory.
 */
const verifyTimeRange = Effect.fnUntraced(function* (
  tiering: Tiering,
  set: MovingSet,
  residents: ReadonlyArray<ResidentSegment>,
  from: TimeRange
): Effect.fn.Return<{ readonly timeRange: TimeRange; readonly moved: ReadonlyArray<SegmentAddress> }, CleanError> {
  const { timeRange, expected: all } = yield* readSegments(tiering, residents, from)
  const expected = all.filter(({ address }) => !tiering.isAbandoned(address))
  const rows: Array<MissingCopy> = []
  for (const target of expected.length === 0 ? [] : targetsOf(tiering, set)) {
    yield* compareRange(target, { timeRange, expected, orphansToMs: -1, isDue: () => true }, (findings) =>
      Effect.sync(() => {
        for (const finding of findings) {
          if (finding.kind === "missing" || finding.kind === "wrong-size")
            rows.push(rowOf(target.name, finding.segment))
        }
      })
    )
  }
  yield* record(tiering, rows)
  const lacking = new Set(rows.map(({ segmentId }) => segmentId))
  return { timeRange, moved: expected.map(({ address }) => address).filter(({ segmentId }) => !lacking.has(segmentId)) }
})

const targetsOf = ({ buckets }: Tiering, { moves }: MovingSet): ReadonlyArray<Bucket> =>
  buckets.filter(({ name }) => moves.to.includes(name))

/**
 * Returns the segments whose copies in the targets are not recorded as damaged. It accepts at most
 * `portLimits.deleteKeysMax` of them. It must be called immediately before a deletion, because damage is reported late:
 * readers start to read the targets only a minute before the source copies are deleted. It queries by segment id
 * instead of scanning `missing_copies`, because an outage leaves a row for every missed copy.
 */
const filterUndamaged = Effect.fnUntraced(function* (
  { engine }: Tiering,
  { moves }: MovingSet,
  segments: ReadonlyArray<SegmentAddress>
): Effect.fn.Return<ReadonlyArray<SegmentAddress>, MetadataError> {
  const rows = yield* engine.store.damagedCopies(segments.map(({ segmentId }) => segmentId))
  const damaged = new Set(rows.filter(({ bucket }) => moves.to.includes(bucket)).map(({ segmentId }) => segmentId))
  return segments.filter(({ segmentId }) => !damaged.has(segmentId))
})

/** Returns the leftovers that may be deleted. There are few of them, so each one is checked with its own request. */
const verifyLeftovers = Effect.fnUntraced(function* (
  tiering: Tiering,
  set: MovingSet,
  leftovers: OldKeys["old"]
): Effect.fn.Return<ReadonlyArray<SegmentAddress>, CleanError> {
  const { store, shard } = tiering
  const findLacking = Effect.fnUntraced(function* ({ address, head }: OldKeys["old"][number]) {
    const rows: Array<MissingCopy> = []
    for (const target of targetsOf(tiering, set)) {
      if (yield* hasObject(target, head)) continue
      rows.push(rowOf(target.name, { address }))
    }
    return { address, rows }
  })
  const checked = yield* Effect.forEach(leftovers, findLacking, { concurrency: tieringLimits.movesAtOnce })
  const doubtful = checked.filter(({ rows }) => rows.length > 0)
  const addresses = doubtful.map(({ address }) => address)
  const referred = yield* findReferenced(tiering, addresses)
  const staying = doubtful.filter(({ address }) => referred.has(address.segmentId))
  const lost = staying.flatMap(({ rows }) => rows)
  yield* record(tiering, lost)
  const isAllKnown = staying.length === doubtful.length || (yield* hasNewestLog(tiering))
  const remaining = new Set(isAllKnown ? staying : doubtful)
  const gaps = remaining.size === doubtful.length ? [] : yield* readSkippedRanges(store, shard)
  for (const leftover of doubtful) if (isInRange(gaps, leftover.address)) remaining.add(leftover)
  // A segment that became garbage before it was copied to the targets stays in the source bucket until
  // `storage.free.delay.ms` has passed.
  for (const leftover of doubtful.filter((each) => !remaining.has(each))) {
    const { segmentId, createdAtMs } = leftover.address
    const range = { shard, bucketSet: set.name, fromMs: periodOf(createdAtMs), beforeMs: createdAtMs + 1 }
    if ((yield* readGarbageIds(store, range)).has(segmentId)) remaining.add(leftover)
  }
  return checked.flatMap((leftover) => (remaining.has(leftover) ? [] : [leftover.address]))
})

/** A lost bucket must not use up `zoneCheckValidMs`, because the other leftovers would then be verified again and again. */
const hasNewestLog = (tiering: Tiering): Effect.Effect<boolean> =>
  confirmedWithin(copyLimits.bucketCallMs, isNewestLog(tiering.store, withoutEvacuated(tiering)))

const hasObject = (target: Bucket, { key, objectBytes }: ObjectHead): Effect.Effect<boolean, ObjectStoreError> =>
  within(target, key, "head", copyLimits.bucketCallMs, target.store.head(key)).pipe(
    Effect.map((head) => head.objectBytes === objectBytes),
    Effect.catch((error) => (error.reason === "NotFound" ? Effect.succeed(false) : Effect.fail(error)))
  )

const record = Effect.fnUntraced(function* ({ engine }: Tiering, rows: ReadonlyArray<MissingCopy>) {
  yield* recordMissing(engine.store, rows)
  const [first] = rows
  if (first === undefined) return
  const fields = { movesTo: first.bucket, key: first.objectKey, count: rows.length }
  yield* logOnce(engine, `lost again ${first.objectKey}`, logEvent("tiering.copy_missing", fields))
})
