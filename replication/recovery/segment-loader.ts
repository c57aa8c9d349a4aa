/**
 * Reads a segment for a recovery, makes it durable, and builds the command that commits it.
 *
 * One valid copy is enough to restore a segment. The segment may never have been acknowledged, but the recovery cannot
 * find that out. Restoring an unacknowledged record is acceptable, because any retry of a producer can cause an extra
 * record too.
 */
import { Effect, Result } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { summarizeSegment } from "#core/segment/segment-summary.ts"
import { type BucketSets, countFailureDomains, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { isMemberOf } from "../quorum/expected-buckets.ts"
import { withRetries } from "#replication/copies/present.ts"
import { type FoundSegment, foundSegmentOf, withAddress } from "./found-segment.ts"
import { recoveryLimits } from "./limits.ts"
import { bytesOf, type StoredSegment } from "./unknown-segments.ts"

/** What the steps of a recovery read and change. */
export interface Stores {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
  readonly bucketSets: BucketSets
  /** The buckets that are available. */
  readonly buckets: ReadonlyArray<Bucket>
}

export interface LoaderParts extends Pick<Stores, "bucketSets" | "buckets"> {
  /** A dry run writes nothing. */
  readonly isDryRun: boolean
}

export type Reading<A> = Effect.fn.Return<A, ObjectStoreError | RecoveryFailed>
export type Checking<A> = Effect.fn.Return<A, MetadataError | ObjectStoreError | RecoveryFailed>

/**
 * Returns the segment, or the reason why it cannot be restored. If `as` is given, the function writes a copy under that
 * address and returns the command for the copy.
 */
export const loadSegment = Effect.fnUntraced(function* (
  parts: LoaderParts,
  stored: StoredSegment,
  as?: SegmentAddress
): Reading<OrProblem<FoundSegment>> {
  const set = parts.bucketSets.get(stored.address.bucketSet)
  if (set === undefined) return `the topology file has no bucket set ${stored.address.bucketSet}`
  const read = yield* readValidCopy(stored)
  if (typeof read === "string") return read
  const { summary, validBuckets } = read
  const address = as ?? stored.address
  const bytes = as === undefined ? read.bytes : withAddress(read.bytes, as)
  const ackedBuckets = yield* makeDurable(parts, { address, bytes, validBuckets: as === undefined ? validBuckets : [] })
  const command = { kind: "commit-segment", ...address, ackedBuckets, ...summary } as const
  return foundSegmentOf(command, stored, bytes)
})

/**
 * Fails if a bucket that may have a valid copy does not respond, because an outage is not a reason to discard records.
 */
export const readValidCopy = Effect.fnUntraced(function* ({ key, copies }: StoredSegment) {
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
      return { bytes, summary, validBuckets: intact.map((copy) => copy.bucket) }
    }
  }
  if (failure !== undefined) return yield* failure
  const details = Array.from(problems, ([{ name }, problem]) => `${name}: ${problem}`)
  return `no available bucket has a valid copy (${details.join("; ")})`
})

/** Reads a segment again that `loadSegment` has already found valid. */
export const readAgain = Effect.fnUntraced(function* (stored: StoredSegment): Reading<Buffer> {
  if (stored.unwritten !== undefined) return stored.unwritten
  const read = yield* readValidCopy(stored)
  return typeof read === "string" ? yield* new RecoveryFailed({ message: `${stored.key}: ${read}` }) : read.bytes
})

/**
 * Returns whether the valid copies are durable. One copy in a bucket of `movesTo` is enough, because tiering copies
 * only committed segments there, and then deletes their other copies. Otherwise a write quorum is needed.
 */
const isDurable = (set: TopologyBucketSet, validBuckets: ReadonlyArray<Bucket>): boolean => {
  if (validBuckets.some(({ name }) => set.moves?.to.includes(name) === true)) return true
  const members = validBuckets.filter(({ name }) => set.buckets.includes(name))
  return countFailureDomains(members, set.failureDomain) >= set.writes
}

/**
 * Writes the segment to further buckets until a quorum of its set has a copy (invariant 2). Returns the names of the
 * set's buckets that have a copy.
 */
export const makeDurable = Effect.fnUntraced(function* (
  { bucketSets, buckets, isDryRun }: LoaderParts,
  segment: { readonly address: SegmentAddress; readonly bytes: Buffer; readonly validBuckets: ReadonlyArray<Bucket> }
): Reading<ReadonlyArray<string>> {
  const set = bucketSets.get(segment.address.bucketSet)!
  const key = segmentKey(segment.address)
  const validBuckets = [...segment.validBuckets]
  for (const bucket of buckets) {
    if (isDurable(set, validBuckets)) break
    if (!set.buckets.includes(bucket.name) || validBuckets.includes(bucket)) continue
    if (!isDryRun) yield* putOrReplace(bucket, key, [segment.bytes])
    validBuckets.push(bucket)
  }
  if (isDurable(set, validBuckets)) return validBuckets.map(({ name }) => name).filter((name) => isMemberOf(set, name))
  const need = `${set.writes} of the buckets ${set.buckets.join(", ")} must be available`
  return yield* new RecoveryFailed({ message: `${key} cannot be made durable: ${need}` })
})

/**
 * Writes the object, or replaces it if it has other bytes. `chunks` must be the only valid content of the key, so an
 * existing object is either the result of an earlier PUT of `chunks` or a damaged copy.
 */
export const putOrReplace = (
  { store }: Bucket,
  key: string,
  chunks: ReadonlyArray<Uint8Array>
): Effect.Effect<void, ObjectStoreError> => {
  const replaceIfDamaged = () =>
    Effect.flatMap(store.get(key), ({ bytes }) =>
      bytes.equals(Buffer.concat(chunks)) ? Effect.void : store.replace(key, chunks)
    )
  return withRetries(
    Effect.catchIf(store.put(key, chunks), ({ reason }) => reason === "AlreadyExists", replaceIfDamaged)
  )
}

/** Returns how many of the first segments are read concurrently. */
export const groupLengthOf = (segments: ReadonlyArray<StoredSegment>, bytesMax: number): number => {
  const lengthMax = Math.min(segments.length, recoveryLimits.recoverySegmentsAtOnce)
  let bytes = bytesOf(segments[0]!)
  for (let length = 1; length < lengthMax; length += 1) {
    bytes += bytesOf(segments[length]!)
    if (bytes > bytesMax) return length
  }
  return lengthMax
}
