/**
 * Finds the present copies of a time range by listing a bucket, and classifies its objects: which are as expected,
 * which are missing, and which may be deleted.
 *
 * A listing is sorted by segment key, and so are the expected segments. The two are merged one time range and one page
 * at a time, so any number of segments can be processed.
 *
 * Invariants:
 * - An expected segment is never an orphan, whatever its creation time.
 * - An object is an orphan only if its key is a segment key of this set, it is not expected, and it was created at or
 *   before `orphansToMs`. Up to that time, every segment that can ever be referenced is known (docs/internals/decisions/0018).
 */
import { Array as Arr, Effect, Schedule } from "effect"
import { assert } from "#core/model/assert.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"
import { limits } from "#core/model/limits.ts"
import { type TokenBucket } from "#core/model/token-bucket.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket, type ObjectHead, type ObjectStoreError } from "#core/ports/object-store.ts"
import { paced } from "#core/runtime/limiting.ts"
import { parseSegmentKey, type SegmentAddress, segmentKeyFirst, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { type Expectations, type ExpectedSegment } from "./expected.ts"
import { copyLimits, scrubLimits } from "./limits.ts"

export type Finding =
  | { readonly kind: "missing"; readonly segment: ExpectedSegment }
  /** The object exists and has the right size. */
  | { readonly kind: "present"; readonly segment: ExpectedSegment }
  /** The segment should exist, but need not be in this bucket. Tiering decides when it is deleted from this bucket. */
  | { readonly kind: "extra"; readonly segment: ExpectedSegment }
  | { readonly kind: "wrong-size"; readonly segment: ExpectedSegment; readonly objectBytes: number }
  | { readonly kind: "orphan"; readonly address: SegmentAddress; readonly head: ObjectHead }
  /**
   * The scrub has found no reference to the segment, but cannot prove that it is an orphan. A reference may exist, or
   * may have existed until recently.
   */
  | { readonly kind: "undecided"; readonly head: ObjectHead }
  /** Garbage collection deletes the segment after `storage.free.delay.ms`. */
  | { readonly kind: "garbage"; readonly head: ObjectHead }
  /** The key is not a segment key, or belongs to another set. */
  | { readonly kind: "foreign"; readonly head: ObjectHead }

interface Comparison extends Pick<Expectations, "timeRange" | "expected" | "orphansToMs"> {
  readonly garbage?: Expectations["garbage"]
  /** Returns whether the bucket should have the segment. */
  readonly isDue: (segment: ExpectedSegment) => boolean
  /** Without a rate, the requests are not paced. */
  readonly listRate?: TokenBucket
}

/** Lists a range of the bucket, and passes the findings of each page to `settle`. Memory holds only one page. */
export const compareRange = Effect.fnUntraced(function* <E>(
  bucket: Bucket,
  comparison: Comparison,
  settle: (findings: ReadonlyArray<Finding>, heads: ReadonlyArray<ObjectHead>) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | ObjectStoreError> {
  const { timeRange, expected, isDue, listRate } = comparison
  const { bucketSet, fromMs, beforeMs } = timeRange
  const prefix = segmentKeyPrefix(bucketSet)
  const endKey = beforeMs === undefined ? undefined : segmentKeyFirst({ bucketSet, createdAtMs: beforeMs })
  let after = fromMs === 0 ? prefix : segmentKeyFirst({ bucketSet, createdAtMs: fromMs })
  for (let next = 0, isOver = false; !isOver;) {
    if (listRate !== undefined) yield* paced(listRate, 1)
    const heads = yield* withRetries(listPage(bucket, prefix, after))
    const inRange = Arr.takeWhile(heads, ({ key }) => endKey === undefined || key < endKey)
    const findings: Array<Finding> = []
    const passMissing = (end: number): void => {
      for (; next < end; next++)
        if (isDue(expected[next]!)) findings.push({ kind: "missing", segment: expected[next]! })
    }
    for (const head of inRange) {
      assert(head.key > after, "a list is in the order of its keys")
      after = head.key
      passMissing(countWhile(expected, ({ objectKey }) => objectKey < head.key))
      findings.push(classify(comparison, head, expected[next]?.objectKey === head.key ? expected[next++] : undefined))
    }
    isOver = inRange.length < portLimits.listKeysMax
    if (isOver) passMissing(expected.length)
    yield* settle(findings, heads)
  }
})

/** `segment` is the expected segment with the object's key, if there is one. */
const classify = (comparison: Comparison, head: ObjectHead, segment: ExpectedSegment | undefined): Finding => {
  const { timeRange, garbage, orphansToMs, isDue } = comparison
  const { objectBytes } = head
  if (segment !== undefined) {
    if (!isDue(segment)) return { kind: "extra", segment }
    return segment.segmentBytes === objectBytes
      ? { kind: "present", segment }
      : { kind: "wrong-size", segment, objectBytes }
  }
  const address = parseSegmentKey(head.key)
  if (address?.bucketSet !== timeRange.bucketSet) return { kind: "foreign", head }
  if (garbage?.has(address.segmentId) === true) return { kind: "garbage", head }
  return address.createdAtMs <= orphansToMs ? { kind: "orphan", address, head } : { kind: "undecided", head }
}

/** Lists up to `portLimits.listKeysMax` objects. A shorter page is the last one. */
export const listPage = (
  bucket: Bucket,
  prefix: string,
  after: string | undefined
): Effect.Effect<ReadonlyArray<ObjectHead>, ObjectStoreError> => {
  const list = bucket.store.list({ prefix, limit: portLimits.listKeysMax, ...(after === undefined ? {} : { after }) })
  return within(bucket, prefix, "list", copyLimits.bucketCallMs, list)
}

/** Returns the keys of all pages. `listAfter` must request `portLimits.listKeysMax` objects. */
export const listAllKeys = Effect.fnUntraced(function* (
  listAfter: (key: string | undefined) => Effect.Effect<ReadonlyArray<ObjectHead>, ObjectStoreError>
): Effect.fn.Return<ReadonlyArray<string>, ObjectStoreError> {
  const keys: Array<string> = []
  while (true) {
    const heads = yield* listAfter(keys.at(-1))
    for (const { key } of heads) keys.push(key)
    if (heads.length < portLimits.listKeysMax) return keys
  }
})

/** Deletes up to `portLimits.deleteKeysMax` objects with one request. */
export const deleteKeys = (bucket: Bucket, keys: ReadonlyArray<string>): Effect.Effect<void, ObjectStoreError> =>
  within(bucket, keys[0]!, "delete", copyLimits.bucketCallMs, bucket.store.deleteMany(keys))

/** Retries a request, because a long walk should not fail on one lost request. */
export const withRetries = <A>(call: Effect.Effect<A, ObjectStoreError>): Effect.Effect<A, ObjectStoreError> =>
  Effect.retry(call, {
    while: ({ isRetryable }) => isRetryable,
    times: scrubLimits.scrubAttemptsMax - 1,
    schedule: Schedule.spaced(scrubLimits.scrubRetryMs)
  })

/**
 * If the key belongs to one of these sets, returns a key that sorts after all segments of that set. A listing that
 * continues after the returned key skips the set.
 */
export const afterSetOf = (key: string, bucketSets: Iterable<string>): string | undefined => {
  for (const bucketSet of bucketSets) {
    const prefix = segmentKeyPrefix(bucketSet)
    // This key sorts after all segment keys of the set, because none of them has a greater character or is longer.
    if (key.startsWith(prefix)) return prefix.padEnd(limits.objectKeyBytesMax, "z")
  }
  return undefined
}
