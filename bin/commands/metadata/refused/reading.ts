/** Reads kept objects from whichever bucket has a valid copy. */
import { Effect, Result } from "effect"
import { type ByteRange, type ObjectStoreError } from "#core/ports/object-store.ts"
import { decodeFooter, SEGMENT_TRAILER_BYTES, type SegmentIndex } from "#core/segment/segment-format.ts"
import { readTimeoutMsOf } from "#replication/copies/copy-engine.ts"
import { withRetries } from "#replication/copies/present.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { type KeptObject } from "#replication/recovery/kept-objects.ts"
import { type Tally } from "./report.ts"

type Copy = KeptObject["copies"][number]

export const readCopy = (
  key: string,
  { bucket, bytes }: Copy,
  range?: ByteRange
): Effect.Effect<Buffer, ObjectStoreError> =>
  withRetries(within(bucket, key, "get", readTimeoutMsOf(bytes), bucket.store.get(key, range))).pipe(
    Effect.map((read) => read.bytes)
  )

export const countFooter = Effect.fnUntraced(function* (tally: Tally, object: KeptObject): Effect.fn.Return<void> {
  const problems: Array<string> = []
  for (const copy of object.copies) {
    const index = yield* Effect.result(readIndex(object.key, copy))
    if (Result.isSuccess(index)) return tally.add(object, index.success.runs)
    problems.push(index.failure.message)
  }
  tally.addUnreadable(object, problems[0]!)
})

/** Reads only the trailer and the footer, so that no pinned record leaves its region. */
const readIndex = Effect.fnUntraced(function* (key: string, copy: Copy): Effect.fn.Return<SegmentIndex, Error> {
  const decodeLast = (last: number) =>
    Effect.flatMap(readCopy(key, copy, { last }), (tail) =>
      Effect.try({
        try: () => decodeFooter(tail, copy.bytes),
        catch: (error) => new Error(`it is damaged: ${(error as Error).message}`)
      })
    )
  const trailer = yield* decodeLast(SEGMENT_TRAILER_BYTES)
  const footer = trailer.kind === "index" ? trailer : yield* decodeLast(copy.bytes - trailer.offset)
  return footer.kind === "index" ? footer.index : yield* Effect.fail(new Error("its footer is incomplete"))
})
