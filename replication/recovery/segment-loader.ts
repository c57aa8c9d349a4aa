/**
 * Reads segments for a salvage, and makes them durable.
 *
 * One valid copy is enough. The segment may never have been acknowledged, but nothing shows that, and any retry of a
 * producer can cause an extra record too.
 */
import { Effect, Result } from "effect"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentSummary, summarizeSegment } from "#core/segment/segment-summary.ts"
import { hasQuorum, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { putOrReplace } from "../copies/any-copy.ts"
import { withRetries } from "../copies/present.ts"
import { isMemberOf } from "../quorum/expected-buckets.ts"
import { recoveryLimits } from "./limits.ts"
import { type SalvageParts } from "./salvage-parts.ts"
import { bytesOf, openListing, type StoredSegment, type TimeRange } from "./unknown-segments.ts"

export interface ValidCopy {
  readonly bytes: Buffer
  readonly summary: SegmentSummary
  readonly validBuckets: ReadonlyArray<Bucket>
}

export interface ReadSegment {
  readonly stored: StoredSegment
  /** A valid copy, or the reason why there is none. */
  readonly copy: OrProblem<ValidCopy>
}

/** Returns the next segment, or undefined after the last one. */
export type NextSegment = Effect.Effect<ReadSegment | undefined, ObjectStoreError>

/** Reads the wanted segments of a time range in the order of their creation, several at a time. */
export const openSegments = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>,
  range: TimeRange,
  isWanted: (stored: StoredSegment) => boolean
): Effect.fn.Return<NextSegment, ObjectStoreError> {
  const listNext = yield* openListing(buckets, range)
  const { bytesAtOnce, segmentsAtOnce } = recoveryLimits
  const weightOf = (stored: StoredSegment): number => Math.max(bytesOf(stored), bytesAtOnce / segmentsAtOnce)
  let unread: Array<ReadonlyArray<StoredSegment>> = []
  let read: Array<ReadSegment> = []
  return Effect.gen(function* () {
    while (read.length + unread.length === 0) {
      const listed = yield* listNext
      if (listed === undefined) return undefined
      unread = [...groupsWithin(listed.filter(isWanted), weightOf, bytesAtOnce)]
    }
    if (read.length === 0) read = yield* Effect.forEach(unread.shift()!, readSegment, { concurrency: "unbounded" })
    return read.shift()
  })
})

/** Fails if a bucket that may have a valid copy does not respond, because an outage is no reason to skip records. */
const readSegment = Effect.fnUntraced(function* (
  stored: StoredSegment
): Effect.fn.Return<ReadSegment, ObjectStoreError> {
  const { key, copies } = stored
  const problems = new Map<Bucket, string>()
  let failure: ObjectStoreError | undefined
  for (const { bucket } of copies) {
    // A copy is read twice before it is considered damaged, because the network may have damaged the first read.
    for (let attempt = 0; attempt < 2; attempt += 1) {
      const read = yield* Effect.result(withRetries(bucket.store.get(key)))
      if (Result.isFailure(read)) {
        const { reason } = read.failure
        if (reason === "NotFound" || reason === "Corrupt") problems.set(bucket, reason)
        else failure = read.failure
        break
      }
      const { bytes } = read.success
      const summary = summarizeSegment(bytes)
      if (typeof summary === "string") {
        problems.set(bucket, summary)
        continue
      }
      problems.delete(bucket)
      const intact = copies.filter((copy) => !problems.has(copy.bucket) && copy.bytes === bytes.length)
      return { stored, copy: { bytes, summary, validBuckets: intact.map((copy) => copy.bucket) } }
    }
  }
  if (failure !== undefined) return yield* failure
  const details = Array.from(problems, ([{ name }, problem]) => `${name}: ${problem}`)
  return { stored, copy: `no available bucket has a valid copy (${details.join("; ")})` }
})

interface StoredObject {
  readonly key: string
  readonly bytes: Buffer
  readonly validBuckets?: ReadonlyArray<Bucket>
}

/**
 * Writes the object to further buckets until a quorum of the set has it (invariant 2), and returns the names of the members
 * with a copy. The available buckets must include a quorum. One copy in a bucket of `movesTo` is enough, because tiering
 * copies only committed segments there, and then deletes their other copies.
 */
export const makeDurable = Effect.fnUntraced(function* (
  { buckets, isDryRun }: Pick<SalvageParts, "buckets" | "isDryRun">,
  set: TopologyBucketSet,
  { key, bytes, validBuckets = [] }: StoredObject
): Effect.fn.Return<ReadonlyArray<string>, ObjectStoreError> {
  const holders = [...validBuckets]
  const isMoved = holders.some(({ name }) => set.moves?.to.includes(name) === true)
  let failure: ObjectStoreError | undefined
  for (const bucket of buckets.filter((each) => set.buckets.includes(each.name) && !holders.includes(each))) {
    if (isMoved || hasQuorum(set, holders)) break
    const put = isDryRun ? Result.void : yield* Effect.result(putOrReplace(bucket, key, [bytes]))
    if (Result.isSuccess(put)) holders.push(bucket)
    else failure = put.failure
  }
  if (failure !== undefined && !hasQuorum(set, holders)) return yield* failure
  return holders.map(({ name }) => name).filter((name) => isMemberOf(set, name))
})
