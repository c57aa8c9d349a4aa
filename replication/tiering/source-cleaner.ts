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
 *   be referenced (verify-copies.ts). If a target lacks a segment, the missing copy is recorded for repair, and the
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
import { Array as Arr, Effect } from "effect"
import { periodOf } from "#core/log/format/segment-list.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectHead, type ObjectStoreError } from "#core/ports/object-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { incarnationName } from "../buckets/incarnation.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { logOnce } from "../copies/copy-engine.ts"
import { tieringLimits } from "./limits.ts"
import { HOUR_MS, type MovingSet, emptiedName, hoursOf, leavesBefore, movedName, oldKeysOf } from "./tiering-plan.ts"
import { listResidentSegments, filterUndamaged, verifyLeftovers, verifyTimeRange } from "./verify-copies.ts"
import { type Tiering } from "./tiering-parts.ts"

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
const readMovedThrough = Effect.fnUntraced(function* (
  { engine, incarnationOf }: Tiering,
  set: MovingSet
): Effect.fn.Return<number, MetadataError> {
  let movedMs = Infinity
  for (const bucket of set.moves.to) {
    const incarnation = incarnationOf(bucket)
    if (incarnation === undefined) return 0
    const name = movedName(set.name, incarnationName(bucket, incarnation))
    movedMs = Math.min(movedMs, yield* engine.store.progress(name))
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
  const residents = yield* listResidentSegments(tiering, set, beforeMs)
  for (let atMs = fromMs; atMs < beforeMs;) {
    const verifiedAtMs = monotonicMsOf(clock)
    const verified = yield* verifyTimeRange(tiering, { set, residents, fromMs: atMs, beforeMs })
    if ((yield* remove(tiering, cleaner, verified.movedKeys, verifiedAtMs)) === undefined) return
    atMs = verified.beforeMs
    // Any segment that was not deleted now is left to the periodic sweep.
    yield* store.noteProgress({ name, value: atMs })
  }
})

/**
 * Deletes the keys, except for those whose copy in a target is damaged, and returns the number of deleted keys. Returns
 * undefined if the keys were verified more than `zoneCheckValidMs` ago. They must then be verified again.
 */
const remove = Effect.fnUntraced(function* (
  tiering: Tiering,
  { set, zone }: SourceCleaner,
  keys: ReadonlyArray<string>,
  verifiedAtMs: number
): Effect.fn.Return<number | undefined, CleanError> {
  let removed = 0
  for (const batch of Arr.chunksOf(keys, portLimits.deleteKeysMax)) {
    const some = yield* filterUndamaged(tiering, set, batch)
    if (monotonicMsOf(tiering.engine.clock) - verifiedAtMs > tieringLimits.zoneCheckValidMs) return undefined
    if (some.length === 0) continue
    yield* within(zone, some[0]!, "delete", tieringLimits.zoneCallMs, zone.store.deleteMany(some))
    tiering.removed[zone.name] = (tiering.removed[zone.name] ?? 0) + some.length
    removed += some.length
  }
  return removed
})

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
const findFirstSweepMs = Effect.fnUntraced(function* (
  { engine, shard }: Tiering,
  set: MovingSet,
  beforeMs: number
): Effect.fn.Return<number, MetadataError> {
  const query = { shard, bucketSet: set.name, fromMs: 0, beforeMs, limit: 1 }
  const [first] = yield* engine.store.segmentLists(query)
  return (first?.periodMs ?? beforeMs) - tieringLimits.zoneHoursMax * HOUR_MS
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
    const list = zone.store.list({ prefix, limit, ...(after === undefined ? {} : { after }) })
    const heads: ReadonlyArray<ObjectHead> = yield* within(zone, prefix, "list", tieringLimits.zoneCallMs, list)
    const { old, isEnd } = oldKeysOf(set.name, heads, beforeMs)
    const verifiedAtMs = monotonicMsOf(tiering.engine.clock)
    const keys = yield* verifyLeftovers(tiering, set, old)
    const removed = yield* remove(tiering, cleaner, keys, verifiedAtMs)
    if (removed === undefined) continue
    isLeft ||= removed < old.length
    if (isEnd || heads.length < limit) return isLeft
    after = heads.at(-1)!.key
  }
})
