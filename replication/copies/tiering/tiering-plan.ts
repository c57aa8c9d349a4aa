/**
 * Decides how the progress of tiering is named, and which keys may be deleted [pure].
 *
 * Progress is a time, stored for each set and bucket:
 * - `moved/SET/BUCKET`: the target has every segment of the set that was created before this time and can ever be
 *   referenced. This value authorizes deletions. Its key includes the bucket's incarnation, so a new or replaced bucket
 *   starts from zero, and nothing is deleted until it has caught up.
 * - `emptied/SET/BUCKET`: the segments created before this time have been deleted from the source bucket. This value
 *   saves the cleaner from checking them again.
 */
import { periodOf } from "#core/log/format/segment-list.ts"
import { limits } from "#core/model/limits.ts"
import { type ObjectHead } from "#core/ports/object-store.ts"
import { parseSegmentKey, type SegmentAddress, segmentKeyFirst } from "#core/segment/segment-key.ts"
import { type BucketSetMoves, type TopologyBucketSet } from "#regions/topology/topology.ts"

export type MovingSet = TopologyBucketSet & { readonly moves: BucketSetMoves }

export const movingSets = (sets: Iterable<TopologyBucketSet>): ReadonlyArray<MovingSet> =>
  [...sets].filter((set): set is MovingSet => set.moves !== undefined)

export const movedName = (set: string, bucket: string): string => `moved/${set}/${bucket}`
export const emptiedName = (set: string, bucket: string): string => `emptied/${set}/${bucket}`

/**
 * Returns the creation time before which segments may be deleted from the source buckets. `movedMs` is the lowest
 * progress among the targets.
 */
export const leavesBefore = (set: MovingSet, movedMs: number, nowMs: number): number =>
  Math.max(0, Math.min(movedMs, periodOf(Math.max(0, nowMs - set.moves.holdMs - limits.zoneGraceMs))))

/** Yields the hourly directories of the set's segments that were created from `fromMs` up to `beforeMs`. */
export function* hoursOf(
  set: string,
  fromMs: number,
  beforeMs: number
): Generator<{
  readonly hourMs: number
  readonly prefix: string
  /** True if the whole hour is before `beforeMs`. */
  readonly isOver: boolean
}> {
  for (let hourMs = fromMs - (fromMs % HOUR_MS); hourMs < beforeMs; hourMs += HOUR_MS) {
    const key = segmentKeyFirst({ bucketSet: set, createdAtMs: hourMs })
    yield { hourMs, prefix: key.slice(0, key.lastIndexOf("/") + 1), isOver: hourMs + HOUR_MS <= beforeMs }
  }
}

export const HOUR_MS = 3_600_000

/**
 * The old segments in one page of a listing, which is sorted by creation time. Keys that are not segment keys are
 * skipped.
 */
export interface OldKeys {
  readonly old: ReadonlyArray<{ readonly address: SegmentAddress; readonly head: ObjectHead }>
  /** True if all following keys belong to younger segments. */
  readonly isEnd: boolean
}

export const oldKeysOf = (set: string, heads: ReadonlyArray<ObjectHead>, beforeMs: number): OldKeys => {
  const old: Array<OldKeys["old"][number]> = []
  for (const head of heads) {
    const address = parseSegmentKey(head.key)
    if (address?.bucketSet !== set) continue
    if (address.createdAtMs >= beforeMs) return { old, isEnd: true }
    old.push({ address, head })
  }
  return { old, isEnd: false }
}
