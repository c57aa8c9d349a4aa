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
import { Effect, Schedule } from "effect"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { type TokenBucket } from "#core/model/token-bucket.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket, type ObjectHead, type ObjectStoreError } from "#core/ports/object-store.ts"
import { paced } from "#core/runtime/limiting.ts"
import { parseSegmentKey, type SegmentAddress, segmentKeyFirst, segmentKeyPrefix } from "#core/segment/segment-key.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { type ExpectedSegment, type TimeRange } from "./expected.ts"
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

type MergeOptions = ConstructorParameters<typeof ObjectMerge>[0]

/**
 * Lists a range of the bucket, and passes the findings of each page to `settle`. Memory holds only one page. Without a
 * `listRate`, the requests are not paced.
 */
export const compareRange = Effect.fnUntraced(function* <E>(
  bucket: Bucket,
  options: MergeOptions & { readonly listRate?: TokenBucket },
  settle: (findings: ReadonlyArray<Finding>, heads: ReadonlyArray<ObjectHead>) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | ObjectStoreError> {
  const merge = new ObjectMerge(options)
  for (let request = merge.request; request !== undefined; request = merge.request) {
    if (options.listRate !== undefined) yield* paced(options.listRate, 1)
    const heads = yield* withRetries(listPage(bucket, request.prefix, request.after))
    yield* settle(merge.page(heads), heads)
  }
})

/** Lists up to `portLimits.listKeysMax` objects. A shorter page is the last one. */
export const listPage = (
  bucket: Bucket,
  prefix: string,
  after: string | undefined
): Effect.Effect<ReadonlyArray<ObjectHead>, ObjectStoreError> => {
  const list = bucket.store.list({ prefix, limit: portLimits.listKeysMax, ...(after === undefined ? {} : { after }) })
  return within(bucket, prefix, "list", copyLimits.bucketCallMs, list)
}

/** Retries a request, because a long walk should not fail on one lost request. */
export const withRetries = <A>(call: Effect.Effect<A, ObjectStoreError>): Effect.Effect<A, ObjectStoreError> =>
  Effect.retry(call, {
    while: ({ isRetryable }) => isRetryable,
    times: scrubLimits.scrubAttemptsMax - 1,
    schedule: Schedule.spaced(scrubLimits.scrubRetryMs)
  })

/**
 * Compares one bucket's objects in a time range with the expected segments. The pages of the listing must arrive in key
 * order.
 */
export class ObjectMerge {
  readonly #timeRange: TimeRange
  readonly #expected: ReadonlyArray<ExpectedSegment>
  readonly #garbage: ReadonlySet<Uuid> | undefined
  readonly #orphansToMs: number
  readonly #isDue: (segment: ExpectedSegment) => boolean
  /** The exclusive upper end of the range's keys, or undefined if the range extends to the end of the set. */
  readonly #endKey: string | undefined
  #next = 0
  #afterKey: string
  #isOver = false

  /**
   * `orphansToMs` is -1 if no object may be classified as an orphan. `isDue` returns whether the bucket should have a
   * segment.
   */
  constructor(options: {
    readonly timeRange: TimeRange
    readonly expected: ReadonlyArray<ExpectedSegment>
    readonly garbage?: ReadonlySet<Uuid>
    readonly orphansToMs: number
    readonly isDue: (segment: ExpectedSegment) => boolean
  }) {
    const { bucketSet, fromMs, beforeMs } = options.timeRange
    this.#timeRange = options.timeRange
    this.#expected = options.expected
    this.#garbage = options.garbage
    this.#orphansToMs = options.orphansToMs
    this.#isDue = options.isDue
    this.#afterKey = fromMs === 0 ? segmentKeyPrefix(bucketSet) : segmentKeyFirst({ bucketSet, createdAtMs: fromMs })
    this.#endKey = beforeMs === undefined ? undefined : segmentKeyFirst({ bucketSet, createdAtMs: beforeMs })
  }

  /** The next list request, or undefined if the range is finished. */
  get request(): { readonly prefix: string; readonly after: string; readonly limit: number } | undefined {
    if (this.#isOver) return undefined
    return { prefix: segmentKeyPrefix(this.#timeRange.bucketSet), after: this.#afterKey, limit: portLimits.listKeysMax }
  }

  /** Processes the response to `request`. */
  page(heads: ReadonlyArray<ObjectHead>): ReadonlyArray<Finding> {
    assert(!this.#isOver, "a page arrives only after it was requested")
    const findings: Array<Finding> = []
    for (const head of heads) {
      assert(head.key > this.#afterKey, "a list is in the order of its keys")
      if (this.#endKey !== undefined && head.key >= this.#endKey) {
        this.#isOver = true
        break
      }
      this.#afterKey = head.key
      this.#missingBefore(head.key, findings)
      findings.push(this.#decide(head))
    }
    this.#isOver ||= heads.length < portLimits.listKeysMax
    if (this.#isOver) this.#missingBefore(undefined, findings)
    return findings
  }

  #missingBefore(key: string | undefined, findings: Array<Finding>): void {
    for (let next = this.#expected[this.#next]; next !== undefined; next = this.#expected[this.#next]) {
      if (key !== undefined && next.objectKey >= key) return
      if (this.#isDue(next)) findings.push({ kind: "missing", segment: next })
      this.#next++
    }
  }

  #decide(head: ObjectHead): Finding {
    const next = this.#expected[this.#next]
    if (next?.objectKey === head.key) {
      this.#next++
      if (!this.#isDue(next)) return { kind: "extra", segment: next }
      return next.segmentBytes === head.objectBytes
        ? { kind: "present", segment: next }
        : { kind: "wrong-size", segment: next, objectBytes: head.objectBytes }
    }
    const address = parseSegmentKey(head.key)
    if (address?.bucketSet !== this.#timeRange.bucketSet) return { kind: "foreign", head }
    if (this.#garbage?.has(address.segmentId) === true) return { kind: "garbage", head }
    return address.createdAtMs <= this.#orphansToMs ? { kind: "orphan", address, head } : { kind: "undecided", head }
  }
}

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
