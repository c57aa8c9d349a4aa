/**
 * Lists the segments that a restored database may not know, from all buckets, in the order of their creation.
 *
 * Every bucket is listed for every bucket set, regardless of the quorum members in the restored log, because a bucket
 * may have joined after the backup. Segments are not filtered by their number of copies. That number does not show
 * whether a segment was acknowledged, because tiering deletes copies and buckets can be recreated. Only one page of
 * each listing is in memory at a time.
 */
import { Effect } from "effect"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import {
  parseSegmentKey,
  type SegmentAddress,
  segmentKeyFirst,
  segmentKeyPrefix,
  SEGMENTS_PREFIX
} from "#core/segment/segment-key.ts"
import { withRetries, afterSetOf } from "#replication/copies/present.ts"

export interface StoredSegment {
  readonly address: SegmentAddress
  readonly key: string
  readonly copies: ReadonlyArray<{ readonly bucket: Bucket; readonly bytes: number }>
}

/** A range of creation times. Both ends are included. */
export interface TimeRange {
  readonly fromMs: number
  readonly untilMs: number
}

/** Returns the creation times of the segments that the log can still commit. Older ones are committed already or never will be. */
export const committableRange = ({ segments, timeMs }: Pick<LogState, "segments" | "timeMs">): TimeRange => ({
  fromMs: Math.max(segments.forgottenMs + 1, timeMs - limits.orphanHorizonMs),
  untilMs: Infinity
})

/** The output of a rewrite only repeats records, and `region abandon` has ruled out that an abandoned segment is committed. */
export const isUnknown = (
  { segments, abandoned }: Pick<LogState, "segments" | "abandoned">,
  address: SegmentAddress
): boolean => !isOutputId(address.segmentId) && !segments.has(address.segmentId) && !abandoned.has(address)

export const bytesOf = ({ copies }: StoredSegment): number => Math.max(...copies.map(({ bytes }) => bytes))

interface Copy extends Pick<StoredSegment, "address" | "key"> {
  readonly bucket: Bucket
  readonly bytes: number
}

/** The listing of one bucket set in one bucket. */
interface Cursor {
  readonly bucket: Bucket
  readonly prefix: string
  /** The key after which the next page starts, or undefined if the listing has ended. */
  after: string | undefined
  page: ReadonlyArray<Copy>
}

/** Returns the next group of segments, which may be empty, or undefined after the last group. */
export type NextSegments = Effect.Effect<ReadonlyArray<StoredSegment> | undefined, ObjectStoreError>

/** Starts a listing of all buckets. Each segment appears once, with all its copies. */
export const openListing = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  { fromMs, untilMs }: TimeRange
): Effect.fn.Return<NextSegments, ObjectStoreError> {
  const sets = yield* Effect.forEach(buckets, listBucketSets, { concurrency: "unbounded" })
  const cursors = buckets.flatMap((bucket, index) =>
    sets[index]!.map((bucketSet): Cursor => {
      const after = segmentKeyFirst({ createdAtMs: fromMs, bucketSet })
      return { bucket, prefix: segmentKeyPrefix(bucketSet), after, page: [] }
    })
  )
  return Effect.suspend(() => readNextGroup(cursors, untilMs))
})

const readNextGroup = Effect.fnUntraced(function* (cursors: ReadonlyArray<Cursor>, untilMs: number) {
  if (cursors.every(({ after, page }) => after === undefined && page.length === 0)) return undefined
  yield* Effect.forEach(cursors, (cursor) => fillPage(cursor, untilMs), { concurrency: "unbounded", discard: true })
  // A listing with more pages may still return copies that are newer than the last copy of its current page. So only
  // the segments up to the oldest of those last copies are returned now, because all of their copies have been listed.
  const [last] = cursors.flatMap(({ after, page }) => (after === undefined ? [] : [page.at(-1)!])).sort(byCreation)
  const isDue = (copy: Copy): boolean => last === undefined || byCreation(copy, last) <= 0
  const due = cursors.flatMap(({ page }) => page.filter(isDue)).sort(byCreation)
  for (const cursor of cursors) cursor.page = cursor.page.filter((copy) => !isDue(copy))
  const byKey = Map.groupBy(due, ({ key }) => key)
  return Array.from(byKey, ([key, copies]): StoredSegment => ({ key, address: copies[0]!.address, copies }))
})

const fillPage = Effect.fnUntraced(function* (cursor: Cursor, untilMs: number) {
  const { bucket, prefix } = cursor
  while (cursor.page.length === 0 && cursor.after !== undefined) {
    const heads = yield* withRetries(bucket.store.list({ prefix, after: cursor.after, limit: portLimits.listKeysMax }))
    const copies = heads.flatMap(({ key, objectBytes: bytes }) => {
      const address = parseSegmentKey(key)
      return address === undefined ? [] : [{ address, key, bucket, bytes }]
    })
    cursor.page = copies.filter(({ address }) => address.createdAtMs <= untilMs)
    const isEnd = heads.length < portLimits.listKeysMax || cursor.page.length < copies.length
    cursor.after = isEnd ? undefined : heads.at(-1)!.key
  }
})

/** Lists the sets that have segments in the bucket, including sets that the topology file no longer declares. */
const listBucketSets = Effect.fnUntraced(function* ({ store }: Bucket) {
  const sets: Array<string> = []
  for (let after: string = SEGMENTS_PREFIX; ;) {
    const [head] = yield* withRetries(store.list({ prefix: SEGMENTS_PREFIX, after, limit: 1 }))
    if (head === undefined) return sets
    const address = parseSegmentKey(head.key)
    if (address !== undefined) sets.push(address.bucketSet)
    after = afterSetOf(head.key, sets) ?? head.key
  }
})

const byCreation = ({ address: left }: Pick<Copy, "address">, { address: right }: Pick<Copy, "address">): number =>
  left.createdAtMs - right.createdAtMs ||
  Number(left.segmentId > right.segmentId) - Number(left.segmentId < right.segmentId)
