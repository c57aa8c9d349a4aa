/**
 * Lists what salvages have kept in the buckets, in the order of creation: the copies of refused batches
 * (refused-keys.ts), and the unreferenced segments in skipped ranges (skipped-ranges.ts). Memory holds one page of each
 * listing, and the segment lists of one time range for each set.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { isPackId } from "#core/segment/segment-id.ts"
import { readExpectations, type ScrubSource } from "#replication/copies/expected.ts"
import { scrubLimits } from "#replication/copies/limits.ts"
import { parseRefusedKey, type Refusal, REFUSED_PREFIX } from "./refused-keys.ts"
import { isSkippedPack } from "./skipped-ranges.ts"
import { type NextSegments, openListing, type StoredSegment, type TimeRange } from "./unknown-segments.ts"

export interface KeptObject extends StoredSegment {
  /**
   * A `rewritten` segment is the output of a lost rewrite. A `salvaged` one is a readable pack, or the original of refused
   * batches, so each of its records is restored or in a refused copy.
   */
  readonly reason: Refusal | "skipped" | "rewritten" | "salvaged"
  /** False for a segment that the log may still commit, or that is not yet proven to be an orphan. */
  readonly isDeletable: boolean
}

type ListError = MetadataError | CommitLogError | ObjectStoreError

/** Returns the next objects of one listing, which may be none, or undefined at its end. */
type NextPage = Effect.Effect<ReadonlyArray<KeptObject> | undefined, ListError>

type KeptPlaces = { source: ScrubSource; buckets: ReadonlyArray<Bucket>; ranges: ReadonlyArray<TimeRange> }

/** Calls `take` with consecutive groups of objects. Each object appears once, with all its copies. */
export const listKept = Effect.fnUntraced(function* <E>(
  { source, buckets, ranges }: KeptPlaces,
  take: (objects: ReadonlyArray<KeptObject>) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | ListError> {
  const listings = (yield* Effect.forEach(buckets, openRefused)).flat()
  // The ranges of different losses can overlap.
  let coveredMs = 0
  for (const { fromMs, untilMs } of ranges.toSorted((left, right) => left.fromMs - right.fromMs)) {
    const listing = yield* openListing(buckets, { fromMs: Math.max(fromMs, coveredMs + 1), untilMs })
    listings.push(unreferencedOf(source, listing))
    coveredMs = Math.max(coveredMs, untilMs)
  }
  const cursors = new Set(listings.map((next) => ({ next, page: [] as Array<KeptObject> })))
  let group: Array<KeptObject> = []
  let previousId: Uuid | undefined
  while (true) {
    for (const cursor of cursors) {
      while (cursor.page.length === 0 && cursors.has(cursor)) {
        const page = yield* cursor.next
        if (page === undefined) cursors.delete(cursor)
        else cursor.page = page.toReversed()
      }
    }
    const [first] = Array.from(cursors, ({ page }) => page.at(-1)!).sort(byCreation)
    if (first === undefined) return yield* take(group)
    const copies = [...cursors].flatMap(({ page }) => (page.at(-1)!.key === first.key ? page.pop()!.copies : []))
    const isOriginal = first.reason === "skipped" && first.address.segmentId === previousId
    group.push({ ...first, copies, reason: isOriginal ? "salvaged" : first.reason })
    previousId = first.address.segmentId
    if (group.length < scrubLimits.scrubDeletesPerCall) continue
    yield* take(group)
    group = []
  }
})

/** The keys of refused copies sort before the key of their original. */
const byCreation = (left: KeptObject, right: KeptObject): number =>
  left.address.createdAtMs - right.address.createdAtMs ||
  (left.address.segmentId + left.key < right.address.segmentId + right.key ? -1 : 1)

/** Returns one listing for each set in the bucket, including sets that the topology no longer declares. */
const openRefused = Effect.fnUntraced(function* (
  bucket: Bucket
): Effect.fn.Return<ReadonlyArray<NextPage>, ObjectStoreError> {
  const listings: Array<NextPage> = []
  for (let after: string = REFUSED_PREFIX; ;) {
    const [head] = yield* bucket.store.list({ prefix: REFUSED_PREFIX, after, limit: 1 })
    if (head === undefined) return listings
    const set = parseRefusedKey(head.key)?.bucketSet
    if (set !== undefined) listings.push(refusedOf(bucket, `${REFUSED_PREFIX}${set}/`))
    // The names in a set start with a digit.
    after = set === undefined ? head.key : `${REFUSED_PREFIX}${set}/z`
  }
})

const refusedOf = (bucket: Bucket, prefix: string): NextPage => {
  let after = prefix
  return Effect.gen(function* () {
    const heads = yield* bucket.store.list({ prefix, after, limit: portLimits.listKeysMax })
    if (heads.length === 0) return undefined
    after = heads.at(-1)!.key
    return heads.flatMap(({ key, objectBytes: bytes }) => {
      const address = parseRefusedKey(key)
      return address ? [{ key, address, reason: address.reason, copies: [{ bucket, bytes }], isDeletable: true }] : []
    })
  })
}

/** Leaves out the segments that the log refers to, and those that garbage collection will delete. */
const unreferencedOf = (source: ScrubSource, listing: NextSegments): NextPage => {
  const bySet = new Map<string, { ids: ReadonlySet<Uuid>; beforeMs: number; orphansToMs: number }>()
  return Effect.gen(function* () {
    const segments = yield* listing
    if (segments === undefined) return undefined
    const kept: Array<KeptObject> = []
    for (const segment of segments) {
      const { segmentId, createdAtMs, bucketSet } = segment.address
      if (createdAtMs >= (bySet.get(bucketSet)?.beforeMs ?? 0)) {
        const range = { bucketSet, fromMs: periodOf(createdAtMs), beforeMs: undefined }
        const { timeRange, expected, garbage, orphansToMs } = yield* readExpectations(source, range)
        const ids = new Set([...expected.map(({ address }) => address.segmentId), ...garbage])
        bySet.set(bucketSet, { ids, beforeMs: timeRange.beforeMs ?? Infinity, orphansToMs })
      }
      const { ids, orphansToMs } = bySet.get(bucketSet)!
      if (ids.has(segmentId)) continue
      const isSalvaged = isPackId(segmentId) && !(yield* isSkippedPack(source.store, segmentId))
      const reason = isSalvaged ? "salvaged" : isOutputId(segmentId) ? "rewritten" : "skipped"
      kept.push({ ...segment, reason, isDeletable: createdAtMs <= orphansToMs })
    }
    return kept
  })
}
