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
 * - A segment that a recovery did not restore is not deleted, because a later recovery may still restore it.
 * - A copy that is recorded as damaged is treated as missing, even if it has the right size.
 */
import { Effect } from "effect"
import { type ListedSegment, periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectHead, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { logOnce } from "../copies/copy-engine.ts"
import { readGarbageIds } from "#replication/garbage-collection/garbage-lists.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { ALL_GAP_KINDS, isInGap, readGaps } from "../recovery/gap-notes.ts"
import { withoutEvacuated } from "../quorum/expected-buckets.ts"
import { recordMissing } from "../scrub/bucket-scrub.ts"
import { readLists } from "../scrub/expectations.ts"
import { isNewestLog } from "../scrub/restore-guard.ts"
import { type ExpectedSegment, ObjectMerge, expectedSegments } from "../scrub/scrub-plan.ts"
import { tieringLimits } from "./limits.ts"
import { type MovingSet, type OldKeys } from "./tiering-plan.ts"
import { type Tiering } from "./tiering-parts.ts"

/** Returns the set's segments that runs in memory refer to. */
export const listResidentSegments = (
  { referenced }: Tiering,
  set: MovingSet,
  beforeMs: number
): Effect.Effect<ReadonlyArray<ListedSegment>> =>
  Effect.map(referenced, ({ segments }) =>
    [...segments].filter(({ bucketSet, createdAtMs }) => bucketSet === set.name && createdAtMs < beforeMs)
  )

/**
 * Returns the keys of the segments that all targets have, and the time up to which it checked. It stops early when it
 * has read as many segments as may be held in memory.
 */
export const verifyTimeRange = Effect.fnUntraced(function* (
  tiering: Tiering,
  timeRange: {
    readonly set: MovingSet
    readonly residents: ReadonlyArray<ListedSegment>
    readonly fromMs: number
    readonly beforeMs: number
  }
): Effect.fn.Return<
  { readonly beforeMs: number; readonly movedKeys: ReadonlyArray<string> },
  MetadataError | ObjectStoreError
> {
  const { set, residents, fromMs } = timeRange
  const wanted = { bucketSet: set.name, fromMs, beforeMs: timeRange.beforeMs }
  const lists = yield* readLists(tiering.engine.store, tiering.shard, wanted)
  const beforeMs = lists.beforeMs ?? timeRange.beforeMs
  const resident = residents.filter(({ createdAtMs }) => createdAtMs >= fromMs && createdAtMs < beforeMs)
  const expected = expectedSegments(set.name, [...lists.listed, ...resident]).filter(
    ({ address }) => !tiering.isAbandoned(address)
  )
  const lacking = new Set<Uuid>()
  const rows: Array<MissingCopy> = []
  for (const target of targetsOf(tiering, set)) {
    for (const { address, objectKey } of yield* findMissing(target, { ...wanted, beforeMs }, expected)) {
      lacking.add(address.segmentId)
      rows.push({ segmentId: address.segmentId, objectKey, bucket: target.name })
    }
  }
  yield* record(tiering, rows)
  const moved = expected.filter(({ address }) => !lacking.has(address.segmentId))
  return { beforeMs, movedKeys: moved.map(({ objectKey }) => objectKey) }
})

const targetsOf = ({ buckets }: Tiering, { moves }: MovingSet): ReadonlyArray<Bucket> =>
  buckets.filter(({ name }) => moves.to.includes(name))

/**
 * Returns the keys whose copies in the targets are not recorded as damaged. It accepts at most
 * `portLimits.deleteKeysMax` keys. It must be called immediately before a deletion, because damage is reported late:
 * readers start to read the targets only a minute before the source copies are deleted. It queries by segment id
 * instead of scanning `missing_copies`, because an outage leaves a row for every missed copy.
 */
export const filterUndamaged = Effect.fnUntraced(function* (
  { engine }: Tiering,
  { moves }: MovingSet,
  keys: ReadonlyArray<string>
): Effect.fn.Return<ReadonlyArray<string>, MetadataError> {
  const ids = keys.map((key) => parseSegmentKey(key)!.segmentId)
  const rows = yield* engine.store.damagedCopies(ids)
  const damaged = new Set(rows.filter(({ bucket }) => moves.to.includes(bucket)).map(({ segmentId }) => segmentId))
  return keys.filter((_, index) => !damaged.has(ids[index]!))
})

/** Returns the expected segments that a listing of the bucket omits or shows with a different size. */
const findMissing = Effect.fnUntraced(function* (
  target: Bucket,
  timeRange: { readonly bucketSet: string; readonly fromMs: number; readonly beforeMs: number },
  expected: ReadonlyArray<ExpectedSegment>
): Effect.fn.Return<ReadonlyArray<ExpectedSegment>, ObjectStoreError> {
  if (expected.length === 0) return []
  const merge = new ObjectMerge({ timeRange, expected, orphansToMs: -1, isDue: () => true })
  const lacking: Array<ExpectedSegment> = []
  for (let request = merge.request; request !== undefined; request = merge.request) {
    const heads = yield* within(target, request.prefix, "list", tieringLimits.zoneCallMs, target.store.list(request))
    for (const finding of merge.page(heads)) {
      if (finding.kind === "missing" || finding.kind === "wrong-size") lacking.push(finding.segment)
    }
  }
  return lacking
})

/**
 * Returns the keys of the leftovers that may be deleted. There are few leftovers, so each one is checked with its own
 * request.
 */
export const verifyLeftovers = Effect.fnUntraced(function* (
  tiering: Tiering,
  set: MovingSet,
  leftovers: OldKeys["old"]
): Effect.fn.Return<ReadonlyArray<string>, MetadataError | ObjectStoreError> {
  const rows = new Map<string, ReadonlyArray<MissingCopy>>()
  const verify = Effect.fnUntraced(function* ({ address, head }: OldKeys["old"][number]) {
    const lacking: Array<MissingCopy> = []
    for (const target of targetsOf(tiering, set)) {
      if (yield* hasObject(target, head)) continue
      lacking.push({ segmentId: address.segmentId, objectKey: head.key, bucket: target.name })
    }
    if (lacking.length > 0) rows.set(head.key, lacking)
  })
  yield* Effect.forEach(leftovers, verify, { concurrency: tieringLimits.movesAtOnce, discard: true })
  const doubtful = leftovers.filter(({ head }) => rows.has(head.key))
  const referred = yield* findReferenced(
    tiering,
    set,
    new Map(doubtful.map((each) => [each.address.segmentId, each.address]))
  )
  const staying = doubtful.filter(({ address }) => referred.has(address.segmentId))
  const lost = staying.flatMap(({ head }) => rows.get(head.key) ?? [])
  yield* record(tiering, lost)
  const isAllKnown = staying.length === doubtful.length || (yield* hasNewestLog(tiering))
  const remaining = new Set(isAllKnown ? staying : doubtful)
  const gaps =
    remaining.size === doubtful.length ? [] : yield* readGaps(tiering.engine.store, tiering.shard, ALL_GAP_KINDS)
  for (const leftover of doubtful) if (isInGap(gaps, leftover.address)) remaining.add(leftover)
  // A segment that became garbage before it was copied to the targets stays in the source bucket until
  // `storage.free.delay.ms` has passed.
  for (const leftover of doubtful.filter((each) => !remaining.has(each))) {
    const { segmentId, createdAtMs } = leftover.address
    const range = {
      shard: tiering.shard,
      bucketSet: set.name,
      fromMs: periodOf(createdAtMs),
      beforeMs: createdAtMs + 1
    }
    if ((yield* readGarbageIds(tiering.engine.store, range)).has(segmentId)) remaining.add(leftover)
  }
  return leftovers.flatMap((leftover) => (remaining.has(leftover) ? [] : [leftover.head.key]))
})

/** A lost bucket must not use up `zoneCheckValidMs`, because the other leftovers would then be verified again and again. */
const hasNewestLog = (tiering: Tiering): Effect.Effect<boolean> =>
  Effect.timeoutOrElse(isNewestLog(tiering.engine.store, withoutEvacuated(tiering)), {
    duration: tieringLimits.zoneCallMs,
    orElse: () => Effect.succeed(false)
  })

const hasObject = (target: Bucket, { key, objectBytes }: ObjectHead): Effect.Effect<boolean, ObjectStoreError> =>
  within(target, key, "head", tieringLimits.zoneCallMs, target.store.head(key)).pipe(
    Effect.map((head) => head.objectBytes === objectBytes),
    Effect.catch((error) => (error.reason === "NotFound" ? Effect.succeed(false) : Effect.fail(error)))
  )

/** Returns those of the given segments that may be referenced. */
export const findReferenced = Effect.fnUntraced(function* (
  tiering: Tiering,
  set: MovingSet,
  wanted: ReadonlyMap<Uuid, SegmentAddress>
): Effect.fn.Return<ReadonlySet<Uuid>, MetadataError> {
  if (wanted.size === 0) return new Set()
  const found = new Set<Uuid>()
  const keep = (referred: ReadonlyArray<ListedSegment>): void => {
    for (const { segmentId } of referred) {
      const address = wanted.get(segmentId)
      if (address !== undefined && !tiering.isAbandoned(address)) found.add(segmentId)
    }
  }
  keep(yield* listResidentSegments(tiering, set, Infinity))
  for (const fromMs of new Set([...wanted.values()].map(({ createdAtMs }) => periodOf(createdAtMs)))) {
    const timeRange = { bucketSet: set.name, fromMs, beforeMs: fromMs + limits.segmentListPeriodMs }
    keep((yield* readLists(tiering.engine.store, tiering.shard, timeRange)).listed)
  }
  return found
})

const record = Effect.fnUntraced(function* (
  { engine }: Tiering,
  rows: ReadonlyArray<MissingCopy>
): Effect.fn.Return<void, MetadataError> {
  yield* recordMissing(engine.store, rows)
  const [first] = rows
  if (first === undefined) return
  const fields = { movesTo: first.bucket, key: first.objectKey, count: rows.length }
  yield* logOnce(engine, `lost again ${first.objectKey}`, logEvent("tiering.copy_missing", fields))
})
