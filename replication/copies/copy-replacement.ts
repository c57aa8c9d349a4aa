/**
 * Replaces a damaged copy of a segment with a valid copy from another bucket. No other part of an agent overwrites a
 * segment.
 *
 * The replacement respects invariant 1 (the bytes of a key never change), because it writes the bytes that were
 * originally acknowledged. The store replaces an object atomically. Whenever this code is interrupted, the bucket
 * therefore has either the damaged copy or the valid one.
 *
 * Invariants:
 * - Nothing is overwritten until a valid copy is in memory. That copy was read in full from another bucket, has passed
 *   all checks, and has the size that the log records.
 * - A copy is overwritten only if it is certainly damaged: two reads must return the same wrong bytes. Otherwise an
 *   agent whose network or memory corrupts everything that it reads would overwrite every copy.
 * - Before the overwrite, a row in `missing_copies` marks the copy as damaged, and the row stays until the valid copy
 *   is written. Other agents do not rely on the copy meanwhile (docs/internals/decisions/0018), and repair continues after a
 *   crash.
 */
import { Effect, Result } from "effect"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { withReserved } from "#core/runtime/limiting.ts"
import { within } from "#replication/quorum/timeouts.ts"
import {
  type CopyEngine,
  type CopyResult,
  failed,
  FOUND,
  isDamage,
  putInto,
  readTimeoutMsOf,
  validateSegment,
  withValidCopy
} from "./copy-engine.ts"
import { type ExpectedSegment } from "./expected.ts"

type CopyState =
  | { readonly kind: "valid" }
  | { readonly kind: "absent" }
  /** `isCut` is true if the GET response was shorter than the object, which indicates damage in transit. */
  | { readonly kind: "damaged"; readonly why: string; readonly bytes: Buffer | undefined; readonly isCut: boolean }
  | { readonly kind: "unknown"; readonly error: ObjectStoreError }

/** Reads the whole copy and checks it. */
export const verifyCopy = Effect.fnUntraced(function* (
  bucket: Bucket,
  { address, objectKey, segmentBytes }: ExpectedSegment
): Effect.fn.Return<CopyState> {
  const get = bucket.store.get(objectKey)
  const read = yield* Effect.result(within(bucket, objectKey, "get", readTimeoutMsOf(segmentBytes), get))
  if (Result.isFailure(read)) {
    const { reason, message } = read.failure
    if (reason === "NotFound") return { kind: "absent" }
    return isDamage(read.failure)
      ? { kind: "damaged", why: message, bytes: undefined, isCut: false }
      : { kind: "unknown", error: read.failure }
  }
  const { bytes, objectBytes } = read.success
  const why =
    bytes.length === segmentBytes
      ? yield* validateSegment(bytes, address)
      : `it has ${bytes.length} bytes instead of ${segmentBytes}`
  return why === undefined ? { kind: "valid" } : { kind: "damaged", why, bytes, isCut: bytes.length < objectBytes }
})

/** Returns `found` if the copy turns out to be valid, although it was reported as damaged. */
export const replaceCopy = Effect.fnUntraced(function* (
  engine: CopyEngine,
  segment: ExpectedSegment,
  target: Bucket
): Effect.fn.Return<CopyResult, MetadataError> {
  const { store, memory } = engine
  const { address, objectKey, segmentBytes } = segment
  // Both reads of the damaged copy are held in memory.
  const doubt = yield* withReserved(memory, segmentBytes * 2, verifyTwice(target, segment))
  if (doubt !== undefined) return doubt
  const row = { segmentId: address.segmentId, objectKey, bucket: target.name, isDamaged: true } as const
  yield* store.recordMissingCopies([row])
  const result = yield* withValidCopy(engine, address, target, (bytes, source) => {
    if (bytes.length === segmentBytes) return putInto(engine, address, target, bytes, "replacing")
    const why = `its copy has ${bytes.length} bytes instead of ${segmentBytes}`
    return Effect.succeed<CopyResult>({ kind: "damaged", bucket: source, why })
  })
  if (result.kind === "copied") yield* store.forgetMissingCopies([row])
  return result
})

/** Returns the reason why the copy must not be replaced, or undefined if it is certainly damaged or absent. */
const verifyTwice = Effect.fnUntraced(function* (
  target: Bucket,
  segment: ExpectedSegment
): Effect.fn.Return<CopyResult | undefined> {
  const first = yield* verifyCopy(target, segment)
  if (first.kind === "valid") return FOUND
  const second = yield* verifyCopy(target, segment)
  if (second.kind === "valid") return FOUND
  const unknown = first.kind === "unknown" ? first : second.kind === "unknown" ? second : undefined
  if (unknown !== undefined) return failed("target", target, unknown.error.message)
  if (first.kind === "absent" && second.kind === "absent") return undefined
  if (first.kind === "damaged" && second.kind === "damaged" && !first.isCut && !second.isCut) {
    const { bytes } = first
    const isSame = bytes === undefined ? second.bytes === undefined : second.bytes?.equals(bytes) === true
    if (isSame) return undefined
  }
  const why = "two reads of a damaged copy returned different results, so the stored copy may be valid"
  return failed("target", target, why)
})
