/**
 * Computes the timeouts of bucket requests.
 *
 * Deadlines and health thresholds assume requests of the usual size. But a produce request of 100 MiB creates a segment
 * of 100 MiB, possibly as a single block. With the usual deadline, that segment would be rejected on every attempt, or
 * worse, be acknowledged and never be readable. Large requests therefore get extra time.
 */
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { type Bucket, ObjectStoreError } from "#core/ports/object-store.ts"

export const extraPutMs = (segmentBytes: number): number => extraMs(segmentBytes - limits.segmentBytes)

export const extraGetMs = (readBytes: number): number => extraMs(readBytes - limits.blockBytes)

/**
 * Returns the extra time before a read is hedged. A block of up to `peerBlockBytesMax` gets no extra time, because
 * another agent may have requested the block and would time out. A larger read is slow from any bucket, and its hedge
 * would have to come from another region.
 */
export const extraHedgeMs = (readBytes: number): number => extraMs(readBytes - limits.peerBlockBytesMax)

const extraMs = (bytesBeyond: number): number =>
  Math.ceil((Math.max(0, bytesBeyond) * limits.storeCallMsPerMiB) / (1024 * 1024))

/** Fails with `TimedOut` if the bucket does not respond in time. */
export const within = <A>(
  bucket: Pick<Bucket, "name">,
  key: string,
  operation: ObjectStoreError["operation"],
  timeoutMs: number,
  call: Effect.Effect<A, ObjectStoreError>
): Effect.Effect<A, ObjectStoreError> => {
  const orElse = () => {
    const outcome = operation === "put" || operation === "delete" ? "indefinite" : "definite"
    const cause = new Error(`no response in ${timeoutMs} ms`)
    const fields = { outcome, operation, bucket: bucket.name, key, cause } as const
    return Effect.fail(new ObjectStoreError({ reason: "TimedOut", ...fields }))
  }
  return Effect.timeoutOrElse(call, { duration: timeoutMs, orElse })
}

/** A check that takes too long confirms nothing. */
export const confirmedWithin = (timeoutMs: number, check: Effect.Effect<boolean>): Effect.Effect<boolean> =>
  Effect.timeoutOrElse(check, { duration: timeoutMs, orElse: () => Effect.succeed(false) })
