/**
 * Records in the database the time ranges (gaps) in which a recovery could not restore some segments. Those segments
 * are "left out", and a later invocation of the recovery can still restore them.
 *
 * The log cannot commit a segment that is older than the orphan horizon (invariant 8). So a later invocation lists the
 * recorded time ranges again. For each segment in those ranges that the log does not refer to, that invocation commits
 * a copy with a new id and time. If such a segment needs no further attempt to restore it, for example because it has
 * only duplicates, it is marked as settled.
 *
 * Each loss of log entries has a number (core/log/tail/log-history.ts) and one time range of each kind. Its ends are
 * progress values, which can only grow. That is sufficient, because a recovery finds its gaps in chronological order.
 */
import { Effect } from "effect"
import { isPackId } from "#core/log/features/inline/format.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { readLosses } from "#core/log/tail/log-history.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { bucketMembersOf } from "#regions/bucket-members.ts"
import { isMemberOf } from "../quorum/expected-buckets.ts"
import { readExpectations } from "#replication/copies/expected.ts"
import { type Stores } from "./segment-loader.ts"
import { listSegments, type StoredSegment, type TimeRange } from "./unknown-segments.ts"

type Store = MetadataStore["Service"]

/**
 * In an `unsearched` range, a bucket was unavailable that matters only if a placement changed after the backup
 * (witnesses.ts). A later invocation searches it only on request. Without such a change it would find only failed
 * writes, and would append them after their retries.
 */
export type GapKind = "gap" | "unsearched"

export const ALL_GAP_KINDS: ReadonlyArray<GapKind> = ["gap", "unsearched"]

const endName = (kind: GapKind, shard: number, loss: number, end: keyof TimeRange): string =>
  `recovery/${kind}/${shard}/${loss}/${end}`
const settledName = (segmentId: Uuid): string => `recovery/settled/${segmentId}`

/** Extends the recorded time range of the current loss of log entries. */
export const noteGap = Effect.fnUntraced(function* (
  store: Store,
  shard: number,
  { fromMs, untilMs }: TimeRange,
  kind: GapKind = "gap"
): Effect.fn.Return<void, MetadataError> {
  const { found } = yield* readLosses(store, shard)
  yield* store.noteProgress({ name: endName(kind, shard, found, "untilMs"), value: untilMs })
  const fromName = endName(kind, shard, found, "fromMs")
  if ((yield* store.progress(fromName)) === 0) yield* store.noteProgress({ name: fromName, value: Math.max(1, fromMs) })
})

export const readGaps = Effect.fnUntraced(function* (
  store: Store,
  shard: number,
  kinds: ReadonlyArray<GapKind>
): Effect.fn.Return<ReadonlyArray<TimeRange>, MetadataError> {
  const ranges: Array<TimeRange> = []
  const { found } = yield* readLosses(store, shard)
  for (let loss = 1; loss <= found; loss += 1) {
    for (const kind of kinds) {
      const fromMs = yield* store.progress(endName(kind, shard, loss, "fromMs"))
      if (fromMs > 0) ranges.push({ fromMs, untilMs: yield* store.progress(endName(kind, shard, loss, "untilMs")) })
    }
  }
  return ranges
})

/** Returns the number of the first loss whose recovery has left a gap, or undefined if none has. */
export const findFirstLossWithGap = Effect.fnUntraced(function* (
  store: Store,
  shard: number
): Effect.fn.Return<number | undefined, MetadataError> {
  const { found } = yield* readLosses(store, shard)
  for (let loss = 1; loss <= found; loss += 1) {
    for (const kind of ALL_GAP_KINDS) if ((yield* store.progress(endName(kind, shard, loss, "fromMs"))) > 0) return loss
  }
  return undefined
})

export const isInGap = (gaps: ReadonlyArray<TimeRange>, { createdAtMs }: SegmentAddress): boolean =>
  gaps.some(({ fromMs, untilMs }) => fromMs <= createdAtMs && createdAtMs <= untilMs)

export const noteSettled = (store: Store, segmentId: Uuid): Effect.Effect<void, MetadataError> =>
  store.noteProgress({ name: settledName(segmentId), value: 1 })

/**
 * Returns the address for the copy of a segment that was left out. Its id is derived from the original id, so the log
 * recognizes the copy if the command stops before it marks the segment as settled.
 */
export const lateAddressOf = ({ segmentId, bucketSet }: SegmentAddress, createdAtMs: number): SegmentAddress => {
  const lastDigit = (Number.parseInt(segmentId.at(-1)!, 16) + 1) % 16
  return { segmentId: segmentId.slice(0, -1) + lastDigit.toString(16), createdAtMs, bucketSet }
}

export interface LeftOutParts extends Stores {
  /** The recorded time ranges that this invocation searches again. */
  readonly notedGaps: ReadonlyArray<TimeRange>
  /** Garbage collection may have deleted segments that were created at or before this time. */
  readonly collectedUntilMs: number
}

/**
 * Calls `take` with the segments that earlier recoveries left out and that are too old to be committed, oldest first.
 */
export const listLeftOut = Effect.fnUntraced(function* <E>(
  parts: LeftOutParts,
  take: (segments: ReadonlyArray<StoredSegment>) => Effect.Effect<void, E>
) {
  const { store, state, buckets, notedGaps: gaps } = parts
  const fromMs = Math.min(...gaps.map((gap) => gap.fromMs))
  const untilMs = Math.min(Math.max(...gaps.map((gap) => gap.untilMs)), state.segments.forgottenMs)
  if (fromMs > untilMs) return
  const isReferenced = yield* makeReferenceCheck(parts, untilMs)
  const isLeftOut = Effect.fnUntraced(function* ({ address }: StoredSegment) {
    if (!isInGap(gaps, address) || isOutputId(address.segmentId) || isPackId(address.segmentId)) return false
    if (state.abandoned.has(address)) return false
    return !(yield* isReferenced(address)) && (yield* store.progress(settledName(address.segmentId))) === 0
  })
  yield* listSegments(buckets, { fromMs, untilMs }, (some) => Effect.flatMap(Effect.filter(some, isLeftOut), take))
})

/**
 * A bucket that is evacuated, or was at some time after the segment's creation, keeps segments that garbage collection
 * has deleted everywhere else. Restoring such a segment would repeat its records.
 */
export const mayBeCollected = (parts: LeftOutParts, { address, copies }: StoredSegment): boolean => {
  const set = parts.bucketSets.get(address.bucketSet)
  if (set === undefined || address.createdAtMs > parts.collectedUntilMs) return false
  const members = bucketMembersOf(parts.state)
  const joinedLater = (name: string): boolean =>
    set.name === QUORUM_SET && (members.get(name)?.sinceMs ?? 0) > address.createdAtMs
  return copies.every(({ bucket: { name } }) => !isMemberOf(set, name) || joinedLater(name))
}

/**
 * Returns a function that checks whether the log refers to a segment. That function must be called with the segments in
 * the order of their creation, because it caches the segment lists of only one time range for each set.
 */
const makeReferenceCheck = Effect.fnUntraced(function* ({ store, state }: LeftOutParts, untilMs: number) {
  const residents = Effect.succeed(yield* listResidentSegments(state))
  const source = { store, shard: state.shard, residents, nowMs: () => state.timeMs }
  const loaded = new Map<string, { readonly beforeMs: number; readonly ids: ReadonlySet<Uuid> }>()
  return Effect.fnUntraced(function* ({ segmentId, createdAtMs, bucketSet }: SegmentAddress) {
    if (createdAtMs >= (loaded.get(bucketSet)?.beforeMs ?? 0)) {
      const range = { bucketSet, fromMs: periodOf(createdAtMs), beforeMs: untilMs + 1 }
      const { timeRange, expected, garbage } = yield* readExpectations(source, range)
      const ids = new Set([...expected.map(({ address }) => address.segmentId), ...garbage])
      loaded.set(bucketSet, { beforeMs: timeRange.beforeMs ?? Infinity, ids })
    }
    return loaded.get(bucketSet)!.ids.has(segmentId)
  })
})
